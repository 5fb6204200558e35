//! One federation in the governance state, with its decisions and open proposals.

use std::collections::BTreeMap;

use kernel::{Digest, DomainKey};
use rear_proto::{
    Code, Refusal, Signed,
    governance::{Ballot, Change, ConflictingVotes, Decision, GovernanceMessage, Proposal},
};

use super::open_proposal::OpenProposal;
use crate::governance::{DecisionLog, FederationStatus, Membership, membership::creation_ballot};

/// A federation, or the proposal to create one.
#[derive(Debug, Clone, Default)]
pub(super) struct FederationEntry {
    /// The decision log, once the federation is created.
    pub(super) log: Option<DecisionLog>,
    /// The decision not to create the federation.
    pub(super) failed: Option<Signed<Decision>>,
    pub(super) open_proposals: BTreeMap<Digest, OpenProposal>,
    /// Evidence that a domain has voted both ways: one pair of votes for each proposal and domain.
    pub(super) conflicting_votes: BTreeMap<(Digest, DomainKey), ConflictingVotes>,
}

/// The state of a federation, for tables and the API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The domains are voting on its creation.
    Pending,
    /// Active.
    Activated,
    /// Not created.
    Failed,
    /// Ended.
    Dissolved,
}

impl State {
    /// Returns the state's name, as in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Activated => "Activated",
            Self::Failed => "Failed",
            Self::Dissolved => "Dissolved",
        }
    }
}

impl FederationEntry {
    pub(super) fn state(&self) -> State {
        match &self.log {
            Some(log) if log.membership().standing == FederationStatus::Dissolved => State::Dissolved,
            Some(_) => State::Activated,
            None if self.open_proposals.is_empty() => State::Failed,
            None => State::Pending,
        }
    }

    /// Returns the decision on a proposal, which may be the failed proposal to create the federation.
    pub(super) fn decision(&self, proposal: &Digest) -> Option<&Signed<Decision>> {
        if let Some(log) = &self.log
            && let Some(decision) = log.decision(proposal)
        {
            return Some(decision);
        }
        self.failed
            .as_ref()
            .filter(|failed| failed.claimed().is_some_and(|decision| decision.proposal.digest() == *proposal))
    }

    /// Returns the proposal to create the federation, if it has failed.
    pub(super) fn failed_proposal(&self) -> Option<&Proposal> {
        self.failed.as_ref()?.claimed()?.proposal.claimed()
    }

    /// Returns the ballot on a proposal that is open or decided.
    pub(super) fn ballot(&self, proposal: &Proposal, digest: &Digest) -> Result<Ballot, Refusal> {
        if let Some(open_proposal) = self.open_proposals.get(digest) {
            return Ok(open_proposal.ballot.clone());
        }
        if self.decision(digest).is_none() {
            return Err(Code::NotFound.into());
        }
        if proposal.federation.is_none() {
            return Ok(creation_ballot(proposal)?);
        }
        match &self.log {
            Some(log) => Ok(log.ballot(proposal)?),
            None => Err(Code::NotFound.into()),
        }
    }

    /// Returns all messages that a domain may see.
    ///
    /// Members, and domains that are invited to become members, see everything. A former member sees the decisions up
    /// to its removal, and its own open proposals.
    pub(super) fn visible_messages(&self, viewer: &DomainKey) -> Vec<GovernanceMessage> {
        let Some(log) = &self.log else {
            return if self.is_proposed_founder(viewer) { self.all_messages() } else { Vec::new() };
        };
        let membership = log.membership();

        // A domain whose admission was decided after the federation had ended was never a member, but believes that it
        // is one.
        let was_admitted_too_late = membership.standing == FederationStatus::Dissolved && log.has_admitted(viewer);
        if membership.members.contains_key(viewer) || self.is_invited(membership, viewer) || was_admitted_too_late {
            return self.all_messages();
        }

        let Some(former) = membership.former_members.get(viewer) else { return Vec::new() };
        let ancestors = log.ancestry(&former.by);
        let mut messages = Vec::new();
        for (digest, decision) in log.all_decisions() {
            // The second condition leaves out contradicting decisions that aren't in force.
            if ancestors.contains(&digest) && log.decision(&digest) == Some(decision) {
                messages.push(GovernanceMessage::Decided(decision.clone()));
            }
        }
        for open_proposal in self.open_proposals.values() {
            if open_proposal.proposal.initiator == *viewer {
                messages.extend(open_proposal.messages());
            }
        }
        messages
    }

    /// For a federation that hasn't been created: returns whether a domain has or had a vote on its creation.
    fn is_proposed_founder(&self, domain: &DomainKey) -> bool {
        if self.open_proposals.values().any(|open_proposal| open_proposal.ballot.electorate.contains(domain)) {
            return true;
        }
        let Some(proposal) = self.failed_proposal() else { return false };
        creation_ballot(proposal).is_ok_and(|ballot| ballot.electorate.contains(domain))
    }

    /// Returns whether a current member has made an open proposal to admit a domain.
    ///
    /// Proposals of former members don't count. A former member can still make proposals on the basis of old decisions,
    /// and might invite itself or a friend.
    fn is_invited(&self, membership: &Membership, domain: &DomainKey) -> bool {
        self.open_proposals.values().any(|OpenProposal { proposal, .. }| {
            let admits_domain = matches!(&proposal.purpose, Change::AddMember { member } if member.key == *domain);
            admits_domain && membership.members.contains_key(&proposal.initiator)
        })
    }

    /// Returns all messages, each after the messages that it builds on.
    pub(super) fn all_messages(&self) -> Vec<GovernanceMessage> {
        let mut messages = Vec::new();
        for decision in self.all_decisions() {
            messages.push(GovernanceMessage::Decided(decision.clone()));
        }
        for open_proposal in self.open_proposals.values() {
            messages.extend(open_proposal.messages());
        }
        for votes in self.conflicting_votes.values() {
            messages.push(GovernanceMessage::Contradicted(Box::new(votes.clone())));
        }
        messages
    }

    /// Returns all decisions, including contradicting ones, each after the decisions that it builds on.
    pub(super) fn all_decisions(&self) -> impl Iterator<Item = &Signed<Decision>> {
        let logged = self.log.iter().flat_map(|log| log.all_decisions().map(|(_, decision)| decision));
        logged.chain(&self.failed)
    }
}
