//! Zones: determines the offers in each, and the amounts that each partner can have.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{DomainKey, Quantity, Resource, Resources, Time};
use manager_messages::OpenZone;
use rear_proto::operator::{Guarantees, ZoneId};

use super::Offers;
use crate::{
    index::Offer,
    visibility::{UnreservedCapacity, Viewer, ViewerFilter, ZoneChange},
};

impl Offers {
    /// Updates the zones that partners may see; returns whether they see other offers now.
    pub(crate) fn set_zones(&mut self, zones: Arc<[OpenZone]>) -> bool {
        self.index.set_zones(zones.iter().map(|zone| (zone.id.clone(), zone.nodes.clone())).collect());
        let change = self.visibility.set_zones(zones);
        if change == ZoneChange::Amounts {
            let zoned = self.index.of_domain().filter(|offer| !offer.aliases.zoned.is_empty());
            self.changes.index.extend(zoned.map(Offer::key));
        }
        change == ZoneChange::Offers
    }

    /// Returns a viewer's filter for offers.
    pub(crate) fn viewer_filter(&self, now: Time, viewer: Viewer) -> ViewerFilter<'_> {
        let spare = match viewer {
            Viewer::Me | Viewer::Member => UnreservedCapacity::new(),
            Viewer::Partner(partner) => self.spare_for(&partner),
        };
        self.visibility.viewer_filter(now, viewer, spare, &self.config)
    }

    /// Returns the free capacity in the domain's zones that a partner can have: all that the guarantees of other
    /// partners don't need. If there is too little for all guarantees, each partner can have its guaranteed amount
    /// while it is available.
    fn spare_for(&self, partner: &DomainKey) -> UnreservedCapacity {
        if self.visibility.guaranteed().all(|(_, to, _)| to == partner) {
            return UnreservedCapacity::new();
        }
        let (mut others, mut own_guarantees) = (Guarantees::default(), BTreeMap::<&ZoneId, Resources>::new());
        for (zone, to, guaranteed) in self.visibility.guaranteed() {
            if to == partner {
                own_guarantees.insert(zone, *guaranteed);
            } else {
                others.add_guarantee(zone, guaranteed);
            }
        }
        self.index.pools().iter().for_each(|(zones, free)| others.add_node(zones.clone(), &free));
        let mut all = others.clone();
        own_guarantees.iter().for_each(|(zone, guaranteed)| all.add_guarantee(zone, guaranteed));
        let missing = all.missing();
        let most = |zones: &BTreeSet<ZoneId>| {
            let mut most = others.spare(zones);
            for resource in Resource::ALL.into_iter().filter(|resource| !missing.of(*resource).is_zero()) {
                let guaranteed = own_guarantees
                    .iter()
                    .filter(|(zone, _)| zones.contains(**zone))
                    .map(|(_, guaranteed)| guaranteed.of(resource));
                *most.of_mut(resource) = guaranteed.fold(most.of(resource), Quantity::max);
            }
            most
        };
        self.index.pools().iter().map(|(zones, _)| (zones.clone(), most(zones))).collect()
    }
}
