//! The messages that each domain may see, and the views for the operator.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, DomainKey, FederationId};
use rear_proto::{
    Code, Refusal, Signed,
    governance::{Ballot, Change, ConflictingVotes, Decision, GovernanceMessage, Proposal},
};

use super::{GovernanceState, entry::State};
use crate::governance::{DecisionLog, Membership};

impl GovernanceState {
    // -- sync -------------------------------------------------------------------------------------------

    /// Returns the federations that a domain may see.
    pub fn visible_federations(&self, domain: &DomainKey) -> impl Iterator<Item = FederationId> {
        self.federations.iter().filter(move |(_, entry)| !entry.visible_messages(domain).is_empty()).map(|(id, _)| *id)
    }

    /// Returns the ids of all messages of a federation that a domain may see.
    ///
    /// This includes the ids of both votes in each contradiction. Domains may have received the two votes in different
    /// orders, and so have kept different ones as the vote that counts.
    pub fn message_ids(&self, id: &FederationId, viewer: &DomainKey) -> BTreeSet<Digest> {
        let Some(entry) = self.federations.get(id) else { return BTreeSet::new() };

        let mut ids = BTreeSet::new();
        for message in entry.visible_messages(viewer) {
            ids.insert(message.id());
            if let GovernanceMessage::Contradicted(votes) = &message {
                ids.insert(votes.first.digest());
                ids.insert(votes.second.digest());
            }
        }
        ids
    }

    /// Returns the messages that a domain may see and does not have, decisions first, up to about `most` bytes.
    pub fn missing_messages(
        &self,
        id: &FederationId,
        viewer: &DomainKey,
        have: &BTreeSet<Digest>,
        most: usize,
    ) -> Vec<GovernanceMessage> {
        let Some(entry) = self.federations.get(id) else { return Vec::new() };

        let mut missing = Vec::new();
        let mut bytes = 0;
        for message in entry.visible_messages(viewer) {
            if have.contains(&message.id()) {
                continue;
            }
            // The first message is included whatever its size, or a large one could never be sent.
            let is_first = bytes == 0;
            bytes += message.size();
            if !is_first && bytes > most {
                break;
            }
            missing.push(message);
        }
        missing
    }

    /// Returns the domains that take part in a federation: members, former members, and those that are invited.
    pub fn parties(&self, id: &FederationId) -> BTreeSet<DomainKey> {
        let Some(entry) = self.federations.get(id) else { return BTreeSet::new() };
        let mut parties: BTreeSet<DomainKey> = entry
            .open_proposals
            .values()
            .flat_map(|open_proposal| open_proposal.ballot.electorate.iter().copied())
            .collect();
        if let Some(log) = &entry.log {
            let membership = log.membership();
            parties.extend(membership.members.keys().chain(membership.former_members.keys()));
        }
        if let Some(proposal) = entry.failed_proposal()
            && let Change::CreateFederation { members, .. } = &proposal.purpose
        {
            parties.extend(members.iter().map(|domain| domain.key));
        }
        parties
    }

    // -- views ------------------------------------------------------------------------------------------

    /// Returns the memberships of all federations that were created.
    pub fn memberships(&self) -> impl Iterator<Item = &Membership> {
        self.federations.values().filter_map(|entry| entry.log.as_ref()).map(DecisionLog::membership)
    }

    /// Returns the ids of all messages, each with its federation.
    pub fn all_message_ids(&self) -> BTreeSet<(FederationId, Digest)> {
        let mut ids = BTreeSet::new();
        for (id, entry) in &self.federations {
            ids.extend(entry.all_messages().iter().map(|message| (*id, message.id())));
        }
        ids
    }

    /// Returns all known federations with their state.
    pub fn federations(&self) -> impl Iterator<Item = (FederationId, State)> {
        self.federations.iter().map(|(id, entry)| (*id, entry.state()))
    }

    /// Returns the decision log of a federation.
    ///
    /// # Errors
    /// When the federation does not exist.
    pub fn chronicle(&self, id: &FederationId) -> Result<&DecisionLog, Refusal> {
        let Some(entry) = self.federations.get(id) else {
            return Err(Refusal::new(Code::NotFound, "there is no such federation"));
        };
        if let Some(log) = &entry.log {
            return Ok(log);
        }
        let text = if entry.state() == State::Failed {
            "the federation was not created"
        } else {
            "the vote on creating the federation is still open"
        };
        Err(Refusal::new(Code::NotFound, text))
    }

    /// Returns the open proposals of a federation: the digest, the content and the ballot of each, and the votes so far
    /// (`true` for yes).
    pub fn open(
        &self,
        id: &FederationId,
    ) -> impl Iterator<Item = (Digest, &Proposal, &Ballot, BTreeMap<DomainKey, bool>)> {
        let open_proposals = self.federations.get(id).into_iter().flat_map(|entry| &entry.open_proposals);
        open_proposals.map(|(digest, open_proposal)| {
            (*digest, &open_proposal.proposal, &open_proposal.ballot, open_proposal.votes_by_domain())
        })
    }

    /// Returns all decisions of a federation, each after the decisions that it builds on. Anybody can verify the
    /// federation with them.
    pub fn record(&self, id: &FederationId) -> Vec<&Signed<Decision>> {
        let Some(entry) = self.federations.get(id) else { return Vec::new() };
        entry.all_decisions().collect()
    }

    /// Returns the contradicting votes in a federation.
    pub fn conflicting_votes(&self, id: &FederationId) -> impl Iterator<Item = &ConflictingVotes> {
        self.federations.get(id).into_iter().flat_map(|entry| entry.conflicting_votes.values())
    }

    /// Returns whether two domains are both members of an active federation.
    pub fn share_federation(&self, one: &DomainKey, other: &DomainKey) -> bool {
        let mut logs = self.federations.values().filter_map(|entry| entry.log.as_ref());
        logs.any(|log| log.is_member(one) && log.is_member(other))
    }
}
