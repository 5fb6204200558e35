//! The state of an intent's schedules: their latest times, and when the manager must check them.

use std::collections::BTreeMap;

use kernel::{Span, Time};

use crate::{
    context::Context,
    intent::{Intent, Schedule},
    record::fields::Progress,
};

/// If the clock goes back by more than this, it was wrong, and the times in between come again; cron has the same rule.
pub(crate) const LARGEST_STEP: Span = Span::secs(3 * 3600);

#[derive(Debug, Default)]
pub(crate) struct ScheduleTimes {
    /// For each schedule, the time of its latest run, or that from which on it applies.
    scheduled: BTreeMap<String, Time>,
    /// Why a run that is due can't start.
    schedule_trouble: Option<String>,
}

impl ScheduleTimes {
    pub(crate) fn of(intent: &Intent, since: Time) -> Self {
        Self { scheduled: intent.schedules.iter().map(|it| (it.name.clone(), since)).collect(), schedule_trouble: None }
    }

    /// Returns the time after which a schedule has to run.
    pub(crate) fn scheduled(&self, name: &str) -> Option<Time> {
        self.scheduled.get(name).copied()
    }

    /// Notes a run of a schedule, so that no other one takes its place.
    pub(crate) fn note_run(&mut self, cx: &mut Context<'_>, name: &str, at: Time) {
        if let Some(latest) =
            self.scheduled.get_mut(name).filter(|latest| **latest < at || latest.since(at) > LARGEST_STEP)
        {
            *latest = at;
            cx.is_dirty = true;
        }
    }

    /// Notes why a run can't start, or that all could.
    pub(crate) fn note_schedule_trouble(&mut self, cx: &mut Context<'_>, trouble: Option<String>) {
        cx.changed |= self.schedule_trouble != trouble;
        self.schedule_trouble = trouble;
    }

    pub(crate) fn restore(&mut self, row: &Progress) {
        self.scheduled.clone_from(&row.scheduled);
    }

    pub(crate) fn stored(&self) -> BTreeMap<String, Time> {
        self.scheduled.clone()
    }

    /// Applies new schedules, and those with other times, from `now` on.
    pub(crate) fn follow_update(&mut self, now: Time, old: &Intent, new: &Intent) {
        let since = |schedule: &Schedule| {
            let is_same = |it: &Schedule| {
                it.name == schedule.name && it.times == schedule.times && it.time_zone == schedule.time_zone
            };
            self.scheduled(&schedule.name).filter(|_| old.schedules.iter().any(is_same)).unwrap_or(now)
        };
        self.scheduled = new.schedules.iter().map(|it| (it.name.clone(), since(it))).collect();
    }

    pub(crate) fn trouble(&self) -> Option<&str> {
        self.schedule_trouble.as_deref()
    }
}
