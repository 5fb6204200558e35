//! The state of an intent's schedules: their latest times, and when the manager must check them.

use kernel::Time;

use super::IntentState;
use crate::{
    context::{Context, Timer, TimerKind},
    schedules::LARGEST_STEP,
};

impl IntentState {
    /// Returns the time after which a schedule has to run.
    pub(crate) fn scheduled(&self, name: &str) -> Option<Time> {
        self.scheduled.get(name).copied()
    }

    /// Notes a run of a schedule, so that no other one takes its place.
    pub(crate) fn note_run(&mut self, name: &str, at: Time) {
        if let Some(latest) =
            self.scheduled.get_mut(name).filter(|latest| **latest < at || latest.since(at) > LARGEST_STEP)
        {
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
}
