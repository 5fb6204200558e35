//! `/v1/users`: the people who share this node.

use kernel::{NodeId, Quantity};
use rear_proto::user::UserName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, AmountsBody};

/// A user who has a token, a member node, a limit or an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct User {
    /// The user's name.
    pub name: UserName,
    /// Number of valid tokens, not counting browser logins.
    pub tokens: usize,
    /// Number of active intents on this node, including those that are waiting.
    pub intents: usize,
    /// The resources that the user's workloads have reserved.
    pub used: Amounts,
    /// The maximum resources that the user's workloads may reserve at once. Resources without a limit are left out.
    pub limit: AmountsBody,
    /// Number of the user's jobs and other intents that wait, run, or have data or unfetched results.
    #[serde(default)]
    pub jobs: usize,
    /// The size of the user's results that haven't been fetched.
    #[serde(default)]
    pub results: Quantity,
}

/// The response to the removal of a user: what was removed, and what is left.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserRemoved {
    /// The user's name.
    pub name: UserName,
    /// The nodes that were removed from the domain.
    pub nodes: Vec<NodeId>,
    /// The names of the revoked tokens. The user's browser logins have ended too.
    pub tokens: Vec<String>,
    /// Number of withdrawn invitations.
    pub invitations: usize,
    /// Whether a limit was removed.
    pub had_limit: bool,
    /// The full names of the workloads and jobs that are left, including deleted ones whose data is kept.
    pub workloads: Vec<String>,
    /// The size of the results that are left, and haven't been fetched.
    pub results: Quantity,
    /// The names of the mounted folders that are left.
    pub folders: Vec<String>,
}

impl UserRemoved {
    /// Returns whether there was anything to remove.
    pub const fn had_access(&self) -> bool {
        !self.nodes.is_empty() || !self.tokens.is_empty() || self.invitations > 0 || self.had_limit
    }
}
