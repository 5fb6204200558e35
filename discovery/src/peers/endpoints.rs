//! The endpoints: nodes that can be queried, with their latency and reachability. These decide which nodes a search
//! asks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{DomainKey, NodeId, Rng, Span, Time};
use rear_proto::{flavour::Party, local::Realm, membership::Role};

/// Number of recent response times kept for a node.
const RESPONSE_TIMES_KEPT: usize = 32;

/// The known endpoints. They are boxed because a map allocates room for eleven entries at once, and most nodes only
/// know a few endpoints.
#[derive(Debug, Default)]
pub(crate) struct Endpoints(BTreeMap<NodeId, Box<Endpoint>>);

kernel::rebase!(Endpoints: 0);

/// A node that is or was reachable for queries.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    pub(crate) addresses: Vec<String>,
    pub(crate) role: Role,
    pub(crate) realm: Realm,
    /// Whether the node is reachable.
    pub(crate) up: bool,
    /// Time of the last change between reachable and unreachable.
    pub(crate) since: Time,
    /// The estimated round trip: the fastest response so far, which slower responses raise gradually.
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
    /// Records that a node is reachable. A known node keeps its response times.
    pub(crate) fn up(&mut self, now: Time, party: Party, role: Role, realm: Realm) {
        let Party { node, addresses } = party;
        let endpoint = self.0.entry(node).or_insert_with(|| {
            Box::new(Endpoint {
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
            })
        });

        endpoint.addresses = addresses;
        endpoint.role = role;
        endpoint.realm = realm;
        endpoint.failed = false;
        if !endpoint.up {
            endpoint.up = true;
            endpoint.since = now;
        }
    }

    /// Records that a node is unreachable.
    pub(crate) fn down(&mut self, now: Time, node: &NodeId) {
        if let Some(endpoint) = self.0.get_mut(node)
            && endpoint.up
        {
            endpoint.up = false;
            endpoint.since = now;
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
        let Span(millis) = self.0.get(node)?.round_trip?;
        Some(u32::try_from(millis).unwrap_or(u32::MAX))
    }

    /// Records a response time.
    ///
    /// A response takes a round trip and some processing, so the fastest one is the best estimate. A slower one moves
    /// the estimate by an eighth, like TCP's smoothing (RFC 6298), so that a path that became slow is noticed.
    pub(crate) fn answered(&mut self, now: Time, node: &NodeId, took: Span) {
        let Some(endpoint) = self.0.get_mut(node) else { return };
        let smoothed = match endpoint.round_trip {
            Some(known) => Span(known.times(7).plus(took).0.div_ceil(8)),
            None => took,
        };
        endpoint.round_trip = Some(smoothed.min(took));
        endpoint.last_response = Some(now);
        endpoint.failed = false;

        endpoint.times.push_back(took);
        if endpoint.times.len() > RESPONSE_TIMES_KEPT {
            endpoint.times.pop_front();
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
        let rank = (times.len() * 95).div_ceil(100);
        times.get(rank.checked_sub(1)?).copied()
    }

    /// Returns the best reachable node of a group. Nodes whose last query succeeded come first, and among them the
    /// fastest. Ties are broken at random.
    pub(crate) fn best(&self, group: Group, excluded: &BTreeSet<NodeId>, rng: &mut Rng) -> Option<Party> {
        let mut ranked = Vec::new();
        for (node, endpoint) in &self.0 {
            if endpoint.up && group.has(endpoint) && !excluded.contains(node) {
                let rank = (endpoint.failed, endpoint.round_trip.unwrap_or(Span(u64::MAX)), rng.number());
                ranked.push((rank, node, endpoint));
            }
        }
        let (_, node, endpoint) = ranked.into_iter().min_by_key(|(rank, ..)| *rank)?;
        Some(endpoint.party(node))
    }

    /// Returns all reachable nodes of a group.
    pub(crate) fn all(&self, group: Group) -> impl Iterator<Item = Party> {
        self.0
            .iter()
            .filter(move |(_, endpoint)| endpoint.up && group.has(endpoint))
            .map(|(node, endpoint)| endpoint.party(node))
    }

    /// Chooses the plain nodes of the domain to query. Also returns how many there were to choose from.
    ///
    /// If more than `most` are reachable, chooses `explore` of them at random, and the nearest for the
    /// remaining places.
    pub(crate) fn choose_neighbours(&self, most: usize, explore: usize, rng: &mut Rng) -> (Vec<Party>, usize) {
        let mut neighbours: Vec<_> =
            self.iter().filter(|(_, endpoint)| endpoint.up && Group::Neighbour.has(endpoint)).collect();
        let reachable = neighbours.len();

        if reachable > most {
            // Nodes of unknown latency come last, in random order.
            neighbours
                .sort_by_cached_key(|(_, endpoint)| (endpoint.round_trip.unwrap_or(Span(u64::MAX)), rng.number()));
            // Fill each of the last `explore` places with a random node that hasn't been chosen yet.
            for place in most.saturating_sub(explore)..most {
                let not_chosen = (reachable - place) as u64;
                let drawn = place + usize::try_from(rng.below(not_chosen)).unwrap_or(0);
                neighbours.swap(place, drawn);
            }
            neighbours.truncate(most);
        }

        let chosen = neighbours.into_iter().map(|(node, endpoint)| endpoint.party(node)).collect();
        (chosen, reachable)
    }
}
