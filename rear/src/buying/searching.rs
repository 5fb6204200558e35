//! From a selector to a signed contract: the index, a discovery, and one candidate after the other.

use kernel::{Key, RequestId, Span, Time};
use manager_messages::{OrderPlan, ToContract, ToDiscovery, ToOrchestrator};
use rear_proto::{Refusal, Selector, Trace, limits::MAX_LIST, local::Candidate, price::Rate, story::Action};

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
    pub(crate) fn acquire(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        mut search: Search,
        origin: Key,
        trace: Trace,
    ) {
        let ending = match self.requests.get_mut(&id) {
            None => Default::default(),
            // The request tries again, while its former contracts are still ending.
            Some(known) if known.stage == Stage::Over && !known.releasing => std::mem::take(&mut known.ending),
            Some(_) => return,
        };
        let mut request = Request::new(Some(origin), trace, Stage::Finding);
        request.ending = ending;
        self.waitlists.resume(cx, capacity, origin, &mut search);
        request.report_once(cx, Action::CandidatesLookedUp);
        cx.emit(self.sellers.find(id, search.query(), 0));
        request.search = Some(search);
        self.requests.insert(id, request);
    }

    pub(crate) fn found(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        candidates: Vec<Candidate>,
    ) {
        if self.operator_orders.contains(&id) {
            return self.operator_orders.found(cx, capacity.offers(), &self.sellers, &mut self.orders, id, candidates);
        }
        if let Some(search) = self.requests.search_mut(&id) {
            search.note_offers(&candidates);
        }
        self.sellers.note_offers(capacity.offers(), &candidates);
        let Some(Request { stage: Stage::Finding, search: Some(search), origin, .. }) = self.requests.get(&id) else {
            return;
        };
        if search.standby.awaits_offers {
            return self.found_full(cx, capacity, id, candidates);
        }
        let packing = self.packing(capacity, search, candidates.iter().map(|it| &it.flavour));
        let own = || candidates.iter().filter(|it| capacity.offers().is_of_domain(&it.flavour));
        let packs = own().any(|it| packing.cost(&it.flavour).matters());
        let mut preemption = None;
        if packs && search.options.stands_by {
            preemption =
                self.own_machines(capacity, search, own().cloned().collect()).first().map(|machine| machine.packing);
        }
        let attempts = self.sellers.attempts(capacity.offers(), search, *origin, &packing, candidates);
        let Some(search) = self.requests.search_mut(&id) else { return };
        self.sellers.enqueue(search, attempts, preemption);
        self.try_next(cx, capacity, id);
    }

    pub(crate) fn discovered(&mut self, cx: &mut Context<'_>, id: RequestId, silent: u32) {
        let Some(request) = self.requests.get_mut(&id).filter(|request| request.stage == Stage::Discovering) else {
            return;
        };
        let Some(search) = &mut request.search else { return };
        search.silent = silent;
        request.stage = Stage::Finding;
        cx.emit(self.sellers.find(id, search.standby_query(), search.tried.len() + search.postponed.len()));
    }

    /// Tries the next candidate; without one, starts a discovery; after the maximum number of discoveries, stands by or gives up.
    pub(super) fn try_next(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, id: RequestId) {
        if let Some(attempt) = self.next_standby(cx, capacity, id) {
            return self.order(cx, id, attempt);
        }
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        let looks_further = !search.standby.is_mere_repeat();
        let may_discover =
            looks_further && search.rounds < self.config.rounds && (search.rounds == 0 || search.has_tried);
        if let Some(attempt) = search.next(may_discover, cx.now, self.sellers.setbacks()) {
            if search.probe.is_some() && attempt.partition.is_zero() {
                return self.requests.pass_probe(cx, id);
            }
            if attempt.is_priced() && search.options.stands_by && search.standby.scope == Scope::None {
                search.queue.push_front(attempt);
                return self.find_full(cx, id, Scope::OwnDomain);
            }
            search.tried.insert((attempt.seller.node, attempt.flavour));
            search.has_tried = true;
            self.order(cx, id, attempt);
        } else if may_discover {
            search.rounds += 1;
            search.has_tried = false;
            // Earlier versions list a full offer only for a query without filters.
            let selector = if search.probe.is_some() { Selector::default() } else { search.selector.clone() };
            let ceiling = search.ceiling;
            let exclude = search.excluded();
            // Earlier versions ignore `with_data`, so that offer may be their last one.
            let with_data = search.data.map(|data| data.origin);
            let k = if search.data.is_some() { MAX_LIST as usize } else { self.config.candidates };
            let standby = search.options.stands_by;
            request.stage = Stage::Discovering;
            request.report_once(cx, Action::SelectorBuilt);
            let trace = request.trace;
            cx.emit(Effect::Discovery(ToDiscovery::Discover {
                request: id,
                selector,
                ceiling,
                k,
                exclude,
                with_data,
                standby,
                trace,
            }));
        } else if request.origin.is_some_and(|origin| self.sellers.stop_avoiding(&origin)) {
            // There is no other offer, so those that have failed before get another chance.
            request.stage = Stage::Finding;
            cx.emit(self.sellers.find(id, search.query(), search.tried.len()));
        } else if looks_further && search.options.stands_by && search.standby.scope != Scope::All {
            self.find_full(cx, id, Scope::All);
        } else {
            self.fail_search(cx, capacity, id);
        }
    }

    pub(super) fn order(&mut self, cx: &mut Context<'_>, id: RequestId, attempt: Attempt) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        search.current = Some(attempt.clone());
        let offers = search.tried.len().max(1) + search.queue.len() + search.postponed.len();
        request.choice = Some(Choice { offers, domain: attempt.domain });
        let origin = request.origin.unwrap_or(Key([0; 16]));
        let key = self.orders.new_key(origin);
        let ceiling = self.sellers.ceiling(&attempt, search.ceiling.as_ref());
        let away = if attempt.is_plain { Span::ZERO } else { search.away };
        let plan = Box::new(OrderPlan {
            key,
            is_of_domain: attempt.is_of_domain(),
            user: search.options.user,
            seller: attempt.seller,
            flavour: attempt.flavour,
            epoch: attempt.epoch,
            partition: attempt.partition,
            mode: search.mode,
            is_probe: search.probe.is_some(),
            workload: search.options.workload,
            data_label: search.options.data_label.filter(|_| search.probe.is_none()),
            term: search.term.plus(away).min(LONGEST_TERM).max(search.term),
            renewal: search.term,
            away,
            channel: search.data.filter(|_| search.probe.is_none()).map(|data| data.channel),
            standby: search.standby.is_asking().then(|| standby_id(self.me, origin)),
            renew: true,
            activate_within: None,
            ceiling,
        });
        request.stage = Stage::Reserving(key);
        self.orders.insert(key, id);
        request.report_once(cx, Action::CandidateFound);
        request.report_once(cx, Action::ReservationStarted);
        cx.emit(Effect::Contract(ToContract::Start { request: id, wish: plan, trace: request.trace }));
    }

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
            // The orchestrator holds several reservations together and has to know that one of them failed.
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

    /// Notes that the offer of a request could not provide a service.
    pub(crate) fn avoid(&mut self, capacity: &Capacity, now: Time, id: RequestId) {
        if let Some(request) = self.requests.get(&id) {
            self.sellers.avoid(capacity, now, request);
        }
    }
}
