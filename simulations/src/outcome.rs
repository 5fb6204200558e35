//! The outcome of a run.

use std::collections::BTreeMap;

use kernel::Span;
use rear_proto::Code;
use serde::Serialize;

/// The outcome of a run: fields that other programs read, and the measures for the report.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// The scenario's name.
    pub scenario: String,
    /// Its seed.
    pub seed: u64,
    /// The number of nodes.
    pub nodes: u32,
    /// Duration in virtual time, in seconds.
    pub virtual_s: f64,
    /// Duration in real time, in seconds; it differs between runs of the same seed.
    pub wall_s: f64,
    /// Events that the agents handled, including wake-ups.
    pub events: u64,
    /// A digest of all events: always the same for the same scenario and seed.
    pub trace_hash: String,
    /// Violations of invariants and of the scenario's conditions.
    pub violations: Vec<Violation>,
    /// Intents by outcome.
    pub intents: Tally,
    /// Measures for the report.
    #[serde(skip)]
    pub measures: Measures,
}

/// A violated invariant or condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Violation {
    /// The invariant, such as `invariant 1`, `liveness` or `reference model`, or the name of a condition of the
    /// scenario.
    pub what: String,
    /// The time since the beginning, in milliseconds.
    pub at_ms: u64,
    /// The node's name; empty if no single node is concerned.
    pub node: String,
    /// The problem, with the ids concerned.
    pub detail: String,
}

/// The number of intents with each outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    /// All intents.
    pub total: u64,
    /// Intents that ran at some time.
    pub running: u64,
    /// Intents that were refused on submission, or never ran because no provider accepted them.
    pub refused: u64,
    /// Intents that failed for another reason, or ended before they ran.
    pub failed: u64,
}

/// Measures of a run, for its report.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Measures {
    /// The length of each bucket of a series.
    pub bucket: Span,
    /// Series by name: one value per bucket.
    pub series: BTreeMap<String, Vec<f64>>,
    /// Times from submission to running, in milliseconds, by the bucket of the submission.
    pub to_running: Vec<Vec<u32>>,
    /// The time during which intents arrived and faults struck.
    pub length: Span,
    /// Why intents never ran, with counts: the refusal's name, or the kind of failure.
    pub refusals: BTreeMap<String, u64>,
    /// Refusals in responses between nodes, by name.
    pub answers_refused: BTreeMap<String, u64>,
    /// Messages by name: their number and total bytes.
    pub messages: BTreeMap<String, (u64, u64)>,
    /// Measures of each domain.
    pub domains: Vec<DomainMeasures>,
    /// The price of each contract, in millionths of a euro per core and hour, by the bucket in which it was agreed.
    pub prices: Vec<Vec<u32>>,
    /// The process's largest growth in bytes per node: agents, disks, links, auditor and everything else. 0 if not
    /// measured: in short runs, and when several runs share the process. Like `wall_s`, it differs between runs of the
    /// same seed.
    pub bytes_per_node: u64,
    /// Pairs of partner domains, by index into `domains`.
    pub partners: Vec<(u32, u32)>,
    /// Decided proposals, as counted by the node that knows the most.
    pub decided: u32,
    /// Faults by time; only the first ones if there are very many.
    pub faults: Vec<FaultMeasures>,
    /// The costs of misbehaviour, if the run had any and came to its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub misbehaviour: Option<crate::misbehaviour::Costs>,
}

/// A fault that struck.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FaultMeasures {
    /// Its kind, as a word for programs: `skew` for a skewed clock, and `slow` also for a narrow link.
    pub kind: &'static str,
    /// Its kind, as in scenarios.
    #[serde(skip)]
    pub name: &'static str,
    /// When it struck.
    pub at: Span,
    /// Its duration; zero if it had none.
    pub lasts: Span,
    /// The number of nodes concerned.
    pub nodes: u32,
    /// The name of the first of them.
    pub node: String,
}

/// Measures of a domain.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DomainMeasures {
    /// Its name.
    pub name: String,
    /// Its number of nodes.
    pub nodes: u32,
    /// Core-seconds that other domains used here.
    pub sold: f64,
    /// Core-seconds that this domain used elsewhere.
    pub bought: f64,
    /// Intents submitted here.
    pub intents: u64,
    /// Intents submitted here that ran.
    pub ran: u64,
}

/// Returns whether an intent that never ran for this reason counts as refused: no provider accepted it because of
/// capacity, price or location. With other reasons, it counts as failed.
pub const fn is_intent_refused(reason: Code) -> bool {
    match reason {
        Code::NotFound
        | Code::Unavailable
        | Code::BelowMinimum
        | Code::NotAStep
        | Code::TooLarge
        | Code::PriceTooLow
        | Code::CurrencyMismatch
        | Code::NotShared
        | Code::QuotaExceeded
        | Code::Storage
        | Code::Overloaded
        | Code::Evicted => true,
        Code::NotAMember
        | Code::Expired
        | Code::Closed
        | Code::KeyReused
        | Code::LoopDetected
        | Code::HopLimit
        | Code::Timeout
        | Code::ClockSkew
        | Code::UnsupportedVersion
        | Code::Malformed => false,
    }
}
