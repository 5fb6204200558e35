//! Reasons to reject a proposal, a vote or a decision.

use kernel::{Digest, DomainKey, NodeId};
use rear_proto::{Code, Refusal, governance::Outcome};

use super::{ABSENCE_PERIOD, MAX_NETWORKS};

/// Why a proposal, a vote or a decision is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GovernanceError {
    /// The named part of the message can't be read, or its signature is wrong.
    #[error("the signature of the {0} is invalid")]
    Signature(&'static str),
    /// The proposal belongs to another federation.
    #[error("the proposal belongs to another federation")]
    OtherFederation,
    /// The proposal builds on a decision that is unknown here, and that may arrive later.
    #[error("the proposal builds on decision {0}, which this node doesn't know about")]
    UnknownParent(Digest),
    /// The proposal's list of parents is invalid, for example because one of them already builds on another.
    #[error(
        "the proposal must list the decisions that it builds on, and none of them may build on another decision in \
         the list"
    )]
    Parents,
    /// The federation was dissolved.
    #[error("the federation was dissolved")]
    Dissolved,
    /// The proposal's initiator is not a member.
    #[error("domain {0} is not a member and cannot make proposals")]
    NoMember(DomainKey),
    /// The domain to add is a member already, or the domain to remove is not one.
    #[error("domain {domain} is {} member", if *is_member { "already a" } else { "not a" })]
    WrongMembership {
        domain: DomainKey,
        /// Whether the domain is a member.
        is_member: bool,
    },
    /// The federation has the maximum number of members.
    #[error("the federation has reached the maximum number of members")]
    Full,
    /// The initiator is not among the first members of the federation that it wants to create.
    #[error("the initiator must be a member of the federation that it creates")]
    InitiatorNotMember,
    /// The signer was not an issuer of its domain.
    #[error("node {by} is not one of the nodes that may sign for domain {domain}")]
    NoIssuer {
        /// The domain that the node signed for.
        domain: DomainKey,
        /// The signer.
        by: NodeId,
    },
    /// The domain has no vote on this proposal.
    #[error("domain {0} isn't allowed to vote on this proposal")]
    NoElector(DomainKey),
    /// The vote is on another proposal, was cast outside the voting period, or is its domain's second vote.
    #[error(
        "the vote of domain {0} is invalid: it is for another proposal, was cast outside the voting period, or is a duplicate"
    )]
    Vote(DomainKey),
    /// The decision contains an issuer list that no signature needs, or a second one of the same domain.
    #[error(
        "the decision contains a list of the nodes that may sign for domain {0}, but that list is a duplicate, or \
         isn't needed to verify any signature"
    )]
    UnneededIssuerList(DomainKey),
    /// The votes lead to another outcome.
    #[error("the decision states the outcome {}, but its votes give a different result", .0.name())]
    Miscounted(Outcome),
    /// The federation has the maximum number of decisions.
    #[error("the federation has reached the maximum number of decisions")]
    TooMany,
    /// The proposal removes a member for being absent, but breaks the rules for that.
    #[error(
        "only a pool can remove a member for being absent: it must be another member, voting must last for at least \
         {ABSENCE_PERIOD}, and its contracts can't end at once"
    )]
    Absence,
    /// The network has ended, or never existed.
    #[error("the federation has no such network")]
    UnknownNetwork,
    /// The initiator is not among the members of the network with this name.
    #[error("only members of network '{0}' can make proposals about it")]
    OutsideNetwork(String),
    /// A network has this name already.
    #[error("the federation already has a network '{0}': choose another name")]
    NetworkExists(String),
    /// The federation has the maximum number of networks.
    #[error("the federation has reached the limit of {MAX_NETWORKS} networks: dissolve one first")]
    TooManyNetworks,
    /// The name of a member can't be the last part of host names.
    #[error(
        "the domain name '{}' cannot be used as the suffix of host names: each member of a network needs a unique name \
         made of letters, digits and hyphens",
        .0.escape_debug()
    )]
    HostSuffix(String),
}

impl From<GovernanceError> for Refusal {
    fn from(error: GovernanceError) -> Self {
        let code = match error {
            GovernanceError::UnknownParent(_) => Code::NotFound,
            GovernanceError::Dissolved | GovernanceError::UnknownNetwork => Code::Closed,
            GovernanceError::Full | GovernanceError::TooMany | GovernanceError::TooManyNetworks => Code::TooLarge,
            GovernanceError::NoMember(_)
            | GovernanceError::NoElector(_)
            | GovernanceError::NoIssuer { .. }
            | GovernanceError::OutsideNetwork(_) => Code::NotAMember,
            GovernanceError::Signature(_)
            | GovernanceError::OtherFederation
            | GovernanceError::Parents
            | GovernanceError::Absence
            | GovernanceError::WrongMembership { .. }
            | GovernanceError::InitiatorNotMember
            | GovernanceError::NetworkExists(_)
            | GovernanceError::HostSuffix(_)
            | GovernanceError::Vote(_)
            | GovernanceError::UnneededIssuerList(_)
            | GovernanceError::Miscounted(_) => Code::Malformed,
        };
        Self::new(code, error.to_string())
    }
}
