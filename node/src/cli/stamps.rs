//! Detects files that another program changes while a command is sending them.
//!
//! The check spans the whole transfer rather than each file, because files may belong together, like a database and its journal.

use std::{
    fs::{self, Metadata},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// The state of some files before they were read.
pub(super) struct Stamps {
    links: Links,
    files: Vec<(PathBuf, Option<Stamp>)>,
}

/// What the reader does with a symbolic link.
#[derive(Clone, Copy)]
pub(super) enum Links {
    Kept,
    Followed,
}

#[derive(PartialEq, Eq)]
struct Stamp {
    size: u64,
    modified: (i64, i64),
    /// The `ctime`, which also reveals an edit by a program that restores the modification time.
    changed: (i64, i64),
}

impl Stamps {
    pub(super) const fn new(links: Links) -> Self {
        Self { links, files: Vec::new() }
    }

    pub(super) fn take(paths: Vec<PathBuf>, links: Links) -> Self {
        let mut stamps = Self::new(links);
        paths.into_iter().for_each(|path| stamps.add(path));
        stamps
    }

    pub(super) fn add(&mut self, path: PathBuf) {
        let stamp = Stamp::of(&path, self.links);
        self.files.push((path, stamp));
    }

    /// Returns the files that have been changed or removed since they were added.
    pub(super) fn changed(self) -> Vec<PathBuf> {
        let changed = self.files.into_iter().filter(|(path, before)| Stamp::of(path, self.links) != *before);
        changed.map(|(path, _)| path).collect()
    }
}

impl Stamp {
    /// Returns `None` for anything but a regular file. A folder's times also change with files that aren't sent.
    fn of(path: &Path, links: Links) -> Option<Self> {
        let found = match links {
            Links::Kept => fs::symlink_metadata(path),
            Links::Followed => fs::metadata(path),
        };
        let found = found.ok().filter(Metadata::is_file)?;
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
        let stamps = Stamps::take(files.iter().cloned().chain([at(".")]).collect(), Links::Kept);

        fs::write(at("edited"), "new").unwrap();
        fs::write(at("grown"), "older").unwrap();
        fs::write(at("temporary"), "new").unwrap();
        fs::rename(at("temporary"), at("replaced")).unwrap();
        fs::remove_file(at("removed")).unwrap();
        fs::read(at("read")).unwrap();
        assert_eq!(stamps.changed(), files[..4]);
    }

    #[test]
    fn change_behind_a_link_only_counts_if_links_are_followed() {
        let folder = tempfile::tempdir().unwrap();
        let [file, link] = ["file", "link"].map(|name| folder.path().join(name));
        fs::write(&file, "old").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        let [kept, followed] = [Links::Kept, Links::Followed].map(|links| Stamps::take(vec![link.clone()], links));

        fs::write(&file, "older").unwrap();
        assert_eq!((kept.changed(), followed.changed()), (vec![], vec![link]));
    }
}
