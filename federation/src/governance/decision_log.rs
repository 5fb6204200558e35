//! The decision log of one federation. Every decision in it is verified.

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

/// Maximum number of passed decisions to keep of one federation. The same limit applies to those that did not pass.
const MAX_DECISIONS: usize = 4096;
/// Maximum number of failed proposals of one initiator to keep. Members can make their own proposals fail without
/// anybody's help, and must not use up the space of the others.
const MAX_FAILED_PROPOSALS: usize = 256;

/// The result of adding a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddOutcome {
    /// It is new and valid.
    New,
    /// It was known.
    Known,
    /// Its teller has signed another decision on the same proposal. Both are kept, as proof that the teller is
    /// unreliable.
    Contradicts,
}

/// The decision log of one federation.
#[derive(Debug, Clone)]
pub struct DecisionLog {
    id: FederationId,
    /// By proposal.
    decided: BTreeMap<Digest, LoggedDecision>,
    membership: Membership,
}

/// The decision on a proposal.
#[derive(Debug, Clone)]
struct LoggedDecision {
    /// The valid decision.
    decision: Signed<Decision>,
    /// A contradicting decision of the same teller.
    other: Option<Signed<Decision>>,
    /// Copied from the decision.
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
        let by = content.proposal.digest();
        let membership = Membership::created(proposal, by, content.at).filter(|_| content.outcome == Outcome::Passed);
        let membership = membership.ok_or(GovernanceError::Miscounted(content.outcome))?;
        let decided = BTreeMap::from([(by, LoggedDecision::new(decision, content))]);
        Ok(Self { id: FederationId(by.0), decided, membership })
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

    /// Returns those of the selected decisions that no other of them builds on, by proposal.
    fn heads_among(&self, is_selected: impl Fn(&Proposal) -> bool) -> Vec<Digest> {
        let selected = || self.passed().filter(|(_, proposal)| is_selected(proposal));
        let parents: BTreeSet<&Digest> = selected().flat_map(|(_, proposal)| &proposal.parents).collect();
        selected().map(|(by, _)| *by).filter(|by| !parents.contains(by)).collect()
    }

    /// Returns the decision on a proposal.
    pub fn decision(&self, proposal: &Digest) -> Option<&Signed<Decision>> {
        self.decided.get(proposal).map(|decided| &decided.decision)
    }

    /// Returns all decisions by proposal.
    pub fn decisions(&self) -> impl Iterator<Item = (&Digest, &Signed<Decision>)> {
        self.decided.iter().map(|(by, decided)| (by, &decided.decision))
    }

    /// Returns all decisions by proposal, including contradicting ones. Each follows those that it builds on, so any
    /// prefix of the sequence can be applied on its own.
    pub(super) fn all_decisions(&self) -> impl Iterator<Item = (Digest, &Signed<Decision>)> {
        let parents =
            |by: &Digest| self.decided.get(by).and_then(LoggedDecision::proposal).map(|it| it.parents.as_slice());
        let (mut order, mut seen) = (Vec::new(), BTreeSet::new());
        for by in self.decided.keys() {
            // Each decision with whether its parents have already been added.
            let mut open = vec![(*by, false)];
            while let Some((one, is_next)) = open.pop() {
                if is_next {
                    order.push(one);
                } else if seen.insert(one) {
                    open.push((one, true));
                    open.extend(parents(&one).unwrap_or_default().iter().map(|parent| (*parent, false)));
                }
            }
        }
        let decided = order.into_iter().filter_map(|by| Some((by, self.decided.get(&by)?)));
        decided.flat_map(|(by, it)| std::iter::once(&it.decision).chain(&it.other).map(move |one| (by, one)))
    }

    /// Returns a decision and all that it builds on, directly or indirectly.
    pub(super) fn ancestry(&self, by: &Digest) -> BTreeSet<Digest> {
        let (mut ancestors, mut open) = (BTreeSet::new(), vec![*by]);
        while let Some(one) = open.pop() {
            let proposal = self.decided.get(&one).and_then(LoggedDecision::proposal);
            if ancestors.insert(one) {
                open.extend(proposal.into_iter().flat_map(|proposal| &proposal.parents));
            }
        }
        ancestors
    }

    /// Returns the pairs of contradicting decisions by the same teller.
    pub fn contradictions(&self) -> impl Iterator<Item = (&Signed<Decision>, &Signed<Decision>)> {
        self.decided.values().filter_map(|decided| Some((&decided.decision, decided.other.as_ref()?)))
    }

    /// Returns the electorate and the policy for a proposal.
    ///
    /// # Errors
    /// When it can't be proposed, with the reason; [`GovernanceError::UnknownParent`] if that can't be determined yet.
    pub fn ballot(&self, proposal: &Proposal) -> Result<Ballot, GovernanceError> {
        if proposal.federation != Some(self.id) {
            return Err(GovernanceError::OtherFederation);
        }
        let concerns_network = |by: &Digest| {
            self.decided.get(by).and_then(LoggedDecision::proposal).is_some_and(|it| it.purpose.concerns_network())
        };
        // Members with an earlier version could never apply such a decision.
        if !proposal.purpose.concerns_network() && proposal.parents.iter().any(concerns_network) {
            return Err(GovernanceError::Parents);
        }
        self.as_of(&proposal.parents)?.ballot(proposal)
    }

    /// Returns the membership after some decisions, and all that they build on.
    ///
    /// # Errors
    /// When one of them is unknown, or builds on another.
    pub fn as_of(&self, parents: &[Digest]) -> Result<Membership, GovernanceError> {
        if parents == self.heads_among(|_| true) {
            return Ok(self.membership.clone());
        }
        let mut closure = BTreeSet::new();
        let mut open: Vec<Digest> = parents.to_vec();
        while let Some(by) = open.pop() {
            let decided = self.decided.get(&by).filter(|decided| decided.outcome == Outcome::Passed);
            let proposal = decided.and_then(LoggedDecision::proposal).ok_or(GovernanceError::UnknownParent(by))?;
            if closure.insert(by) {
                open.extend(&proposal.parents);
            }
        }
        let is_built_on = |by: &Digest| {
            let mut proposals = closure.iter().filter_map(|one| self.decided.get(one)?.proposal());
            proposals.any(|proposal| proposal.parents.contains(by))
        };
        if parents.is_empty() || parents.iter().any(is_built_on) {
            return Err(GovernanceError::Parents);
        }
        self.replay(|by| closure.contains(by)).ok_or(GovernanceError::Parents)
    }

    /// Verifies and adds a decision.
    ///
    /// # Errors
    /// When it is invalid. After [`GovernanceError::UnknownParent`] it may become valid once more decisions are known.
    pub fn append(&mut self, decision: &Signed<Decision>) -> Result<AddOutcome, GovernanceError> {
        let by = decision.claimed().ok_or(GovernanceError::Signature("decision"))?.proposal.digest();
        let known = self.decided.get(&by);
        if known.is_some_and(|known| known.decision == *decision || known.other.as_ref() == Some(decision)) {
            return Ok(AddOutcome::Known);
        }
        let (content, proposal) = verify_signatures(decision)?;
        let ballot = if by.0 == self.id.0 { creation_ballot(proposal) } else { self.ballot(proposal) };
        check_votes(content, proposal, &ballot?)?;
        let (fresh, is_full) =
            (LoggedDecision::new(decision, content), self.is_full_for(content.outcome, &proposal.initiator));
        let outcome = match self.decided.get_mut(&by) {
            Some(known) => {
                if !known.add_conflicting(fresh) {
                    return Ok(AddOutcome::Known);
                }
                AddOutcome::Contradicts
            }
            None if is_full => return Err(GovernanceError::TooMany),
            None => {
                self.decided.insert(by, fresh);
                AddOutcome::New
            }
        };
        self.membership = self.replay(|_| true).ok_or(GovernanceError::Parents)?;
        Ok(outcome)
    }

    fn is_full_for(&self, outcome: Outcome, initiator: &DomainKey) -> bool {
        let passes = outcome == Outcome::Passed;
        let same_result = || self.decided.values().filter(|decided| (decided.outcome == Outcome::Passed) == passes);
        let is_its = |decided: &&LoggedDecision| decided.proposal().is_some_and(|it| it.initiator == *initiator);
        same_result().count() >= MAX_DECISIONS
            || !passes && same_result().filter(is_its).count() >= MAX_FAILED_PROPOSALS
    }

    fn passed(&self) -> impl Iterator<Item = (&Digest, &Proposal)> {
        let passed = self.decided.iter().filter(|(_, decided)| decided.outcome == Outcome::Passed);
        passed.filter_map(|(by, decided)| Some((by, decided.proposal()?)))
    }

    /// Returns the membership after those decisions that passed and are `wanted`. Decisions are applied after those
    /// that they build on, concurrent ones in the order of their proposals, and simultaneous ones in the order of their
    /// digests. The time of a decision has no influence: a teller could sign another time, and so change the basis of
    /// later decisions.
    fn replay(&self, wanted: impl Fn(&Digest) -> bool) -> Option<Membership> {
        let mut children: BTreeMap<Digest, Vec<Digest>> = BTreeMap::new();
        let mut waits: BTreeMap<Digest, usize> = BTreeMap::new();
        for (by, proposal) in self.passed().filter(|(by, _)| wanted(by)) {
            waits.insert(*by, proposal.parents.len());
            for parent in &proposal.parents {
                children.entry(*parent).or_default().push(*by);
            }
        }
        let place = |by: &Digest| Some(Reverse((self.decided.get(by)?.proposal()?.opened, *by)));
        let mut ready: BinaryHeap<_> =
            waits.iter().filter(|(_, count)| **count == 0).filter_map(|(by, _)| place(by)).collect();
        let mut now: Option<Membership> = None;
        while let Some(Reverse((_, by))) = ready.pop() {
            let decided = self.decided.get(&by)?;
            let (proposal, at) = (decided.proposal()?, decided.at);
            match &mut now {
                None => now = Some(Membership::created(proposal, by, at)?),
                Some(now) => now.apply_decision(proposal, by, at),
            }
            for child in children.remove(&by).unwrap_or_default() {
                let Some(count) = waits.get_mut(&child) else { continue };
                *count -= 1;
                if *count == 0 {
                    ready.extend(place(&child));
                }
            }
        }
        now
    }

    /// Returns whether a decision has admitted a domain.
    pub(super) fn has_admitted(&self, domain: &DomainKey) -> bool {
        self.passed().any(|(_, it)| matches!(&it.purpose, Change::AddMember { member } if member.key == *domain))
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
    fn add_conflicting(&mut self, fresh: Self) -> bool {
        let rank = |decision: &Signed<Decision>, outcome: Outcome| (outcome, decision.digest());
        let new = rank(&fresh.decision, fresh.outcome);
        if new < rank(&self.decision, self.outcome) {
            let before = std::mem::replace(self, fresh);
            self.other = Some(before.decision);
            return true;
        }
        let other = self.other.as_ref().and_then(|other| Some(rank(other, other.claimed()?.outcome)));
        let is_kept = other.is_none_or(|other| new < other);
        if is_kept {
            self.other = Some(fresh.decision);
        }
        is_kept
    }
}

/// Verifies a decision on the creation of a federation, with any outcome.
pub(super) fn verify_creation(decision: &Signed<Decision>) -> Result<(), GovernanceError> {
    let (content, proposal) = verify_signatures(decision)?;
    check_votes(content, proposal, &creation_ballot(proposal)?)
}

/// Verifies the signatures of a decision and its proposal: both by the proposal's teller. [`check_votes`] verifies that
/// the teller is an issuer of the initiator.
fn verify_signatures(decision: &Signed<Decision>) -> Result<(&Decision, &Proposal), GovernanceError> {
    let claimed = decision.claimed().ok_or(GovernanceError::Signature("decision"))?;
    let teller = claimed.proposal.claimed().ok_or(GovernanceError::Signature("proposal"))?.teller;
    let content = decision.open(&teller).map_err(|_| GovernanceError::Signature("decision"))?;
    let proposal = content.proposal.open(&teller).map_err(|_| GovernanceError::Signature("proposal"))?;
    Ok((content, proposal))
}

/// Verifies the signers of a decision and its votes, and the outcome.
fn check_votes(content: &Decision, proposal: &Proposal, ballot: &Ballot) -> Result<(), GovernanceError> {
    let mut issuers: BTreeMap<DomainKey, &IssuerList> = BTreeMap::new();
    for list in &content.lists {
        let domain = list.claimed().ok_or(GovernanceError::Signature("issuer list"))?.domain.key;
        let opened = list.open(&NodeId(domain.0)).map_err(|_| GovernanceError::Signature("issuer list"))?;
        if issuers.insert(domain, opened).is_some() {
            return Err(GovernanceError::UnneededIssuerList(domain));
        }
    }
    let signs = |domain: DomainKey, by: NodeId, at: Time| {
        let list = issuers.get(&domain).filter(|list| list.issuers.contains(&by) && at < list.expires);
        list.map(|_| ()).ok_or(GovernanceError::NoIssuer { domain, by })
    };
    signs(proposal.initiator, proposal.teller, proposal.opened)?;
    let digest = content.proposal.digest();
    let mut votes = BTreeMap::new();
    for vote in &content.votes {
        let claimed = vote.claimed().ok_or(GovernanceError::Signature("vote"))?;
        let (elector, by) = (claimed.elector, claimed.by);
        if !ballot.electorate.contains(&elector) {
            return Err(GovernanceError::NoElector(elector));
        }
        let vote = vote.open(&by).map_err(|_| GovernanceError::Signature("vote"))?;
        signs(elector, by, vote.at)?;
        let in_time = proposal.opened <= vote.at && vote.at < proposal.ends;
        if vote.proposal != digest || !in_time || votes.insert(elector, vote.decision).is_some() {
            return Err(GovernanceError::Vote(elector));
        }
    }
    // Unneeded issuer lists would waste space at every member.
    if let Some(domain) = issuers.keys().find(|domain| !votes.contains_key(domain) && **domain != proposal.initiator) {
        return Err(GovernanceError::UnneededIssuerList(*domain));
    }
    let counted = absence::count(proposal, ballot, &votes, proposal.ends <= content.at);
    let may_pass_by_silence = counted == Some(Outcome::Expired) && absent_member(proposal).is_some();
    if counted != Some(content.outcome) && !(may_pass_by_silence && content.outcome == Outcome::Passed) {
        return Err(GovernanceError::Miscounted(content.outcome));
    }
    Ok(())
}
