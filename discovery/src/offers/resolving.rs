//! Resolves the flavour id of an order (RESERVE_FLAVOUR) to an offer of this node, or to the next seller.
//!
//! A buyer orders under the id that it has seen, which is an alias if the offer has crossed the domain border.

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

/// Where a partner's order must go, and the limits that apply to it.
struct PartnerRoute {
    route: OrderRoute,
    /// The zone whose quota the order uses; `None` if an `expose` rule shows the offer.
    zone: Option<ZoneId>,
    /// The most that the partner can have, if other partners have guarantees.
    most: Option<Resources>,
    /// Whether the provider has jobs that take turns with other users of their domain.
    has_slots: bool,
}

impl Offers {
    /// Returns the route of an order, and what the order takes of a partner's quota, if anything.
    ///
    /// `returns` says that the buyer claims to return to data that it has kept at the provider.
    pub(crate) fn resolve(
        &self,
        now: Time,
        peers: &Peers,
        flavour: FlavourId,
        partition: Resources,
        returns: bool,
        caller: Caller,
    ) -> (Result<OrderRoute, Refusal>, Option<Box<QuotaOrder>>) {
        let partner = match caller {
            Caller::Member(_) => {
                let route = self.route_for_member(now, peers, flavour);
                return (route.ok_or_else(|| not_offered(flavour)), None);
            }
            Caller::Partner { domain, on: true } => domain,
            Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => {
                return (Err(not_offered(flavour)), None);
            }
        };

        let Some(PartnerRoute { route, zone, most, has_slots }) = self.route_for_partner(now, peers, flavour, partner)
        else {
            // The partner can't buy this offer, but it may still fetch its data with an empty order.
            let only_fetches_data = returns && partition.is_zero();
            let route = if only_fetches_data { self.route_to_data(now, peers, flavour, partner) } else { None };
            return (route.ok_or_else(|| not_offered(flavour)), None);
        };

        if let Some(zone) = zone {
            let quota_order = QuotaOrder { partner, free: most, zone, partition, returns, has_slots };
            return (Ok(route), Some(Box::new(quota_order)));
        }

        // This order counts against no quota, so its amount is checked here. If it returns to data, its storage is left
        // to the provider, which knows the data.
        let checked = if returns { Resources { storage: Quantity::ZERO, ..partition } } else { partition };
        if let Some(most) = most
            && most.holds(&checked).is_err()
        {
            let text =
                format!("only {most} of flavour {flavour} is available: the rest is guaranteed to other partners");
            return (Err(Refusal::new(Code::Unavailable, text)), None);
        }
        (Ok(route), None)
    }

    /// Returns the route of an order from a node of this domain, or `None` if no such offer is known.
    fn route_for_member(&self, now: Time, peers: &Peers, id: FlavourId) -> Option<OrderRoute> {
        // At a plain node, a flavour that was added a moment ago may not be in the index yet, so REAR decides.
        if !self.visibility.is_supernode() || self.index.offer(&(self.me, id)).is_some() {
            return Some(OrderRoute::Here(id));
        }

        // A member orders another member's offer here if it can't reach the provider. If this node can't reach the
        // provider either, the member learns that at once.
        let of_members = self.index.with_id(id).filter(|offer| {
            let provider = &offer.flavour.provider;
            self.index.scope_of(offer) == OfferScope::Domain
                && (provider.addresses.is_empty() || !peers.endpoints.is_down(&provider.node))
        });
        if let Some(offer) = self.best_offer(now, peers, Viewer::Member, of_members) {
            return Some(next_hop(peers, offer, Margin::default(), false));
        }

        // Otherwise the id must be the alias of a partner's offer.
        let offer = self.best_offer(now, peers, Viewer::Member, self.index.by_inward_id(id))?;
        Some(next_hop(peers, offer, self.config.margin, true))
    }

    /// Returns the route of a partner's order, or `None` if the partner may not order any offer under this id.
    fn route_for_partner(&self, now: Time, peers: &Peers, id: FlavourId, partner: DomainKey) -> Option<PartnerRoute> {
        if !self.visibility.is_supernode() {
            return None;
        }

        let viewer = Viewer::Partner(partner);
        let filter = self.viewer_filter(now, viewer);
        let orderable = self
            .index
            .by_outward_id(id)
            .filter(|offer| filter.zone_for_order(self.index.scope_of(offer), offer, id).is_some());
        let offer = self.best_offer(now, peers, viewer, orderable)?;

        let scope = self.index.scope_of(offer);
        Some(PartnerRoute {
            route: self.route_from_abroad(peers, offer),
            zone: filter.zone_for_order(scope, offer, id)?,
            most: filter.most_of(offer),
            has_slots: scope != OfferScope::Foreign && lending::has_slots(&offer.flavour),
        })
    }

    /// Returns the route to the offer that a stub stands for.
    ///
    /// An order for a stub is empty, so it takes no quota. The provider checks that the buyer has the key to the data.
    fn route_to_data(&self, now: Time, peers: &Peers, origin: FlavourId, partner: DomainKey) -> Option<OrderRoute> {
        let filter = self.viewer_filter(now, Viewer::Partner(partner));
        let with_stub = self
            .index
            .of_domain()
            .filter(|offer| offer.flavour.origin == origin && filter.stub(self.index.scope_of(offer), offer).is_some());
        // The partner may not see the offer itself, so choose as this node.
        let offer = self.best_offer(now, peers, Viewer::Me, with_stub)?;
        Some(self.route_from_abroad(peers, offer))
    }

    /// Returns the route to an offer for an order that comes from another domain.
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
            let is_remote = self.index.scope_of(offer) != OfferScope::Own;
            (is_remote, peers.endpoints.is_down(node), peers.endpoints.round_trip_ms(node).unwrap_or(u32::MAX))
        })
    }
}

/// Returns the route to an offer's provider. `abroad` says that the provider is in another domain.
fn next_hop(peers: &Peers, offer: &Offer, margin: Margin, abroad: bool) -> OrderRoute {
    let mut seller = offer.flavour.provider.clone();
    // All supernodes of a domain use the same ids for partners, so any of them can replace an unreachable one.
    if abroad
        && peers.endpoints.is_down(&seller.node)
        && let Some(replacement) = peers.endpoints.all(Group::Partner(offer.flavour.domain.key)).next()
    {
        seller = replacement;
    }
    OrderRoute::Onward(Box::new(NextHop { seller, flavour: offer.flavour.id, margin, abroad }))
}

/// Returns the refusal for a flavour that is missing or hidden. It is the same for both, so that the caller learns
/// nothing from it.
fn not_offered(flavour: FlavourId) -> Refusal {
    Refusal::new(Code::NotFound, format!("flavour {flavour} is not offered here"))
}
