//! `/v1/pools`: groups of domains that each join with one invitation.

use kernel::{FederationId, Span};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Reconnection;

/// A pool that this domain belongs to or is joining. Other domains have your names for them.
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
    /// Those of them that aren't partners, usually because they have been offline since the later of the two joined.
    pub unmet: Vec<String>,
    /// At the founder: the domains that have used their invitation, and wait until enough members have been online.
    pub joining: Vec<String>,
    /// At the founder: the names of the unused invitations.
    pub invited: Vec<String>,
    /// The zones that this supernode lends to the pool.
    pub zones: Vec<String>,
}

impl From<federation::PoolView> for Pool {
    fn from(pool: federation::PoolView) -> Self {
        let federation::PoolView { id, name, founder, is_founder, is_member, members, joining, invited, zones } = pool;
        let unmet = members.iter().filter(|(_, is_partner)| !is_partner).map(|(name, _)| name.clone()).collect();
        let members = members.into_iter().map(|(name, _)| name).collect();
        let zones = zones.keys().map(ToString::to_string).collect();
        Self { id, name, founder, is_founder, is_member, members, unmet, joining, invited, zones }
    }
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
    /// If the domain has joined: a token for `tombolo join` that only tells it this node's current addresses.
    pub reconnection: Option<Reconnection>,
    /// Whether the domain already had an unused invitation, which no longer works.
    pub was_invited: bool,
    /// Whether the name belongs to an existing partner, so that only that domain can use the invitation.
    pub is_partner: bool,
    /// Why the domain might be unable to reach this node.
    pub warning: Option<String>,
}
