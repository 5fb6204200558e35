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

/// The costs of all misbehaviour in a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Costs {
    /// The nodes that misbehaved.
    pub nodes: Vec<NodeCosts>,
    /// Intents of honest nodes that ran in the run without misbehaviour.
    pub compared: u64,
    /// Those of them that took over a second longer, or never ran.
    pub delayed: u64,
    /// The delayed ones that arrived in the second half of the run, when the misbehaviour was known.
    pub delayed_late: u64,
    /// The longest of these delays.
    pub longest_delay: Span,
    /// The longest delay that the scenario allows.
    pub bound: Span,
}

/// The things that honest nodes kept for one misbehaving node, and their opinion of it. Counts are the highest at any one of them.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeCosts {
    /// Its name.
    pub node: String,
    /// Its kinds of misbehaviour.
    pub kinds: Vec<&'static str>,
    /// Its offers in an index.
    pub offers: usize,
    /// Its holds and unused contracts.
    pub unused: usize,
    /// The mean share of the honest nodes' processors that these took without a relay, from 0 to 1.
    pub unused_share: f64,
    /// Rows that name it, at the end.
    pub rows: usize,
    /// Its lowest rating, from 0 to 1; an unknown node has a half.
    pub rating: Option<f64>,
    /// The number of honest nodes that tried an offer of it last at some time.
    pub tried_last_by: usize,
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
    pub misbehaviour: Option<Costs>,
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
