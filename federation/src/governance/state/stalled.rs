//! *Stalled* proposals: open proposals that can no longer pass, because too many of their electors have left the
//! federation.
//!
//! They stay open until their voting period ends, because every member verifies a decision against the original
//! electorate.

use kernel::{Digest, DomainKey, Time};
use rear_proto::governance::{Change, Outcome, Proposal, tally};

use super::{GovernanceState, open_proposal::OpenProposal};
use crate::governance::{DecisionLog, GovernanceError, Membership, absent_member};

impl GovernanceState {
    /// Returns whether an open proposal lacks votes that only former members could cast.
    pub fn is_stalled(&self, proposal: &Digest) -> bool {
        let Some((id, open)) = self.open_proposal(proposal) else { return false };
        let Ok(log) = self.chronicle(&id) else { return false };
        // The removal of an absent member can pass without any votes.
        if absent_member(&open.proposal).is_some() {
            return false;
        }

        // A proposal that would fail even if every elector voted isn't held up by those that have left.
        if !would_pass(open, |_| true) {
            return false;
        }
        let newcomer = match &open.proposal.purpose {
            Change::AddMember { member } => Some(member.key),
            _ => None,
        };
        !would_pass(open, |elector| log.membership().members.contains_key(elector) || newcomer == Some(*elector))
    }

    /// Returns this domain's stalled proposals that it should make again, each with the membership of its federation.
    pub(crate) fn proposals_to_repeat(&self, now: Time) -> impl Iterator<Item = (Digest, &Membership)> {
        let mut to_repeat = Vec::new();
        for entry in self.federations.values() {
            let Some(log) = &entry.log else { continue };
            for (digest, OpenProposal { proposal, .. }) in &entry.open_proposals {
                let is_stuck = proposal.initiator == self.me && now < proposal.ends && self.is_stalled(digest);
                if is_stuck && is_needed(log.membership(), proposal) && !self.is_repeated(log, proposal) {
                    to_repeat.push((*digest, log.membership()));
                }
            }
        }
        to_repeat.into_iter()
    }

    /// Returns whether a later proposal, open or decided, has the same subject.
    fn is_repeated(&self, log: &DecisionLog, proposal: &Proposal) -> bool {
        let id = log.id();
        let open = self.open(&id).map(|(_, other, ..)| other);
        let decided = log.decisions().filter_map(|(_, decision)| decision.claimed()?.proposal.claimed());
        open.chain(decided)
            .any(|other| proposal.opened < other.opened && have_same_subject(&proposal.purpose, &other.purpose))
    }
}

/// Returns whether a proposal would pass if the electors that `votes_yes` selects voted yes. Votes that were already
/// cast stay as they are.
fn would_pass(open: &OpenProposal, votes_yes: impl Fn(&DomainKey) -> bool) -> bool {
    let mut votes = open.votes_by_domain();
    for elector in &open.ballot.electorate {
        if votes_yes(elector) {
            votes.entry(*elector).or_insert(true);
        }
    }
    tally(&open.ballot, &votes, true) == Some(Outcome::Passed)
}

/// Returns whether a proposal still makes sense in the federation as it is now.
fn is_needed(federation: &Membership, proposal: &Proposal) -> bool {
    match federation.ballot(proposal) {
        Ok(_) => true,
        // A network can be proposed again without the members that have left.
        Err(GovernanceError::WrongMembership { .. }) => matches!(proposal.purpose, Change::CreateNetwork { .. }),
        Err(_) => false,
    }
}

fn have_same_subject(one: &Change, other: &Change) -> bool {
    match (one, other) {
        (Change::RemoveMember { member: one, .. }, Change::RemoveMember { member: other, .. }) => one == other,
        (Change::CreateNetwork { name: one, .. }, Change::CreateNetwork { name: other, .. }) => one == other,
        (Change::ChangePolicy { .. }, Change::ChangePolicy { .. }) => true,
        _ => one == other,
    }
}
