//! The state of an intent's schedules: their latest times, and when the manager must check them.

use kernel::{ClockCorrection, Span, Time};

use super::IntentState;
use crate::context::{Context, Timer, TimerKind};

/// A clock that goes back by more than this was wrong, and the times in between come again; cron has the same rule.
const LARGEST_STEP: Span = Span::secs(3 * 3600);

impl IntentState {
    /// Returns the time after which a schedule has to run.
    pub(crate) fn scheduled(&self, name: &str) -> Option<Time> {
        self.scheduled.get(name).copied()
    }

    /// Notes a run of a schedule, so that no other one takes its place.
    pub(crate) fn note_run(&mut self, name: &str, at: Time) {
        if let Some(latest) = self.scheduled.get_mut(name).filter(|latest| **latest < at) {
            *latest = at;
            self.is_dirty = true;
        }
    }

    /// Notes why a run can't start, or that all could.
    pub(crate) fn note_schedule_trouble(&mut self, trouble: Option<String>) {
        self.changed |= self.schedule_trouble != trouble;
        self.schedule_trouble = trouble;
    }

    /// Makes the manager check the schedules of this intent, or those that have started it if it has ended or is being deleted.
    pub(crate) fn check_schedules_now(&self, context: &mut Context<'_>) {
        let intent = match &self.intent.run {
            Some(run) if self.phase().has_ended() || self.is_deleting() => run.of,
            None if !self.intent.schedules.is_empty() => self.id,
            Some(_) | None => return,
        };
        context.timers.set(Timer { intent, due: TimerKind::Schedules }, context.now);
    }

    /// Forgets the times of runs by a clock that was far ahead; otherwise nothing would run until these times.
    pub(super) fn rebase_schedules(&mut self, set: &ClockCorrection) {
        for latest in self.scheduled.values_mut().filter(|latest| latest.since(set.after) > LARGEST_STEP) {
            (*latest, self.is_dirty) = (set.after, true);
        }
    }
}
