//! Decides where the files of a result go. A provider has written their names, so only those come back that the user has asked for.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use intent::{Out, OutKind};
use worker::{Pattern, sqlite};

use super::{Place, Scope};

/// The folder for the tasks of a job whose `out` is no folder.
const RESULTS: &str = "results";
/// The folder in that for the results of failed tasks.
pub const FAILED: &str = "failed";
/// The table of all tasks.
pub const TABLE: &str = "tasks.tsv";

/// The places for the results of one job.
pub struct Destinations {
    outs: Vec<(Out, Option<Pattern>)>,
    pub is_sweep: bool,
    /// The folder that all paths start from; empty for the current one.
    pub base: PathBuf,
    /// Whether the job is a shell, whose `.:DIR` is the folder that was sent. The user has edited those files on purpose.
    pub is_shell: bool,
}

fn is_pattern(out: &Out) -> bool {
    out.kind == OutKind::Any && worker::is_pattern(&out.path)
}

/// Returns whether an output is named like a folder, so that the numbered folders go into it.
fn is_folder(out: &Out) -> bool {
    out.kind != OutKind::File && out.path != "." && !is_pattern(out) && Path::new(&out.path).extension().is_none()
}

/// Returns the rest of a path below a named output, or all of it for `.` and a pattern; `None` if it is no part of the output.
fn below<'a>(out: &Out, glob: Option<&Pattern>, path: &'a Path) -> Option<&'a Path> {
    match glob {
        Some(glob) => glob.is_match(path).then_some(path),
        None if out.path == "." => Some(path),
        None => path.strip_prefix(&out.path).ok(),
    }
}

impl Destinations {
    /// Without `outs`, all new files come back.
    pub fn new(mut outs: Vec<Out>, is_sweep: bool) -> Self {
        if outs.is_empty() {
            outs.push(Out { path: ".".to_owned(), shared: None, kind: OutKind::Any });
        }
        let glob = |out: &Out| Pattern::new(&out.path).filter(|_| is_pattern(out));
        let outs = outs.into_iter().map(|out| (out.clone(), glob(&out))).collect();
        Self { outs, is_sweep, base: PathBuf::new(), is_shell: false }
    }

    /// Returns the folder with an output's task folders, in a sweep.
    pub fn folder_of(&self, out: &Out) -> PathBuf {
        self.base.join(out.shared.as_deref().unwrap_or(if is_folder(out) { &out.path } else { RESULTS }))
    }

    /// Returns the folder with the table of a sweep.
    pub fn main(&self) -> Option<PathBuf> {
        self.outs.first().filter(|_| self.is_sweep).map(|(out, _)| self.folder_of(out))
    }

    /// Returns the folders of a sweep, and whether each successful task has a numbered folder in them.
    pub fn roots(&self) -> BTreeMap<PathBuf, bool> {
        let mut roots = BTreeMap::new();
        for (out, _) in self.outs.iter().filter(|_| self.is_sweep) {
            *roots.entry(self.folder_of(out)).or_default() |= out.shared.is_none();
        }
        roots
    }

    /// Returns the folder of a task, below that of the output.
    fn own(&self, out: &Out, task: u32, has_failed: bool) -> Option<PathBuf> {
        let has_own = self.is_sweep && (has_failed || out.shared.is_none());
        has_own.then(|| Path::new(if has_failed { FAILED } else { "" }).join(task.to_string()))
    }

    pub fn outs(&self) -> impl Iterator<Item = &Out> {
        self.outs.iter().map(|(out, _)| out)
    }

    /// Returns the positions of the outputs that an entry counts for. Named folders exist before the task, so they don't count.
    pub fn matching(&self, path: &Path, is_folder: bool) -> impl Iterator<Item = usize> {
        let counts = move |below: &Path| !is_folder || !below.is_empty();
        self.outs
            .iter()
            .zip(0..)
            .filter(move |((out, glob), _)| below(out, glob.as_ref(), path).is_some_and(counts))
            .map(|(_, at)| at)
    }

    /// Returns the named paths where results are added to what is already there, other than the current folder.
    pub fn merged(&self) -> BTreeSet<PathBuf> {
        let named = self
            .outs()
            .filter_map(|out| out.shared.as_ref().or((!self.is_sweep && !is_pattern(out)).then_some(&out.path)));
        named.filter(|path| Path::new(path).file_name().is_some()).map(|path| self.base.join(path)).collect()
    }

    /// Returns the files and folders at and below which a task's outputs go.
    pub fn places(&self, task: Option<u32>) -> BTreeSet<PathBuf> {
        let place = |out: &Out| match task.and_then(|task| self.own(out, task, false)) {
            Some(own) => self.folder_of(out).join(own),
            None if self.is_sweep || out.shared.is_some() => self.folder_of(out),
            None if out.path == "." || is_pattern(out) => self.base.clone(),
            None => self.base.join(&out.path),
        };
        self.outs().map(place).collect()
    }

    /// Returns the place of a file that isn't among the outputs, as if they included all of the working folder.
    pub fn of_scratch(&self, task: u32, has_failed: bool, path: &Path) -> Option<Place> {
        let name = archive::inside(path).filter(|name| !name.is_empty())?;
        let (folder, inner, scope) = match self.main() {
            Some(main) => {
                (main, Path::new(if has_failed { FAILED } else { "" }).join(task.to_string()), Scope::Results)
            }
            None => (self.base.clone(), PathBuf::new(), Scope::Project),
        };
        Some(Place { folder, in_project: PathBuf::new(), inner, name, scope })
    }

    /// Returns the place of `stdout` or `stderr`, if these become files.
    pub fn of_output(&self, task: u32, has_failed: bool, name: &Path) -> Option<Place> {
        let out = self.outs().next()?;
        let inner = self.own(out, task, has_failed)?;
        let name = name.to_owned();
        Some(Place { folder: self.folder_of(out), in_project: PathBuf::new(), inner, name, scope: Scope::Named })
    }

    /// Returns the place of a file of the working folder; `None` if nobody has asked for it.
    pub fn of_file(&self, task: u32, has_failed: bool, path: &Path, is_dir: bool) -> Option<Place> {
        let path = &archive::inside(path)?;
        self.of_wanted(task, has_failed, path, is_dir).or_else(|| {
            // A journal is part of its database.
            let (database, suffix) = sqlite::split(path).filter(|_| !is_dir)?;
            let mut place = self.of_wanted(task, has_failed, database, false)?;
            place.name.as_mut_os_string().push(suffix);
            Some(place)
        })
    }

    /// Returns the place of something that the task has deleted; `None` unless results go to the paths that they had.
    pub fn of_deleted(&self, path: &Path, is_dir: bool) -> Option<Place> {
        let path = &archive::inside(path).filter(|_| !self.is_sweep)?;
        let mut in_place = self.outs.iter().filter(|(out, _)| out.shared.is_none() || self.is_shell && out.path == ".");
        in_place.find_map(|(out, glob)| self.of_part(out, glob.as_ref(), None, path, is_dir))
    }

    fn of_wanted(&self, task: u32, has_failed: bool, path: &Path, is_dir: bool) -> Option<Place> {
        let mut all = self.outs.iter().filter_map(|(out, glob)| {
            let place = self.of_part(out, glob.as_ref(), self.own(out, task, has_failed), path, is_dir)?;
            Some((place, out.path != "." && glob.is_none()))
        });
        // A named output allows the most, so it goes before `.` and patterns that put the file at the same path.
        let (first, is_named) = all.next()?;
        let named = all.find(|(other, is_other_named)| !is_named && *is_other_named && other.path() == first.path());
        Some(named.map_or(first, |(place, _)| place))
    }

    fn of_part(
        &self,
        out: &Out,
        glob: Option<&Pattern>,
        own: Option<PathBuf>,
        path: &Path,
        is_dir: bool,
    ) -> Option<Place> {
        let is_named = out.path != "." && glob.is_none();
        let below = below(out, glob, path).filter(|below| is_named || below.file_name().is_some())?;
        let is_own = own.is_some();
        let (named, none) = (Path::new(&out.path), Path::new(""));
        // Several outputs in a task's folder keep their names, unless one of them is that folder.
        let has_neighbours = || self.outs().any(|other| other != out && self.folder_of(other) == self.folder_of(out));
        let has_namesake = || {
            self.outs()
                .any(|output| output.path != out.path && Path::new(&output.path).file_name() == named.file_name())
        };
        let own_name = if is_own && has_namesake() { Some(named) } else { named.file_name().map(Path::new) };
        let (local, inner, name, scope) = match &out.shared {
            _ if !is_named && is_own => (none, none, below, Scope::Results),
            Some(_) if !is_named && !self.is_shell => (none, none, below, Scope::Shared),
            _ if !is_named => (none, none, below, Scope::Project),
            _ if below == none && !is_dir => (named.parent()?, none, own_name?, Scope::Named),
            Some(_) if !is_own => (named, none, below, Scope::Shared),
            None if is_own && !is_folder(out) && has_neighbours() => (named, own_name?, below, Scope::Results),
            Some(_) | None => (named, none, below, Scope::Results),
        };
        let folder =
            if is_own { self.folder_of(out) } else { self.base.join(out.shared.as_ref().map_or(local, Path::new)) };
        let in_project = if is_own || out.shared.is_some() { none } else { local }.to_owned();
        Some(Place { folder, in_project, inner: own.unwrap_or_default().join(inner), name: name.to_owned(), scope })
    }

    /// Has a shell's files written to the current folder, unless that is above or inside the folder that was sent.
    pub fn leave_home(&mut self, current: &Path) {
        for (out, _) in self.outs.iter_mut().filter(|(out, _)| self.is_shell && out.path == ".") {
            out.shared.take_if(|home| {
                !std::fs::canonicalize(home).is_ok_and(|home| home.starts_with(current) || current.starts_with(home))
            });
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn place(out: &str, is_sweep: bool, has_failed: bool, path: &str) -> Option<String> {
        let found =
            Destinations::new(vec![out.parse().unwrap()], is_sweep).of_file(17, has_failed, Path::new(path), false)?;
        Some(found.path().display().to_string())
    }

    #[test]
    fn files_go_where_a_program_here_would_write_them_or_to_their_task() {
        for (out, path, single, many) in [
            ("frames", "frames/a/1.png", "frames/a/1.png", "frames/17/a/1.png"),
            ("report/junit.xml", "report/junit.xml", "report/junit.xml", "results/17/junit.xml"),
            ("*.mp4:small", "a/b.mp4", "small/a/b.mp4", "small/a/b.mp4"),
            (".cache/x:kept", ".cache/x/y", "kept/y", "kept/y"),
            ("out", "out/a.zarr/.zarray", "out/a.zarr/.zarray", "out/17/a.zarr/.zarray"),
            ("lr0.1/", "lr0.1/a", "lr0.1/a", "results/17/a"),
            (".", "a/b", "a/b", "results/17/a/b"),
        ] {
            assert_eq!(
                (place(out, false, false, path).unwrap(), place(out, true, false, path).unwrap()),
                (single.into(), many.into())
            );
        }
        assert_eq!(place("*.mp4:small", true, true, "b.mp4").unwrap(), "small/failed/17/b.mp4");
    }

    #[test]
    fn outputs_that_share_the_folder_of_a_task_keep_their_names() {
        let outs = vec![
            "a.zarr".parse().unwrap(),
            "b.zarr".parse().unwrap(),
            Out::file("OUT[1]").unwrap(),
            Out::file("test/OUT[1]").unwrap(),
        ];
        let destinations = Destinations::new(outs, true);
        for path in ["a.zarr/.zarray", "b.zarr/.zarray", "OUT[1]", "test/OUT[1]"].map(Path::new) {
            assert_eq!(
                destinations.of_file(17, false, path, false).unwrap().path(),
                Path::new("results/17").join(path)
            );
        }
    }

    #[test]
    fn shell_can_be_fetched_into_another_folder() {
        let directory = tempfile::tempdir().unwrap();
        let top = directory.path().canonicalize().unwrap();
        let home = top.join("project");
        std::fs::create_dir(&home).unwrap();
        for (current, folder) in [("", &*home), ("project/src", &home), ("elsewhere", Path::new(""))] {
            let mut shell = Destinations::new(vec![format!(".:{}", home.display()).parse().unwrap()], false);
            shell.is_shell = true;
            shell.leave_home(&top.join(current));
            assert_eq!(shell.of_file(1, false, Path::new("a"), false).unwrap().path(), folder.join("a"));
        }
    }

    #[test]
    fn provider_cannot_write_other_files() {
        for (out, path) in [
            ("frames", "train.py"),
            ("frames", "frames/../train.py"),
            (".", "../up"),
            (".", "/etc/passwd"),
            ("*.mp4", "train.py"),
        ] {
            assert_eq!(place(out, false, false, path), None, "{out} {path}");
        }
    }
}
