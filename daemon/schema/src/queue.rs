//! `/v1/queue`: everybody's running and waiting work at a node.

use kernel::Time;
use rear_proto::user::UserName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, Condition, Position};

/// A workload that runs or waits, or all the capacity that another node has reserved for one user. It never contains
/// commands, files, variables or the reasons for a state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct QueueEntry {
    /// The id of the intent, or of one of the other node's contracts.
    pub id: String,
    /// The workload's name; `null` if it belongs to another user, or if only the node in `managedBy` knows it.
    pub name: Option<String>,
    /// The user who submitted the work; `null` for the node's owner, and for other domains.
    pub user: Option<UserName>,
    /// Whether the work is the caller's.
    pub own: bool,
    /// The member or partner that manages the work; `null` if the node with the queue does.
    pub managed_by: Option<String>,
    /// The same values as an intent's `state`, but a job is `running` while any of its tasks runs, and `blocked` if it
    /// can't start until its user retries an earlier job.
    pub state: Condition,
    /// The position in the queue; `null` unless the work is waiting there for capacity.
    pub position: Option<Position>,
    /// Number of running tasks; `null` unless the work is known to be a job.
    pub running_tasks: Option<u32>,
    /// Number of tasks that neither run nor have ended; `null` unless the work is known to be a job.
    pub waiting_tasks: Option<u32>,
    /// The resources that the work holds now.
    pub reserved: Amounts,
    /// The resources that each task of a job needs, or that all replicas of any other workload need together.
    pub requested: Amounts,
    /// The names of the machines that the work holds. A partner's name stands for all its machines.
    pub machines: Vec<String>,
    /// When the workload was submitted, or when the other node's oldest contract began, in milliseconds since 1970.
    pub since: Time,
}

impl QueueEntry {
    /// Returns whether the work has no machine yet.
    pub fn is_waiting(&self) -> bool {
        self.machines.is_empty()
    }
}
