//! The table rows and counts that are shown to users.

use kernel::{NodeId, Span, Time};
use rear_proto::{Flavour, local::Realm, membership::Role};

/// A candidate: an offer of another node. REAR adds the candidate's rank, and the reasons for it.
#[derive(Debug, Clone, Copy)]
pub struct CandidateView<'a> {
    /// The offer.
    pub flavour: &'a Flavour,
    /// The node that last reported it.
    pub seen_via: NodeId,
    /// Time since it was last reported.
    pub age: Span,
    /// Time until it is dropped, unless it is reported again.
    pub expires_in: Span,
    /// Latency to its provider in milliseconds, if measured.
    pub round_trip_ms: Option<u32>,
}

/// An endpoint: a node that answers LIST_FLAVOURS.
#[derive(Debug, Clone, Copy)]
pub struct EndpointView<'a> {
    pub node: NodeId,
    pub addresses: &'a [String],
    pub role: Role,
    /// The domain or catalogue that it belongs to.
    pub realm: Realm,
    /// Whether it is reachable now.
    pub up: bool,
    /// Response time in milliseconds, if measured.
    pub round_trip_ms: Option<u32>,
    /// When it last responded.
    pub last_heard: Option<Time>,
    /// Number of its offers among the candidates.
    pub candidates: usize,
    /// Number of its offers rejected since this node started.
    pub disbelieved: u64,
}

/// Counts of queries to partners' supernodes, sent and skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PartnerQueryCounts {
    /// Number of LIST_FLAVOURS queries sent to partners' supernodes.
    pub sent: u64,
    /// Number of queries skipped because the partner's digest ruled out a match.
    pub saved: u64,
    /// Number of sent queries that a digest had ruled out, and that were sent because no other node had a match.
    pub after_all: u64,
}
