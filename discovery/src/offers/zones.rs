//! Zones: determines the offers in each zone, and the amounts that each partner can have.
//!
//! A *zone* is a set of the domain's nodes that is shared with partners. A partner's *guarantee* is capacity in a zone
//! that is kept free for that partner, so other partners can't have it.

use std::{collections::BTreeMap, sync::Arc};

use kernel::{DomainKey, Resource, Resources, Time};
use manager_messages::OpenZone;
use rear_proto::operator::{Guarantees, ZoneId};

use super::Offers;
use crate::{
    index::Offer,
    visibility::{UnreservedCapacity, Viewer, ViewerFilter, ZoneChange},
};

impl Offers {
    /// Updates the zones that partners may see. Returns `true` if partners see other offers as a result, and not just
    /// other amounts of the same offers.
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

    /// Returns the free capacity in the domain's zones that a partner can have: all that isn't needed for the
    /// guarantees of other partners.
    fn spare_for(&self, partner: &DomainKey) -> UnreservedCapacity {
        if self.visibility.guaranteed().all(|(_, holder, _)| holder == partner) {
            return UnreservedCapacity::new();
        }

        let mut of_others = Guarantees::default();
        let mut of_partner = BTreeMap::<&ZoneId, Resources>::new();
        for (zone, holder, guaranteed) in self.visibility.guaranteed() {
            if holder == partner {
                of_partner.insert(zone, *guaranteed);
            } else {
                of_others.add_guarantee(zone, guaranteed);
            }
        }
        for (zones, free) in self.index.free_by_zones().iter() {
            of_others.add_node(zones.clone(), &free);
        }

        let mut of_all = of_others.clone();
        for (zone, guaranteed) in &of_partner {
            of_all.add_guarantee(zone, guaranteed);
        }
        let missing = of_all.missing();

        let mut spare = UnreservedCapacity::new();
        for (zones, _) in self.index.free_by_zones().iter() {
            let mut most = of_others.spare(zones);
            for resource in Resource::ALL {
                if missing.of(resource).is_zero() {
                    continue;
                }
                // There is too little of this resource for all guarantees. Each partner can then have its guaranteed
                // amount for as long as that is available.
                for (zone, guaranteed) in &of_partner {
                    if zones.contains(*zone) {
                        *most.of_mut(resource) = most.of(resource).max(guaranteed.of(resource));
                    }
                }
            }
            spare.insert(zones.clone(), most);
        }
        spare
    }
}
