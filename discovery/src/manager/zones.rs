//! Zones: determines the offers in each, and the amounts that each partner can have.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{DomainKey, FlavourId, NodeId, Quantity, Resource, Resources, Time};
use manager_messages::OpenZone;
use rear_proto::{
    Flavour,
    operator::{Guarantees, Nodes, ZoneId},
};

use super::Manager;
use crate::{
    index::{Offer, OfferScope},
    visibility::{UnreservedCapacity, Viewer, ViewerFilter, ZONE, ZoneChange},
};

impl Manager {
    /// Updates the zones that partners may see.
    pub(super) fn set_zones(&mut self, now: Time, zones: Arc<[OpenZone]>) {
        self.index.set_zones(zones.iter().map(|zone| (zone.id.clone(), zone.nodes.clone())).collect());
        match self.visibility.set_zones(zones) {
            ZoneChange::Offers => self.visibility_changed(now),
            ZoneChange::Amounts => {
                let offers = [OfferScope::Own, OfferScope::Domain].into_iter().flat_map(|scope| self.index.all(scope));
                let zoned: Vec<_> = offers.filter(|it| !it.aliases.zoned.is_empty()).map(Offer::key).collect();
                zoned.into_iter().for_each(|key| self.feed_state.changed(key));
            }
            ZoneChange::Nothing => {}
        }
    }

    /// Returns the partner's zone that contains its offer, if the offer is known and names one.
    pub fn zone_of(&self, provider: &NodeId, flavour: FlavourId) -> Option<&str> {
        let offer = self.index.offer(&(*provider, flavour))?;
        offer.flavour.properties.additional.get(ZONE).map(String::as_str)
    }

    /// Returns a viewer's filter for offers.
    pub(super) fn viewer_filter(&self, now: Time, viewer: Viewer) -> ViewerFilter<'_> {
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

    /// Returns the known offers of the domain's nodes, each once.
    pub fn offers_of_domain(&self) -> impl Iterator<Item = &Arc<Flavour>> {
        let offers = [OfferScope::Own, OfferScope::Domain].into_iter().flat_map(|scope| self.index.all(scope));
        let offers = offers.filter(|offer| !offer.is_stub());
        offers.map(|offer| &offer.flavour).filter(|flavour| flavour.provider.node == flavour.owner)
    }

    /// Returns the number of the domain's nodes with offers in a zone, as far as known.
    pub fn nodes_in(&self, nodes: &Nodes) -> usize {
        let offers = [OfferScope::Own, OfferScope::Domain].into_iter().flat_map(|scope| self.index.all(scope));
        let inside = offers.filter(|offer| !offer.is_stub() && nodes.contain(&offer.flavour));
        inside.map(|offer| offer.flavour.owner).collect::<BTreeSet<_>>().len()
    }
}
