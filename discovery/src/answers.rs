//! Answers other nodes' queries (LIST_FLAVOURS) from the offers in the index.
//!
//! At a supernode, a query may first wait for a search among partners and catalogues (`searches.rs`).

mod queries;

use std::{collections::BTreeSet, sync::Arc};

use kernel::{NodeId, QueryId, RateLimit, Ticket, Time, planted::Bug};
use rear_proto::{
    Action, Code, Flavour, Refusal, Selector, Trace,
    limits::MAX_DEADLINE,
    local::Caller,
    message::{List, Scope},
};

pub(crate) use self::queries::Pending;
use self::queries::{ListResponse, Queries, QueryLookup};
use crate::{
    config::{Config, MINUTE},
    index::OfferScope,
    messages::{Context, Effect},
    offers::{Offers, Search},
    peers::Peers,
    query::{self, has_few_words},
};

/// Maximum number of words in the selector of another domain's query.
const MAX_WORDS: usize = 256;

/// The queries that other nodes have sent to this node.
#[derive(Debug)]
pub(crate) struct Answers {
    config: Arc<Config>,
    queries: Queries,
    /// Limits the rate of queries from each node of another domain.
    rates: RateLimit<NodeId>,
}

kernel::rebase!(Answers: queries, rates);

/// The offers for a response.
pub(crate) struct Matches {
    pub(crate) flavours: Vec<Arc<Flavour>>,
    /// Whether further offers may match.
    pub(crate) more: bool,
}

/// The result of a search, for one caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// Number of endpoints that were queried.
    pub(crate) asked: u32,
    /// Number of nodes that didn't respond.
    pub(crate) silent: u32,
    /// Whether there may be more offers than were found.
    pub(crate) partial: bool,
}

impl Answers {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Self { config, queries: Queries::default(), rates: RateLimit::new(MINUTE) }
    }

    /// Checks the limits for queries of other domains: their number per minute and their number of words.
    pub(crate) fn check_limits(
        &mut self,
        now: Time,
        from: NodeId,
        caller: &Caller,
        selector: &Selector,
    ) -> Result<(), Refusal> {
        if matches!(caller, Caller::Member(_)) {
            return Ok(());
        }
        let most = self.config.asked_per_minute;
        if let Err(retry_after) = self.rates.check(now, &from, 1, most) {
            return Err(Config::too_many_messages(most, retry_after));
        }
        has_few_words(selector, MAX_WORDS)
    }

    /// Deals with repeated and looping queries. Returns `true` if the query is new, and the caller must answer it.
    ///
    /// A repeat gets the same response as the original, or waits with the original if that has no response yet. A query
    /// that has reached this node by another path is refused.
    pub(crate) fn admit(
        &mut self,
        cx: &mut Context<'_>,
        offers: &Offers,
        ticket: Ticket,
        pending: &Pending,
    ) -> Result<bool, Refusal> {
        let Pending { from, ref list, trace, .. } = *pending;
        match self.queries.known(cx.now, &list.query, &from, ticket, trace) {
            QueryLookup::Looped if Bug::IgnoreLoop.is_active() => Ok(true),
            QueryLookup::New if !list.trail.contains(&query::trail_mark(&list.query, &offers.me())) => Ok(true),
            QueryLookup::Looped | QueryLookup::New => {
                let text = format!("query {} has already reached this node by another path", list.query);
                Err(Refusal::new(Code::LoopDetected, text))
            }
            QueryLookup::Pending => Ok(false),
            QueryLookup::Answered(listed) => {
                cx.emit(Effect::StepDone(trace, Action::OffersLookedUp));
                answer(cx, ticket, trace, &listed);
                Ok(false)
            }
        }
    }

    /// Lets a query wait for a search. Returns `false` if too many queries are waiting already.
    pub(crate) fn wait(&mut self, now: Time, pending: &Pending) -> bool {
        let until = now + pending.list.deadline.min(MAX_DEADLINE);
        self.queries.wait(pending.list.query, until, pending.clone(), self.config.queries)
    }

    pub(crate) fn waiting(&self, query: &QueryId) -> Option<&Pending> {
        self.queries.waiting_query(query)
    }

    /// Answers a query that waited for other nodes, from the current index.
    pub(crate) fn answer_query(
        &mut self,
        cx: &mut Context<'_>,
        peers: &Peers,
        offers: &Offers,
        query: &QueryId,
        outcome: Outcome,
    ) {
        let Some(pending) = self.queries.take(query) else { return };
        for (_, trace) in &pending.tickets {
            cx.emit(Effect::StepDone(*trace, Action::CandidatesPopulated));
        }
        let matches = self.all_matches(cx.now, peers, offers, &pending);
        self.respond(cx, peers, offers, pending, matches, Some(outcome));
    }

    /// Sends the response to a query and to its repeats, and remembers the response for later repeats.
    ///
    /// `outcome` is the result of the search that the query has waited for, if there was one.
    pub(crate) fn respond(
        &mut self,
        cx: &mut Context<'_>,
        peers: &Peers,
        offers: &Offers,
        pending: Pending,
        matches: Matches,
        outcome: Option<Outcome>,
    ) {
        let Matches { mut flavours, more } = matches;
        if pending.list.with_busy && pending.list.only.is_none() {
            self.add_busy_offers(cx.now, peers, offers, &pending, &mut flavours);
        }

        let Pending { from, list, tickets, .. } = pending;
        let partial = more || outcome.is_some_and(|outcome| outcome.partial);
        let silent = outcome.map_or(0, |outcome| outcome.silent);
        let listed = ListResponse::new(flavours, partial, silent);
        for (ticket, trace) in tickets {
            answer(cx, ticket, trace, &listed);
        }

        let until = cx.now + list.deadline.min(MAX_DEADLINE);
        self.queries.remember(list.query, from, until, listed, self.config.queries);
    }

    /// Fills up a response with busy offers, which would match if their guests left or if they weren't closed.
    ///
    /// Busy offers are added just before the response is sent, so that they never end the search for free offers.
    fn add_busy_offers(
        &self,
        now: Time,
        peers: &Peers,
        offers: &Offers,
        pending: &Pending,
        found: &mut Vec<Arc<Flavour>>,
    ) {
        let Pending { viewer, from, ref list, .. } = *pending;
        let search = Search {
            viewer,
            scopes: if offers.visibility().is_supernode() { scopes(list) } else { &[OfferScope::Own] },
            selector: &query::for_provider(&list.selector),
            sender: Some(from),
            most: self.max_offers(list).saturating_sub(found.len()),
        };

        let mut ids: BTreeSet<_> = list.exclude.iter().copied().chain(found.iter().map(|offer| offer.id)).collect();
        let busy = offers.busy_offers(now, peers, &search, |busy| {
            let provider = &busy.offer.flavour.provider.node;
            *provider != from && !peers.endpoints.is_down(provider) && !ids.contains(&busy.flavour().id)
        });
        for offer in busy {
            if ids.insert(offer.flavour().id) {
                found.push(offer.view());
            }
        }
    }

    /// Returns the matching offers in the given parts of the index, in the form in which the sender may see them.
    pub(crate) fn visible_matches(
        &self,
        now: Time,
        peers: &Peers,
        offers: &Offers,
        pending: &Pending,
        scopes: &[OfferScope],
    ) -> Matches {
        let Pending { viewer, from, ref list, .. } = *pending;
        let excluded: BTreeSet<_> = list.exclude.iter().collect();

        let search =
            Search { viewer, scopes, selector: &list.selector, sender: Some(from), most: self.max_offers(list) };
        let (hits, more) = offers
            .search_for(now, peers, &search, |id| excluded.contains(id) || list.only.is_some_and(|only| only != *id));

        // The offer that holds the buyer's data comes first, even if it doesn't match the selector.
        let with_data = match list.with_data {
            Some(name) => offers.named_offers(now, peers, &search, name),
            None => Vec::new(),
        };
        let mut ids = BTreeSet::new();
        let mut flavours = Vec::new();
        for flavour in with_data.into_iter().chain(hits.iter().map(|hit| hit.view())) {
            if !excluded.contains(&flavour.id) && ids.insert(flavour.id) {
                flavours.push(flavour);
            }
        }

        let more = more || flavours.len() > search.most;
        flavours.truncate(search.most);
        Matches { flavours, more }
    }

    /// Returns the visible matches in all the scopes that a query asks for.
    pub(crate) fn all_matches(&self, now: Time, peers: &Peers, offers: &Offers, pending: &Pending) -> Matches {
        self.visible_matches(now, peers, offers, pending, scopes(&pending.list))
    }

    /// Returns whether the index contains no match for a query.
    pub(crate) fn has_no_match(&self, now: Time, peers: &Peers, offers: &Offers, pending: &Pending) -> bool {
        self.all_matches(now, peers, offers, pending).flavours.is_empty()
    }

    pub(crate) fn max_offers(&self, list: &List) -> usize {
        list.limit.min(self.config.answer_limit) as usize
    }
}

/// Returns the parts of the index that a query asks for.
const fn scopes(list: &List) -> &'static [OfferScope] {
    match list.scope {
        Scope::Own => &[OfferScope::Own],
        Scope::Domain => &[OfferScope::Own, OfferScope::Domain],
        Scope::Partners => &[OfferScope::Own, OfferScope::Domain, OfferScope::Foreign],
    }
}

fn answer(cx: &mut Context<'_>, ticket: Ticket, trace: Trace, listed: &ListResponse) {
    cx.emit(Effect::StepDone(trace, Action::ListAnswered));
    cx.emit(Effect::Reply { ticket, answer: listed.answer() });
}
