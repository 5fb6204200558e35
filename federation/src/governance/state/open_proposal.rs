//! An open proposal, with its votes and their result.
//!
//! Under the policy `OneVoteVeto`, silence is consent. But the teller can't prove that a domain was silent, so that
//! domain's own supernode signs a yes just after the voting period: a *silent vote*.

use std::collections::BTreeMap;

use kernel::{Digest, DomainKey, NodeId, Span, Time};
use rear_proto::{
    Signed,
    governance::{Ballot, Decision, GovernanceMessage, Outcome, Policy, Proposal, Vote},
    membership::IssuerList,
};

use crate::governance::{
    GovernanceError,
    absence::{self, Watch, absent_member},
};

/// How long after a proposal's end its teller waits for votes that were cast in time.
pub const GRACE: Span = Span::secs(10);

/// How long after a proposal's end a domain waits before it casts a silent vote: its operator may have voted no at
/// another issuer of the domain.
const SILENT_VOTE_DELAY: Span = Span::secs(2);
/// How long after a proposal's end its teller waits for silent votes.
const SILENT_VOTE_TIMEOUT: Span = Span::secs(60);

/// An open proposal.
#[derive(Debug, Clone)]
pub(super) struct OpenProposal {
    /// When this node first received the proposal.
    pub(super) received: Time,
    pub(super) signed: Signed<Proposal>,
    /// The verified content of `signed`.
    pub(super) proposal: Proposal,
    /// The initiator's issuer list, which proves that the teller may sign for it.
    pub(super) list: Signed<IssuerList>,
    pub(super) ballot: Ballot,
    pub(super) votes: BTreeMap<DomainKey, CastVote>,
    /// Only used by the teller of a proposal about an absent member.
    pub(super) watch: Watch,
}

/// A vote that was cast.
#[derive(Debug, Clone)]
pub(super) struct CastVote {
    pub(super) vote: Signed<Vote>,
    /// Whether the vote is a yes.
    pub(super) decision: bool,
    /// The voting domain's issuer list, which proves that the signer may sign for it.
    pub(super) list: Signed<IssuerList>,
}

impl OpenProposal {
    /// Returns the messages of the proposal and of the votes on it.
    pub(super) fn messages(&self) -> impl Iterator<Item = GovernanceMessage> {
        let proposed = GovernanceMessage::Proposed { proposal: self.signed.clone(), list: self.list.clone() };
        let votes = self
            .votes
            .values()
            .map(|cast| GovernanceMessage::Voted { vote: cast.vote.clone(), list: cast.list.clone() });
        std::iter::once(proposed).chain(votes)
    }

    pub(super) fn votes_by_domain(&self) -> BTreeMap<DomainKey, bool> {
        self.votes.iter().map(|(elector, cast)| (*elector, cast.decision)).collect()
    }

    /// Returns whether a domain that has not voted should cast a silent vote now: nobody has voted no, and the domain's
    /// operator had at least half of the voting period to object.
    pub(super) fn consents_silently(&self, now: Time, elector: &DomainKey) -> bool {
        let Proposal { opened, ends, .. } = self.proposal;
        let is_due = ends + SILENT_VOTE_DELAY <= now && now < ends + SILENT_VOTE_TIMEOUT;
        if !is_due || !self.awaits_consent(elector) {
            return false;
        }

        let arrived_in_first_half = self.received.since(opened) <= ends.since(self.received) && self.received < ends;
        let nobody_objects = self.votes.values().all(|cast| cast.decision);
        arrived_in_first_half && nobody_objects
    }

    /// Returns whether a domain hasn't voted, and its silence could count as a yes. A domain whose consent is required,
    /// such as a new member, must vote explicitly.
    fn awaits_consent(&self, elector: &DomainKey) -> bool {
        let Ballot { policy, electorate, consents } = &self.ballot;
        let is_asked = electorate.contains(elector) && !consents.contains(elector);
        *policy == Policy::OneVoteVeto && is_asked && !self.votes.contains_key(elector)
    }

    /// Returns when `node`, which belongs to `domain`, must next do something about the proposal. An undecided proposal
    /// is forgotten `decision_timeout` after its end.
    pub(super) fn next_due(
        &self,
        now: Time,
        node: &NodeId,
        domain: &DomainKey,
        decision_timeout: Span,
    ) -> Option<Time> {
        let ends = self.proposal.ends;
        let mut times = vec![ends + decision_timeout];
        if self.proposal.teller == *node {
            times.extend([ends + GRACE, ends + SILENT_VOTE_TIMEOUT, self.watch.next_check()]);
        }
        if self.awaits_consent(domain) {
            times.push(ends + SILENT_VOTE_DELAY);
        }
        times.into_iter().filter(|at| *at > now).min()
    }

    /// Returns the decision, if the votes already determine one.
    pub(super) fn try_decide(&self, now: Time) -> Option<Decision> {
        let votes = self.votes_by_domain();
        let ends = self.proposal.ends;
        let has_ended = ends + GRACE <= now;
        let mut outcome = absence::count(&self.proposal, &self.ballot, &votes, has_ended)?;

        // If nobody has objected to the removal of an absent member, the outcome depends on whether it shows up.
        if outcome == Outcome::Expired && absent_member(&self.proposal).is_some() {
            outcome = self.watch.outcome()?;
        }
        // Silent votes that are still on their way could make the proposal pass.
        if self.ballot.policy == Policy::OneVoteVeto && outcome == Outcome::Expired && now < ends + SILENT_VOTE_TIMEOUT
        {
            return None;
        }

        // The decision must be verifiable on its own, so it carries the issuer list of every domain that has signed.
        let mut lists: BTreeMap<DomainKey, Signed<IssuerList>> =
            self.votes.iter().map(|(elector, cast)| (*elector, cast.list.clone())).collect();
        lists.entry(self.proposal.initiator).or_insert_with(|| self.list.clone());
        Some(Decision {
            proposal: self.signed.clone(),
            votes: self.votes.values().map(|cast| cast.vote.clone()).collect(),
            lists: lists.into_values().collect(),
            outcome,
            // Even if the clock was set back, a decision can't precede its proposal.
            at: now.max(self.proposal.opened),
        })
    }
}

/// Checks that a node was an issuer of a domain at a given time.
pub(in crate::governance) fn check_issuer(
    list: &Signed<IssuerList>,
    domain: DomainKey,
    by: NodeId,
    at: Time,
) -> Result<(), GovernanceError> {
    let opened = list.open(&NodeId(domain.0)).map_err(|_| GovernanceError::Signature("issuer list"))?;
    if opened.domain.key == domain && opened.issuers.contains(&by) && at < opened.expires {
        return Ok(());
    }
    Err(GovernanceError::NoIssuer { domain, by })
}

/// Verifies a vote on a proposal.
pub(super) fn verify_vote<'a>(
    signed: &'a Signed<Vote>,
    list: &Signed<IssuerList>,
    digest: &Digest,
    open_proposal: &OpenProposal,
) -> Result<&'a Vote, GovernanceError> {
    let claimed = signed.claimed().ok_or(GovernanceError::Signature("vote"))?;
    let elector = claimed.elector;
    let signer = claimed.by;
    if !open_proposal.ballot.electorate.contains(&elector) {
        return Err(GovernanceError::NoElector(elector));
    }

    let vote = signed.open(&signer).map_err(|_| GovernanceError::Signature("vote"))?;
    check_issuer(list, elector, signer, vote.at)?;

    let in_time = open_proposal.proposal.opened <= vote.at && vote.at < open_proposal.proposal.ends;
    if vote.proposal != *digest || !in_time {
        return Err(GovernanceError::Vote(elector));
    }
    Ok(vote)
}
