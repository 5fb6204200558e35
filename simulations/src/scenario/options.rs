//! The tables that [`Scenario`](super::Scenario) has no fields for: `[[lending]]` and `[replay]`.

use std::path::PathBuf;

use kernel::Span;
use serde::Deserialize;

use super::{FaultTarget, Range, misbehaviour::target, yes};

/// The rest of a scenario. Only the deterministic simulator supports these tables.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ScenarioOptions {
    /// How owners lend their machines. A machine follows the first entry that names it.
    pub lending: Vec<LendingSpec>,
    /// The job trace to replay.
    pub replay: Option<ReplaySpec>,
}

impl ScenarioOptions {
    pub(super) const KEYS: [&'static str; 2] = ["lending", "replay"];

    /// Returns whether the scenario is complete without these options.
    pub const fn is_empty(&self) -> bool {
        self.lending.is_empty() && self.replay.is_none()
    }
}

/// The terms on which some machines are lent, and the habits of their owners.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct LendingSpec {
    /// The machines.
    #[serde(deserialize_with = "target")]
    pub who: FaultTarget,
    /// The notice that guests get; without it, contracts are firm.
    pub notice: Option<Range<Span>>,
    /// The time after which an owner chooses another notice.
    pub change_every: Option<Range<Span>>,
    /// The lending hours.
    pub hours: Option<rear::Hours>,
    /// When an owner pauses lending.
    pub pause: Option<Periods>,
    /// When an owner's programs outside Tombolo fill the machine.
    pub outside_use: Option<Periods>,
}

/// Recurring periods of time.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Periods {
    /// The time from the end of one period to the start of the next.
    pub after: Range<Span>,
    /// The duration of a period.
    pub lasts: Range<Span>,
}

/// How to replay a job trace.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct ReplaySpec {
    /// The CSV file, relative to the scenario's folder.
    pub file: PathBuf,
    /// The number by which all times in the file are divided.
    #[serde(default = "super::one")]
    pub speed: u32,
    /// The share of jobs that save a checkpoint when they are interrupted, from 0 to 1.
    #[serde(default)]
    pub checkpoints: f64,
    /// The time that a job takes to load its checkpoint.
    #[serde(default)]
    pub resume: Span,
    /// Jobs that are submitted before this time don't count towards delays and waits.
    #[serde(default)]
    pub warm_up: Span,
    /// Whether the auditor checks the run.
    #[serde(default = "yes")]
    pub audit: bool,
}
