//! Scenarios, read from TOML: the nodes of a world, the load, the faults, and the conditions at the end.
//!
//! The first comment line of a file describes the scenario. Everything but `[[domains]]` is optional. The same scenario
//! runs at three levels: in the deterministic simulator, on the real network stack in virtual time, and with real
//! processes.

use kernel::Span;
use rear_proto::price::Margin;
use serde::Deserialize;

mod between;
mod check;
mod fault_table;
mod faults;
mod invalid;
mod load;
mod misbehaviour;
mod names;
mod options;
mod read;

pub use between::{Draw, Range};
pub use check::{MAX_DOMAINS, MAX_INTENTS, MAX_LENGTH, MAX_NODES, MAX_RATE, MAX_STRUCK};
pub use faults::{Fault, FaultKind, FaultTarget, Schedule};
pub(crate) use invalid::hint;
pub use load::{Load, Pattern, Placement, Program, TaskLoad};
pub use misbehaviour::{Misbehaviour, MisbehaviourKind};
pub use options::{LendingSpec, Periods, PoolSpec, ReplaySpec};
pub use read::ScenarioError;

pub(crate) use names::{DomainName, ROLES, node_suffix};

/// A scenario.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Scenario {
    /// Its name, from the file name.
    #[serde(skip)]
    pub name: String,
    /// Its description in one sentence: the file's first comment line.
    #[serde(skip)]
    pub about: String,
    /// The time during which intents arrive and faults strike.
    pub length: Span,
    /// The time after which nothing may be reserved or running, once all faults have ended and all intents were
    /// deleted.
    #[serde(default = "default_quiet")]
    pub quiet: Span,
    /// The signature scheme.
    #[serde(default)]
    pub signing: Signing,
    /// Whether messages are encoded.
    #[serde(default)]
    pub wire: Wire,
    /// Settings for all nodes; domains add theirs.
    #[serde(default)]
    pub settings: agent::Config,
    /// The domains; one entry can stand for several.
    pub domains: Vec<DomainSpec>,
    /// The pairs of partner domains.
    #[serde(default)]
    pub partners: Partners,
    /// The links between nodes.
    #[serde(default)]
    pub links: Links,
    /// The disks of all nodes.
    #[serde(default)]
    pub disks: Disks,
    /// The load; all entries apply at the same time.
    #[serde(default)]
    pub load: Vec<Load>,
    /// The faults.
    #[serde(default, deserialize_with = "skip_faults")]
    pub faults: Vec<Fault>,
    /// The nodes that misbehave.
    #[serde(default)]
    pub misbehaviour: Vec<Misbehaviour>,
    /// Conditions for the end of the run, in addition to the invariants.
    #[serde(default)]
    pub hold: Conditions,
    /// How owners lend their machines. A machine follows the first entry that names it.
    #[serde(default)]
    pub lending: Vec<LendingSpec>,
    /// The pool that the domains form.
    pub pool: Option<PoolSpec>,
    /// The job trace to replay.
    pub replay: Option<ReplaySpec>,
}

impl Scenario {
    /// Returns whether the scenario has `[[lending]]`, `[pool]` or `[replay]`, which only the deterministic simulator
    /// supports.
    pub const fn needs_simulator(&self) -> bool {
        !self.lending.is_empty() || self.pool.is_some() || self.replay.is_some()
    }
}

/// Skips the faults: [`Scenario::read`] parses them afterwards, when it knows the rest of the scenario.
fn skip_faults<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Fault>, D::Error> {
    serde::de::IgnoredAny::deserialize(deserializer).map(|_| Vec::new())
}

const fn default_quiet() -> Span {
    Span::secs(180)
}

/// The signature scheme of the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Signing {
    /// Ed25519 up to 64 nodes, checksums above.
    #[default]
    Auto,
    /// Ed25519, as in daemons.
    Ed25519,
    /// A checksum, which anyone could forge; for large worlds, where no simulated node does.
    Cheap,
}

/// Whether messages are encoded in transit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Wire {
    /// As bytes up to 64 nodes, as values above.
    #[default]
    Auto,
    /// Each message is encoded, then decoded and validated by the receiver, as in a daemon.
    Bytes,
    /// Each message is passed on as a value; its encoded size is counted all the same.
    Values,
}

/// A domain, or several of the same kind.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct DomainSpec {
    /// Its name; if there are several, `-1`, `-2` and so on are appended.
    pub name: String,
    /// The number of domains of this kind.
    #[serde(default = "one")]
    pub count: u32,
    /// Supernodes of each; the first one is the issuer.
    #[serde(default = "one")]
    pub supernodes: u32,
    /// Catalogues of each.
    #[serde(default)]
    pub catalogues: u32,
    /// Ordinary nodes of each.
    pub nodes: u32,
    /// The share of ordinary nodes that offer capacity, from 0 to 1.
    #[serde(default = "whole")]
    pub offering: f64,
    /// The share of ordinary nodes that can only dial out, from 0 to 1.
    #[serde(default)]
    pub dial_out: f64,
    /// Processors of an offering node.
    #[serde(default = "default_cpu")]
    pub cpu: Range<kernel::Quantity>,
    /// Memory of an offering node.
    #[serde(default = "default_memory")]
    pub memory: Range<kernel::Quantity>,
    /// GPUs of an offering node.
    #[serde(default)]
    pub gpus: u16,
    /// The price of a whole node for an hour, in millionths of a euro.
    #[serde(default = "default_price")]
    pub price: Range<u64>,
    /// Whether the supernodes show partners the domain's own offers.
    #[serde(default = "yes")]
    pub exposes: bool,
    /// Whether the supernodes show partners the offers of other partners.
    #[serde(default)]
    pub resells: bool,
    /// The margin that the supernodes add to prices for partners.
    #[serde(default)]
    pub margin: Margin,
}

const fn one() -> u32 {
    1
}
const fn whole() -> f64 {
    1.0
}
pub(crate) const fn yes() -> bool {
    true
}
fn default_cpu() -> Range<kernel::Quantity> {
    Range::just(kernel::Quantity::units(4))
}
fn default_memory() -> Range<kernel::Quantity> {
    Range::just(kernel::Quantity::units(8 << 30))
}
const fn default_price() -> Range<u64> {
    Range { least: 200_000, most: 600_000 }
}

/// The pairs of partner domains; each pair is partners in both directions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Partners {
    /// No partners.
    #[default]
    None,
    /// All domains are partners of each other.
    All,
    /// Each domain is a partner of the next one, and the last of the first.
    Ring,
    /// Each domain gets this number of partners, drawn at random.
    Drawn(u32),
    /// Exactly these pairs.
    Pairs(Vec<(String, String)>),
}

/// The links between nodes.
#[derive(Debug, Clone, Copy, PartialEq, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct Links {
    /// Links between nodes of the same domain.
    pub inside: LinkSpec,
    /// Links between nodes of different domains.
    pub between: LinkSpec,
}

impl Links {
    /// Returns the properties that a link keeps when a fault changes others, in a scenario with this many domains.
    pub(crate) const fn usual(&self, domains: u64) -> LinkSpec {
        if domains > 1 { self.between } else { self.inside }
    }
}

/// The properties of a link.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct LinkSpec {
    /// One-way latency, without the time for the message's bytes.
    pub latency: Range<Span>,
    /// Lost messages per thousand; neither side is told.
    pub lost: u64,
    /// Duplicated messages per thousand.
    pub twice: u64,
    /// Delayed messages per thousand: they take up to ten times as long, so that later ones overtake them.
    pub late: u64,
    /// Bits per second that a node can send; 0 for no limit.
    pub bandwidth: u64,
}

impl Default for LinkSpec {
    fn default() -> Self {
        let latency = Range { least: Span::millis(1), most: Span::millis(5) };
        Self { latency, lost: 0, twice: 0, late: 0, bandwidth: 0 }
    }
}

/// The properties of disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct Disks {
    /// Duration of a sync.
    pub sync: Range<Span>,
}

impl Default for Disks {
    fn default() -> Self {
        Self { sync: Range { least: Span::millis(1), most: Span::millis(4) } }
    }
}

/// Conditions for the end of the run, in addition to the invariants.
#[derive(Debug, Clone, Copy, PartialEq, Default, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct Conditions {
    /// The least share of intents that must have run, from 0 to 1.
    pub running: f64,
    /// The time within which 95 % of the intents that ran must have started; none for no limit.
    pub within: Option<Span>,
    /// The longest time that an intent may take to reach a stated state (running, refused, or failed with a reason); by
    /// default the sum of the deadlines in its settings.
    pub stated_within: Option<Span>,
    /// The least number of proposals that must be decided.
    pub decided: u32,
}

#[cfg(test)]
mod tests;
