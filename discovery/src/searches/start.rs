//! Starts a fan-out for a query, or lets the query join an equal one.

use kernel::{Span, Time};
use rear_proto::{
    Action, Selector,
    extensions::{
        Extended as _,
        list_flavours::{BUSY, WITH_DATA},
    },
    limits::{MAX_HOPS, MAX_LIST},
    message::Scope,
};

use super::{
    Searches,
    deferred::DeferredQuery,
    fan_out::{DiscoveryRequest, FanOut, QueryRoute, ResultReceiver, UnsentQuery, Waiter},
    results::return_result,
    targets::Targets,
};
use crate::{
    answers::{Answers, Outcome, Pending},
    index::Offer,
    messages::{Context, Effect, LocalCaller},
    offers::Offers,
    peers::Peers,
    query::{self, ListQuery},
    visibility::Viewer,
};

impl Searches {
    /// Queries other nodes for a caller; equal queries at the same time share one fan-out.
    pub(crate) fn discover(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        answers: &mut Answers,
        caller: LocalCaller,
        request: DiscoveryRequest,
    ) {
        let DiscoveryRequest { selector, ceiling, k, exclude, with_data, with_busy, trace } = request;
        let explain = matches!(caller, LocalCaller::Operator { explain: true, .. });
        // To explain the mismatches, the query must return all offers.
        let sent_selector = if explain { Selector::default() } else { selector.clone() };
        let hops_left = self.config.max_hops.min(MAX_HOPS as u8);
        let exclude = exclude.into_iter().collect();
        let query = ListQuery { viewer: Viewer::Me, selector: sent_selector, exclude, with_data, with_busy, hops_left };
        let most = self.config.answer_limit.clamp(1, MAX_LIST);
        let limit = if explain { most } else { u32::try_from(k).unwrap_or(most).clamp(1, most) };
        let waiter = Waiter { receiver: ResultReceiver::Here(caller), selector, ceiling, k, trace, found: 0 };
        let unsent = UnsentQuery { query, limit, waiter, route: None };
        self.ask_or_join(cx, peers, offers, answers, unsent, self.config.list_deadline);
    }

    /// Forwards a query to partners and catalogues; returns whether any node was queried.
    pub(crate) fn forward(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        answers: &mut Answers,
        found: usize,
        pending: &Pending,
    ) -> bool {
        let now = cx.now;
        let Pending { viewer, list, .. } = pending;
        let trace = pending.trace;
        let margin = self.config.relay_margin;
        let may = list.scope == Scope::Partners
            && list.hops_left > 0
            && list.trail.len() < MAX_HOPS
            && list.deadline > margin.times(2)
            && offers.viewer_filter(now, *viewer).sees_foreign_offers();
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
        let may_wait = self.deferred.is_open(now) && offers.visibility().partners_on().next().is_some();
        if self.joinable(now, &query, list.limit).is_none() {
            let Targets { to, skipped, .. } = self.targets(now, peers, offers, &query);
            let waits = may_wait && !skipped.are_all(*viewer, offers.visibility());
            if to.is_empty() && !waits {
                let lists = self.partner_queries;
                self.skip_partners(cx, peers, offers, &query, &skipped);
                if skipped.domains.is_empty() || !answers.has_no_match(now, peers, offers, pending) {
                    return false;
                }
                // The fan-out skips the same partners again and counts them then.
                self.partner_queries = lists;
            }
        }
        if !answers.wait(now, pending) {
            return false;
        }
        cx.emit(Effect::StepDone(trace, Action::PartnersAsked));
        let receiver = ResultReceiver::Query(list.query);
        let k = answers.max_offers(list);
        let selector = query::for_provider(&list.selector);
        let waiter = Waiter { receiver, selector, ceiling: None, k, trace, found };
        let route = QueryRoute { query: list.query, trail: list.trail.clone(), trace };
        let deadline = list.deadline.minus(margin).min(self.config.list_deadline);
        let limit = u32::try_from(k).unwrap_or(list.limit);
        let unsent = UnsentQuery { query, limit, waiter, route: Some(route) };
        self.ask_or_join(cx, peers, offers, answers, unsent, deadline);
        true
    }

    /// Returns a fan-out with the same query that requests at least as many offers.
    fn joinable(&self, now: Time, query: &ListQuery, limit: u32) -> Option<u64> {
        let same = |fan_out: &FanOut| fan_out.query == *query && fan_out.limit >= limit && fan_out.deadline > now;
        self.fan_outs.iter().find(|(_, fan_out)| same(fan_out)).map(|(id, _)| *id)
    }

    /// Joins a fan-out with the same query, or starts one.
    fn ask_or_join(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        answers: &mut Answers,
        unsent: UnsentQuery,
        deadline: Span,
    ) {
        match self.joinable(cx.now, &unsent.query, unsent.limit) {
            Some(id) if self.fan_outs.get(&id).is_some_and(|fan_out| fan_out.is_for(&unsent.waiter.receiver)) => {}
            Some(id) => {
                self.join(cx, peers, offers, id, unsent.waiter);
                self.return_results(cx, peers, offers, answers, id);
            }
            None => self.fan_out(cx, peers, offers, answers, unsent, deadline),
        }
    }

    /// Adds a caller to a fan-out, with the offers that it has already found.
    fn join(&mut self, cx: &mut Context<'_>, peers: &Peers, offers: &Offers, id: u64, mut waiter: Waiter) {
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        if matches!(waiter.receiver, ResultReceiver::Here(_)) {
            let has_arrived = |offer: &Offer| {
                offer.reception.is_some_and(|reception| reception.seen >= fan_out.asked_at)
                    && !fan_out.query.exclude.contains(&offer.flavour.id)
            };
            waiter.found = offers.matching(peers, &waiter.selector, waiter.k, has_arrived).len();
            cx.emit(Effect::StepDone(waiter.trace, Action::ListSent));
        }
        if let Some(fan_out) = self.fan_outs.get_mut(&id) {
            fan_out.waiters.push(waiter);
        }
    }

    /// Queries all endpoints in parallel; without endpoints, the result is returned at once.
    pub(super) fn fan_out(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        answers: &mut Answers,
        unsent: UnsentQuery,
        deadline: Span,
    ) {
        let now = cx.now;
        let Targets { to: targets, partial, skipped } = self.targets(now, peers, offers, &unsent.query);
        let may_come = self.deferred.is_open(now) && !skipped.are_all(unsent.query.viewer, offers.visibility());
        if targets.is_empty() && may_come {
            let (until, reserve) = match unsent.waiter.receiver {
                ResultReceiver::Here(_) => (now + self.config.first_contact + deadline, deadline),
                // Another node waits only for its own timeout; half of that is enough for a query after the deferral.
                ResultReceiver::Query(_) => (now + deadline, deadline.divided(2)),
            };
            return self.deferred.put(DeferredQuery { unsent, deadline: until, reserve });
        }
        let UnsentQuery { query, limit, waiter, route } = unsent;
        self.skip_partners(cx, peers, offers, &query, &skipped);
        if targets.is_empty() && skipped.domains.is_empty() {
            let nobody = Outcome { asked: 0, silent: 0, partial: false };
            return return_result(cx, peers, offers, answers, &waiter, &query.exclude, nobody);
        }
        let trace = waiter.trace;
        if matches!(waiter.receiver, ResultReceiver::Here(_)) && !targets.is_empty() {
            cx.emit(Effect::StepDone(trace, Action::ListSent));
        }
        let id = self.next_fan_out;
        self.next_fan_out += 1;
        let route = route.unwrap_or_else(|| QueryRoute::new(peers.new_query_id(), trace));
        let mut fan_out = FanOut::new(query, route, limit, now, now + deadline, partial);
        fan_out.waiters.push(waiter);
        fan_out.skipped_partners = skipped.domains;
        if !fan_out.skipped_partners.is_empty() {
            // Slow endpoints must leave time to query the skipped partners.
            self.second_queries.set(id, now + deadline.divided(2));
        }
        self.deadlines.set(id, fan_out.until);
        self.fan_outs.insert(id, fan_out);
        self.ask_targets(cx, peers, offers, id, targets);
        self.return_results(cx, peers, offers, answers, id);
    }
}
