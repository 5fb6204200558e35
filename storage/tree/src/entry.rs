//! A file, folder or link of a tree, without its contents.

use std::path::PathBuf;

use crate::{Attributes, Kind};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Relative to the top of the tree, which has the empty path.
    pub path: PathBuf,
    pub kind: Kind,
    /// The length of a file, or of the file that a hard link names if that is known. Zero for anything else.
    pub size: u64,
    pub attributes: Attributes,
}

impl Entry {
    /// Returns an entry whose attributes are left to the system.
    pub fn new(path: impl Into<PathBuf>, kind: Kind) -> Self {
        Self { path: path.into(), kind, size: 0, attributes: Attributes::default() }
    }
}

/// Leaves out the owner and everything else that only volumes keep.
impl From<&archive::Entry<'_>> for Entry {
    fn from(entry: &archive::Entry<'_>) -> Self {
        Self { size: entry.size, attributes: Attributes::of(entry), ..Self::new(&entry.path, entry.kind.clone()) }
    }
}
