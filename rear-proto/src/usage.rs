//! The monthly sums of usage that the supernodes of partners sign for each other.

use std::{collections::BTreeMap, fmt};

use kernel::{DomainKey, NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::{
    limits::MAX_SMALL_VALUE,
    price::{Currency, Money},
    signed::Signable,
};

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

/// The sums of one supernode for one month.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageStatement {
    /// The month that the sums cover.
    pub month: Month,
    /// When the sums were taken and signed.
    pub at: Time,
    /// The signer's domain, and the signer.
    pub by: (DomainKey, NodeId),
    /// The partner, and its supernode.
    pub with: (DomainKey, NodeId),
    /// The sums.
    pub used: MonthlyUse,
}

impl Signable for UsageStatement {
    const TAG: &'static str = "tombolo usage 1";
    const MAX_BYTES: usize = MAX_SMALL_VALUE;
}
