//! How a replica ended, in memory and in its stored row.

use kernel::NodeId;
use rear_proto::{
    Record,
    workload::{LogLine, Status},
};
use serde::{Deserialize, Serialize};

use crate::view::Phase;

/// How a replica ended. Its fields change only with the version of its row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicaExit {
    /// Succeeded, or failed with a reason.
    pub(crate) status: Status,
    /// The node on which the replica ran, if known.
    pub(crate) node: Option<NodeId>,
    /// The last lines of its log.
    pub(crate) lines: Vec<LogLine>,
}

impl ReplicaExit {
    /// Returns the phase of a replica that ended with this status.
    pub(crate) const fn phase(&self) -> Phase {
        match self.status {
            Status::Succeeded => Phase::Succeeded,
            Status::Failed { .. }
            | Status::Starting
            | Status::Running
            | Status::BackingOff { .. }
            | Status::Stopped => Phase::Failed,
        }
    }
}

impl Record for ReplicaExit {
    const VERSION: u16 = 3;
}
