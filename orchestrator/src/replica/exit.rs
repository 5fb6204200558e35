//! How a replica ended, in memory and in its stored row.

use kernel::NodeId;
use rear_proto::{
    Record,
    record::stored,
    workload::{Cause, LogLine, Status},
};
use serde::{Deserialize, Serialize};

use crate::view::Phase;

/// How a replica ended.
#[derive(Debug, Clone, PartialEq, Eq)]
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

/// Row of a replica that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExitRecord {
    pub(crate) status: stored::Status,
    pub(crate) node: Option<NodeId>,
    pub(crate) lines: Vec<stored::LogLine>,
    pub(crate) cause: Option<Cause>,
}

impl Record for ExitRecord {
    const VERSION: u16 = 2;
}

impl From<ReplicaExit> for ExitRecord {
    fn from(exit: ReplicaExit) -> Self {
        let ReplicaExit { status, node, lines } = exit;
        let cause = status.cause();
        Self { status: status.into(), node, lines: lines.into_iter().map(Into::into).collect(), cause }
    }
}

impl From<ExitRecord> for ReplicaExit {
    fn from(record: ExitRecord) -> Self {
        let ExitRecord { status, node, lines, cause } = record;
        let status = Status::from(status).with_cause(cause).with_earlier_cause();
        Self { status, node, lines: lines.into_iter().map(Into::into).collect() }
    }
}
