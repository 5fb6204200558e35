//! The buyer's orders for the offer that has its data. The provider grants them more than that offer shows as available.

use std::collections::BTreeMap;

use kernel::{Quantity, Resources};
use rear_proto::{
    Code, Flavour, Refusal,
    lending::LendingTerms,
    local::Candidate,
    partition,
    price::{Money, Rate},
    selector::Match,
    stub::Stub,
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
            candidates.into_iter().partition(|it| Stub::of(&it.flavour).is_some());
        let mut fits = BTreeMap::new();
        for Candidate { flavour, .. } in &mut paths {
            fits.extend(search.fit(flavour).map(|fit| ((flavour.provider.node, flavour.id), fit)));
            flavour.available = flavour.base;
        }
        let with_fit = |Ranked { candidate, .. }| {
            let fit = fits.remove(&(candidate.flavour.provider.node, candidate.flavour.id))?;
            Some((candidate, fit))
        };
        let for_nothing = |stub: Candidate| {
            let shown = &stub.flavour.price;
            let currency = search.ceiling.map_or(shown.currency, |ceiling| ceiling.currency);
            let price = Rate { amount: Money(0), currency, period: shown.period };
            (stub, Match { price, partition: Resources::default() })
        };
        let stubs = stubs.into_iter().filter(|_| search.is_idle()).map(for_nothing);
        self.rank(offers, &search.selector, paths).into_iter().filter_map(with_fit).chain(stubs).collect()
    }
}

impl Search {
    /// Notes the facts about the offer with the data that may explain a failure.
    pub(crate) fn note_offers(&mut self, candidates: &[Candidate]) {
        self.stub = candidates.iter().find_map(|it| Stub::of(&it.flavour));
        let latest = candidates.iter().filter(|it| Stub::of(&it.flavour).is_none()).max_by_key(|it| it.seen);
        if let Some((probe, Candidate { flavour, .. })) = self.probe.as_mut().zip(latest) {
            probe.available = flavour.available;
            probe.reclaimable = Probe::reclaimable(flavour);
            if let Err(shortage) = flavour.base.holds(&self.need()) {
                let text = format!("the provider's offer is too small, even when none of it is in use ({shortage})");
                self.note_refusal(flavour.provider.node, Refusal::new(Code::TooLarge, text));
            }
        }
    }

    pub(crate) fn need(&self) -> Resources {
        Resources { storage: self.storage, ..self.selector.need() }
    }

    /// Returns the order for an offer. A probe orders only the difference, but must be able to pay for the whole.
    pub(crate) fn fit(&self, flavour: &Flavour) -> Option<Match> {
        let whole = match self.probe {
            Some(_) => partition::covering(flavour, &self.need()).ok()?,
            None if self.options.only_collects
                && !self.storage.is_zero()
                && is_full_lender(flavour, &self.selector.need()) =>
            {
                Resources { storage: self.storage, ..Resources::default() }
            }
            None => partition_for(flavour, &self.need())?,
        };
        let partition = self.probe.map_or(whole, |probe| whole.saturating_sub(&probe.present));
        Some(Match { price: flavour.price_of(&whole)?, partition })
    }
}

/// Returns whether an offer has no room for a collector, but would run one anyway.
fn is_full_lender(flavour: &Flavour, need: &Resources) -> bool {
    let is_free = |part| flavour.available.holds(&Resources { storage: Quantity::ZERO, ..part }).is_ok();
    LendingTerms::read(&flavour.properties).notice.is_some()
        && !flavour.properties.is_from_cluster()
        && !partition::covering(flavour, need).is_ok_and(is_free)
}

/// Returns the partition to order; `None` if the provider would refuse it. An order without a need only reaches the data.
fn partition_for(flavour: &Flavour, need: &Resources) -> Option<Resources> {
    // An offer shows nothing while it is paused, for example for a full disk, and that may be over by now.
    let may_be_free = |part: &Resources| {
        flavour.available.is_zero() || flavour.available.holds(&Resources { storage: Quantity::ZERO, ..*part }).is_ok()
    };
    if need.is_zero() {
        // An empty partition can't write, and earlier versions refuse it, so that is the last resort.
        let least = partition::covering(flavour, &Resources { pods: Quantity::units(1), ..*need });
        return Some(least.ok().filter(may_be_free).unwrap_or_default());
    }
    partition::covering(flavour, need).ok().filter(may_be_free)
}
