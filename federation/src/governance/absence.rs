//! Removes the members of a pool whose nodes have vanished, even if too few members are left for a majority.
//!
//! Such a proposal passes unless somebody objects within three days. If the node of the member in question is still
//! running, it objects automatically as soon as the proposal reaches it. Members that are only cut off for a while
//! therefore can't remove the others.

use std::collections::BTreeMap;

use kernel::{DomainKey, Span, Time};
use rear_proto::{
    governance::{Ballot, Change, Outcome, Proposal, tally},
    limits::MAX_LABEL,
};

/// The minimum time that the members have to object: a long weekend.
pub const ABSENCE_PERIOD: Span = Span::secs(3 * 86_400);
/// The time between two checks of whether the absent member is connected.
const CHECK_INTERVAL: Span = Span::secs(600);
/// The number of check intervals for which the teller keeps waiting once the time for objections is over. The teller
/// may have been switched off or cut off itself, so it must run for another two hours without seeing the member.
const CHECKS: u32 = 12;

/// What a teller has observed of an absent member since the voting period ended.
///
/// This isn't stored, so the wait starts again when the node restarts.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Watch {
    /// The number of checks so far. Elapsed time would be misleading, because it also passes while a laptop sleeps.
    checks: u32,
    next_check: Time,
    /// Whether the member has been connected. That prevents its removal, even if its objection hasn't arrived.
    has_seen_member: bool,
}

impl Watch {
    /// Records whether the member is connected. This counts as a check at most once per [`CHECK_INTERVAL`].
    pub(super) fn check(&mut self, now: Time, is_connected: bool) {
        if is_connected {
            self.has_seen_member = true;
        }
        if self.next_check <= now {
            self.checks += 1;
            self.next_check = now + CHECK_INTERVAL;
        }
    }

    pub(super) const fn next_check(&self) -> Time {
        self.next_check
    }

    /// Returns the outcome of a proposal to which nobody has objected, or `None` while the teller must wait.
    pub(super) const fn outcome(&self) -> Option<Outcome> {
        if self.has_seen_member {
            Some(Outcome::Expired)
        } else if self.checks > CHECKS {
            Some(Outcome::Passed)
        } else {
            None
        }
    }
}

/// Returns the member that a proposal removes for being absent.
pub fn absent_member(proposal: &Proposal) -> Option<DomainKey> {
    match proposal.purpose {
        Change::RemoveMember { member, .. } if proposal.absent => Some(member),
        _ => None,
    }
}

/// Returns the new name for a member whose lab has returned with a new key: its name, followed by the start of its old
/// key. The name is shortened if the result would be too long for a label.
pub fn replaced_name(name: &str, key: DomainKey) -> String {
    const KEY_DIGITS: usize = 4;
    let stem_length = MAX_LABEL - KEY_DIGITS - 1;
    format!("{name:.stem_length$}-{:.KEY_DIGITS$}", key.to_string())
}

/// Counts the votes on a proposal of any kind. Returns `None` while further votes could change the outcome.
///
/// If the proposal removes an absent member, `Expired` only means that nobody has objected, and the teller may turn it
/// into `Passed`.
pub(super) fn count(
    proposal: &Proposal,
    ballot: &Ballot,
    votes: &BTreeMap<DomainKey, bool>,
    has_ended: bool,
) -> Option<Outcome> {
    let Some(member) = absent_member(proposal) else { return tally(ballot, votes, has_ended) };
    if votes.values().any(|is_yes| !is_yes) {
        return Some(Outcome::Failed);
    }

    // The absent member is only an elector so that it can object. If a majority of the others agree, the proposal
    // passes without waiting, like any other removal.
    let mut others = ballot.clone();
    others.electorate.remove(&member);
    tally(&others, votes, has_ended)
}
