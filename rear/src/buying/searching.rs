//! Leads a request from its selector to a signed contract.
//!
//! A search first takes candidates from Discovery's *index* of known offers, and orders from one after another. When no
//! candidate is left, it starts a *discovery*, in which other nodes are asked for offers, and then reads the index
//! again. If that doesn't help either, the search asks full providers to make room (`standing_by.rs`), or fails.

use std::fmt::Display;

use kernel::{Key, RequestId, Span, Time};
use manager_messages::{OrderPlan, ToContract, ToDiscovery, ToOrchestrator, allocations::Lifetime};
use rear_proto::{
    Refusal, Trace,
    local::Candidate,
    price::Rate,
    story::{Action, StepDetails},
};

use super::{
    Buyer,
    attempt::Attempt,
    request::{Choice, Request, Search, Stage},
    standby_round::Scope,
    waitlists::standby_id,
};
use crate::{
    capacity::Capacity,
    messages::{Context, Effect},
};

/// The longest term that most sellers accept.
const LONGEST_TERM: Span = Span::secs(30 * 86_400);

impl Buyer {
    /// Begins to search other nodes for a request of the orchestrator.
    pub(crate) fn acquire(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        mut search: Search,
        origin: Key,
        trace: Trace,
    ) {
        let mut request = Request::new(Some(origin), trace, Stage::Finding);
        if let Some(known) = self.requests.get_mut(&id) {
            // Ignore a repeat, unless the request is over and tries again while its former contracts are still ending.
            if known.stage != Stage::Over || known.releasing {
                return;
            }
            request.ending = std::mem::take(&mut known.ending);
        }

        self.waitlists.resume(cx, capacity, origin, &mut search);
        request.report_once(cx, Action::CandidatesLookedUp);
        report_detail(cx, trace, Action::CandidatesLookedUp, "selector", &search.selector);
        cx.emit(self.sellers.find(id, search.query(), 0));
        request.search = Some(search);
        self.requests.insert(id, request);
    }

    /// Handles the candidates that the index has returned: ranks and queues them, and tries the best.
    pub(crate) fn found(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        mut candidates: Vec<Candidate>,
    ) {
        if self.operator_orders.contains(&id) {
            return self.operator_orders.found(cx, capacity.offers(), &self.sellers, &mut self.orders, id, candidates);
        }

        if let Some(search) = self.requests.search_mut(&id) {
            search.note_offers(&candidates);
        }
        self.sellers.note_offers(capacity.offers(), &candidates);

        let Some(Request { stage: Stage::Finding, search: Some(search), origin, trace, .. }) = self.requests.get(&id)
        else {
            return;
        };
        if search.rounds > 0 {
            report_detail(cx, *trace, Action::DiscoveryOver, "offers", &candidates.len());
        }
        if let Some(task_time) = search.options.task_time {
            candidates.retain(|candidate| {
                Lifetime::read(&candidate.flavour.properties).is_none_or(|lifetime| lifetime.left(cx.now) >= task_time)
            });
        }
        if search.standby.awaits_offers {
            return self.found_full(cx, capacity, id, candidates);
        }

        // Where packing matters, preempting guests on one of this domain's machines may be better than taking free room
        // on another, so the best such machine is rated too.
        let packing = self.packing(capacity, search, candidates.iter().map(|candidate| &candidate.flavour));
        let of_own_domain = candidates.iter().filter(|candidate| capacity.offers().is_of_domain(&candidate.flavour));
        let packing_matters = of_own_domain.clone().any(|candidate| packing.cost(&candidate.flavour).matters());
        let mut preemption = None;
        if packing_matters && search.options.stands_by {
            let machines = self.own_machines(capacity, search, of_own_domain.cloned().collect());
            preemption = machines.first().map(|machine| machine.packing);
        }

        let attempts = self.sellers.attempts(capacity.offers(), search, *origin, &packing, candidates);
        let Some(search) = self.requests.search_mut(&id) else { return };
        self.sellers.enqueue(search, attempts, preemption);
        self.try_next(cx, capacity, id);
    }

    /// Handles the end of a discovery, whose offers are now in the index. `silent` nodes did not respond to it.
    pub(crate) fn discovered(&mut self, cx: &mut Context<'_>, id: RequestId, silent: u32) {
        let Some(request) = self.requests.get_mut(&id).filter(|request| request.stage == Stage::Discovering) else {
            return;
        };
        let Some(search) = &mut request.search else { return };
        search.silent = silent;
        request.stage = Stage::Finding;
        cx.emit(self.sellers.find(id, search.standby_query(), search.tried.len() + search.postponed.len()));
    }

    /// Takes the next step of a search. Tries the next candidate if there is one, and otherwise starts a discovery.
    /// After the last discovery, places standby orders or gives up.
    pub(super) fn try_next(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, id: RequestId) {
        if let Some(attempt) = self.next_standby(cx, capacity, id) {
            return self.order(cx, id, attempt);
        }
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };

        // A further discovery is useless if the last one has brought no candidate to try.
        let looks_further = !search.standby.is_mere_repeat();
        let is_discovery_useful = search.rounds == 0 || search.has_tried;
        let may_discover = looks_further && search.rounds < self.config.rounds && is_discovery_useful;

        if let Some(attempt) = search.next(may_discover, cx.now, self.sellers.setbacks()) {
            if search.probe.is_some() && attempt.partition.is_zero() {
                // The present contract is large enough already, so the probe has nothing to hold.
                return self.requests.pass_probe(cx, id);
            }
            if attempt.is_priced() && search.options.stands_by && search.standby.scope == Scope::None {
                // Before paying, see whether guests can make room on this domain's own machines.
                search.queue.push_front(attempt);
                return self.find_full(cx, id, Scope::OwnDomain);
            }
            search.tried.insert(attempt.path());
            search.has_tried = true;
            return self.order(cx, id, attempt);
        }

        if may_discover {
            self.discover(cx, id);
        } else if let Some(origin) = request.origin
            && self.sellers.stop_avoiding(&origin)
        {
            // There is no other offer, so the offers that have failed this replica before get another chance.
            request.stage = Stage::Finding;
            cx.emit(self.sellers.find(id, search.query(), search.tried.len()));
        } else if looks_further && search.options.stands_by && search.standby.scope != Scope::All {
            self.find_full(cx, id, Scope::All);
        } else {
            self.fail_search(cx, capacity, id);
        }
    }

    /// Has Discovery ask other nodes for offers, with LIST_FLAVOURS.
    fn discover(&mut self, cx: &mut Context<'_>, id: RequestId) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        search.rounds += 1;
        search.has_tried = false;

        // A supernode may list only its best offer, which would then hide the others for as long as this replica avoids it.
        // The first discovery still refreshes that offer, in case there is no other.
        let mut exclude = search.excluded();
        if let Some(origin) = request.origin.filter(|_| search.rounds > 1) {
            exclude.extend(self.sellers.avoided_by(&origin));
        }

        let discovery = ToDiscovery::Discover {
            request: id,
            selector: search.selector.clone(),
            ceiling: search.ceiling,
            k: self.config.candidates,
            exclude,
            with_data: search.data.map(|data| data.origin),
            standby: search.options.stands_by,
            trace: request.trace,
        };

        request.stage = Stage::Discovering;
        request.report_once(cx, Action::SelectorBuilt);
        cx.emit(Effect::Discovery(discovery));
    }

    /// Has Contract send RESERVE_FLAVOUR for an attempt.
    pub(super) fn order(&mut self, cx: &mut Context<'_>, id: RequestId, attempt: Attempt) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        search.current = Some(attempt.clone());
        let offers = search.tried.len().max(1) + search.queue.len() + search.postponed.len();
        request.choice = Some(Choice { offers });
        let has_discovered = search.rounds > 0;

        let origin = request.origin.unwrap_or(Key([0; 16]));
        let key = self.orders.new_key(origin);
        let ceiling = self.sellers.ceiling(&attempt, search.ceiling.as_ref());

        // The term is extended by the time for which the contract should last without contact, as far as sellers
        // accept.
        let away = search.away;
        let term = search.term.plus(away).min(LONGEST_TERM).max(search.term);

        // A probe must not disturb the running contract, so it names neither that contract's data nor its channel.
        let is_probe = search.probe.is_some();
        let data_label = if is_probe { None } else { search.options.data_label };
        let channel = if is_probe { None } else { search.data.map(|data| data.channel) };
        let standby = if search.standby.is_asking() { Some(standby_id(self.me, origin)) } else { None };

        let plan = Box::new(OrderPlan {
            key,
            is_of_domain: attempt.is_of_domain(),
            user: search.options.user,
            seller: attempt.seller,
            flavour: attempt.flavour,
            epoch: attempt.epoch,
            partition: attempt.partition,
            mode: search.mode,
            is_probe,
            workload: search.options.workload,
            data_label,
            term,
            renewal: search.term,
            away,
            channel,
            standby,
            renew: true,
            activate_within: None,
            ceiling,
        });

        request.stage = Stage::Reserving(key);
        self.orders.insert(key, id);
        request.report_once(cx, Action::CandidateFound);
        if !has_discovered {
            report_detail(cx, request.trace, Action::CandidateFound, "offers", &offers);
        }
        request.report_once(cx, Action::ReservationStarted);
        cx.emit(Effect::Contract(ToContract::Start { request: id, wish: plan, trace: request.trace }));
    }

    /// Handles a seller's confirmation that it holds the capacity of an order.
    pub(crate) fn held(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        key: Key,
        price: Rate,
        purchase_within: Span,
    ) {
        if self.operator_orders.contains(&id) {
            return self.operator_orders.held(cx, id, key, price, purchase_within);
        }
        if let Some(request) = self.requests.get_mut(&id).filter(|request| request.stage == Stage::Reserving(key)) {
            request.stage = Stage::Held(key);
            cx.emit(Effect::Orchestrator(ToOrchestrator::Held { request: id }));
            self.end_standby_of(cx, capacity, id);
        }
    }

    /// Handles the refusal of an order, or of the purchase of a hold.
    pub(crate) fn refused(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        key: Key,
        refusal: Refusal,
    ) {
        if self.operator_orders.contains(&id) {
            return self.operator_orders.refused(cx, &self.sellers, &mut self.orders, id, key, refusal);
        }
        let Some(request) = self.requests.get(&id).filter(|request| request.order() == Some(key)) else {
            // The order was being ended anyway.
            return self.order_ended(cx, key);
        };
        self.orders.remove(&key);

        if request.stage != Stage::Reserving(key) {
            // The capacity was already held. Don't try another candidate, because the orchestrator holds several
            // reservations together, and has to know that one of them has failed.
            self.sellers.judge_failure(cx, request, &refusal);
            return self.requests.fail(cx, id, refusal);
        }
        self.next_after(cx, capacity, id, refusal);
    }

    /// Records why the current candidate failed, and tries the next one.
    pub(super) fn next_after(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        refusal: Refusal,
    ) {
        if self.requests.settle_probe(cx, id, &refusal) {
            return;
        }
        let Some(request) = self.requests.get_mut(&id) else { return };
        if let Some(search) = &mut request.search
            && search.standby.is_asking()
        {
            self.waitlists.refused(cx.now, self.me, search, &refusal);
            return self.try_next(cx, capacity, id);
        }

        self.sellers.judge_failure(cx, request, &refusal);
        match &mut request.search {
            Some(search) => {
                search.record_failure(self.me, refusal);
                self.try_next(cx, capacity, id);
            }
            None => self.requests.fail(cx, id, refusal),
        }
    }

    /// Notes that the offer that a request has bought could not provide its service, so that other offers are tried
    /// first.
    pub(crate) fn avoid(&mut self, capacity: &Capacity, now: Time, id: RequestId) {
        if let Some(request) = self.requests.get(&id) {
            self.sellers.avoid(capacity, now, request);
        }
    }
}

/// Adds a value to a step that has been reported.
fn report_detail(cx: &mut Context<'_>, trace: Trace, action: Action, name: &str, value: &dyn Display) {
    if let Some(details) = StepDetails::new(trace, action, &[(name, value)]) {
        cx.emit(Effect::StepDetails(details));
    }
}
