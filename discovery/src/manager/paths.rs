//! Chooses the paths to an offer of this domain: directly to its owner, or through a supernode.
//!
//! ```text
//!  this node knows                        the offer names the owner     the offer names a supernode
//!  nothing                                direct, then supernodes       the supernode
//!  a dial or an order has just failed     supernodes, then direct       the supernode
//!  connected by a hole, or without NAT    direct, then supernodes       direct, then the supernode
//!  the owner has disconnected since       none                          the supernode
//! ```
//! A supernode names itself if it expects that the reader can't connect to the owner (`addresses.rs`). Each path is a candidate.
//! REAR ranks the first one, and tries the others only if the order doesn't reach the owner.

use std::collections::BTreeSet;

use kernel::{NodeId, Time};
use rear_proto::{
    flavour::Party,
    local::{Candidate, PathNews, Realm},
};

use super::{Manager, candidate};
use crate::{endpoints::Group, index::Offer};

/// The most supernodes to try for one offer: each may cost a deadline.
const MAX_RELAYS: usize = 2;

impl Manager {
    pub(super) fn handle_path_news(&mut self, now: Time, node: NodeId, news: PathNews) {
        match news {
            PathNews::Connected { from } => self.addresses.connected(node, &from),
            PathNews::Punched => self.addresses.punched(node),
            PathNews::Disconnected => self.addresses.disconnected(&node),
            PathNews::Tested { failed } => self.addresses.tested(now, node, failed),
            PathNews::Unreachable => self.unreachable.add(now, node),
        }
    }

    /// Returns whether the seller of an offer may be there: an order at an absent one costs a whole deadline. Idle connections close,
    /// so a supernode's later report counts more than that.
    pub(super) fn has_path(&self, offer: &Offer) -> bool {
        let seller = offer.flavour.provider.node;
        let Some(left) = self.endpoints.get(&seller).filter(|it| !it.up).map(|it| it.since) else { return true };
        self.is_of_member(offer) && offer.reception.is_some_and(|it| it.via != seller && it.seen > left)
    }

    /// Returns a candidate for each path to these offers, the best path of each first.
    pub(super) fn candidates_on_paths(&self, now: Time, mut offers: Vec<&Offer>) -> Vec<Candidate> {
        // The owner's own report knows all paths.
        offers.sort_by_key(|offer| self.is_of_member(offer) && offer.flavour.provider.node != offer.flavour.owner);
        let (mut candidates, mut known) = (Vec::new(), BTreeSet::new());
        for (offer, named) in offers.into_iter().filter_map(|offer| Some((offer, candidate(offer)?))) {
            for seller in self.sellers(now, offer).into_iter().filter(|it| known.insert((it.node, offer.flavour.id))) {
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

    /// Returns the first node of each path to an offer.
    fn sellers(&self, now: Time, offer: &Offer) -> Vec<Party> {
        let (named, owner) = (offer.flavour.provider.clone(), offer.flavour.owner);
        if !self.is_of_member(offer) {
            return vec![named];
        }
        let has_failed = self.unreachable.contains(now, &owner);
        if named.node != owner {
            let connected = self.endpoints.get(&owner).filter(|it| it.up && it.realm == Realm::Own && !has_failed);
            let direct = connected.map(|it| it.party(&owner));
            return direct.filter(|direct| self.addresses.can_reopen(direct)).into_iter().chain([named]).collect();
        }
        let via = offer.reception.map(|reception| reception.via);
        let mut sellers: Vec<_> = self.endpoints.all(Group::Supernode).filter(|party| party.node != owner).collect();
        sellers.sort_by_key(|party| (self.unreachable.contains(now, &party.node), Some(party.node) != via));
        sellers.truncate(MAX_RELAYS);
        // A node without addresses can only dial out: this one could not open the connection again.
        sellers.insert(if has_failed || named.addresses.is_empty() { sellers.len() } else { 0 }, named);
        sellers
    }
}
