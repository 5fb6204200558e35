//! The capacity that each user holds, and may hold.
//!
//! A user's *share* is their largest fraction of the cores, memory or GPUs that all users of this node hold together.
//! All intents without a user count as one more user, who has no limit.

use std::collections::BTreeMap;

use kernel::{ClockCorrection, IntentId, Rebase, Resource, Resources, Span, Time};
use rear_proto::user::UserName;

use crate::survey::amount;

/// A user who has got no new place for this long gives way even if the next user then holds more. This rotates places
/// that can't be divided equally, at the same pace as between borrowers.
const ROTATION_INTERVAL: Span = Span::secs(600);

/// The capacity of an intent or a user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Held {
    /// The resources of the replicas that have a place.
    pub(crate) placed: Resources,
    /// The same, plus the resources of the searches in progress, which must not exceed a limit together.
    pub(crate) claimed: Resources,
}

#[derive(Debug, Default)]
pub(crate) struct Shares {
    pub(crate) limits: BTreeMap<UserName, Resources>,
    /// The user for whom this node was invited. That user's limit applies to all its intents.
    pub(crate) node_user: Option<UserName>,
    intents: BTreeMap<IntentId, Held>,
    users: BTreeMap<Option<UserName>, Held>,
    total: Held,
    /// When each user last got a place.
    last_starts: BTreeMap<Option<UserName>, Time>,
}

impl Rebase for Shares {
    fn rebase(&mut self, correction: &ClockCorrection) {
        for time in self.last_starts.values_mut() {
            time.rebase(correction);
        }
    }
}

impl Shares {
    /// Records the capacity that an intent holds, and updates the sums of its user and of all users.
    pub(crate) fn set(&mut self, intent: IntentId, user: Option<UserName>, held: Held) {
        let before =
            if held.claimed.is_zero() { self.intents.remove(&intent) } else { self.intents.insert(intent, held) };
        let before = before.unwrap_or_default();
        for sum in [self.users.entry(user).or_default(), &mut self.total] {
            sum.placed = sum.placed.saturating_sub(&before.placed).saturating_add(&held.placed);
            sum.claimed = sum.claimed.saturating_sub(&before.claimed).saturating_add(&held.claimed);
        }
    }

    pub(super) fn is_searching(&self, intent: IntentId) -> bool {
        self.intents.get(&intent).is_some_and(|held| held.claimed != held.placed)
    }

    pub(crate) fn note_start(&mut self, user: Option<UserName>, now: Time) {
        self.last_starts.insert(user, now);
    }

    pub(crate) fn of(&self, user: Option<UserName>) -> Held {
        self.users.get(&user).copied().unwrap_or_default()
    }

    /// Returns what the user's intents other than `intent` have claimed.
    pub(crate) fn beside(&self, intent: IntentId, user: Option<UserName>) -> Resources {
        let own = self.intents.get(&intent).copied().unwrap_or_default();
        self.of(user).claimed.saturating_sub(&own.claimed)
    }

    /// Describes the limit that keeps a user from having `more` in addition to `held`, such as "ana's limit of 2
    /// cores". Returns `None` if no limit does.
    pub(crate) fn exceeded(&self, user: Option<UserName>, held: &Resources, more: &Resources) -> Option<String> {
        let user = self.node_user.or(user)?;
        let limit = self.limits.get(&user)?;
        let total = held.saturating_add(more);
        let resource = Resource::ALL
            .into_iter()
            .find(|resource| !more.of(*resource).is_zero() && total.of(*resource) > limit.of(*resource))?;
        Some(format!("{user}'s limit of {}", amount(resource, limit.of(resource))))
    }

    /// Returns a key that sorts users by their share, and those with equal shares by their latest start.
    pub(crate) fn order(&self, user: Option<UserName>) -> (u128, Option<Time>) {
        (self.share(&self.of(user).placed), self.last_starts.get(&user).copied())
    }

    /// Returns whether `donor` should give up a `part` of their capacity, so that `user` gets a `need`.
    pub(crate) fn gives_way(
        &self,
        (donor, part): (Option<UserName>, Resources),
        (user, need): (Option<UserName>, Resources),
        now: Time,
    ) -> bool {
        let theirs = self.of(donor).placed;
        let ours = self.of(user).placed;

        let stays_ahead = self.share(&theirs.saturating_sub(&part)) >= self.share(&ours.saturating_add(&need));
        // A first place is worth an uneven split, so that a short test doesn't wait for a long batch.
        let both_run = ours.is_zero() && theirs != part;
        let has_had_turn = self.last_starts.get(&donor).is_none_or(|last| now.since(*last) >= ROTATION_INTERVAL);
        self.share(&theirs) > self.share(&ours) && (stays_ahead || both_run || has_had_turn)
    }

    /// Returns the largest fraction that `part` has of the cores, memory or GPUs of all users, in millionths.
    fn share(&self, part: &Resources) -> u128 {
        let fractions = [Resource::Cpu, Resource::Memory, Resource::Gpu].into_iter().filter_map(|resource| {
            let total = self.total.placed.of(resource).nanos();
            part.of(resource).nanos().saturating_mul(1_000_000).checked_div(total)
        });
        fractions.max().unwrap_or_default()
    }
}
