//! Available Resources: the capacity of this node's offers that is not allocated.
//!
//! ```text
//! available = base − (all that is allocated and not freed)      derived each time, never stored
//!
//! take ──► an allocation, and a new epoch: "the old flavour is deleted, the reduced one created"
//! free ──► no allocation, and a new epoch: the flavour is the same as without the allocation
//! ```
//! This module knows neither the purpose of an allocation nor when it ends.
//!
//! The fields of [`Capacity`] are its parts. A part may only read the parts that come before it, and gets them as
//! arguments. No part announces an offer, because an offer shows the state of all parts. `Capacity` itself announces
//! the offer after each change (`announcing.rs`, `granting.rs`, `reviewing.rs` and `usage.rs`).

mod allocations;
mod announcing;
mod batch_accounts;
mod engine;
mod granting;
mod offers;
mod queue;
mod reviewing;
mod shortfalls;
mod spare_cpu;
mod storage;
mod taker;
mod terms;
mod usage;

use kernel::{AllocationId, ClockCorrection, DomainKey, FlavourId, NodeId, Quantity, Rebase as _, Resources};
use rear_proto::Epoch;

use self::{
    allocations::Allocations, engine::Engine, queue::Queue, shortfalls::Shortfalls, spare_cpu::Burstable,
    storage::Storage, terms::Terms,
};
use crate::{
    allocation::{Allocation, RetentionTerms},
    config::Config,
    messages::Context,
};

#[cfg(test)]
pub(crate) use self::offers::OwnFlavour;
pub(crate) use self::{granting::report_step, offers::Offers, shortfalls::no_room, taker::Taker};
pub use self::{offers::configured_offers, queue::StandbyOrder, storage::Excess};

/// Own flavours and allocations.
#[derive(Debug)]
pub(crate) struct Capacity {
    allocations: Allocations,
    offers: Offers,
    engine: Engine,
    refuses_foreign_components: bool,
    terms: Terms,
    queue: Queue,
    storage: Storage,
    burstable: Burstable,
    shortfalls: Shortfalls,
    /// Whether the limits that the Virtual Fabric enforces may have changed since it was last told: the room for
    /// writing beyond a reservation, the storage budgets of partners, and the spare CPU.
    are_limits_stale: bool,
    /// The terms for keeping data that new allocations get.
    retention: RetentionTerms,
    last_demand: Option<kernel::Time>,
}

/// The account of an own flavour.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub flavour: FlavourId,
    /// The flavour's latest epoch.
    pub epoch: Epoch,
    /// The flavour's total capacity.
    pub base: Resources,
    /// Capacity that is allocated and not freed. It only exceeds `base` by up to `for_data`, or after the operator has
    /// reduced the offer.
    pub taken: Resources,
    /// The storage in `taken` that belongs to kept data, or to borrowers who have returned to their data.
    pub for_data: Quantity,
    /// Capacity that is available, including unused sales that a new order may displace.
    pub available: Resources,
    /// The part of `available` that is kept for standby orders.
    pub kept_room: Resources,
}

impl Capacity {
    pub(crate) fn new(me: NodeId, domain: DomainKey, config: &Config) -> Self {
        Self {
            allocations: Allocations::new(config),
            offers: Offers::new(me, domain, config),
            engine: Engine::new(config),
            refuses_foreign_components: config.refuses_foreign_components,
            terms: Terms::new(config),
            queue: Queue::default(),
            storage: Storage::new(config),
            burstable: Burstable::default(),
            shortfalls: Shortfalls::default(),
            are_limits_stale: false,
            last_demand: None,
            retention: RetentionTerms::of(config),
        }
    }

    pub(crate) fn allocations(&self) -> &Allocations {
        &self.allocations
    }

    pub(crate) fn allocation(&self, id: &AllocationId) -> Option<&Allocation> {
        self.allocations.get(id)
    }

    pub(crate) fn offers(&self) -> &Offers {
        &self.offers
    }

    pub(crate) const fn engine(&self) -> &Engine {
        &self.engine
    }

    pub(crate) const fn terms(&self) -> &Terms {
        &self.terms
    }

    pub(crate) fn queue(&self) -> &Queue {
        &self.queue
    }

    pub(crate) fn storage(&self) -> &Storage {
        &self.storage
    }

    pub(crate) fn books(&self) -> impl Iterator<Item = Account> {
        self.offers.all().filter(|(_, own)| !own.withdrawn).map(|(id, own)| {
            let base = self.offers.base(&own.offer);
            let available = base.saturating_sub(&self.allocations.used(id));
            Account {
                flavour: *id,
                epoch: own.epoch,
                base,
                taken: self.allocations.taken(id),
                for_data: self.allocations.for_data(id),
                available,
                kept_room: self.queue.kept_room(*id).min(&available),
            }
        })
    }

    /// Adjusts all stored times to the new clock.
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        self.terms.rebase_times(cx, set);
        self.queue.rebase(set);
        self.shortfalls.rebase(set);
        self.allocations.rebase_times(cx, set);
    }
}
