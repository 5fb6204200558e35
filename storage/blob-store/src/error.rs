//! The errors of the store. Their texts may go to other nodes: only [`DiskError`], the source, names paths.

use std::{
    io,
    path::{Path, PathBuf},
};

use kernel::Digest;

use crate::UploadId;

/// Why the store could not do its work. The text names no path of this machine.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The content doesn't fit into the quota.
    #[error("the library has no space: {needed} bytes needed, {free} free")]
    Full {
        /// The bytes that the operation adds.
        needed: u64,
        /// The bytes that are left.
        free: u64,
    },
    /// The content would fill the disk up to the space that stays for others.
    #[error("the library's disk is nearly full: {needed} bytes needed, {free} free")]
    DiskFull {
        /// The bytes that the operation adds.
        needed: u64,
        /// The bytes that are left.
        free: u64,
    },
    /// The content has another digest than expected. The store has removed it.
    #[error("the content has digest {found}, expected {expected}")]
    OtherContent {
        /// The expected digest.
        expected: Digest,
        /// The digest of the received bytes.
        found: Digest,
    },
    /// The blob is here, or somebody is copying it, with another size.
    #[error("blob {digest} has {known} bytes, but its size was given as {stated}")]
    OtherSize {
        /// The blob.
        digest: Digest,
        /// The size that the store knows.
        known: u64,
        /// The size that the caller has stated.
        stated: u64,
    },
    /// The bytes don't continue the upload, or the claimed piece.
    #[error("cannot accept data at offset {offset}: the expected offset is {expected}")]
    WrongOffset {
        /// The offset of the refused bytes.
        offset: u64,
        /// The offset where the next bytes belong.
        expected: u64,
    },
    /// The bytes belong to a piece that this [`Copy`](crate::Copy) hasn't claimed, or to which it is writing already.
    #[error(
        "cannot write to the blob at offset {offset}: this transfer has not reserved that part, or is already writing \
         to it"
    )]
    Unclaimed {
        /// The offset of the refused bytes.
        offset: u64,
    },
    /// The copy lacks pieces.
    #[error("the copy of blob {digest} is missing {missing} bytes")]
    Incomplete {
        /// The blob.
        digest: Digest,
        /// The number of missing bytes.
        missing: u64,
    },
    /// Somebody removed or shortened the unfinished copy's file. The copy has to begin again.
    #[error("the unfinished copy of blob {0} was damaged on disk and has been removed")]
    Damaged(Digest),
    /// The upload has ended, expired, or never began.
    #[error("upload {0} does not exist")]
    UnknownUpload(UploadId),
    /// The blob isn't in the store.
    #[error("blob {0} is not in the library")]
    UnknownBlob(Digest),
    /// An archive of a packed folder is invalid, or its files can't all be in one folder.
    #[error("cannot unpack the folder: {0}")]
    Unpackable(String),
    /// The reader that [`Store::add`](crate::Store::add) got failed.
    #[error("cannot read the content that is being added to the Tombolo library")]
    Source(#[source] io::Error),
    /// A disk operation failed.
    #[error("cannot {action}: {}", .source.reason.kind())]
    Disk {
        /// The failed action.
        action: &'static str,
        /// The file and the error, for the operator.
        source: DiskError,
    },
}

/// A file or folder of this machine, and the operating system's error. For the operator, not for other nodes.
#[derive(Debug, thiserror::Error)]
#[error("{}: {reason}", .path.display())]
pub struct DiskError {
    /// The file or folder.
    pub path: PathBuf,
    /// The error from the operating system.
    pub reason: io::Error,
}

impl StoreError {
    /// Returns whether the operation can succeed later, once there is space: the quota or the disk is full.
    pub fn is_full(&self) -> bool {
        match self {
            Self::Full { .. } | Self::DiskFull { .. } => true,
            Self::Disk { source, .. } => {
                matches!(source.reason.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
            }
            Self::OtherContent { .. }
            | Self::OtherSize { .. }
            | Self::WrongOffset { .. }
            | Self::Unclaimed { .. }
            | Self::Incomplete { .. }
            | Self::Damaged(_)
            | Self::UnknownUpload(_)
            | Self::UnknownBlob(_)
            | Self::Unpackable(_)
            | Self::Source(_) => false,
        }
    }
}

/// Adds the failed action and the path to an error of the operating system.
pub(crate) trait During<T> {
    fn during(self, action: &'static str, path: &Path) -> Result<T, StoreError>;
}

impl<T> During<T> for io::Result<T> {
    fn during(self, action: &'static str, path: &Path) -> Result<T, StoreError> {
        self.map_err(|reason| StoreError::Disk { action, source: DiskError { path: path.to_owned(), reason } })
    }
}
