//! The capacity that a supernode and its partners have lent to each other, by month.

use std::{collections::BTreeMap, fmt};

use kernel::NodeId;
use rear_proto::price::{Currency, Money};
use serde::{Deserialize, Serialize};

/// A UTC month.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Month {
    /// The year.
    pub year: i16,
    /// The month in that year, from 1.
    pub number: i8,
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", self.year, self.number)
    }
}

/// Reserved capacity multiplied by time, in millionths of an hour, and its price.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hours {
    /// Cores.
    pub cores: u64,
    /// GiB of memory.
    pub gib: u64,
    /// GPUs.
    pub gpus: u64,
    /// The cost in each currency, unless it is zero.
    pub cost: BTreeMap<Currency, Money>,
}

impl Hours {
    /// Returns the smaller of each two figures.
    #[must_use]
    pub fn least(&self, other: &Self) -> Self {
        let cost =
            self.cost.iter().filter_map(|(currency, own)| Some((*currency, *other.cost.get(currency)?.min(own))));
        Self {
            cores: self.cores.min(other.cores),
            gib: self.gib.min(other.gib),
            gpus: self.gpus.min(other.gpus),
            cost: cost.collect(),
        }
    }
}

/// The use between two supernodes in one month, as one of them counts it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MonthlyUse {
    /// What it has lent to the other.
    pub lent: Hours,
    /// What it has borrowed from the other.
    pub borrowed: Hours,
}

/// A supernode's recent sums for its partners.
#[derive(Debug, Clone)]
pub struct PartnerUsage {
    /// The months that are covered, which end with the current one.
    pub months: std::ops::RangeInclusive<Month>,
    /// The sums up to now, by the partner's supernode. Months without any use are missing.
    pub sums: BTreeMap<(NodeId, Month), MonthlyUse>,
    /// Whether a contract with a partner is active, so that a sum is still growing.
    pub is_growing: bool,
}
