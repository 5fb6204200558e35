//! Orders with which a buyer returns to the offer that has its data.
//!
//! The provider grants such an order more than the offer shows as available. If the offer has been withdrawn, the
//! provider shows a *stub* in its place, through which the buyer can reach its data, but run nothing.

use std::collections::BTreeMap;

use kernel::{Quantity, Resources};
use rear_proto::{
    Code, Flavour, Refusal,
    local::Candidate,
    partition,
    price::{Money, Rate},
    selector::Match,
};

use super::Sellers;
use crate::{
    buying::request::{Probe, Search},
    capacity::Offers,
    rank::Ranked,
};

impl Sellers {
    /// Ranks the paths to the offer with the data, each with the partition to order. Stubs come last.
    pub(super) fn paths_to_data(
        &self,
        offers: &Offers,
        search: &Search,
        candidates: Vec<Candidate>,
    ) -> Vec<(Candidate, Match)> {
        let (stubs, mut paths): (Vec<_>, Vec<_>) =
            candidates.into_iter().partition(|candidate| candidate.flavour.stub.is_some());

        // Choose each partition first. Then show the whole offer as available, or the ranking would drop a full offer.
        let mut fits = BTreeMap::new();
        for Candidate { flavour, .. } in &mut paths {
            if let Some(fit) = search.fit(flavour) {
                fits.insert((flavour.provider.node, flavour.id), fit);
            }
            flavour.available = flavour.base;
        }

        let mut ranked = Vec::new();
        for Ranked { candidate, .. } in self.rank(offers, &search.selector, paths) {
            if let Some(fit) = fits.remove(&(candidate.flavour.provider.node, candidate.flavour.id)) {
                ranked.push((candidate, fit));
            }
        }

        // A stub only sells an empty partition, free of charge, which is of no use to a search that will run something.
        if search.is_idle() {
            for stub in stubs {
                let shown = &stub.flavour.price;
                let currency = search.ceiling.map_or(shown.currency, |ceiling| ceiling.currency);
                let price = Rate { amount: Money(0), currency, period: shown.period };
                ranked.push((stub, Match { price, partition: Resources::default() }));
            }
        }
        ranked
    }
}

impl Search {
    /// Notes facts about the offer with the data, which may later explain a failure or decide a probe.
    pub(crate) fn note_offers(&mut self, candidates: &[Candidate]) {
        self.stub = candidates.iter().find_map(|candidate| candidate.flavour.stub);

        let Some(probe) = &mut self.probe else { return };
        let offers = candidates.iter().filter(|candidate| candidate.flavour.stub.is_none());
        let Some(Candidate { flavour: latest, .. }) = offers.max_by_key(|candidate| candidate.seen) else { return };
        probe.reclaimable = Probe::reclaimable(latest);

        if let Err(shortage) = latest.base.holds(&self.need()) {
            let text = format!("the provider's offer is too small, even when none of it is in use ({shortage})");
            self.note_refusal(latest.provider.node, Refusal::new(Code::TooLarge, text));
        }
    }

    /// Returns all that the search needs, including the storage that a search with data leaves out of its selector.
    pub(crate) fn need(&self) -> Resources {
        Resources { storage: self.storage, ..self.selector.need() }
    }

    /// Returns the partition to order from the offer with the data, and its price; `None` if an order would be in vain.
    pub(crate) fn fit(&self, flavour: &Flavour) -> Option<Match> {
        if let Some(probe) = self.probe {
            // A probe orders only the difference, but must be able to pay for the whole.
            let whole = partition::covering(flavour, &self.need()).ok()?;
            return Some(Match { price: flavour.price_of(&whole)?, partition: whole.saturating_sub(&probe.present) });
        }

        let is_collector = self.options.only_collects && !self.storage.is_zero();
        let partition = if is_collector && is_full_provider(flavour, &self.selector.need()) {
            // A full provider runs a collector on top of its offer, if the order is for nothing but storage.
            Resources { storage: self.storage, ..Resources::default() }
        } else {
            partition_for(flavour, &self.need())?
        };
        Some(Match { price: flavour.price_of(&partition)?, partition })
    }
}

/// Returns whether an offer has no room for a collector, but would run one anyway.
fn is_full_provider(flavour: &Flavour, need: &Resources) -> bool {
    flavour.lending.notice.is_some()
        && !flavour.properties.is_from_cluster()
        && !partition::covering(flavour, need).is_ok_and(|part| shows_room_for(flavour, &part))
}

/// Returns the partition to order; `None` if the provider would refuse it.
fn partition_for(flavour: &Flavour, need: &Resources) -> Option<Resources> {
    if need.is_zero() {
        // An order without a need only wants to reach the data. An empty partition is the last resort for that, since
        // it can't write.
        return match partition::covering(flavour, &Resources { pods: Quantity::units(1), ..*need }) {
            Ok(smallest) if may_have_room_for(flavour, &smallest) => Some(smallest),
            Ok(_) | Err(_) => Some(Resources::default()),
        };
    }
    partition::covering(flavour, need).ok().filter(|part| may_have_room_for(flavour, part))
}

/// Returns whether a partition is worth ordering. An offer shows nothing as available while it is paused, for example
/// because of a full disk, and the pause may be over by now.
fn may_have_room_for(flavour: &Flavour, part: &Resources) -> bool {
    flavour.available.is_zero() || shows_room_for(flavour, part)
}

/// Returns whether an offer shows room for a partition, apart from the storage that a returning buyer is assured of.
fn shows_room_for(flavour: &Flavour, part: &Resources) -> bool {
    flavour.available.holds(&Resources { storage: Quantity::ZERO, ..*part }).is_ok()
}
