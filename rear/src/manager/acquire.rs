//! From a selector to a signed contract: own capacity, the index, a discovery, and one candidate after the other.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{
    AllocationId, FlavourId, Key, NodeId, Quantity, RequestId, Resources, Span, Time,
    planted::{self, Bug},
};
use manager_messages::{ClusterId, OfferQuery, OrderPlan, Site, ToContract, ToDiscovery, ToOrchestrator};
use rear_proto::{
    Code, Refusal, Selector, Trace,
    flavour::{Flavour, Partitionable, Party},
    limits::MAX_LIST,
    local::Candidate,
    price::Rate,
    selector::{Filter, Match},
    story::Action,
};

use super::Manager;
use crate::{
    allocation::{Role, Status},
    attempt::Attempt,
    capacity::{Consumer, StandbyOrder},
    messages::{Context, Effect},
    packing::PackingCost,
    request::{Request, Search, Stage},
    setbacks::Fault,
    standby_round::Scope,
};

/// The longest term that most sellers accept.
const LONGEST_TERM: Span = Span::secs(30 * 86_400);
/// Number of removed nodes that are remembered.
const MAX_REMOVED: usize = 1024;
/// Number of replicas for which offers are avoided.
const MAX_AVOIDED: usize = 1024;

type Detours = BTreeMap<(NodeId, FlavourId), VecDeque<Party>>;

impl Manager {
    // -- own capacity -----------------------------------------------------------------------------------

    /// Takes capacity of an own flavour, if enough is available.
    pub(crate) fn look_up(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        selector: &Selector,
        data: Option<AllocationId>,
        origin: Key,
        trace: Trace,
    ) -> Result<Option<AllocationId>, Refusal> {
        if let Some(known) = self.requests.get(&request) {
            // A repeated request; if it is being released or is searching elsewhere, there is no local allocation.
            let local = match known.stage {
                Stage::Local(allocation) if !known.releasing => Some(allocation),
                _ => None,
            };
            return Ok(local);
        }
        let local = match data {
            None => self.take_locally(cx, selector, origin, trace),
            Some(kept) => self.take_kept(cx, kept, selector, origin, trace).map(|()| Some(kept))?,
        };
        if let Some(allocation) = local {
            self.requests.insert(request, Request::new(Some(origin), trace, Stage::Local(allocation)));
            self.users.insert((allocation, request));
            self.end_standby(cx, origin);
        }
        Ok(local)
    }

    /// Returns the cluster behind an allocation of this node.
    pub(super) fn cluster_of(&self, allocation: AllocationId) -> Option<ClusterId> {
        let flavour = self.capacity.allocation(&allocation)?.role.flavour()?;
        ClusterId::read(&self.capacity.flavours().find(|it| it.id == flavour)?.properties)
    }

    /// Has the Contract Manager count the hours of a local allocation.
    pub(super) fn report_local_use(
        &self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        user: Option<rear_proto::user::UserName>,
    ) {
        if let Some(used) = self.capacity.allocation(&allocation).filter(|it| it.status == Status::Active) {
            cx.emit(Effect::Contract(ToContract::LocalUse { allocation, resources: used.resources, user }));
        }
    }

    pub(super) fn report_look_up(
        cx: &mut Context<'_>,
        request: RequestId,
        found: Result<Option<AllocationId>, Refusal>,
    ) {
        cx.emit(Effect::Orchestrator(match found {
            Ok(local) => ToOrchestrator::LookedUp { request, local },
            Err(refusal) => ToOrchestrator::Failed { request, refusal },
        }));
    }

    pub(super) fn fits_locally(selector: &Selector, flavour: Flavour) -> bool {
        without_price(selector).fit(&undivided(flavour), Some(0)).is_some()
    }

    /// Takes the needed amount from the own flavour that has the least left over.
    fn take_locally(
        &mut self,
        cx: &mut Context<'_>,
        selector: &Selector,
        origin: Key,
        trace: Trace,
    ) -> Option<AllocationId> {
        let need = selector.need();
        let id = self.new_local_id(origin);
        self.own_candidates(selector, origin)
            .into_iter()
            .any(|flavour| self.capacity.take(cx, id, flavour, need, Consumer::Local { origin }, trace).is_ok())
            .then_some(id)
    }

    /// Has guests make room for a request of this node, and returns when to look again; `None` if that wouldn't help.
    pub(super) fn stand_by_locally(
        &mut self,
        cx: &mut Context<'_>,
        selector: &Selector,
        data: Option<AllocationId>,
        origin: Key,
    ) -> Option<Span> {
        let orders = self.local_orders(cx.now, selector, data, origin, self.own_candidates(selector, origin));
        orders.into_iter().find_map(|order| self.capacity.stand_by(cx, order))
    }

    /// Returns a standby order for each of these own flavours, or only for the one that has the request's data.
    pub(super) fn local_orders(
        &self,
        now: Time,
        selector: &Selector,
        data: Option<AllocationId>,
        origin: Key,
        mut flavours: Vec<FlavourId>,
    ) -> Vec<StandbyOrder> {
        let mut need = selector.need();
        if let Some(id) = data {
            need.storage = Quantity::ZERO;
            let kept = self.capacity.allocation(&id).filter(|it| it.status == Status::Kept);
            flavours = kept.and_then(|it| it.role.flavour()).into_iter().collect();
        }
        flavours.into_iter().map(|it| StandbyOrder::new(now, origin, it, need, None)).collect()
    }

    /// Returns the own flavours that would match without their guests, best first.
    fn own_candidates(&self, selector: &Selector, origin: Key) -> Vec<FlavourId> {
        let selector = without_price(selector);
        let need = selector.need();
        let awaited =
            self.capacity.standbys().chain(self.capacity.turns()).find(|it| it.id == origin).map(|it| it.flavour);
        let mut fitting: Vec<_> = self
            .capacity
            .flavours()
            .map(undivided)
            .filter(|flavour| !self.avoids(&origin, self.me, flavour.id))
            .filter(|flavour| {
                // An offer doesn't show the room that is kept for this request.
                let kept =
                    (awaited == Some(flavour.id)).then(|| Flavour { available: flavour.base, ..flavour.clone() });
                // Own capacity has no latency.
                selector.fit(&kept.unwrap_or_else(|| flavour.without_guests()), Some(0)).is_some()
            })
            .map(|flavour| (awaited != Some(flavour.id), remaining_after(&flavour, &need), flavour.id))
            .collect();
        fitting.sort_unstable();
        fitting.into_iter().map(|(.., flavour)| flavour).collect()
    }

    pub(super) fn new_local_id(&mut self, origin: Key) -> AllocationId {
        self.count += 1;
        let parts: [&[u8]; 4] =
            [self.me.as_bytes(), &self.starts.to_le_bytes(), origin.as_bytes(), &self.count.to_le_bytes()];
        AllocationId::derive("local", &parts)
    }

    // -- other nodes ------------------------------------------------------------------------------------

    pub(super) fn acquire(
        &mut self,
        cx: &mut Context<'_>,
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
        self.resume_standby(cx, origin, &mut search);
        request.report_once(cx, Action::CandidatesLookedUp);
        cx.emit(self.find(id, search.query(), 0));
        request.search = Some(search);
        self.requests.insert(id, request);
    }

    /// Requests candidates from the index: the usual number, plus as many as were already tried.
    pub(crate) fn find(&self, request: RequestId, pick: OfferQuery, tried: usize) -> Effect {
        Effect::Discovery(ToDiscovery::Find {
            request,
            pick,
            k: self.config.candidates + tried,
            max_age: self.config.max_age,
        })
    }

    pub(crate) fn found(&mut self, cx: &mut Context<'_>, id: RequestId, candidates: Vec<Candidate>) {
        if self.operator_orders.contains_key(&id) {
            return self.found_for_operator(cx, id, candidates);
        }
        if let Some(search) = self.requests.get_mut(&id).and_then(|request| request.search.as_mut()) {
            search.note_offers(&candidates);
        }
        self.knows_own_offers |= candidates.iter().any(|it| self.capacity.is_of_domain(&it.flavour));
        let finding = |request: &&Request| request.stage == Stage::Finding;
        let Some(request) = self.requests.get(&id).filter(finding) else { return };
        let (Some(search), origin) = (request.search.as_ref(), request.origin) else { return };
        if search.standby.awaits_offers {
            return self.found_full(cx, id, candidates);
        }
        let packing = self.packing(search, candidates.iter().map(|it| &it.flavour));
        let own = || candidates.iter().filter(|it| self.capacity.is_of_domain(&it.flavour));
        let packs = own().any(|it| packing.cost(&it.flavour).matters());
        let preemption = packs.then(|| self.preemption_cost(search, own().cloned().collect())).flatten();
        let (candidates, mut detours) = self.split_detours(candidates);
        let mut attempts: Vec<_> = self
            .ranked(search, candidates)
            .into_iter()
            .map(|(candidate, fit)| {
                let is_of_domain = self.capacity.is_of_domain(&candidate.flavour);
                let detours = detours.remove(&(candidate.flavour.owner, candidate.flavour.id)).unwrap_or_default();
                let packing = if is_of_domain { packing.cost(&candidate.flavour) } else { PackingCost::default() };
                Attempt { detours, packing, ..Attempt::new(candidate, is_of_domain, fit.partition, fit.price) }
            })
            .filter(|attempt| !origin.is_some_and(|origin| self.avoids(&origin, attempt.seller.node, attempt.flavour)))
            .filter(|attempt| !search.options.avoids(Site::Remote(attempt.capacity.1)))
            .collect();
        // A guest can lose its work, so free room in the own domain comes first, including any that isn't cached.
        if search.data.is_none() && attempts.iter().any(|it| it.has_notice || it.packing.matters()) {
            attempts.sort_by_key(|it| (!it.is_free_at_home(), it.packing));
            if self.knows_own_offers && search.rounds == 0 && self.config.rounds > 0 {
                attempts.retain(|it| it.is_free_at_home() && !it.packing.matters());
            }
        }
        if let Some(together) = search.options.together {
            attempts.sort_by_key(|it| together.rank(it.cluster));
        }
        let Some(search) = self.requests.get_mut(&id).and_then(|request| request.search.as_mut()) else { return };
        search.standby.spared.clear();
        for attempt in attempts.into_iter().filter(|attempt| !self.removed.contains(&attempt.seller.node)) {
            let price = attempt.price;
            if let Err(refusal) = self.config.max_price.check(price) {
                if search.is_worth_trying(&attempt) {
                    search.note_refusal(attempt.seller.node, refusal);
                }
                continue;
            }
            match search.ceiling.map(|ceiling| (price.within(&ceiling), ceiling)) {
                None | Some((Some(true), _))
                    if preemption.is_some_and(|it| it.beats(attempt.packing)) && search.is_worth_trying(&attempt) =>
                {
                    search.standby.spared.push(attempt)
                }
                None | Some((Some(true), _)) => search.enqueue(attempt),
                Some((within, ceiling)) if search.is_worth_trying(&attempt) => {
                    let code = if within.is_some() { Code::PriceTooLow } else { Code::CurrencyMismatch };
                    let text = format!(
                        "offer {}: the price of {price} is not within the maximum price of {ceiling}",
                        attempt.flavour
                    );
                    search.note_refusal(attempt.seller.node, Refusal::new(code, text));
                }
                Some(_) => {}
            }
        }
        self.try_next(cx, id);
    }

    /// Returns the candidates that suit a search, best first, each with the partition to order.
    pub(super) fn ranked(&self, search: &Search, candidates: Vec<Candidate>) -> Vec<(Candidate, Match)> {
        match search.data {
            Some(_) => self.paths_to_data(search, candidates),
            None => self.rank(&search.selector, candidates).into_iter().map(|it| (it.candidate, it.fit)).collect(),
        }
    }

    /// Of the offers that also have a direct path, keeps the first path, since Discovery knows which is likely to work. Returns the
    /// sellers on the others, by owner and flavour.
    fn split_detours(&self, mut candidates: Vec<Candidate>) -> (Vec<Candidate>, Detours) {
        let key = |flavour: &Flavour| (flavour.owner, flavour.id);
        let direct = candidates.iter().map(|it| &it.flavour).filter(|flavour| self.capacity.is_direct(flavour));
        let (direct, mut detours) = (direct.map(key).collect::<BTreeSet<_>>(), Detours::new());
        candidates.retain(|Candidate { flavour, .. }| {
            if !self.capacity.is_of_domain(flavour) || !direct.contains(&key(flavour)) {
                return true;
            }
            let is_first = !detours.contains_key(&key(flavour));
            let others = detours.entry(key(flavour)).or_default();
            others.extend(
                (!is_first && !self.removed.contains(&flavour.provider.node)).then(|| flavour.provider.clone()),
            );
            is_first
        });
        (candidates, detours)
    }

    pub(crate) fn discovered(&mut self, cx: &mut Context<'_>, id: RequestId, silent: u32) {
        let Some(request) = self.requests.get_mut(&id).filter(|request| request.stage == Stage::Discovering) else {
            return;
        };
        let Some(search) = &mut request.search else { return };
        search.silent = silent;
        request.stage = Stage::Finding;
        let (pick, tried) = (search.standby_query(), search.tried.len() + search.postponed.len());
        cx.emit(self.find(id, pick, tried));
    }

    /// Tries the next candidate; without one, starts a discovery; after the maximum number of discoveries, stands by or gives up.
    pub(crate) fn try_next(&mut self, cx: &mut Context<'_>, id: RequestId) {
        if let Some(attempt) = self.next_standby(cx, id) {
            return self.order(cx, id, attempt);
        }
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        let looks_further = !search.standby.is_mere_repeat();
        let may_discover =
            looks_further && search.rounds < self.config.rounds && (search.rounds == 0 || search.has_tried);
        if let Some(attempt) = search.next(may_discover, cx.now, &self.setbacks) {
            if search.probe.is_some() && attempt.partition.is_zero() {
                return self.pass_probe(cx, id);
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
        } else if request.origin.is_some_and(|origin| self.avoided.remove(&origin).is_some()) {
            // There is no other offer, so those that have failed before get another chance.
            let (pick, tried) = (search.query(), search.tried.len());
            request.stage = Stage::Finding;
            cx.emit(self.find(id, pick, tried));
        } else if looks_further && search.options.stands_by && search.standby.scope != Scope::All {
            self.find_full(cx, id, Scope::All);
        } else {
            self.fail_search(cx, id);
        }
    }

    fn order(&mut self, cx: &mut Context<'_>, id: RequestId, attempt: Attempt) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        search.current = Some(attempt.clone());
        let offers = search.tried.len().max(1) + search.queue.len() + search.postponed.len();
        request.choice = Some(crate::Choice { offers, domain: attempt.domain });
        let origin = request.origin.unwrap_or(Key([0; 16]));
        self.count += 1;
        let starts = if planted::is(Bug::RepeatKeys) { 0 } else { self.starts };
        let parts: [&[u8]; 4] =
            [self.me.as_bytes(), &starts.to_le_bytes(), origin.as_bytes(), &self.count.to_le_bytes()];
        let key = Key::derive("order", &parts);
        let ceiling = attempt.ceiling(search.ceiling.as_ref(), self.config.tolerance_percent);
        let ceiling = self.config.max_price.limit(ceiling);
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
            standby: search.standby.is_asking().then(|| Self::standby_id(self.me, origin)),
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

    /// Notes that an offer could not provide a service.
    pub(crate) fn avoid(&mut self, now: Time, id: RequestId) {
        let Some(request) = self.requests.get(&id) else { return };
        if let Some(source) = request.source {
            self.setbacks.note_fault(now, source, Fault::Unable);
        }
        let own = match request.stage {
            Stage::Local(allocation) => self.capacity.allocation(&allocation).and_then(|it| it.role.flavour()),
            _ => None,
        };
        let offer = own.map(|flavour| (self.me, flavour)).or(request.bought);
        if let (Some(origin), Some(offer)) = (request.origin, offer) {
            if self.avoided.len() >= MAX_AVOIDED {
                self.avoided.pop_first();
            }
            self.avoided.entry(origin).or_default().insert(offer);
        }
    }

    pub(super) fn avoids(&self, origin: &Key, seller: NodeId, flavour: FlavourId) -> bool {
        self.avoided.get(origin).is_some_and(|avoided| avoided.contains(&(seller, flavour)))
    }

    /// Reports that a request has failed, and ends it.
    pub(crate) fn fail(&mut self, cx: &mut Context<'_>, id: RequestId, refusal: Refusal) {
        cx.emit(Effect::Orchestrator(ToOrchestrator::Failed { request: id, refusal }));
        self.end_request(cx, id);
    }

    pub(crate) fn held(&mut self, cx: &mut Context<'_>, id: RequestId, key: Key, price: Rate, purchase_within: Span) {
        if self.operator_orders.contains_key(&id) {
            return self.held_for_operator(cx, id, key, price, purchase_within);
        }
        if let Some(request) = self.requests.get_mut(&id).filter(|request| request.stage == Stage::Reserving(key)) {
            request.stage = Stage::Held(key);
            cx.emit(Effect::Orchestrator(ToOrchestrator::Held { request: id }));
            self.end_standby_of(cx, id);
        }
    }

    pub(crate) fn purchase(&mut self, cx: &mut Context<'_>, id: RequestId) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        if let Stage::Held(key) = request.stage {
            request.stage = Stage::Purchasing(key);
            cx.emit(Effect::Contract(ToContract::Purchase { request: id, key, trace: request.trace }));
        }
    }

    pub(crate) fn refused(&mut self, cx: &mut Context<'_>, id: RequestId, key: Key, refusal: Refusal) {
        if self.operator_orders.contains_key(&id) {
            return self.refused_for_operator(cx, id, key, refusal);
        }
        let stage = self.requests.get(&id).filter(|request| request.order() == Some(key)).map(|request| request.stage);
        let Some(stage) = stage else {
            // The order was being ended anyway.
            return self.order_ended(cx, key);
        };
        self.orders.remove(&key);
        if stage != Stage::Reserving(key) {
            // The orchestrator holds several reservations together and has to know that one of them failed.
            self.judge_failure(cx, id, &refusal);
            return self.fail(cx, id, refusal);
        }
        self.next_after(cx, id, refusal);
    }

    /// Records why the current candidate failed, and tries the next one.
    pub(crate) fn next_after(&mut self, cx: &mut Context<'_>, id: RequestId, refusal: Refusal) {
        if self.settle_probe(cx, id, &refusal) {
            return;
        }
        if self.standby_refused(cx.now, id, &refusal) {
            return self.try_next(cx, id);
        }
        self.judge_failure(cx, id, &refusal);
        let Some(request) = self.requests.get_mut(&id) else { return };
        match &mut request.search {
            Some(search) => {
                search.record_failure(self.me, refusal);
                self.try_next(cx, id);
            }
            None => self.fail(cx, id, refusal),
        }
    }

    /// Drops the candidates of a node that must not be used any more. Contract ends the open orders with it.
    pub(crate) fn member_gone(&mut self, node: NodeId, removed: bool) {
        for search in self.requests.values_mut().filter_map(|request| request.search.as_mut()) {
            search.queue.retain(|attempt| attempt.seller.node != node);
            search.postponed.retain(|attempt| attempt.seller.node != node);
            for attempt in search.queue.iter_mut().chain(&mut search.postponed).chain(&mut search.current) {
                attempt.detours.retain(|seller| seller.node != node);
            }
        }
        for order in self.operator_orders.values_mut() {
            order.attempts.retain(|attempt| attempt.seller.node != node);
        }
        if removed && !self.removed.contains(&node) {
            // A discovery may still return candidates of a node removed before it ended; after this many removals it is
            // over.
            if self.removed.len() >= MAX_REMOVED {
                self.removed.pop_front();
            }
            self.removed.push_back(node);
        }
    }

    /// Records that a peer did not respond: a refusal of its order is then not the peer's own. Returns whether the peer owns the
    /// capacity and a supernode can pass the order on: a firewall in between is then the likely cause.
    pub(crate) fn record_timeout(&mut self, peer: NodeId) -> bool {
        let mut has_detour = false;
        let searches = self.requests.values_mut().filter_map(|request| request.search.as_mut());
        for attempt in searches.filter_map(|search| search.current.as_mut()).filter(|it| it.seller.node == peer) {
            attempt.silent = true;
            has_detour |= attempt.direct && !attempt.detours.is_empty();
        }
        has_detour
    }

    /// Ends a request without an allocation; it is removed once none of its orders are left to end.
    pub(crate) fn end_request(&mut self, cx: &mut Context<'_>, id: RequestId) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        if let Some(allocation) = request.allocation() {
            self.users.remove(&(allocation, id));
        }
        request.stage = Stage::Over;
        request.search = None;
        if request.ending.is_empty() {
            if request.releasing {
                cx.emit(Effect::Orchestrator(ToOrchestrator::Released { request: id }));
            }
            self.requests.remove(&id);
        }
    }

    /// Returns whether an allocation is a virtual node that has not been released.
    pub(crate) fn is_virtual_node(&self, id: &AllocationId) -> bool {
        self.capacity
            .allocation(id)
            .is_some_and(|a| matches!(a.role, Role::VirtualNode { .. }) && a.status != Status::Released)
    }
}

/// Removes price filters: own capacity is free.
fn without_price(selector: &Selector) -> Selector {
    let filters = selector.filters.iter().filter(|filter| !matches!(filter, Filter::Price(_))).cloned().collect();
    Selector { filters }
}

/// Allows any partition: own capacity can be taken in any amount.
fn undivided(mut flavour: Flavour) -> Flavour {
    flavour.policies.partitionable = Some(Partitionable::default());
    flavour
}

/// Returns the resources of a flavour that a need would leave, for comparison. The tightest fit is the lowest, so that
/// large flavours stay free for large needs.
fn remaining_after(flavour: &Flavour, need: &Resources) -> [u128; 3] {
    let left = flavour.available.checked_sub(need).unwrap_or_default();
    [left.gpu.nanos(), left.cpu.nanos(), left.memory.nanos()]
}
