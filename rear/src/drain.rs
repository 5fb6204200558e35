//! The stored state of a drain, which lasts until the node's owner ends it.

use rear_proto::Record;
use serde::{Deserialize, Serialize};

/// The key of the drain in the table `starts`.
pub const DRAIN_KEY: &[u8] = b"drain";

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Drain {
    pub(crate) is_on: bool,
}

impl Record for Drain {
    const VERSION: u16 = 1;
}
