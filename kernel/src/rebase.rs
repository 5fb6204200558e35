//! Moves remembered times along when the clock is set, so that every duration stays the same.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::{Span, Time};

/// Longer than any wait of a node, except for contract terms, whose ends are computed from their beginnings.
const LONG: Span = Span::secs(24 * 3600);

/// A large correction of a clock that showed the wrong time.
///
/// A node remembers points in time, such as the end of a hold or the next retry. Those that it took from the wrong
/// clock move with the correction. Earlier ones stay, and so does everything that is signed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockCorrection {
    /// Times from this one on were taken from the wrong clock.
    pub since: Time,
    /// The present moment by the wrong clock.
    pub before: Time,
    /// The present moment by the corrected clock.
    pub after: Time,
}

impl ClockCorrection {
    /// Returns how far the clock was set, in either direction.
    pub fn offset(&self) -> Span {
        self.before.since(self.after).max(self.after.since(self.before))
    }

    /// Moves the times in `it` along with the clock; returns whether this changed any.
    pub fn rebase_changes<T: Rebase + Clone + PartialEq>(&self, value: &mut T) -> bool {
        let before = value.clone();
        value.rebase(self);
        *value != before
    }

    /// Converts a remembered time to the corrected clock.
    pub fn rebased(&self, at: Time) -> Time {
        // Zero means "never yet", the maximum "never".
        if at < self.since || at == Time::default() || at == Time::MAX {
            return at;
        }
        let back = self.before.since(self.after);
        let ahead = self.after.since(self.before);
        // The wrong clock was far behind. This time was taken from the right clock, before the wrong period.
        if self.before + LONG < at && at < self.since + ahead {
            return at;
        }
        Time(at.0.saturating_sub(back.0).max(1)) + ahead
    }
}

/// A value that remembers times of this node's own clock.
///
/// [`rebase!`](crate::rebase!) implements this trait for a struct by its fields.
pub trait Rebase {
    /// Moves the times along with the clock.
    fn rebase(&mut self, set: &ClockCorrection);
}

/// Implements `Rebase` for a type: moves these of its fields along with the clock.
///
/// ```
/// use kernel::{ClockCorrection, Rebase, Time};
///
/// struct Retry { again: Time, failures: u32 }
/// kernel::rebase!(Retry: again);
///
/// let mut retry = Retry { again: Time(7_205_000), failures: 2 };
/// retry.rebase(&ClockCorrection { since: Time(7_200_000), before: Time(7_201_000), after: Time(1000) });
/// assert_eq!((retry.again, retry.failures), (Time(5000), 2));
/// ```
#[macro_export]
macro_rules! rebase {
    ($type:ty: $($field:tt),+ $(,)?) => {
        impl $crate::Rebase for $type {
            fn rebase(&mut self, set: &$crate::ClockCorrection) {
                $($crate::Rebase::rebase(&mut self.$field, set);)+
            }
        }
    };
}

impl Rebase for Time {
    fn rebase(&mut self, set: &ClockCorrection) {
        *self = set.rebased(*self);
    }
}

/// A time, with data that belongs to it.
impl<A> Rebase for (Time, A) {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.0.rebase(set);
    }
}

impl<A, B> Rebase for (Time, A, B) {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.0.rebase(set);
    }
}

impl<A, B, C> Rebase for (Time, A, B, C) {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.0.rebase(set);
    }
}

impl<T: Rebase> Rebase for Option<T> {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.iter_mut().for_each(|value| value.rebase(set));
    }
}

impl<T: Rebase + ?Sized> Rebase for Box<T> {
    fn rebase(&mut self, set: &ClockCorrection) {
        (**self).rebase(set);
    }
}

impl<T: Rebase> Rebase for Vec<T> {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.iter_mut().for_each(|value| value.rebase(set));
    }
}

impl<T: Rebase> Rebase for VecDeque<T> {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.iter_mut().for_each(|value| value.rebase(set));
    }
}

impl<K, T: Rebase> Rebase for BTreeMap<K, T> {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.values_mut().for_each(|value| value.rebase(set));
    }
}

impl<T: Rebase + Ord> Rebase for BTreeSet<T> {
    fn rebase(&mut self, set: &ClockCorrection) {
        let moved = |mut value: T| {
            value.rebase(set);
            value
        };
        *self = std::mem::take(self).into_iter().map(moved).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOURS: u64 = 3_600_000;

    /// At 10 h the clock jumped to 12 h; a minute later it was corrected.
    const BACK: ClockCorrection = ClockCorrection {
        since: Time(12 * HOURS),
        before: Time(12 * HOURS + 60_000),
        after: Time(10 * HOURS + 60_000),
    };

    #[test]
    fn only_times_from_the_wrong_clock_move() {
        assert_eq!(BACK.offset(), Span::secs(7200));
        for (at, moved) in [
            // A hold that ends just as the clock is corrected.
            (12 * HOURS + 60_000, 10 * HOURS + 60_000),
            // Set by the right clock: a time in the past, and one half an hour ahead.
            (9 * HOURS, 9 * HOURS),
            (10 * HOURS + 1_800_000, 10 * HOURS + 1_800_000),
            // Zero means "never yet", the maximum "never".
            (0, 0),
            (u64::MAX, u64::MAX),
        ] {
            assert_eq!(BACK.rebased(Time(at)), Time(moved), "{at}");
        }
    }

    #[test]
    fn setting_the_clock_forwards_again_undoes_it() {
        let undo = ClockCorrection { since: BACK.rebased(BACK.since), before: BACK.after, after: BACK.before };
        for at in [12 * HOURS, 13 * HOURS, 9 * HOURS, u64::MAX] {
            assert_eq!(undo.rebased(BACK.rebased(Time(at))), Time(at));
        }
    }

    #[test]
    fn correcting_a_clock_that_started_far_behind_keeps_older_times() {
        let since = Time(480_000 * HOURS);
        let last_time = Time(480_012 * HOURS);
        // A machine without a battery-backed clock starts in 1970, or at the build date of its system.
        for begin in [Time(10_000), Time(430_000 * HOURS)] {
            let minute = Span::secs(60);
            let lease = Span::secs(30);
            let back = ClockCorrection { since, before: last_time, after: begin };
            let right =
                ClockCorrection { since: back.rebased(since), before: begin + minute, after: last_time + minute };
            let both = |at| right.rebased(back.rebased(at));
            for at in [Time(0), Time(since.0 - 1), Time(since.0 - 1000 * HOURS), last_time + lease, Time::MAX] {
                assert_eq!(both(at), at, "{begin:?}");
            }
            assert_eq!(
                right.rebased(begin + minute),
                last_time + minute,
                "times from the wrong clock must move with the correction"
            );
        }
    }

    #[test]
    fn collections_move_with_the_clock_and_stay_in_order() {
        let mut due: BTreeSet<(Time, char)> =
            [(Time(9 * HOURS), 'a'), (Time(11 * HOURS), 'b'), (BACK.before, 'c')].into();
        due.rebase(&BACK);
        assert_eq!(due.into_iter().map(|(_, what)| what).collect::<String>(), "acb");
        let mut since = BTreeMap::from([(1, VecDeque::from([Some(BACK.before), None]))]);
        since.rebase(&BACK);
        assert_eq!(since[&1], [Some(BACK.after), None]);
    }
}
