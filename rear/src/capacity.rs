//! Available Resources: how much of this node's offers (`offers.rs`) its allocations (`allocations.rs`) leave.
//!
//! ```text
//! available = base − (all that is allocated and not freed)      derived each time, never stored
//!
//! take ──► an allocation, and a new epoch: "the old flavour is deleted, the reduced one created"
//! free ──► no allocation, and a new epoch: the flavour is the same as without the allocation
//! ```
//! This module knows neither the purpose of an allocation nor when it ends. Allocations that yield (`unused.rs`) count as
//! available; `take` frees them if it needs their room.

mod admission;
mod allocations;
mod budgets;
mod colleagues;
mod devices;
mod engine;
mod guests;
mod offers;
#[path = "capacity/offers/own_flavour.rs"]
mod own_flavour;
mod shortfalls;
mod spare_cpu;
mod standby;
mod storage;
mod unused;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{
    AllocationId, DomainKey, FlavourId, Key, NodeId, Quantity, Resources,
    planted::{self, Bug},
};
use manager_messages::{Customer, Holder};
use rear_proto::{Epoch, burst::SpareCpu, flavour::Domain, gpu::Device, price::Rate, unused::UnusedSales};

pub(crate) use self::{allocations::report_step, own_flavour::OwnFlavour, shortfalls::no_room};
pub use self::{own_flavour::configured_offers, standby::StandbyOrder, storage::Excess};
use crate::{
    allocation::{Allocation, Promise, Status},
    config::Config,
    offer::Offer,
    preemption::sum,
};

/// Own flavours and allocations.
#[derive(Debug)]
pub(crate) struct Capacity {
    me: NodeId,
    pub(crate) domain: Domain,
    addresses: Vec<String>,
    /// Boxed, since a map allocates room for eleven entries at once, and most nodes have one flavour.
    own: BTreeMap<FlavourId, Box<OwnFlavour>>,
    allocations: BTreeMap<AllocationId, Allocation>,
    /// The allocations of each own flavour, whether it is still offered or not.
    parts: BTreeSet<(FlavourId, AllocationId)>,
    /// The allocations that are unused after their firm time; Contract names them again after a restart.
    unused: UnusedSales<FlavourId>,
    /// The allocations that may write beyond their storage; the Virtual Fabric names them again after a restart.
    writers: BTreeMap<AllocationId, storage::Writer>,
    /// The allocations in use whose partners have a storage limit.
    occupants: BTreeMap<AllocationId, budgets::Occupant>,
    /// The allocations with burstable containers, and what they were last told; the Virtual Fabric names them again after a restart.
    burstable: BTreeMap<AllocationId, Option<SpareCpu>>,
    /// Whether the room of writers, the budgets of occupants or the spare CPU may have changed since they were told.
    is_room_stale: bool,
    /// The part of an offer's storage that kept data may take, in per cent.
    kept_storage: u64,
    promise: Promise,
    /// The GPUs of this machine; `None` if offers are not checked against them.
    devices: Option<Vec<Device>>,
    /// Whether nothing is offered for now, not even to this node's own intents.
    draining: bool,
    engine: engine::Engine,
    pub(crate) guests: guests::Guests,
    standbys: standby::Standbys,
    turns: Vec<colleagues::Turn>,
    shortfalls: Vec<shortfalls::Shortfall>,
    /// Recently freed allocations, oldest first; only for display.
    released: VecDeque<Allocation>,
    released_shown: usize,
    /// The current epoch. Its count of changes covers all flavours, so that a flavour that returns has a newer epoch.
    epoch: Epoch,
}

/// The party that takes capacity.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Consumer<'a> {
    /// Another node: needs a price within its ceiling and, unless it only probes, a valid partition.
    Remote {
        buyer: NodeId,
        ceiling: Rate,
        is_probe: bool,
        workload: Option<Key>,
        name: AllocationId,
        customer: &'a Customer,
        domain: DomainKey,
        standby: Option<Key>,
        holder: Option<Holder>,
        /// The amounts by which the order exceeds its domain's quota.
        excess: Option<&'a Resources>,
    },
    /// This node: any amount that fits, without a price.
    Local { origin: Key },
}

impl Consumer<'_> {
    /// Returns its domain, unless it is an owner of this machine.
    const fn borrower(&self) -> Option<DomainKey> {
        match self {
            Self::Remote { customer: Customer::Partner(_) | Customer::Foreign, domain, .. } => Some(*domain),
            Self::Remote { customer: Customer::Domain, .. } | Self::Local { .. } => None,
        }
    }

    /// Returns the id under which room may be kept for it.
    const fn standby(&self) -> Option<Key> {
        match self {
            Self::Remote { standby, .. } => *standby,
            Self::Local { origin } => Some(*origin),
        }
    }
}

/// The account of an own flavour.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub flavour: FlavourId,
    /// Its latest epoch.
    pub epoch: Epoch,
    /// Its total capacity.
    pub base: Resources,
    /// Capacity that is allocated and not freed. Exceeds `base` only by `for_data`, or after the operator has reduced that.
    pub taken: Resources,
    /// The storage in it that belongs to kept data, or to owners who have returned to theirs.
    pub for_data: Quantity,
    /// Capacity that is available, with that of unused sales that yield.
    pub available: Resources,
    /// The part of `available` that is kept for standby orders.
    pub kept_room: Resources,
}

impl Capacity {
    pub(crate) fn new(me: NodeId, domain: Domain, config: &Config) -> Self {
        Self {
            me,
            domain,
            addresses: Vec::new(),
            own: BTreeMap::new(),
            allocations: BTreeMap::new(),
            parts: BTreeSet::new(),
            unused: UnusedSales::default(),
            writers: BTreeMap::new(),
            occupants: BTreeMap::new(),
            burstable: BTreeMap::new(),
            is_room_stale: false,
            promise: Promise::of(config),
            kept_storage: config.kept_storage.min(100),
            devices: config.gpus.clone(),
            draining: config.drained,
            guests: guests::Guests::new(config.lending.clone()),
            standbys: standby::Standbys::default(),
            turns: Vec::new(),
            shortfalls: Vec::new(),
            engine: engine::Engine { state: config.engine.clone(), is_full: false },
            released: VecDeque::new(),
            released_shown: config.released_shown,
            epoch: Epoch::default(),
        }
    }

    pub(crate) fn books(&self) -> impl Iterator<Item = Account> {
        self.own.iter().filter(|(_, own)| !own.withdrawn).map(|(id, own)| {
            let base = self.base(&own.offer);
            let available = self.available(id, &base);
            Account {
                flavour: *id,
                epoch: own.epoch,
                base,
                taken: self.taken(id),
                for_data: self.for_data(id),
                available,
                kept_room: sum(self
                    .standbys
                    .of(*id)
                    .chain(self.turns().filter(|it| it.flavour == *id))
                    .map(|it| it.part))
                .min(&available),
            }
        })
    }

    /// Returns the part of an offer that this machine can supply.
    fn base(&self, offer: &Offer) -> Resources {
        self.devices_for(offer).map_or(offer.base, |devices| offer.fitted(devices).base)
    }

    fn available(&self, id: &FlavourId, base: &Resources) -> Resources {
        base.saturating_sub(&self.used(id))
    }

    /// Returns the capacity of a flavour that no new order can have.
    fn used(&self, id: &FlavourId) -> Resources {
        let firm = self.taken(id).saturating_sub(&self.unused.yielding(id));
        Resources { storage: firm.storage.saturating_add(self.unreserved_of(id)), ..firm }
    }

    fn parts_of(&self, id: &FlavourId) -> impl Iterator<Item = &Allocation> {
        let all = (*id, AllocationId([0; 16]))..=(*id, AllocationId([0xff; 16]));
        self.parts.range(all).filter_map(|(_, allocation)| self.allocations.get(allocation))
    }

    /// Returns the capacity of a flavour that is allocated and not freed.
    fn taken(&self, id: &FlavourId) -> Resources {
        let parts = self.parts_of(id).filter(|part| part.status != Status::Kept || !planted::is(Bug::SellKept));
        parts.fold(Resources::default(), |sum, part| sum.saturating_add(&part.resources))
    }
}
