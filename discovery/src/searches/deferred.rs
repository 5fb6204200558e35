//! Deferred queries: just after this node has started, a query that has no reachable endpoint waits for the first
//! connections instead of failing at once.

use kernel::{Span, Time};

use super::fan_out::UnsentQuery;

/// Maximum number of deferred queries. Further queries fail at once.
const MAX_DEFERRED: usize = 4096;

/// A deferred query.
#[derive(Debug)]
pub(crate) struct DeferredQuery {
    pub(crate) unsent: UnsentQuery,
    /// Time after which a response is useless.
    pub(crate) deadline: Time,
    /// How long before `deadline` the query must be sent, so that endpoints have time to respond.
    pub(crate) reserve: Span,
}

kernel::rebase!(DeferredQuery: deadline);

/// All deferred queries.
#[derive(Debug, Default)]
pub(crate) struct DeferredQueries {
    /// Time until which queries are deferred.
    until: Time,
    /// Time until which to wait for further connections; `None` before the first connection.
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
        now < self.until && self.queries.len() < MAX_DEFERRED
    }

    /// Defers a query.
    pub(crate) fn put(&mut self, query: DeferredQuery) {
        self.queries.push(query);
    }

    /// Records that an endpoint has connected. After the first connection, queries wait for more until the given time.
    pub(crate) const fn reached(&mut self, until: Time) {
        if self.gathering.is_none() {
            self.gathering = Some(until);
        }
    }

    /// Returns when to send the deferred queries, with or without endpoints; `None` if no query is deferred.
    pub(crate) fn due(&self) -> Option<Time> {
        // Look at all queries, since the one that was deferred last may have the earliest deadline.
        let most_urgent = self.queries.iter().map(|query| query.deadline - query.reserve).min()?;
        let at_the_latest = most_urgent.min(self.until);
        match self.gathering {
            Some(gathered) => Some(gathered.min(at_the_latest)),
            None => Some(at_the_latest),
        }
    }

    /// Stops deferring and returns the deferred queries.
    pub(crate) fn take(&mut self) -> Vec<DeferredQuery> {
        // Close the deferral period, so that these queries and all later ones are sent at once.
        self.until = Time::default();
        std::mem::take(&mut self.queries)
    }
}
