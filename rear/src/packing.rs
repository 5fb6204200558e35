//! Keeps a node's small workloads together on its domain's lent machines, so that its large ones still find room.
//!
//! Guests fill every gap. Small workloads that just took whatever is free would end up on all machines, where nothing preempts them.

use kernel::{Quantity, Resources};
use rear_proto::{Flavour, lending::LendingTerms};

/// The need of one search, and the sizes of this node's larger workloads.
#[derive(Debug)]
pub(crate) struct Packing {
    need: Resources,
    larger: Vec<Resources>,
}

/// How well a workload packs onto a machine; less is better. The default is for a machine where it doesn't matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct PackingCost {
    /// Whether a large workload fits there now, and wouldn't afterwards.
    pub(crate) fragments: bool,
    /// The GPUs, cores and memory that the domain could still get there.
    left: [u128; 3],
}

impl Packing {
    pub(crate) fn new(need: Resources, workloads: impl Iterator<Item = Resources>) -> Self {
        let sizes = workloads.map(|it| Resources { storage: Quantity::ZERO, pods: Quantity::ZERO, ..it });
        Self { need, larger: sizes.filter(|it| need.holds(it).is_err()).collect() }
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
        PackingCost {
            fragments: large.any(|it| room.holds(it).is_ok() && left.holds(it).is_err()),
            left: [left.gpu, left.cpu, left.memory].map(|it| it.nanos()),
        }
    }
}
