//! Fan-outs: one query sent to many endpoints, on behalf of all callers with the same query.
//!
//! ```text
//!  query sent ──► responses arrive ──► all are there, or the deadline is over ──► over
//!                   ├── a caller with enough offers gets the result at once; later responses still fill the index
//!                   └── no endpoint has a match: the partners that were skipped are queried after all
//! ```

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, FlavourId, NodeId, OutgoingRequestId, QueryId, Time};
use rear_proto::{Selector, Trace, price::Rate};

use crate::{answers::Outcome, messages::LocalCaller, peers::Group, query::ListQuery};

/// A caller's request for offers.
#[derive(Debug)]
pub(crate) struct DiscoveryRequest {
    pub(crate) selector: Selector,
    pub(crate) ceiling: Option<Rate>,
    pub(crate) k: usize,
    pub(crate) exclude: Vec<FlavourId>,
    pub(crate) with_data: Option<FlavourId>,
    pub(crate) with_busy: bool,
    pub(crate) trace: Trace,
}

/// A query's id, path and trace.
#[derive(Debug, Clone)]
pub(crate) struct QueryRoute {
    pub(crate) query: QueryId,
    /// The nodes that the query passed before this one.
    pub(crate) trail: Vec<[u8; 16]>,
    /// The trace that steps in responses belong to.
    pub(crate) trace: Trace,
}

impl QueryRoute {
    /// Returns the route of a query that starts at this node.
    pub(super) const fn new(query: QueryId, trace: Trace) -> Self {
        Self { query, trail: Vec::new(), trace }
    }
}

/// A request of a fan-out to one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OpenRequest {
    pub(super) fan_out: u64,
    pub(super) id: OutgoingRequestId,
    pub(super) node: NodeId,
}

/// A query that has no fan-out yet.
#[derive(Debug)]
pub(crate) struct UnsentQuery {
    pub(crate) query: ListQuery,
    pub(crate) limit: u32,
    pub(crate) waiter: Waiter,
    /// The path so far, for another node's query.
    pub(crate) route: Option<QueryRoute>,
}

/// A query in progress.
#[derive(Debug)]
pub(crate) struct FanOut {
    pub(crate) query: ListQuery,
    pub(crate) route: QueryRoute,
    /// Number of offers requested from each endpoint.
    pub(crate) limit: u32,
    pub(crate) asked_at: Time,
    /// Deadline of the callers.
    pub(crate) deadline: Time,
    /// When to check it again: at its deadline, and later when late responses are no longer accepted.
    pub(crate) until: Time,
    /// All endpoints queried.
    pub(crate) asked: BTreeSet<NodeId>,
    /// Partners to query only if no other endpoint has a match.
    pub(crate) skipped_partners: BTreeSet<DomainKey>,
    /// Whether capacity digests still rule out partners.
    pub(crate) trusts_digests: bool,
    /// Requests without a response.
    pub(crate) open: BTreeMap<OutgoingRequestId, Group>,
    /// Whether a catalogue's signatures were checked; that step is reported once.
    pub(crate) checked: bool,
    answers: u32,
    silent: u32,
    partial: bool,
    /// Whether one of the domain's supernodes has responded; the others are then not waited for.
    supernode_answered: bool,
    pub(crate) waiters: Vec<Waiter>,
}

kernel::rebase!(FanOut: asked_at, deadline, until);

/// The party that waits for the result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResultReceiver {
    /// A caller at this node.
    Here(LocalCaller),
    /// Another node, with this query.
    Query(QueryId),
}

/// A caller that waits for the result.
#[derive(Debug, Clone)]
pub(crate) struct Waiter {
    pub(crate) receiver: ResultReceiver,
    pub(crate) selector: Selector,
    /// Maximum price that the caller can use.
    pub(crate) ceiling: Option<Rate>,
    pub(crate) k: usize,
    pub(crate) trace: Trace,
    /// Number of matching offers received since the caller joined, or known before.
    pub(crate) found: usize,
}

impl Waiter {
    /// Returns whether the caller has enough offers; one that requested an explanation never has.
    fn has_enough(&self) -> bool {
        match self.receiver {
            ResultReceiver::Here(LocalCaller::Operator { explain: true, .. }) => false,
            ResultReceiver::Here(LocalCaller::Rear(_) | LocalCaller::Operator { explain: false, .. })
            | ResultReceiver::Query(_) => self.found >= self.k,
        }
    }
}

impl FanOut {
    /// Creates a fan-out; `partial` if not every endpoint is queried.
    pub(crate) fn new(
        query: ListQuery,
        route: QueryRoute,
        limit: u32,
        asked_at: Time,
        deadline: Time,
        partial: bool,
    ) -> Self {
        Self {
            query,
            route,
            limit,
            asked_at,
            deadline,
            until: deadline,
            asked: BTreeSet::new(),
            skipped_partners: BTreeSet::new(),
            trusts_digests: true,
            open: BTreeMap::new(),
            checked: false,
            answers: 0,
            silent: 0,
            partial,
            supernode_answered: false,
            waiters: Vec::new(),
        }
    }

    /// Returns whether this caller waits here already.
    pub(crate) fn is_for(&self, receiver: &ResultReceiver) -> bool {
        self.waiters.iter().any(|waiter| waiter.receiver == *receiver)
    }

    /// Returns whether no supernode of the domain has responded yet, but one still may.
    pub(crate) fn waits_for_supernode(&self) -> bool {
        !self.supernode_answered && self.open.values().any(|group| *group == Group::Supernode)
    }

    /// Records a response; `partial` if that endpoint may have more offers, `silent` is the number of nodes that did
    /// not respond to it.
    pub(crate) fn answered(&mut self, request_id: OutgoingRequestId, partial: bool, silent: u32) {
        if let Some(group) = self.open.remove(&request_id) {
            self.answers += 1;
            self.partial |= partial;
            self.silent = self.silent.saturating_add(silent);
            self.supernode_answered |= group == Group::Supernode;
        }
    }

    /// Records a refusal, which counts as a response.
    pub(crate) fn refused(&mut self, request_id: OutgoingRequestId) {
        if self.open.remove(&request_id).is_some() {
            self.answers += 1;
            self.partial = true;
        }
    }

    /// Records that an endpoint did not respond.
    pub(crate) fn record_timeout(&mut self, request_id: OutgoingRequestId) {
        if self.open.remove(&request_id).is_some() {
            self.silent = self.silent.saturating_add(1);
        }
    }

    /// Removes the callers that need not wait any longer, and returns them with their results.
    pub(crate) fn done(&mut self, now: Time) -> Vec<(Waiter, Outcome)> {
        let needed = |group: &&Group| !(self.supernode_answered && **group == Group::Supernode);
        let open = u32::try_from(self.open.values().filter(needed).count()).unwrap_or(u32::MAX);
        let over = open == 0 || self.deadline <= now;
        let may_end_early = self.answers > 0 && self.query.with_data.is_none();
        let silent = if self.deadline <= now { self.silent.saturating_add(open) } else { self.silent };
        let early = open > 0 && self.deadline > now;
        let asked = u32::try_from(self.asked.len()).unwrap_or(u32::MAX);
        let outcome = Outcome { asked, silent, partial: self.partial || early };
        let done = self.waiters.extract_if(.., |waiter| over || (may_end_early && waiter.has_enough()));
        done.map(|waiter| (waiter, outcome)).collect()
    }
}
