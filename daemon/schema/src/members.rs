//! `/v1/domain/…`: the members of the domain.

use kernel::{NodeId, Span, Time};
use rear_proto::{membership::Role, user::UserName};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// A present or former member of the domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// The member's node id.
    pub node: NodeId,
    /// The member's name, if it has announced one.
    pub name: Option<String>,
    /// The user for whom the member was invited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// `node`, `supernode` or `catalogue`.
    pub role: EnumValue,
    /// The member's addresses; empty if it only makes outgoing connections.
    pub addresses: Vec<String>,
    /// Whether the member is connected.
    pub connected: bool,
    /// Seconds since the member's last message.
    #[schemars(transform = crate::volatile::mark)]
    pub last_heard_s: Option<u64>,
    /// The time of the member's last message, in milliseconds since 1970.
    #[schemars(transform = crate::volatile::mark)]
    pub last_heard_at: Option<Time>,
    /// Seconds until the member's certificate expires.
    #[schemars(transform = crate::volatile::mark)]
    pub expires_in_s: u64,
    /// When the member's certificate expires, in milliseconds since 1970.
    pub expires_at: Option<Time>,
    /// Whether the member was removed from the domain.
    pub revoked: bool,
    /// Whether the member is this node, which is listed first.
    #[serde(rename = "self", default)]
    pub is_self: bool,
}

/// The body of `POST /v1/domain/invite`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InviteBody {
    /// The role of the new member; `node` by default.
    pub role: Option<Role>,
    /// How long the token is valid; an hour by default.
    pub ttl: Option<Span>,
    /// The user to whom all workloads of the new member will belong. Only for the role `node`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// Whether the token admits any number of temporary nodes, such as those in the jobs of a batch system. Their
    /// membership ends with the token. Only for the role `node`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub temporary: bool,
}

/// The body of `POST /v1/domain/revoke`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeBody {
    /// The user whose tokens for temporary nodes are withdrawn; by default, all of them are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
}

impl InviteBody {
    /// Returns how long the token is valid.
    pub fn ttl(&self) -> Span {
        self.ttl.unwrap_or(super::an_hour())
    }
}

/// A token that lets a node join the domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Invited {
    /// The token, for `tombolo init --join`.
    pub token: String,
    /// The domain's name.
    pub domain: String,
    /// The role of the new member.
    pub role: EnumValue,
    /// The node that will admit the new member.
    pub issuer: NodeId,
    /// The command to run on the machine that is joining.
    pub command: Option<String>,
    /// Why the other machine might be unable to reach this one.
    pub warning: Option<String>,
}

/// The response to the removal of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Removed {
    /// The removed node.
    pub node: NodeId,
    /// Always `true`.
    pub removed: bool,
}

/// The body of `POST /v1/domain/rejoin`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RejoinBody {
    /// An invitation token for this node's role. Create it with `POST /v1/domain/invite` on a node that may admit
    /// members (an issuer).
    pub token: String,
}
