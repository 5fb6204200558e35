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

use super::Capacity;
use crate::{
    allocation::{Allocation, Status},
    messages::{Context, Effect},
};

#[derive(Debug, Default)]
pub(super) struct Occupant {
    used: DiskUse,
    /// The budget that the Virtual Fabric has.
    sent: Option<StorageBudget>,
}

impl Capacity {
    /// Begins to follow the disk use of an allocation, if it is active and its partner has a limit.
    pub(crate) fn open_budget(&mut self, id: AllocationId) {
        if self.allocations.get(&id).is_some_and(|it| it.status == Status::Active && limited_share(it).is_some()) {
            self.occupants.entry(id).or_default().sent = None;
        }
    }

    pub(crate) fn note_disk_use(&mut self, id: &AllocationId, used: DiskUse) {
        if let Some(occupant) = self.occupants.get_mut(id) {
            self.is_room_stale |= occupant.used.stopped != used.stopped;
            occupant.used = used;
        }
    }

    /// Tells the Virtual Fabric the budgets that have changed.
    pub(crate) fn report_budgets(&mut self, cx: &mut Context<'_>) {
        let mut budgets = BTreeMap::new();
        for id in self.occupants.keys().copied().collect::<Vec<_>>() {
            let share = self.allocations.get(&id).and_then(limited_share);
            let budget = share.map(|it| *budgets.entry((it.partner, &it.zone)).or_insert_with(|| self.budget(it)));
            if self.occupants.get_mut(&id).is_some_and(|it| std::mem::replace(&mut it.sent, budget) != budget) {
                cx.emit(Effect::Vfabric(ToVfabric::Budget { allocation: id, budget }));
            }
        }
        self.occupants.retain(|_, occupant| occupant.sent.is_some());
    }

    /// Returns the storage that a partner has reserved or filled. A sale that is ending may have yielded to the next order.
    pub(crate) fn occupied_by(&self, partner: DomainKey, zone: &ZoneId) -> Quantity {
        let own = || self.of_partner(partner, zone).filter(|it| it.status != Status::Released);
        let shared = own().map(|it| self.disk_use(it).shared).max().unwrap_or_default();
        Quantity::bytes(own().map(|it| self.occupied(it)).fold(shared, u64::saturating_add))
    }

    /// Returns the bytes that a partner's data and images really take.
    pub(crate) fn filled_by(&self, partner: DomainKey, zone: &ZoneId) -> u64 {
        let uses =
            || self.of_partner(partner, zone).filter(|it| it.status != Status::Released).map(|it| self.disk_use(it));
        let shared = uses().map(|it| it.shared).max().unwrap_or_default();
        uses().flat_map(|it| [it.running, it.stopped]).fold(shared, u64::saturating_add)
    }

    /// Returns the bytes of its partner's limit that everything else leaves for an allocation.
    pub(super) fn left_for(&self, allocation: &Allocation) -> u64 {
        let Some(share) = limited_share(allocation) else { return u64::MAX };
        let all = self.occupied_by(share.partner, &share.zone).to_units();
        share.storage.saturating_sub(all.saturating_sub(self.occupied(allocation)))
    }

    fn budget(&self, share: &Share) -> StorageBudget {
        let id = Key::derive("storage budget", &[share.partner.as_bytes(), share.zone.as_str().as_bytes()]);
        let stopped = self.of_partner(share.partner, &share.zone).map(|it| self.disk_use(it).stopped);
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

    pub(super) fn of_partner(&self, partner: DomainKey, zone: &ZoneId) -> impl Iterator<Item = &Allocation> {
        self.allocations
            .values()
            .filter(move |it| it.share().is_some_and(|it| it.partner == partner && it.zone == *zone))
    }
}

fn limited_share(allocation: &Allocation) -> Option<&Share> {
    allocation.share().filter(|share| share.storage < Quota::UNLIMITED.to_units())
}
