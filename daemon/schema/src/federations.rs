//! `/v1/federations` and `/v1/proposals`: federations of domains.

use kernel::{Digest, DomainKey, FederationId, Span, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EnumValue, FederationPhase, ProposalKind};

/// A federation of domains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Federation {
    /// The federation's id.
    pub id: FederationId,
    /// The federation's name.
    pub name: Option<String>,
    /// The federation's purpose.
    pub description: Option<String>,
    /// `Pending`, `Activated`, `Failed` or `Dissolved`.
    pub state: FederationPhase,
    /// What a proposal needs to pass: `OneVoteVeto` (nobody votes no), `Majority` (more than half vote yes) or `All`
    /// (everybody votes yes).
    pub policy: Option<EnumValue>,
    /// Whether members are forbidden to trade with domains outside the federation.
    pub closed: Option<bool>,
    /// The minimum term of a contract between members.
    pub least_term: Option<Span>,
    /// Whether the federation is a pool, whose members automatically become each other's partners.
    #[serde(default)]
    pub is_pool: bool,
    /// The federation's members.
    pub members: Vec<FederationMember>,
    /// The federation's former members.
    #[serde(default)]
    pub former_members: Vec<FormerMember>,
    /// The federation's networks.
    #[serde(default)]
    pub networks: Vec<FederationNetwork>,
    /// The open proposals.
    pub proposals: Vec<Proposal>,
    /// An id for the current version of the federation's membership.
    pub epoch: Option<Digest>,
    /// Number of decisions that the federation has made, not counting those about its private networks.
    pub decisions: u64,
    /// Number of times that a member was found to have signed conflicting statements, such as two different votes on
    /// the same proposal.
    pub contradictions: usize,
    /// All decisions, with their signatures; left out in the list of federations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<Vec<SignedDecision>>,
}

/// A member of a federation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederationMember {
    /// The name that the domain uses for itself.
    pub domain: String,
    /// The member's key.
    pub key: DomainKey,
    /// Whether this is the member that proposed creating the federation.
    pub initiator: bool,
    /// The proposal that admitted the member.
    pub joined_by: Digest,
    /// When the member joined, in milliseconds since 1970.
    pub joined_at: Time,
}

/// A private network in which the workloads of some federation members reach each other by name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FederationNetwork {
    /// The proposal that created the network.
    pub id: Digest,
    /// The network's name.
    pub name: String,
    /// The names that the network's member domains use for themselves.
    pub members: Vec<String>,
    /// When the network was created, in milliseconds since 1970.
    pub created_at: Time,
    /// The host names and ports that this node can currently find in the network, such as `trainer.alpha:8080`. Left
    /// out if this domain isn't in the network, and when listing all federations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub names: Option<Vec<String>>,
}

/// A former member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FormerMember {
    /// The name that the domain uses for itself, or the domain's key if its name is unknown.
    pub domain: String,
    /// The former member's key.
    pub key: DomainKey,
    /// The proposal that ended the domain's membership.
    pub by: Digest,
    /// When the domain's membership ended, in milliseconds since 1970.
    pub at: Time,
}

/// An open proposal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Proposal {
    /// The proposal's id.
    pub id: Digest,
    /// The proposal's type, such as `AddMember`.
    pub purpose: ProposalKind,
    /// A human-readable description of the proposal's subject.
    pub about: String,
    /// The key of the domain that made the proposal.
    pub initiator: DomainKey,
    /// The name or key of the domain that made the proposal.
    pub by: String,
    /// Seconds until voting ends.
    #[schemars(transform = crate::volatile::mark)]
    pub ends_in_s: u64,
    /// When voting ends, in milliseconds since 1970.
    pub ends_at: Option<Time>,
    /// Number of votes in favour.
    pub yes: usize,
    /// Number of votes against.
    pub no: usize,
    /// Number of domains that may vote.
    pub electorate: usize,
    /// The domains that have not voted yet.
    pub waits_for: Vec<String>,
    /// Whether the proposal can no longer pass, because too many of its voters have left the federation.
    #[serde(default)]
    pub stalled: bool,
}

/// A signed decision of a federation. Fields that can't be decoded are `null`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SignedDecision {
    /// The id of the decision's proposal.
    pub proposal: Option<Digest>,
    /// The type of the proposal, such as `AddMember`.
    pub purpose: Option<EnumValue>,
    /// A human-readable description of the decision's subject.
    pub about: Option<String>,
    /// The result of the vote.
    pub outcome: Option<EnumValue>,
    /// When the decision was made, in milliseconds since 1970.
    pub at: Option<Time>,
    /// The signed decision, in Base64.
    pub signed: String,
}

/// The rules of a federation. Fields that you leave out keep their current values. In a new federation, they get their
/// defaults.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StatuteBody {
    /// What a proposal needs to pass: `OneVoteVeto` (nobody votes no), `Majority` (more than half vote yes) or `All`
    /// (everybody votes yes).
    pub policy: Option<String>,
    /// Whether members are forbidden to trade with domains outside the federation.
    pub closed: Option<bool>,
    /// The minimum term of a contract between members.
    pub least_term: Option<Span>,
}

/// The body of `POST /v1/federations`, which proposes a new federation. A federation is a group of domains that vote on
/// the group's membership and rules.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreateFederationBody {
    /// The federation's name.
    pub name: String,
    /// The federation's purpose.
    #[serde(default)]
    pub description: String,
    /// The partners to invite as members. Use the names that you gave them.
    pub members: Vec<String>,
    /// What a proposal needs to pass: `OneVoteVeto` (nobody votes no), `Majority` (more than half vote yes) or `All`
    /// (everybody votes yes).
    pub policy: Option<String>,
    /// Whether members are forbidden to trade with domains outside the federation.
    pub closed: Option<bool>,
    /// The minimum term of a contract between members.
    pub least_term: Option<Span>,
    /// How long the invited domains have to vote on creating the federation; a day by default.
    pub lasts: Option<Span>,
}

/// The body of `POST /v1/federations/{which}/proposals`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "purpose", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum ProposeBody {
    /// Adds a member.
    AddMember {
        /// Your name for the partner.
        member: String,
        /// How long voting lasts.
        lasts: Option<Span>,
    },
    /// Removes a member.
    RemoveMember {
        /// The member's name or key.
        member: String,
        /// Whether existing contracts with the removed member end immediately instead of expiring.
        #[serde(default)]
        at_once: bool,
        /// Whether the member's node has vanished. In a pool, the proposal then also passes if nobody objects, and voting
        /// lasts for at least three days.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        absent: bool,
        /// How long voting lasts.
        lasts: Option<Span>,
    },
    /// Dissolves the federation.
    DissolveFederation {
        /// How long voting lasts.
        lasts: Option<Span>,
    },
    /// Changes the rules of the federation.
    ChangePolicy {
        /// The changed rules.
        statute: StatuteBody,
        /// How long voting lasts.
        lasts: Option<Span>,
    },
    /// Creates a network of this domain and other members.
    CreateNetwork {
        /// The network's name.
        name: String,
        /// The names or keys of the network's members; this domain is always included.
        members: Vec<String>,
        /// How long voting lasts.
        lasts: Option<Span>,
    },
    /// Dissolves a network.
    DissolveNetwork {
        /// The network's name.
        name: String,
        /// How long voting lasts.
        lasts: Option<Span>,
    },
    /// Takes this domain out of a network, at once.
    LeaveNetwork {
        /// The network's name.
        name: String,
    },
}

/// The body of `POST /v1/proposals/{proposal}/vote`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VoteBody {
    /// Whether this domain agrees.
    pub decision: bool,
    /// A remark for other operators.
    #[serde(default)]
    pub remark: String,
}

/// The response to a proposal or a vote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Proposed {
    /// The proposal's id.
    pub proposal: Digest,
}

/// The response to the deletion of a federation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FederationDeleted {
    /// The deleted federation.
    pub id: FederationId,
    /// Always `true`.
    pub deleted: bool,
}
