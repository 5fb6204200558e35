//! Visits the paths of a volume in order, each folder before its contents. It leaves out the [staging folder](super::staging).

use std::{
    collections::BTreeSet,
    ffi::{OsStr, OsString},
    fs::{File, Metadata},
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Path, PathBuf},
};

use rustix::fs::{Dir, OFlags};

use super::{RECORD, root::Root, staging::STAGING_FOLDER};
use crate::{
    Error,
    outline::{LEAST_FILE, MAX_FILES},
    piece::RelativePath,
};

/// The unit of `st_blocks`.
const SECTOR: u64 = 512;

pub(super) struct Walk {
    root: Root,
    below: RelativePath,
    /// The current folder and those above it, with the names that are left.
    folders: Vec<(PathBuf, BTreeSet<OsString>)>,
    names: u64,
}

pub(super) struct Found {
    pub(super) path: RelativePath,
    /// Readable if it is a regular file or a folder.
    pub(super) file: File,
    pub(super) metadata: Metadata,
}

impl Walk {
    pub(super) fn new(root: &Root, below: RelativePath) -> Self {
        let folders = vec![(PathBuf::new(), [OsString::new()].into())];
        Self { root: root.clone(), below, folders, names: 0 }
    }

    pub(super) fn next(&mut self) -> Result<Option<Found>, Error> {
        while let Some((folder, names)) = self.folders.last_mut() {
            let Some(path) = names.pop_first().map(|name| folder.join(name)) else {
                self.folders.pop();
                continue;
            };
            if (path.starts_with(&*self.below) || self.below.starts_with(&path))
                && let Some(found) = self.visit(RelativePath::new(&path)?).map_err(|error| error.at(&path))?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    fn visit(&mut self, path: RelativePath) -> Result<Option<Found>, Error> {
        let mut found = self.root.find(&path, system::files::METADATA_ONLY)?;
        if found.as_ref().is_some_and(|(_, metadata)| metadata.is_file() || metadata.is_dir()) {
            found = self.root.find(&path, OFlags::RDONLY)?;
        }
        let Some((file, metadata)) = found else { return Ok(None) };
        if metadata.is_dir() {
            let mut names = BTreeSet::new();
            for entry in Dir::new(file.try_clone()?)? {
                let name = OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned();
                self.names += u64::from(name != "." && name != ".." && names.insert(name));
                if self.names >= MAX_FILES {
                    return Err(Error::TooManyFiles);
                }
            }
            if path.parent().is_none() {
                names.remove(OsStr::new(STAGING_FOLDER));
                if self.root.record.is_some() {
                    names.insert(RECORD.into());
                }
            }
            self.folders.push((path.to_path_buf(), names));
        }
        Ok(Some(Found { path, file, metadata }))
    }
}

/// Returns the disk space of a volume's contents. Fails if any of them can't be read.
pub(super) fn measure(folder: &Path) -> Result<u64, Error> {
    let mut walk = Walk::new(&Root::new(folder)?, RelativePath::default());
    let mut linked = BTreeSet::new();
    let mut bytes = 0;
    walk.next()?;
    while let Some(Found { metadata, .. }) = walk.next()? {
        let is_first = !has_other_names(&metadata) || linked.insert(inode(&metadata));
        bytes += if is_first { allocated(&metadata) } else { LEAST_FILE };
    }
    Ok(bytes)
}

pub(super) fn allocated(metadata: &Metadata) -> u64 {
    (metadata.blocks() * SECTOR).max(LEAST_FILE)
}

pub(super) fn inode(metadata: &Metadata) -> (u64, u64) {
    (metadata.dev(), metadata.ino())
}

pub(super) fn has_other_names(metadata: &Metadata) -> bool {
    (metadata.is_file() || metadata.is_symlink()) && metadata.nlink() > 1
}
