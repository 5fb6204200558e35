//! The tables that only the deterministic simulator supports: `[[lending]]`, `[pool]` and `[replay]`.

use std::path::PathBuf;

use kernel::Span;
use serde::Deserialize;

use super::{FaultTarget, Range, misbehaviour::target, yes};

/// The terms on which some machines are lent, and the habits of their owners.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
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
pub struct Periods {
    /// The time from the end of one period to the start of the next.
    pub after: Range<Span>,
    /// The duration of a period.
    pub lasts: Range<Span>,
}

/// A pool, which the first domain founds and the others join in random order.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct PoolSpec {
    /// The time between two groups of newcomers.
    pub join_every: Range<Span>,
    /// The number of domains that join at the same moment.
    pub join_count: Range<u32>,
    /// The share of joins during which the founder or the newcomer crashes, from 0 to 1.
    pub crashes: f64,
    /// The time between two removals by vote.
    pub remove_every: Option<Range<Span>>,
    /// The time between two members that leave.
    pub leave_every: Option<Range<Span>>,
    /// The time after which a former member gets a new invitation.
    pub return_after: Option<Range<Span>>,
    /// The time after which an operator asks for receipts again.
    pub sign_every: Option<Range<Span>>,
}

impl Default for PoolSpec {
    fn default() -> Self {
        Self {
            join_every: Range::just(Span::secs(10)),
            join_count: Range::just(1),
            crashes: 0.0,
            remove_every: None,
            leave_every: None,
            return_after: None,
            sign_every: None,
        }
    }
}

/// How to replay a job trace.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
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
