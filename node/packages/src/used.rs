//! The files of a project that an installation was made from, so that it is outdated by a change to them, and to no others.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use kernel::Digest;
use serde::{Deserialize, Serialize};

use crate::local::{entries, stamp};

/// The most folders and links to watch. All programs of a user share the kernel's limit, which is about 8,000 for each GiB of memory.
const MAX_WATCHED: usize = 20_000;
/// Entries that mark a folder as an environment or a cache. Those are no sources, and Tombolo's own installations are among them.
const GENERATED: [&str; 3] = ["conda-meta", "pyvenv.cfg", "CACHEDIR.TAG"];

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct UsedFiles {
    /// A folder stands for its entries. JSON can't hold every `PathBuf`.
    paths: Vec<OsString>,
    /// `None` if the paths aren't known, so that only another installation is certain to be current.
    state: Option<Digest>,
}

impl UsedFiles {
    pub(crate) fn new(paths: Option<BTreeSet<PathBuf>>) -> Self {
        let Some(paths) = paths else { return Self { paths: Vec::new(), state: None } };
        let paths: Vec<_> = paths.into_iter().map(PathBuf::into_os_string).collect();
        Self { state: Some(state_of(&paths)), paths }
    }

    pub(crate) fn none() -> Self {
        Self::new(Some(BTreeSet::new()))
    }

    pub(crate) fn are_current(&self) -> bool {
        self.state == Some(state_of(&self.paths))
    }

    /// Returns whether all of them are known, and meet a condition.
    pub(crate) fn all(&self, condition: impl Fn(&Path) -> bool) -> bool {
        self.state.is_some() && self.paths.iter().all(|path| condition(Path::new(path)))
    }
}

/// Calls `action`, and returns the paths in these folders that it has opened, unless that is unknown.
pub(crate) fn opened_during<T>(roots: Vec<PathBuf>, action: impl FnOnce() -> T) -> (T, Option<BTreeSet<PathBuf>>) {
    match paths_to_watch(roots) {
        Some(watched) => system::watch::opened_during(&watched, action),
        None => (action(), None),
    }
}

/// Returns all folders below the `pending` ones, and the links in them, whose targets may be anywhere. `None` if they are too many.
fn paths_to_watch(mut pending: Vec<PathBuf>) -> Option<Vec<PathBuf>> {
    let mut watched = Vec::new();
    let mut listed = BTreeSet::new();
    while let Some(path) = pending.pop() {
        let is_new = path.canonicalize().is_ok_and(|real| listed.insert(real));
        if is_new {
            for entry in path.read_dir().into_iter().flatten().flatten() {
                let needs_watch = entry.file_type().is_ok_and(|kind| kind.is_dir() || kind.is_symlink());
                if needs_watch && !is_generated(&entry.path()) {
                    pending.push(entry.path());
                }
            }
        }
        watched.push(path);
        if watched.len() > MAX_WATCHED {
            return None;
        }
    }
    Some(watched)
}

fn is_generated(folder: &Path) -> bool {
    folder.ends_with(".git") || GENERATED.iter().any(|marker| folder.join(marker).exists())
}

fn state_of(paths: &[OsString]) -> Digest {
    let mut files = BTreeSet::new();
    for path in paths.iter().map(PathBuf::from) {
        // `make` lists a folder, and then only opens the files that are newer than what it has built.
        files.extend(entries(&path));
        files.insert(path);
    }
    let mut state = Vec::new();
    for file in files {
        let stamp = stamp(&file).unwrap_or_default();
        state.extend([file.as_os_str().as_bytes(), b"\0", stamp.as_bytes(), b"\0"].concat());
    }
    Digest::of(&state)
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::symlink, process::Command};

    use super::*;

    #[test]
    fn only_what_a_script_has_read_or_listed_outdates_its_installation() {
        if !system::IS_LINUX {
            return;
        }
        for (changed, is_used) in [
            ("project/tool", true),
            ("project/helper.sh", true),
            ("project/src/deep/a.c", true),
            ("project/src/deep/new.c", true),
            ("shared/table", true),
            ("project/train.py", false),
            ("project/results/score", false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let write = |name: &str, text: &str| {
                let file = folder.path().join(name);
                fs::create_dir_all(file.parent().unwrap()).unwrap();
                fs::write(file, text).unwrap();
            };
            for name in ["project/tool", "project/train.py", "project/src/deep/a.c", "shared/table"] {
                write(name, "");
            }
            write("project/helper.sh", "name=to; cat ${name}ol link; echo src/deep/*.c >built");
            let project = folder.path().join("project");
            symlink("../shared/table", project.join("link")).unwrap();
            symlink("..", project.join("src/circle")).unwrap();

            let run = || Command::new("sh").arg("helper.sh").current_dir(&project).status().unwrap();
            let (status, opened) = opened_during(vec![project.clone()], run);
            assert!(status.success());
            let used = UsedFiles::new(opened);
            assert!(used.are_current());
            write(changed, "edited");
            assert_eq!(used.are_current(), !is_used, "{changed}");
        }
    }

    #[test]
    fn unknown_files_are_never_current() {
        assert!(UsedFiles::none().are_current());
        assert!(!UsedFiles::new(None).are_current());
    }
}
