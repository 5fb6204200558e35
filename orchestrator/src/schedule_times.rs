//! The state of an intent's schedules: their latest times, and when the manager must check them.

use std::collections::BTreeMap;

use kernel::{Span, Time};

use crate::{context::Context, intent::Intent, record::fields::Progress};

/// If the clock goes back by more than this, it was wrong, and the scheduled times in between get runs again. Cron has
/// the same rule.
pub(crate) const LARGEST_STEP: Span = Span::secs(3 * 3600);

#[derive(Debug, Default)]
pub(crate) struct ScheduleTimes {
    /// For each schedule, the time of its latest run. If there has been none, the time from which the schedule applies.
    scheduled: BTreeMap<String, Time>,
    /// Why a run that is due can't start.
    schedule_trouble: Option<String>,
}

impl ScheduleTimes {
    pub(crate) fn of(intent: &Intent, since: Time) -> Self {
        let scheduled = intent.schedules.iter().map(|schedule| (schedule.name.clone(), since)).collect();
        Self { scheduled, schedule_trouble: None }
    }

    /// Returns the time after which a schedule has to run.
    pub(crate) fn scheduled(&self, name: &str) -> Option<Time> {
        self.scheduled.get(name).copied()
    }

    /// Notes that a schedule has started its run for the time `at`, so that it starts no second run for that time.
    pub(crate) fn note_run(&mut self, cx: &mut Context<'_>, name: &str, at: Time) {
        let Some(latest) = self.scheduled.get_mut(name) else { return };
        let clock_was_wrong = latest.since(at) > LARGEST_STEP;
        if *latest < at || clock_was_wrong {
            *latest = at;
            cx.is_dirty = true;
        }
    }

    /// Notes why a run can't start. `None` means that all due runs have started.
    pub(crate) fn note_schedule_trouble(&mut self, cx: &mut Context<'_>, trouble: Option<String>) {
        if self.schedule_trouble != trouble {
            self.schedule_trouble = trouble;
            cx.changed = true;
        }
    }

    pub(crate) fn restore(&mut self, row: &Progress) {
        self.scheduled.clone_from(&row.scheduled);
    }

    pub(crate) fn stored(&self) -> BTreeMap<String, Time> {
        self.scheduled.clone()
    }

    /// Follows a change of the intent. New schedules, and schedules whose times have changed, apply from `now` on.
    pub(crate) fn follow_update(&mut self, now: Time, old: &Intent, new: &Intent) {
        let mut scheduled = BTreeMap::new();
        for schedule in &new.schedules {
            let is_unchanged = old.schedules.iter().any(|before| {
                before.name == schedule.name && before.times == schedule.times && before.time_zone == schedule.time_zone
            });
            let since = if is_unchanged { self.scheduled(&schedule.name).unwrap_or(now) } else { now };
            scheduled.insert(schedule.name.clone(), since);
        }
        self.scheduled = scheduled;
    }

    pub(crate) fn trouble(&self) -> Option<&str> {
        self.schedule_trouble.as_deref()
    }
}
