//! Chooses the paths to an offer of this domain: directly to its owner, or through a supernode.
//!
//! ```text
//!  this node knows                        the offer names the owner     the offer names a supernode
//!  nothing                                direct, then supernodes       the supernode
//!  a dial or an order has just failed     supernodes, then direct       the supernode
//!  connected by a hole, or without NAT    direct, then supernodes       direct, then the supernode
//!  the owner has disconnected since       none                          the supernode
//! ```
//! A supernode names itself as the provider if it expects that the node that asked can't connect to the owner
//! (`peers/addresses.rs`). REAR gets one candidate for each path. It ranks the first, and only tries the others if the
//! order doesn't reach the owner.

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
    /// Returns the candidates that REAR asks for: one for each path to each of up to `k` offers.
    pub(crate) fn find(&self, now: Time, peers: &Peers, pick: &OfferQuery, k: usize, max_age: Span) -> Vec<Candidate> {
        match pick {
            OfferQuery::Matching(selector) => self.matching_candidates(now, peers, selector, k, max_age),
            OfferQuery::Standby(selector) => {
                let search =
                    Search { viewer: Viewer::Me, scopes: &[OfferScope::Others], selector, sender: None, most: k };
                let busy = self.busy_offers(now, peers, &search, |busy| {
                    self.is_fresh(now, peers, busy.offer, max_age) && self.has_path(peers, busy.offer)
                });
                let busy = busy.iter().map(|busy| busy.offer).collect();

                let mut candidates = self.matching_candidates(now, peers, selector, k, max_age);
                candidates.extend(self.candidates_on_paths(now, peers, busy));
                candidates
            }
            OfferQuery::WithData(name) => {
                let usable = self
                    .index
                    .all(OfferScope::Others)
                    .filter(|offer| offer.is_named(*name))
                    .filter(|offer| self.is_fresh(now, peers, offer, max_age) && self.has_path(peers, offer));
                self.candidates_on_paths(now, peers, usable.take(k).collect())
            }
            // The caller has named this flavour, so it may try the flavour even if the provider seems unreachable.
            OfferQuery::Flavour(id, provider) => {
                let fresh = self.index.with_id(*id).filter(|offer| self.is_fresh(now, peers, offer, max_age));
                let mut candidates = self.candidates_on_paths(now, peers, fresh.take(k).collect());
                if let Some(node) = *provider {
                    candidates.retain(|path| path.flavour.provider.node == node || path.flavour.owner == node);
                }
                candidates
            }
        }
    }

    /// Returns whether an offer is a candidate that hasn't expired, and whose latest report is recent enough.
    fn is_fresh(&self, now: Time, peers: &Peers, offer: &Offer, max_age: Span) -> bool {
        let Some(reception) = offer.reception else { return false };
        // A supernode doesn't query its members. Their feeds report each change, so an old report is still accurate.
        let is_kept_up_to_date = self.visibility.is_supernode()
            && offer.flavour.domain.key == self.visibility.own_domain()
            && peers.endpoints.get(&offer.flavour.provider.node).is_some_and(|provider| provider.up);
        reception.expires > now && (is_kept_up_to_date || now.since(reception.seen) <= max_age)
    }

    /// Returns a candidate for each path to up to `k` fresh offers that match a selector.
    fn matching_candidates(
        &self,
        now: Time,
        peers: &Peers,
        selector: &Selector,
        k: usize,
        max_age: Span,
    ) -> Vec<Candidate> {
        let matches = self.matching(peers, selector, k, |offer| {
            self.is_fresh(now, peers, offer, max_age) && self.has_path(peers, offer)
        });
        self.candidates_on_paths(now, peers, matches)
    }

    /// Returns whether the seller of an offer may be reachable. An order to an absent seller wastes a whole timeout.
    pub(crate) fn has_path(&self, peers: &Peers, offer: &Offer) -> bool {
        let seller = offer.flavour.provider.node;
        let Some(endpoint) = peers.endpoints.get(&seller) else { return true };
        if endpoint.up {
            return true;
        }
        // The connection may only have closed because it was idle. If a supernode has reported the offer since then,
        // the seller is probably still there.
        self.is_of_member(offer)
            && offer.reception.is_some_and(|reception| reception.via != seller && reception.seen > endpoint.since)
    }

    /// Returns a candidate for each path to these offers, the best path of each first.
    fn candidates_on_paths(&self, now: Time, peers: &Peers, mut offers: Vec<&Offer>) -> Vec<Candidate> {
        // Put the copies that a supernode resells last: an offer that names its owner as the provider yields all paths.
        offers.sort_by_key(|offer| self.is_of_member(offer) && offer.flavour.provider.node != offer.flavour.owner);

        let mut candidates = Vec::new();
        let mut known_paths = BTreeSet::new();
        for offer in offers {
            let Some(reported) = offer.candidate() else { continue };
            let sellers = if self.is_of_member(offer) {
                peers.paths_to(now, offer)
            } else {
                vec![offer.flavour.provider.clone()]
            };
            for seller in sellers {
                if known_paths.insert((seller.node, offer.flavour.id)) {
                    let mut candidate = reported.clone();
                    candidate.flavour.provider = seller;
                    candidates.push(candidate);
                }
            }
        }
        candidates
    }

    /// Returns whether this node is a plain node and the offer belongs to its domain. Only such offers have
    /// several paths.
    fn is_of_member(&self, offer: &Offer) -> bool {
        offer.flavour.domain.key == self.visibility.own_domain() && !self.visibility.is_supernode()
    }
}
