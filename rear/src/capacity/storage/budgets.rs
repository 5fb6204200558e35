//! The real disk use of partners that have a storage limit.
//!
//! The runtime enforces the limit, because it sees a pod grow first. It doesn't know stopped workloads, so their data is added up here.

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

#[derive(Debug, Default)]
pub(super) struct Occupant {
    used: DiskUse,
    /// The budget that the Virtual Fabric has.
    sent: Option<StorageBudget>,
}

impl Storage {
    /// Begins to follow the disk use of an allocation, if it is active and its partner has a limit.
    pub(crate) fn open_budget(&mut self, allocations: &Allocations, id: AllocationId) {
        if allocations.get(&id).is_some_and(|it| it.status == Status::Active && limited_share(it).is_some()) {
            self.occupants.entry(id).or_default().sent = None;
        }
    }

    /// Returns whether the budgets may have changed.
    pub(crate) fn note_disk_use(&mut self, id: &AllocationId, used: DiskUse) -> bool {
        let Some(occupant) = self.occupants.get_mut(id) else { return false };
        std::mem::replace(&mut occupant.used, used).stopped != used.stopped
    }

    /// Tells the Virtual Fabric the budgets that have changed.
    pub(crate) fn report_budgets(&mut self, cx: &mut Context<'_>, allocations: &Allocations) {
        let mut budgets = BTreeMap::new();
        for id in self.occupants.keys().copied().collect::<Vec<_>>() {
            let share = allocations.get(&id).and_then(limited_share);
            let budget =
                share.map(|it| *budgets.entry((it.partner, &it.zone)).or_insert_with(|| self.budget(allocations, it)));
            if self.occupants.get_mut(&id).is_some_and(|it| std::mem::replace(&mut it.sent, budget) != budget) {
                cx.emit(Effect::Vfabric(ToVfabric::Budget { allocation: id, budget }));
            }
        }
        self.occupants.retain(|_, occupant| occupant.sent.is_some());
    }

    /// Returns the storage that a partner has reserved or filled. A sale that is ending may have yielded to the next order.
    pub(crate) fn occupied_by(&self, allocations: &Allocations, partner: DomainKey, zone: &ZoneId) -> Quantity {
        let own = || allocations.of_partner(partner, zone).filter(|it| it.status != Status::Released);
        let shared = own().map(|it| self.disk_use(it).shared).max().unwrap_or_default();
        Quantity::bytes(own().map(|it| self.occupied(it)).fold(shared, u64::saturating_add))
    }

    /// Returns the bytes that a partner's data and images really take.
    pub(crate) fn filled_by(&self, allocations: &Allocations, partner: DomainKey, zone: &ZoneId) -> u64 {
        let uses = || {
            allocations.of_partner(partner, zone).filter(|it| it.status != Status::Released).map(|it| self.disk_use(it))
        };
        let shared = uses().map(|it| it.shared).max().unwrap_or_default();
        uses().flat_map(|it| [it.running, it.stopped]).fold(shared, u64::saturating_add)
    }

    /// Returns the bytes of its partner's limit that everything else leaves for an allocation.
    pub(super) fn left_for(&self, allocations: &Allocations, allocation: &Allocation) -> u64 {
        let Some(share) = limited_share(allocation) else { return u64::MAX };
        let all = self.occupied_by(allocations, share.partner, &share.zone).to_units();
        share.storage.saturating_sub(all.saturating_sub(self.occupied(allocation)))
    }

    fn budget(&self, allocations: &Allocations, share: &Share) -> StorageBudget {
        let id = Key::derive("storage budget", &[share.partner.as_bytes(), share.zone.as_str().as_bytes()]);
        let stopped = allocations.of_partner(share.partner, &share.zone).map(|it| self.disk_use(it).stopped);
        StorageBudget::new(id, share.storage, stopped.fold(0, u64::saturating_add))
    }

    fn occupied(&self, allocation: &Allocation) -> u64 {
        let used = self.disk_use(allocation);
        used.running.saturating_add(used.stopped).max(allocation.resources.storage.to_units())
    }

    fn disk_use(&self, allocation: &Allocation) -> DiskUse {
        let kept = DiskUse { stopped: allocation.kept.map_or(0, |kept| kept.bytes), ..DiskUse::default() };
        self.occupants.get(&allocation.id).map_or(kept, |occupant| occupant.used)
    }
}

fn limited_share(allocation: &Allocation) -> Option<&Share> {
    allocation.share().filter(|share| share.storage < Quota::UNLIMITED.to_units())
}
