//! Detects jumps of the wall clock, by comparing it with a monotonic clock and, after a restart, with the last stored
//! time.

use crate::{ClockCorrection, Span, Time};

/// How far the wall clock may drift from the monotonic clock before that counts as a jump.
const JUMP: Span = Span::secs(30);
/// If a clock that was set back goes forwards again within this time, the step back was the mistake.
const UNDONE_WITHIN: Span = Span::secs(15 * 60);
/// How often a node stores its current time, to compare with at its next start.
pub const STORE_TIME_EVERY: Span = Span::secs(60);

/// A jump of the wall clock against the monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Jump {
    /// The wall clock went ahead by this much: the machine slept, or the clock was set.
    Ahead(Span),
    /// The wall clock was wrong before; times that were taken from it move with the correction.
    Set(ClockCorrection),
}

/// Detects when the wall clock was set or the machine slept.
#[derive(Debug, Clone, Copy)]
pub struct JumpDetector {
    wall: Time,
    monotonic: Span,
    since: Time,
    /// How far the clock was last set back, and when by the monotonic clock.
    set_back: Option<(Span, Span)>,
}

impl JumpDetector {
    /// Starts watching from these readings of both clocks. All times from `since` on were taken from the wall clock
    /// with its present setting.
    pub const fn new(wall: Time, steady: Span, since: Time) -> Self {
        Self { wall, monotonic: steady, since, set_back: None }
    }

    /// Returns the time since which all times were taken from the wall clock with its present setting.
    pub const fn since(&self) -> Time {
        self.since
    }

    /// Returns how the wall clock has jumped since the last readings. `last_time` is the latest time that the node's
    /// clock has returned.
    pub fn check(&mut self, wall: Time, steady: Span, last_time: Time) -> Option<Jump> {
        let steady_due = self.wall + steady.minus(self.monotonic);
        let due = steady_due.max(last_time);
        (self.wall, self.monotonic) = (wall, steady);
        if wall.until(due) > JUMP {
            let set = ClockCorrection { since: self.since, before: due, after: wall };
            self.set_back = Some((set.offset(), steady));
            return Some(self.correct(set));
        }
        // Compares with `steady_due`, not `due`: the clock may have returned a time from after the jump already.
        let ahead = wall.since(steady_due);
        if ahead <= JUMP {
            return None;
        }
        // A machine without a battery-backed clock starts in the past, and corrects its clock once it reaches a time
        // server.
        if let Some((by, at)) = self.set_back.take()
            && ahead.plus(JUMP) >= by
            && steady.minus(at) <= UNDONE_WITHIN
        {
            let before = wall - by.min(ahead);
            return Some(self.correct(ClockCorrection { since: self.since, before, after: wall }));
        }
        self.since = wall;
        Some(Jump::Ahead(ahead))
    }

    fn correct(&mut self, set: ClockCorrection) -> Jump {
        self.since = set.rebased(self.since);
        Jump::Set(set)
    }

    /// Starts watching after a restart. Also returns the correction, if the wall clock was set back far since the last
    /// run.
    ///
    /// `last_time` is the last stored time, and `since` the value that [`since`](Self::since) returned then, if known.
    pub fn resume(wall: Time, steady: Span, last_time: Time, since: Option<Time>) -> (Self, Option<ClockCorrection>) {
        if wall.until(last_time) > JUMP {
            let set = ClockCorrection { since: since.unwrap_or(wall), before: last_time, after: wall };
            let since = since.map_or(wall, |since| set.rebased(since));
            return (Self { wall, monotonic: steady, since, set_back: Some((set.offset(), steady)) }, Some(set));
        }
        // A longer gap may hide a jump ahead, so earlier remembered times must stay, even if the clock is corrected
        // later.
        let goes_on = last_time.until(wall) <= STORE_TIME_EVERY.plus(JUMP);
        (Self::new(wall, steady, since.filter(|_| goes_on).unwrap_or(wall)), None)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::panic)]
    use super::*;

    const HOUR: u64 = 3_600_000;

    /// Returns a watch that started at ten o'clock.
    const fn watch() -> JumpDetector {
        JumpDetector::new(Time(10 * HOUR), Span::ZERO, Time(10 * HOUR))
    }

    #[test]
    fn only_large_differences_from_the_monotonic_clock_are_jumps() {
        for (wall, jumped) in [
            (10 * HOUR + 1000, false),
            // Small corrections, in either direction.
            (10 * HOUR + 20_000, false),
            (10 * HOUR - 20_000, false),
            // The machine slept, or the clock was set.
            (10 * HOUR + 40_000, true),
            (10 * HOUR - 40_000, true),
        ] {
            let jump = watch().check(Time(wall), Span::secs(1), Time(10 * HOUR));
            assert_eq!(jump.is_some(), jumped, "{wall}");
        }
    }

    #[test]
    fn small_steps_back_add_up_to_a_jump() {
        let mut watch = watch();
        let last_time = Time(10 * HOUR);
        for step in 1..=3 {
            assert_eq!(watch.check(Time(last_time.0 - step * 10_000), Span::ZERO, last_time), None);
        }
        let jump = watch.check(Time(last_time.0 - 40_000), Span::ZERO, last_time);
        assert!(matches!(jump, Some(Jump::Set(set)) if set.offset() == Span::secs(40)), "{jump:?}");
    }

    #[test]
    fn a_correction_names_when_the_clock_became_wrong() {
        let mut watch = watch();
        let jump = watch.check(Time(12 * HOUR), Span::secs(1), Time(10 * HOUR));
        assert_eq!(jump, Some(Jump::Ahead(Span::millis(2 * HOUR - 1000))));
        let jump = watch.check(Time(10 * HOUR + 6000), Span::secs(6), Time(12 * HOUR));
        let set =
            ClockCorrection { since: Time(12 * HOUR), before: Time(12 * HOUR + 5000), after: Time(10 * HOUR + 6000) };
        assert_eq!((jump, watch.since()), (Some(Jump::Set(set)), Time(10 * HOUR + 1000)));
        assert_eq!(watch.check(Time(10 * HOUR + 7000), Span::secs(7), set.after), None);
    }

    #[test]
    fn a_jump_ahead_is_detected_after_its_time_was_used() {
        let mut watch = watch();
        let jump = watch.check(Time(12 * HOUR), Span::secs(1), Time(12 * HOUR));
        assert_eq!(jump, Some(Jump::Ahead(Span::millis(2 * HOUR - 1000))));
        assert_eq!(watch.since(), Time(12 * HOUR), "times from before the jump must stay when the clock is corrected");
    }

    #[test]
    fn undoing_a_step_back_soon_restores_all_times() {
        for (after, undone) in [(HOUR / 60, true), (HOUR, false)] {
            let mut watch = watch();
            let Some(Jump::Set(back)) = watch.check(Time(8 * HOUR), Span::ZERO, Time(10 * HOUR)) else {
                panic!("the step back was not detected")
            };
            match watch.check(Time(10 * HOUR + after), Span(after), back.after) {
                Some(Jump::Set(again)) if undone => {
                    let at = Time(10 * HOUR + 5000);
                    assert_eq!(again.rebased(back.rebased(at)), at);
                }
                Some(Jump::Ahead(_)) if !undone => {}
                other => panic!("{after} ms later: {other:?}"),
            }
        }
    }

    #[test]
    fn a_restart_applies_only_large_corrections() {
        let last_time = Time(12 * HOUR);
        let since = Some(Time(11 * HOUR));
        for (since, wall, goes_on, moves) in [
            // Two hours back: the clock was wrong, and all times that were taken from it move.
            (since, 10 * HOUR, 9 * HOUR, Some(11 * HOUR)),
            // Without a known `since`, every time in the future counts as taken from the wrong clock.
            (None, 10 * HOUR, 10 * HOUR, Some(10 * HOUR)),
            // Slightly back, or ahead by a short pause: the same clock.
            (since, 12 * HOUR - 20_000, 11 * HOUR, None),
            (since, 12 * HOUR + 80_000, 11 * HOUR, None),
            // The node was down for an hour, or the clock jumped: the node can't tell which.
            (since, 13 * HOUR, 13 * HOUR, None),
        ] {
            let (watch, set) = JumpDetector::resume(Time(wall), Span::ZERO, last_time, since);
            assert_eq!((watch.since().0, set.map(|set| set.since.0)), (goes_on, moves), "{wall}");
            assert!(set.is_none_or(|set| (set.before, set.after) == (last_time, Time(wall))));
        }
    }
}
