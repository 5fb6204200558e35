//! Detects input files that another program changes while they are being packed.
//!
//! The check spans the whole input rather than each file, because files may belong together, like a database and its journal.

use std::{
    fs::{self, Metadata},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// The state of some files at one moment.
pub(super) struct Stamps(Vec<(PathBuf, Option<Stamp>)>);

#[derive(PartialEq, Eq)]
struct Stamp {
    size: u64,
    modified: (i64, i64),
    /// The `ctime`, which also reveals an edit by a program that restores the modification time.
    changed: (i64, i64),
}

impl Stamps {
    pub(super) fn take(paths: Vec<PathBuf>) -> Self {
        let stamped = |path: PathBuf| {
            let stamp = Stamp::of(&path);
            (path, stamp)
        };
        Self(paths.into_iter().map(stamped).collect())
    }

    /// Returns the files that have been changed or removed since then.
    pub(super) fn changed(self) -> Vec<PathBuf> {
        self.0.into_iter().filter(|(path, before)| Stamp::of(path) != *before).map(|(path, _)| path).collect()
    }
}

impl Stamp {
    /// Returns `None` for anything but a regular file. A folder's times also change with files that aren't part of the input.
    fn of(path: &Path) -> Option<Self> {
        let found = fs::symlink_metadata(path).ok().filter(Metadata::is_file)?;
        let (modified, changed) = ((found.mtime(), found.mtime_nsec()), (found.ctime(), found.ctime_nsec()));
        Some(Self { size: found.len(), modified, changed })
    }
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn edited_grown_replaced_and_removed_files_are_reported_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let files = ["edited", "grown", "replaced", "removed", "read"].map(at);
        for path in &files {
            fs::write(path, "old").unwrap();
            fs::File::open(path).unwrap().set_modified(UNIX_EPOCH).unwrap();
        }
        let stamps = Stamps::take(files.iter().cloned().chain([at(".")]).collect());

        fs::write(at("edited"), "new").unwrap();
        fs::write(at("grown"), "older").unwrap();
        fs::write(at("temporary"), "new").unwrap();
        fs::rename(at("temporary"), at("replaced")).unwrap();
        fs::remove_file(at("removed")).unwrap();
        fs::read(at("read")).unwrap();
        assert_eq!(stamps.changed(), files[..4]);
    }
}
