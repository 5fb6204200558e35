//! What this node knows about other nodes: whether and how it can reach them, and what their capacity digests say.
//!
//! This part also chooses the nodes to query, and numbers the requests to them.

mod addresses;
mod endpoints;
mod unreachable;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, OutgoingRequestId, QueryId, Rng, Span, Time};
use rear_proto::{
    CapacityDigest, Selector,
    flavour::Party,
    local::{PathNews, Realm},
};

pub(crate) use self::{
    addresses::MemberAddresses,
    endpoints::{Endpoint, Group},
};
use self::{endpoints::Endpoints, unreachable::Unreachable};
use crate::index::Offer;

/// Maximum age of a digest that can rule out a domain, once providers have refused the caller's orders.
///
/// Refusals mean that capacity is changing quickly, and a useless query costs less than an intent without a place.
const MAX_AGE_AFTER_REFUSAL: Span = Span::secs(3);

/// Maximum number of supernodes through which to try ordering one offer. Each attempt may take a whole timeout.
const MAX_RELAYS: usize = 2;

#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) endpoints: Endpoints,
    pub(crate) addresses: MemberAddresses,
    unreachable: Unreachable,
    digests: BTreeMap<NodeId, ReceivedDigest>,
    rng: Rng,
    next_request: u64,
}

kernel::rebase!(Peers: endpoints, addresses, unreachable, digests);

/// A digest received from a partner's supernode.
#[derive(Debug)]
pub(crate) struct ReceivedDigest {
    pub(crate) digest: CapacityDigest,
    /// Time of arrival.
    pub(crate) at: Time,
    /// Time until which it is valid.
    until: Time,
}

kernel::rebase!(ReceivedDigest: at, until);

impl Peers {
    pub(crate) fn new(rng: Rng) -> Self {
        Self {
            endpoints: Endpoints::default(),
            addresses: MemberAddresses::default(),
            unreachable: Unreachable::default(),
            digests: BTreeMap::new(),
            rng,
            next_request: 0,
        }
    }

    /// Returns a number for a new request.
    pub(crate) const fn next_request_id(&mut self) -> OutgoingRequestId {
        let id = OutgoingRequestId(self.next_request);
        self.next_request += 1;
        id
    }

    pub(crate) fn new_query_id(&mut self) -> QueryId {
        QueryId(self.rng.bytes())
    }

    /// Returns the best reachable endpoint of a group.
    pub(crate) fn choose(&mut self, group: Group, excluded: &BTreeSet<NodeId>) -> Option<Party> {
        self.endpoints.best(group, excluded, &mut self.rng)
    }

    /// Chooses at most `most` neighbours, `explore` of them at random. Also returns the number of reachable neighbours.
    pub(crate) fn choose_neighbours(&mut self, most: usize, explore: usize) -> (Vec<Party>, usize) {
        self.endpoints.choose_neighbours(most, explore.min(most), &mut self.rng)
    }

    /// Notes that a node has connected or responded.
    pub(crate) fn reached(&mut self, node: &NodeId) {
        self.unreachable.remove(node);
    }

    pub(crate) fn handle_path_news(&mut self, now: Time, node: NodeId, news: PathNews) {
        match news {
            PathNews::Connected { from } => self.addresses.connected(node, &from),
            PathNews::Punched => self.addresses.punched(node),
            PathNews::Disconnected => self.addresses.disconnected(&node),
            PathNews::Tested { failed } => self.addresses.tested(now, node, failed),
            PathNews::Unreachable => self.unreachable.add(now, node),
        }
    }

    /// Returns the nodes at which the offer of a member of this domain can be ordered, best first: its owner, or a
    /// supernode that passes the order on. `offers/paths.rs` has a table of the cases.
    pub(crate) fn paths_to(&self, now: Time, offer: &Offer) -> Vec<Party> {
        let provider = offer.flavour.provider.clone();
        let owner = offer.flavour.owner;
        let owner_has_failed = self.unreachable.contains(now, &owner);

        // A supernode names itself as the provider if it expects that this node can't connect to the owner. A direct
        // connection that works, and that this node could open again, proves the supernode wrong.
        if provider.node != owner {
            if let Some(endpoint) = self.endpoints.get(&owner)
                && endpoint.up
                && endpoint.realm == Realm::Own
                && !owner_has_failed
            {
                let direct = endpoint.party(&owner);
                if self.addresses.can_reopen(&direct) {
                    return vec![direct, provider];
                }
            }
            return vec![provider];
        }

        // Prefer the supernodes that haven't failed recently, and among those the one that reported the offer.
        let via = offer.reception.map(|reception| reception.via);
        let mut sellers: Vec<_> = self.endpoints.all(Group::Supernode).filter(|party| party.node != owner).collect();
        sellers.sort_by_key(|party| (self.unreachable.contains(now, &party.node), Some(party.node) != via));
        sellers.truncate(MAX_RELAYS);

        // An owner without addresses can only dial out, so this node couldn't open a lost connection to it again.
        if owner_has_failed || provider.addresses.is_empty() {
            sellers.push(provider);
        } else {
            sellers.insert(0, provider);
        }
        sellers
    }

    /// Stores a digest from a partner's supernode, unless a newer one is known.
    pub(crate) fn store_digest(&mut self, now: Time, from: NodeId, digest: CapacityDigest, longest: Span) {
        if self.digests.get(&from).is_some_and(|known| known.digest.number >= digest.number) {
            return;
        }
        let until = now + digest.expires_in.min(longest);
        self.digests.insert(from, ReceivedDigest { digest, at: now, until });
    }

    /// Drops a node's digest: the node is gone, or has reconnected and will send a new one.
    pub(crate) fn drop_digest(&mut self, node: &NodeId) {
        self.digests.remove(node);
    }

    /// Returns a node's digest if it is still valid.
    pub(crate) fn digest_of(&self, now: Time, node: &NodeId) -> Option<&ReceivedDigest> {
        self.digests.get(node).filter(|received| now < received.until)
    }

    /// Returns the partner's reachable supernodes whose digests rule out a match.
    ///
    /// `was_refused` says that providers have refused the caller's orders. Only very recent digests count then.
    pub(crate) fn supernodes_without_match(
        &self,
        now: Time,
        domain: DomainKey,
        wanted: &Selector,
        was_refused: bool,
    ) -> BTreeSet<NodeId> {
        let mut ruled_out = BTreeSet::new();
        for supernode in self.endpoints.all(Group::Partner(domain)) {
            let Some(received) = self.digest_of(now, &supernode.node) else { continue };
            let is_stale = was_refused && now.since(received.at) > MAX_AGE_AFTER_REFUSAL;
            if !is_stale && !received.digest.may_have(wanted) {
                ruled_out.insert(supernode.node);
            }
        }
        ruled_out
    }
}
