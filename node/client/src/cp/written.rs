//! Recognises the files that a copy has already written, under any name. The disks of Macs and Windows ignore letter case, so
//! two files of a container may have the same place here.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, Metadata},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

#[derive(Default)]
pub(super) struct Written {
    files: BTreeSet<Identity>,
    /// Their paths by their lower-case forms. Some FUSE drivers give each spelling of a name its own inode.
    paths: BTreeMap<String, PathBuf>,
}

/// The device, the inode, and the time of modification, since some network file systems repeat inodes.
type Identity = (u64, u64, i64, i64);

impl Written {
    pub(super) fn add(&mut self, path: &Path) {
        if let Some(file) = fs::symlink_metadata(path).ok().filter(|metadata| !metadata.is_dir()) {
            self.files.insert(identity(&file));
            self.paths.insert(folded(path), path.to_owned());
        }
    }

    pub(super) fn contains(&self, path: &Path, file: &Metadata) -> bool {
        let state =
            |metadata: &Metadata| (metadata.len(), metadata.modified().ok(), metadata.ctime(), metadata.ctime_nsec());
        let namesake = self.paths.get(&folded(path)).and_then(|path| fs::symlink_metadata(path).ok());
        self.files.contains(&identity(file)) || namesake.is_some_and(|namesake| state(&namesake) == state(file))
    }
}

fn folded(path: &Path) -> String {
    path.to_string_lossy().to_lowercase()
}

fn identity(file: &Metadata) -> Identity {
    (file.dev(), file.ino(), file.mtime(), file.mtime_nsec())
}
