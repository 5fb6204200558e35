//! The endpoints: nodes that can be queried, with their latency and reachability.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{DomainKey, NodeId, Rng, Span, Time};
use rear_proto::{flavour::Party, local::Realm, membership::Role};

/// Number of recent response times kept for a node.
const TIMES: usize = 32;

/// The known endpoints; boxed, since a map allocates room for eleven entries at once, and most nodes know only a few.
#[derive(Debug, Default)]
pub(crate) struct Endpoints(BTreeMap<NodeId, Box<Endpoint>>);

kernel::rebase!(Endpoints: 0);

/// A node that is or was reachable for queries.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    pub(crate) addresses: Vec<String>,
    pub(crate) role: Role,
    pub(crate) realm: Realm,
    pub(crate) up: bool,
    /// Time of the last change between reachable and unreachable.
    pub(crate) since: Time,
    /// Response time: the fastest seen, with slow decay.
    pub(crate) round_trip: Option<Span>,
    /// Recent response times.
    times: VecDeque<Span>,
    /// Time of the last response.
    pub(crate) last_response: Option<Time>,
    /// Whether the last query failed.
    failed: bool,
    /// Number of its offers that were rejected.
    pub(crate) rejected_offers: u64,
}

kernel::rebase!(Endpoint: since, last_response);

impl Endpoint {
    pub(crate) fn party(&self, node: &NodeId) -> Party {
        Party { node: *node, addresses: self.addresses.clone() }
    }
}

/// A group of endpoints that can answer the same query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Group {
    /// Plain nodes of this domain, which answer with their own offers.
    Neighbour,
    /// Supernodes of this domain, which answer with all offers that they know.
    Supernode,
    /// Supernodes of a partner.
    Partner(DomainKey),
    /// Catalogues.
    Catalogue,
}

impl Group {
    fn has(self, endpoint: &Endpoint) -> bool {
        match self {
            Self::Neighbour => endpoint.realm == Realm::Own && endpoint.role == Role::Node,
            Self::Supernode => endpoint.realm == Realm::Own && endpoint.role == Role::Supernode,
            Self::Partner(domain) => endpoint.realm == Realm::Partner(domain) && endpoint.role == Role::Supernode,
            Self::Catalogue => {
                endpoint.realm == Realm::Catalogue || (endpoint.realm == Realm::Own && endpoint.role == Role::Catalogue)
            }
        }
    }
}

impl Endpoints {
    pub(crate) fn up(&mut self, now: Time, party: Party, role: Role, realm: Realm) {
        let Party { node, addresses } = party;
        let fresh = || Endpoint {
            addresses: Vec::new(),
            role,
            realm,
            up: false,
            since: now,
            round_trip: None,
            times: VecDeque::new(),
            last_response: None,
            failed: false,
            rejected_offers: 0,
        };
        let endpoint = self.0.entry(node).or_insert_with(|| Box::new(fresh()));
        endpoint.addresses = addresses;
        endpoint.role = role;
        endpoint.realm = realm;
        if !std::mem::replace(&mut endpoint.up, true) {
            endpoint.since = now;
        }
        endpoint.failed = false;
    }

    pub(crate) fn down(&mut self, now: Time, node: &NodeId) {
        if let Some(endpoint) = self.0.get_mut(node).filter(|endpoint| endpoint.up) {
            (endpoint.up, endpoint.since) = (false, now);
        }
    }

    pub(crate) fn forget(&mut self, node: &NodeId) {
        self.0.remove(node);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Endpoint)> {
        self.0.iter().map(|(node, endpoint)| (node, endpoint.as_ref()))
    }

    pub(crate) fn get(&self, node: &NodeId) -> Option<&Endpoint> {
        self.0.get(node).map(Box::as_ref)
    }

    /// Returns whether a node is known to be unreachable; `false` for unknown nodes.
    pub(crate) fn is_down(&self, node: &NodeId) -> bool {
        self.0.get(node).is_some_and(|endpoint| !endpoint.up)
    }

    /// Returns the latency to a node in milliseconds, if measured.
    pub(crate) fn round_trip_ms(&self, node: &NodeId) -> Option<u32> {
        let span = self.0.get(node)?.round_trip?;
        Some(u32::try_from(span.0).unwrap_or(u32::MAX))
    }

    /// Records a response time.
    ///
    /// A response takes a round trip and some processing, so the fastest one is the best estimate. A slower one moves
    /// the estimate by an eighth, like TCP's smoothing (RFC 6298), so that a path that became slow is noticed.
    pub(crate) fn answered(&mut self, now: Time, node: &NodeId, took: Span) {
        if let Some(endpoint) = self.0.get_mut(node) {
            let smoothed = endpoint.round_trip.map_or(took, |known| Span(known.times(7).plus(took).0.div_ceil(8)));
            endpoint.round_trip = Some(smoothed.min(took));
            endpoint.last_response = Some(now);
            endpoint.failed = false;
            endpoint.times.push_back(took);
            if endpoint.times.len() > TIMES {
                endpoint.times.pop_front();
            }
        }
    }

    /// Records that a query to the node failed; the next query prefers another node.
    pub(crate) fn failed(&mut self, node: &NodeId) {
        if let Some(endpoint) = self.0.get_mut(node) {
            endpoint.failed = true;
        }
    }

    /// Adds to the number of the node's rejected offers.
    pub(crate) fn add_rejected(&mut self, node: &NodeId, offers: u64) {
        if let Some(endpoint) = self.0.get_mut(node) {
            endpoint.rejected_offers = endpoint.rejected_offers.saturating_add(offers);
        }
    }

    /// Returns the 95th percentile of a node's response times, if there are any.
    pub(crate) fn p95_response_time(&self, node: &NodeId) -> Option<Span> {
        let mut times: Vec<Span> = self.0.get(node)?.times.iter().copied().collect();
        times.sort_unstable();
        times.get((times.len() * 95).div_ceil(100).checked_sub(1)?).copied()
    }

    /// Returns the best reachable node of a group: first those whose last query succeeded, then the fastest, ties at
    /// random.
    pub(crate) fn best(&self, group: Group, excluded: &BTreeSet<NodeId>, rng: &mut Rng) -> Option<Party> {
        let matching =
            self.0.iter().filter(|(node, endpoint)| endpoint.up && group.has(endpoint) && !excluded.contains(node));
        matching
            .map(|(node, endpoint)| {
                ((endpoint.failed, endpoint.round_trip.unwrap_or(Span(u64::MAX)), rng.number()), node, endpoint)
            })
            .min_by_key(|(order, ..)| *order)
            .map(|(_, node, endpoint)| endpoint.party(node))
    }

    /// Returns all reachable nodes of a group.
    pub(crate) fn all(&self, group: Group) -> impl Iterator<Item = Party> {
        self.0
            .iter()
            .filter(move |(_, endpoint)| endpoint.up && group.has(endpoint))
            .map(|(node, endpoint)| endpoint.party(node))
    }

    /// Chooses the nodes of the domain to query, and returns how many there were to choose from.
    ///
    /// Returns all nodes, or if there are more than `most`, the nearest and `explore` random others.
    pub(crate) fn choose_neighbours(&self, most: usize, explore: usize, rng: &mut Rng) -> (Vec<Party>, usize) {
        let is_one = |(_, endpoint): &(&NodeId, &Endpoint)| endpoint.up && Group::Neighbour.has(endpoint);
        let mut up: Vec<_> = self.iter().filter(is_one).collect();
        let matching = up.len();
        if matching > most {
            // Nodes of unknown latency come last, in random order.
            up.sort_by_cached_key(|(_, endpoint)| (endpoint.round_trip.unwrap_or(Span(u64::MAX)), rng.number()));
            for place in most.saturating_sub(explore)..most {
                let rest = (up.len() - place) as u64;
                let drawn = place + usize::try_from(rng.below(rest)).unwrap_or(0);
                up.swap(place, drawn);
            }
            up.truncate(most);
        }
        (up.into_iter().map(|(node, endpoint)| endpoint.party(node)).collect(), matching)
    }
}
