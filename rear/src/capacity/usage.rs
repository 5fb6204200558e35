//! Handles reports on how allocations are really used, and tells the Virtual Fabric the limits that follow from them.

use kernel::{AllocationId, Time};
use manager_messages::{Borrower, DiskUse, Share, ToVfabric};
use rear_proto::unused::UnusedSale;

use super::Capacity;
use crate::{
    allocation::Status,
    messages::{Context, Effect},
};

impl Capacity {
    /// Notes that a sale is still unused after its firm time, so that another order may displace it.
    pub(crate) fn mark_unused(&mut self, cx: &mut Context<'_>, sale: UnusedSale) {
        let id = sale.allocation;
        let Some(allocation) = self.allocations.get(&id) else { return };
        // An allocation with kept data is never displaced: that would lose track of the data that its buyer returns to.
        if allocation.status != Status::Inactive || allocation.kept.is_some() {
            return;
        }
        let Some(flavour) = allocation.role.flavour() else { return };
        let Some(offer) = self.offers.get(&flavour) else { return };

        let part = allocation.resources;
        let whole = self.offers.base(offer);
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

    /// Applies the current terms of partners to their allocations.
    pub(crate) fn apply_shares(&mut self, cx: &mut Context<'_>, shares: &[Share]) {
        let mut changes = Vec::new();
        for allocation in self.allocations.living() {
            if let Some(before) = allocation.share()
                && let Some(share) = shares.iter().find(|share| share.is_same(before) && *share != before)
            {
                changes.push((allocation.id, share));
            }
        }

        for (id, share) in changes {
            self.update(cx, &id, |allocation| allocation.custody.borrower = Some(Borrower::Partner(share.clone())));
            // The partner may have had no storage limit until now.
            self.storage.open_budget(&self.allocations, id);
            self.are_limits_stale = true;
        }
    }

    /// Notes the bytes that the workloads of an allocation have on the disk.
    pub(crate) fn written(&mut self, cx: &mut Context<'_>, id: AllocationId, bytes: u64) {
        let Some(allocation) = self.allocations.get(&id).filter(|allocation| allocation.status != Status::Kept) else {
            // The Virtual Fabric waits for a response, even if the allocation has ended.
            cx.emit(Effect::Vfabric(ToVfabric::Room { allocation: id, bytes: 0 }));
            return;
        };

        let flavour = allocation.role.flavour();
        let before = self.allocations.unreserved(allocation);
        self.allocations.note_written(id, bytes);
        self.storage.note_writer(id, bytes);
        self.are_limits_stale = true;

        // The offer only changes if the bytes beyond the reserved storage do.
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
        if self.storage.note_disk_use(id, used) {
            self.are_limits_stale = true;
        }
    }

    pub(crate) fn note_burstable(&mut self, id: AllocationId) {
        let Some(allocation) = self.allocations.get(&id) else { return };
        if self.burstable.add(allocation) {
            self.are_limits_stale = true;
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
    pub(crate) fn report_limits(&mut self, cx: &mut Context<'_>) {
        if std::mem::take(&mut self.are_limits_stale) {
            self.storage.report_budgets(cx, &self.allocations);
            self.burstable.report(cx, &self.offers, &self.allocations);
            self.storage.report_room(cx, &self.offers, &self.allocations);
        }
    }
}
