//! The real disk use of partners that have a storage limit.
//!
//! The runtime enforces the limit, because it is the first to see a pod grow. The runtime doesn't know stopped
//! workloads, so their data is added up here. A *budget* tells the runtime the limit together with that sum.

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, Key, Quantity};
use manager_messages::{DiskUse, Share, ToVfabric};
use rear_proto::{
    data::StorageBudget,
    operator::{Quota, ZoneId},
};

use super::Storage;
use crate::{
    allocation::{Allocation, Status},
    capacity::allocations::Allocations,
    messages::{Context, Effect},
};

/// An allocation in use whose partner has a storage limit.
#[derive(Debug, Default)]
pub(super) struct Occupant {
    used: DiskUse,
    /// The budget that was last sent to the Virtual Fabric.
    sent: Option<StorageBudget>,
}

impl Storage {
    /// Begins to follow the disk use of an allocation, if it is active and its partner has a limit.
    pub(crate) fn open_budget(&mut self, allocations: &Allocations, id: AllocationId) {
        let Some(allocation) = allocations.get(&id) else { return };
        if allocation.status == Status::Active && limited_share(allocation).is_some() {
            // Forget what was sent, so that the next report sends the budget even if it is unchanged.
            self.occupants.entry(id).or_default().sent = None;
        }
    }

    /// Records an allocation's measured disk use, and returns whether the budgets may have changed.
    pub(crate) fn note_disk_use(&mut self, id: &AllocationId, used: DiskUse) -> bool {
        let Some(occupant) = self.occupants.get_mut(id) else { return false };
        // A budget only includes the data of stopped workloads, since the runtime measures the rest itself.
        let has_changed = occupant.used.stopped != used.stopped;
        occupant.used = used;
        has_changed
    }

    /// Tells the Virtual Fabric the budgets that have changed.
    pub(crate) fn report_budgets(&mut self, cx: &mut Context<'_>, allocations: &Allocations) {
        // All allocations of a partner in a zone have the same budget, so each budget is only computed once.
        let mut budgets = BTreeMap::new();
        let ids: Vec<_> = self.occupants.keys().copied().collect();
        for id in ids {
            let mut budget = None;
            if let Some(share) = allocations.get(&id).and_then(limited_share) {
                let known = budgets.entry((share.partner, &share.zone));
                budget = Some(*known.or_insert_with(|| self.budget(allocations, share)));
            }

            if let Some(occupant) = self.occupants.get_mut(&id)
                && occupant.sent != budget
            {
                occupant.sent = budget;
                cx.emit(Effect::Vfabric(ToVfabric::Budget { allocation: id, budget }));
            }
        }

        // An allocation without a budget has ended, or its partner no longer has a limit.
        self.occupants.retain(|_, occupant| occupant.sent.is_some());
    }

    /// Returns the storage that a partner has reserved or filled.
    pub(crate) fn occupied_by(&self, allocations: &Allocations, partner: DomainKey, zone: &ZoneId) -> Quantity {
        let shared = self.shared_bytes(allocations, partner, zone);
        let occupied = unreleased(allocations, partner, zone).map(|sale| self.occupied(sale));
        Quantity::bytes(occupied.fold(shared, u64::saturating_add))
    }

    /// Returns the bytes that a partner's data and images really take.
    pub(crate) fn filled_by(&self, allocations: &Allocations, partner: DomainKey, zone: &ZoneId) -> u64 {
        let mut filled = self.shared_bytes(allocations, partner, zone);
        for sale in unreleased(allocations, partner, zone) {
            let used = self.disk_use(sale);
            filled = filled.saturating_add(used.running).saturating_add(used.stopped);
        }
        filled
    }

    /// Returns the bytes of a partner's images and library files. Each allocation reports the partner's total, so the
    /// reports must not be added up.
    fn shared_bytes(&self, allocations: &Allocations, partner: DomainKey, zone: &ZoneId) -> u64 {
        unreleased(allocations, partner, zone).map(|sale| self.disk_use(sale).shared).max().unwrap_or_default()
    }

    /// Returns the bytes of a partner's limit that are left for one of its allocations, after everything else it has
    /// here.
    pub(super) fn left_for(&self, allocations: &Allocations, allocation: &Allocation) -> u64 {
        let Some(share) = limited_share(allocation) else { return u64::MAX };
        let all = self.occupied_by(allocations, share.partner, &share.zone).to_units();
        share.storage.saturating_sub(all.saturating_sub(self.occupied(allocation)))
    }

    fn budget(&self, allocations: &Allocations, share: &Share) -> StorageBudget {
        let id = Key::derive("storage budget", &[share.partner.as_bytes(), share.zone.as_str().as_bytes()]);
        let stopped = allocations.of_partner(share.partner, &share.zone).map(|sale| self.disk_use(sale).stopped);
        StorageBudget::new(id, share.storage, stopped.fold(0, u64::saturating_add))
    }

    /// Returns the bytes that an allocation has filled or reserved, whichever is more.
    fn occupied(&self, allocation: &Allocation) -> u64 {
        let used = self.disk_use(allocation);
        used.running.saturating_add(used.stopped).max(allocation.resources.storage.to_units())
    }

    /// Returns an allocation's measured disk use. If the allocation isn't measured, only its kept data counts.
    fn disk_use(&self, allocation: &Allocation) -> DiskUse {
        match self.occupants.get(&allocation.id) {
            Some(occupant) => occupant.used,
            None => DiskUse { stopped: allocation.kept.map_or(0, |kept| kept.bytes), ..DiskUse::default() },
        }
    }
}

/// Returns a partner's allocations in a zone. Released sales are left out, because their quota may already have gone to
/// the next order.
fn unreleased<'a>(
    allocations: &'a Allocations,
    partner: DomainKey,
    zone: &'a ZoneId,
) -> impl Iterator<Item = &'a Allocation> {
    allocations.of_partner(partner, zone).filter(|sale| sale.status != Status::Released)
}

/// Returns the terms of an allocation's partner, if they include a storage limit.
fn limited_share(allocation: &Allocation) -> Option<&Share> {
    allocation.share().filter(|share| share.storage < Quota::UNLIMITED.to_units())
}
