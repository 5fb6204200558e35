//! Received LIST_FLAVOURS queries: remembers the recent ones, and builds the responses.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{NodeId, QueryId, Ticket, Time};
use rear_proto::{
    Flavour, Response, Trace,
    message::{Flavours, List},
    wire::codec,
};

use crate::{query::MAX_RESPONSE_BYTES, visibility::Viewer};

/// Maximum bytes of offers in all remembered responses: each response to a partner has its own copies.
const REMEMBERED_BYTES: usize = 64 << 20;

/// The queries that this node has received recently.
///
/// A query either waits for the responses of other nodes, or has been answered. Its response is kept in case the
/// sender repeats the query.
#[derive(Debug, Default)]
pub(crate) struct Queries {
    known: BTreeMap<QueryId, Query>,
    /// The known queries, by the time at which they expire.
    ending: BTreeSet<(Time, QueryId)>,
    /// Number of waiting queries.
    pending: usize,
    /// Total size of the remembered responses, in bytes.
    bytes: usize,
}

kernel::rebase!(Queries: known, ending);

#[derive(Debug)]
struct Query {
    from: NodeId,
    until: Time,
    state: State,
}

kernel::rebase!(Query: until);

#[derive(Debug)]
enum State {
    Pending(Box<Pending>),
    Answered(ListResponse),
}

/// A received query that hasn't been answered yet.
#[derive(Debug, Clone)]
pub(crate) struct Pending {
    pub(crate) from: NodeId,
    pub(crate) viewer: Viewer,
    pub(crate) list: List,
    /// The trace of the original query, as opposed to its repeats.
    pub(crate) trace: Trace,
    /// Tickets of the query and its repeats.
    pub(crate) tickets: Vec<(Ticket, Trace)>,
}

/// A response; offers that the viewer sees unchanged are shared with the index.
#[derive(Debug, Clone, Default)]
pub(crate) struct ListResponse {
    flavours: Vec<Arc<Flavour>>,
    bytes: usize,
    partial: bool,
    silent: u32,
}

/// What this node knows about a query that has just arrived.
pub(crate) enum QueryLookup {
    /// The query is new.
    New,
    /// The query has already been answered, with this response.
    Answered(ListResponse),
    /// The original query is waiting for other nodes, and this repeat waits with it.
    Pending,
    /// The query has already arrived from another node.
    Looped,
}

impl Queries {
    /// Looks up a query that has just arrived. If it repeats a waiting query, adds its ticket to that query.
    pub(crate) fn known(
        &mut self,
        now: Time,
        query: &QueryId,
        from: &NodeId,
        ticket: Ticket,
        trace: Trace,
    ) -> QueryLookup {
        // Forget the expired queries. A waiting query is answered at its deadline, and must stay until then.
        while let Some((until, query)) = self.ending.first().copied()
            && until <= now
            && self.waiting_query(&query).is_none()
        {
            self.forget(until, query);
        }

        match self.known.get_mut(query) {
            None => QueryLookup::New,
            Some(known) if known.from != *from => QueryLookup::Looped,
            Some(Query { state: State::Answered(answer), .. }) => QueryLookup::Answered(answer.clone()),
            Some(Query { state: State::Pending(pending), .. }) => {
                // A repeat with the same ticket is the same message.
                let is_same_message = pending.tickets.iter().any(|(known, _)| *known == ticket);
                if !is_same_message && pending.tickets.len() < MAX_REPEATS {
                    pending.tickets.push((ticket, trace));
                }
                QueryLookup::Pending
            }
        }
    }

    /// Stores a waiting query. Returns `false` if `most` queries are waiting already: a waiting query can't be dropped
    /// to make room.
    pub(crate) fn wait(&mut self, query: QueryId, until: Time, pending: Pending, most: usize) -> bool {
        if self.pending >= most {
            return false;
        }
        self.pending += 1;
        self.insert(query, Query { from: pending.from, until, state: State::Pending(Box::new(pending)) });
        true
    }

    /// Returns a waiting query.
    pub(crate) fn waiting_query(&self, query: &QueryId) -> Option<&Pending> {
        match &self.known.get(query)?.state {
            State::Pending(pending) => Some(pending),
            State::Answered(_) => None,
        }
    }

    /// Ends the wait of a query and returns it.
    pub(crate) fn take(&mut self, query: &QueryId) -> Option<Pending> {
        let known = self.known.get_mut(query)?;
        match std::mem::replace(&mut known.state, State::Answered(ListResponse::default())) {
            State::Pending(pending) => {
                self.pending -= 1;
                Some(*pending)
            }
            answered @ State::Answered(_) => {
                known.state = answered;
                None
            }
        }
    }

    /// Remembers a response until its query expires.
    ///
    /// If there are more than `most` responses, or they take too many bytes, drops those that expire first.
    pub(crate) fn remember(&mut self, query: QueryId, from: NodeId, until: Time, answer: ListResponse, most: usize) {
        self.insert(query, Query { from, until, state: State::Answered(answer) });

        let mut excess_responses = self.known.len().saturating_sub(self.pending).saturating_sub(most);
        let mut excess_bytes = self.bytes.saturating_sub(REMEMBERED_BYTES);
        let mut oldest: Vec<(Time, QueryId)> = Vec::new();
        for (until, query) in &self.ending {
            if excess_responses == 0 && excess_bytes == 0 {
                break;
            }
            if let Some(Query { state: State::Answered(answer), .. }) = self.known.get(query) {
                oldest.push((*until, *query));
                excess_responses = excess_responses.saturating_sub(1);
                excess_bytes = excess_bytes.saturating_sub(answer.bytes);
            }
        }
        for (until, query) in oldest {
            self.forget(until, query);
        }
    }

    fn insert(&mut self, query: QueryId, known: Query) {
        let until = known.until;
        self.ending.insert((until, query));
        self.bytes += known.bytes();

        if let Some(replaced) = self.known.insert(query, known) {
            self.bytes = self.bytes.saturating_sub(replaced.bytes());
            if replaced.until != until {
                self.ending.remove(&(replaced.until, query));
            }
        }
    }

    fn forget(&mut self, until: Time, query: QueryId) {
        self.ending.remove(&(until, query));
        if let Some(known) = self.known.remove(&query) {
            self.bytes = self.bytes.saturating_sub(known.bytes());
        }
    }
}

impl Query {
    const fn bytes(&self) -> usize {
        match &self.state {
            State::Pending(_) => 0,
            State::Answered(answer) => answer.bytes,
        }
    }
}

/// Maximum number of repeats that wait with one query.
const MAX_REPEATS: usize = 16;

impl ListResponse {
    /// Builds a response with as many offers as fit.
    pub(crate) fn new(flavours: impl IntoIterator<Item = Arc<Flavour>>, partial: bool, silent: u32) -> Self {
        let mut listed = Self { flavours: Vec::new(), bytes: 0, partial, silent };
        for flavour in flavours {
            let bytes = listed.bytes + codec::size(&*flavour);
            if bytes > MAX_RESPONSE_BYTES {
                listed.partial = true;
                break;
            }
            listed.bytes = bytes;
            listed.flavours.push(flavour);
        }
        listed
    }

    pub(crate) fn answer(&self) -> Response {
        Response::Flavours(Flavours {
            flavours: self.flavours.iter().map(|flavour| (**flavour).clone()).collect(),
            partial: self.partial,
            silent: self.silent,
        })
    }
}
