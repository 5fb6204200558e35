//! Misbehaviour, as a scenario describes it.

use kernel::Span;
use serde::Deserialize;

use super::{FaultTarget, Range};

/// The misbehaviour of some nodes. It lasts for the whole length of the scenario.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Misbehaviour {
    /// The nodes.
    #[serde(deserialize_with = "target")]
    pub who: FaultTarget,
    /// Its kind.
    pub kind: MisbehaviourKind,
    /// The number of further offers of each node, which undercut all others; by default one if the kind needs buyers.
    pub offers: Option<u32>,
    /// The time by which a message or its copy is late.
    #[serde(default = "default_late")]
    pub late: Range<Span>,
    /// The time by which it may delay an intent of an honest node.
    #[serde(default = "default_costs")]
    pub costs: Span,
}

/// A kind of misbehaviour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MisbehaviourKind {
    /// Offers capacity, and refuses each order for it.
    Oversell,
    /// Signs contracts, and never responds in their channels.
    Renege,
    /// Signs contracts, accepts workloads, and never starts them.
    Stall,
    /// Sends each request several times.
    Repeat,
    /// Collects messages, and sends the last one first.
    Reorder,
    /// Sends each message late.
    Delay,
    /// Fills each message and offer up to its limits.
    Pad,
    /// Holds all capacity that it finds, and neither buys nor releases it.
    Hoard,
    /// Places standby orders, and neither repeats nor withdraws them, so that room is kept in vain.
    Abandon,
}

impl MisbehaviourKind {
    /// Returns its name, as in scenarios.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Oversell => "oversell",
            Self::Renege => "renege",
            Self::Stall => "stall",
            Self::Repeat => "repeat",
            Self::Reorder => "reorder",
            Self::Delay => "delay",
            Self::Pad => "pad",
            Self::Hoard => "hoard",
            Self::Abandon => "abandon",
        }
    }

    /// Returns whether no workload ever runs on the offers of such a node.
    pub const fn cheats_buyers(self) -> bool {
        match self {
            Self::Oversell | Self::Renege | Self::Stall => true,
            Self::Repeat | Self::Reorder | Self::Delay | Self::Pad | Self::Hoard | Self::Abandon => false,
        }
    }
}

pub(super) fn target<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<FaultTarget, D::Error> {
    String::deserialize(deserializer).map(|text| FaultTarget::read(&text))
}

/// Around the timeouts of queries and orders, so that some messages miss them.
const fn default_late() -> Range<Span> {
    Range { least: Span::ZERO, most: Span::secs(4) }
}

/// Enough for the usual timeouts of an order and a peering, several times.
const fn default_costs() -> Span {
    Span::secs(60)
}
