//! The decision log of one federation. Every decision in it has been verified.
//!
//! A decision is identified by the digest of its proposal, not by its own digest, because a teller may sign several
//! decisions on one proposal. The *heads* of the log are the passed decisions that no other passed decision builds on.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
};

use kernel::{Digest, DomainKey, FederationId, NodeId, Time};
use rear_proto::{
    Signed,
    governance::{Ballot, Change, Decision, Outcome, Proposal},
    membership::IssuerList,
};

use super::{
    GovernanceError, Membership,
    absence::{self, absent_member},
    membership::{FederationStatus, creation_ballot},
};

/// Maximum number of passed decisions to keep of one federation. Decisions that did not pass have a separate limit of
/// the same size.
const MAX_DECISIONS: usize = 4096;
/// Maximum number of failed proposals of one initiator to keep. Members can make their own proposals fail without
/// anybody's help, and must not use up the space of the others.
const MAX_FAILED_PROPOSALS: usize = 256;

/// The result of adding a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddOutcome {
    /// The decision is new and valid.
    New,
    /// The decision changes nothing: the log already has it, or has two that take precedence over it.
    Known,
    /// The teller has signed another decision on the same proposal. Both are kept, as proof that the teller is
    /// unreliable.
    Contradicts,
}

/// The decision log of one federation.
#[derive(Debug, Clone)]
pub struct DecisionLog {
    id: FederationId,
    /// The decisions, by the digest of their proposal.
    decided: BTreeMap<Digest, LoggedDecision>,
    membership: Membership,
}

/// The decision on a proposal.
#[derive(Debug, Clone)]
struct LoggedDecision {
    /// The decision that is in force.
    decision: Signed<Decision>,
    /// A contradicting decision of the same teller.
    other: Option<Signed<Decision>>,
    /// This field and the following ones are copied from `decision`.
    at: Time,
    outcome: Outcome,
    proposal: Signed<Proposal>,
}

impl DecisionLog {
    /// Starts the log with the decision to create the federation.
    ///
    /// # Errors
    /// When the decision has another purpose, is invalid, or did not pass.
    pub fn begin(decision: &Signed<Decision>) -> Result<Self, GovernanceError> {
        let (content, proposal) = verify_signatures(decision)?;
        check_votes(content, proposal, &creation_ballot(proposal)?)?;

        let digest = content.proposal.digest();
        if content.outcome == Outcome::Passed
            && let Some(membership) = Membership::created(proposal, digest, content.at)
        {
            let decided = BTreeMap::from([(digest, LoggedDecision::new(decision, content))]);
            return Ok(Self { id: FederationId(digest.0), decided, membership });
        }
        Err(GovernanceError::Miscounted(content.outcome))
    }

    /// Returns the federation's id.
    pub const fn id(&self) -> FederationId {
        self.id
    }

    /// Returns the membership after all decisions.
    pub const fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns the parents of the next proposal about the federation itself: the latest decisions, without those on
    /// networks.
    pub fn heads(&self) -> Vec<Digest> {
        self.heads_among(|proposal| !proposal.purpose.concerns_network())
    }

    /// Returns the parents of a new proposal with this purpose.
    pub fn parents_for(&self, purpose: &Change) -> Vec<Digest> {
        if purpose.concerns_network() { self.heads_among(|_| true) } else { self.heads() }
    }

    /// Returns the heads of the part of the log that `is_selected` picks: the selected decisions that have passed, and
    /// that no other such decision builds on.
    fn heads_among(&self, is_selected: impl Fn(&Proposal) -> bool) -> Vec<Digest> {
        let mut heads = Vec::new();
        let mut parents: BTreeSet<&Digest> = BTreeSet::new();
        for (digest, proposal) in self.passed() {
            if is_selected(proposal) {
                heads.push(*digest);
                parents.extend(&proposal.parents);
            }
        }
        heads.retain(|digest| !parents.contains(digest));
        heads
    }

    /// Returns the decision on a proposal.
    pub fn decision(&self, proposal: &Digest) -> Option<&Signed<Decision>> {
        self.decided.get(proposal).map(|decided| &decided.decision)
    }

    /// Returns the decisions that are in force, each with the digest of its proposal.
    pub fn decisions(&self) -> impl Iterator<Item = (&Digest, &Signed<Decision>)> {
        self.decided.iter().map(|(digest, decided)| (digest, &decided.decision))
    }

    /// Returns a decided proposal, whatever its outcome.
    fn decided_proposal(&self, digest: &Digest) -> Option<&Proposal> {
        self.decided.get(digest)?.proposal()
    }

    /// Returns all decisions, including contradicting ones, each with the digest of its proposal.
    ///
    /// A decision comes after its parents, so any prefix of the sequence can be applied on its own.
    pub(super) fn all_decisions(&self) -> impl Iterator<Item = (Digest, &Signed<Decision>)> {
        let mut ordered = Vec::new();
        let mut seen = BTreeSet::new();
        for start in self.decided.keys() {
            // A depth-first search. Each decision goes onto the stack twice: first to push its parents, and then, below
            // those parents, to be added to the result once they have been.
            let mut stack = vec![(*start, false)];
            while let Some((digest, parents_are_done)) = stack.pop() {
                if parents_are_done {
                    if let Some(decided) = self.decided.get(&digest) {
                        ordered.push((digest, decided));
                    }
                } else if seen.insert(digest) {
                    stack.push((digest, true));
                    if let Some(proposal) = self.decided_proposal(&digest) {
                        stack.extend(proposal.parents.iter().map(|parent| (*parent, false)));
                    }
                }
            }
        }

        ordered.into_iter().flat_map(|(digest, decided)| {
            let decisions = std::iter::once(&decided.decision).chain(&decided.other);
            decisions.map(move |decision| (digest, decision))
        })
    }

    /// Returns a decision and all decisions that it builds on, directly or indirectly.
    pub(super) fn ancestry(&self, start: &Digest) -> BTreeSet<Digest> {
        let mut ancestors = BTreeSet::new();
        let mut to_visit = vec![*start];
        while let Some(digest) = to_visit.pop() {
            let is_new = ancestors.insert(digest);
            if is_new && let Some(proposal) = self.decided_proposal(&digest) {
                to_visit.extend(&proposal.parents);
            }
        }
        ancestors
    }

    /// Returns the pairs of contradicting decisions by the same teller.
    pub fn contradictions(&self) -> impl Iterator<Item = (&Signed<Decision>, &Signed<Decision>)> {
        self.decided.values().filter_map(|decided| {
            let other = decided.other.as_ref()?;
            Some((&decided.decision, other))
        })
    }

    /// Returns the electorate and the policy for a proposal. They depend only on the decisions that it builds on.
    ///
    /// # Errors
    /// When the change can't be proposed, with the reason; [`GovernanceError::UnknownParent`] if that can't be
    /// determined yet.
    pub fn ballot(&self, proposal: &Proposal) -> Result<Ballot, GovernanceError> {
        if proposal.federation != Some(self.id) {
            return Err(GovernanceError::OtherFederation);
        }

        // A decision about the federation itself mustn't build on a decision about a network, since the
        // federation's epoch leaves those out.
        if !proposal.purpose.concerns_network() {
            let mut parents = proposal.parents.iter().filter_map(|parent| self.decided_proposal(parent));
            if parents.any(|parent| parent.purpose.concerns_network()) {
                return Err(GovernanceError::Parents);
            }
        }

        self.as_of(&proposal.parents)?.ballot(proposal)
    }

    /// Returns the membership that results from the decisions `parents` and everything that they build on.
    ///
    /// # Errors
    /// When there are no parents, or one of them is unknown or builds on another of them.
    pub fn as_of(&self, parents: &[Digest]) -> Result<Membership, GovernanceError> {
        // The heads cover the whole log, whose membership needs no replay.
        if parents == self.heads_among(|_| true) {
            return Ok(self.membership.clone());
        }

        let mut ancestry = BTreeSet::new();
        let mut to_visit: Vec<Digest> = parents.to_vec();
        while let Some(digest) = to_visit.pop() {
            let passed = self.decided.get(&digest).filter(|decided| decided.has_passed());
            let proposal = passed.and_then(LoggedDecision::proposal).ok_or(GovernanceError::UnknownParent(digest))?;
            if ancestry.insert(digest) {
                to_visit.extend(&proposal.parents);
            }
        }

        if parents.is_empty() {
            return Err(GovernanceError::Parents);
        }
        for parent in parents {
            let mut ancestors = ancestry.iter().filter_map(|digest| self.decided_proposal(digest));
            let is_redundant = ancestors.any(|ancestor| ancestor.parents.contains(parent));
            if is_redundant {
                return Err(GovernanceError::Parents);
            }
        }

        self.replay(|digest| ancestry.contains(digest)).ok_or(GovernanceError::Parents)
    }

    /// Verifies and adds a decision.
    ///
    /// # Errors
    /// When the decision is invalid. After [`GovernanceError::UnknownParent`] it may become valid once more decisions
    /// are known.
    pub fn append(&mut self, decision: &Signed<Decision>) -> Result<AddOutcome, GovernanceError> {
        let digest = decision.claimed().ok_or(GovernanceError::Signature("decision"))?.proposal.digest();
        if let Some(known) = self.decided.get(&digest)
            && (known.decision == *decision || known.other.as_ref() == Some(decision))
        {
            return Ok(AddOutcome::Known);
        }

        let (content, proposal) = verify_signatures(decision)?;
        let is_creation = FederationId(digest.0) == self.id;
        let ballot = if is_creation { creation_ballot(proposal)? } else { self.ballot(proposal)? };
        check_votes(content, proposal, &ballot)?;

        let logged = LoggedDecision::new(decision, content);
        let is_full = self.is_full_for(content.outcome, &proposal.initiator);
        let outcome = match self.decided.get_mut(&digest) {
            Some(known) => {
                if !known.add_conflicting(logged) {
                    return Ok(AddOutcome::Known);
                }
                AddOutcome::Contradicts
            }
            None if is_full => return Err(GovernanceError::TooMany),
            None => {
                self.decided.insert(digest, logged);
                AddOutcome::New
            }
        };

        // The new decision may belong before a concurrent one that was already applied, so the whole log is replayed.
        self.membership = self.replay(|_| true).ok_or(GovernanceError::Parents)?;
        Ok(outcome)
    }

    /// Returns whether the log has no room for another decision with this outcome on a proposal of `initiator`.
    fn is_full_for(&self, outcome: Outcome, initiator: &DomainKey) -> bool {
        if outcome == Outcome::Passed {
            return self.decided.values().filter(|decided| decided.has_passed()).count() >= MAX_DECISIONS;
        }

        let failed = self.decided.values().filter(|decided| !decided.has_passed());
        if failed.clone().count() >= MAX_DECISIONS {
            return true;
        }
        let of_initiator =
            failed.filter_map(LoggedDecision::proposal).filter(|proposal| proposal.initiator == *initiator);
        of_initiator.count() >= MAX_FAILED_PROPOSALS
    }

    /// Returns the proposals that have passed, each with its digest.
    fn passed(&self) -> impl Iterator<Item = (&Digest, &Proposal)> {
        let passed = self.decided.iter().filter(|(_, decided)| decided.has_passed());
        passed.filter_map(|(digest, decided)| decided.proposal().map(|proposal| (digest, proposal)))
    }

    /// Applies the decisions that have passed and that `is_wanted` selects, and returns the resulting membership.
    /// Returns `None` if they don't start with the creation of the federation.
    ///
    /// A decision is applied after its parents. Concurrent decisions are applied in the order in which they were
    /// proposed, and if that was at the same time, in the order of their digests. The time of the decision itself has
    /// no influence: a teller could sign another time, and so change the basis of later decisions.
    fn replay(&self, is_wanted: impl Fn(&Digest) -> bool) -> Option<Membership> {
        let mut children: BTreeMap<Digest, Vec<Digest>> = BTreeMap::new();
        let mut unapplied_parents: BTreeMap<Digest, usize> = BTreeMap::new();
        for (digest, proposal) in self.passed().filter(|(digest, _)| is_wanted(digest)) {
            unapplied_parents.insert(*digest, proposal.parents.len());
            for parent in &proposal.parents {
                children.entry(*parent).or_default().push(*digest);
            }
        }

        // The decisions whose parents have all been applied, with the earliest proposal on top.
        let mut ready = BinaryHeap::new();
        for (digest, count) in &unapplied_parents {
            if *count == 0
                && let Some(proposal) = self.decided_proposal(digest)
            {
                ready.push(Reverse((proposal.opened, *digest)));
            }
        }

        let mut membership: Option<Membership> = None;
        while let Some(Reverse((_, digest))) = ready.pop() {
            let decided = self.decided.get(&digest)?;
            let proposal = decided.proposal()?;
            match &mut membership {
                None => membership = Some(Membership::created(proposal, digest, decided.at)?),
                Some(membership) => membership.apply_decision(proposal, digest, decided.at),
            }

            for child in children.remove(&digest).unwrap_or_default() {
                let Some(count) = unapplied_parents.get_mut(&child) else { continue };
                *count -= 1;
                if *count == 0
                    && let Some(proposal) = self.decided_proposal(&child)
                {
                    ready.push(Reverse((proposal.opened, child)));
                }
            }
        }
        membership
    }

    /// Returns whether a proposal to admit a domain has passed, even if that had no effect.
    pub(super) fn has_admitted(&self, domain: &DomainKey) -> bool {
        self.passed()
            .any(|(_, proposal)| matches!(&proposal.purpose, Change::AddMember { member } if member.key == *domain))
    }

    /// Returns the size of all decisions in bytes.
    pub(super) fn size(&self) -> usize {
        self.decided.values().map(|decided| decided.decision.bytes().len()).sum()
    }

    /// Returns whether the federation is active and a domain is a member.
    pub fn is_member(&self, domain: &DomainKey) -> bool {
        self.membership.standing == FederationStatus::Activated && self.membership.members.contains_key(domain)
    }
}

impl LoggedDecision {
    fn new(signed: &Signed<Decision>, decision: &Decision) -> Self {
        let Decision { proposal, outcome, at, .. } = decision;
        Self { decision: signed.clone(), other: None, at: *at, outcome: *outcome, proposal: proposal.clone() }
    }

    fn proposal(&self) -> Option<&Proposal> {
        self.proposal.claimed()
    }

    /// Adds another decision of the same teller on this proposal. Returns whether that changes anything.
    ///
    /// Passed decisions take precedence, since others may build on them, then those with smaller digests. Only the
    /// first two in this order are kept. So all domains that have received the same decisions keep the same ones.
    fn has_passed(&self) -> bool {
        self.outcome == Outcome::Passed
    }

    /// Adds another decision of the same teller on this proposal. Returns whether the new decision is kept.
    ///
    /// Passed decisions take precedence, since others may build on them, and then decisions with smaller digests. Only
    /// the first two in this order are kept, so all domains that have received the same decisions keep the same ones.
    fn add_conflicting(&mut self, new: Self) -> bool {
        let new_rank = (new.outcome, new.decision.digest());
        if new_rank < (self.outcome, self.decision.digest()) {
            let displaced = std::mem::replace(self, new);
            self.other = Some(displaced.decision);
            return true;
        }

        let other_rank = self.other.as_ref().and_then(decision_rank);
        let is_kept = other_rank.is_none_or(|other_rank| new_rank < other_rank);
        if is_kept {
            self.other = Some(new.decision);
        }
        is_kept
    }
}

/// Returns the key that orders contradicting decisions on one proposal: the decision with the smaller key takes
/// precedence. Returns `None` if the decision can't be read.
pub(super) fn decision_rank(decision: &Signed<Decision>) -> Option<(Outcome, Digest)> {
    let outcome = decision.claimed()?.outcome;
    Some((outcome, decision.digest()))
}

/// Verifies a decision on the creation of a federation, with any outcome.
pub(super) fn verify_creation(decision: &Signed<Decision>) -> Result<(), GovernanceError> {
    let (content, proposal) = verify_signatures(decision)?;
    check_votes(content, proposal, &creation_ballot(proposal)?)
}

/// Verifies that the proposal's teller has signed both a decision and its proposal, and returns their contents.
/// [`check_votes`] verifies that the teller is an issuer of the initiator.
fn verify_signatures(decision: &Signed<Decision>) -> Result<(&Decision, &Proposal), GovernanceError> {
    let claimed = decision.claimed().ok_or(GovernanceError::Signature("decision"))?;
    let teller = claimed.proposal.claimed().ok_or(GovernanceError::Signature("proposal"))?.teller;
    let content = decision.open(&teller).map_err(|_| GovernanceError::Signature("decision"))?;
    let proposal = content.proposal.open(&teller).map_err(|_| GovernanceError::Signature("proposal"))?;
    Ok((content, proposal))
}

/// Verifies that the teller and the voters may sign for their domains, that the votes are valid, and that they lead to
/// the stated outcome.
fn check_votes(content: &Decision, proposal: &Proposal, ballot: &Ballot) -> Result<(), GovernanceError> {
    let mut issuers: BTreeMap<DomainKey, &IssuerList> = BTreeMap::new();
    for list in &content.lists {
        let domain = list.claimed().ok_or(GovernanceError::Signature("issuer list"))?.domain.key;
        let opened = list.open(&NodeId(domain.0)).map_err(|_| GovernanceError::Signature("issuer list"))?;
        if issuers.insert(domain, opened).is_some() {
            return Err(GovernanceError::UnneededIssuerList(domain));
        }
    }
    check_signer(&issuers, proposal.initiator, proposal.teller, proposal.opened)?;

    let digest = content.proposal.digest();
    let mut votes = BTreeMap::new();
    for vote in &content.votes {
        let claimed = vote.claimed().ok_or(GovernanceError::Signature("vote"))?;
        let elector = claimed.elector;
        let signer = claimed.by;
        if !ballot.electorate.contains(&elector) {
            return Err(GovernanceError::NoElector(elector));
        }
        let vote = vote.open(&signer).map_err(|_| GovernanceError::Signature("vote"))?;
        check_signer(&issuers, elector, signer, vote.at)?;

        let in_time = proposal.opened <= vote.at && vote.at < proposal.ends;
        if vote.proposal != digest || !in_time || votes.contains_key(&elector) {
            return Err(GovernanceError::Vote(elector));
        }
        votes.insert(elector, vote.decision);
    }

    // Unneeded issuer lists would waste space at every member.
    if let Some(domain) = issuers.keys().find(|domain| !votes.contains_key(domain) && **domain != proposal.initiator) {
        return Err(GovernanceError::UnneededIssuerList(*domain));
    }

    let has_ended = proposal.ends <= content.at;
    let counted = absence::count(proposal, ballot, &votes, has_ended);
    // The removal of an absent member may pass merely because nobody has objected.
    let passes_by_silence =
        counted == Some(Outcome::Expired) && absent_member(proposal).is_some() && content.outcome == Outcome::Passed;
    if counted != Some(content.outcome) && !passes_by_silence {
        return Err(GovernanceError::Miscounted(content.outcome));
    }
    Ok(())
}

/// Checks that `signer` was an issuer of `domain` at a given time, according to the issuer lists in a decision.
fn check_signer(
    issuers: &BTreeMap<DomainKey, &IssuerList>,
    domain: DomainKey,
    signer: NodeId,
    at: Time,
) -> Result<(), GovernanceError> {
    match issuers.get(&domain) {
        Some(list) if list.issuers.contains(&signer) && at < list.expires => Ok(()),
        Some(_) | None => Err(GovernanceError::NoIssuer { domain, by: signer }),
    }
}
