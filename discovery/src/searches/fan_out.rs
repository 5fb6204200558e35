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

/// A local caller's request for offers. [`manager_messages::ToDiscovery::Discover`] describes the fields.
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
    /// The marks of the nodes that the query passed before it reached this node (see `query::trail_mark`).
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
    /// When to check the fan-out again: first at its deadline, and then when late responses stop being accepted.
    pub(crate) until: Time,
    /// All endpoints queried.
    pub(crate) asked: BTreeSet<NodeId>,
    /// Partners to query only if no other endpoint has a match.
    pub(crate) skipped_partners: BTreeSet<DomainKey>,
    /// Whether capacity digests can rule out partners. This ends when the skipped partners are queried after all.
    pub(crate) trusts_digests: bool,
    /// Requests without a response.
    pub(crate) open: BTreeMap<OutgoingRequestId, Group>,
    /// Whether the step `SignaturesChecked` has been reported. It is reported once, however many catalogues respond.
    pub(crate) checked: bool,
    /// Number of responses, including refusals.
    answers: u32,
    /// Number of nodes that didn't respond, either to this node or to an endpoint that passed the query on.
    silent: u32,
    /// Whether there may be more offers than the responses contain.
    partial: bool,
    /// Whether one of the domain's supernodes has responded. Callers then don't wait for the other supernodes.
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
    /// Number of offers that the caller wants.
    pub(crate) k: usize,
    pub(crate) trace: Trace,
    /// Number of matching offers received since the caller joined, or known before.
    pub(crate) found: usize,
}

impl Waiter {
    /// Returns whether the caller has enough offers. A caller that wants an explanation always waits for all responses.
    fn has_enough(&self) -> bool {
        match self.receiver {
            ResultReceiver::Here(LocalCaller::Operator { explain: true, .. }) => false,
            ResultReceiver::Here(LocalCaller::Rear(_) | LocalCaller::Operator { explain: false, .. })
            | ResultReceiver::Query(_) => self.found >= self.k,
        }
    }
}

impl FanOut {
    /// Creates a fan-out. `partial` says that some endpoints, which may have offers too, won't be queried.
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

    /// Records an endpoint's response. `partial` says that the endpoint may have more offers, and `silent` is the
    /// number of nodes that didn't respond when the endpoint passed the query on.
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
        let awaited =
            self.open.values().filter(|group| !self.supernode_answered || **group != Group::Supernode).count();
        let awaited = u32::try_from(awaited).unwrap_or(u32::MAX);
        let has_timed_out = self.deadline <= now;
        let is_over = awaited == 0 || has_timed_out;

        let outcome = Outcome {
            asked: u32::try_from(self.asked.len()).unwrap_or(u32::MAX),
            silent: if has_timed_out { self.silent.saturating_add(awaited) } else { self.silent },
            // A caller that leaves early misses the offers in the remaining responses.
            partial: self.partial || !is_over,
        };

        // A search for the buyer's data can't end early: the offer with the data may be in the last response.
        let may_end_early = self.answers > 0 && self.query.with_data.is_none();
        let done = self.waiters.extract_if(.., |waiter| is_over || (may_end_early && waiter.has_enough()));
        done.map(|waiter| (waiter, outcome)).collect()
    }
}
