//! How a replica ended, and the phase that results.

use kernel::NodeId;
use rear_proto::workload::{LogLine, Status};

use crate::view::Phase;

/// How a replica ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReplicaExit {
    /// Succeeded, or failed with a reason.
    pub(crate) status: Status,
    /// Node on which it ran, if known.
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
