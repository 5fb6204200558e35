//! The results of a replay. All times are simulated ones, so they are not multiplied by the replay's speed.

use std::collections::BTreeMap;

use kernel::{Quantity, Span};
use serde::Serialize;

use crate::{
    measure::{Percentiles, percentile, to_f64},
    outcome::Violation,
    world::World,
};

/// The results of both runs of a replay.
#[derive(Debug, Clone, Serialize)]
pub struct Replay {
    /// The run with the scenario's partners.
    pub shared: RunFigures,
    /// The run in which each domain has only its own machines.
    pub alone: RunFigures,
}

/// The results of one run.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RunFigures {
    /// The number of events.
    pub events: u64,
    /// A digest of all events.
    pub trace_hash: String,
    /// The failed checks. The first of them ends the run.
    pub violations: Vec<Violation>,
    /// The share of the capacity after the warm-up that has advanced the trace's jobs, from 0 to 1.
    pub useful: f64,
    /// The share that they have occupied beyond that, mostly for work that was lost.
    pub wasted: f64,
    /// The delays of the jobs after the warm-up.
    pub delay: Percentiles,
    /// The waits of those among them that [met guests](JobFigures::met_guests).
    pub owner_wait: Percentiles,
    /// The groups that have submitted jobs after the warm-up, by name.
    pub groups: BTreeMap<String, GroupFigures>,
    /// All submitted jobs.
    pub jobs: Vec<JobFigures>,
}

/// The results of a group's jobs after the warm-up.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupFigures {
    /// The number of jobs.
    pub jobs: usize,
    /// Their mean delay.
    pub mean_delay: Span,
    /// The percentiles of their delays.
    pub delay: Percentiles,
}

/// The results of a job. If it is unfinished, its times count up to the end of the run.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct JobFigures {
    /// Its line in the file.
    pub line: usize,
    /// Its group.
    pub group: String,
    /// Its number of cores or GPUs.
    pub size: u64,
    /// The time of its submission.
    pub submitted: Span,
    /// The time until its first start.
    pub wait: Span,
    /// The reason that its node gave, if it had not started after two minutes.
    pub wait_reason: Option<String>,
    /// The time that it has lost, by waiting or by repeating work.
    pub delay: Span,
    /// The part of its duration that it has completed.
    pub work: Span,
    /// How often it had to start again.
    pub restarts: usize,
    /// Whether only guests kept it from its group's machines when it was submitted.
    pub met_guests: bool,
    /// Whether it has succeeded.
    pub succeeded: bool,
    /// Whether it has failed for good.
    pub failed: bool,
}

impl RunFigures {
    /// Sums up a run in which the jobs have `occupied` this many core-seconds after the warm-up, some of them `useful`.
    pub(super) fn new(world: &World, jobs: Vec<JobFigures>, useful: f64, occupied: f64, warm_up: Span) -> Self {
        // Jobs can use only whole cores.
        let offers = world.plan().nodes.iter().flat_map(|node| &node.offers);
        let cores = offers.map(|offer| offer.base.cpu.to_millis() / 1000).sum();
        let capacity = core_seconds(Quantity::units(cores), world.age().minus(warm_up)).max(1.0);
        let counted = || jobs.iter().filter(|job| job.submitted >= warm_up);
        let mut delays = BTreeMap::<_, Vec<_>>::new();
        counted().for_each(|job| delays.entry(job.group.clone()).or_default().push(job.delay));
        let group = |delays: Vec<Span>| GroupFigures {
            jobs: delays.len(),
            mean_delay: delays.iter().copied().fold(Span::ZERO, Span::plus).divided(delays.len() as u64),
            delay: percentiles(delays.into_iter()),
        };
        Self {
            events: world.events(),
            trace_hash: world.trace_hash(),
            violations: world.violations().to_vec(),
            useful: useful / capacity,
            wasted: (occupied - useful).max(0.0) / capacity,
            delay: percentiles(counted().map(|job| job.delay)),
            owner_wait: percentiles(counted().filter(|job| job.met_guests).map(|job| job.wait)),
            groups: delays.into_iter().map(|(name, delays)| (name, group(delays))).collect(),
            jobs,
        }
    }
}

pub(super) fn core_seconds(cores: Quantity, time: Span) -> f64 {
    to_f64(cores.to_millis()) * to_f64(time.0) / 1e6
}

fn percentiles(times: impl Iterator<Item = Span>) -> Percentiles {
    let mut millis: Vec<_> = times.map(|time| u32::try_from(time.0).unwrap_or(u32::MAX)).collect();
    millis.sort_unstable();
    let at = |percent| percentile(&millis, percent).map(|millis| Span::millis(millis.into()));
    Percentiles { p50: at(50), p95: at(95), p99: at(99) }
}
