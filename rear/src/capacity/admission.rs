//! How much of an offer's free capacity each kind of buyer may have.
//!
//! ```text
//! owners, collectors:  free − kept for owners
//! other domains:       free − kept for owners − kept for a borrower − withheld;  nothing while the machine is closed
//! ```
//! If nothing is free, a few collectors may run outside the offer. They only buy the storage that their results are assured of.

use kernel::{DomainKey, FlavourId, Key, Quantity, Resource, Resources, Span, planted::Mutation};
use manager_messages::{COLLECTOR_CPU, COLLECTOR_MEMORY, is_storage_only};
use rear_proto::{
    Code, Flavour, Kind, Refusal,
    lending::{Closed, LendingTerms},
    partition,
};

use super::Capacity;
use crate::{
    allocation::{Allocation, Status},
    lending::FIRM_PROPERTY,
    offer::Offer,
    preemption::sum,
};

/// The most collectors outside an offer. Together, they can take 0.4 cores and 512 MiB from the owner.
const MAX_EXTRA_COLLECTORS: usize = 4;

impl Capacity {
    /// Returns the notice that an offer has for other domains. Priced offers are firm, and so are all if a preemption would
    /// delete data.
    pub(super) fn notice_of(&self, offered: &Flavour) -> Option<Span> {
        self.guests.lending.notice.filter(|_| self.can_reclaim(offered))
    }

    /// Returns whether sales of an offer may end early, for an owner or for a turn.
    pub(super) fn can_reclaim(&self, offered: &Flavour) -> bool {
        let is_free = || offered.price_of(&offered.base).is_some_and(|rate| rate.amount.0 == 0);
        let can_preempt = runs_workloads(offered) && !offered.properties.additional.contains_key(FIRM_PROPERTY);
        can_preempt && is_free() && self.promise.keeps_data()
    }

    /// Checks that another collector can run outside an offer. A full cluster would not schedule it.
    pub(super) fn check_extra_collector(&self, offered: &Flavour) -> Result<(), Refusal> {
        let running =
            self.parts_of(&offered.id).filter(|it| it.status != Status::Kept && is_storage_only(&it.resources));
        if self.notice_of(offered).is_none()
            || offered.properties.is_from_cluster()
            || running.count() >= MAX_EXTRA_COLLECTORS
        {
            return Err(Refusal::new(
                Code::Unavailable,
                "the provider has no free capacity to send the job's results right now",
            ));
        }
        Ok(())
    }

    pub(super) fn closure_of(&self, offered: &Flavour) -> Option<Closed> {
        self.guests.closed.filter(|_| runs_workloads(offered) && !Mutation::SellPaused.is_active())
    }

    /// Returns the capacity that a borrower, or else an owner, can have now.
    pub(super) fn room_for(&self, offered: &Flavour, borrower: Option<DomainKey>, standby: Option<Key>) -> Resources {
        let room = offered.available.saturating_sub(&self.standbys.ahead(offered.id, borrower, standby));
        let room = room.saturating_sub(&self.kept_for_turns(offered, borrower, standby));
        match borrower {
            Some(_) if self.closure_of(offered).is_some() => Resources::default(),
            Some(_) => room.saturating_sub(&self.withheld(offered)).saturating_sub(&self.given_back(offered.id)),
            None if standby.is_some() && Mutation::GrantWhileLeaving.is_active() => {
                let leaving = self.parts_of(&offered.id).filter(|it| it.notice().is_some());
                room.saturating_add(&sum(leaving.map(|it| it.resources)))
            }
            None => room,
        }
    }

    /// Returns an offer without the room that is kept for owners, and with the terms for guests.
    pub(super) fn with_terms(&self, mut offered: Flavour) -> Flavour {
        let available = self.room_for(&offered, None, None);
        let guests = || self.parts_of(&offered.id).filter_map(|it| it.guest);
        let mut terms = LendingTerms::default();
        terms.notice = self.notice_of(&offered);
        terms.closed = self.closure_of(&offered);
        // Without a standby order, it doesn't matter which domain borrows.
        terms.lendable = Some(self.room_for(&offered, Some(self.domain.key), None)).filter(|it| *it != available);
        terms.youngest = guests().map(|it| it.since).max();
        if terms.youngest.is_some() {
            let kept = self.standbys.ahead(offered.id, None, None);
            terms.preemptible = self.without_guests(&offered).saturating_sub(&kept).saturating_sub(&available);
        }
        terms.slots = self.slots_of(offered.id);
        offered.available = available;
        terms.write(&mut offered.properties);
        offered
    }

    /// Returns the capacity that would be free without guests, and without the allocations that are being cleared.
    pub(super) fn without_guests(&self, offered: &Flavour) -> Resources {
        let passing = sum(self.parts_of(&offered.id).filter(|it| it.is_preemptible()).map(|it| self.reclaimable(it)));
        let firm = self.used(&offered.id).saturating_sub(&passing);
        offered.available.saturating_add(&passing).min(&offered.base.saturating_sub(&firm))
    }

    /// Returns the capacity that others gain when an allocation ends. An unused sale that yields counts as available already.
    ///
    /// A slot's files go once its results are fetched. A guest with data keeps it, and is assured of its storage.
    pub(super) fn reclaimable(&self, allocation: &Allocation) -> Resources {
        let yields = allocation.role.flavour().is_some_and(|flavour| self.unused.yields(&allocation.id, &flavour));
        if yields {
            Resources::default()
        } else if allocation.is_slot || allocation.is_stateless || allocation.status == Status::Released {
            allocation.resources
        } else {
            Resources { storage: Quantity::ZERO, ..allocation.resources }
        }
    }

    /// Returns the part of an offer that is not lent because of outside programs.
    pub(super) fn withheld(&self, offered: &Flavour) -> Resources {
        let Some(own) = self.notice_of(offered).and(self.own.get(&offered.id)) else { return Resources::default() };
        let free = self.free_devices(&own.offer, |it| self.unused.yields(&it.id, &offered.id));
        let idle = free.map(|free| free.iter().filter(|name| !self.is_used_outside(name)).count() as u64);
        let gpu = idle.map_or(Quantity::ZERO, |idle| offered.available.gpu.saturating_sub(Quantity::units(idle)));
        Resources { gpu, ..self.reach(&offered.id, &self.guests.outside.withheld) }
    }

    pub(crate) fn all_withheld(&self) -> Resources {
        sum(self.own.keys().filter_map(|id| self.unpaused(id)).map(|it| self.withheld(&it)))
    }

    /// Returns how far outside programs reach into an offer. They first use the part of the machine that is not offered, and
    /// the offers share the rest by their sizes.
    pub(super) fn reach(&self, flavour: &FlavourId, used: &Resources) -> Resources {
        let is_here = |it: &&Offer| matches!(it.kind, Kind::K8Slice(_)) && !it.properties.is_from_cluster();
        let mut reach = Resources::default();
        let Some(offer) = self.own.get(flavour).map(|own| &own.offer).filter(is_here) else { return reach };
        let all = sum(self.offers().filter(is_here).map(|it| it.base));
        let excess = used.saturating_sub(&self.guests.outside.machine.saturating_sub(&all)).min(&all);
        let part = |resource, count: fn(Quantity) -> u64| {
            let [excess, own, all] = [excess, offer.base, all].map(|it| u128::from(count(it.of(resource))));
            (excess * own).checked_div(all).and_then(|it| u64::try_from(it).ok()).unwrap_or_default()
        };
        reach.cpu = Quantity::millis(part(Resource::Cpu, Quantity::to_millis));
        reach.memory = Quantity::bytes(part(Resource::Memory, Quantity::to_units));
        reach
    }

    pub(super) fn is_used_outside(&self, gpu: &String) -> bool {
        self.devices().iter().any(|it| it.is_among(std::slice::from_ref(gpu)) && it.is_among(&self.guests.outside.gpus))
    }
}

/// Returns whether an order is just large enough to fetch the results that a slot has left here.
pub(super) fn is_collector(offered: &Flavour, part: &Resources, kept: &Allocation) -> bool {
    let need = Resources { cpu: COLLECTOR_CPU, memory: COLLECTOR_MEMORY, gpu: Quantity::ZERO, ..*part };
    kept.is_slot && partition::covering(offered, &need.min(part)).is_ok_and(|least| least == *part)
}

/// Services and sensors don't occupy the machine, so the terms for guests don't apply to them.
const fn runs_workloads(offered: &Flavour) -> bool {
    matches!(offered.kind, Kind::K8Slice(_))
}
