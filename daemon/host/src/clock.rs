//! The node's time.
//!
//! `Time` is wall-clock milliseconds. The node's time never steps back with small corrections, such as those of a time
//! service: it stands still until the wall clock has caught up. That also holds across restarts, since the latest
//! reported time is stored with the number of starts.
//!
//! When the wall clock is set back by far ([`kernel::JumpDetector`]), it was wrong before. Then the node's time follows,
//! and the agent learns of the correction first, so that everything it had timed by the wrong clock keeps its duration.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use kernel::{ClockCorrection, Jump, JumpDetector, Span, Time};
use system::clock::{self, Stopwatch};

/// A timer that is this late means that the machine has slept. A busy machine is late by seconds at most.
const OVERSLEPT: Span = Span::secs(30);

/// The clocks of a machine.
pub trait ClockSource: Send + Sync + 'static {
    /// Returns milliseconds since 1970 by the wall clock, which can be set forward and back.
    fn wall(&self) -> u64;

    /// Returns the time since an arbitrary moment by the monotonic clock, which can't be set.
    fn steady(&self) -> Duration;
}

/// The clocks of this machine.
#[derive(Debug)]
pub struct SystemClocks {
    since: Stopwatch,
}

impl SystemClocks {
    /// Creates the clocks; the monotonic one starts at zero.
    pub fn new() -> Self {
        Self { since: Stopwatch::start() }
    }
}

impl Default for SystemClocks {
    fn default() -> Self {
        Self::new()
    }
}

impl ClockSource for SystemClocks {
    fn wall(&self) -> u64 {
        clock::wall().0
    }

    fn steady(&self) -> Duration {
        self.since.elapsed()
    }
}

/// The node's clock.
pub struct Clock {
    source: Arc<dyn ClockSource>,
    /// The latest reported time.
    reported: AtomicU64,
}

impl Clock {
    /// Creates a clock that reports no time before `floor`, until a correction of the wall clock is detected.
    pub fn starting_after(floor: Time, source: Arc<dyn ClockSource>) -> Self {
        Self { source, reported: AtomicU64::new(floor.0) }
    }

    /// Returns the wall clock's time, or the latest reported one while the wall clock is behind it.
    pub fn now(&self) -> Time {
        let wall = self.source.wall();
        Time(self.reported.fetch_max(wall, Ordering::SeqCst).max(wall))
    }

    /// Returns the time for readers other than the agent, such as a log. It doesn't count as reported: the agent must
    /// learn of a jump before it sees a time after the jump.
    pub fn read(&self) -> Time {
        Time(self.source.wall().max(self.reported.load(Ordering::SeqCst)))
    }

    /// Starts the clock for a new run of a node, given the last time that the previous run reported. Also returns the
    /// correction since then, if the clock was set back by far.
    pub fn resume(
        source: Arc<dyn ClockSource>,
        last_reported: Time,
        since: Option<Time>,
    ) -> (Arc<Self>, ClockMonitor, Option<ClockCorrection>) {
        let (watch, set) =
            JumpDetector::resume(Time(source.wall()), Span::millis(millis(source.steady())), last_reported, since);
        let clock = Arc::new(Self::starting_after(set.map_or(last_reported, |set| set.after), source));
        (Arc::clone(&clock), ClockMonitor { clock, watch, due: None }, set)
    }
}

/// Detects jumps of the node's clock.
#[derive(Clone)]
pub struct ClockMonitor {
    clock: Arc<Clock>,
    watch: JumpDetector,
    /// When the next check is due, by the monotonic clock.
    due: Option<Span>,
}

impl ClockMonitor {
    /// Returns the start of the period in which all times came from the same, unadjusted wall clock.
    pub const fn since(&self) -> Time {
        self.watch.since()
    }

    /// Notes that a timer will cause the next check within this time. A much later check counts as a jump ahead: on some
    /// systems, both clocks keep running during sleep.
    pub fn expect_check(&mut self, within: Duration) {
        let due = Span::millis(millis(self.clock.source.steady().saturating_add(within)));
        self.due = Some(self.due.map_or(due, |earlier| earlier.min(due)));
    }

    /// Returns how the clock has jumped since the last call. From then on the clock reports the corrected time.
    pub fn jumped(&mut self) -> Option<Jump> {
        let Clock { source, reported: last_reported } = &*self.clock;
        let wall = Time(source.wall());
        let steady = Span::millis(millis(source.steady()));
        let jump = self.watch.check(wall, steady, Time(last_reported.load(Ordering::SeqCst)));
        if let Some(Jump::Set(set)) = jump {
            last_reported.store(set.after.0, Ordering::SeqCst);
        }
        let delay = self.due.take().map(|due| steady.minus(due));
        jump.or_else(|| delay.filter(|delay| *delay > OVERSLEPT).map(Jump::Ahead))
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// Clocks set by the test.
    struct Set(AtomicU64);

    impl ClockSource for Set {
        fn wall(&self) -> u64 {
            self.0.load(Ordering::SeqCst)
        }

        fn steady(&self) -> Duration {
            Duration::ZERO
        }
    }

    /// Clocks that both keep running during sleep.
    struct Running(AtomicU64);

    impl ClockSource for Running {
        fn wall(&self) -> u64 {
            self.0.load(Ordering::SeqCst)
        }

        fn steady(&self) -> Duration {
            Duration::from_millis(self.wall())
        }
    }

    #[test]
    fn a_timer_that_is_far_too_late_means_sleep() {
        let source = Arc::new(Running(AtomicU64::new(HOUR)));
        let (_, mut jumps, _) = Clock::resume(source.clone(), Time(HOUR), None);
        for (timer, passed, jump) in [(60, 70, None), (5, 50, Some(Jump::Ahead(Span::secs(45))))] {
            jumps.expect_check(Duration::from_secs(timer));
            source.0.fetch_add(passed * 1000, Ordering::SeqCst);
            // The host may set its timer again before it looks at the clock.
            jumps.expect_check(Duration::ZERO);
            assert_eq!([jumps.jumped(), jumps.jumped()], [jump, None]);
        }
    }

    #[test]
    fn a_small_step_back_is_never_seen_and_a_far_one_once_it_was_noticed() {
        let source = Arc::new(Set(AtomicU64::new(10 * HOUR)));
        let (clock, mut jumps, _) = Clock::resume(source.clone(), Time(10 * HOUR + 5000), None);
        assert_eq!(clock.now(), Time(10 * HOUR + 5000), "must continue from the latest time of the last run");
        source.0.store(10 * HOUR - 20_000, Ordering::SeqCst);
        assert_eq!((jumps.jumped(), clock.now()), (None, Time(10 * HOUR + 5000)));
        source.0.store(8 * HOUR, Ordering::SeqCst);
        assert_eq!(clock.now(), Time(10 * HOUR + 5000), "must not follow a jump that the agent does not know");
        assert!(matches!(jumps.jumped(), Some(Jump::Set(_))));
        assert_eq!((clock.now(), jumps.jumped()), (Time(8 * HOUR), None));
    }

    #[test]
    fn a_time_read_by_a_log_causes_no_correction() {
        let source = Arc::new(Set(AtomicU64::new(10 * HOUR)));
        let (clock, mut jumps, _) = Clock::resume(source.clone(), Time(10 * HOUR), None);
        source.0.store(12 * HOUR, Ordering::SeqCst);
        assert_eq!(clock.read(), Time(12 * HOUR));
        source.0.store(10 * HOUR, Ordering::SeqCst);
        assert_eq!((jumps.jumped(), clock.now()), (None, Time(10 * HOUR)));
    }

    #[test]
    fn a_clock_set_back_between_runs_is_followed() {
        let source = Arc::new(Set(AtomicU64::new(10 * HOUR)));
        let (clock, _, set) = Clock::resume(source, Time(12 * HOUR), Some(Time(12 * HOUR - 1000)));
        assert_eq!((clock.now(), set.map(|set| set.offset())), (Time(10 * HOUR), Some(Span::secs(7200))));
    }
}
