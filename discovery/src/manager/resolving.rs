//! Resolves the flavour id of an order to this node or to the next seller.

use kernel::{AllocationId, DomainKey, FlavourId, Quantity, Resources, Time};
use manager_messages::{NextHop, OrderRoute, QuotaOrder};
use rear_proto::{Code, Refusal, local::Caller, operator::ZoneId, price::Margin};

use super::Manager;
use crate::{
    endpoints::Group,
    index::{Offer, OfferScope},
    lending,
    messages::{Context, Effect},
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

impl Manager {
    pub(super) fn resolve(
        &self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        flavour: FlavourId,
        partition: Resources,
        returns: bool,
        caller: Caller,
    ) {
        let checked = if returns { Resources { storage: Quantity::ZERO, ..partition } } else { partition };
        let mut quota_order = None;
        let route = match caller {
            Caller::Member(_) => self.route_for_member(cx.now, flavour),
            Caller::Partner { domain, on: true } => match self.route_for_partner(cx.now, flavour, domain) {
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
                    let route = Err(Refusal::new(Code::Unavailable, text));
                    return cx.emit(Effect::Resolved { allocation, quota_order, route });
                }
                None if returns && partition.is_zero() => self.route_to_data(cx.now, flavour, domain),
                found => found.map(|found| found.route),
            },
            Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => None,
        };
        // The refusal is the same for missing and for hidden flavours, so that the caller learns nothing from it.
        let route = route.ok_or_else(|| Refusal::new(Code::NotFound, format!("flavour {flavour} is not offered here")));
        cx.emit(Effect::Resolved { allocation, quota_order, route });
    }

    fn route_for_member(&self, now: Time, id: FlavourId) -> Option<OrderRoute> {
        // At a plain node, a flavour that was added a moment ago may not be in the index yet: REAR decides.
        if !self.visibility.is_supernode() || self.index.offer(&(self.me, id)).is_some() {
            return Some(OrderRoute::Here(id));
        }
        // A member orders here if it can't reach the provider. If this node can't either, the member learns that at once.
        let is_passed_on = |offer: &&Offer| {
            let provider = &offer.flavour.provider;
            self.index.scope_of(offer) == OfferScope::Domain
                && (provider.addresses.is_empty() || !self.endpoints.is_down(&provider.node))
        };
        let domains = self.best_offer(now, Viewer::Member, self.index.with_id(id).filter(is_passed_on));
        if let Some(offer) = domains {
            return Some(self.next_hop(offer, Margin::default(), false));
        }
        let offer = self.best_offer(now, Viewer::Member, self.index.by_inward_id(id))?;
        Some(self.next_hop(offer, self.config.margin, true))
    }

    fn route_for_partner(&self, now: Time, id: FlavourId, partner: DomainKey) -> Option<Found> {
        if !self.visibility.is_supernode() {
            return None;
        }
        let viewer = Viewer::Partner(partner);
        let filter = self.viewer_filter(now, viewer);
        let route = |offer: &Offer| filter.zone_for_order(self.index.scope_of(offer), offer, id);
        let offer =
            self.best_offer(now, viewer, self.index.by_outward_id(id).filter(|offer| route(offer).is_some()))?;
        let has_slots = self.index.scope_of(offer) != OfferScope::Foreign && lending::has_slots(&offer.flavour);
        Some(Found {
            route: self.route_from_abroad(offer),
            zone: route(offer)?,
            most: filter.most_of(offer),
            has_slots,
        })
    }

    /// Returns the route behind a stub. An empty order takes no quota, and its provider checks the key to the data.
    fn route_to_data(&self, now: Time, origin: FlavourId, partner: DomainKey) -> Option<OrderRoute> {
        let filter = self.viewer_filter(now, Viewer::Partner(partner));
        let offers = [OfferScope::Own, OfferScope::Domain].into_iter().flat_map(|scope| self.index.all(scope));
        let named = offers
            .filter(|offer| offer.flavour.origin == origin && filter.stub(self.index.scope_of(offer), offer).is_some());
        self.best_offer(now, Viewer::Me, named).map(|offer| self.route_from_abroad(offer))
    }

    fn route_from_abroad(&self, offer: &Offer) -> OrderRoute {
        match self.index.scope_of(offer) {
            OfferScope::Own => OrderRoute::Here(offer.flavour.id),
            OfferScope::Domain | OfferScope::Others => self.next_hop(offer, self.config.margin, false),
            OfferScope::Foreign => self.next_hop(offer, self.config.margin, true),
        }
    }

    /// Returns the best offer for an id among those that the viewer may see: own offers first, then reachable
    /// providers, then the lowest latency.
    fn best_offer<'a>(&self, now: Time, viewer: Viewer, offers: impl Iterator<Item = &'a Offer>) -> Option<&'a Offer> {
        let filter = self.viewer_filter(now, viewer);
        offers.filter(|offer| filter.visible_offer(self.index.scope_of(offer), offer).is_some()).min_by_key(|offer| {
            let node = &offer.flavour.provider.node;
            let own = self.index.scope_of(offer) != OfferScope::Own;
            (own, self.endpoints.is_down(node), self.endpoints.round_trip_ms(node).unwrap_or(u32::MAX))
        })
    }

    fn next_hop(&self, offer: &Offer, margin: Margin, abroad: bool) -> OrderRoute {
        let (mut seller, flavour) = (offer.flavour.provider.clone(), offer.flavour.id);
        // All supernodes of a domain use the same ids for partners, so any of them can replace an unreachable one.
        if abroad && self.endpoints.is_down(&seller.node) {
            let mut others = self.endpoints.all(Group::Partner(offer.flavour.domain.key));
            seller = others.next().unwrap_or(seller);
        }
        OrderRoute::Onward(Box::new(NextHop { seller, flavour, margin, abroad }))
    }
}
