//! Verifies each governance message on its own, and adds it to its federation.
//!
//! A message that builds on something unknown is refused with [`Code::NotFound`], so that the caller can try it again
//! after other messages. A federation is *foreign* if this domain has no part in it, as far as this node knows.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, DomainKey, FederationId, Span, Time};
use rear_proto::{
    Code, Refusal, Signed,
    governance::{ConflictingVotes, Decision, GovernanceMessage, Outcome, Proposal, Vote},
    membership::IssuerList,
};

use super::{
    DECISION_TIMEOUT, GRACE, GovernanceChanges, GovernanceState,
    entry::FederationEntry,
    open_proposal::{CastVote, OpenProposal, check_issuer, verify_vote},
};
use crate::governance::{
    AddOutcome, DecisionLog, GovernanceError,
    absence::Watch,
    decision_log::{decision_rank, verify_creation},
    membership::creation_ballot,
};

/// How far in the future a proposal or a decision may be dated, by this node's clock.
const MAX_CLOCK_SKEW: Span = Span::secs(300);
/// Maximum number of open proposals in one federation.
const MAX_PROPOSALS: usize = 256;
/// Maximum number of open proposals of one initiator in one federation.
const MAX_PROPOSALS_OF_MEMBER: usize = 64;
/// Maximum number of federations.
const MAX_FEDERATIONS: usize = 64;
/// Maximum number of federations in which this domain has no part, as far as it knows.
const MAX_FOREIGN: usize = 8;
/// Maximum size of a federation's stored decisions, in bytes.
const MAX_DECISION_BYTES: usize = 64 << 20;
/// Replaces [`MAX_DECISION_BYTES`] for a federation in which this domain has no part yet.
const MAX_FOREIGN_BYTES: usize = 4 << 20;
/// Maximum number of contradictions to keep of one federation.
const MAX_CONFLICTING_VOTES: usize = 64;

impl GovernanceState {
    /// Refuses an issuer list if its domain is known to have a newer one.
    fn check_list(&self, list: &Signed<IssuerList>) -> Result<(), Refusal> {
        let Some(content) = list.claimed() else { return Err(GovernanceError::Signature("issuer list").into()) };
        if self.lists.get(&content.domain.key).is_some_and(|known| content.number < *known) {
            return Err(Refusal::new(
                Code::Expired,
                "this node can't propose or vote yet, because its copy of your domain's list of authorised signers is \
                 out of date: check that it can reach your other supernodes, and try again",
            ));
        }
        Ok(())
    }

    pub(super) fn add_message(
        &mut self,
        now: Time,
        message: GovernanceMessage,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        match &message {
            GovernanceMessage::Proposed { proposal, list } => self.add_proposal(now, proposal, list, changed),
            GovernanceMessage::Voted { vote, list } => self.add_vote(vote, list, changed),
            GovernanceMessage::Decided(decision) => self.add_decision(now, decision, changed),
            GovernanceMessage::Contradicted(votes) => self.add_conflicting_votes(votes, changed),
        }
    }

    /// Adds a proposal, unless it is known.
    fn add_proposal(
        &mut self,
        now: Time,
        signed: &Signed<Proposal>,
        list: &Signed<IssuerList>,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        let digest = signed.digest();
        let claimed = signed.claimed().ok_or(GovernanceError::Signature("proposal"))?;
        let id = federation_of(claimed, digest);
        if let Some(entry) = self.federations.get(&id)
            && (entry.open_proposals.contains_key(&digest) || entry.decision(&digest).is_some())
        {
            return Ok(());
        }
        self.check_forgotten(&id, None, changed)?;

        self.check_list(list)?;
        let proposal = signed.open(&claimed.teller).map_err(|_| GovernanceError::Signature("proposal"))?;
        check_issuer(list, proposal.initiator, proposal.teller, proposal.opened)?;
        if proposal.opened > now + MAX_CLOCK_SKEW {
            return Err(Refusal::new(
                Code::Malformed,
                "the proposal for the federation's vote is dated in the future: check both nodes' clocks",
            ));
        }
        if proposal.ends + DECISION_TIMEOUT <= now {
            return Err(Refusal::new(Code::Expired, "the proposal ended long ago without a decision"));
        }

        let entry = self.federations.get(&id);
        let ballot = match (proposal.federation, entry.and_then(|entry| entry.log.as_ref())) {
            (None, _) => creation_ballot(proposal)?,
            (Some(_), Some(log)) => log.ballot(proposal)?,
            (Some(_), None) => return Err(Code::NotFound.into()),
        };
        if entry.is_none() {
            self.make_room(now, &proposal.initiator, &ballot.electorate, changed)?;
        }

        let entry = self.federations.entry(id).or_default();
        let of_initiator = entry
            .open_proposals
            .values()
            .filter(|open_proposal| open_proposal.proposal.initiator == proposal.initiator)
            .count();
        if entry.open_proposals.len() >= MAX_PROPOSALS || of_initiator >= MAX_PROPOSALS_OF_MEMBER {
            return Err(Refusal::new(Code::Overloaded, "too many proposals are open"));
        }

        changed.messages.push((id, GovernanceMessage::Proposed { proposal: signed.clone(), list: list.clone() }));
        let open_proposal = OpenProposal {
            received: now,
            signed: signed.clone(),
            proposal: proposal.clone(),
            list: list.clone(),
            ballot,
            votes: BTreeMap::new(),
            watch: Watch::default(),
        };
        entry.open_proposals.insert(digest, open_proposal);
        Ok(())
    }

    /// Makes space for a new federation that `initiator` proposes, and whose first members are `parties`.
    ///
    /// Foreign federations have a small limit of their own. If the overall limit is reached, the federation that ended
    /// first is dropped, or else one that `can_be_displaced` allows.
    fn make_room(
        &mut self,
        now: Time,
        initiator: &DomainKey,
        parties: &BTreeSet<DomainKey>,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        let foreign: Vec<FederationId> = self.federations.keys().filter(|id| self.is_foreign(id)).copied().collect();
        if !parties.contains(&self.me) && foreign.len() >= MAX_FOREIGN {
            self.forget(&foreign[0], changed);
        }
        if self.federations.len() < MAX_FEDERATIONS {
            return Ok(());
        }

        if let Some(id) = self.oldest_ended() {
            // The federation only makes room, so it doesn't count as deleted by its initiator.
            self.drop_ended(now, &id, false, changed);
            return Ok(());
        }

        let displaced = self.federations.iter().find(|(id, entry)| self.can_be_displaced(now, id, entry, initiator));
        let Some((&id, _)) = displaced else {
            return Err(Refusal::new(Code::Overloaded, "this node already stores the maximum number of federations"));
        };
        self.forget(&id, changed);
        Ok(())
    }

    fn is_foreign(&self, id: &FederationId) -> bool {
        !self.parties(id).contains(&self.me)
    }

    /// Returns whether a federation may be dropped to make room for a new one that `new_initiator` proposes.
    ///
    /// A federation that exists may only be dropped if it is foreign. One that is merely proposed is kept while this
    /// domain can vote on it, with one exception: an unanswered invitation gives way to this domain's own proposal,
    /// because anybody can send such invitations.
    fn can_be_displaced(
        &self,
        now: Time,
        id: &FederationId,
        entry: &FederationEntry,
        new_initiator: &DomainKey,
    ) -> bool {
        if entry.log.is_some() {
            return self.is_foreign(id);
        }
        for open_proposal in entry.open_proposals.values() {
            let is_invited =
                open_proposal.ballot.electorate.contains(&self.me) && now < open_proposal.proposal.ends + GRACE;
            let has_voted = open_proposal.votes.contains_key(&self.me);
            if is_invited && (has_voted || *new_initiator != self.me) {
                return false;
            }
        }
        true
    }

    /// Drops a federation with all its messages.
    pub(super) fn forget(&mut self, id: &FederationId, changed: &mut GovernanceChanges) {
        if let Some(entry) = self.federations.remove(id) {
            changed.obsolete.extend(entry.all_messages().iter().map(|message| (*id, message.id())));
        }
    }

    /// Adds a vote.
    ///
    /// The first vote of a domain counts, and a second vote that says the opposite is kept as evidence. Of two votes
    /// that say the same, the one with the smaller digest is kept, so that all domains keep the same one.
    fn add_vote(
        &mut self,
        signed: &Signed<Vote>,
        list: &Signed<IssuerList>,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        let claimed = signed.claimed().ok_or(GovernanceError::Signature("vote"))?;
        let (id, open_proposal) = self.open_proposal(&claimed.proposal).ok_or_else(|| Refusal::from(Code::NotFound))?;
        let earlier = open_proposal.votes.get(&claimed.elector);
        if let Some(earlier) = earlier
            && earlier.decision == claimed.decision
            && earlier.vote.digest() <= signed.digest()
        {
            return Ok(());
        }

        self.check_list(list)?;
        let vote = verify_vote(signed, list, &claimed.proposal, open_proposal)?.clone();

        if let Some(earlier) = earlier {
            if earlier.decision != claimed.decision {
                let conflict = ConflictingVotes {
                    proposal: open_proposal.signed.clone(),
                    first: earlier.vote.clone(),
                    second: signed.clone(),
                    list: earlier.list.clone(),
                };
                return self.add_conflicting_votes(&sort_votes(conflict), changed);
            }
            changed.obsolete.push((id, earlier.vote.digest()));
        }

        if let Some(entry) = self.federations.get_mut(&id)
            && let Some(open_proposal) = entry.open_proposals.get_mut(&vote.proposal)
        {
            let cast = CastVote { vote: signed.clone(), decision: vote.decision, list: list.clone() };
            open_proposal.votes.insert(vote.elector, cast);
            changed.messages.push((id, GovernanceMessage::Voted { vote: signed.clone(), list: list.clone() }));
        }
        Ok(())
    }

    /// Adds a decision, and drops its proposal and the votes on it.
    fn add_decision(
        &mut self,
        now: Time,
        signed: &Signed<Decision>,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        let claimed = signed.claimed().ok_or(GovernanceError::Signature("decision"))?;
        // A decision that is dated in the future could count silence as consent before the voting period is over.
        if claimed.at > now + MAX_CLOCK_SKEW {
            return Err(Refusal::new(
                Code::Malformed,
                "the result of the federation's vote is dated in the future: check both nodes' clocks",
            ));
        }

        let digest = claimed.proposal.digest();
        let proposal = claimed.proposal.claimed().ok_or(GovernanceError::Signature("proposal"))?;
        let id = federation_of(proposal, digest);
        self.check_forgotten(&id, Some(claimed), changed)?;
        if !self.federations.contains_key(&id) {
            if proposal.federation.is_some() {
                return Err(Code::NotFound.into());
            }
            // Verify the decision before making room: an invalid one must not displace other federations.
            verify_creation(signed)?;
            self.make_room(now, &proposal.initiator, &creation_ballot(proposal)?.electorate, changed)?;
        }

        let max_bytes = if self.is_foreign(&id) { MAX_FOREIGN_BYTES } else { MAX_DECISION_BYTES };
        // The entry of a new federation is only inserted at the end, so that an error leaves no empty entry behind.
        let mut new_entry = FederationEntry::default();
        let entry = self.federations.get_mut(&id).unwrap_or(&mut new_entry);
        if let Some(log) = &entry.log
            && log.decision(&digest).is_none()
            && log.size() + signed.bytes().len() > max_bytes
        {
            return Err(Refusal::new(Code::Overloaded, "the decisions of the federation exceed the storage limit"));
        }

        let is_new = match &mut entry.log {
            Some(log) => log.append(signed)? != AddOutcome::Known,
            None if proposal.federation.is_some() => return Err(Code::NotFound.into()),
            None if claimed.outcome == Outcome::Passed => {
                entry.log = Some(DecisionLog::begin(signed)?);
                entry.failed = None;
                true
            }
            None => {
                verify_creation(signed)?;
                // If the teller has signed two decisions, all domains keep the same one.
                let is_new = entry.failed.as_ref().is_none_or(|failed| decision_rank(signed) < decision_rank(failed));
                if is_new {
                    entry.failed = Some(signed.clone());
                }
                is_new
            }
        };

        // The decision contains the proposal and the votes that were counted, so their own messages can go.
        if let Some(open_proposal) = entry.open_proposals.remove(&digest) {
            changed.obsolete.push((id, digest));
            for cast in open_proposal.votes.values() {
                changed.obsolete.push((id, cast.vote.digest()));
            }
        }
        if is_new {
            changed.messages.push((id, GovernanceMessage::Decided(signed.clone())));
        }
        if new_entry.log.is_some() || new_entry.failed.is_some() {
            self.federations.insert(id, new_entry);
        }
        Ok(())
    }

    /// Adds two votes that contradict each other. Of several such pairs by one domain on one proposal, the pair with
    /// the smallest id is kept, so that all domains keep the same one.
    fn add_conflicting_votes(
        &mut self,
        votes: &ConflictingVotes,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        let proposal = votes.proposal.claimed().ok_or(GovernanceError::Signature("proposal"))?;
        let elector = votes.first.claimed().ok_or(GovernanceError::Signature("vote"))?.elector;
        let digest = votes.proposal.digest();
        let id = federation_of(proposal, digest);
        let entry = self.federations.get_mut(&id).ok_or_else(|| Refusal::from(Code::NotFound))?;

        let key = (digest, elector);
        let known_id = entry.conflicting_votes.get(&key).map(conflict_id);
        let is_wanted = match known_id {
            Some(known_id) => conflict_id(votes) < known_id,
            None => entry.conflicting_votes.len() < MAX_CONFLICTING_VOTES,
        };
        if !is_wanted {
            return Ok(());
        }

        // Without this check, anybody could fabricate evidence for domains that have no vote.
        if !entry.ballot(proposal, &digest)?.electorate.contains(&elector) {
            return Err(GovernanceError::NoElector(elector).into());
        }
        votes.proposal.open(&proposal.teller).map_err(|_| GovernanceError::Signature("proposal"))?;
        let first = verify_voter(&votes.first, &votes.list)?;
        let second = verify_voter(&votes.second, &votes.list)?;
        let on_same_question = first.elector == second.elector && first.proposal == digest && second.proposal == digest;
        if !on_same_question || first.decision == second.decision || *votes != sort_votes(votes.clone()) {
            return Err(Refusal::new(
                Code::Malformed,
                "invalid report of conflicting votes: these votes do not contradict each other",
            ));
        }

        entry.conflicting_votes.insert(key, votes.clone());
        if let Some(known_id) = known_id {
            changed.obsolete.push((id, known_id));
        }
        changed.messages.push((id, GovernanceMessage::Contradicted(Box::new(votes.clone()))));
        Ok(())
    }
}

/// Returns the federation that a proposal belongs to. A new federation's id is the digest of the proposal to create it.
fn federation_of(proposal: &Proposal, digest: Digest) -> FederationId {
    proposal.federation.unwrap_or(FederationId(digest.0))
}

/// Verifies that an issuer of the voting domain has signed a vote, and returns the vote's content.
fn verify_voter<'a>(vote: &'a Signed<Vote>, list: &Signed<IssuerList>) -> Result<&'a Vote, GovernanceError> {
    let claimed = vote.claimed().ok_or(GovernanceError::Signature("vote"))?;
    check_issuer(list, claimed.elector, claimed.by, claimed.at)?;
    vote.open(&claimed.by).map_err(|_| GovernanceError::Signature("vote"))
}

/// Returns the id of the message that reports these votes.
fn conflict_id(votes: &ConflictingVotes) -> Digest {
    GovernanceMessage::Contradicted(Box::new(votes.clone())).id()
}

/// Puts the vote with the smaller digest first: nobody can tell which was cast first, and the id must be the same
/// everywhere.
fn sort_votes(mut votes: ConflictingVotes) -> ConflictingVotes {
    if votes.second.digest() < votes.first.digest() {
        std::mem::swap(&mut votes.first, &mut votes.second);
    }
    votes
}
