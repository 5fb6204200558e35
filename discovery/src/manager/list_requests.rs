//! Answers queries with own offers and those of the domain; a supernode also queries partners and catalogues.

use std::{collections::BTreeSet, sync::Arc};

use kernel::{
    FlavourId, NodeId, QueryId, Ticket, Time,
    planted::{self, Bug},
};
use rear_proto::{
    Action, Code, Flavour, Refusal, Selector, Trace,
    extensions::{
        Extended as _,
        list_flavours::{BUSY, ONLY, WITH_DATA},
    },
    limits::{MAX_DEADLINE, MAX_HOPS},
    local::Caller,
    membership::Role,
    message::{List, Scope},
};

use super::{Manager, query_targets::Targets, search::Search};
use crate::{
    answering::{self, ListResponse, Pending, QueryLookup},
    config::Config,
    fan_out::{ListQuery, Outcome, QueryRoute, ResultReceiver, UnsentQuery, Waiter},
    index::{OfferScope, words_of},
    messages::{Context, Effect},
    visibility::Viewer,
};

/// Maximum number of words in another domain's query.
const WORDS: usize = 256;
/// A buyer that excludes this many offers has tried them in vain. The other known offers may be of the same seller, so they don't
/// replace a query to the partners.
const MANY_EXCLUDED: usize = 8;

impl Manager {
    /// Answers a LIST_FLAVOURS, or lets it wait for responses of other nodes.
    pub(super) fn handle_list(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: NodeId,
        caller: Caller,
        list: List,
        trace: Trace,
    ) -> Result<(), Refusal> {
        self.check_limits(cx.now, from, &caller, &list.selector)?;
        if self.visibility.role() == Role::Catalogue {
            return self.answer_from_catalogue(cx, ticket, &caller, &list, trace);
        }
        let viewer = match caller {
            Caller::Member(_) => Viewer::Member,
            Caller::Partner { domain, on: true } if self.visibility.is_supernode() => Viewer::Partner(domain),
            Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => return Err(Code::NotAMember.into()),
        };
        let pending = |list| Pending { from, viewer, list, tickets: vec![(ticket, trace)] };
        match self.queries.known(cx.now, &list.query, &from, ticket, trace) {
            QueryLookup::Looped if planted::is(Bug::IgnoreLoop) => self.answer_or_forward(cx, pending(list), trace),
            QueryLookup::Looped => return Err(answering::looped(&list.query)),
            QueryLookup::Pending => {}
            QueryLookup::Answered(listed) => {
                cx.emit(Effect::StepDone(trace, Action::OffersLookedUp));
                answer(cx, ticket, trace, &listed);
            }
            QueryLookup::New if list.trail.contains(&answering::trail_mark(&list.query, &self.me)) => {
                return Err(answering::looped(&list.query));
            }
            QueryLookup::New => self.answer_or_forward(cx, pending(list), trace),
        }
        Ok(())
    }

    /// Checks the limits for queries of other domains: their number per minute and their number of words.
    fn check_limits(&mut self, now: Time, from: NodeId, caller: &Caller, selector: &Selector) -> Result<(), Refusal> {
        if matches!(caller, Caller::Member(_)) {
            return Ok(());
        }
        let most = self.config.asked_per_minute;
        self.query_rates.check(now, &from, 1, most).map_err(|after| Config::too_many_messages(most, after))?;
        has_few_words(selector, WORDS)
    }

    fn answer_or_forward(&mut self, cx: &mut Context<'_>, pending: Pending, trace: Trace) {
        let list = &pending.list;
        cx.emit(Effect::StepDone(trace, Action::OffersLookedUp));
        let most = self.max_offers(list);
        let own = self.visible_matches(cx.now, &pending, &[OfferScope::Own]);
        let needs_more =
            self.visibility.is_supernode() && list.scope != Scope::Own && (own.0.len() < most || list.has(WITH_DATA));
        if !needs_more {
            return self.respond(cx, pending, own, None);
        }
        cx.emit(Effect::StepDone(trace, Action::AdvertisedLookedUp));
        let matches = self.all_matches(cx.now, &pending);
        let foreign = self.index.count(OfferScope::Foreign);
        let any_will_do = pending.list.exclude.len() < MANY_EXCLUDED && !pending.list.has(WITH_DATA);
        let found = if any_will_do { matches.0.len() } else { 0 };
        if found < most && self.forward_query(cx, found, &pending, trace) {
            return;
        }
        // Candidates that the partners' digests rule out may have been dropped from the result.
        let is_stale = self.index.count(OfferScope::Foreign) < foreign;
        let matches = if is_stale { self.all_matches(cx.now, &pending) } else { matches };
        self.respond(cx, pending, matches, None);
    }

    /// Forwards a query to partners and catalogues; returns whether any node was queried.
    fn forward_query(&mut self, cx: &mut Context<'_>, found: usize, pending: &Pending, trace: Trace) -> bool {
        let now = cx.now;
        let Pending { viewer, list, .. } = pending;
        let margin = self.config.relay_margin;
        let may = list.scope == Scope::Partners
            && list.hops_left > 0
            && list.trail.len() < MAX_HOPS
            && list.deadline > margin.times(2)
            && self.viewer_filter(now, *viewer).sees_foreign_offers();
        if !may {
            return false;
        }
        let hops_left = list.hops_left.min(MAX_HOPS as u8) - 1;
        let exclude = list.exclude.iter().copied().collect();
        let query = ListQuery {
            viewer: *viewer,
            selector: list.selector.clone(),
            exclude,
            with_data: list.get(WITH_DATA),
            with_busy: list.has(BUSY),
            hops_left,
        };
        // Just after a start, partners may not be connected yet, and their offers are unknown.
        let may_wait = self.deferred.is_open(now) && self.visibility.partners_on().next().is_some();
        if self.joinable(now, &query, list.limit).is_none() {
            let Targets { to, skipped, .. } = self.targets(now, &query);
            let waits = may_wait && !self.all_are_skipped(*viewer, &skipped);
            if to.is_empty() && !waits {
                let lists = self.partner_queries;
                self.skip_partners(cx, &query, &skipped);
                if skipped.domains.is_empty() || !self.has_no_match(now, pending) {
                    return false;
                }
                // The fan-out skips the same partners again and counts them then.
                self.partner_queries = lists;
            }
        }
        let until = now + list.deadline.min(MAX_DEADLINE);
        if !self.queries.wait(list.query, until, pending.clone(), self.config.queries) {
            return false;
        }
        cx.emit(Effect::StepDone(trace, Action::PartnersAsked));
        let (receiver, k) = (ResultReceiver::Query(list.query), self.max_offers(list));
        let selector = answering::for_provider(&list.selector);
        let waiter = Waiter { receiver, selector, ceiling: None, k, trace, found };
        let route = QueryRoute { query: list.query, trail: list.trail.clone(), trace };
        let deadline = list.deadline.minus(margin).min(self.config.list_deadline);
        let limit = u32::try_from(k).unwrap_or(list.limit);
        self.ask_or_join(cx, UnsentQuery { query, limit, waiter, route: Some(route) }, deadline);
        true
    }

    /// Answers a query that waited for other nodes, from the current index.
    pub(super) fn answer_query(&mut self, cx: &mut Context<'_>, query: &QueryId, outcome: Outcome) {
        if let Some(pending) = self.queries.take(query) {
            for (_, trace) in &pending.tickets {
                cx.emit(Effect::StepDone(*trace, Action::CandidatesPopulated));
            }
            let matches = self.all_matches(cx.now, &pending);
            self.respond(cx, pending, matches, Some(outcome));
        }
    }

    fn respond(
        &mut self,
        cx: &mut Context<'_>,
        pending: Pending,
        (mut offers, more): (Vec<Arc<Flavour>>, bool),
        outcome: Option<Outcome>,
    ) {
        if pending.list.has(BUSY) && !pending.list.has(ONLY) {
            self.add_busy_offers(cx.now, &pending, &mut offers);
        }
        let Pending { from, list, tickets, .. } = pending;
        let partial = more || outcome.is_some_and(|outcome| outcome.partial);
        let silent = outcome.map_or(0, |outcome| outcome.silent);
        let listed = ListResponse::new(offers, partial, silent);
        for (ticket, trace) in tickets {
            answer(cx, ticket, trace, &listed);
        }
        let until = cx.now + list.deadline.min(MAX_DEADLINE);
        self.queries.remember(list.query, from, until, listed, self.config.queries);
    }

    /// Fills up a response with offers that would match later. This comes last, so they never end the search for free ones.
    fn add_busy_offers(&self, now: Time, pending: &Pending, offers: &mut Vec<Arc<Flavour>>) {
        let Pending { viewer, from, ref list, .. } = *pending;
        let search = Search {
            viewer,
            scopes: if self.visibility.is_supernode() { scopes(list) } else { &[OfferScope::Own] },
            selector: &answering::for_provider(&list.selector),
            sender: Some(from),
            most: self.max_offers(list).saturating_sub(offers.len()),
        };
        let mut ids: BTreeSet<_> = list.exclude.iter().copied().chain(offers.iter().map(|offer| offer.id)).collect();
        let busy = self.busy_offers(now, &search, |it| {
            let provider = &it.offer.flavour.provider.node;
            *provider != from && !self.endpoints.is_down(provider) && !ids.contains(&it.flavour().id)
        });
        offers.extend(busy.iter().filter(|it| ids.insert(it.flavour().id)).map(|it| it.view()));
    }

    /// Returns the matching offers in the index, as the sender may see them.
    fn visible_matches(&self, now: Time, pending: &Pending, scopes: &[OfferScope]) -> (Vec<Arc<Flavour>>, bool) {
        let Pending { viewer, from, ref list, .. } = *pending;
        let excluded: BTreeSet<_> = list.exclude.iter().collect();
        // A malformed id matches no flavour.
        let only = list.has(ONLY).then(|| list.get(ONLY));
        let is_other = |id: &FlavourId| only.is_some_and(|only| only != Some(*id));
        let search =
            Search { viewer, scopes, selector: &list.selector, sender: Some(from), most: self.max_offers(list) };
        let (hits, more) = self.search_for(now, &search, |id| excluded.contains(id) || is_other(id));
        let named = list.get(WITH_DATA).map(|name| self.named_offers(now, &search, name)).unwrap_or_default();
        let mut ids = BTreeSet::new();
        let all = named.into_iter().chain(hits.into_iter().map(|hit| hit.view()));
        let mut offers: Vec<_> = all.filter(|offer| !excluded.contains(&offer.id) && ids.insert(offer.id)).collect();
        let more = more || offers.len() > search.most;
        offers.truncate(search.most);
        (offers, more)
    }

    /// Returns the visible matches in all the scopes that a query asks for.
    fn all_matches(&self, now: Time, pending: &Pending) -> (Vec<Arc<Flavour>>, bool) {
        self.visible_matches(now, pending, scopes(&pending.list))
    }

    /// Returns whether the index contains no match for a query.
    pub(super) fn has_no_match(&self, now: Time, pending: &Pending) -> bool {
        self.all_matches(now, pending).0.is_empty()
    }

    fn max_offers(&self, list: &List) -> usize {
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

/// Checks the number of words in another domain's selector, since each is compared with each word of an offer.
pub(super) fn has_few_words(selector: &Selector, most: usize) -> Result<(), Refusal> {
    let words = words_of(selector);
    if words <= most {
        return Ok(());
    }
    Err(Refusal::new(Code::TooLarge, format!("the selector has {words} words, but the limit is {most}")))
}
