//! Available Resources: own flavours and allocations, with the only functions that take and free capacity.
//!
//! ```text
//! available = base − (all that is allocated and not freed)      derived each time, never stored
//!
//! take ──► an allocation, and a new epoch: "the old flavour is deleted, the reduced one created"
//! free ──► no allocation, and a new epoch: the flavour is the same as without the allocation
//! ```
//! This module knows neither the purpose of an allocation nor when it ends. Allocations that yield (`unused.rs`) count as
//! available; `take` frees them if it needs their room.

mod devices;
mod engine;
mod storage;
mod unused;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{
    AllocationId, ClockCorrection, FlavourId, Key, NodeId, Quantity, Resources,
    planted::{self, Bug},
};
use manager_messages::{Customer, ToContract, ToDiscovery};
use rear_proto::{
    Code, Epoch, Flavour, RecordError, Refusal, Row, Table, Trace,
    flavour::{Domain, Party},
    gpu::{self, Device},
    partition,
    price::{Money, Rate},
    record::decode,
    story::Action,
    unused::UnusedSales,
    wire::codec,
};
use serde::{Deserialize, Serialize};

pub use self::storage::Excess;
use crate::{
    allocation::{Allocation, Custody, KeptData, Promise, Role, Status},
    config::Config,
    messages::{Context, Effect},
    offer::{Access, Offer},
};

/// Own flavours and allocations.
#[derive(Debug)]
pub(crate) struct Capacity {
    me: NodeId,
    domain: Domain,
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
    /// Whether the room of writers may have changed since they were told.
    is_room_stale: bool,
    /// The part of an offer's storage that kept data may take, in per cent.
    kept_storage: u64,
    promise: Promise,
    /// The GPUs of this machine; `None` if offers are not checked against them.
    devices: Option<Vec<Device>>,
    /// Whether nothing is offered for now, not even to this node's own intents.
    draining: bool,
    engine: engine::Engine,
    /// Recently freed allocations, oldest first; only for display.
    released: VecDeque<Allocation>,
    released_shown: usize,
    /// The current epoch. Its count of changes covers all flavours, so that a flavour that returns has a newer epoch.
    epoch: Epoch,
}

/// An own flavour.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "StoredFlavour", from = "StoredFlavour")]
pub(crate) struct OwnFlavour {
    pub(crate) offer: Offer,
    /// Offered by the operator, not by the configuration.
    pub(crate) by_hand: bool,
    /// Withdrawn by the operator until it is offered again, even if the configuration offers it.
    pub(crate) withdrawn: bool,
    /// Epoch of the last change since the start; not stored.
    pub(crate) epoch: Epoch,
}

/// The stored form of an own flavour.
#[derive(Serialize, Deserialize)]
struct StoredFlavour {
    offer: Offer,
    by_hand: bool,
    withdrawn: bool,
    /// Added in version 2.
    access: Option<Access>,
    /// Added in version 3.
    gpu_price: Option<Money>,
}

impl From<OwnFlavour> for StoredFlavour {
    fn from(own: OwnFlavour) -> Self {
        let OwnFlavour { mut offer, by_hand, withdrawn, epoch: _ } = own;
        let (access, gpu_price) = (offer.access.take(), offer.gpu_price.take());
        Self { offer, by_hand, withdrawn, access, gpu_price }
    }
}

impl From<StoredFlavour> for OwnFlavour {
    fn from(stored: StoredFlavour) -> Self {
        let StoredFlavour { offer, by_hand, withdrawn, access, gpu_price } = stored;
        Self { offer: Offer { access, gpu_price, ..offer }, by_hand, withdrawn, epoch: Epoch::default() }
    }
}

impl rear_proto::Record for OwnFlavour {
    const VERSION: u16 = 3;

    fn migrate(version: u16, bytes: &[u8]) -> Result<Self, String> {
        let lacking = match version {
            1 => codec::encode(&(None::<Access>, None::<Money>)),
            2 => codec::encode(&None::<Money>),
            _ => return Err(format!("unknown version {version}")),
        };
        codec::decode(&[bytes, &lacking].concat()).map_err(|error| error.to_string())
    }
}

/// Returns the configured offers among the rows of table `flavours`.
///
/// # Errors
/// When a row can't be read.
pub fn configured_offers<'a>(rows: impl IntoIterator<Item = &'a [u8]>) -> Result<Vec<Offer>, RecordError> {
    let own = rows.into_iter().map(|row| decode::<OwnFlavour>(Table::Flavours, row));
    own.filter_map(|own| own.map(|own| (!own.by_hand).then_some(own.offer)).transpose()).collect()
}

/// The party that takes capacity.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Consumer<'a> {
    /// Another node: needs a valid partition and a price within its ceiling.
    Remote { buyer: NodeId, ceiling: Rate, name: AllocationId, customer: &'a Customer },
    /// This node: any amount that fits, without a price.
    Local { origin: Key },
}

/// A grant of capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) price: Rate,
    pub(crate) epoch: Epoch,
    /// Whether it had been granted before.
    pub(crate) repeated: bool,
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
            is_room_stale: false,
            promise: Promise::of(config),
            kept_storage: config.kept_storage.min(100),
            devices: config.gpus.clone(),
            draining: false,
            engine: engine::Engine { state: config.engine.clone(), is_full: false },
            released: VecDeque::new(),
            released_shown: config.released_shown,
            epoch: Epoch::default(),
        }
    }

    // -- queries ----------------------------------------------------------------------------------------

    /// Returns the current state of an own flavour, if it is offered.
    pub(crate) fn flavour(&self, id: &FlavourId) -> Option<Flavour> {
        let flavour = self.unpaused(id)?;
        match self.pause_of(id) {
            Some(pause) => self.paused(flavour, pause),
            None => Some(flavour),
        }
    }

    /// Returns the same as if the container engine had no problem.
    fn unpaused(&self, id: &FlavourId) -> Option<Flavour> {
        let own = self.own.get(id).filter(|own| !own.withdrawn && !self.draining)?;
        let Some(devices) = self.devices_for(&own.offer) else {
            return Some(self.as_flavour(id, &own.offer, own.epoch));
        };
        let mut flavour = self.as_flavour(id, &own.offer.fitted(devices), own.epoch);
        let free = self.free_devices(&own.offer, |it| self.unused.yields(&it.id, id)).unwrap_or_default().len();
        flavour.available.gpu = flavour.available.gpu.min(Quantity::units(free as u64));
        // Without the GPUs that the machine lacks, nothing may be left to buy.
        let least = flavour.policies.partitionable.map(|rule| rule.min).unwrap_or_default();
        (!flavour.base.is_zero() && flavour.base.holds(&least).is_ok()).then_some(flavour)
    }

    /// Returns an offer in the form for other nodes.
    fn as_flavour(&self, id: &FlavourId, offer: &Offer, epoch: Epoch) -> Flavour {
        let mut flavour = Flavour {
            id: *id,
            epoch,
            owner: self.me,
            domain: self.domain.clone(),
            provider: Party { node: self.me, addresses: self.addresses.clone() },
            kind: offer.kind.clone(),
            base: offer.base,
            available: self.available(id, &offer.base),
            properties: offer.properties.clone(),
            policies: offer.policies.clone(),
            price: offer.price.clone(),
            location: offer.location.clone(),
            origin: origin(id),
            expires_in: offer.expires_in,
        };
        if let Some(each) = offer.gpu_price {
            gpu::add_price(&mut flavour, each);
        }
        flavour
    }

    /// Checks an offer against the limits of other nodes, which reject a whole response for one invalid flavour.
    pub(crate) fn check_for_others(&self, offer: &Offer) -> Result<(), Refusal> {
        let shown = self.devices_for(offer).map(|devices| offer.fitted(devices)).filter(|it| it.base == offer.base);
        let mut flavour = self.as_flavour(&offer.flavour(&self.me), shown.as_ref().unwrap_or(offer), Epoch::default());
        // The domain is checked elsewhere, and may be unknown yet.
        flavour.domain.name.clone_from(&offer.name);
        flavour.validate()
    }

    pub(crate) fn flavours(&self) -> impl Iterator<Item = Flavour> {
        self.own.keys().filter_map(|id| self.flavour(id))
    }

    /// Returns whether an offer is for this node's own capacity, whichever node shows it.
    pub(crate) fn is_own(&self, flavour: &Flavour) -> bool {
        let own = |node: &NodeId| *node == self.me;
        own(&flavour.provider.node) || own(&flavour.owner) || self.own.keys().any(|id| origin(id) == flavour.origin)
    }

    /// Returns whether the seller owns the capacity itself, as far as this node can tell: offers of other domains
    /// always come through a supernode.
    pub(crate) fn is_direct(&self, flavour: &Flavour) -> bool {
        flavour.provider.node == flavour.owner && self.is_of_domain(flavour)
    }

    pub(crate) fn is_of_domain(&self, flavour: &Flavour) -> bool {
        flavour.domain.key == self.domain.key
    }

    pub(crate) fn own(&self, id: &FlavourId) -> Option<&OwnFlavour> {
        self.own.get(id).map(Box::as_ref)
    }

    pub(crate) fn books(&self) -> impl Iterator<Item = Account> {
        self.own.iter().filter(|(_, own)| !own.withdrawn).map(|(id, own)| {
            let base = self.base(&own.offer);
            Account {
                flavour: *id,
                epoch: own.epoch,
                base,
                taken: self.taken(id),
                for_data: self.for_data(id),
                available: self.available(id, &base),
            }
        })
    }

    /// Returns the allocations, recently freed ones last.
    pub(crate) fn allocations(&self) -> impl Iterator<Item = &Allocation> {
        // A customer that returns to its data gets the same id again.
        self.allocations.values().chain(self.released.iter().filter(|it| !self.allocations.contains_key(&it.id)))
    }

    pub(crate) fn live_allocations(&self) -> impl Iterator<Item = &Allocation> {
        self.allocations.values()
    }

    pub(crate) fn allocation(&self, id: &AllocationId) -> Option<&Allocation> {
        self.allocations.get(id)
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

    // -- capacity ---------------------------------------------------------------------------------------

    /// Takes a partition of an own flavour; nothing else takes its capacity. Repeating a granted request returns the
    /// same grant and changes nothing. The consumer may have seen an older epoch; only the available capacity matters.
    ///
    /// # Errors
    /// `NotFound`; for other nodes also `BelowMinimum`, `NotAStep`, `TooLarge`, `PriceTooLow` and `CurrencyMismatch`;
    /// `Unavailable`; `QuotaExceeded`; `Closed` or `KeyReused` if the id was used before.
    pub(crate) fn take(
        &mut self,
        cx: &mut Context<'_>,
        id: AllocationId,
        flavour: FlavourId,
        part: Resources,
        consumer: Consumer<'_>,
        trace: Trace,
    ) -> Result<Grant, Refusal> {
        let kept = match self.allocations.get(&id) {
            Some(old) if old.status == Status::Kept => Some(old.clone()),
            Some(old) => return repeated_grant(old, flavour, &part, consumer),
            None => None,
        };
        if kept.is_none() {
            self.check_engine(&flavour, &part)?;
        }
        let offered = self
            .unpaused(&flavour)
            .ok_or_else(|| Refusal::new(Code::NotFound, format!("flavour {flavour} is not offered here")))?;
        // An empty partition runs nothing, but lets an owner delete its data while all capacity is sold.
        if matches!(consumer, Consumer::Remote { .. }) && !(kept.is_some() && part.is_zero()) {
            partition::check(&offered, &part)?;
        }
        let price = price_for(&offered, &part, consumer)?;
        let storage = self.storage_for(&offered, part.storage, consumer, kept.as_ref())?;
        let available = Resources { storage, ..offered.available };
        if let Err(shortage) = available.holds(&part)
            && !planted::is(Bug::SkipHoldCheck)
        {
            return Err(Refusal::new(Code::Unavailable, format!("flavour {flavour}: {shortage}")));
        }
        self.displace(cx, flavour, &available, &part, consumer)?;
        let epoch = self.next_epoch();
        let (role, status) = match consumer {
            Consumer::Remote { buyer, .. } => (Role::Node { flavour, buyer, price, granted: epoch }, Status::Inactive),
            Consumer::Local { origin } => (Role::Local { flavour, origin }, Status::Active),
        };
        let (name, customer) = match consumer {
            Consumer::Remote { name, customer, .. } => (Some(name), Some(customer.clone())),
            Consumer::Local { .. } => (None, Some(Customer::Domain)),
        };
        let before =
            kept.as_ref().map(|it| Custody { assured: it.custody.assured.max(part.storage), ..it.custody.clone() });
        let custody = Custody { name, customer, ..before.unwrap_or_default() };
        cx.emit_all(name.map(|name| Effect::Contract(ToContract::DataAt { name, allocation: Some(id) })));
        if matches!(consumer, Consumer::Remote { .. }) {
            report_step(cx, trace, Action::FlavourReduced);
        }
        let earlier = kept.as_ref().and_then(|kept| kept.role.flavour()).filter(|earlier| *earlier != flavour);
        if let Some(earlier) = earlier {
            self.parts.remove(&(earlier, id));
        }
        // The data keeps its time until its user is certainly back.
        let kept = kept.and_then(|kept| kept.kept).filter(|_| status == Status::Inactive);
        let devices = self.choose_devices(&flavour, part.gpu);
        let has_devices = !devices.is_empty();
        let mut allocation = Allocation { id, role, status, contract: None, resources: part, kept, devices, custody };
        allocation.promise(self.promise);
        self.put(cx, allocation);
        if let Some(earlier) = earlier {
            self.changed(cx, earlier);
        }
        self.announce(cx, flavour, epoch);
        if has_devices {
            self.announce_gpus(cx, Some(flavour));
        }
        Ok(Grant { price, epoch, repeated: false })
    }

    /// Frees an allocation of any type; returns `None` if there is no such allocation.
    pub(crate) fn free(&mut self, cx: &mut Context<'_>, id: &AllocationId) -> Option<Allocation> {
        let mut freed = self.allocations.remove(id)?;
        self.unused.remove(id);
        self.writers.remove(id);
        cx.emit_all(freed.custody.name.map(|name| Effect::Contract(ToContract::DataAt { name, allocation: None })));
        cx.emit(Effect::Keep(Row::drop(Table::Allocations, id.as_bytes())));
        if let Some(flavour) = freed.role.flavour() {
            self.parts.remove(&(flavour, *id));
            self.changed(cx, flavour);
        }
        if !std::mem::take(&mut freed.devices).is_empty() {
            self.announce_gpus(cx, freed.role.flavour());
        }
        freed.status = Status::Released;
        self.released.retain(|earlier| earlier.id != freed.id);
        self.released.push_back(freed.clone());
        while self.released.len() > self.released_shown {
            self.released.pop_front();
        }
        Some(freed)
    }

    /// Reduces an allocation to the storage that its data takes.
    pub(crate) fn keep(&mut self, cx: &mut Context<'_>, id: &AllocationId, kept: KeptData) {
        let Some(allocation) = self.allocations.get(id).cloned() else { return };
        self.writers.remove(id);
        let (flavour, storage) = (allocation.role.flavour(), Quantity::bytes(kept.bytes));
        let assured = allocation.custody.assured.max(allocation.resources.storage);
        let custody = Custody { assured, ..allocation.custody };
        let resources = Resources { storage, ..Resources::default() };
        let (status, kept) = (Status::Kept, Some(kept));
        let had_devices = !allocation.devices.is_empty();
        self.put(
            cx,
            Allocation { status, contract: None, resources, kept, devices: Vec::new(), custody, ..allocation },
        );
        if had_devices {
            self.announce_gpus(cx, flavour);
        }
        if let Some(flavour) = flavour {
            self.changed(cx, flavour);
        }
    }

    /// Adjusts all stored times to the new clock.
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        for (id, allocation) in &mut self.allocations {
            if set.rebase_changes(allocation) {
                cx.emit(Effect::Keep(Row::put(Table::Allocations, id.as_bytes(), allocation)));
            }
        }
    }

    /// Stores a new or changed allocation. New ones that take capacity here are created by `take` alone.
    pub(crate) fn put(&mut self, cx: &mut Context<'_>, allocation: Allocation) {
        cx.emit(Effect::Keep(Row::put(Table::Allocations, allocation.id.as_bytes(), &allocation)));
        self.restore_allocation(allocation);
    }

    /// Changes an allocation, and stores it if that makes a difference.
    pub(crate) fn update(&mut self, cx: &mut Context<'_>, id: &AllocationId, change: impl FnOnce(&mut Allocation)) {
        let Some(before) = self.allocations.get(id) else { return };
        let mut allocation = before.clone();
        change(&mut allocation);
        if allocation != *before {
            self.put(cx, allocation);
        }
    }

    /// Sets an allocation's status without storing it: after a restart no allocation is active.
    pub(crate) fn set_status(&mut self, id: &AllocationId, status: Status) {
        if let Some(allocation) = self.allocations.get_mut(id) {
            allocation.status = status;
        }
    }

    // -- flavours ---------------------------------------------------------------------------------------

    /// Offers a flavour, or changes its offer. Allocated capacity stays allocated.
    pub(crate) fn offer(&mut self, cx: &mut Context<'_>, offer: Offer, by_hand: bool) -> FlavourId {
        let id = offer.flavour(&self.me);
        let own = Box::new(OwnFlavour { offer, by_hand, withdrawn: false, epoch: Epoch::default() });
        let same = |old: &OwnFlavour| old.offer == own.offer && old.by_hand == by_hand && !old.withdrawn;
        if self.own.get(&id).is_some_and(|old| same(old)) {
            return id;
        }
        cx.emit(Effect::Keep(Row::put(Table::Flavours, id.as_bytes(), &*own)));
        self.own.insert(id, own);
        self.changed(cx, id);
        id
    }

    /// Withdraws a flavour. A configured one is stored as withdrawn.
    pub(crate) fn withdraw(&mut self, cx: &mut Context<'_>, id: &FlavourId) -> bool {
        let Some(own) = self.own.get_mut(id).filter(|own| !own.withdrawn) else { return false };
        if own.by_hand {
            self.forget(cx, id);
        } else {
            own.withdrawn = true;
            cx.emit(Effect::Keep(Row::put(Table::Flavours, id.as_bytes(), &**own)));
            cx.emit(Effect::Discovery(ToDiscovery::OwnGone(*id)));
        }
        true
    }

    /// Removes a flavour that is no longer offered.
    pub(crate) fn forget(&mut self, cx: &mut Context<'_>, id: &FlavourId) {
        if self.own.remove(id).is_some() {
            cx.emit(Effect::Keep(Row::drop(Table::Flavours, id.as_bytes())));
            cx.emit(Effect::Discovery(ToDiscovery::OwnGone(*id)));
        }
    }

    /// Offers nothing from now on, or everything again.
    pub(crate) fn drain(&mut self, cx: &mut Context<'_>, on: bool) {
        if std::mem::replace(&mut self.draining, on) == on {
            return;
        }
        if on {
            let offered = self.own.iter().filter(|(_, own)| !own.withdrawn);
            cx.emit_all(offered.map(|(id, _)| Effect::Discovery(ToDiscovery::OwnGone(*id))));
        } else {
            self.announce_all(cx);
        }
    }

    pub(crate) const fn is_draining(&self) -> bool {
        self.draining
    }

    /// Updates this node's domain and addresses.
    pub(crate) fn name(&mut self, cx: &mut Context<'_>, domain: Domain, addresses: Vec<String>) {
        if self.domain == domain && self.addresses == addresses {
            return;
        }
        (self.domain, self.addresses) = (domain, addresses);
        self.announce_all(cx);
    }

    // -- restarts ---------------------------------------------------------------------------------------

    pub(crate) fn restore_flavour(&mut self, id: FlavourId, own: OwnFlavour) {
        self.own.insert(id, Box::new(own));
    }

    pub(crate) fn restore_allocation(&mut self, allocation: Allocation) {
        if let Some(flavour) = allocation.role.flavour() {
            self.parts.insert((flavour, allocation.id));
        }
        self.allocations.insert(allocation.id, allocation);
    }

    /// Applies the configured offers after a start, and announces all flavours with new epochs.
    pub(crate) fn start(&mut self, cx: &mut Context<'_>, starts: u32, configured: &[Offer]) {
        self.epoch = Epoch { starts, changes: 0 };
        let configured_ids: BTreeSet<_> = configured.iter().map(|offer| offer.flavour(&self.me)).collect();
        let obsolete = |id: &FlavourId, own: &OwnFlavour| (!own.by_hand && !configured_ids.contains(id)).then_some(*id);
        for id in self.own.iter().filter_map(|(id, own)| obsolete(id, own)).collect::<Vec<_>>() {
            self.forget(cx, &id);
        }
        for offer in configured {
            let id = offer.flavour(&self.me);
            let stored = self.own.get(&id);
            let withdrawn = stored.is_some_and(|own| own.withdrawn);
            if stored.is_none_or(|own| own.offer != *offer || own.by_hand) {
                let own =
                    Box::new(OwnFlavour { offer: offer.clone(), by_hand: false, withdrawn, epoch: Epoch::default() });
                cx.emit(Effect::Keep(Row::put(Table::Flavours, id.as_bytes(), &*own)));
                self.own.insert(id, own);
            }
        }
        self.supply_devices(cx);
        self.announce_all(cx);
    }

    // -- private ----------------------------------------------------------------------------------------

    fn next_epoch(&mut self) -> Epoch {
        self.epoch.changes += u64::from(!planted::is(Bug::StaleEpoch));
        self.epoch
    }

    fn changed(&mut self, cx: &mut Context<'_>, flavour: FlavourId) {
        let epoch = self.next_epoch();
        self.announce(cx, flavour, epoch);
    }

    fn announce(&mut self, cx: &mut Context<'_>, id: FlavourId, epoch: Epoch) {
        self.is_room_stale = true;
        if let Some(own) = self.own.get_mut(&id) {
            own.epoch = epoch;
        }
        if let Some(flavour) = self.flavour(&id) {
            cx.emit(Effect::Discovery(ToDiscovery::OwnChanged(Box::new(flavour))));
        } else if self.pause_of(&id).is_some() || self.own.get(&id).is_some_and(|own| own.offer.needs_devices()) {
            cx.emit(Effect::Discovery(ToDiscovery::OwnGone(id)));
        }
    }

    fn announce_all(&mut self, cx: &mut Context<'_>) {
        for id in self.own.keys().copied().collect::<Vec<_>>() {
            self.changed(cx, id);
        }
    }
}

/// Returns the id that all paths to an own flavour share, although each node shows it under its own id.
fn origin(id: &FlavourId) -> FlavourId {
    FlavourId::derive("origin", &[id.as_bytes()])
}

/// Reports a completed step, if the trace is followed.
pub(crate) fn report_step(cx: &mut Context<'_>, trace: Trace, action: Action) {
    match trace {
        Trace::None => {}
        Trace::Own(_) | Trace::Served(_) => cx.emit(Effect::StepDone(trace, action)),
    }
}

/// Checks the ceiling, and returns the price.
fn price_for(flavour: &Flavour, part: &Resources, consumer: Consumer<'_>) -> Result<Rate, Refusal> {
    let price = flavour.price_of(part).ok_or_else(|| {
        Refusal::new(Code::TooLarge, format!("flavour {}: the price of {part} is too large", flavour.id))
    });
    match consumer {
        Consumer::Local { .. } => price,
        Consumer::Remote { ceiling, .. } => {
            let price = price?;
            match price.within(&ceiling) {
                Some(true) => Ok(price),
                Some(false) if planted::is(Bug::IgnoreCeiling) => Ok(price),
                Some(false) => Err(Refusal::new(
                    Code::PriceTooLow,
                    format!("flavour {}: {price} for {part} exceeds the ceiling of {ceiling}", flavour.id),
                )),
                None => Err(Refusal::new(
                    Code::CurrencyMismatch,
                    format!("flavour {} is priced in {}, not in {}", flavour.id, price.currency, ceiling.currency),
                )),
            }
        }
    }
}

/// Answers a repeated request.
fn repeated_grant(old: &Allocation, of: FlavourId, part: &Resources, consumer: Consumer<'_>) -> Result<Grant, Refusal> {
    match (&old.role, consumer) {
        _ if old.status == Status::Released => {
            Err(Refusal::new(Code::Closed, format!("allocation {} has been released", old.id)))
        }
        (Role::Node { flavour, buyer, price, granted }, Consumer::Remote { buyer: requester, .. })
            if *flavour == of && *buyer == requester && old.resources == *part =>
        {
            Ok(Grant { price: *price, epoch: *granted, repeated: true })
        }
        _ => Err(Refusal::new(Code::KeyReused, format!("allocation {} was already used for another order", old.id))),
    }
}
