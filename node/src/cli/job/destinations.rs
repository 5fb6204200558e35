//! Decides where the files of a result go. A provider has written their names, so only those come back that the user has asked for.

use std::{
    collections::BTreeMap,
    path::{Component, Path, PathBuf},
};

use globset::{Glob, GlobMatcher};
use orchestrator::intent::Out;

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
    /// Whether it may be a link. Only below a named folder, no link can lead to the user's other files.
    pub(super) may_link: bool,
}

/// The places for the results of one job.
pub(super) struct Destinations {
    outs: Vec<(Out, Option<GlobMatcher>)>,
    has_many: bool,
}

/// Returns whether a path of `out` is that of a folder.
fn is_folder(path: &str) -> bool {
    path != "." && !worker::is_pattern(path) && Path::new(path).extension().is_none()
}

/// Returns the folders that have results of earlier runs, and so don't travel with the working folder `root`.
pub(super) fn result_folders(root: &Path, outs: &[Out]) -> Vec<PathBuf> {
    let named = outs.iter().filter(|out| out.path != ".").map(|out| root.join(&out.path));
    let shared = outs.iter().filter_map(|out| out.shared.as_ref().map(PathBuf::from));
    let own = Some(PathBuf::from(RESULTS)).filter(|folder| folder.join(TABLE).exists());
    named.chain(shared).chain(own).collect()
}

/// Returns whether a path leads down, and has no hidden name.
pub(super) fn is_plain(path: &Path) -> bool {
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
            outs.push(Out { path: ".".to_owned(), shared: None });
        }
        let glob = |out: &Out| {
            Glob::new(&out.path).ok().filter(|_| worker::is_pattern(&out.path)).map(|glob| glob.compile_matcher())
        };
        Self { outs: outs.into_iter().map(|out| (out.clone(), glob(&out))).collect(), has_many }
    }

    fn folder_of(out: &Out) -> PathBuf {
        out.shared.as_deref().unwrap_or(if is_folder(&out.path) { &out.path } else { RESULTS }).into()
    }

    /// Returns the folder with the table of a job with many tasks.
    pub(super) fn main(&self) -> Option<PathBuf> {
        self.outs.first().filter(|_| self.has_many).map(|(out, _)| Self::folder_of(out))
    }

    /// Returns the folders of a job with many tasks, and whether each successful task has a numbered folder in them.
    pub(super) fn roots(&self) -> BTreeMap<PathBuf, bool> {
        let mut roots = BTreeMap::new();
        for (out, _) in self.outs.iter().filter(|_| self.has_many) {
            *roots.entry(Self::folder_of(out)).or_default() |= out.shared.is_none();
        }
        roots
    }

    fn own(out: &Out, task: u32, has_failed: bool) -> Option<PathBuf> {
        let folder = if has_failed { Self::folder_of(out).join(FAILED) } else { Self::folder_of(out) };
        (has_failed || out.shared.is_none()).then(|| folder.join(task.to_string()))
    }

    /// Returns the folders that belong to an attempt of a task.
    pub(super) fn folders(&self, task: u32, has_failed: bool) -> impl Iterator<Item = PathBuf> {
        self.outs.iter().filter(|_| self.has_many).filter_map(move |(out, _)| Self::own(out, task, has_failed))
    }

    /// Returns the place of `stdout` or `stderr`, if these become files.
    pub(super) fn of_output(&self, task: u32, has_failed: bool, name: &Path) -> Option<Destination> {
        let folder = Self::own(&self.outs.first().filter(|_| self.has_many)?.0, task, has_failed)?;
        Some(Destination { folder, is_own: true, name: name.to_owned(), replaces: true, may_link: false })
    }

    /// Returns the place of a file of the working folder; `None` if nobody has asked for it.
    pub(super) fn of_file(&self, task: u32, has_failed: bool, path: &Path) -> Option<Destination> {
        self.outs.iter().find_map(|(out, glob)| {
            let is_all = out.path == ".";
            let below = if is_all || glob.is_some() {
                Some(path).filter(|_| glob.as_ref().is_none_or(|glob| glob.is_match(path)))?
            } else {
                path.strip_prefix(&out.path).ok()?
            };
            // The folder after the colon may be the user's project or home, whose hidden files are settings.
            let is_setting = out.shared.is_some() && below.as_os_str().as_encoded_bytes().starts_with(b".");
            let is_allowed = if is_all || glob.is_some() { is_plain(below) } else { is_safe(below) && !is_setting };
            is_allowed.then_some(())?;
            let name = if below.as_os_str().is_empty() { Path::new(path.file_name()?) } else { below };
            let may_link = !is_all && glob.is_none() && !below.as_os_str().is_empty();
            let own = Self::own(out, task, has_failed).filter(|_| self.has_many);
            let (is_own, replaces) = (own.is_some(), own.is_some() || !is_all);
            let (folder, name) = own
                .or_else(|| out.shared.as_ref().map(PathBuf::from))
                .map_or((PathBuf::new(), path), |folder| (folder, name));
            Some(Destination { folder, is_own, name: name.to_owned(), replaces, may_link })
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn place(out: &str, has_many: bool, has_failed: bool, path: &str) -> Option<String> {
        let found = Destinations::new(vec![out.parse().unwrap()], has_many).of_file(17, has_failed, Path::new(path))?;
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
    fn links_come_back_only_below_a_named_folder() {
        let may_link = |out: &str, path| {
            Destinations::new(vec![out.parse().unwrap()], false).of_file(1, false, Path::new(path)).unwrap().may_link
        };
        assert!(
            may_link("frames", "frames/last")
                && !may_link("frames", "frames")
                && !may_link(".", "a")
                && !may_link("*s", "as")
        );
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
