//! Keeps a node's small workloads together on its domain's lent machines, so that its large workloads still find room.
//!
//! Guests fill every gap on a lent machine. If small workloads just took whatever is free, they would end up on all
//! machines, and unlike guests they can't be preempted. A small workload therefore joins this node's oldest workload,
//! which will probably stay the longest, so that its machine is the last to become empty anyway.
//!
//! A *site* is a machine, as far as a buyer can tell machines apart.

use std::collections::BTreeMap;

use kernel::{NodeId, Quantity, Resources};
use manager_messages::Site;
use rear_proto::Flavour;

/// The need of one search, and the workloads that this node already has.
#[derive(Debug)]
pub(crate) struct Packing {
    need: Resources,
    me: NodeId,
    /// The sizes of this node's workloads that need more than the search does.
    larger: Vec<Resources>,
    /// For each machine, the position of its oldest workload in the list of all this node's workloads, oldest first.
    oldest: BTreeMap<Site, usize>,
}

/// How well a workload packs onto a machine. Less is better, and the fields are compared in their order. The default
/// value is for a machine where packing doesn't matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct PackingCost {
    /// Whether a large workload fits on the machine now, and wouldn't afterwards.
    fragments: bool,
    /// The position of the machine's oldest workload, or `usize::MAX` if it has none; `None` if packing doesn't matter.
    oldest: Option<usize>,
    /// The GPUs, cores and memory that the domain could still get on the machine afterwards.
    left: [u128; 3],
}

impl PackingCost {
    pub(crate) const fn matters(self) -> bool {
        self.oldest.is_some()
    }

    /// Returns whether it is better to preempt guests on this machine than to take free room on a machine that costs
    /// `free`.
    pub(crate) fn beats(self, free: Self) -> bool {
        let has_older_workload = self.matters() && self.oldest < free.oldest;
        !self.fragments && (free.fragments || has_older_workload)
    }
}

impl Packing {
    /// Prepares the choice for a search. `workloads` has the site and size of each workload of this node, oldest first.
    pub(crate) fn new(me: NodeId, need: Resources, workloads: impl Iterator<Item = (Site, Resources)>) -> Self {
        let mut packing = Self { need, me, larger: Vec::new(), oldest: BTreeMap::new() };
        for (position, (site, size)) in workloads.enumerate() {
            let size = Resources { storage: Quantity::ZERO, pods: Quantity::ZERO, ..size };
            if need.holds(&size).is_err() {
                packing.larger.push(size);
            }
            packing.oldest.entry(site).or_insert(position);
        }
        packing
    }

    /// Rates an offer of this domain. Packing only matters on a lent machine, and only if this node has large
    /// workloads.
    pub(crate) fn cost(&self, offer: &Flavour) -> PackingCost {
        let mut large = self.larger.iter().filter(|size| is_large(size, offer)).peekable();
        let is_lent = offer.lending.notice.is_some();
        if !is_lent || large.peek().is_none() {
            return PackingCost::default();
        }

        let room = offer.without_guests().available;
        let left = room.saturating_sub(&self.need);
        let site = if offer.owner == self.me { Site::Local } else { Site::Remote(offer.origin) };
        PackingCost {
            fragments: large.any(|size| room.holds(size).is_ok() && left.holds(size).is_err()),
            oldest: Some(self.oldest.get(&site).copied().unwrap_or(usize::MAX)),
            left: [left.gpu.nanos(), left.cpu.nanos(), left.memory.nanos()],
        }
    }
}

/// Returns whether a workload fits an offer only once, and so takes more than half of it.
fn is_large(size: &Resources, offer: &Flavour) -> bool {
    offer.base.checked_sub(size).is_ok_and(|rest| rest.holds(size).is_err())
}
