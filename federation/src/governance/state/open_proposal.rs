//! An open proposal, with its votes and their result.

use std::collections::BTreeMap;

use kernel::{Digest, DomainKey, NodeId, Span, Time};
use rear_proto::{
    Extensions, Signed,
    governance::{Ballot, Decision, GovernanceMessage, Outcome, Policy, Proposal, Vote},
    membership::IssuerList,
};

use crate::governance::{
    GovernanceError,
    absence::{self, Watch, absent_member},
};

/// How long after a proposal's end its teller waits for votes that were cast in time.
pub const GRACE: Span = Span::secs(10);

/// How long after a proposal's end a domain waits before its silence becomes a vote: its operator may have voted no at
/// another issuer of the domain.
const CONSENT: Span = Span::secs(2);
/// How long after a proposal's end its teller waits for such votes.
const LATE: Span = Span::secs(60);

/// An open proposal.
#[derive(Debug, Clone)]
pub(super) struct OpenProposal {
    /// When this node first received it.
    pub(super) received: Time,
    pub(super) signed: Signed<Proposal>,
    pub(super) proposal: Proposal,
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
    pub(super) decision: bool,
    pub(super) list: Signed<IssuerList>,
}

impl OpenProposal {
    pub(super) fn messages(&self) -> impl Iterator<Item = GovernanceMessage> {
        let proposed = GovernanceMessage::Proposed { proposal: self.signed.clone(), list: self.list.clone() };
        let voted = |cast: &CastVote| GovernanceMessage::Voted { vote: cast.vote.clone(), list: cast.list.clone() };
        std::iter::once(proposed).chain(self.votes.values().map(voted))
    }

    pub(super) fn votes_by_domain(&self) -> BTreeMap<DomainKey, bool> {
        self.votes.iter().map(|(elector, cast)| (*elector, cast.decision)).collect()
    }

    /// Returns whether a domain that has not voted consents by its silence now: nobody has voted no, and the domain's
    /// operator had at least half of the time to object.
    pub(super) fn consents_silently(&self, now: Time, elector: &DomainKey) -> bool {
        let Proposal { opened, ends, .. } = self.proposal;
        let is_time = ends + CONSENT <= now && now < ends + LATE;
        is_time
            && self.awaits_consent(elector)
            && self.received.since(opened) <= ends.since(self.received)
            && self.received < ends
            && self.votes.values().all(|cast| cast.decision)
    }

    fn awaits_consent(&self, elector: &DomainKey) -> bool {
        let Ballot { policy, electorate, consents } = &self.ballot;
        let is_asked = electorate.contains(elector) && !consents.contains(elector);
        *policy == Policy::OneVoteVeto && is_asked && !self.votes.contains_key(elector)
    }

    /// Returns when a domain's node must next do something about the proposal.
    pub(super) fn next(&self, now: Time, teller: &NodeId, domain: &DomainKey, lapse: Span) -> Option<Time> {
        let ends = self.proposal.ends;
        let mut times = vec![ends + lapse];
        if self.proposal.teller == *teller {
            times.extend([ends + GRACE, ends + LATE, self.watch.next_check()]);
        }
        if self.awaits_consent(domain) {
            times.push(ends + CONSENT);
        }
        times.into_iter().filter(|at| *at > now).min()
    }

    /// Returns the decision, if the votes already determine one.
    pub(super) fn try_decide(&self, now: Time) -> Option<Decision> {
        let votes = self.votes_by_domain();
        let ends = self.proposal.ends;
        let mut outcome = absence::count(&self.proposal, &self.ballot, &votes, ends + GRACE <= now)?;
        if outcome == Outcome::Expired && absent_member(&self.proposal).is_some() {
            outcome = self.watch.outcome()?;
        }
        if self.ballot.policy == Policy::OneVoteVeto && outcome == Outcome::Expired && now < ends + LATE {
            return None;
        }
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
            extensions: Extensions::new(),
        })
    }
}

/// Checks that a node was an issuer of a domain at a given time.
pub(in crate::governance) fn is_issuer(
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
    let (elector, by) = (claimed.elector, claimed.by);
    if !open_proposal.ballot.electorate.contains(&elector) {
        return Err(GovernanceError::NoElector(elector));
    }
    let vote = signed.open(&by).map_err(|_| GovernanceError::Signature("vote"))?;
    is_issuer(list, elector, by, vote.at)?;
    let in_time = open_proposal.proposal.opened <= vote.at && vote.at < open_proposal.proposal.ends;
    if vote.proposal != *digest || !in_time {
        return Err(GovernanceError::Vote(elector));
    }
    Ok(vote)
}
