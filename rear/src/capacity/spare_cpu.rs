//! The CPU that burstable containers may use beyond their reservations.
//!
//! Burstable containers only get CPU that nobody has reserved, so every contract can always use all that it has bought.
//! The runtime divides the spare CPU between the containers, because it sees which of them are busy.

use std::collections::BTreeMap;

use kernel::{AllocationId, FlavourId, Key};
use manager_messages::{Borrower, Share, ToVfabric};
use rear_proto::burst::SpareCpu;

use super::{allocations::Allocations, offers::Offers};
use crate::{
    allocation::Allocation,
    messages::{Context, Effect},
    preemption::sum,
};

/// The allocations with burstable containers. The Virtual Fabric reports them again after a restart.
#[derive(Debug, Default)]
pub(super) struct Burstable {
    /// The spare CPU that was last reported for each allocation.
    sent: BTreeMap<AllocationId, Option<SpareCpu>>,
}

impl Burstable {
    /// Adds an allocation if it may use spare CPU, and returns whether it may.
    pub(super) fn add(&mut self, allocation: &Allocation) -> bool {
        // A contract with a price only gets what it pays for, and a buyer whose CPU limit is unknown only gets what it
        // has reserved.
        let has_known_limit = matches!(allocation.custody.borrower, Some(Borrower::Domain | Borrower::Partner(_)));
        let may_burst = allocation.is_local() || (allocation.is_free() && has_known_limit);
        if may_burst {
            self.sent.insert(allocation.id, None);
        }
        may_burst
    }

    pub(super) fn forget(&mut self, id: &AllocationId) {
        self.sent.remove(id);
    }

    /// Tells the Virtual Fabric the amounts that have changed.
    pub(super) fn report(&mut self, cx: &mut Context<'_>, offers: &Offers, allocations: &Allocations) {
        // Many allocations share an offer or a partner, so each amount is only computed once.
        let mut of_offers = BTreeMap::new();
        let mut of_partners = BTreeMap::new();

        for (&id, sent) in &mut self.sent {
            let Some(allocation) = allocations.get(&id) else { continue };
            let Some(flavour) = allocation.role.flavour() else { continue };
            let of_offer = *of_offers.entry(flavour).or_insert_with(|| unreserved_cpu(offers, allocations, &flavour));
            let of_borrower = match allocation.share() {
                Some(share) => {
                    *of_partners.entry((share.partner, &share.zone)).or_insert_with(|| cpu_left_for(allocations, share))
                }
                // This node's own domain has no limit.
                None => (Key([0; 16]), u64::MAX),
            };

            let spare = SpareCpu::new((flavour, of_offer), of_borrower);
            if *sent != Some(spare) {
                *sent = Some(spare);
                cx.emit(Effect::Vfabric(ToVfabric::SpareCpu { allocation: id, spare }));
            }
        }
    }
}

/// Returns the millicores of an offer that no allocation has reserved.
fn unreserved_cpu(offers: &Offers, allocations: &Allocations, flavour: &FlavourId) -> u64 {
    let Some(offer) = offers.get_listed(flavour) else { return 0 };
    offers.base(offer).cpu.saturating_sub(allocations.taken(flavour).cpu).to_millis()
}

/// Returns an id for a partner's CPU limit in a zone, and the millicores of that limit that are not reserved.
fn cpu_left_for(allocations: &Allocations, share: &Share) -> (Key, u64) {
    let id = Key::derive("spare cpu", &[share.partner.as_bytes(), share.zone.as_str().as_bytes()]);
    let reserved = sum(allocations.of_partner(share.partner, &share.zone).map(|sale| sale.resources));
    (id, share.cpu.saturating_sub(reserved.cpu.to_millis()))
}
