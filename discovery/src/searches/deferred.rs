//! Deferred queries: just after a start, queries without a reachable endpoint wait a moment instead of failing at once.

use kernel::{Span, Time};

use super::fan_out::UnsentQuery;

/// Maximum number of deferred queries; further ones fail at once.
const MOST: usize = 4096;

/// A deferred query.
#[derive(Debug)]
pub(crate) struct DeferredQuery {
    pub(crate) unsent: UnsentQuery,
    /// Time after which a response is useless.
    pub(crate) deadline: Time,
    /// The part of that time that is reserved for the query itself.
    pub(crate) reserve: Span,
}

kernel::rebase!(DeferredQuery: deadline);

/// All deferred queries.
#[derive(Debug, Default)]
pub(crate) struct DeferredQueries {
    /// Time until which queries are deferred.
    until: Time,
    /// After the first connection: time until which to wait for further ones.
    gathering: Option<Time>,
    queries: Vec<DeferredQuery>,
}

kernel::rebase!(DeferredQueries: until, gathering, queries);

impl DeferredQueries {
    /// Starts deferring queries, until the given time.
    pub(crate) const fn begin(&mut self, until: Time) {
        self.until = until;
    }

    /// Returns whether a new query may be deferred.
    pub(crate) fn is_open(&self, now: Time) -> bool {
        now < self.until && self.queries.len() < MOST
    }

    /// Defers a query.
    pub(crate) fn put(&mut self, query: DeferredQuery) {
        self.queries.push(query);
    }

    /// Records the first connection; further ones may follow until the given time.
    pub(crate) const fn reached(&mut self, until: Time) {
        if self.gathering.is_none() {
            self.gathering = Some(until);
        }
    }

    /// Returns when to send the deferred queries, with or without endpoints.
    pub(crate) fn due(&self) -> Option<Time> {
        // The latest query may have the earliest deadline.
        let latest = |query: &DeferredQuery| query.deadline - query.reserve;
        let first = self.queries.iter().map(latest).min()?.min(self.until);
        Some(self.gathering.map_or(first, |gathered| gathered.min(first)))
    }

    /// Stops deferring and returns the deferred queries.
    pub(crate) fn take(&mut self) -> Vec<DeferredQuery> {
        // From now on, queries are sent at once.
        self.until = Time::default();
        std::mem::take(&mut self.queries)
    }
}
