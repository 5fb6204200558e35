//! Why a copy has failed.

use std::{io, path::Path};

use serde::{Deserialize, Serialize};

/// The most characters to show of a name or a message from the other end.
const MAX_TEXT: usize = 300;

/// It is also sent to other nodes, so new variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Error {
    #[error("the connection to the volume was lost")]
    Disconnected,
    #[error("a message about the volume was invalid: check that both nodes run the same version")]
    Protocol,
    #[error("the volume's data was not found")]
    NotFound,
    #[error("the volume is incomplete, because a copy into it was interrupted: repeat that copy, or delete the volume")]
    Incomplete,
    #[error("the volume is in use: stop its service with `tombolo stop` first")]
    InUse,
    #[error("another copy is in progress: try again when it has finished")]
    Busy,
    #[error("the volume was not opened for writing")]
    ReadOnly,
    #[error(
        "the data needs at least {} MiB, but the limit is {} MiB: raise the limit with `tombolo volume resize`",
        needed.div_ceil(1 << 20),
        limit >> 20
    )]
    TooLarge { needed: u64, limit: u64 },
    #[error("the destination's disk has too little free space")]
    DiskFull,
    #[error("the volume has too many files to copy: remove some, or pack them into an archive")]
    TooManyFiles,
    #[error("the provider cannot pause the service for a consistent copy: stop the service with `tombolo stop` first")]
    CannotPause,
    #[error("the data changed during the copy: try again, or stop the program that writes the data before you copy")]
    Changed,
    #[error("the snapshot is damaged: use another one")]
    Damaged,
    #[error("{}", printable(.0))]
    Archive(String),
    #[error("{}", printable(.0))]
    Failed(String),
    #[error("the provider isn't accepting data right now: its storage is full, or the loan is paused or has ended")]
    NoStorage,
    #[error("the provider's container engine or cluster has failed: try again, or ask the provider to check its log")]
    Engine,
    #[error("the provider wasn't told what size to make the new volume: check that both nodes run the same version")]
    Undeclared,
}

impl Error {
    /// Returns whether the same copy may succeed if it runs again.
    pub const fn is_transient(&self) -> bool {
        matches!(self, Self::Disconnected | Self::Busy | Self::Changed | Self::Engine)
    }

    /// Names the file that an error of the system is about.
    pub(crate) fn at(self, path: &Path) -> Self {
        let Self::Failed(reason) = self else { return self };
        Self::Failed(format!("cannot copy './{}': {reason}", path.display()))
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::DiskFull,
            _ => Self::Failed(error.to_string()),
        }
    }
}

impl From<rustix::io::Errno> for Error {
    fn from(error: rustix::io::Errno) -> Self {
        io::Error::from(error).into()
    }
}

impl From<archive::Unreadable> for Error {
    fn from(error: archive::Unreadable) -> Self {
        let cause = std::error::Error::source(&error).map(|cause| format!(": {cause}"));
        Self::Archive(format!("{error}{}", cause.unwrap_or_default()))
    }
}

pub(crate) fn printable(text: &str) -> String {
    text.chars().take(MAX_TEXT).map(|character| if character.is_control() { '?' } else { character }).collect()
}
