//! Starts the runs of schedules: submits an intent for each of their times, and deletes old ones.
//!
//! The row of an intent has the time of each schedule's latest run, so a restart of the node repeats none.

use kernel::{
    IntentId, Key, Span, Time,
    planted::{self, Bug},
};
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
    /// The time of its latest run, or that from which on it applies.
    pub since: Time,
    /// The runs that are known, in any order.
    pub runs: Vec<PastRun>,
}

/// A run of a schedule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PastRun {
    /// Its intent.
    pub id: IntentId,
    /// The time of the schedule at which it started.
    pub at: Time,
    /// When it was submitted; unlike `at`, this follows corrections of the clock.
    pub arrived: Time,
    /// The phase of its intent.
    pub phase: Phase,
    /// Whether it has yet to start, and is waiting for a lender.
    pub awaits_lender: bool,
}

/// The actions for a schedule.
#[derive(Debug, Default, PartialEq, Eq)]
struct Plan {
    /// Runs to delete.
    delete: Vec<IntentId>,
    /// The time of the run to start.
    start: Option<Time>,
    /// When to look again.
    next: Option<Time>,
}

impl Manager {
    /// Returns the schedules of an intent, if it is live.
    pub fn schedules(&self, id: IntentId) -> Vec<ScheduleView> {
        let Some(state) = self.known_intent(&id).filter(|state| is_live(state)) else { return Vec::new() };
        let view = |schedule: &Schedule| ScheduleView {
            intent: id,
            schedule: schedule.clone(),
            since: state.schedules.scheduled(&schedule.name).unwrap_or_default(),
            runs: self.runs_of(id, &schedule.name),
        };
        state.intent().schedules.iter().map(view).collect()
    }

    /// Says where to find the output, if a request for a log refers to a schedule.
    pub fn schedule_log_hint(&self, id: IntentId, workload: Option<&str>) -> Option<String> {
        let state = self.known_intent(&id)?;
        let has_only_schedules = state.intent().workloads.is_empty();
        let mut schedules = self.schedules(id);
        schedules.retain(|it| workload.map_or(has_only_schedules, |name| name == it.schedule.name));
        let name = &schedules.first()?.schedule.name;
        let runs = schedules.iter().flat_map(|view| view.runs.iter().map(|run| (&view.schedule.name, run)));
        Some(match runs.max_by_key(|(_, run)| (run.arrived, run.at)) {
            Some((name, run)) => {
                format!(
                    "each run of schedule '{name}' has its own log: `tombolo logs {}` shows the latest",
                    self.full_name(&run.id)?
                )
            }
            None => format!(
                "schedule '{name}' has no runs yet, so there is no log: `tombolo intents show {}` shows the next run",
                state.intent().full_name()
            ),
        })
    }

    /// Sets the reason for which this node starts no runs, such as its removal from the domain.
    pub fn refuse_runs(&mut self, refusal: Option<Refusal>) {
        self.run_refusal = refusal;
    }

    /// Starts and deletes the runs that are due, and sets the timer for the next ones.
    pub(crate) fn follow_schedules(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) {
        let (mut next, mut trouble) = (Vec::new(), None);
        for mut view in self.schedules(id) {
            // The stored time stays, since the present clock may be the wrong one.
            if view.since.since(cx.now) > LARGEST_STEP {
                view.since = self.clock_since;
            }
            let plan = plan(&view, cx.now);
            for run in plan.delete {
                self.with(cx, run, |state, cx| state.delete(cx, false));
            }
            if let Some(at) = plan.start
                && let Err(refusal) = self.start_run(cx, Run { of: id, schedule: view.schedule.name.clone(), at })
            {
                trouble = Some(format!("schedule '{}' cannot start a run: {}", view.schedule.name, refusal.text()));
                next.push(cx.now + RETRY_PAUSE);
            }
            next.extend(plan.next);
        }
        self.with(cx, id, |state, cx| {
            state.schedules.note_schedule_trouble(cx, trouble);
            if let Some(next) = next.into_iter().min() {
                cx.timers.set_earlier(Timer { intent: id, due: TimerKind::Schedules }, next);
            }
        });
    }

    fn start_run(&mut self, cx: &mut kernel::Context<'_, Effect>, run: Run) -> Result<(), Refusal> {
        self.run_refusal.clone().map_or(Ok(()), Err)?;
        let Key(id) = Key::derive("run", &[run.of.as_bytes(), run.schedule.as_bytes(), &run.at.0.to_le_bytes()]);
        self.run(run).map_or(Ok(()), |intent| self.submit(cx, IntentId(id), intent, None, None))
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
            let awaits_lender = state.placer.queue.expects_capacity(&state.set);
            Some(PastRun { id, at: run.at, arrived: state.set.timeline.arrived(), phase: state.phase(), awaits_lender })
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
    let is_in_time = |at: &Time| schedule.start_within.is_none_or(|limit| now.since(*at) <= limit);
    // After a correction of the clock, a time may come again.
    let is_new = |at: &Time| runs.iter().all(|run| run.at != *at);
    plan.start = calendar.latest(*since, now).filter(is_in_time).filter(is_new);
    let going: Vec<_> = runs.iter().filter(|run| !run.phase.has_ended()).map(|run| run.id).collect();
    if plan.start.is_some() && !going.is_empty() {
        match schedule.overlap {
            // Each run takes over the volumes of the one before.
            Overlap::Allow if schedule.workloads.iter().any(|it| it.workload.declares_volumes()) => plan.start = None,
            // A night's runs would fill the node's table of intents, and then all start at once.
            Overlap::Allow if runs.iter().any(|run| run.awaits_lender && !run.phase.has_ended()) => plan.start = None,
            Overlap::Allow => {}
            Overlap::Forbid if planted::is(Bug::OverlapRuns) => {}
            // Its end is a change, after which this is decided again.
            Overlap::Forbid => plan.start = None,
            Overlap::Replace => plan.delete.extend(going),
        }
    }
    plan.next = calendar.next(now);
    plan
}

/// Returns the ended runs over the limits. The latest run stays, so that its user can read its log.
fn old_runs(schedule: &Schedule, runs: &[PastRun]) -> Vec<IntentId> {
    let order = |run: &PastRun| (run.arrived, run.at);
    let latest = runs.iter().map(order).max();
    let mut old = Vec::new();
    for (phase, most) in [(Phase::Succeeded, schedule.keep_succeeded), (Phase::Failed, schedule.keep_failed)] {
        let mut ended: Vec<_> = runs.iter().filter(|run| run.phase == phase).collect();
        ended.sort_by_key(|run| std::cmp::Reverse(order(run)));
        old.extend(ended.into_iter().skip(most.into()).filter(|run| Some(order(run)) != latest).map(|run| run.id));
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
            awaits_lender: *phase == Phase::Discovering,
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
    fn runs_do_not_pile_up_while_a_lender_is_closed() {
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
        (none.schedule.keep_succeeded, none.schedule.keep_failed) = (0, 0);
        assert_eq!(planned(&none, 7 * HOUR + 1), (None, vec![4, 2, 1, 5, 3]));
    }
}
