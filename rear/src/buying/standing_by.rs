//! The buyer's standby orders, which ask full providers to make room.
//!
//! An accepted order still ends its search with a failure. The replica's next search begins by repeating it.
//!
//! | buyer | stands by | at |
//! |---|---|---|
//! | an owner | before it pays for another offer | one machine: that which [packs](super::packing) best, or has the youngest guests |
//! | a borrower | when nothing else is left | several lenders |
//! | either | when nothing else is left | several machines on which other members run jobs |

use std::{cmp::Reverse, collections::BTreeMap};

use kernel::{RequestId, Time};
use manager_messages::{Holder, SearchOptions, Site, ToOrchestrator};
use rear_proto::{Flavour, Selector, lending::LendingTerms, limits::MAX_LIST, local::Candidate};

use super::{
    Buyer,
    attempt::Attempt,
    local::{fits_locally, may_preempt},
    packing::Packing,
    request::{Search, Stage},
    standby_round::{Machine, Scope, Target},
};
use crate::{
    capacity::{Capacity, StandbyOrder},
    messages::{Context, Effect},
    preemption::sum,
};

/// The most full offers that one search asks. Each refusal takes a round trip.
const MAX_ASKED: usize = 8;

impl Buyer {
    /// Withdraws the standby orders of a search that has found room or is cancelled.
    pub(super) fn end_standby_of(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, id: RequestId) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        if let Some((origin, search)) = request.origin.zip(request.search.as_mut()) {
            search.standby.end();
            self.waitlists.end(cx, capacity, origin);
        }
    }

    /// Returns the next standby order to send. One for this node needs no message, so it is placed on the way.
    pub(super) fn next_standby(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
    ) -> Option<Attempt> {
        loop {
            let request = self.requests.get_mut(&id)?;
            let (origin, search) = request.origin.zip(request.search.as_mut())?;
            let machine = search.standby.next()?;
            let selector = search.selector.clone();
            let holder = Holder::new(self.me, search.options.user);
            if !self.waitlists.contains(&origin) {
                self.waitlists.begin(cx.now, origin, &selector, search.data.is_some());
            }
            let retry_after = match machine {
                Machine::Other(attempt) => return Some(*attempt),
                Machine::This => self.stand_by_locally(cx, capacity, &selector, None, origin),
                Machine::Shared(flavour) => {
                    let order = StandbyOrder::new(cx.now, origin, flavour, selector.need(), None);
                    capacity.stand_by(cx, order).or_else(|| capacity.await_turn(cx, order, holder, None))
                }
            };
            self.requests.search_mut(&id)?.standby.note_response(retry_after);
        }
    }

    /// Asks the index for full offers.
    pub(super) fn find_full(&mut self, cx: &mut Context<'_>, id: RequestId, scope: Scope) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        search.standby.scope = scope;
        search.standby.awaits_offers = true;
        request.stage = Stage::Finding;
        let pick = search.standby_query();
        cx.emit(self.sellers.find(id, pick, MAX_LIST as usize));
    }

    /// Chooses the providers that get standby orders.
    pub(super) fn found_full(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
        candidates: Vec<Candidate>,
    ) {
        let Some(search) = self.requests.search(&id) else { return };
        let shared = self.shared_machines(capacity, search, &candidates);
        let (own, lent): (Vec<_>, Vec<_>) =
            candidates.into_iter().partition(|it| capacity.offers().is_of_domain(&it.flavour));
        let closures = lent.iter().filter_map(|it| Some((terms(&it.flavour).closed?, &it.flavour.domain.name)));
        let closure = closures.min_by_key(|(closed, _)| closed.until.unwrap_or(Time::MAX));
        let reopens_in = closure.and_then(|(closed, _)| closed.until).map(|until| cx.now.until(until));
        let closure = closure.map(|(closed, lender)| closed.sentence(lender, cx.now)).or_else(|| {
            let offer = &lent.first().filter(|_| search.data.is_some() && search.silent == 0)?.flavour;
            let is_taken = terms(offer).notice.is_some() && offer.available.holds(&search.selector.need()).is_err();
            is_taken.then(|| format!("{} has no free capacity to lend right now", offer.domain.name))
        });
        let mut targets = self.own_machines(capacity, search, own);
        if search.standby.scope == Scope::All && search.options.siblings.is_zero() {
            let open = lent.into_iter().filter(|it| terms(&it.flavour).closed.is_none()).collect();
            let mut lenders: Vec<_> = self.targets(capacity, search, open).chain(shared).collect();
            self.waitlists.skip_declined(cx.now, &search.selector.need(), &mut lenders);
            lenders.retain(|lender| !search.options.avoids(lender.site()));
            targets.extend(lenders);
        }
        let Some(search) = self.requests.search_mut(&id) else { return };
        search.standby.awaits_offers = false;
        search.standby.closure = closure;
        search.standby.reopens_in = reopens_in;
        search.standby.queue.extend(targets.into_iter().take(MAX_ASKED));
        self.try_next(cx, capacity, id);
    }

    /// Prepares the choice between this domain's lent machines, if there are any among the offers.
    pub(super) fn packing<'a>(
        &self,
        capacity: &Capacity,
        search: &Search,
        mut offers: impl Iterator<Item = &'a Flavour>,
    ) -> Packing {
        let matters =
            search.data.is_none() && offers.any(|it| capacity.offers().is_of_domain(it) && terms(it).notice.is_some());
        Packing::new(
            self.me,
            search.selector.need(),
            matters.then(|| self.requests.places(capacity)).into_iter().flatten(),
        )
    }

    /// Returns the machines that only suit a search if the jobs of other members make room.
    fn shared_machines(&self, capacity: &Capacity, search: &Search, candidates: &[Candidate]) -> Vec<Target> {
        let need = search.selector.need();
        let is_shared = |site: Site, offer: &Flavour| {
            let slots = terms(offer).slots;
            let own = || sum(self.requests.places(capacity).filter(|(at, _)| *at == site).map(|(_, size)| size));
            !slots.is_zero() && offer.without_guests().available.holds(&need).is_err() && own().holds(&slots).is_err()
        };
        let suits = |it: &Flavour| {
            search.data.is_none() && is_shared(Site::Local, it) && fits_locally(&search.selector, it.after_turns())
        };
        let here = capacity.flavours().filter(suits).map(|it| Target::new(&it, true, Machine::Shared(it.id)));
        let mut others: Vec<_> =
            candidates.iter().filter(|it| is_shared(Site::Remote(it.flavour.origin), &it.flavour)).cloned().collect();
        others.iter_mut().for_each(|it| it.flavour = it.flavour.after_turns());
        let mut machines: Vec<_> = here.chain(self.sellers.orders_for(capacity.offers(), search, others)).collect();
        machines.iter_mut().for_each(|it| it.needs_colleagues = true);
        machines
    }

    /// Returns the machines of this domain whose guests could make room, best first.
    pub(super) fn own_machines(&self, capacity: &Capacity, search: &Search, mut others: Vec<Candidate>) -> Vec<Target> {
        let may_be_here = search.data.is_none();
        let suits = |it: &Flavour| may_be_here && fits_locally(&search.selector, it.without_guests());
        let mut here: Vec<_> = capacity.flavours().filter(suits).collect();
        here.retain(|it| may_preempt(&search.selector, search.options, Site::Local, it));
        others.retain(|it| may_preempt(&search.selector, search.options, Site::Remote(it.flavour.origin), &it.flavour));
        let all = here.iter().chain(others.iter().map(|it| &it.flavour));
        if search.data.is_none() && !self.has_room_for_all(&search.selector, search.options, all) {
            return Vec::new();
        }
        let offers = || here.iter().chain(others.iter().map(|it| &it.flavour));
        let packing = self.packing(capacity, search, offers());
        let costs: BTreeMap<_, _> = offers().map(|it| (it.origin, packing.cost(it))).collect();
        let local = here.iter().filter(|it| has_guests(it)).map(|it| Target::new(it, true, Machine::This));
        let mut machines: Vec<_> = local.chain(self.targets(capacity, search, others)).collect();
        machines.iter_mut().for_each(|it| it.packing = costs.get(&it.origin).copied().unwrap_or_default());
        machines.sort_by_key(|it| (search.options.avoids(it.site()), it.packing, Reverse(it.youngest)));
        machines
    }

    /// Returns whether a replica and its siblings could all fit without the guests, who must not leave in vain.
    pub(super) fn has_room_for_all<'a>(
        &self,
        selector: &Selector,
        options: SearchOptions,
        offers: impl Iterator<Item = &'a Flavour>,
    ) -> bool {
        let offers: BTreeMap<_, _> = offers.map(|it| (it.origin, it.without_guests().available)).collect();
        // Offers don't show what is already held or kept for the siblings.
        let holders = self.requests.iter().filter(|it| it.order().is_some());
        let held = holders.filter_map(|it| it.search.as_ref()).map(|it| it.selector.need());
        let kept = self.waitlists.needs();
        let room = sum(offers.into_values().chain(held).chain(kept));
        options.siblings.is_zero() || room.holds(&selector.need().saturating_add(&options.siblings)).is_ok()
    }

    /// Returns an order for each offer that would suit a search without its guests.
    fn targets(
        &self,
        capacity: &Capacity,
        search: &Search,
        mut offers: Vec<Candidate>,
    ) -> impl Iterator<Item = Target> {
        // Guests may have filled an offer that still looks free.
        let is_outdated =
            |it: &Flavour| terms(it).notice.is_some() && search.tried.contains(&(it.provider.node, it.id));
        offers.retain(|it| has_guests(&it.flavour) || is_outdated(&it.flavour));
        offers.iter_mut().for_each(|it| it.flavour = it.flavour.without_guests());
        self.sellers.orders_for(capacity.offers(), search, offers)
    }

    /// Ends a search that has found no room, and tells the orchestrator what it can expect.
    pub(super) fn fail_search(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, id: RequestId) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        let Some(search) = &mut request.search else { return };
        let mut refusal = search.refusal();
        if let Some((outlook, explained)) = search.standby.outlook(&refusal) {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Outlook { request: id, outlook }));
            refusal = explained;
        }
        let stands_by = request.origin.is_some_and(|origin| self.waitlists.keep(cx.now, &origin, search));
        if !stands_by {
            self.end_standby_of(cx, capacity, id);
        }
        self.requests.fail(cx, id, refusal);
    }
}

pub(crate) fn terms(offer: &Flavour) -> LendingTerms {
    LendingTerms::read(&offer.properties)
}

fn has_guests(offer: &Flavour) -> bool {
    !terms(offer).preemptible.is_zero()
}
