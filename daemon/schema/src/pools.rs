//! `/v1/pools`: groups of domains that each join with one invitation.

use kernel::{Digest, FederationId, Span, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{LabState, Reconnection};

/// A pool that this domain belongs to or is joining. Other domains are listed under the names that you use for them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Pool {
    /// The id of the pool's federation.
    pub id: FederationId,
    /// The pool's name.
    pub name: String,
    /// The domain that invites new members; `null` if it has left.
    pub founder: Option<String>,
    /// Whether this domain is the founder.
    pub is_founder: bool,
    /// Whether this domain has been admitted. Until then, it only trades with the founder.
    pub is_member: bool,
    /// The other members.
    pub members: Vec<String>,
    /// The pool's members that aren't partners of this domain yet. Usually, such a member hasn't been online at the
    /// same time as this domain since both joined the pool.
    pub unmet: Vec<String>,
    /// The domains that have used their invitations, and are waiting for enough members to come online and admit them.
    /// Only the pool's founder reports these.
    pub joining: Vec<String>,
    /// The names of the invited domains that haven't used their invitations yet. Only the pool's founder reports these.
    pub invited: Vec<String>,
    /// The zones that this supernode lends to the pool.
    pub zones: Vec<String>,
    /// The name under which the members know this domain; `null` until it has been admitted.
    pub own_name: Option<String>,
    /// The members, including this domain, and the domains that are invited or joining.
    pub labs: Vec<PoolLab>,
    /// The domains that have left the pool or were removed from it, the latest first.
    pub former_labs: Vec<FormerLab>,
    /// The open proposals to remove a member.
    pub removals: Vec<PoolRemoval>,
}

/// A domain in a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolLab {
    /// The domain's name, which works in `where`.
    pub name: String,
    /// Whether it is this domain.
    pub is_own: bool,
    /// Whether it has founded the pool.
    pub is_founder: bool,
    /// `online`, `offline`, `joining` (it waits for the members to admit it) or `invited`.
    pub state: LabState,
    /// Whether it lends machines to this domain or, if it is this domain, to the pool.
    pub lends: bool,
    /// Whether this domain also lends to it outside the pool, which continues after it has left.
    pub has_separate_loan: bool,
}

/// A domain that is no longer in a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FormerLab {
    /// The domain's name.
    pub name: String,
    /// When its membership ended, in milliseconds since 1970.
    pub left_at: Time,
}

/// An open proposal to remove a member of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolRemoval {
    /// The member to remove.
    pub lab: String,
    /// The proposal's id.
    pub proposal: Digest,
    /// The members that have yet to vote.
    pub waits_for: Vec<String>,
    /// Whether this domain is one of them.
    pub can_vote: bool,
}

/// The body of `POST /v1/pools`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PoolBody {
    /// The pool's name: lower-case letters, digits and hyphens.
    pub name: String,
}

/// The body of `POST /v1/pools/{pool}/invitations`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PoolInvitationBody {
    /// The name under which the members will know the invited domain.
    pub to: String,
    /// How long the invitation is valid; an hour by default.
    pub ttl: Option<Span>,
    /// Whether the invitation is for a new key of a lab that already has this name. Its old key gets another name, and this
    /// node proposes to remove it for being absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
}

impl PoolInvitationBody {
    /// Returns how long the invitation is valid.
    pub fn ttl(&self) -> Span {
        self.ttl.unwrap_or(super::an_hour())
    }
}

/// An invitation to a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolInvitation {
    /// The pool.
    pub pool: Pool,
    /// The invitation, for `tombolo join`; `null` if the domain has joined.
    pub token: Option<String>,
    /// A token that the invited domain can pass to `tombolo join` to learn this node's current addresses. Only set if
    /// that domain has already joined.
    pub reconnection: Option<Reconnection>,
    /// Whether the domain already had an unused invitation, which no longer works.
    pub was_invited: bool,
    /// Whether the invitation is addressed to an existing partner, in which case only that partner can use the
    /// invitation.
    pub is_partner: bool,
    /// Why the domain might be unable to reach this node.
    pub warning: Option<String>,
}
