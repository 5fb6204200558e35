//! Decides where the files of a result go. A provider has written their names, so only those come back that the user has asked for.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Component, Path, PathBuf},
};

use globset::{Glob, GlobMatcher};
use orchestrator::intent::{Out, OutKind};

/// The folder for the tasks of a job whose `out` is no folder.
const RESULTS: &str = "results";
/// The folder in that for the results of failed tasks.
pub(super) const FAILED: &str = "failed";
/// The folder in it for the results of earlier jobs. It is hidden, so that `results/*` doesn't match it.
pub(super) const EARLIER: &str = ".earlier";
/// Hidden names that never come back, because common tools run or trust what they contain.
const UNSAFE: [&str; 14] = [
    ".git",
    ".hg",
    ".svn",
    ".ssh",
    ".env",
    ".envrc",
    ".vscode",
    ".idea",
    ".cargo",
    ".venv",
    ".npmrc",
    ".rprofile",
    ".renviron",
    ".rdata",
];
/// The table of all tasks.
pub(super) const TABLE: &str = "tasks.tsv";

/// The place of one file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Destination {
    pub(super) folder: PathBuf,
    /// Whether that folder belongs to one task, whose result replaces it as a whole.
    pub(super) is_own: bool,
    /// The path below the folder.
    pub(super) name: PathBuf,
    /// Whether it may replace a file from before the job.
    pub(super) replaces: bool,
    pub(super) scope: Scope,
}

/// How the user has asked for a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// By its name, a pattern or `.`.
    File,
    /// As part of a named folder.
    Folder,
    /// The same, but it goes to the folder after the colon, which may be the user's project or home.
    Shared,
}

impl Destination {
    pub(super) fn path(&self) -> PathBuf {
        self.folder.join(&self.name)
    }

    /// Returns whether it may be a link to `target`. That must be in the same named folder, with a name that could come back itself.
    pub(super) fn may_link_to(&self, target: &Path) -> bool {
        let Some(resolved) = archive::link_target(&self.name, target) else { return false };
        match self.scope {
            Scope::File => false,
            Scope::Folder => is_safe(&resolved),
            Scope::Shared => is_safe(&resolved) && !resolved.as_os_str().is_empty() && !starts_hidden(&resolved),
        }
    }
}

/// The places for the results of one job.
pub(super) struct Destinations {
    outs: Vec<(Out, Option<GlobMatcher>)>,
    has_many: bool,
    /// The folder that all paths start from; empty for the current one.
    pub(super) base: PathBuf,
    /// Whether the job is a shell, whose `.:DIR` is the folder that was sent. The user has edited those files on purpose.
    pub(super) is_shell: bool,
}

fn is_pattern(out: &Out) -> bool {
    out.kind == OutKind::Any && worker::is_pattern(&out.path)
}

/// Returns whether an output is named like a folder, so that the numbered folders go into it.
fn is_folder(out: &Out) -> bool {
    out.kind != OutKind::File && out.path != "." && !is_pattern(out) && Path::new(&out.path).extension().is_none()
}

/// Returns the rest of a path below a named output, or all of it for `.` and a pattern; `None` if it is no part of the output.
fn below<'a>(out: &Out, glob: Option<&GlobMatcher>, path: &'a Path) -> Option<&'a Path> {
    match glob {
        Some(glob) => glob.is_match(path).then_some(path),
        None if out.path == "." => Some(path),
        None => path.strip_prefix(&out.path).ok(),
    }
}

fn starts_hidden(path: &Path) -> bool {
    path.as_os_str().as_encoded_bytes().starts_with(b".")
}

/// Returns the folders that have results of earlier runs, and so don't travel with the working folder `root`.
pub(super) fn result_folders(root: &Path, outs: &[Out]) -> Vec<PathBuf> {
    let named = outs.iter().filter(|out| out.path != ".").map(|out| root.join(&out.path));
    let shared = outs.iter().filter_map(|out| out.shared.as_ref().map(PathBuf::from));
    let own = Some(PathBuf::from(RESULTS)).filter(|folder| folder.join(TABLE).exists());
    named.chain(shared).chain(own).collect()
}

/// Returns whether a path leads down, and has no hidden name.
fn is_plain(path: &Path) -> bool {
    path.components().all(|part| matches!(part, Component::Normal(name) if !name.as_encoded_bytes().starts_with(b".")))
}

/// Returns whether a path leads down, and has no name that is unsafe or ours.
fn is_safe(path: &Path) -> bool {
    path.components().all(|part| {
        let name = part.as_os_str().to_string_lossy().to_lowercase();
        matches!(part, Component::Normal(_))
            && !UNSAFE.contains(&&*name)
            && name != EARLIER
            && !name.starts_with(".tombolo")
    })
}

impl Destinations {
    /// Without `outs`, all new files come back.
    pub(super) fn new(mut outs: Vec<Out>, has_many: bool) -> Self {
        if outs.is_empty() {
            outs.push(Out { path: ".".to_owned(), shared: None, kind: OutKind::Any });
        }
        let glob = |out: &Out| Glob::new(&out.path).ok().filter(|_| is_pattern(out)).map(|glob| glob.compile_matcher());
        let outs = outs.into_iter().map(|out| (out.clone(), glob(&out))).collect();
        Self { outs, has_many, base: PathBuf::new(), is_shell: false }
    }

    fn folder_of(&self, out: &Out) -> PathBuf {
        self.base.join(out.shared.as_deref().unwrap_or(if is_folder(out) { &out.path } else { RESULTS }))
    }

    /// Returns the folder with the table of a job with many tasks.
    pub(super) fn main(&self) -> Option<PathBuf> {
        self.outs.first().filter(|_| self.has_many).map(|(out, _)| self.folder_of(out))
    }

    /// Returns the folders of a job with many tasks, and whether each successful task has a numbered folder in them.
    pub(super) fn roots(&self) -> BTreeMap<PathBuf, bool> {
        let mut roots = BTreeMap::new();
        for (out, _) in self.outs.iter().filter(|_| self.has_many) {
            *roots.entry(self.folder_of(out)).or_default() |= out.shared.is_none();
        }
        roots
    }

    fn own(&self, out: &Out, task: u32, has_failed: bool) -> Option<PathBuf> {
        let folder = if has_failed { self.folder_of(out).join(FAILED) } else { self.folder_of(out) };
        (has_failed || out.shared.is_none()).then(|| folder.join(task.to_string()))
    }

    pub(super) fn outs(&self) -> impl Iterator<Item = &Out> {
        self.outs.iter().map(|(out, _)| out)
    }

    /// Returns the positions of the outputs that an entry counts for. Named folders exist before the task, so they don't count.
    pub(super) fn matching(&self, path: &Path, is_folder: bool) -> impl Iterator<Item = usize> {
        let counts = move |below: &Path| !is_folder || !below.as_os_str().is_empty();
        self.outs
            .iter()
            .zip(0..)
            .filter(move |((out, glob), _)| below(out, glob.as_ref(), path).is_some_and(counts))
            .map(|(_, at)| at)
    }

    /// Returns the named paths where results are added to what is already there, other than the current folder.
    pub(super) fn merged(&self) -> BTreeSet<PathBuf> {
        let named = self
            .outs()
            .filter_map(|out| out.shared.as_ref().or((!self.has_many && !is_pattern(out)).then_some(&out.path)));
        named.filter(|path| Path::new(path).file_name().is_some()).map(|path| self.base.join(path)).collect()
    }

    /// Returns the place of `stdout` or `stderr`, if these become files.
    pub(super) fn of_output(&self, task: u32, has_failed: bool, name: &Path) -> Option<Destination> {
        let folder = self.own(&self.outs.first().filter(|_| self.has_many)?.0, task, has_failed)?;
        Some(Destination { folder, is_own: true, name: name.to_owned(), replaces: true, scope: Scope::File })
    }

    /// Returns the place of a file of the working folder; `None` if nobody has asked for it.
    pub(super) fn of_file(&self, task: u32, has_failed: bool, path: &Path, is_dir: bool) -> Option<Destination> {
        // A named folder allows the most, so it goes before `.` and patterns that put the file at the same path.
        let mut all = self.outs.iter().filter_map(|(out, glob)| {
            let own = self.own(out, task, has_failed).filter(|_| self.has_many);
            self.of_part(out, glob.as_ref(), own, path, is_dir)
        });
        let first = all.next()?;
        Some(
            all.find(|other| first.scope == Scope::File && other.scope != Scope::File && other.path() == first.path())
                .unwrap_or(first),
        )
    }

    fn of_part(
        &self,
        out: &Out,
        glob: Option<&GlobMatcher>,
        own: Option<PathBuf>,
        path: &Path,
        is_dir: bool,
    ) -> Option<Destination> {
        let below = below(out, glob, path)?;
        let is_named = out.path != "." && glob.is_none();
        let is_own = own.is_some();
        // The hidden files of a project or a home folder are settings.
        let is_setting = out.shared.is_some() && starts_hidden(below);
        let is_allowed =
            if is_named { is_safe(below) && !is_setting } else { is_plain(below) && below.file_name().is_some() };
        is_allowed.then_some(())?;
        let named = Path::new(&out.path);
        // Several outputs in a task's folder keep their names, unless one of them is that folder.
        let has_neighbours = || self.outs().any(|other| other != out && self.folder_of(other) == self.folder_of(out));
        let has_namesake = || {
            self.outs()
                .any(|output| output.path != out.path && Path::new(&output.path).file_name() == named.file_name())
        };
        let own_name = if is_own && has_namesake() { Some(named) } else { named.file_name().map(Path::new) };
        let (local, name, scope) = match &out.shared {
            _ if !is_named => (Path::new(""), below.to_owned(), Scope::File),
            _ if below.as_os_str().is_empty() && !is_dir => (named.parent()?, own_name?.into(), Scope::File),
            Some(_) if !is_own => (named, below.to_owned(), Scope::Shared),
            None if is_own && !is_folder(out) && has_neighbours() => (named, own_name?.join(below), Scope::Folder),
            Some(_) | None => (named, below.to_owned(), Scope::Folder),
        };
        let folder = own.unwrap_or_else(|| self.base.join(out.shared.as_ref().map_or(local, Path::new)));
        Some(Destination {
            folder,
            is_own,
            name: name.components().collect(),
            replaces: is_own || out.path != "." || self.is_shell && out.shared.is_some(),
            scope,
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn place(out: &str, has_many: bool, has_failed: bool, path: &str) -> Option<String> {
        let found =
            Destinations::new(vec![out.parse().unwrap()], has_many).of_file(17, has_failed, Path::new(path), false)?;
        Some(found.folder.join(found.name).display().to_string())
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
    fn links_come_back_only_if_they_stay_in_a_named_folder() {
        for (out, path, target, is_allowed) in [
            ("frames", "frames/last", "./1.png", true),
            ("frames", "frames/a/b/last", "../../.hidden/1.png", true),
            ("frames", "frames/a/top", "..", true),
            ("frames", "frames/a/up", "../..", false),
            ("frames", "frames/a/up", "top/../x", false),
            ("frames", "frames/a", "/etc", false),
            ("frames", "frames/a", ".git", false),
            ("frames:.", "frames/a", ".", false),
            ("frames:.", "frames/a/b", "../.config", false),
            ("frames", "frames", "b", false),
            (".", "a", "b", false),
            ("*s", "as", "b", false),
        ] {
            let to = Destinations::new(vec![out.parse().unwrap()], false).of_file(1, false, Path::new(path), false);
            assert_eq!(to.unwrap().may_link_to(Path::new(target)), is_allowed, "{out} {path} {target}");
        }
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
    fn provider_cannot_write_other_files() {
        for (out, path) in [
            ("frames", "train.py"),
            ("frames", "frames/../train.py"),
            ("frames", "frames/.git/config"),
            ("frames", "frames/a/.GIT"),
            ("frames", "frames/.tombolo-job"),
            ("frames:.", "frames/.bashrc"),
            (".", "../up"),
            (".", "/etc/passwd"),
            (".", ".git/hooks/pre-commit"),
            ("*.mp4", "train.py"),
        ] {
            assert_eq!(place(out, false, false, path), None, "{out} {path}");
        }
    }
}
