//! Whether a lab's node manages this member's jobs.

use kernel::{IntentId, Key};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{HandoverState, Intent};

/// The start of the paths that a member's daemon forwards to its lab's node.
pub const LAB_PREFIX: &str = "/lab";

/// The response to `GET /v1/lab`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Lab {
    /// The name of the node that invited this one for a user; `null` if there is none.
    pub node: Option<String>,
    /// `ready` if that node can take jobs now; otherwise `none`, `off` (`lab.hand-over-jobs` isn't set), `unreachable`
    /// or `refused`.
    pub state: HandoverState,
    /// Why it is unreachable or refuses, as a sentence; otherwise `null`.
    pub reason: Option<String>,
    /// Whether this node is probably always on, because it is the supernode of other members, is the system's node,
    /// or serves the caller as a user.
    pub is_server: bool,
}

/// The response to `GET /v1/lab/jobs`: what has changed among the caller's intents. Pass `restore`, `run` and `change` to the next call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LabJobs {
    /// Identifies the node's latest restore from a backup; `null` if there was none.
    pub restore: Option<Key>,
    /// The number of the node's present run.
    pub run: u32,
    /// The number of the latest change in this run.
    pub change: u64,
    /// Whether `jobs` has all intents of the caller.
    pub whole: bool,
    /// The intents that may have changed, as in the list of intents.
    pub jobs: Vec<Intent>,
    /// The intents that are no longer listed.
    pub gone: Vec<IntentId>,
}
