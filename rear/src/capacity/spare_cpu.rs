//! The CPU that burstable containers may use beyond their reservations.
//!
//! They only get what nobody has reserved, so every contract can always use all that it has bought. The runtime divides it, because
//! it sees which containers are busy.

use std::collections::BTreeMap;

use kernel::{AllocationId, FlavourId, Key};
use manager_messages::{Customer, Share, ToVfabric};
use rear_proto::burst::SpareCpu;

use super::{allocations::Allocations, offers::Offers};
use crate::{
    allocation::Allocation,
    messages::{Context, Effect},
    preemption::sum,
};

/// The allocations with burstable containers, and what they were last told; the Virtual Fabric names them again after a restart.
#[derive(Debug, Default)]
pub(super) struct Burstable(BTreeMap<AllocationId, Option<SpareCpu>>);

impl Burstable {
    /// Returns whether the allocation may burst.
    pub(super) fn add(&mut self, allocation: &Allocation) -> bool {
        // A contract with a price gets what it pays for, and a buyer whose limit is unknown gets what it has reserved.
        let is_known = matches!(allocation.custody.customer, Some(Customer::Domain | Customer::Partner(_)));
        let may_burst = allocation.is_local() || allocation.is_free() && is_known;
        if may_burst {
            self.0.insert(allocation.id, None);
        }
        may_burst
    }

    pub(super) fn forget(&mut self, id: &AllocationId) {
        self.0.remove(id);
    }

    /// Tells the Virtual Fabric the amounts that have changed.
    pub(super) fn report(&mut self, cx: &mut Context<'_>, offers: &Offers, allocations: &Allocations) {
        let mut of_offers = BTreeMap::new();
        let mut partners = BTreeMap::new();
        for (&id, sent) in &mut self.0 {
            let Some(allocation) = allocations.get(&id) else { continue };
            let Some(flavour) = allocation.role.flavour() else { continue };
            let of_offer = *of_offers.entry(flavour).or_insert_with(|| unreserved_cpu(offers, allocations, &flavour));
            let customer = allocation.share().map_or((Key([0; 16]), u64::MAX), |share| {
                *partners.entry((share.partner, &share.zone)).or_insert_with(|| cpu_left_for(allocations, share))
            });
            let spare = SpareCpu::new((flavour, of_offer), customer);
            if sent.replace(spare) != Some(spare) {
                cx.emit(Effect::Vfabric(ToVfabric::SpareCpu { allocation: id, spare }));
            }
        }
    }
}

fn unreserved_cpu(offers: &Offers, allocations: &Allocations, flavour: &FlavourId) -> u64 {
    let Some(offer) = offers.get_listed(flavour) else { return 0 };
    offers.base(offer).cpu.saturating_sub(allocations.taken(flavour).cpu).to_millis()
}

fn cpu_left_for(allocations: &Allocations, share: &Share) -> (Key, u64) {
    let id = Key::derive("spare cpu", &[share.partner.as_bytes(), share.zone.as_str().as_bytes()]);
    let reserved = sum(allocations.of_partner(share.partner, &share.zone).map(|it| it.resources));
    (id, share.cpu.saturating_sub(reserved.cpu.to_millis()))
}
