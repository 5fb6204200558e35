//! Open proposals that can no longer pass, because too many of their electors have left the federation.
//!
//! They stay open until their end: every member verifies a decision against the original electorate.

use kernel::{Digest, DomainKey, Time};
use rear_proto::governance::{Change, Outcome, Proposal, tally};

use super::GovernanceState;
use crate::governance::{DecisionLog, GovernanceError, Membership, absent_member};

impl GovernanceState {
    /// Returns whether an open proposal lacks votes that only former members could cast.
    pub fn is_stalled(&self, proposal: &Digest) -> bool {
        let Some((id, open)) = self.open_proposal(proposal) else { return false };
        let Ok(log) = self.chronicle(&id) else { return false };
        // It needs no votes.
        if absent_member(&open.proposal).is_some() {
            return false;
        }
        let is_newcomer =
            |it: &DomainKey| matches!(&open.proposal.purpose, Change::AddMember { member } if member.key == *it);
        let passes_with = |votes_yes: &dyn Fn(&DomainKey) -> bool| {
            let mut votes = open.votes_by_domain();
            for elector in open.ballot.electorate.iter().filter(|it| votes_yes(it)) {
                votes.entry(*elector).or_insert(true);
            }
            tally(&open.ballot, &votes, true) == Some(Outcome::Passed)
        };
        passes_with(&|_| true) && !passes_with(&|it| log.membership().members.contains_key(it) || is_newcomer(it))
    }

    /// Returns this domain's stalled proposals that it has to repeat, each with its federation.
    pub(crate) fn proposals_to_repeat(&self, now: Time) -> impl Iterator<Item = (Digest, &Membership)> {
        let logs = self.federations.values().filter_map(|entry| entry.log.as_ref());
        logs.flat_map(move |log| {
            let is_due = move |digest: &Digest, it: &Proposal| {
                let is_waiting = it.initiator == self.me && now < it.ends && self.is_stalled(digest);
                is_waiting && is_needed(log.membership(), it) && !self.is_repeated(log, it)
            };
            let open = self.federations.get(&log.id()).into_iter().flat_map(|entry| &entry.open_proposals);
            open.filter(move |(digest, it)| is_due(digest, &it.proposal)).map(|(digest, _)| (*digest, log.membership()))
        })
    }

    /// Returns whether a later proposal, open or decided, has the same subject.
    fn is_repeated(&self, log: &DecisionLog, proposal: &Proposal) -> bool {
        let id = log.id();
        let decided = log.decisions().filter_map(|(_, it)| it.claimed()?.proposal.claimed());
        let mut all = self.open(&id).map(|(_, it, ..)| it).chain(decided);
        all.any(|it| proposal.opened < it.opened && have_same_subject(&proposal.purpose, &it.purpose))
    }
}

/// Returns whether a proposal still makes sense. A network does so without those of its members that have left.
fn is_needed(federation: &Membership, proposal: &Proposal) -> bool {
    let is_network = matches!(proposal.purpose, Change::CreateNetwork { .. });
    let error = federation.ballot(proposal).err();
    error.is_none_or(|error| is_network && matches!(error, GovernanceError::WrongMembership { .. }))
}

fn have_same_subject(one: &Change, other: &Change) -> bool {
    match (one, other) {
        (Change::RemoveMember { member: one, .. }, Change::RemoveMember { member: other, .. }) => one == other,
        (Change::CreateNetwork { name: one, .. }, Change::CreateNetwork { name: other, .. }) => one == other,
        (Change::ChangePolicy { .. }, Change::ChangePolicy { .. }) => true,
        _ => one == other,
    }
}
