//! Resolves the flavour id of an order to this node or to the next seller.

use kernel::{DomainKey, FlavourId, Quantity, Resources, Time};
use manager_messages::{NextHop, OrderRoute, QuotaOrder};
use rear_proto::{Code, Refusal, local::Caller, operator::ZoneId, price::Margin};

use super::Offers;
use crate::{
    index::{Offer, OfferScope},
    lending,
    peers::{Group, Peers},
    visibility::Viewer,
};

/// The result for a partner's order.
struct Found {
    route: OrderRoute,
    /// The zone whose quota the order uses.
    zone: Option<ZoneId>,
    /// The most that the partner can have, if other partners have guarantees.
    most: Option<Resources>,
    has_slots: bool,
}

impl Offers {
    /// Returns the route of an order, and what it takes of a partner's quota.
    pub(crate) fn resolve(
        &self,
        now: Time,
        peers: &Peers,
        flavour: FlavourId,
        partition: Resources,
        returns: bool,
        caller: Caller,
    ) -> (Result<OrderRoute, Refusal>, Option<Box<QuotaOrder>>) {
        let checked = if returns { Resources { storage: Quantity::ZERO, ..partition } } else { partition };
        let mut quota_order = None;
        let route = match caller {
            Caller::Member(_) => self.route_for_member(now, peers, flavour),
            Caller::Partner { domain, on: true } => match self.route_for_partner(now, peers, flavour, domain) {
                Some(Found { route, zone: Some(zone), most, has_slots }) => {
                    quota_order =
                        Some(Box::new(QuotaOrder { partner: domain, free: most, zone, partition, returns, has_slots }));
                    Some(route)
                }
                // This order counts against no quota, so the amount is checked here.
                Some(Found { most: Some(most), .. }) if most.holds(&checked).is_err() => {
                    let text = format!(
                        "only {most} of flavour {flavour} is available: the rest is guaranteed to other partners"
                    );
                    return (Err(Refusal::new(Code::Unavailable, text)), None);
                }
                None if returns && partition.is_zero() => self.route_to_data(now, peers, flavour, domain),
                found => found.map(|found| found.route),
            },
            Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => None,
        };
        // The refusal is the same for missing and for hidden flavours, so that the caller learns nothing from it.
        let route = route.ok_or_else(|| Refusal::new(Code::NotFound, format!("flavour {flavour} is not offered here")));
        (route, quota_order)
    }

    fn route_for_member(&self, now: Time, peers: &Peers, id: FlavourId) -> Option<OrderRoute> {
        // At a plain node, a flavour that was added a moment ago may not be in the index yet: REAR decides.
        if !self.visibility.is_supernode() || self.index.offer(&(self.me, id)).is_some() {
            return Some(OrderRoute::Here(id));
        }
        // A member orders here if it can't reach the provider. If this node can't either, the member learns that at once.
        let is_passed_on = |offer: &&Offer| {
            let provider = &offer.flavour.provider;
            self.index.scope_of(offer) == OfferScope::Domain
                && (provider.addresses.is_empty() || !peers.endpoints.is_down(&provider.node))
        };
        let domains = self.best_offer(now, peers, Viewer::Member, self.index.with_id(id).filter(is_passed_on));
        if let Some(offer) = domains {
            return Some(next_hop(peers, offer, Margin::default(), false));
        }
        let offer = self.best_offer(now, peers, Viewer::Member, self.index.by_inward_id(id))?;
        Some(next_hop(peers, offer, self.config.margin, true))
    }

    fn route_for_partner(&self, now: Time, peers: &Peers, id: FlavourId, partner: DomainKey) -> Option<Found> {
        if !self.visibility.is_supernode() {
            return None;
        }
        let viewer = Viewer::Partner(partner);
        let filter = self.viewer_filter(now, viewer);
        let route = |offer: &Offer| filter.zone_for_order(self.index.scope_of(offer), offer, id);
        let offer =
            self.best_offer(now, peers, viewer, self.index.by_outward_id(id).filter(|offer| route(offer).is_some()))?;
        let has_slots = self.index.scope_of(offer) != OfferScope::Foreign && lending::has_slots(&offer.flavour);
        Some(Found {
            route: self.route_from_abroad(peers, offer),
            zone: route(offer)?,
            most: filter.most_of(offer),
            has_slots,
        })
    }

    /// Returns the route behind a stub. An empty order takes no quota, and its provider checks the key to the data.
    fn route_to_data(&self, now: Time, peers: &Peers, origin: FlavourId, partner: DomainKey) -> Option<OrderRoute> {
        let filter = self.viewer_filter(now, Viewer::Partner(partner));
        let offers = self.index.of_domain();
        let named = offers
            .filter(|offer| offer.flavour.origin == origin && filter.stub(self.index.scope_of(offer), offer).is_some());
        self.best_offer(now, peers, Viewer::Me, named).map(|offer| self.route_from_abroad(peers, offer))
    }

    fn route_from_abroad(&self, peers: &Peers, offer: &Offer) -> OrderRoute {
        match self.index.scope_of(offer) {
            OfferScope::Own => OrderRoute::Here(offer.flavour.id),
            OfferScope::Domain | OfferScope::Others => next_hop(peers, offer, self.config.margin, false),
            OfferScope::Foreign => next_hop(peers, offer, self.config.margin, true),
        }
    }

    /// Returns the best offer for an id among those that the viewer may see: own offers first, then reachable
    /// providers, then the lowest latency.
    fn best_offer<'a>(
        &self,
        now: Time,
        peers: &Peers,
        viewer: Viewer,
        offers: impl Iterator<Item = &'a Offer>,
    ) -> Option<&'a Offer> {
        let filter = self.viewer_filter(now, viewer);
        offers.filter(|offer| filter.visible_offer(self.index.scope_of(offer), offer).is_some()).min_by_key(|offer| {
            let node = &offer.flavour.provider.node;
            let own = self.index.scope_of(offer) != OfferScope::Own;
            (own, peers.endpoints.is_down(node), peers.endpoints.round_trip_ms(node).unwrap_or(u32::MAX))
        })
    }
}

fn next_hop(peers: &Peers, offer: &Offer, margin: Margin, abroad: bool) -> OrderRoute {
    let (mut seller, flavour) = (offer.flavour.provider.clone(), offer.flavour.id);
    // All supernodes of a domain use the same ids for partners, so any of them can replace an unreachable one.
    if abroad && peers.endpoints.is_down(&seller.node) {
        let mut others = peers.endpoints.all(Group::Partner(offer.flavour.domain.key));
        seller = others.next().unwrap_or(seller);
    }
    OrderRoute::Onward(Box::new(NextHop { seller, flavour, margin, abroad }))
}
