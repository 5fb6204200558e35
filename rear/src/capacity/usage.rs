//! Reports on how allocations are really used, and the limits that the Virtual Fabric is told in return.

use kernel::{AllocationId, Time};
use manager_messages::{Customer, DiskUse, Share, ToVfabric};
use rear_proto::unused::UnusedSale;

use super::Capacity;
use crate::{
    allocation::{Allocation, Status},
    messages::{Context, Effect},
};

impl Capacity {
    /// Notes that a sale is still unused after its firm time.
    pub(crate) fn mark_unused(&mut self, cx: &mut Context<'_>, sale: UnusedSale) {
        let id = sale.allocation;
        // Displacing an allocation would lose track of the data that its buyer comes back to.
        let allocation = self.allocations.get(&id).filter(|it| it.status == Status::Inactive && it.kept.is_none());
        let Some((flavour, part)) = allocation.and_then(|it| Some((it.role.flavour()?, it.resources))) else { return };
        let Some(whole) = self.offers.get(&flavour).map(|offer| self.offers.base(offer)) else { return };
        if self.allocations.unused_mut().add(id, sale, flavour, part, &whole) {
            self.changed(cx, flavour);
        }
    }

    /// Notes that a sale is in use, was purchased, or has ended.
    pub(crate) fn unmark_unused(&mut self, cx: &mut Context<'_>, id: &AllocationId) {
        if let Some(flavour) = self.allocations.unused_mut().remove(id) {
            self.changed(cx, flavour);
        }
    }

    /// Applies the present terms of partners to their allocations.
    pub(crate) fn apply_shares(&mut self, cx: &mut Context<'_>, shares: &[Share]) {
        let changed = |it: &Allocation| {
            let before = it.share()?;
            Some((it.id, shares.iter().find(|share| share.is_same(before) && *share != before)?))
        };
        for (id, share) in self.allocations.living().filter_map(changed).collect::<Vec<_>>() {
            self.update(cx, &id, |it| it.custody.customer = Some(Customer::Partner(share.clone())));
            self.storage.open_budget(&self.allocations, id);
            self.is_room_stale = true;
        }
    }

    /// Notes the bytes that the workloads of an allocation have on the disk.
    pub(crate) fn written(&mut self, cx: &mut Context<'_>, id: AllocationId, bytes: u64) {
        let Some(allocation) = self.allocations.get(&id).filter(|it| it.status != Status::Kept) else {
            return cx.emit(Effect::Vfabric(ToVfabric::Room { allocation: id, bytes: 0 }));
        };
        let flavour = allocation.role.flavour();
        let before = self.allocations.unreserved(allocation);
        self.allocations.note_written(id, bytes);
        self.storage.note_writer(id, bytes);
        self.is_room_stale = true;
        let after = self.allocations.get(&id).map(|writer| self.allocations.unreserved(writer));
        if after != Some(before)
            && let Some(flavour) = flavour
        {
            self.changed(cx, flavour);
        }
    }

    /// Tells the Virtual Fabric the storage budget of a sale that has become active.
    pub(crate) fn open_budget(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        self.storage.open_budget(&self.allocations, id);
        self.storage.report_budgets(cx, &self.allocations);
    }

    pub(crate) fn note_disk_use(&mut self, id: &AllocationId, used: DiskUse) {
        self.is_room_stale |= self.storage.note_disk_use(id, used);
    }

    pub(crate) fn note_burstable(&mut self, id: AllocationId) {
        if let Some(allocation) = self.allocations.get(&id) {
            self.is_room_stale |= self.burstable.add(allocation);
        }
    }

    pub(crate) fn note_shortfall(&mut self, now: Time, id: AllocationId) {
        self.shortfalls.note(&self.offers, &self.allocations, now, id);
    }

    /// Forgets the reports on an allocation whose workloads are gone.
    pub(super) fn forget_usage(&mut self, id: &AllocationId) {
        self.allocations.forget_written(id);
        self.storage.forget(id);
        self.burstable.forget(id);
    }

    /// Tells the Virtual Fabric the limits that have changed.
    pub(crate) fn report_room(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.is_room_stale) {
            self.storage.report_budgets(cx, &self.allocations);
            self.burstable.report(cx, &self.offers, &self.allocations);
            self.storage.report_room(cx, &self.offers, &self.allocations);
        }
    }
}
