//! Finds the files that the user has written outside the working folder, and that therefore end with her shell.

use std::{
    fs,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use rustix::fs::{StatVfsMountFlags, statvfs};
use tree::{Kind, Source};

use crate::{result::name_some, wanted::is_cache};

/// The folders at the top that belong to the system, to installed packages or to the worker.
const SYSTEM: [&str; 16] = [
    "bin", "boot", "dev", "etc", "job", "lib", "lib32", "lib64", "nix", "opt", "proc", "run", "sbin", "sys", "usr",
    "var",
];
/// The most entries that are examined, so that `exit` doesn't wait for a large volume.
const MAX_ENTRIES: usize = 200_000;

/// Returns the names of some such files that are newer than the file `start`.
pub(super) fn find(start: &Path) -> Option<String> {
    let start = fs::symlink_metadata(start).ok()?;
    let mut found = Vec::new();
    let roots = fs::read_dir("/").ok()?.flatten().map(|entry| PathBuf::from(entry.file_name()));
    for root in roots.filter(|name| !SYSTEM.iter().any(|system| name == Path::new(system))) {
        found.extend(newer(Path::new("/"), &root, (start.ctime(), start.ctime_nsec())));
    }
    found.sort();
    name_some(&found)
}

/// Lists the files at and below a path that have changed since a time. Hidden names hold the settings and caches of programs.
fn newer(top: &Path, start: &Path, since: (i64, i64)) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let Ok(mut walk) = Source::open(top).and_then(|source| source.walk(start)) else { return found };
    for _ in 0..MAX_ENTRIES {
        let Some(listed) = walk.next() else { break };
        let Ok(listed) = listed else { continue };
        let path = top.join(&listed.entry.path);
        let is_hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if is_hidden || listed.entry.kind == Kind::Folder && (is_cache(&path) || is_read_only(&path)) {
            walk.skip_contents();
        } else if listed.entry.kind == Kind::File && listed.stamp.changed >= since {
            found.push(path);
        }
    }
    found
}

fn is_read_only(folder: &Path) -> bool {
    let leads_home = std::env::home_dir().is_some_and(|home| home.starts_with(folder));
    !leads_home && statvfs(folder).is_ok_and(|disk| disk.f_flag.contains(StatVfsMountFlags::RDONLY))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_new_files_outside_of_caches_and_settings_count() {
        let top = tempfile::tempdir().unwrap();
        for name in ["home/notes.txt", "home/.cache/pip", "home/.bash_history", "home/__pycache__/a.pyc"] {
            fs::create_dir_all(top.path().join(name).parent().unwrap()).unwrap();
            fs::write(top.path().join(name), "").unwrap();
        }
        assert_eq!(newer(top.path(), "home".as_ref(), (0, 0)), [top.path().join("home/notes.txt")]);
        assert!(newer(top.path(), "home".as_ref(), (i64::MAX, 0)).is_empty());
    }
}
