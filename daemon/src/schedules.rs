//! Starts the runs of schedules: submits an intent for each of their times, and deletes old ones.
//!
//! The agent stores the time of each schedule's latest run, so a restart of the node repeats none.

use std::time::Duration;

use agent::{Command, Managers, Watch};
use daemon_host::host::AgentHandle;
use kernel::{IntentId, Key, Time};
use orchestrator::{
    Phase,
    intent::{Calendar, Overlap, Run, Schedule},
    schedules::{PastRun, ScheduleView},
};
use rear_proto::{Code, Refusal};
use tokio::sync::broadcast::error::RecvError;

/// The longest pause between two looks: the clock of the machine may be set.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Pause after a run could not be submitted.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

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

/// Follows the schedules of all intents for ever.
pub(crate) async fn follow(agent: AgentHandle) {
    loop {
        let mut changes = agent.watch();
        let query = |managers: &Managers, now: Time| (managers.orchestrator.schedules(), now);
        let Ok((views, now)) = agent.read(query).await else { return };
        let mut pause = CHECK_INTERVAL;
        for view in &views {
            let plan = plan(view, now);
            for id in plan.delete {
                if let Err(refusal) = agent.command(Command::Delete(id)).await {
                    tracing::debug!(%id, %refusal, "cannot delete a run of a schedule");
                }
            }
            if let Some(at) = plan.start
                && let Err(refusal) = start(&agent, view, at).await
            {
                tracing::warn!(schedule = view.schedule.name, %refusal, "cannot start a run of a schedule");
                pause = pause.min(RETRY_PAUSE);
            }
            if let Some(next) = plan.next {
                pause = pause.min(now.until(next).to_std());
            }
        }
        if views.is_empty() {
            pause = Duration::MAX;
        }
        let changed = async {
            loop {
                match changes.recv().await {
                    Ok(Watch::Intent(_)) | Err(RecvError::Lagged(_)) => return,
                    Ok(_) => {}
                    Err(RecvError::Closed) => std::future::pending().await,
                }
            }
        };
        let _ = tokio::time::timeout(pause, changed).await;
    }
}

/// Submits a run. Repeating it changes nothing while the run is known.
async fn start(agent: &AgentHandle, view: &ScheduleView, at: Time) -> Result<(), Refusal> {
    let run = Run { of: view.intent, schedule: view.schedule.name.clone(), at };
    let Key(id) = Key::derive("run", &[run.of.as_bytes(), run.schedule.as_bytes(), &at.0.to_le_bytes()]);
    let found = agent.read(move |managers, _| managers.orchestrator.run(run)).await;
    let intent = found.map_err(|_| Refusal::from(Code::Unavailable))?;
    // The user has changed it a moment ago.
    let Some(intent) = intent else { return Ok(()) };
    tracing::info!(intent = intent.name, "starting a run of a schedule");
    agent.command(Command::Submit { id: IntentId(id), intent, contract: None }).await.map(drop)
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
    plan.start = calendar.latest(*since, now).filter(is_in_time);
    let going: Vec<_> = runs.iter().filter(|run| !has_ended(run.phase)).map(|run| run.id).collect();
    if plan.start.is_some() && !going.is_empty() {
        match schedule.overlap {
            Overlap::Allow => {}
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
    let latest = runs.iter().map(|run| run.at).max();
    let mut old = Vec::new();
    for (phase, most) in [(Phase::Succeeded, schedule.keep_succeeded), (Phase::Failed, schedule.keep_failed)] {
        let mut ended: Vec<_> = runs.iter().filter(|run| run.phase == phase).collect();
        ended.sort_by_key(|run| std::cmp::Reverse(run.at));
        old.extend(ended.into_iter().skip(most.into()).filter(|run| Some(run.at) != latest).map(|run| run.id));
    }
    old
}

const fn has_ended(phase: Phase) -> bool {
    matches!(phase, Phase::Succeeded | Phase::Failed | Phase::Deleted)
}

#[cfg(test)]
mod tests {
    use orchestrator::intent::KEPT_RUNS;

    use super::*;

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
            phase: *phase,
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
