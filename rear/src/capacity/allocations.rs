//! The table of allocations, and how much of each own flavour they take.
//!
//! A sale that its buyer doesn't use is only guaranteed for a short *firm time*. After that, all unused sales together
//! may only keep a share of the offer. The sales beyond that share *yield*: they count as available, until an order
//! displaces them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{AllocationId, ClockCorrection, DomainKey, FlavourId, Quantity, Resources, planted::Bug};
use rear_proto::{Flavour, Row, Table, operator::ZoneId, unused::UnusedSales};

use crate::{
    allocation::{Allocation, Guest, Status},
    config::Config,
    messages::{Context, Effect},
    preemption::sum,
};

/// The bytes that an allocation may write without being charged for them. The drivers let every pod write this much, so
/// a few small files must not keep other buyers from reserving all storage.
const UNCHARGED: u64 = 256 << 20;

#[derive(Debug, Default)]
pub(crate) struct Allocations {
    living: BTreeMap<AllocationId, Allocation>,
    /// The allocations of each own flavour, whether the flavour is still offered or not.
    parts: BTreeSet<(FlavourId, AllocationId)>,
    /// The allocations that are unused after their firm time; Contract names them again after a restart.
    unused: UnusedSales<FlavourId>,
    /// For each allocation that may write beyond its reserved storage, all bytes that it has on the disk. The Virtual
    /// Fabric reports them again after a restart.
    written: BTreeMap<AllocationId, u64>,
    /// Recently freed allocations, oldest first; only for display.
    released: VecDeque<Allocation>,
    released_shown: usize,
}

impl Allocations {
    pub(super) fn new(config: &Config) -> Self {
        Self { released_shown: config.released_shown, ..Self::default() }
    }

    pub(crate) fn get(&self, id: &AllocationId) -> Option<&Allocation> {
        self.living.get(id)
    }

    /// Returns the allocations that are not freed.
    pub(crate) fn living(&self) -> impl ExactSizeIterator<Item = &Allocation> {
        self.living.values()
    }

    /// Returns the allocations, recently freed ones last.
    pub(crate) fn with_released(&self) -> impl Iterator<Item = &Allocation> {
        // A borrower that returns to its data gets the same id again, which must not be listed twice.
        self.living().chain(self.released.iter().filter(|freed| !self.living.contains_key(&freed.id)))
    }

    /// Returns the allocations that take capacity from a flavour.
    pub(super) fn parts_of(&self, id: &FlavourId) -> impl Iterator<Item = &Allocation> {
        let all = (*id, AllocationId([0; 16]))..=(*id, AllocationId([0xff; 16]));
        self.parts.range(all).filter_map(|(_, allocation)| self.get(allocation))
    }

    /// Returns the allocations of this node's capacity that have not ended.
    pub(crate) fn present(&self) -> impl Iterator<Item = &Allocation> {
        self.parts.iter().filter_map(|(_, id)| self.get(id)).filter(|allocation| allocation.status != Status::Released)
    }

    /// Returns the allocations whose contracts have a notice, and have not ended.
    pub(super) fn present_guests(&self) -> impl Iterator<Item = (&Allocation, Guest)> {
        self.present().filter_map(|allocation| allocation.guest.map(|guest| (allocation, guest)))
    }

    pub(crate) fn kept(&self) -> impl Iterator<Item = &Allocation> {
        self.living().filter(|allocation| allocation.status == Status::Kept)
    }

    pub(super) fn kept_of(&self, flavour: &FlavourId) -> impl Iterator<Item = &Allocation> {
        self.parts_of(flavour).filter(|part| part.status == Status::Kept)
    }

    pub(super) fn of_partner(&self, partner: DomainKey, zone: &ZoneId) -> impl Iterator<Item = &Allocation> {
        self.living()
            .filter(move |sale| sale.share().is_some_and(|share| share.partner == partner && share.zone == *zone))
    }

    /// Returns the flavour of each allocation of this node's capacity.
    pub(super) fn flavours(&self) -> impl Iterator<Item = &FlavourId> {
        self.parts.iter().map(|(flavour, _)| flavour)
    }

    /// Returns the capacity of a flavour that is allocated and not freed.
    pub(super) fn taken(&self, id: &FlavourId) -> Resources {
        let parts = self.parts_of(id).filter(|part| part.status != Status::Kept || !Bug::SellKept.is_active());
        sum(parts.map(|part| part.resources))
    }

    /// Returns the capacity of a flavour that no new order can have.
    pub(super) fn used(&self, id: &FlavourId) -> Resources {
        let firm = self.taken(id).saturating_sub(&self.unused.yielding(id));
        let writers = self
            .written
            .keys()
            .filter_map(|writer| self.get(writer))
            .filter(|writer| writer.role.flavour() == Some(*id));
        let unreserved = writers.map(|writer| self.unreserved(writer)).fold(Quantity::ZERO, Quantity::saturating_add);
        Resources { storage: firm.storage.saturating_add(unreserved), ..firm }
    }

    /// Returns the bytes that an allocation is charged for in addition to its reserved storage.
    pub(super) fn unreserved(&self, allocation: &Allocation) -> Quantity {
        let bytes = self.written(&allocation.id);
        let charged = if bytes > UNCHARGED { bytes } else { 0 };
        Quantity::bytes(charged).saturating_sub(allocation.resources.storage)
    }

    /// Returns the storage of a flavour that belongs to kept data, or to borrowers who have returned to their data.
    pub(super) fn for_data(&self, flavour: &FlavourId) -> Quantity {
        let parts = self.parts_of(flavour).filter(|part| part.kept.is_some() || !part.custody.assured.is_zero());
        sum(parts.map(|part| part.resources)).storage
    }

    pub(super) fn written(&self, id: &AllocationId) -> u64 {
        self.written.get(id).copied().unwrap_or_default()
    }

    /// Returns the capacity that would be free without guests, and without the allocations that are being cleared.
    pub(super) fn without_guests(&self, offered: &Flavour) -> Resources {
        let preemptible = self.parts_of(&offered.id).filter(|part| part.is_preemptible());
        let reclaimable = sum(preemptible.map(|part| self.reclaimable(part)));

        // More than the whole offer may be allocated, and then some of the reclaimed capacity doesn't become free.
        let firm = self.used(&offered.id).saturating_sub(&reclaimable);
        let most = offered.base.saturating_sub(&firm);
        offered.available.saturating_add(&reclaimable).min(&most)
    }

    /// Returns the capacity that other orders gain when an allocation ends.
    pub(super) fn reclaimable(&self, allocation: &Allocation) -> Resources {
        let yields = allocation.role.flavour().is_some_and(|flavour| self.unused.yields(&allocation.id, &flavour));
        if yields {
            // An unused sale that yields counts as available already.
            Resources::default()
        } else if allocation.is_slot || allocation.is_stateless || allocation.status == Status::Released {
            // A slot's storage counts too, because its files are deleted once its results have been fetched.
            allocation.resources
        } else {
            // A guest with data keeps the data, and is assured of its storage.
            Resources { storage: Quantity::ZERO, ..allocation.resources }
        }
    }

    pub(super) fn unused(&self) -> &UnusedSales<FlavourId> {
        &self.unused
    }

    pub(super) fn unused_mut(&mut self) -> &mut UnusedSales<FlavourId> {
        &mut self.unused
    }

    pub(super) fn insert(&mut self, allocation: Allocation) {
        let id = allocation.id;
        let flavour = allocation.role.flavour();
        let replaced = self.living.insert(id, allocation);

        // A borrower may return to its data through another offer, which moves the allocation to that flavour.
        if let Some(earlier_flavour) = replaced.and_then(|earlier| earlier.role.flavour()) {
            self.parts.remove(&(earlier_flavour, id));
        }
        if let Some(flavour) = flavour {
            self.parts.insert((flavour, id));
        }
    }

    pub(super) fn remove(&mut self, id: &AllocationId) -> Option<Allocation> {
        let freed = self.living.remove(id)?;
        self.unused.remove(id);
        if let Some(flavour) = freed.role.flavour() {
            self.parts.remove(&(flavour, *id));
        }

        self.released.retain(|earlier| earlier.id != *id);
        self.released.push_back(Allocation { status: Status::Released, devices: Vec::new(), ..freed.clone() });
        if self.released.len() > self.released_shown {
            self.released.pop_front();
        }
        Some(freed)
    }

    pub(super) fn set_status(&mut self, id: &AllocationId, status: Status) {
        if let Some(allocation) = self.living.get_mut(id) {
            allocation.status = status;
        }
    }

    pub(super) fn note_written(&mut self, id: AllocationId, bytes: u64) {
        self.written.insert(id, bytes);
    }

    pub(super) fn forget_written(&mut self, id: &AllocationId) {
        self.written.remove(id);
    }

    pub(super) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        for (id, allocation) in &mut self.living {
            if set.rebase_changes(allocation) {
                cx.emit(Effect::Keep(Row::put(Table::Allocations, id.as_bytes(), allocation)));
            }
        }
    }
}
