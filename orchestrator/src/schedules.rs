//! Starts the runs of schedules: submits an intent, the *run*, for each time of a schedule, and deletes old runs.
//!
//! The row of an intent has the time of each schedule's latest run, so a restart of the node repeats no run.

use kernel::{IntentId, Key, Span, Time, planted::Bug};
use rear_proto::Refusal;

use crate::{
    context::{Timer, TimerKind},
    intent::{Calendar, Intent, Overlap, Run, Schedule},
    manager::{Manager, is_live},
    messages::Effect,
    schedule_times::LARGEST_STEP,
    view::Phase,
};

/// Pause after a run could not be submitted.
const RETRY_PAUSE: Span = Span::secs(10);

/// A schedule of a live intent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScheduleView {
    pub intent: IntentId,
    pub schedule: Schedule,
    /// The time of the schedule's latest run. If there has been none, the time from which the schedule applies.
    pub since: Time,
    /// The runs that are known, in any order.
    pub runs: Vec<PastRun>,
}

/// A run of a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PastRun {
    /// The run's own intent.
    pub id: IntentId,
    /// The scheduled time for which the run was started.
    pub at: Time,
    /// When the run was submitted; unlike `at`, this follows corrections of the clock.
    pub arrived: Time,
    /// The phase of the run's intent.
    pub phase: Phase,
    /// Whether the run has yet to start, and is waiting for a provider.
    pub awaits_provider: bool,
}

impl PastRun {
    /// Returns a key that sorts runs from the oldest to the latest.
    const fn order(&self) -> (Time, Time) {
        (self.arrived, self.at)
    }
}

/// The actions for a schedule.
#[derive(Debug, Default, PartialEq, Eq)]
struct Plan {
    /// Runs to delete.
    delete: Vec<IntentId>,
    /// The time of the run to start.
    start: Option<Time>,
    /// When to check the schedule again.
    next: Option<Time>,
}

impl Manager {
    /// Returns the schedules of an intent, if it is live.
    pub fn schedules(&self, id: IntentId) -> Vec<ScheduleView> {
        let Some(state) = self.known_intent(&id).filter(|state| is_live(state)) else { return Vec::new() };
        let schedules = state.intent().schedules.iter();
        schedules
            .map(|schedule| ScheduleView {
                intent: id,
                schedule: schedule.clone(),
                since: state.schedules.scheduled(&schedule.name).unwrap_or_default(),
                runs: self.runs_of(id, &schedule.name),
            })
            .collect()
    }

    /// Says where to find the output, if a request for a log refers to a schedule.
    pub fn schedule_log_hint(&self, id: IntentId, workload: Option<&str>) -> Option<String> {
        let state = self.known_intent(&id)?;
        let has_only_schedules = state.intent().workloads.is_empty();
        let mut schedules = self.schedules(id);
        schedules.retain(|view| match workload {
            Some(name) => name == view.schedule.name,
            None => has_only_schedules,
        });

        let runs = schedules.iter().flat_map(|view| view.runs.iter().map(|run| (&view.schedule.name, run)));
        if let Some((name, latest)) = runs.max_by_key(|(_, run)| run.order()) {
            let run_name = self.full_name(&latest.id)?;
            return Some(format!(
                "each run of schedule '{name}' has its own log: `tombolo logs {run_name}` shows the latest"
            ));
        }

        let name = &schedules.first()?.schedule.name;
        Some(format!(
            "schedule '{name}' has no runs yet, so there is no log: `tombolo intents show {}` shows the next run",
            state.intent().full_name()
        ))
    }

    /// Sets the reason for which this node starts no runs, such as its removal from the domain.
    pub fn refuse_runs(&mut self, refusal: Option<Refusal>) {
        self.run_refusal = refusal;
    }

    /// Starts and deletes the runs that are due, and sets the timer for the next run.
    pub(crate) fn follow_schedules(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) {
        let mut next_checks = Vec::new();
        let mut trouble = None;
        for mut view in self.schedules(id) {
            // If the latest run lies far in the future, the clock has gone back, and the times in between come again.
            // Only the view changes. The stored time stays, since the current clock may be the wrong one.
            if view.since.since(cx.now) > LARGEST_STEP {
                view.since = self.clock_since;
            }

            let plan = plan(&view, cx.now);
            for run in plan.delete {
                // Only the run is deleted. Providers keep its data for a while.
                self.with(cx, run, |state, cx| state.delete(cx, false));
            }
            if let Some(at) = plan.start
                && let Err(refusal) = self.start_run(cx, Run { of: id, schedule: view.schedule.name.clone(), at })
            {
                trouble = Some(format!("schedule '{}' cannot start a run: {}", view.schedule.name, refusal.text()));
                next_checks.push(cx.now + RETRY_PAUSE);
            }
            if let Some(next) = plan.next {
                next_checks.push(next);
            }
        }

        self.with(cx, id, |state, cx| {
            state.schedules.note_schedule_trouble(cx, trouble);
            if let Some(next) = next_checks.into_iter().min() {
                cx.timers.set_earlier(Timer { intent: id, due: TimerKind::Schedules }, next);
            }
        });
    }

    fn start_run(&mut self, cx: &mut kernel::Context<'_, Effect>, run: Run) -> Result<(), Refusal> {
        if let Some(refusal) = &self.run_refusal {
            return Err(refusal.clone());
        }

        // The id is derived from the schedule and the time, so the same run can't exist twice.
        let Time(at) = run.at;
        let Key(id) = Key::derive("run", &[run.of.as_bytes(), run.schedule.as_bytes(), &at.to_le_bytes()]);
        let Some(intent) = self.run(run) else { return Ok(()) };
        self.submit(cx, IntentId(id), intent, None, None)
    }

    /// Returns the intent for a run; `None` if its schedule is gone.
    pub fn run(&self, run: Run) -> Option<Intent> {
        let intent = self.known_intent(&run.of).filter(|state| is_live(state))?.intent();
        let schedule = intent.schedules.iter().find(|schedule| schedule.name == run.schedule)?;
        Some(intent.run(schedule, run))
    }

    fn runs_of(&self, intent: IntentId, schedule: &str) -> Vec<PastRun> {
        let runs = self.known().filter_map(|(id, state)| {
            let run = state.intent().run.as_ref().filter(|run| run.of == intent && run.schedule == schedule)?;
            let awaits_provider = state.placer.queue.expects_capacity(&state.set);
            Some(PastRun {
                id,
                at: run.at,
                arrived: state.set.timeline.arrived(),
                phase: state.phase(),
                awaits_provider,
            })
        });
        runs.collect()
    }
}

/// Decides the actions for a schedule.
fn plan(view: &ScheduleView, now: Time) -> Plan {
    let ScheduleView { schedule, since, runs, .. } = view;
    let mut plan = Plan { delete: old_runs(schedule, runs), ..Plan::default() };
    let Ok(calendar) = Calendar::new(&schedule.times, schedule.time_zone.as_deref()) else { return plan };
    if schedule.suspended {
        return plan;
    }

    // If several times have passed, only the latest gets a run.
    if let Some(at) = calendar.latest(*since, now) {
        let is_in_time = schedule.start_within.is_none_or(|limit| now.since(at) <= limit);
        // After a correction of the clock, a time may come again.
        let is_new = runs.iter().all(|run| run.at != at);
        if is_in_time && is_new {
            plan.start = Some(at);
        }
    }

    let unended: Vec<_> = runs.iter().filter(|run| !run.phase.has_ended()).collect();
    if plan.start.is_some() && !unended.is_empty() {
        match schedule.overlap {
            Overlap::Allow => {
                // Runs with volumes can't overlap, since each run takes over the volumes of the previous run.
                let has_volumes = schedule.workloads.iter().any(|component| component.workload.declares_volumes());
                // While a provider is closed, a night's runs would fill the node's table of intents, and then all start
                // at once.
                let would_pile_up = unended.iter().any(|run| run.awaits_provider);
                if has_volumes || would_pile_up {
                    plan.start = None;
                }
            }
            Overlap::Forbid if Bug::OverlapRuns.is_active() => {}
            // The run is only postponed: when the previous run ends, the schedule is checked again.
            Overlap::Forbid => plan.start = None,
            Overlap::Replace => plan.delete.extend(unended.iter().map(|run| run.id)),
        }
    }

    plan.next = calendar.next(now);
    plan
}

/// Returns the ended runs that exceed the numbers that the schedule keeps. The latest run always stays, so that its
/// user can read its log.
fn old_runs(schedule: &Schedule, runs: &[PastRun]) -> Vec<IntentId> {
    let latest = runs.iter().map(PastRun::order).max();
    let mut old = Vec::new();
    for (phase, kept) in [(Phase::Succeeded, schedule.keep_succeeded), (Phase::Failed, schedule.keep_failed)] {
        let mut ended: Vec<_> = runs.iter().filter(|run| run.phase == phase).collect();
        ended.sort_by_key(|run| std::cmp::Reverse(run.order()));
        old.extend(ended.into_iter().skip(kept.into()).filter(|run| Some(run.order()) != latest).map(|run| run.id));
    }
    old
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::intent::KEPT_RUNS;

    const HOUR: u64 = 3_600_000;

    fn view(overlap: Overlap, runs: &[(u8, u64, Phase)]) -> ScheduleView {
        let schedule = Schedule {
            name: "backup".to_owned(),
            times: "@hourly".to_owned(),
            time_zone: None,
            workloads: Vec::new(),
            overlap,
            start_within: None,
            keep_succeeded: KEPT_RUNS.0,
            keep_failed: KEPT_RUNS.1,
            suspended: false,
        };
        let runs = runs.iter().map(|(id, hour, phase)| PastRun {
            id: IntentId([*id; 16]),
            at: Time(hour * HOUR),
            arrived: Time(hour * HOUR),
            phase: *phase,
            awaits_provider: *phase == Phase::Discovering,
        });
        let runs: Vec<_> = runs.collect();
        let since = runs.iter().map(|run| run.at).max().unwrap_or(Time(HOUR));
        ScheduleView { intent: IntentId([0; 16]), schedule, since, runs }
    }

    fn planned(view: &ScheduleView, now: u64) -> (Option<u64>, Vec<u8>) {
        let plan = plan(view, Time(now));
        assert_eq!(plan.next, Some(Time((now / HOUR + 1) * HOUR)));
        (plan.start.map(|at| at.0 / HOUR), plan.delete.iter().map(|id| id.0[0]).collect())
    }

    #[test]
    fn each_time_runs_once_and_after_a_pause_only_the_latest() {
        assert_eq!(planned(&view(Overlap::Allow, &[]), HOUR + 1), (None, vec![]));
        assert_eq!(planned(&view(Overlap::Allow, &[]), 2 * HOUR), (Some(2), vec![]));
        assert_eq!(planned(&view(Overlap::Allow, &[(1, 2, Phase::Running)]), 2 * HOUR + 1), (None, vec![]));
        assert_eq!(planned(&view(Overlap::Allow, &[(1, 2, Phase::Succeeded)]), 9 * HOUR + 1), (Some(9), vec![]));
        let mut late = view(Overlap::Allow, &[]);
        late.schedule.start_within = Some(kernel::Span::secs(60));
        assert_eq!(planned(&late, 2 * HOUR + 61_000), (None, vec![]));
        late.schedule.suspended = true;
        assert_eq!(plan(&late, Time(2 * HOUR)), Plan::default());
    }

    #[test]
    fn overlapping_runs_wait_replace_or_run_beside_each_other() {
        let going = |overlap| planned(&view(overlap, &[(1, 2, Phase::Running)]), 3 * HOUR);
        assert_eq!(going(Overlap::Allow), (Some(3), vec![]));
        assert_eq!(going(Overlap::Forbid), (None, vec![]));
        assert_eq!(going(Overlap::Replace), (Some(3), vec![1]));
    }

    #[test]
    fn runs_do_not_pile_up_while_a_provider_is_closed() {
        let waiting = |overlap| planned(&view(overlap, &[(1, 2, Phase::Discovering)]), 3 * HOUR);
        assert_eq!(waiting(Overlap::Allow), (None, vec![]));
        assert_eq!(waiting(Overlap::Replace), (Some(3), vec![1]));
    }

    #[test]
    fn only_the_latest_ended_runs_are_kept() {
        use Phase::{Failed, Succeeded};
        let runs = [
            (1, 2, Succeeded),
            (2, 3, Succeeded),
            (3, 4, Failed),
            (4, 5, Succeeded),
            (5, 6, Failed),
            (6, 7, Succeeded),
        ];
        assert_eq!(planned(&view(Overlap::Allow, &runs), 7 * HOUR + 1), (None, vec![1, 3]));
        let mut none = view(Overlap::Allow, &runs);
        none.schedule.keep_succeeded = 0;
        none.schedule.keep_failed = 0;
        assert_eq!(planned(&none, 7 * HOUR + 1), (None, vec![4, 2, 1, 5, 3]));
    }
}
