//! The figures of a lab's node that its members show, and the queries that choose them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The query of a list that a member combines with that of its lab's node.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
pub struct HereQuery {
    /// Leaves out the figures of the lab's node. Otherwise, the call fails if that node can't be reached.
    #[serde(default)]
    pub here: bool,
}

/// The query of `GET /v1/status`.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
pub struct StatusQuery {
    /// Whether a member also asks its lab's node, which can take a few seconds.
    #[serde(default)]
    pub lab: bool,
}

/// The work at a member's lab. If the lab's node can't be reached, the user's jobs are the last known ones.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LabSummary {
    /// The name of the lab's node.
    pub node: String,
    /// Why the lab's node hasn't sent its figures, as a sentence; otherwise `null`.
    pub problem: Option<String>,
    /// Number of everybody's workloads that hold a machine; `null` if there is a `problem`.
    pub running: Option<usize>,
    /// Number of everybody's workloads that wait; `null` if there is a `problem`.
    pub waiting: Option<usize>,
    /// Number of the user's jobs there that haven't ended.
    pub unfinished_jobs: usize,
    /// The names of the user's failed jobs there, newest first. Stopped jobs don't count.
    pub failed_jobs: Vec<String>,
    /// The names of the user's jobs there that can't start until an earlier job is retried, newest first.
    pub blocked_jobs: Vec<String>,
}
