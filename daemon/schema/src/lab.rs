//! Whether a lab's node manages this member's jobs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::HandoverState;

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
