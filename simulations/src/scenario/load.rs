//! The load of a world: intents that users submit to nodes and delete again.

use kernel::{Quantity, Span};
use orchestrator::intent::Priority;
use serde::Deserialize;

use super::Range;

/// A stream of intents.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Load {
    /// Intents per second, on average and in the whole world; their times are a Poisson process.
    pub per_second: f64,
    /// The change of the rate over time.
    #[serde(default)]
    pub pattern: Pattern,
    /// The domain of the borrowers, by name; any domain if absent. A name stands for all copies of the domain.
    #[serde(default)]
    pub from: Option<String>,
    /// Where the intents may run.
    #[serde(default)]
    pub place: Placement,
    /// The program of the intents.
    #[serde(default)]
    pub program: Program,
    /// How long they go on without contact between their borrower and their provider.
    #[serde(default)]
    pub away: Span,
    /// Processors for each replica.
    pub cpu: Range<Quantity>,
    /// Memory for each replica.
    pub memory: Range<Quantity>,
    /// The number of replicas.
    #[serde(default = "one")]
    pub replicas: Range<u32>,
    /// The term of contracts; they are renewed while the intent lives.
    pub term: Range<Span>,
    /// The time after which the user deletes the intent.
    pub lives: Range<Span>,
    /// The price limit for a replica, in millionths of a euro per hour; no limit if absent.
    #[serde(default)]
    pub ceiling: Option<Range<u64>>,
}

const fn one() -> Range<u32> {
    Range::just(1)
}

/// The change of a load over time.
#[derive(Debug, Clone, Copy, PartialEq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pattern {
    /// A constant rate.
    #[default]
    Steady,
    /// A rate that is multiplied for a while.
    #[serde(rename_all = "kebab-case")]
    Burst {
        /// The begin.
        at: Span,
        /// The duration.
        lasts: Span,
        /// The factor.
        times: f64,
    },
    /// A constant rate, of which one node in a hundred, and at least one node, gets this share.
    #[serde(rename_all = "kebab-case")]
    Hotspot {
        /// The share, from 0 to 1.
        share: f64,
    },
    /// A daily cycle between zero and twice the rate.
    #[serde(rename_all = "kebab-case")]
    Diurnal {
        /// The length of a day.
        day: Span,
    },
    /// A constant rate, until this number of intents has arrived.
    First(u32),
}

impl Pattern {
    /// Returns the factor by which the highest rate exceeds the average.
    pub(crate) const fn most(&self) -> f64 {
        match self {
            Self::Steady | Self::Hotspot { .. } | Self::First(_) => 1.0,
            Self::Burst { times, .. } => times.max(1.0),
            Self::Diurnal { .. } => 2.0,
        }
    }
}

/// The program of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Program {
    /// A server without data.
    #[default]
    Page,
    /// A server with a volume, whose data must not be lost. Some exit with code 0.
    Database,
    /// A job that may run only once.
    Job,
    /// A job for each minute, whose runs must not overlap.
    Schedule,
    /// A server that needs an account at an offered service.
    Client,
    /// A job with tasks; its slots take the place of replicas.
    Tasks(TaskLoad),
}

/// The tasks of a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct TaskLoad {
    /// Their number.
    pub count: u32,
    /// The time of an attempt.
    pub duration: Range<Span>,
    /// The attempts in a thousand that fail.
    pub failures: u32,
    /// How often a failed task runs again.
    pub retries: u32,
    /// The most slots.
    pub at_once: u16,
    /// Whether the tasks of a slot share a worker; otherwise each is a component of its own.
    pub worker: bool,
    /// Whether no task may run twice.
    pub once: bool,
    /// The priority of the job in the line of its node.
    pub priority: Priority,
    /// The GPUs of each task, or its part of one.
    pub gpu: Quantity,
}

impl Default for TaskLoad {
    fn default() -> Self {
        Self {
            count: 1,
            duration: Range::just(Span::secs(1)),
            failures: 0,
            retries: 0,
            at_once: 1,
            worker: true,
            once: false,
            priority: Priority::Normal,
            gpu: Quantity::ZERO,
        }
    }
}

/// Where intents may run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Placement {
    /// Anywhere.
    #[default]
    Anywhere,
    /// In the borrower's own domain.
    Home,
    /// In any other domain.
    Abroad,
}
