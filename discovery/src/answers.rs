//! Answers other nodes' queries from the offers that are known here. A query may wait for a search first.

mod queries;

use std::{collections::BTreeSet, sync::Arc};

use kernel::{
    FlavourId, NodeId, QueryId, RateLimit, Ticket, Time,
    planted::{self, Bug},
};
use rear_proto::{
    Action, Code, Flavour, Refusal, Selector, Trace,
    extensions::{
        Extended as _,
        list_flavours::{BUSY, ONLY, WITH_DATA},
    },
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

/// Maximum number of words in another domain's query.
const WORDS: usize = 256;

#[derive(Debug)]
pub(crate) struct Answers {
    config: Arc<Config>,
    queries: Queries,
    /// Recent queries from nodes of other domains, per node.
    rates: RateLimit<NodeId>,
}

kernel::rebase!(Answers: queries, rates);

/// The offers for a response, and whether there may be more.
pub(crate) type Matches = (Vec<Arc<Flavour>>, bool);

/// The result of a search, for one caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) asked: u32,
    pub(crate) silent: u32,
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
        self.rates.check(now, &from, 1, most).map_err(|after| Config::too_many_messages(most, after))?;
        has_few_words(selector, WORDS)
    }

    /// Answers a query if it is a repeat, or lets it wait with the first one. Returns whether it is new.
    pub(crate) fn admit(
        &mut self,
        cx: &mut Context<'_>,
        offers: &Offers,
        ticket: Ticket,
        pending: &Pending,
    ) -> Result<bool, Refusal> {
        let Pending { from, ref list, trace, .. } = *pending;
        match self.queries.known(cx.now, &list.query, &from, ticket, trace) {
            QueryLookup::Looped if planted::is(Bug::IgnoreLoop) => Ok(true),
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

    /// Lets a query wait for a search; returns `false` if too many wait.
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
        if let Some(pending) = self.queries.take(query) {
            for (_, trace) in &pending.tickets {
                cx.emit(Effect::StepDone(*trace, Action::CandidatesPopulated));
            }
            let matches = self.all_matches(cx.now, peers, offers, &pending);
            self.respond(cx, peers, offers, pending, matches, Some(outcome));
        }
    }

    pub(crate) fn respond(
        &mut self,
        cx: &mut Context<'_>,
        peers: &Peers,
        offers: &Offers,
        pending: Pending,
        (mut flavours, more): Matches,
        outcome: Option<Outcome>,
    ) {
        if pending.list.has(BUSY) && !pending.list.has(ONLY) {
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

    /// Fills up a response with offers that would match later. This comes last, so they never end the search for free ones.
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
        found.extend(busy.iter().filter(|busy| ids.insert(busy.flavour().id)).map(|busy| busy.view()));
    }

    /// Returns the matching offers in the index, as the sender may see them.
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
        // A malformed id matches no flavour.
        let only = list.has(ONLY).then(|| list.get(ONLY));
        let is_other = |id: &FlavourId| only.is_some_and(|only| only != Some(*id));
        let search =
            Search { viewer, scopes, selector: &list.selector, sender: Some(from), most: self.max_offers(list) };
        let (hits, more) = offers.search_for(now, peers, &search, |id| excluded.contains(id) || is_other(id));
        let named = list.get(WITH_DATA).map(|name| offers.named_offers(now, peers, &search, name)).unwrap_or_default();
        let mut ids = BTreeSet::new();
        let all = named.into_iter().chain(hits.into_iter().map(|hit| hit.view()));
        let mut found: Vec<_> = all.filter(|offer| !excluded.contains(&offer.id) && ids.insert(offer.id)).collect();
        let more = more || found.len() > search.most;
        found.truncate(search.most);
        (found, more)
    }

    /// Returns the visible matches in all the scopes that a query asks for.
    pub(crate) fn all_matches(&self, now: Time, peers: &Peers, offers: &Offers, pending: &Pending) -> Matches {
        self.visible_matches(now, peers, offers, pending, scopes(&pending.list))
    }

    /// Returns whether the index contains no match for a query.
    pub(crate) fn has_no_match(&self, now: Time, peers: &Peers, offers: &Offers, pending: &Pending) -> bool {
        self.all_matches(now, peers, offers, pending).0.is_empty()
    }

    pub(crate) fn max_offers(&self, list: &List) -> usize {
        list.limit.min(self.config.answer_limit) as usize
    }
}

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
