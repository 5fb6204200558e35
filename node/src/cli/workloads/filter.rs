//! The options that choose workloads by their state, user and age, for `job list` and `delete`.

use clap::{Args, ValueEnum};
use daemon::api::schema::{Condition, Intent, Phase};
use jiff::civil::Date;
use kernel::{Span, Time};
use rear_proto::user::UserName;
use system::clock;

use crate::{cells::is_stopped_job, time_zone};

#[derive(Debug, Default, Args)]
pub(crate) struct Filter {
    /// Only those in one of these states, separated by commas
    #[arg(long, value_name = "STATES", value_delimiter = ',', ignore_case = true)]
    state: Vec<State>,
    /// Only those of this user
    #[arg(long, value_name = "NAME")]
    user: Option<UserName>,
    /// Only those submitted within this time, such as 12h, or since the start of this day, such as 2027-01-15
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    since: Option<Time>,
    /// Only those submitted longer ago than this, such as 30d, or before this day
    #[arg(long, value_name = "TIME", value_parser = past_time)]
    older_than: Option<Time>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum State {
    /// Waits for a machine or an earlier job, or is starting
    #[value(alias = "pending")]
    Waiting,
    /// Waits for an earlier job that must be retried first
    Blocked,
    /// Runs at least one task or replica
    Running,
    /// Has ended without a failure
    #[value(alias = "done")]
    Succeeded,
    /// Has failed, and wasn't stopped
    Failed,
    /// Was stopped by its user
    Stopped,
    /// Has succeeded or failed, or is a stopped job
    Ended,
    /// Has ended, and its results haven't been fetched
    Unfetched,
}

impl Filter {
    /// The ids of the options.
    pub(super) const OPTIONS: [&str; 4] = ["state", "user", "since", "older_than"];

    pub(super) const fn is_empty(&self) -> bool {
        self.state.is_empty() && self.user.is_none() && self.since.is_none() && self.older_than.is_none()
    }

    /// Returns whether an intent meets all conditions. One of unknown age meets no condition on its age.
    pub(super) fn matches(&self, intent: &Intent) -> bool {
        let has_state = self.state.is_empty() || self.state.iter().any(|state| state.applies_to(intent));
        let has_user = self.user.is_none() || self.user == intent.user;
        let is_new_enough = self.since.is_none_or(|start| intent.created_at.is_some_and(|time| time >= start));
        let is_old_enough = self.older_than.is_none_or(|end| intent.created_at.is_some_and(|time| time < end));
        has_state && has_user && is_new_enough && is_old_enough
    }
}

impl State {
    fn applies_to(self, intent: &Intent) -> bool {
        let tasks = intent.tasks.as_ref();
        let is_live = !intent.phase.has_ended();
        let has_ended = matches!(intent.phase, Phase::Succeeded | Phase::Failed);
        // An intent has the state of its most urgent replica, so it may be waiting while others run.
        let has_running_part = tasks.is_some_and(|tasks| !tasks.running.is_empty())
            || intent.workloads.iter().any(|replica| is_running(&replica.state));
        let runs = is_running(&intent.state) || has_running_part;
        match self {
            Self::Waiting => is_live && !runs && intent.state != Condition::Stopped,
            Self::Blocked => is_live && tasks.is_some_and(|tasks| tasks.blocked.is_some()),
            Self::Running => is_live && runs,
            Self::Succeeded => intent.phase == Phase::Succeeded,
            Self::Failed => intent.phase == Phase::Failed && !is_stopped_job(intent),
            Self::Stopped => is_stopped_job(intent) || (is_live && intent.state == Condition::Stopped),
            Self::Ended => has_ended,
            Self::Unfetched => has_ended && tasks.is_some_and(|tasks| tasks.unfetched),
        }
    }
}

const fn is_running(state: &Condition) -> bool {
    matches!(state, Condition::Running | Condition::Restarting | Condition::Silent)
}

/// Parses a duration before now, or a day in the user's time zone.
fn past_time(text: &str) -> Result<Time, String> {
    if let Ok(age) = text.parse::<Span>() {
        return Ok(clock::wall() - age);
    }
    let day = Date::strptime("%Y-%m-%d", text)
        .map_err(|_| "write a duration such as 12h or 30d, or a day such as 2027-01-15".to_owned())?;
    let zone = time_zone::local().map_err(|error| error.to_string())?;
    let start = day.to_zoned(zone).map_err(|error| error.to_string())?;
    Ok(Time(start.timestamp().as_millisecond().try_into().unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use daemon::api::schema::{RunningTask, Tasks};
    use kernel::{IntentId, NodeId};
    use serde_json::json;

    use super::*;

    fn job(phase: &str, state: &str, tasks: Tasks) -> Intent {
        let job = json!({
            "id": IntentId([1; 16]), "name": "train", "user": "ana", "phase": phase, "state": state, "restarts": 0,
            "story": 0, "createdAt": 1000, "workloads": [], "addresses": [], "phasesMs": {}, "tasks": tasks,
        });
        serde_json::from_value(job).unwrap()
    }

    fn states(intent: &Intent) -> Vec<State> {
        State::value_variants().iter().copied().filter(|state| state.applies_to(intent)).collect()
    }

    #[test]
    fn a_sweep_that_wants_more_machines_is_running() {
        let running = vec![RunningTask { task: 1, workload: "train".to_owned(), node: NodeId([2; 32]) }];
        assert_eq!(states(&job("Running", "waiting", Tasks { running, ..Tasks::default() })), [State::Running]);
        assert_eq!(states(&job("Pending", "waiting", Tasks::default())), [State::Waiting]);
    }

    #[test]
    fn a_blocked_job_is_also_waiting() {
        let tasks = Tasks { blocked: Some("night has failed".to_owned()), ..Tasks::default() };
        assert_eq!(states(&job("Pending", "waiting", tasks)), [State::Waiting, State::Blocked]);
    }

    #[test]
    fn a_stopped_job_has_ended_but_not_failed() {
        let stopped = job("Failed", "failed", Tasks { stopped: true, ..Tasks::default() });
        assert_eq!(states(&stopped), [State::Stopped, State::Ended]);
        let failed = job("Failed", "failed", Tasks { unfetched: true, ..Tasks::default() });
        assert_eq!(states(&failed), [State::Failed, State::Ended, State::Unfetched]);
        assert!(states(&job("Deleted", "deleted", Tasks::default())).is_empty());
    }

    #[test]
    fn all_conditions_must_hold() {
        let done = job("Succeeded", "done", Tasks::default());
        let of = |user: &str| Filter { state: vec![State::Ended], user: user.parse().ok(), ..Filter::default() };
        assert!(of("ana").matches(&done));
        assert!(!of("ben").matches(&done));
        assert!(Filter { since: Some(Time(1000)), ..of("ana") }.matches(&done));
        assert!(!Filter { since: Some(Time(1001)), ..of("ana") }.matches(&done));
        assert!(Filter { older_than: Some(Time(1001)), ..of("ana") }.matches(&done));
        assert!(!Filter { older_than: Some(Time(1000)), ..of("ana") }.matches(&done));
    }

    #[test]
    fn a_workload_of_unknown_age_is_never_old_enough_to_delete() {
        let unknown = Intent { created_at: None, ..job("Succeeded", "done", Tasks::default()) };
        assert!(!Filter { older_than: Some(Time::MAX), ..Filter::default() }.matches(&unknown));
    }

    #[test]
    fn a_time_needs_a_unit_or_a_whole_date() {
        for wrong in ["", "30", "2027-01", "2027-02-30", "soon"] {
            assert!(past_time(wrong).is_err(), "{wrong}");
        }
        assert!(past_time("30d").unwrap() < past_time("1h").unwrap());
        assert!(past_time("2027-01-15").unwrap() < past_time("2027-01-16").unwrap());
    }
}
