//! Keeps a node's small workloads together on its domain's lent machines, so that its large ones still find room.
//!
//! Guests fill every gap. Small workloads that just took whatever is free would end up on all machines, where nothing preempts them.
//! They join the oldest workload instead: it will probably stay the longest, so its machine is the last to become empty anyway.

use std::collections::BTreeMap;

use kernel::{NodeId, Quantity, Resources};
use manager_messages::Site;
use rear_proto::{Flavour, lending::LendingTerms};

/// The need of one search, and the workloads that this node already has.
#[derive(Debug)]
pub(crate) struct Packing {
    need: Resources,
    me: NodeId,
    /// The sizes of those that need more.
    larger: Vec<Resources>,
    /// For each machine, the position of its oldest workload among all of them.
    oldest: BTreeMap<Site, usize>,
}

/// How well a workload packs onto a machine; less is better. The default is for a machine where it doesn't matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct PackingCost {
    /// Whether a large workload fits there now, and wouldn't afterwards.
    fragments: bool,
    oldest: Option<usize>,
    /// The GPUs, cores and memory that the domain could still get there.
    left: [u128; 3],
}

impl PackingCost {
    pub(crate) const fn matters(self) -> bool {
        self.oldest.is_some()
    }

    /// Returns whether it is better to preempt guests here than to take free room on another machine.
    pub(crate) fn beats(self, free: Self) -> bool {
        !self.fragments && (free.fragments || self.matters() && self.oldest < free.oldest)
    }
}

impl Packing {
    /// Takes the workloads oldest first.
    pub(crate) fn new(me: NodeId, need: Resources, workloads: impl Iterator<Item = (Site, Resources)>) -> Self {
        let mut packing = Self { need, me, larger: Vec::new(), oldest: BTreeMap::new() };
        for (position, (site, size)) in workloads.enumerate() {
            let size = Resources { storage: Quantity::ZERO, pods: Quantity::ZERO, ..size };
            packing.larger.extend(need.holds(&size).is_err().then_some(size));
            packing.oldest.entry(site).or_insert(position);
        }
        packing
    }

    /// Rates an offer of this domain. A workload is large if it takes more than half of that offer.
    pub(crate) fn cost(&self, offer: &Flavour) -> PackingCost {
        let fits_once = |it: &&Resources| offer.base.checked_sub(it).is_ok_and(|rest| rest.holds(it).is_err());
        let mut large = self.larger.iter().filter(fits_once).peekable();
        if LendingTerms::read(&offer.properties).notice.is_none() || large.peek().is_none() {
            return PackingCost::default();
        }
        let room = offer.without_guests().available;
        let left = room.saturating_sub(&self.need);
        let site = if offer.owner == self.me { Site::Local } else { Site::Remote(offer.origin) };
        PackingCost {
            fragments: large.any(|it| room.holds(it).is_ok() && left.holds(it).is_err()),
            oldest: Some(self.oldest.get(&site).copied().unwrap_or(usize::MAX)),
            left: [left.gpu, left.cpu, left.memory].map(|it| it.nanos()),
        }
    }
}
