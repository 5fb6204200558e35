//! Searches the index for the offers that match a selector, in the form in which a viewer sees them.
//!
//! The same capacity can be on offer along several paths, for example through two supernodes. All these offers have the
//! same *origin*: the id that the owner gave the offer.

use std::{
    cmp::{Ordering, Reverse},
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{FlavourId, NodeId, Time};
use rear_proto::{Flavour, Selector, local::Candidate, price::Rate};

use super::Offers;
use crate::{
    index::{Offer, OfferScope, ScanBudget, by_price, shortlist, whole_price},
    lending,
    peers::{Group, Peers},
    query::{self, ListQuery},
    visibility::{Viewer, ViewerFilter, VisibleOffer},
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
    /// The number of hops to the owner, and then the latency in milliseconds. Less is better.
    distance: (u8, u32),
    /// How many offers the search had examined when it found this one. Breaks ties between equal prices.
    position: usize,
}

impl SearchHit<'_> {
    /// Returns whether this path to an offer is cheaper than `other`, or costs the same and is shorter.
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
    /// Returns the matching offers, cheapest first, and whether there may be more.
    ///
    /// Of several paths to the same capacity, only the best is returned. Offers of unreachable nodes are left out.
    ///
    /// If the query excludes the best path, the next best is returned. So an attacker can't hide an offer for long by
    /// copying its origin: once the attacker has refused one order, it is excluded, and the real offer appears.
    pub(crate) fn search_for(
        &self,
        now: Time,
        peers: &Peers,
        search: &Search<'_>,
        is_excluded: impl Fn(&FlavourId) -> bool,
    ) -> (Vec<SearchHit<'_>>, bool) {
        let Search { viewer, scopes, selector, sender, most } = *search;
        let filter = self.filter_for_search(now, peers, search);
        let is_for_this_node = viewer == Viewer::Me;
        // Another node's query without filters gets all offers, even those without free capacity.
        let wants_all_offers = !is_for_this_node && selector.filters.is_empty();

        // The early selector applies to offers as they are stored, and the full selector to offers as the
        // viewer sees them.
        let early_selector =
            if is_for_this_node { selector.clone() } else { query::filters_before_changes(selector, viewer) };
        let full_selector = if is_for_this_node { selector.clone() } else { query::for_provider(selector) };
        let has_early_check = !is_for_this_node && !early_selector.filters.is_empty();

        let scopes =
            scopes.iter().copied().filter(|scope| *scope != OfferScope::Foreign || filter.sees_foreign_offers());
        let (count, possible) = self.index.possible_matches(scopes, &early_selector);
        let mut budget = ScanBudget::of(selector);
        let mut best_by_origin = BTreeMap::<FlavourId, SearchHit<'_>>::new();
        let mut more = false;
        for (position, offer) in possible.enumerate() {
            if budget.is_enough(best_by_origin.len(), most, count) {
                more = true;
                break;
            }
            budget.charge(&offer.flavour);

            let provider = &offer.flavour.provider.node;
            if sender == Some(*provider) || peers.endpoints.is_down(provider) {
                continue;
            }
            // Rule the offer out before it is copied and rewritten for the viewer, if possible.
            if has_early_check && early_selector.fit(&offer.flavour, None).is_none() {
                continue;
            }

            let scope = self.index.scope_of(offer);
            let Some(visible) = filter.visible_offer(scope, offer) else { continue };
            let view = visible.flavour();
            let price = if wants_all_offers {
                whole_price(&view.price)
            } else {
                // The latency that this node has measured says nothing about the latency from another node.
                let round_trip = if is_for_this_node { peers.endpoints.round_trip_ms(provider) } else { None };
                let Some(fit) = full_selector.fit(view, round_trip) else { continue };
                fit.price
            };
            if is_excluded(&view.id) {
                continue;
            }

            let origin = view.origin;
            let hit = SearchHit { visible, price, distance: distance(peers, scope, offer), position };
            if best_by_origin.get(&origin).is_none_or(|known| hit.is_better(known)) {
                best_by_origin.insert(origin, hit);
            }
        }

        let mut hits: Vec<_> = best_by_origin.into_values().collect();
        hits.sort_by(|one, other| by_price(&one.price, &other.price).then(one.position.cmp(&other.position)));
        if !is_for_this_node {
            // Of several offers with the same id, keep only the cheapest.
            let mut ids = BTreeSet::new();
            hits.retain(|hit| ids.insert(hit.visible.flavour().id));
        }
        more |= hits.len() > most;
        (shortlist(hits, most, |hit| self.index.seller_of(hit.visible.offer)), more)
    }

    /// Returns the filter for a search's viewer, which also knows whether the sender can connect to each provider.
    fn filter_for_search<'a>(&'a self, now: Time, peers: &'a Peers, search: &Search<'_>) -> ViewerFilter<'a> {
        let reader = search.sender.map(|node| (node, &peers.addresses));
        self.viewer_filter(now, search.viewer).read_by(reader)
    }

    /// Returns the offers that would match without their guests, or if they weren't closed to guests.
    ///
    /// The offers of this node's own domain come first, starting with the one whose guest arrived last.
    /// Closed offers come last.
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

        let filter = self.filter_for_search(now, peers, search);
        let mut budget = ScanBudget::of(search.selector);
        let mut found = Vec::new();
        for offer in busy {
            if budget.is_over() {
                break;
            }
            budget.charge(&offer.flavour);
            let round_trip = peers.endpoints.round_trip_ms(&offer.flavour.provider.node);
            if let Some(visible) = filter.visible_offer(self.index.scope_of(offer), offer)
                && is_usable(&visible)
                && lending::matches_later(search.selector, visible.flavour(), round_trip)
            {
                found.push(visible);
            }
        }

        found.sort_by_cached_key(|busy| {
            let terms = busy.flavour().lending;
            let is_foreign = self.index.scope_of(busy.offer) == OfferScope::Foreign;
            let youngest = if is_foreign { None } else { terms.youngest };
            (Reverse(youngest), terms.closed.is_some())
        });
        shortlist(found, search.most, |busy| self.index.seller_of(busy.offer))
    }

    /// Returns the offers that the viewer knows by this origin or id, whether or not they match the selector.
    ///
    /// In place of an offer that the viewer may no longer see, returns its stub, which only leads to the viewer's data.
    pub(crate) fn named_offers(
        &self,
        now: Time,
        peers: &Peers,
        search: &Search<'_>,
        name: FlavourId,
    ) -> Vec<Arc<Flavour>> {
        let filter = self.filter_for_search(now, peers, search);
        let mut found = Vec::new();
        for offer in search.scopes.iter().flat_map(|scope| self.index.all(*scope)) {
            if found.len() >= search.most {
                break;
            }
            let provider = &offer.flavour.provider.node;
            if !offer.is_named(name) || search.sender == Some(*provider) || peers.endpoints.is_down(provider) {
                continue;
            }

            let scope = self.index.scope_of(offer);
            let visible = if let Some(visible) = filter.visible_flavour(scope, offer) {
                visible
            } else if let Some(stub) = filter.stub(scope, offer) {
                Arc::new(stub)
            } else {
                continue;
            };
            // `is_named` accepts the offer's id for any viewer, but only the id for this viewer counts.
            if visible.origin == name || visible.id == name {
                found.push(visible);
            }
        }
        found
    }

    /// Returns up to `k` usable candidates that match a selector, cheapest first.
    pub(crate) fn matching(
        &self,
        peers: &Peers,
        selector: &Selector,
        k: usize,
        usable: impl Fn(&Offer) -> bool,
    ) -> Vec<&Offer> {
        let (matches, _) =
            self.index.matching(OfferScope::Others, selector, k, usable, |node| peers.endpoints.round_trip_ms(node));
        matches.into_iter().map(|found| found.offer).collect()
    }

    /// Returns a query in the form in which it is sent to a group of endpoints.
    ///
    /// Across the domain border, the selector and the excluded ids are translated. Ids without a
    /// translation are left out.
    pub(crate) fn query_for(&self, query: &ListQuery, group: Group) -> ListQuery {
        // A partner only knows the ids of its own offers, while a catalogue knows those of every domain.
        let only_domain = match group {
            Group::Neighbour | Group::Supernode => return query.clone(),
            // Plain nodes only know the catalogues of their own domain, where the ids are the same.
            Group::Catalogue if !self.visibility.is_supernode() => return query.clone(),
            Group::Partner(domain) => Some(domain),
            Group::Catalogue => None,
        };
        let exclude = query
            .exclude
            .iter()
            .flat_map(|id| self.offers_by_id(query.viewer, *id))
            .filter(|offer| self.index.scope_of(offer) == OfferScope::Foreign)
            .filter(|offer| only_domain.is_none_or(|domain| offer.flavour.domain.key == domain))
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

/// Returns the number of hops to an offer's owner, and the latency to its provider in milliseconds.
fn distance(peers: &Peers, scope: OfferScope, offer: &Offer) -> (u8, u32) {
    let hops = match scope {
        OfferScope::Own => 0,
        OfferScope::Domain if offer.flavour.provider.node == offer.flavour.owner => 1,
        OfferScope::Domain => 2,
        OfferScope::Foreign | OfferScope::Others => 3,
    };
    (hops, peers.endpoints.round_trip_ms(&offer.flavour.provider.node).unwrap_or(u32::MAX))
}
