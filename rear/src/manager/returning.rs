//! The buyer's orders for the offer that has its data. The provider grants them more than that offer shows as available.

use std::collections::BTreeMap;

use kernel::{Quantity, Resources};
use rear_proto::{Flavour, local::Candidate, partition, selector::Match};

use super::Manager;
use crate::{rank::Ranked, request::Search};

impl Manager {
    /// Ranks the paths to the offer with the data, each with the partition to order.
    pub(super) fn paths_to_data(&self, search: &Search, mut candidates: Vec<Candidate>) -> Vec<Ranked> {
        let need = Resources { storage: search.storage, ..search.selector.need() };
        let mut fits = BTreeMap::new();
        for Candidate { flavour, .. } in &mut candidates {
            let fit = partition_for(flavour, &need)
                .and_then(|it| Some(Match { price: flavour.price_of(&it)?, partition: it }));
            fits.extend(fit.map(|fit| ((flavour.provider.node, flavour.id), fit)));
            flavour.available = flavour.base;
        }
        let with_fit = |ranked: Ranked| {
            let fit = fits.remove(&(ranked.candidate.flavour.provider.node, ranked.candidate.flavour.id))?;
            Some(Ranked { fit, ..ranked })
        };
        self.rank(&search.selector, candidates).into_iter().filter_map(with_fit).collect()
    }
}

/// Returns the partition to order; `None` if the provider would refuse it. An order without a need only deletes the data.
fn partition_for(flavour: &Flavour, need: &Resources) -> Option<Resources> {
    let is_free = |part: &Resources| flavour.available.holds(&Resources { storage: Quantity::ZERO, ..*part }).is_ok();
    if need.is_zero() {
        // Earlier versions refuse an empty partition, so that is the last resort.
        let least = partition::covering(flavour, &Resources { pods: Quantity::units(1), ..*need });
        return Some(least.ok().filter(is_free).unwrap_or_default());
    }
    // An offer that pauses for a full disk shows nothing as available.
    partition::covering(flavour, need).ok().filter(|part| is_free(part) || flavour.available.is_zero())
}
