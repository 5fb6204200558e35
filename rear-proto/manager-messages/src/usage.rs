//! The capacity that a supernode and its partners have lent to each other, by month.

use std::collections::BTreeMap;

use kernel::NodeId;
use rear_proto::usage::{Month, MonthlyUse};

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
