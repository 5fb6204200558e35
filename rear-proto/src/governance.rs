//! Federations of domains: proposals, votes, and decisions that every member can verify.
//!
//! ```text
//!  initiator                     electors                      all members
//!  Proposal{parents, purpose} ──► Vote{decision} ──► Decision{proposal, votes, outcome} ──► the same membership
//!      electorate and policy are fixed: those of the membership after the parents' decisions
//! ```
//! A decision names the earlier decisions that it builds on, by the digests of their proposals, so all decisions form a
//! graph. If two decisions were made without knowledge of each other, both are valid. [`tally`] is the only function
//! that turns votes into an outcome.

mod tally;

use kernel::{Digest, DomainKey, FederationId, NodeId, Span, Time};
use serde::{Deserialize, Serialize};

use crate::{
    flavour::Domain,
    limits::MAX_SMALL_VALUE,
    membership::IssuerList,
    refusal::Refusal,
    signed::{self, Format, Signable, Signed},
};

pub use tally::{Ballot, tally};

crate::growing!(FederationRules);

/// The rule that turns votes into a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Policy {
    /// Passes at the deadline, or once all have voted, unless somebody votes no. Domains that haven't voted by the
    /// deadline consent.
    OneVoteVeto,
    /// Passes as soon as more than half of the electorate vote yes, and fails as soon as that has become impossible.
    Majority,
    /// Passes once every elector has voted yes; a single no fails it, and a missing vote is no consent.
    All,
}

impl Policy {
    /// All policies.
    pub const ALL: [Self; 3] = [Self::OneVoteVeto, Self::Majority, Self::All];

    /// Returns the policy's name, as in commands and JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::OneVoteVeto => "OneVoteVeto",
            Self::Majority => "Majority",
            Self::All => "All",
        }
    }
}

/// The error for text that is not a policy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not a policy: use OneVoteVeto, Majority or All")]
pub struct ParsePolicyError(String);

impl std::str::FromStr for Policy {
    type Err = ParsePolicyError;

    fn from_str(text: &str) -> Result<Self, ParsePolicyError> {
        // `OneVote` is another name of this policy.
        let text = if text.eq_ignore_ascii_case("OneVote") { Self::OneVoteVeto.name() } else { text };
        let same = |policy: &Self| policy.name().eq_ignore_ascii_case(text);
        Self::ALL.into_iter().find(same).ok_or_else(|| ParsePolicyError(text.chars().take(80).collect()))
    }
}

/// The rules for all members of a federation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct FederationRules {
    /// The policy by which proposals are decided.
    pub policy: Policy,
    /// Whether members may have no partners outside the federation.
    pub closed: bool,
    /// The shortest term of a contract between members; zero for no minimum.
    pub least_term: Span,
    /// Whether the federation is a pool: its members become partners by themselves, and vote for each member that the
    /// founder proposes. It only counts in the proposal that creates the federation.
    pub pool: bool,
}

/// The change that a proposal asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Create a federation of these domains, the initiator among them.
    CreateFederation {
        /// The federation's name, a DNS label.
        name: String,
        /// The federation's purpose, for people.
        description: String,
        /// Its first statute.
        statute: FederationRules,
        /// The first members, in the order of their keys.
        members: Vec<Domain>,
    },
    /// Add a member, which must itself vote yes.
    AddMember {
        /// The new member.
        member: Domain,
    },
    /// Remove a member, which has no vote on it. A member can leave by proposing its own removal.
    RemoveMember {
        /// The member to remove.
        member: DomainKey,
        /// Whether contracts with it end at once, instead of by their terms.
        at_once: bool,
    },
    /// End the federation.
    DissolveFederation,
    /// Replace the statute.
    ChangePolicy {
        /// The new statute.
        statute: FederationRules,
    },
    /// Create a network: a private set of names that some members share. Each of them must vote yes.
    CreateNetwork {
        /// The network's name, a DNS label.
        name: String,
        /// Its members, the initiator among them, in the order of their keys.
        members: Vec<DomainKey>,
    },
    /// End a network. Only its members vote.
    DissolveNetwork {
        /// The digest of the proposal that created it.
        network: Digest,
    },
    /// Remove the initiator from a network. It decides alone.
    LeaveNetwork {
        /// The digest of the proposal that created it.
        network: Digest,
    },
}

impl Change {
    /// Returns the purpose's name, as in commands and JSON.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::CreateFederation { .. } => "CreateFederation",
            Self::AddMember { .. } => "AddMember",
            Self::RemoveMember { .. } => "RemoveMember",
            Self::DissolveFederation => "DissolveFederation",
            Self::ChangePolicy { .. } => "ChangePolicy",
            Self::CreateNetwork { .. } => "CreateNetwork",
            Self::DissolveNetwork { .. } => "DissolveNetwork",
            Self::LeaveNetwork { .. } => "LeaveNetwork",
        }
    }

    /// Returns whether the change concerns a network. No other change builds on such a change.
    pub const fn concerns_network(&self) -> bool {
        match self {
            Self::CreateNetwork { .. } | Self::DissolveNetwork { .. } | Self::LeaveNetwork { .. } => true,
            Self::CreateFederation { .. }
            | Self::AddMember { .. }
            | Self::RemoveMember { .. }
            | Self::DissolveFederation
            | Self::ChangePolicy { .. } => false,
        }
    }
}

/// A proposal to a federation's members, signed by an issuer of the initiating domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The federation; `None` for its creation, since the digest of that proposal becomes the federation's id.
    pub federation: Option<FederationId>,
    /// The decisions that this proposal builds on: the digests of their proposals, in order.
    pub parents: Vec<Digest>,
    /// The proposed change.
    pub purpose: Change,
    /// The domain that makes the proposal.
    pub initiator: DomainKey,
    /// The node that signs the proposal, collects the votes and announces the outcome.
    pub teller: NodeId,
    /// When voting begins.
    pub opened: Time,
    /// When voting ends.
    pub ends: Time,
    /// Distinguishes proposals with the same content.
    pub nonce: [u8; 16],
    /// Whether the proposal removes a member of a pool for being absent. That member may then vote too, and a single no
    /// fails the proposal. Without one, it may pass at its end, however few have voted.
    pub absent: bool,
}

impl Signable for Proposal {
    const TAG: &'static str = "tombolo proposal 2";
    const V1: Option<Format<Self>> = Some(signed::PROPOSAL_V1);

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// A domain's vote on a proposal, signed by one of its issuers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The digest of the proposal.
    pub proposal: Digest,
    /// The voting domain.
    pub elector: DomainKey,
    /// The issuer of that domain that signs the vote.
    pub by: NodeId,
    /// `true` for yes.
    pub decision: bool,
    /// When the vote was cast.
    pub at: Time,
    /// The reason, for people.
    pub remark: String,
}

impl Signable for Vote {
    const TAG: &'static str = "tombolo vote 1";
    const MAX_BYTES: usize = MAX_SMALL_VALUE;

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// The outcome of a proposal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Outcome {
    /// The proposed change takes effect.
    Passed,
    /// The proposal was voted down.
    Failed,
    /// Too few electors had voted by the deadline.
    Expired,
}

impl Outcome {
    /// Returns the outcome's name, as in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Passed => "Passed",
            Self::Failed => "Failed",
            Self::Expired => "Expired",
        }
    }
}

/// The outcome of a proposal, with everything needed to verify it; signed by the proposal's teller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// The proposal.
    pub proposal: Signed<Proposal>,
    /// The counted votes, in the order of their electors.
    pub votes: Vec<Signed<Vote>>,
    /// The issuer lists of the initiator and of the electors that voted, in the order of their domains.
    pub lists: Vec<Signed<IssuerList>>,
    /// The outcome of these votes.
    pub outcome: Outcome,
    /// When the votes were counted: not before the proposal's end, if missing votes count.
    pub at: Time,
}

impl Signable for Decision {
    const TAG: &'static str = "tombolo decision 1";

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}

/// Two different votes by one domain on the same proposal, which prove that the domain is unreliable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictingVotes {
    /// The proposal.
    pub proposal: Signed<Proposal>,
    /// The first vote, which counts.
    pub first: Signed<Vote>,
    /// The second vote, which does not.
    pub second: Signed<Vote>,
    /// The domain's issuer list.
    pub list: Signed<IssuerList>,
}

/// A governance message with everything needed to verify it. Members exchange these until all have the same.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GovernanceMessage {
    /// A proposal has been opened.
    Proposed {
        /// The proposal.
        proposal: Signed<Proposal>,
        /// The initiator's issuer list.
        list: Signed<IssuerList>,
    },
    /// A domain has voted.
    Voted {
        /// The vote.
        vote: Signed<Vote>,
        /// The domain's issuer list.
        list: Signed<IssuerList>,
    },
    /// A proposal has been decided.
    Decided(Signed<Decision>),
    /// A domain has voted twice, with different votes.
    Contradicted(Box<ConflictingVotes>),
}

impl GovernanceMessage {
    /// Returns the message's id: a digest, the same for every sender.
    pub fn id(&self) -> Digest {
        match self {
            Self::Proposed { proposal, .. } => proposal.digest(),
            Self::Voted { vote, .. } => vote.digest(),
            Self::Decided(decision) => decision.digest(),
            Self::Contradicted(evidence) => {
                let parts = [evidence.first.digest(), evidence.second.digest()];
                Digest::derive("tombolo contradiction 1", &[parts[0].as_bytes(), parts[1].as_bytes()])
            }
        }
    }

    /// Returns the approximate size in bytes.
    pub fn size(&self) -> usize {
        match self {
            Self::Proposed { proposal, list } => proposal.bytes().len() + list.bytes().len(),
            Self::Voted { vote, list } => vote.bytes().len() + list.bytes().len(),
            Self::Decided(decision) => decision.bytes().len(),
            Self::Contradicted(evidence) => {
                let ConflictingVotes { proposal, first, second, list } = &**evidence;
                [proposal.bytes(), first.bytes(), second.bytes(), list.bytes()].iter().map(|bytes| bytes.len()).sum()
            }
        }
    }
}
