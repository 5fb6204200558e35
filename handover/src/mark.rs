//! The position of a copy in the history of the lab's node.

use kernel::{Key, NodeId};
use serde::{Deserialize, Serialize};

/// A lab's node between two restores from a backup. It only drops a job that has been deleted, or has expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    pub node: NodeId,
    /// Identifies its latest restore.
    pub restore: Option<Key>,
}

/// The latest change that a copy includes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    pub origin: Origin,
    /// The run of the lab's node.
    pub run: u32,
    /// The number of the change. Each run counts from 0.
    pub change: u64,
}

impl Mark {
    /// Returns whether the numbers of two marks can be compared.
    pub fn is_of_same_run(&self, other: &Self) -> bool {
        self.origin == other.origin && self.run == other.run
    }
}
