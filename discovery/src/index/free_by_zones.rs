//! Free capacity in the domain's zones: one sum for all offers that are in the same set of zones.
//!
//! The sums protect guarantees. `offers/zones.rs` works out from them how much a partner can have without taking what
//! is guaranteed to other partners.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Quantity, Resource, Resources};
use rear_proto::{
    Flavour,
    operator::{Quota, ZoneId},
};

use super::Aliases;
use crate::lending;

/// The free capacity for each set of zones that offers are in.
#[derive(Debug, Default)]
pub(crate) struct FreeByZones(BTreeMap<BTreeSet<ZoneId>, Sum>);

#[derive(Debug, Default)]
struct Sum {
    /// Number of offers in the sum.
    offers: usize,
    /// The free amount of each resource, in billionths, in the order of `Resource::ALL`.
    free: [u128; Resource::ALL.len()],
}

/// Returns the zones that contain an offer.
pub(crate) fn zones(aliases: &Aliases) -> BTreeSet<ZoneId> {
    aliases.zoned.iter().map(|(zone, _)| zone.clone()).collect()
}

/// Returns whether an offer adds to the sums. A copy that a supernode resells doesn't, since the original is counted.
fn counts(flavour: &Flavour, aliases: &Aliases) -> bool {
    !aliases.zoned.is_empty() && flavour.provider.node == flavour.owner
}

impl FreeByZones {
    pub(super) fn add(&mut self, flavour: &Flavour, aliases: &Aliases) {
        if !counts(flavour, aliases) {
            return;
        }
        let sum = self.0.entry(zones(aliases)).or_default();
        sum.offers += 1;
        let lendable = lending::lendable(flavour);
        for (free, resource) in sum.free.iter_mut().zip(Resource::ALL) {
            *free += lendable.of(resource).nanos();
        }
    }

    pub(super) fn remove(&mut self, flavour: &Flavour, aliases: &Aliases) {
        if !counts(flavour, aliases) {
            return;
        }
        let zones = zones(aliases);
        let Some(sum) = self.0.get_mut(&zones) else { return };
        sum.offers -= 1;
        let lendable = lending::lendable(flavour);
        for (free, resource) in sum.free.iter_mut().zip(Resource::ALL) {
            *free -= lendable.of(resource).nanos();
        }
        if sum.offers == 0 {
            self.0.remove(&zones);
        }
    }

    /// Returns the free capacity, by the offers' zones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&BTreeSet<ZoneId>, Resources)> {
        self.0.iter().map(|(zones, sum)| {
            let mut free = Resources::default();
            for (nanos, resource) in sum.free.iter().zip(Resource::ALL) {
                *free.of_mut(resource) = Quantity::from_nanos(*nanos).unwrap_or(Quota::UNLIMITED);
            }
            (zones, free)
        })
    }
}
