//! Starts a fan-out for a query, or lets the query join a fan-out that is already asking the same.

use kernel::{Span, Time};
use rear_proto::{
    Action, Selector,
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
    messages::{Context, Effect, LocalCaller},
    offers::Offers,
    peers::Peers,
    query::{self, ListQuery},
    visibility::Viewer,
};

impl Searches {
    /// Queries other nodes for a local caller. Equal queries at the same time share one fan-out.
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

        // To explain why offers don't match, this node needs all offers, so it sends no filters and the highest limit.
        let sent_selector = if explain { Selector::default() } else { selector.clone() };
        let most = self.config.answer_limit.clamp(1, MAX_LIST);
        let limit = if explain { most } else { u32::try_from(k).unwrap_or(most).clamp(1, most) };

        let query = ListQuery {
            viewer: Viewer::Me,
            selector: sent_selector,
            exclude: exclude.into_iter().collect(),
            with_data,
            with_busy,
            hops_left: self.config.max_hops.min(MAX_HOPS as u8),
        };
        let waiter = Waiter { receiver: ResultReceiver::Here(caller), selector, ceiling, k, trace, found: 0 };
        let unsent = UnsentQuery { query, limit, waiter, route: None };
        self.ask_or_join(cx, peers, offers, answers, unsent, self.config.list_deadline);
    }

    /// Forwards another node's query to partners and catalogues. `found` is the number of matches that are
    /// known already.
    ///
    /// Returns `true` if the search has taken over the query and will answer it, and `false` if the caller must answer.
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
        let Pending { viewer, ref list, trace, .. } = *pending;
        let margin = self.config.relay_margin;

        let may_travel_further = list.scope == Scope::Partners && list.hops_left > 0 && list.trail.len() < MAX_HOPS;
        if !may_travel_further || list.deadline <= margin.times(2) {
            return false;
        }
        if !offers.viewer_filter(now, viewer).sees_foreign_offers() {
            return false;
        }

        let query = ListQuery {
            viewer,
            selector: list.selector.clone(),
            exclude: list.exclude.iter().copied().collect(),
            with_data: list.with_data,
            with_busy: list.with_busy,
            hops_left: list.hops_left.min(MAX_HOPS as u8) - 1,
        };

        // Just after a start, partners may not be connected yet, and their offers are unknown.
        let partners_may_connect = self.deferred.is_open(now) && offers.visibility().partners_on().next().is_some();
        if self.joinable(now, &query, list.limit).is_none() {
            let Targets { to: targets, skipped, .. } = self.targets(now, peers, offers, &query);
            let is_worth_waiting = partners_may_connect && !skipped.are_all(viewer, offers.visibility());
            if targets.is_empty() && !is_worth_waiting {
                // Only skipped partners are left. They are worth a query only if the index has no match at all.
                let counts_before = self.partner_queries;
                self.skip_partners(cx, peers, offers, &query, &skipped);
                if skipped.domains.is_empty() || !answers.has_no_match(now, peers, offers, pending) {
                    return false;
                }
                // The fan-out will skip the same partners again, and they must not be counted twice.
                self.partner_queries = counts_before;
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
        let limit = u32::try_from(k).unwrap_or(list.limit);
        let unsent = UnsentQuery { query, limit, waiter, route: Some(route) };
        // End the search early enough for the response to reach the sender within its own timeout.
        let timeout = list.deadline.minus(margin).min(self.config.list_deadline);
        self.ask_or_join(cx, peers, offers, answers, unsent, timeout);
        true
    }

    /// Returns the id of a running fan-out that has the same query, and requests at least `limit` offers.
    fn joinable(&self, now: Time, query: &ListQuery, limit: u32) -> Option<u64> {
        self.fan_outs
            .iter()
            .find(|(_, fan_out)| fan_out.query == *query && fan_out.limit >= limit && fan_out.deadline > now)
            .map(|(id, _)| *id)
    }

    /// Joins a fan-out with the same query, or starts one.
    fn ask_or_join(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        answers: &mut Answers,
        unsent: UnsentQuery,
        timeout: Span,
    ) {
        let Some(id) = self.joinable(cx.now, &unsent.query, unsent.limit) else {
            self.fan_out(cx, peers, offers, answers, unsent, timeout);
            return;
        };

        let is_waiting_already = self.fan_outs.get(&id).is_some_and(|fan_out| fan_out.is_for(&unsent.waiter.receiver));
        if !is_waiting_already {
            self.join(cx, peers, offers, id, unsent.waiter);
            self.return_results(cx, peers, offers, answers, id);
        }
    }

    /// Adds a caller to a fan-out. For a local caller, the offers that have arrived since the fan-out began
    /// count as found.
    fn join(&mut self, cx: &mut Context<'_>, peers: &Peers, offers: &Offers, id: u64, mut waiter: Waiter) {
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        if matches!(waiter.receiver, ResultReceiver::Here(_)) {
            let arrived = offers.matching(peers, &waiter.selector, waiter.k, |offer| {
                offer.reception.is_some_and(|reception| reception.seen >= fan_out.asked_at)
                    && !fan_out.query.exclude.contains(&offer.flavour.id)
            });
            waiter.found = arrived.len();
            cx.emit(Effect::StepDone(waiter.trace, Action::ListSent));
        }
        fan_out.waiters.push(waiter);
    }

    /// Starts a fan-out, which queries all chosen endpoints in parallel.
    ///
    /// If there is nobody to query, the result is returned at once, except just after this node has started: the query
    /// then waits for the first connections.
    pub(super) fn fan_out(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        answers: &mut Answers,
        unsent: UnsentQuery,
        timeout: Span,
    ) {
        let now = cx.now;
        let Targets { to: targets, partial, skipped } = self.targets(now, peers, offers, &unsent.query);

        let is_worth_waiting = self.deferred.is_open(now) && !skipped.are_all(unsent.query.viewer, offers.visibility());
        if targets.is_empty() && is_worth_waiting {
            let deferred = match unsent.waiter.receiver {
                ResultReceiver::Here(_) => {
                    DeferredQuery { unsent, deadline: now + self.config.first_contact + timeout, reserve: timeout }
                }
                // Another node only waits for its own timeout. Half of that is enough for the query after the deferral.
                ResultReceiver::Query(_) => {
                    DeferredQuery { unsent, deadline: now + timeout, reserve: timeout.divided(2) }
                }
            };
            self.deferred.put(deferred);
            return;
        }

        let UnsentQuery { query, limit, waiter, route } = unsent;
        self.skip_partners(cx, peers, offers, &query, &skipped);
        if targets.is_empty() && skipped.domains.is_empty() {
            let nobody_asked = Outcome { asked: 0, silent: 0, partial: false };
            return_result(cx, peers, offers, answers, &waiter, &query.exclude, nobody_asked);
            return;
        }

        let trace = waiter.trace;
        if matches!(waiter.receiver, ResultReceiver::Here(_)) && !targets.is_empty() {
            cx.emit(Effect::StepDone(trace, Action::ListSent));
        }

        let id = self.next_fan_out;
        self.next_fan_out += 1;
        let route = route.unwrap_or_else(|| QueryRoute::new(peers.new_query_id(), trace));
        let mut fan_out = FanOut::new(query, route, limit, now, now + timeout, partial);
        fan_out.waiters.push(waiter);
        fan_out.skipped_partners = skipped.domains;
        if !fan_out.skipped_partners.is_empty() {
            // Don't let slow endpoints use up the whole timeout: the skipped partners may still have to be queried.
            self.second_queries.set(id, now + timeout.divided(2));
        }
        self.deadlines.set(id, fan_out.until);
        self.fan_outs.insert(id, fan_out);

        self.ask_targets(cx, peers, offers, id, targets);
        // If all partners were skipped, no request is open, and this decides at once whether to query them after all.
        self.return_results(cx, peers, offers, answers, id);
    }
}
