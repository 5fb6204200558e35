//! Sends queries to endpoints, and returns the results to the callers.

use std::collections::BTreeSet;

use kernel::{FlavourId, QueryId, Span, Time};
use manager_messages::ToRear;
use rear_proto::{
    Action, Selector,
    limits::{MAX_HOPS, MAX_LIST},
    local::Candidate,
};

use super::{Manager, query_targets::Targets, search::Search};
use crate::{
    deferred::DeferredQuery,
    fan_out::{DiscoveryRequest, FanOut, ListQuery, Outcome, QueryRoute, ResultReceiver, UnsentQuery, Waiter},
    index::{Offer, OfferScope},
    messages::{Context, Discovered, Effect, LocalCaller, Why},
    visibility::Viewer,
};

impl Manager {
    /// Queries other nodes for a caller; equal queries at the same time share one fan-out.
    pub(super) fn discover(&mut self, cx: &mut Context<'_>, caller: LocalCaller, request: DiscoveryRequest) {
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
        self.ask_or_join(cx, UnsentQuery { query, limit, waiter, route: None }, self.config.list_deadline);
    }

    /// Returns a fan-out with the same query that requests at least as many offers.
    pub(super) fn joinable(&self, now: Time, query: &ListQuery, limit: u32) -> Option<u64> {
        let same = |fan_out: &FanOut| fan_out.query == *query && fan_out.limit >= limit && fan_out.deadline > now;
        self.fan_outs.iter().find(|(_, fan_out)| same(fan_out)).map(|(id, _)| *id)
    }

    /// Joins a fan-out with the same query, or starts one.
    pub(super) fn ask_or_join(&mut self, cx: &mut Context<'_>, unsent: UnsentQuery, deadline: Span) {
        match self.joinable(cx.now, &unsent.query, unsent.limit) {
            Some(id) if self.fan_outs.get(&id).is_some_and(|fan_out| fan_out.is_for(&unsent.waiter.receiver)) => {}
            Some(id) => self.join(cx, id, unsent.waiter),
            None => self.fan_out(cx, unsent, deadline),
        }
    }

    /// Adds a caller to a fan-out, with the offers that it has already found.
    fn join(&mut self, cx: &mut Context<'_>, id: u64, mut waiter: Waiter) {
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        if matches!(waiter.receiver, ResultReceiver::Here(_)) {
            let has_arrived = |offer: &Offer| {
                offer.reception.is_some_and(|reception| reception.seen >= fan_out.asked_at)
                    && !fan_out.query.exclude.contains(&offer.flavour.id)
            };
            waiter.found = self.matching(&waiter.selector, waiter.k, has_arrived).len();
            cx.emit(Effect::StepDone(waiter.trace, Action::ListSent));
        }
        if let Some(fan_out) = self.fan_outs.get_mut(&id) {
            fan_out.waiters.push(waiter);
        }
        self.return_results(cx, id);
    }

    /// Queries all endpoints in parallel; without endpoints, the result is returned at once.
    fn fan_out(&mut self, cx: &mut Context<'_>, unsent: UnsentQuery, deadline: Span) {
        let now = cx.now;
        let Targets { to: targets, partial, skipped } = self.targets(now, &unsent.query);
        let may_come = self.deferred.is_open(now) && !self.all_are_skipped(unsent.query.viewer, &skipped);
        if targets.is_empty() && may_come {
            let (until, reserve) = match unsent.waiter.receiver {
                ResultReceiver::Here(_) => (now + self.config.first_contact + deadline, deadline),
                // Another node waits only for its own timeout; half of that is enough for a query after the deferral.
                ResultReceiver::Query(_) => (now + deadline, deadline.divided(2)),
            };
            return self.deferred.put(DeferredQuery { unsent, deadline: until, reserve });
        }
        let UnsentQuery { query, limit, waiter, route } = unsent;
        self.skip_partners(cx, &query, &skipped);
        if targets.is_empty() && skipped.domains.is_empty() {
            let nobody = Outcome { asked: 0, silent: 0, partial: false };
            return self.return_result(cx, &waiter, &query.exclude, nobody);
        }
        let trace = waiter.trace;
        if matches!(waiter.receiver, ResultReceiver::Here(_)) && !targets.is_empty() {
            cx.emit(Effect::StepDone(trace, Action::ListSent));
        }
        let id = self.next_fan_out;
        self.next_fan_out += 1;
        let route = route.unwrap_or_else(|| QueryRoute { query: QueryId(self.rng.bytes()), trail: Vec::new(), trace });
        let mut fan_out = FanOut::new(query, route, limit, now, now + deadline, partial);
        fan_out.waiters.push(waiter);
        fan_out.skipped_partners = skipped.domains;
        if !fan_out.skipped_partners.is_empty() {
            // Slow endpoints must leave time to query the skipped partners.
            self.second_queries.set(id, now + deadline.divided(2));
        }
        self.deadlines.set(id, fan_out.until);
        self.fan_outs.insert(id, fan_out);
        self.ask_targets(cx, id, targets);
        self.return_results(cx, id);
    }

    /// Sends the deferred queries.
    pub(super) fn send_deferred(&mut self, cx: &mut Context<'_>) {
        for DeferredQuery { unsent, deadline, .. } in self.deferred.take() {
            let left = cx.now.until(deadline).min(self.config.list_deadline);
            self.fan_out(cx, unsent, left);
        }
    }

    /// Returns the results to callers that need not wait any longer, and removes a finished fan-out.
    pub(super) fn return_results(&mut self, cx: &mut Context<'_>, id: u64) {
        if self.fan_outs.get(&id).is_some_and(|fan_out| fan_out.open.is_empty()) {
            self.query_skipped(cx, id);
        }
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let done = fan_out.done(cx.now);
        let is_over = fan_out.open.is_empty();
        if !done.is_empty() {
            let exclude = fan_out.query.exclude.clone();
            for (waiter, outcome) in &done {
                self.return_result(cx, waiter, &exclude, *outcome);
            }
        }
        if is_over {
            self.remove_fan_out(id);
        }
    }

    /// Keeps accepting late responses after the deadline: nobody waits for them, but they fill the index.
    pub(super) fn accept_late_responses(&mut self, now: Time, id: u64) {
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let late = fan_out.deadline + self.config.list_deadline;
        if fan_out.until < late && late > now {
            fan_out.until = late;
            self.deadlines.set(id, late);
        } else {
            self.remove_fan_out(id);
        }
    }

    fn remove_fan_out(&mut self, id: u64) {
        if let Some(fan_out) = self.fan_outs.remove(&id) {
            self.deadlines.cancel(&id);
            self.second_queries.cancel(&id);
            for request_id in fan_out.open.into_keys() {
                self.requests.remove(&request_id);
            }
        }
    }

    fn return_result(
        &mut self,
        cx: &mut Context<'_>,
        waiter: &Waiter,
        exclude: &BTreeSet<FlavourId>,
        outcome: Outcome,
    ) {
        let now = cx.now;
        let Waiter { receiver, selector, k, trace, .. } = waiter;
        let Outcome { asked, silent, partial } = outcome;
        let caller = match receiver {
            ResultReceiver::Here(caller) => *caller,
            ResultReceiver::Query(query) => return self.answer_query(cx, query, outcome),
        };
        if asked > 0 {
            cx.emit(Effect::StepDone(*trace, Action::CandidatesPopulated));
        }
        cx.emit(Effect::StepDone(*trace, Action::DiscoveryOver));
        match caller {
            LocalCaller::Rear(request) => cx.emit(Effect::Rear(ToRear::Discovered { request, partial, silent })),
            LocalCaller::Operator { ticket, explain } => {
                let is_live = |offer: &Offer| {
                    offer.reception.is_none_or(|reception| reception.expires > now)
                        && !exclude.contains(&offer.flavour.id)
                };
                let search =
                    Search { viewer: Viewer::Me, scopes: &[OfferScope::Others], selector, sender: None, most: *k };
                let (hits, _) = self.search_for(now, &search, |id| exclude.contains(id));
                let candidates = hits.iter().filter_map(|hit| hit.candidate()).collect();
                let ruled_out = if explain { self.ruled_out(now, selector, is_live) } else { Vec::new() };
                let remarks = if explain { self.no_match_remarks(now, selector) } else { Vec::new() };
                let found = Discovered { candidates, ruled_out, partial, silent, asked, remarks };
                cx.emit(Effect::Respond { ticket, found });
            }
        }
    }

    /// Returns the offers that do not match, with the reasons: recently rejected ones, candidates, and own offers.
    fn ruled_out(&self, now: Time, selector: &Selector, is_live: impl Fn(&Offer) -> bool) -> Vec<(Candidate, Why)> {
        let recent = |candidate: &Candidate| now.since(candidate.seen) <= self.config.longest_life;
        let rejected = self.rejected_offers.iter().rev().filter(|(candidate, _)| recent(candidate));
        let rejected = rejected.map(|(candidate, why)| (candidate.clone(), Why::Rejected(why.clone())));
        let others = self.index.all(OfferScope::Others).chain(self.index.all(OfferScope::Own));
        others
            .filter(|offer| is_live(offer) && !offer.is_stub())
            .filter_map(|offer| {
                let round_trip = self.endpoints.round_trip_ms(&offer.flavour.provider.node);
                let mismatch = selector.check(&offer.flavour, round_trip).err()?;
                let (seen, via) = offer.reception.map_or((now, self.me), |reception| (reception.seen, reception.via));
                Some((Candidate { flavour: (*offer.flavour).clone(), seen, via }, Why::Mismatch(mismatch)))
            })
            .chain(rejected)
            .take(self.config.explained)
            .collect()
    }
}
