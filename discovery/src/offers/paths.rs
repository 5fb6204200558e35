//! Chooses the paths to an offer of this domain: directly to its owner, or through a supernode.
//!
//! ```text
//!  this node knows                        the offer names the owner     the offer names a supernode
//!  nothing                                direct, then supernodes       the supernode
//!  a dial or an order has just failed     supernodes, then direct       the supernode
//!  connected by a hole, or without NAT    direct, then supernodes       direct, then the supernode
//!  the owner has disconnected since       none                          the supernode
//! ```
//! A supernode names itself if it expects that the reader can't connect to the owner (`peers/addresses.rs`). Each path is a candidate.
//! REAR ranks the first one, and tries the others only if the order doesn't reach the owner.

use std::collections::BTreeSet;

use kernel::{Span, Time};
use manager_messages::OfferQuery;
use rear_proto::{Selector, local::Candidate};

use super::{Offers, search::Search};
use crate::{
    index::{Offer, OfferScope},
    peers::Peers,
    visibility::Viewer,
};

impl Offers {
    pub(crate) fn find(&self, now: Time, peers: &Peers, pick: &OfferQuery, k: usize, max_age: Span) -> Vec<Candidate> {
        let fresh = |offer: &Offer| {
            // A supernode doesn't query its members: their feeds report each change.
            let is_fed = self.visibility.is_supernode()
                && offer.flavour.domain.key == self.visibility.own_domain()
                && peers.endpoints.get(&offer.flavour.provider.node).is_some_and(|provider| provider.up);
            offer.reception.is_some_and(|report| report.expires > now && (is_fed || now.since(report.seen) <= max_age))
        };
        match pick {
            OfferQuery::Matching(selector) => self.on_paths(now, peers, selector, k, fresh),
            OfferQuery::Standby(selector) => {
                let search =
                    Search { viewer: Viewer::Me, scopes: &[OfferScope::Others], selector, sender: None, most: k };
                let busy =
                    self.busy_offers(now, peers, &search, |busy| fresh(busy.offer) && self.has_path(peers, busy.offer));
                let mut candidates = self.on_paths(now, peers, selector, k, fresh);
                candidates.extend(self.candidates_on_paths(now, peers, busy.iter().map(|busy| busy.offer).collect()));
                candidates
            }
            OfferQuery::WithData(name) => {
                let named = self.index.all(OfferScope::Others).filter(|offer| offer.is_named(*name));
                let usable = named.filter(|offer| fresh(offer) && self.has_path(peers, offer));
                self.candidates_on_paths(now, peers, usable.take(k).collect())
            }
            // The caller named this flavour, so it may try it even if its provider seems unreachable.
            OfferQuery::Flavour(id, provider) => {
                let offers = self.index.with_id(*id).filter(|offer| fresh(offer)).take(k).collect();
                let mut candidates = self.candidates_on_paths(now, peers, offers);
                candidates.retain(|path| {
                    provider.is_none_or(|node| node == path.flavour.provider.node || node == path.flavour.owner)
                });
                candidates
            }
        }
    }

    /// Returns a candidate for each path to the matching offers.
    fn on_paths(
        &self,
        now: Time,
        peers: &Peers,
        selector: &Selector,
        k: usize,
        usable: impl Fn(&Offer) -> bool,
    ) -> Vec<Candidate> {
        let matches = self.matching(peers, selector, k, |offer| usable(offer) && self.has_path(peers, offer));
        self.candidates_on_paths(now, peers, matches)
    }

    /// Returns whether the seller of an offer may be there: an order at an absent one costs a whole deadline. Idle connections close,
    /// so a supernode's later report counts more than that.
    pub(crate) fn has_path(&self, peers: &Peers, offer: &Offer) -> bool {
        let seller = offer.flavour.provider.node;
        let Some(endpoint) = peers.endpoints.get(&seller).filter(|endpoint| !endpoint.up) else { return true };
        self.is_of_member(offer)
            && offer.reception.is_some_and(|report| report.via != seller && report.seen > endpoint.since)
    }

    /// Returns a candidate for each path to these offers, the best path of each first.
    fn candidates_on_paths(&self, now: Time, peers: &Peers, mut offers: Vec<&Offer>) -> Vec<Candidate> {
        // The owner's own report knows all paths.
        offers.sort_by_key(|offer| self.is_of_member(offer) && offer.flavour.provider.node != offer.flavour.owner);
        let mut candidates = Vec::new();
        let mut known = BTreeSet::new();
        for (offer, named) in offers.into_iter().filter_map(|offer| Some((offer, offer.candidate()?))) {
            let sellers = if self.is_of_member(offer) {
                peers.paths_to(now, offer)
            } else {
                vec![offer.flavour.provider.clone()]
            };
            for seller in sellers.into_iter().filter(|seller| known.insert((seller.node, offer.flavour.id))) {
                let mut candidate = named.clone();
                candidate.flavour.provider = seller;
                candidates.push(candidate);
            }
        }
        candidates
    }

    /// Returns whether this is a plain node, and the offer one of its domain.
    fn is_of_member(&self, offer: &Offer) -> bool {
        offer.flavour.domain.key == self.visibility.own_domain() && !self.visibility.is_supernode()
    }
}
