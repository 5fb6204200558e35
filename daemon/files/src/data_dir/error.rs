//! Errors of the data directory, with the owner of the file.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use super::MIN_TOKEN;

/// Why a file of the data directory can't be read or written.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The system refused.
    #[error("cannot {doing} {path}")]
    Io {
        /// The failed operation.
        doing: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// The files belong to another user.
    #[error(
        "permission denied: cannot {doing} {path}, which belongs to {owner}: run this as that user, or choose another \
         --data-dir"
    )]
    Denied {
        /// The failed operation.
        doing: &'static str,
        /// The file.
        path: PathBuf,
        /// The user who owns the file.
        owner: String,
    },
    /// A key file is invalid.
    #[error("{0} contains no valid key: expected one line of 64 hexadecimal digits")]
    Key(PathBuf),
    /// The token is too short, or not printable ASCII.
    #[error("{0} contains no valid token: expected one line of at least {MIN_TOKEN} characters")]
    Token(PathBuf),
    /// The directory holds no node.
    #[error("there is no node in {0}: run `tombolo init` first, or choose another --data-dir")]
    Empty(PathBuf),
    /// The directory holds a node already.
    #[error(
        "{0} already contains a node; nothing was changed: choose another --data-dir, or stop its daemon and remove this folder first"
    )]
    Taken(PathBuf),
}

impl DataDirError {
    pub(crate) fn new(doing: &'static str, path: &Path, source: io::Error) -> Self {
        let path = path.to_owned();
        if source.kind() != io::ErrorKind::PermissionDenied {
            return Self::Io { doing, path, source };
        }
        // If its directory is not accessible, the file has no visible owner, so the nearest accessible parent's counts.
        let owner = path.ancestors().find_map(|path| fs::metadata(path).ok()).map(|found| found.uid());
        let owner = owner.map_or_else(|| "another user".to_owned(), |id| format!("the user with id {id}"));
        Self::Denied { doing, path, owner }
    }
}
