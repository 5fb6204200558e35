//! Governance messages: verifies each on its own, and adds it to its federation.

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
    open_proposal::{CastVote, OpenProposal, is_issuer, verify_vote},
};
use crate::governance::{
    AddOutcome, DecisionLog, GovernanceError, absence::Watch, decision_log::verify_creation,
    membership::creation_ballot,
};

/// How far in the future a proposal or a decision may be dated, by this node's clock.
const MAX_CLOCK_SKEW: Span = Span::secs(300);
/// Maximum number of open proposals of one federation, and of one member.
const MAX_PROPOSALS: usize = 256;
const MAX_PROPOSALS_OF_MEMBER: usize = 64;
/// Maximum number of federations.
const MAX_FEDERATIONS: usize = 64;
/// Maximum number of federations in which this domain has no part, as far as it knows.
const MAX_FOREIGN: usize = 8;
/// Maximum size of a federation's stored decisions in bytes, and the limit for a federation in which this domain has no
/// part yet.
const MAX_DECISION_BYTES: usize = 64 << 20;
const MAX_FOREIGN_BYTES: usize = 4 << 20;
/// Maximum number of contradictions to keep of one federation.
const MAX_CONFLICTING_VOTES: usize = 64;

impl GovernanceState {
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
            GovernanceMessage::Contradicted(it) => self.add_conflicting_votes(it, changed),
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
        let id = claimed.federation.unwrap_or(FederationId(digest.0));
        let entry = self.federations.get(&id);
        if entry.is_some_and(|entry| entry.open_proposals.contains_key(&digest) || entry.decision(&digest).is_some()) {
            return Ok(());
        }
        self.check_forgotten(&id, None, changed)?;
        let entry = self.federations.get(&id);
        self.check_list(list)?;
        let proposal = signed.open(&claimed.teller).map_err(|_| GovernanceError::Signature("proposal"))?;
        is_issuer(list, proposal.initiator, proposal.teller, proposal.opened)?;
        if proposal.opened > now + MAX_CLOCK_SKEW {
            return Err(Refusal::new(
                Code::Malformed,
                "the proposal for the federation's vote is dated in the future: check both nodes' clocks",
            ));
        }
        if proposal.ends + DECISION_TIMEOUT <= now {
            return Err(Refusal::new(Code::Expired, "the proposal ended long ago without a decision"));
        }
        let ballot = match (proposal.federation, entry.and_then(|entry| entry.log.as_ref())) {
            (None, _) => creation_ballot(proposal)?,
            (Some(_), Some(log)) => log.ballot(proposal)?,
            (Some(_), None) => return Err(Code::NotFound.into()),
        };
        if entry.is_none() {
            self.make_room(now, &proposal.initiator, &ballot.electorate, changed)?;
        }
        let entry = self.federations.entry(id).or_default();
        let of_one = entry
            .open_proposals
            .values()
            .filter(|open_proposal| open_proposal.proposal.initiator == proposal.initiator)
            .count();
        if entry.open_proposals.len() >= MAX_PROPOSALS || of_one >= MAX_PROPOSALS_OF_MEMBER {
            return Err(Refusal::new(Code::Overloaded, "too many proposals are open"));
        }
        changed.messages.push((id, GovernanceMessage::Proposed { proposal: signed.clone(), list: list.clone() }));
        let (signed, proposal, list) = (signed.clone(), proposal.clone(), list.clone());
        entry.open_proposals.insert(
            digest,
            OpenProposal {
                received: now,
                signed,
                proposal,
                list,
                ballot,
                votes: BTreeMap::new(),
                watch: Watch::default(),
            },
        );
        Ok(())
    }

    /// Makes space for another federation. Those in which this domain has no part are dropped first, then those that
    /// have ended. For one that this domain initiates, unanswered invitations to federations are dropped too: anybody
    /// can send such invitations.
    fn make_room(
        &mut self,
        now: Time,
        initiator: &DomainKey,
        parties: &BTreeSet<DomainKey>,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        let (me, is_own) = (self.me, *initiator == self.me);
        let is_foreign = |id: &&FederationId| !self.parties(id).contains(&me);
        let foreign: Vec<FederationId> = self.federations.keys().filter(is_foreign).copied().collect();
        if !parties.contains(&me) && foreign.len() >= MAX_FOREIGN {
            self.forget(&foreign[0], changed);
        }
        if self.federations.len() < MAX_FEDERATIONS {
            return Ok(());
        }
        if let Some(id) = self.oldest_ended() {
            self.drop_ended(now, &id, false, changed);
            return Ok(());
        }
        let gives_way = |id: &FederationId, entry: &FederationEntry| match &entry.log {
            Some(_) => !self.parties(id).contains(&me),
            None => !entry.open_proposals.values().any(|open_proposal| {
                let has_part =
                    open_proposal.ballot.electorate.contains(&me) && now < open_proposal.proposal.ends + GRACE;
                has_part && (!is_own || open_proposal.votes.contains_key(&me))
            }),
        };
        let id = self.federations.iter().find(|(id, entry)| gives_way(id, entry)).map(|(id, _)| *id);
        let Some(id) = id else {
            return Err(Refusal::new(Code::Overloaded, "this node already stores the maximum number of federations"));
        };
        self.forget(&id, changed);
        Ok(())
    }

    pub(super) fn forget(&mut self, id: &FederationId, changed: &mut GovernanceChanges) {
        if let Some(entry) = self.federations.remove(id) {
            changed.obsolete.extend(entry.all().iter().map(|message| (*id, message.id())));
        }
    }

    /// Adds a vote. The first vote of a domain counts, and a different second one is kept as evidence. Of two equal
    /// votes the one with the smaller digest is kept, so that all domains keep the same one.
    fn add_vote(
        &mut self,
        signed: &Signed<Vote>,
        list: &Signed<IssuerList>,
        changed: &mut GovernanceChanges,
    ) -> Result<(), Refusal> {
        let claimed = signed.claimed().ok_or(GovernanceError::Signature("vote"))?;
        let (id, open_proposal) = self.open_proposal(&claimed.proposal).ok_or_else(|| Refusal::from(Code::NotFound))?;
        let first = open_proposal.votes.get(&claimed.elector);
        let is_alike = |cast: &&CastVote| cast.decision == claimed.decision;
        if first.filter(is_alike).is_some_and(|cast| cast.vote.digest() <= signed.digest()) {
            return Ok(());
        }
        self.check_list(list)?;
        let vote = verify_vote(signed, list, &claimed.proposal, open_proposal)?.clone();
        if let Some(same_vote) = first.filter(is_alike) {
            changed.obsolete.push((id, same_vote.vote.digest()));
        } else if let Some(first) = first {
            let (proposal, list) = (open_proposal.signed.clone(), first.list.clone());
            let it = ConflictingVotes { proposal, first: first.vote.clone(), second: signed.clone(), list };
            return self.add_conflicting_votes(&sort_votes(it), changed);
        }
        let message = GovernanceMessage::Voted { vote: signed.clone(), list: list.clone() };
        let cast = CastVote { vote: signed.clone(), decision: vote.decision, list: list.clone() };
        let entry = self.federations.get_mut(&id);
        if let Some(open_proposal) = entry.and_then(|entry| entry.open_proposals.get_mut(&vote.proposal)) {
            open_proposal.votes.insert(vote.elector, cast);
            changed.messages.push((id, message));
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
        // Rejects decisions dated in the future: they could count silence as consent before the time for votes is over.
        if claimed.at > now + MAX_CLOCK_SKEW {
            return Err(Refusal::new(
                Code::Malformed,
                "the result of the federation's vote is dated in the future: check both nodes' clocks",
            ));
        }
        let digest = claimed.proposal.digest();
        let proposal = claimed.proposal.claimed().ok_or(GovernanceError::Signature("proposal"))?;
        let id = proposal.federation.unwrap_or(FederationId(digest.0));
        self.check_forgotten(&id, Some(claimed), changed)?;
        if !self.federations.contains_key(&id) {
            if proposal.federation.is_some() {
                return Err(Code::NotFound.into());
            }
            // Verify it first: an invalid decision must not displace other federations.
            verify_creation(signed)?;
            self.make_room(now, &proposal.initiator, &creation_ballot(proposal)?.electorate, changed)?;
        }
        let most = if self.parties(&id).contains(&self.me) { MAX_DECISION_BYTES } else { MAX_FOREIGN_BYTES };
        let mut fresh = FederationEntry::default();
        let entry = self.federations.get_mut(&id).unwrap_or(&mut fresh);
        if entry
            .log
            .as_ref()
            .is_some_and(|it| it.decision(&digest).is_none() && it.size() + signed.bytes().len() > most)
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
                let rank = |one: &Signed<Decision>| Some((one.claimed()?.outcome, one.digest()));
                let is_new = entry.failed.as_ref().is_none_or(|failed| rank(signed) < rank(failed));
                if is_new {
                    entry.failed = Some(signed.clone());
                }
                is_new
            }
        };
        if let Some(open_proposal) = entry.open_proposals.remove(&digest) {
            let votes = open_proposal.votes.values().map(|cast| cast.vote.digest());
            changed.obsolete.extend(std::iter::once(digest).chain(votes).map(|obsolete| (id, obsolete)));
        }
        if is_new {
            changed.messages.push((id, GovernanceMessage::Decided(signed.clone())));
        }
        if fresh.log.is_some() || fresh.failed.is_some() {
            self.federations.insert(id, fresh);
        }
        Ok(())
    }

    /// Adds two votes that contradict each other. Of several such pairs by one domain on one proposal, all domains
    /// keep the same one.
    fn add_conflicting_votes(&mut self, it: &ConflictingVotes, changed: &mut GovernanceChanges) -> Result<(), Refusal> {
        let proposal = it.proposal.claimed().ok_or(GovernanceError::Signature("proposal"))?;
        let elector = it.first.claimed().ok_or(GovernanceError::Signature("vote"))?.elector;
        let digest = it.proposal.digest();
        let id = proposal.federation.unwrap_or(FederationId(digest.0));
        let entry = self.federations.get_mut(&id).ok_or_else(|| Refusal::from(Code::NotFound))?;
        let (key, name) = ((digest, elector), conflict_id(it));
        let known = entry.conflicting_votes.get(&key).map(conflict_id);
        if known.map_or(entry.conflicting_votes.len() >= MAX_CONFLICTING_VOTES, |known| known <= name) {
            return Ok(());
        }
        // Without this check, anybody could fabricate evidence for domains that have no vote.
        if !entry.ballot(proposal, &digest)?.electorate.contains(&elector) {
            return Err(GovernanceError::NoElector(elector).into());
        }
        it.proposal.open(&proposal.teller).map_err(|_| GovernanceError::Signature("proposal"))?;
        let [first, second] = [&it.first, &it.second].map(|vote| {
            let claimed = vote.claimed().ok_or(GovernanceError::Signature("vote"))?;
            is_issuer(&it.list, claimed.elector, claimed.by, claimed.at)?;
            vote.open(&claimed.by).map_err(|_| GovernanceError::Signature("vote"))
        });
        let (first, second) = (first?, second?);
        let same = first.elector == second.elector && first.proposal == digest && second.proposal == digest;
        if !same || first.decision == second.decision || *it != sort_votes(it.clone()) {
            return Err(Refusal::new(
                Code::Malformed,
                "invalid report of conflicting votes: these votes do not contradict each other",
            ));
        }
        entry.conflicting_votes.insert(key, it.clone());
        changed.obsolete.extend(known.map(|known| (id, known)));
        changed.messages.push((id, GovernanceMessage::Contradicted(Box::new(it.clone()))));
        Ok(())
    }
}

fn conflict_id(it: &ConflictingVotes) -> Digest {
    GovernanceMessage::Contradicted(Box::new(it.clone())).id()
}

/// Puts the vote with the smaller digest first: nobody can tell which was cast first, and the id must be the same
/// everywhere.
fn sort_votes(mut it: ConflictingVotes) -> ConflictingVotes {
    if it.second.digest() < it.first.digest() {
        std::mem::swap(&mut it.first, &mut it.second);
    }
    it
}
