//! Detects files that another program changes while a command is sending them.
//!
//! The check spans the whole transfer rather than each file, because files may belong together, like a database and its journal.
//! It starts when the files are listed. If none of them changes after that, the copy shows them as they were at that moment, and files that
//! have appeared since don't matter.

use std::{
    fs, io,
    os::{fd::AsFd, unix::fs::MetadataExt as _},
    path::{Path, PathBuf},
};

use system::files::Stamp;

/// The state of some files before they were read.
#[derive(Debug)]
pub(crate) struct Stamps {
    symlinks: Symlinks,
    files: Vec<(PathBuf, Option<Stamp>)>,
}

/// What the reader does with a symbolic link.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Symlinks {
    Kept,
    Followed,
}

impl Stamps {
    pub(crate) fn take<'a>(paths: impl IntoIterator<Item = &'a PathBuf>, symlinks: Symlinks) -> Self {
        Self::of(paths.into_iter().map(|path| (path.clone(), stamp_of(path, symlinks))), symlinks)
    }

    /// Leaves out the files that receive this command's own output, which is often redirected into the folder that it sends.
    pub(crate) fn of(stamped: impl Iterator<Item = (PathBuf, Option<Stamp>)>, symlinks: Symlinks) -> Self {
        let own = [inode_of(io::stdout()), inode_of(io::stderr())];
        let files = stamped.filter(|(_, stamp)| stamp.as_ref().is_none_or(|stamp| !own.contains(&Some(stamp.inode))));
        Self { symlinks, files: files.collect() }
    }

    /// Returns the files that have been changed or removed since then.
    pub(crate) fn changed(self) -> Vec<PathBuf> {
        let changed = self.files.into_iter().filter(|(path, before)| stamp_of(path, self.symlinks) != *before);
        changed.map(|(path, _)| path).collect()
    }
}

fn stamp_of(path: &Path, symlinks: Symlinks) -> Option<Stamp> {
    let found = match symlinks {
        Symlinks::Kept => fs::symlink_metadata(path),
        Symlinks::Followed => fs::metadata(path),
    };
    Stamp::of_file(&found.ok()?)
}

fn inode_of(stream: impl AsFd) -> Option<(u64, u64)> {
    let found = fs::File::from(stream.as_fd().try_clone_to_owned().ok()?).metadata().ok()?;
    Some((found.dev(), found.ino()))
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
        let stamps = Stamps::take(files.iter().chain([&at(".")]), Symlinks::Kept);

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
        let [file, symlink] = ["file", "link"].map(|name| folder.path().join(name));
        fs::write(&file, "old").unwrap();
        std::os::unix::fs::symlink(&file, &symlink).unwrap();
        let [kept, followed] = [Symlinks::Kept, Symlinks::Followed].map(|symlinks| Stamps::take([&symlink], symlinks));

        fs::write(&file, "older").unwrap();
        assert_eq!((kept.changed(), followed.changed()), (vec![], vec![symlink]));
    }
}
