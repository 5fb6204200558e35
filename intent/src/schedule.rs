//! Schedules: jobs of an intent that run at certain times, as the CronJobs of Kubernetes.
//!
//! Each run is an intent of its own, which names its schedule in [`Run`] and uses the services of the intent with the
//! schedule.

use kernel::{IntentId, Span, Time};
use serde::{Deserialize, Serialize};

use super::check::{Checked, label, most, wrong};
use super::{Calendar, Component, DEFAULT_WAIT, Intent, MAX_WAIT, MAX_WORKLOADS};

/// Longest name of a schedule: a run's name also has the number of its minute.
const MAX_NAME: usize = 52;

/// Jobs that run together at certain times.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Schedule {
    /// Name, unique within the intent.
    pub name: String,
    /// The times, in the five fields of cron: minute, hour, day of the month, month and day of the week.
    pub times: String,
    /// Time zone, such as `Europe/Rome`; UTC if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The workloads of each run.
    pub workloads: Vec<Component>,
    /// The policy for a time at which an earlier run is still going.
    #[serde(default)]
    pub overlap: Overlap,
    /// How late a run may start, such as after the node was down, and how long it waits for capacity; without a limit if `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_within: Option<Span>,
    /// Number of succeeded runs to keep. The latest run always stays.
    pub keep_succeeded: u16,
    /// Number of failed runs to keep.
    pub keep_failed: u16,
    /// Whether no run starts for now.
    #[serde(default)]
    pub suspended: bool,
}

/// The policy for a time of a schedule at which an earlier run is still going.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Overlap {
    /// Both run, unless they have persistent volumes: then the new one waits.
    #[default]
    Allow,
    /// The new one starts when the old one has ended.
    Forbid,
    /// The new one replaces the old one.
    Replace,
}

/// The schedule that has started an intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Run {
    /// The intent with the schedule.
    pub of: IntentId,
    /// Name of the schedule.
    pub schedule: String,
    /// The time of the schedule, in milliseconds since the Unix epoch.
    pub at: Time,
}

impl Intent {
    pub(super) fn check_schedules(&self) -> Checked {
        most("schedules", "schedules", self.schedules.len(), MAX_WORKLOADS)?;
        let mut names = std::collections::BTreeSet::new();
        for (at, schedule) in self.schedules.iter().enumerate() {
            let path = format!("schedules[{at}]");
            label(&format!("{path}.name"), &schedule.name)?;
            if schedule.name.len() > MAX_NAME {
                return wrong(format!("{path}.name"), format!("must have at most {MAX_NAME} characters"));
            }
            if !names.insert(&schedule.name) {
                return wrong(format!("{path}.name"), format!("the name '{}' is already in use", schedule.name));
            }
            Calendar::new(&schedule.times, schedule.time_zone.as_deref())
                .or_else(|why| wrong(format!("{path}.times"), why))?;
            // Each run is checked like any other intent.
            self.run(schedule, Run { of: IntentId([0; 16]), schedule: schedule.name.clone(), at: Time(0) }).check()?;
        }
        Ok(())
    }

    /// Returns the intent for one run of a schedule.
    pub fn run(&self, schedule: &Schedule, run: Run) -> Self {
        Self {
            name: format!("{}-{}", schedule.name, run.at.0 / 60_000),
            user: self.user,
            workloads: schedule.workloads.clone(),
            place: self.place.clone(),
            ceiling: self.ceiling,
            gpu_ceiling: self.gpu_ceiling,
            term: self.term,
            wait: self.wait.or(schedule.start_within.map(|limit| limit.clamp(DEFAULT_WAIT, MAX_WAIT))),
            priority: self.priority,
            away: self.away,
            notify: None,
            services: Vec::new(),
            namespace: self.namespace.clone(),
            capacity: None,
            within: None,
            schedules: Vec::new(),
            run: Some(run),
            forwards_ports: self.forwards_ports,
            uses: Vec::new(),
        }
    }
}
