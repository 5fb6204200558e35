//! The capacity that each user holds, and may hold. All intents without a user count as one more user, who has no limit.

use std::collections::BTreeMap;

use kernel::{ClockCorrection, IntentId, Rebase, Resource, Resources, Span, Time};
use rear_proto::user::UserName;

use crate::survey::amount;

/// A user who has got no place for this long gives way even if the next user then holds more. This rotates places that can't
/// be divided equally, at the same pace as between borrowers.
const ROTATION_INTERVAL: Span = Span::secs(600);

/// The capacity of an intent or a user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) placed: Resources,
    /// Includes the searches in progress, which must not exceed a limit together.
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
    last_starts: BTreeMap<Option<UserName>, Time>,
}

impl Rebase for Shares {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.last_starts.values_mut().for_each(|time| time.rebase(set));
    }
}

impl Shares {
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

    /// Returns what the user's other intents have claimed.
    pub(crate) fn beside(&self, intent: IntentId, user: Option<UserName>) -> Resources {
        self.of(user).claimed.saturating_sub(&self.intents.get(&intent).copied().unwrap_or_default().claimed)
    }

    /// Describes the limit that keeps a user from having `more` in addition to `held`, such as "ana's limit of 2 cores".
    pub(crate) fn exceeded(&self, user: Option<UserName>, held: &Resources, more: &Resources) -> Option<String> {
        let (user, limit) = self.limits.get_key_value(&self.node_user.or(user)?)?;
        let total = held.saturating_add(more);
        let resource = Resource::ALL.into_iter().find(|it| !more.of(*it).is_zero() && total.of(*it) > limit.of(*it))?;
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

    /// Returns the largest share of the cores, memory or GPUs that all users hold together, in millionths.
    fn share(&self, part: &Resources) -> u128 {
        let of = |it| part.of(it).nanos().saturating_mul(1_000_000).checked_div(self.total.placed.of(it).nanos());
        [Resource::Cpu, Resource::Memory, Resource::Gpu].into_iter().filter_map(of).max().unwrap_or_default()
    }
}
