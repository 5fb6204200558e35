//! Searches the index for a viewer.

use std::{
    cmp::{Ordering, Reverse},
    collections::BTreeMap,
    sync::Arc,
};

use kernel::{FlavourId, NodeId, Time};
use rear_proto::{Flavour, Selector, lending::LendingTerms, local::Candidate, price::Rate};

use super::Offers;
use crate::{
    index::{Offer, OfferScope, ScanBudget, by_price, shortlist, whole_price},
    lending,
    peers::{Group, Peers},
    query::{self, ListQuery},
    visibility::{Viewer, VisibleOffer},
};

/// A search for a viewer.
#[derive(Debug)]
pub(crate) struct Search<'a> {
    pub(crate) viewer: Viewer,
    pub(crate) scopes: &'a [OfferScope],
    pub(crate) selector: &'a Selector,
    /// The node that sent the query; its own offers are left out.
    pub(crate) sender: Option<NodeId>,
    pub(crate) most: usize,
}

/// An offer as a viewer sees it.
#[derive(Debug)]
pub(crate) struct SearchHit<'a> {
    visible: VisibleOffer<'a>,
    price: Rate,
    /// The number of nodes to the owner, then the latency; less is better.
    distance: (u8, u32),
    /// Position in the order of the search.
    position: usize,
}

impl SearchHit<'_> {
    fn is_better(&self, other: &Self) -> bool {
        by_price(&self.price, &other.price).then(self.distance.cmp(&other.distance)) == Ordering::Less
    }

    pub(crate) fn view(&self) -> Arc<Flavour> {
        self.visible.view()
    }

    pub(crate) fn candidate(&self) -> Option<Candidate> {
        self.visible.offer.candidate()
    }
}

impl Offers {
    /// Returns matching offers, cheapest first, and whether there may be more. Of several paths to the same capacity,
    /// returns only the best. Leaves out offers of unreachable nodes.
    ///
    /// If the query excludes the best path, the next one is returned. So if an attacker copies an offer's origin to
    /// hide it, the attacker refuses one order, is excluded, and no longer hides the offer.
    pub(crate) fn search_for(
        &self,
        now: Time,
        peers: &Peers,
        search: &Search<'_>,
        is_excluded: impl Fn(&FlavourId) -> bool,
    ) -> (Vec<SearchHit<'_>>, bool) {
        let Search { viewer, scopes, selector, sender, most } = *search;
        let filter = self.viewer_filter(now, viewer).read_by(sender.map(|node| (node, &peers.addresses)));
        let is_for_this_node = viewer == Viewer::Me;
        // A query without filters returns all offers, even those without free capacity.
        let has_no_filters = !is_for_this_node && selector.filters.is_empty();
        let (early_selector, full_selector) = if is_for_this_node {
            (selector.clone(), selector.clone())
        } else {
            (query::filters_before_changes(selector, viewer), query::for_provider(selector))
        };
        let mut budget = ScanBudget::of(selector);
        let (mut best, mut more, mut position) = (BTreeMap::<FlavourId, SearchHit<'_>>::new(), false, 0);
        let is_visible = |scope: &OfferScope| *scope != OfferScope::Foreign || filter.sees_foreign_offers();
        let scopes = scopes.iter().copied().filter(is_visible);
        let (count, possible) = self.index.possible_matches(scopes, &early_selector);
        for offer in possible {
            if budget.is_enough(best.len(), most, count) {
                more = true;
                break;
            }
            budget.charge(&offer.flavour);
            position += 1;
            let provider = &offer.flavour.provider.node;
            if sender == Some(*provider) || peers.endpoints.is_down(provider) {
                continue;
            }
            let round_trip = if is_for_this_node { peers.endpoints.round_trip_ms(provider) } else { None };
            if !is_for_this_node
                && !early_selector.filters.is_empty()
                && early_selector.fit(&offer.flavour, None).is_none()
            {
                continue;
            }
            let scope = self.index.scope_of(offer);
            let Some(visible) = filter.visible_offer(scope, offer) else { continue };
            let view = visible.flavour();
            let price = if has_no_filters {
                whole_price(&view.price)
            } else {
                let Some(fit) = full_selector.fit(view, round_trip) else { continue };
                fit.price
            };
            if is_excluded(&view.id) {
                continue;
            }
            let origin = view.origin;
            let hit = SearchHit { visible, price, distance: distance(peers, scope, offer), position };
            if best.get(&origin).is_none_or(|known| hit.is_better(known)) {
                best.insert(origin, hit);
            }
        }
        let mut hits: Vec<_> = best.into_values().collect();
        hits.sort_by(|a, b| by_price(&a.price, &b.price).then(a.position.cmp(&b.position)));
        if !is_for_this_node {
            let mut ids = std::collections::BTreeSet::new();
            hits.retain(|hit| ids.insert(hit.visible.flavour().id));
        }
        more |= hits.len() > most;
        (shortlist(hits, most, |hit| self.index.seller_of(hit.visible.offer)), more)
    }

    /// Returns the offers that would match without their guests, or if they weren't closed. Those of the own domain come first,
    /// youngest guests first, and closed ones last.
    pub(crate) fn busy_offers(
        &self,
        now: Time,
        peers: &Peers,
        search: &Search<'_>,
        is_usable: impl Fn(&VisibleOffer<'_>) -> bool,
    ) -> Vec<VisibleOffer<'_>> {
        let mut busy = search.scopes.iter().flat_map(|scope| self.index.busy(*scope)).peekable();
        if search.most == 0 || busy.peek().is_none() {
            return Vec::new();
        }
        let filter = self.viewer_filter(now, search.viewer).read_by(search.sender.map(|node| (node, &peers.addresses)));
        let mut budget = ScanBudget::of(search.selector);
        let mut found = Vec::new();
        for offer in busy {
            if budget.is_over() {
                break;
            }
            budget.charge(&offer.flavour);
            let round_trip = peers.endpoints.round_trip_ms(&offer.flavour.provider.node);
            let visible = filter.visible_offer(self.index.scope_of(offer), offer).filter(&is_usable);
            found.extend(visible.filter(|busy| lending::matches_later(search.selector, busy.flavour(), round_trip)));
        }
        found.sort_by_cached_key(|busy| {
            let terms = LendingTerms::read(&busy.flavour().properties);
            let youngest = terms.youngest.filter(|_| self.index.scope_of(busy.offer) != OfferScope::Foreign);
            (Reverse(youngest), terms.closed.is_some())
        });
        shortlist(found, search.most, |busy| self.index.seller_of(busy.offer))
    }

    /// Returns the offers that the viewer knows by this origin or id, whether they match the selector or not, or else their stubs.
    pub(crate) fn named_offers(
        &self,
        now: Time,
        peers: &Peers,
        search: &Search<'_>,
        name: FlavourId,
    ) -> Vec<Arc<Flavour>> {
        let filter = self.viewer_filter(now, search.viewer).read_by(search.sender.map(|node| (node, &peers.addresses)));
        let is_usable = |provider: &NodeId| search.sender != Some(*provider) && !peers.endpoints.is_down(provider);
        let offers = search.scopes.iter().flat_map(|scope| self.index.all(*scope));
        offers
            .filter(|offer| offer.is_named(name) && is_usable(&offer.flavour.provider.node))
            .filter_map(|offer| {
                let scope = self.index.scope_of(offer);
                filter.visible_flavour(scope, offer).or_else(|| filter.stub(scope, offer).map(Arc::new))
            })
            .filter(|visible| visible.origin == name || visible.id == name)
            .take(search.most)
            .collect()
    }

    pub(crate) fn matching(
        &self,
        peers: &Peers,
        selector: &Selector,
        k: usize,
        usable: impl Fn(&Offer) -> bool,
    ) -> Vec<&Offer> {
        let round_trip = |node: &NodeId| peers.endpoints.round_trip_ms(node);
        let (matches, _) = self.index.matching(OfferScope::Others, selector, k, usable, round_trip);
        matches.into_iter().map(|found| found.offer).collect()
    }

    /// Returns a query in the form for a group: selector and excluded ids are translated across the border, and ids
    /// without a translation are left out.
    pub(crate) fn query_for(&self, query: &ListQuery, group: Group) -> ListQuery {
        let to = match group {
            Group::Neighbour | Group::Supernode => return query.clone(),
            // Plain nodes know only the catalogues of their own domain, where the ids are the same.
            Group::Catalogue if !self.visibility.is_supernode() => return query.clone(),
            Group::Partner(domain) => Some(domain),
            Group::Catalogue => None,
        };
        let is_theirs = |offer: &&Offer| {
            self.index.scope_of(offer) == OfferScope::Foreign
                && to.is_none_or(|domain| offer.flavour.domain.key == domain)
        };
        let exclude = query
            .exclude
            .iter()
            .flat_map(|id| self.offers_by_id(query.viewer, *id))
            .filter(is_theirs)
            .map(|offer| offer.flavour.id)
            .collect();
        let selector = query::filters_for_partners(&query.selector, query.viewer, &self.visibility);
        ListQuery { selector, exclude, ..query.clone() }
    }

    /// Returns the offers that have this id for a viewer.
    fn offers_by_id(&self, viewer: Viewer, id: FlavourId) -> Box<dyn Iterator<Item = &Offer> + '_> {
        match viewer {
            Viewer::Me => Box::new(self.index.with_id(id)),
            Viewer::Member => Box::new(self.index.by_inward_id(id)),
            Viewer::Partner(_) => Box::new(self.index.by_outward_id(id)),
        }
    }
}

/// Returns the number of nodes to the owner and the latency.
fn distance(peers: &Peers, scope: OfferScope, offer: &Offer) -> (u8, u32) {
    let hops = match scope {
        OfferScope::Own => 0,
        OfferScope::Domain if offer.flavour.provider.node == offer.flavour.owner => 1,
        OfferScope::Domain => 2,
        OfferScope::Foreign | OfferScope::Others => 3,
    };
    (hops, peers.endpoints.round_trip_ms(&offer.flavour.provider.node).unwrap_or(u32::MAX))
}
