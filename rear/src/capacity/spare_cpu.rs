//! The CPU that burstable containers may use beyond their reservations.
//!
//! They only get what nobody has reserved, so every contract can always use all that it has bought. The runtime divides it, because
//! it sees which containers are busy.

use std::collections::BTreeMap;

use kernel::{AllocationId, FlavourId, Key};
use manager_messages::{Customer, Share, ToVfabric};
use rear_proto::burst::SpareCpu;

use super::Capacity;
use crate::{
    allocation::{Allocation, Role},
    messages::{Context, Effect},
    preemption::sum,
};

impl Capacity {
    pub(crate) fn note_burstable(&mut self, id: AllocationId) {
        if self.allocations.get(&id).is_some_and(may_burst) {
            self.burstable.insert(id, None);
            self.is_room_stale = true;
        }
    }

    /// Tells the Virtual Fabric the amounts that have changed.
    pub(super) fn report_spare_cpu(&mut self, cx: &mut Context<'_>) {
        let (mut offers, mut partners) = (BTreeMap::new(), BTreeMap::new());
        for id in self.burstable.keys().copied().collect::<Vec<_>>() {
            let Some(allocation) = self.allocations.get(&id) else { continue };
            let Some(flavour) = allocation.role.flavour() else { continue };
            let of_offer = *offers.entry(flavour).or_insert_with(|| self.unreserved_cpu(&flavour));
            let customer = allocation.share().map_or((Key([0; 16]), u64::MAX), |share| {
                *partners.entry((share.partner, &share.zone)).or_insert_with(|| self.cpu_left_for(share))
            });
            let spare = SpareCpu::new((flavour, of_offer), customer);
            if self.burstable.insert(id, Some(spare)) != Some(Some(spare)) {
                cx.emit(Effect::Vfabric(ToVfabric::SpareCpu { allocation: id, spare }));
            }
        }
    }

    fn unreserved_cpu(&self, flavour: &FlavourId) -> u64 {
        let own = self.own.get(flavour).filter(|own| !own.withdrawn);
        own.map_or(0, |own| self.base(&own.offer).cpu.saturating_sub(self.taken(flavour).cpu).to_millis())
    }

    fn cpu_left_for(&self, share: &Share) -> (Key, u64) {
        let id = Key::derive("spare cpu", &[share.partner.as_bytes(), share.zone.as_str().as_bytes()]);
        let reserved = sum(self.of_partner(share.partner, &share.zone).map(|it| it.resources));
        (id, share.cpu.saturating_sub(reserved.cpu.to_millis()))
    }
}

/// A contract with a price gets what it pays for, and a buyer whose limit is unknown gets what it has reserved.
fn may_burst(allocation: &Allocation) -> bool {
    let is_known = matches!(allocation.custody.customer, Some(Customer::Domain | Customer::Partner(_)));
    matches!(allocation.role, Role::Local { .. }) || allocation.is_free() && is_known
}
