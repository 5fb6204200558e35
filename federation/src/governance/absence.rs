//! Removes the members of a pool whose nodes have vanished, even if too few are left for a majority.
//!
//! Such a proposal passes unless somebody objects within three days. The node of the member in question objects by itself, as soon as
//! the proposal reaches it. So members that are only cut off for a while can't remove the others.

use std::collections::BTreeMap;

use kernel::{DomainKey, Span, Time};
use rear_proto::{
    extensions::{Extended as _, proposal::ABSENT},
    governance::{Ballot, Change, Outcome, Proposal, tally},
    limits::MAX_LABEL,
};

/// The least time for objections: a long weekend.
pub const ABSENCE_PERIOD: Span = Span::secs(3 * 86_400);
/// After that period, the teller waits for another two hours in which it runs. It may have been switched off or cut off itself.
const CHECK_INTERVAL: Span = Span::secs(600);
const CHECKS: u32 = 12;

/// What a teller has observed since the end of a proposal. It starts again when the node does.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Watch {
    /// Checks are counted instead of the time, which also passes while a laptop sleeps.
    checks: u32,
    next_check: Time,
    /// Whether the member was connected. Its node may be too old to object.
    has_seen_member: bool,
}

impl Watch {
    pub(super) fn check(&mut self, now: Time, is_connected: bool) {
        self.has_seen_member |= is_connected;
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
        Change::RemoveMember { member, .. } if proposal.has(ABSENT) => Some(member),
        _ => None,
    }
}

/// Returns the name of a member whose lab has returned with a new key.
pub fn replaced_name(name: &str, key: DomainKey) -> String {
    const KEY_DIGITS: usize = 4;
    let stem_length = MAX_LABEL - KEY_DIGITS - 1;
    format!("{name:.stem_length$}-{:.KEY_DIGITS$}", key.to_string())
}

/// Counts the votes on any proposal. If that is about an absent member, the teller may turn `Expired` into `Passed`.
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
    // The member can only object. A majority of the others needn't wait, as with any removal.
    let mut others = ballot.clone();
    others.electorate.remove(&member);
    tally(&others, votes, has_ended)
}
