//! The id and the state of an upload that is under way. `upload.rs` changes it.

use std::{fmt, str::FromStr};

use kernel::Digest;

use crate::prefix::Prefix;

/// The id of an upload, printed as 32 hexadecimal digits. No two unfinished uploads have the same, also after a restart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UploadId(pub(crate) [u8; 16]);

/// The error for text that is not the id of an upload.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("an upload id must have 32 hexadecimal digits")]
pub struct ParseUploadIdError;

impl UploadId {
    /// Returns the id of an upload that its sender finds again by a name.
    pub fn named(name: Digest) -> Self {
        Self(std::array::from_fn(|index| name.0[index]))
    }
}

impl fmt::Display for UploadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for UploadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "UploadId({self})")
    }
}

impl FromStr for UploadId {
    type Err = ParseUploadIdError;

    fn from_str(text: &str) -> Result<Self, ParseUploadIdError> {
        let mut id = [0; 16];
        hex::decode_to_slice(text, &mut id).map_err(|_| ParseUploadIdError)?;
        Ok(Self(id))
    }
}

/// The progress of an upload.
pub(crate) struct Upload {
    /// The number of bytes in the file that count.
    pub(crate) length: u64,
    /// Behind `length` only after a restart.
    /// `None` while another thread does the hashing.
    pub(crate) prefix: Option<Prefix>,
    /// The length at the last sync.
    pub(crate) saved: u64,
}
