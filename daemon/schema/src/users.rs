//! `/v1/users`: the people who share this node.

use rear_proto::user::UserName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, AmountsBody};

/// A user who has a token, a member node, a limit or an active intent.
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
}
