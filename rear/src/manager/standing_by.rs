//! The buyer's standby orders, which ask full providers to make room.
//!
//! An accepted order still ends its search with a failure. The replica's next search begins by repeating it.
//!
//! | buyer | stands by | at |
//! |---|---|---|
//! | an owner | before it pays for another offer | one machine: that which [packs](crate::packing) best, or has the youngest guests |
//! | a borrower | when nothing else is left | several lenders |
//! | either | when nothing else is left | several machines on which other members run jobs |

use std::{cmp::Reverse, collections::BTreeMap};

use kernel::{AllocationId, Key, NodeId, RequestId, Resources, Span, Time};
use manager_messages::{DataPlace, Holder, Outlook, SearchOptions, Site, ToContract, ToOrchestrator};
use rear_proto::{Code, Flavour, Refusal, Selector, lending::LendingTerms, limits::MAX_LIST, local::Candidate};

use super::Manager;
use crate::{
    attempt::Attempt,
    capacity::StandbyOrder,
    messages::{Context, Effect},
    packing::{Packing, PackingCost},
    preemption::sum,
    request::{Search, Stage},
    standby_round::{Machine, Scope, Target},
};

/// The most full offers that one search asks. Each refusal takes a round trip.
const MAX_ASKED: usize = 8;
/// While a standby order is accepted, only this often does a repeat also query other nodes.
const SEARCH_INTERVAL: Span = Span::secs(30);
/// How long a borrower leaves an offer alone that has declined, for each full offer that it knows. A large pool then gets no
/// more orders than a single lender.
const DECLINED_RETRY_PAUSE: Span = Span::secs(10);
/// Limits that pause to half of the time after which a slot changes hands.
const LONGEST_DECLINED_PAUSE: Span = Span::secs(300);

/// The standby orders that providers have accepted for a replica.
#[derive(Debug)]
pub(crate) struct Accepted {
    selector: Selector,
    has_data: bool,
    targets: Vec<Target>,
    /// When the replica last queried other nodes; `None` if their responses are out of date.
    searched: Option<Time>,
}

/// The latest standby order that an offer has declined.
#[derive(Debug)]
pub(crate) struct Declined {
    at: Time,
    need: Resources,
}

kernel::rebase!(Accepted: searched);
kernel::rebase!(Declined: at);

impl Accepted {
    pub(super) const fn search_again(&mut self) {
        self.searched = None;
    }
}

impl Manager {
    /// Returns the id of a replica's standby orders. It survives a restart, and so does the replica's turn.
    pub(super) fn standby_id(me: NodeId, origin: Key) -> Key {
        Key::derive("standby", &[me.as_bytes(), origin.as_bytes()])
    }

    /// Makes a new search repeat the accepted orders of its replica, unless the replica's needs have changed.
    pub(super) fn resume_standby(&mut self, cx: &mut Context<'_>, origin: Key, search: &mut Search) {
        let is_same = |it: &&Accepted| it.selector == search.selector && it.has_data == search.data.is_some();
        match self.standing_by.get(&origin).filter(is_same).filter(|_| search.options.stands_by) {
            Some(accepted) => {
                search
                    .standby
                    .queue
                    .extend(accepted.targets.iter().filter(|it| !search.options.avoids(it.site())).cloned());
                search.standby.is_recent = accepted.searched.is_some_and(|at| cx.now.since(at) < SEARCH_INTERVAL);
            }
            None => self.end_standby(cx, origin),
        }
    }

    /// Withdraws all standby orders of a replica.
    pub(super) fn end_standby(&mut self, cx: &mut Context<'_>, origin: Key) {
        if self.standing_by.remove(&origin).is_some() {
            self.capacity.withdraw_standby(cx, origin);
            cx.emit(Effect::Contract(ToContract::WithdrawStandby { standby: Self::standby_id(self.me, origin) }));
        }
    }

    /// Withdraws the standby orders of a search that has found room or is cancelled.
    pub(super) fn end_standby_of(&mut self, cx: &mut Context<'_>, id: RequestId) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        if let Some((origin, search)) = request.origin.zip(request.search.as_mut()) {
            search.standby.end();
            self.end_standby(cx, origin);
        }
    }

    /// Returns the next standby order to send. One for this node needs no message, so it is placed on the way.
    pub(super) fn next_standby(&mut self, cx: &mut Context<'_>, id: RequestId) -> Option<Attempt> {
        loop {
            let request = self.requests.get_mut(&id)?;
            let (origin, search) = request.origin.zip(request.search.as_mut())?;
            let machine = search.standby.next()?;
            let selector = search.selector.clone();
            let holder = Holder::new(self.me, search.options.user);
            // From now on, there may be something to withdraw.
            let none = Accepted {
                selector: selector.clone(),
                has_data: search.data.is_some(),
                targets: Vec::new(),
                searched: Some(cx.now),
            };
            self.standing_by.entry(origin).or_insert(none);
            let retry_after = match machine {
                Machine::Other(attempt) => return Some(*attempt),
                Machine::This => self.stand_by_locally(cx, &selector, None, origin),
                Machine::Shared(flavour) => {
                    let order = StandbyOrder::new(cx.now, origin, flavour, selector.need(), None);
                    self.capacity.stand_by(cx, order).or_else(|| self.capacity.await_turn(cx, order, holder, None))
                }
            };
            self.requests.get_mut(&id)?.search.as_mut()?.standby.note_response(retry_after);
        }
    }

    /// Handles a refusal if it is that of a standby order, and returns whether it is. The offer was known to be full, so this is
    /// no fault of the seller.
    pub(super) fn standby_refused(&mut self, now: Time, id: RequestId, refusal: &Refusal) -> bool {
        let search = self.requests.get_mut(&id).and_then(|request| request.search.as_mut());
        let Some(search) = search.filter(|search| search.standby.is_asking()) else { return false };
        search.standby.note_refusal(refusal);
        if refusal.is_eviction() {
            search.record_failure(self.me, refusal.clone());
        } else if let Some(attempt) = search.current.take().filter(|_| !refusal.is_standby()) {
            self.declined.retain(|_, it| now.since(it.at) < LONGEST_DECLINED_PAUSE);
            self.declined.insert(attempt.capacity.1, Declined { at: now, need: search.selector.need() });
        }
        true
    }

    /// Asks the index for full offers.
    pub(super) fn find_full(&mut self, cx: &mut Context<'_>, id: RequestId, scope: Scope) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        search.standby.scope = scope;
        search.standby.awaits_offers = true;
        request.stage = Stage::Finding;
        let pick = search.standby_query();
        cx.emit(self.find(id, pick, MAX_LIST as usize));
    }

    /// Chooses the providers that get standby orders.
    pub(super) fn found_full(&mut self, cx: &mut Context<'_>, id: RequestId, candidates: Vec<Candidate>) {
        let Some(search) = self.requests.get(&id).and_then(|request| request.search.as_ref()) else { return };
        let shared = self.shared_machines(search, &candidates);
        let (own, lent): (Vec<_>, Vec<_>) =
            candidates.into_iter().partition(|it| self.capacity.is_of_domain(&it.flavour));
        let closures = lent.iter().filter_map(|it| Some((terms(&it.flavour).closed?, &it.flavour.domain.name)));
        let closure = closures.min_by_key(|(closed, _)| closed.until.unwrap_or(Time::MAX));
        let reopens_in = closure.and_then(|(closed, _)| closed.until).map(|until| cx.now.until(until));
        let closure = closure.map(|(closed, lender)| closed.sentence(lender, cx.now)).or_else(|| {
            let offer = &lent.first().filter(|_| search.data.is_some() && search.silent == 0)?.flavour;
            let is_taken = terms(offer).notice.is_some() && offer.available.holds(&search.selector.need()).is_err();
            is_taken.then(|| format!("{} has no free capacity to lend right now", offer.domain.name))
        });
        let mut targets = self.own_machines(search, own);
        if search.standby.scope == Scope::All && search.options.siblings.is_zero() {
            let open = lent.into_iter().filter(|it| terms(&it.flavour).closed.is_none()).collect();
            let mut lenders: Vec<_> = self.targets(search, open).chain(shared).collect();
            let pause = DECLINED_RETRY_PAUSE.times(lenders.len() as u64).min(LONGEST_DECLINED_PAUSE);
            let need = search.selector.need();
            let is_current = |it: &Declined| cx.now.since(it.at) < pause && need.holds(&it.need).is_ok();
            lenders.retain(|it| {
                !search.options.avoids(it.site()) && !self.declined.get(&it.origin).is_some_and(is_current)
            });
            targets.extend(lenders);
        }
        let Some(search) = self.requests.get_mut(&id).and_then(|request| request.search.as_mut()) else { return };
        search.standby.awaits_offers = false;
        search.standby.closure = closure;
        search.standby.reopens_in = reopens_in;
        search.standby.queue.extend(targets.into_iter().take(MAX_ASKED));
        self.try_next(cx, id);
    }

    /// Prepares the choice between this domain's lent machines, if there are any among the offers.
    pub(super) fn packing<'a>(&self, search: &Search, mut offers: impl Iterator<Item = &'a Flavour>) -> Packing {
        let matters =
            search.data.is_none() && offers.any(|it| self.capacity.is_of_domain(it) && terms(it).notice.is_some());
        Packing::new(self.me, search.selector.need(), matters.then(|| self.places()).into_iter().flatten())
    }

    /// Returns the site and the size of each place that this node's intents have.
    fn places(&self) -> impl Iterator<Item = (Site, Resources)> {
        self.requests.values().filter_map(|request| {
            let site = match (request.stage, request.place) {
                (Stage::Local(_), _) => Site::Local,
                (_, Some(DataPlace::Remote(data))) => Site::Remote(data.origin),
                (_, Some(DataPlace::Local(_)) | None) => return None,
            };
            Some((site, self.capacity.allocation(&request.allocation()?)?.resources))
        })
    }

    /// Returns the machines that only suit a search if the jobs of other members make room.
    fn shared_machines(&self, search: &Search, candidates: &[Candidate]) -> Vec<Target> {
        let need = search.selector.need();
        let is_shared = |site: Site, offer: &Flavour| {
            let slots = terms(offer).slots;
            let own = || sum(self.places().filter(|(at, _)| *at == site).map(|(_, size)| size));
            !slots.is_zero() && offer.without_guests().available.holds(&need).is_err() && own().holds(&slots).is_err()
        };
        let suits = |it: &Flavour| {
            search.data.is_none()
                && is_shared(Site::Local, it)
                && Self::fits_locally(&search.selector, it.after_turns())
        };
        let here = self.capacity.flavours().filter(suits).map(|it| Target::new(&it, true, Machine::Shared(it.id)));
        let mut others: Vec<_> =
            candidates.iter().filter(|it| is_shared(Site::Remote(it.flavour.origin), &it.flavour)).cloned().collect();
        others.iter_mut().for_each(|it| it.flavour = it.flavour.after_turns());
        let mut machines: Vec<_> = here.chain(self.orders_for(search, others)).collect();
        machines.iter_mut().for_each(|it| it.needs_colleagues = true);
        machines
    }

    /// Rates the machine on which a search would preempt guests.
    pub(super) fn preemption_cost(&self, search: &Search, own: Vec<Candidate>) -> Option<PackingCost> {
        self.own_machines(search, own).first().filter(|_| search.options.stands_by).map(|it| it.packing)
    }

    /// Returns the machines of this domain whose guests could make room, best first.
    fn own_machines(&self, search: &Search, mut others: Vec<Candidate>) -> Vec<Target> {
        let may_be_here = search.data.is_none();
        let suits = |it: &Flavour| may_be_here && Self::fits_locally(&search.selector, it.without_guests());
        let mut here: Vec<_> = self.capacity.flavours().filter(suits).collect();
        here.retain(|it| may_preempt(&search.selector, search.options, Site::Local, it));
        others.retain(|it| may_preempt(&search.selector, search.options, Site::Remote(it.flavour.origin), &it.flavour));
        let all = here.iter().chain(others.iter().map(|it| &it.flavour));
        if search.data.is_none() && !self.has_room_for_all(&search.selector, search.options, all) {
            return Vec::new();
        }
        let offers = || here.iter().chain(others.iter().map(|it| &it.flavour));
        let packing = self.packing(search, offers());
        let costs: BTreeMap<_, _> = offers().map(|it| (it.origin, packing.cost(it))).collect();
        let local = here.iter().filter(|it| has_guests(it)).map(|it| Target::new(it, true, Machine::This));
        let mut machines: Vec<_> = local.chain(self.targets(search, others)).collect();
        machines.iter_mut().for_each(|it| it.packing = costs.get(&it.origin).copied().unwrap_or_default());
        machines.sort_by_key(|it| (search.options.avoids(it.site()), it.packing, Reverse(it.youngest)));
        machines
    }

    /// Returns whether a replica and its siblings could all fit without the guests, who must not leave in vain.
    fn has_room_for_all<'a>(
        &self,
        selector: &Selector,
        options: SearchOptions,
        offers: impl Iterator<Item = &'a Flavour>,
    ) -> bool {
        let offers: BTreeMap<_, _> = offers.map(|it| (it.origin, it.without_guests().available)).collect();
        // Offers don't show what is already held or kept for the siblings.
        let holders = self.requests.values().filter(|it| it.order().is_some());
        let held = holders.filter_map(|it| it.search.as_ref()).map(|it| it.selector.need());
        let kept = self.standing_by.values().map(|it| it.selector.need());
        let room =
            offers.into_values().chain(held).chain(kept).fold(Resources::default(), |sum, it| sum.saturating_add(&it));
        options.siblings.is_zero() || room.holds(&selector.need().saturating_add(&options.siblings)).is_ok()
    }

    /// Returns an order for each offer that would suit a search without its guests.
    fn targets(&self, search: &Search, mut offers: Vec<Candidate>) -> impl Iterator<Item = Target> {
        // Guests may have filled an offer that still looks free.
        let is_outdated =
            |it: &Flavour| terms(it).notice.is_some() && search.tried.contains(&(it.provider.node, it.id));
        offers.retain(|it| has_guests(&it.flavour) || is_outdated(&it.flavour));
        offers.iter_mut().for_each(|it| it.flavour = it.flavour.without_guests());
        self.orders_for(search, offers)
    }

    /// Returns an order for each offer that suits a search, best first.
    fn orders_for(&self, search: &Search, mut offers: Vec<Candidate>) -> impl Iterator<Item = Target> {
        offers.retain(|it| !self.removed.contains(&it.flavour.provider.node));
        self.ranked(search, offers).into_iter().filter_map(|(candidate, fit)| {
            let is_own = self.capacity.is_of_domain(&candidate.flavour);
            let attempt = Attempt::new(candidate.clone(), is_own, fit.partition, fit.price);
            let is_affordable = search.ceiling.is_none_or(|ceiling| fit.price.within(&ceiling) == Some(true))
                && self.config.max_price.check(fit.price).is_ok();
            is_affordable.then(|| Target::new(&candidate.flavour, is_own, Machine::Other(Box::new(attempt))))
        })
    }

    /// Ends a search that has found no room, and tells the orchestrator what it can expect.
    pub(super) fn fail_search(&mut self, cx: &mut Context<'_>, id: RequestId) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        let mut refusal = search.refusal();
        if let Some((outlook, explained)) = search.standby.outlook(&refusal) {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Outlook { request: id, outlook }));
            refusal = explained;
        }
        let targets = std::mem::take(&mut search.standby.accepted);
        match request.origin.and_then(|origin| self.standing_by.get_mut(&origin)) {
            Some(accepted) if !targets.is_empty() => {
                accepted.targets = targets;
                accepted.searched = if search.rounds > 0 { Some(cx.now) } else { accepted.searched };
            }
            Some(_) | None => self.end_standby_of(cx, id),
        }
        self.fail(cx, id, refusal);
    }

    /// Has guests or colleagues make room for a replica that can only run on this node. Returns when to look again, if they do.
    pub(super) fn preempt_here(
        &mut self,
        cx: &mut Context<'_>,
        selector: &Selector,
        data: Option<AllocationId>,
        options: SearchOptions,
        origin: Key,
    ) -> Option<(Outlook, Span)> {
        let here: Vec<_> = self.capacity.flavours().collect();
        let is_reserved = !here.iter().all(|it| may_preempt(selector, options, Site::Local, it));
        if is_reserved || data.is_none() && !self.has_room_for_all(selector, options, here.iter()) {
            return None;
        }
        let prospect = match self.stand_by_locally(cx, selector, data, origin) {
            Some(retry_after) => (Outlook::Preempting, retry_after),
            None => (Outlook::NextInLine, self.await_turn_here(cx, selector, data, options, origin)?),
        };
        self.standing_by.insert(
            origin,
            Accepted {
                selector: selector.clone(),
                has_data: data.is_some(),
                targets: Vec::new(),
                searched: Some(cx.now),
            },
        );
        Some(prospect)
    }

    /// Queues a single replica for the slots of other members on this node.
    fn await_turn_here(
        &mut self,
        cx: &mut Context<'_>,
        selector: &Selector,
        data: Option<AllocationId>,
        options: SearchOptions,
        origin: Key,
    ) -> Option<Span> {
        if !options.siblings.is_zero() {
            return None;
        }
        let suits = |it: &Flavour| Self::fits_locally(selector, Flavour { available: it.base, ..it.clone() });
        let flavours = self.capacity.flavours().filter(suits).map(|it| it.id).collect();
        let holder = Holder::new(self.me, options.user);
        self.local_orders(cx.now, selector, data, origin, flavours)
            .into_iter()
            .find_map(|order| self.capacity.await_turn(cx, order, holder, None))
    }

    /// Ends a look-up for which this node is making room.
    pub(super) fn report_preemption(cx: &mut Context<'_>, request: RequestId, outlook: Outlook, retry_after: Span) {
        let text = if outlook == Outlook::Preempting {
            "borrowers' workloads are leaving this node to make room"
        } else {
            "the workload is first in the queue on this node, and will start when another user's task ends"
        };
        let refusal = Refusal::new(Code::Unavailable, text).retry_after(retry_after);
        cx.emit(Effect::Orchestrator(ToOrchestrator::Outlook { request, outlook }));
        cx.emit(Effect::Orchestrator(ToOrchestrator::Failed { request, refusal }));
    }
}

/// Returns whether a reservation permits a standby order, which would take any free room at once.
fn may_preempt(selector: &Selector, options: SearchOptions, site: Site, offer: &Flavour) -> bool {
    let reservation = options.reservation.filter(|it| it.site == site);
    reservation.is_none_or(|it| it.may_preempt && offer.available.holds(&selector.need()).is_err())
}

fn terms(offer: &Flavour) -> LendingTerms {
    LendingTerms::read(&offer.properties)
}

fn has_guests(offer: &Flavour) -> bool {
    !terms(offer).preemptible.is_zero()
}
