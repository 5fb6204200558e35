//! The buyer's standby orders, which ask full providers to make room.
//!
//! Even if a provider accepts a standby order, the search ends with a failure. The replica's next search then begins by
//! repeating the order. The buyer is an *owner* on the machines of its own domain, and a *borrower* elsewhere.
//!
//! | buyer | stands by | at |
//! |---|---|---|
//! | an owner | before it pays for another offer | one machine, chosen by [packing](super::packing) and youngest guests |
//! | a borrower | when nothing else is left | several providers |
//! | either | when nothing else is left | several *shared* machines, on which other members run jobs |

use std::{cmp::Reverse, collections::BTreeMap};

use kernel::{RequestId, Resources, Time};
use manager_messages::{Holder, SearchOptions, Site, ToOrchestrator};
use rear_proto::{Flavour, Selector, lending::Closed, limits::MAX_LIST, local::Candidate};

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
        if let Some(origin) = request.origin
            && let Some(search) = &mut request.search
        {
            search.standby.end();
            self.waitlists.end(cx, capacity, origin);
        }
    }

    /// Returns the next standby order to send to another node. Orders for this node's own capacity need no message, so
    /// this function places them itself.
    pub(super) fn next_standby(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: RequestId,
    ) -> Option<Attempt> {
        loop {
            let request = self.requests.get_mut(&id)?;
            let origin = request.origin?;
            let search = request.search.as_mut()?;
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
                    // Colleagues only have to make room if the guests of other domains can't.
                    match capacity.stand_by(cx, order) {
                        Some(pause) => Some(pause),
                        None => capacity.await_turn(cx, order, holder, None),
                    }
                }
            };
            self.requests.search_mut(&id)?.standby.note_response(retry_after);
        }
    }

    /// Asks the index for full offers, at which the search could stand by. [`Self::found_full`] handles the response.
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
            candidates.into_iter().partition(|candidate| capacity.offers().is_of_domain(&candidate.flavour));

        // Prepare an explanation for the user, in case no provider accepts a standby order.
        let first_closed = first_to_reopen(&lent);
        let reopens_in = first_closed.and_then(|(closed, _)| closed.until).map(|until| cx.now.until(until));
        let closure = match first_closed {
            Some((closed, provider)) => Some(closed.sentence(provider, cx.now)),
            None => explain_full_provider(search, &lent),
        };

        // This domain's own machines come first. Elsewhere the search has to wait for a turn, which replicas that must
        // start together don't get.
        let mut targets = self.own_machines(capacity, search, own);
        if search.standby.scope == Scope::All && search.options.siblings.is_zero() {
            let open = lent.into_iter().filter(|candidate| candidate.flavour.lending.closed.is_none()).collect();
            let mut providers: Vec<_> = self.targets(capacity, search, open).chain(shared).collect();
            self.waitlists.skip_declined(cx.now, &search.selector.need(), &mut providers);
            providers.retain(|provider| !search.options.avoids(provider.site()));
            targets.extend(providers);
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
        // A search that returns to its data has no choice between machines.
        let has_choice = search.data.is_none()
            && offers.any(|offer| capacity.offers().is_of_domain(offer) && offer.lending.notice.is_some());
        let need = search.selector.need();
        if has_choice {
            Packing::new(self.me, need, self.requests.places(capacity))
        } else {
            Packing::new(self.me, need, std::iter::empty())
        }
    }

    /// Returns the machines that only suit a search if the jobs of other members make room.
    fn shared_machines(&self, capacity: &Capacity, search: &Search, candidates: &[Candidate]) -> Vec<Target> {
        let need = search.selector.need();

        let mut machines = Vec::new();
        for offer in capacity.flavours() {
            if search.data.is_none()
                && self.needs_colleagues(capacity, Site::Local, &offer, &need)
                && fits_locally(&search.selector, offer.after_turns())
            {
                machines.push(Target::new(&offer, true, Machine::Shared(offer.id)));
            }
        }

        let mut others = Vec::new();
        for candidate in candidates {
            let offer = &candidate.flavour;
            if self.needs_colleagues(capacity, Site::Remote(offer.origin), offer, &need) {
                others.push(Candidate { flavour: offer.after_turns(), ..candidate.clone() });
            }
        }
        machines.extend(self.sellers.orders_for(capacity.offers(), search, others));

        for machine in &mut machines {
            machine.needs_colleagues = true;
        }
        machines
    }

    /// Returns whether an offer lacks room even without its guests, but has slots that belong to other nodes.
    fn needs_colleagues(&self, capacity: &Capacity, site: Site, offer: &Flavour, need: &Resources) -> bool {
        let slots = offer.lending.slots;
        if slots.is_zero() || offer.without_guests().available.holds(need).is_ok() {
            return false;
        }

        // A provider never hands over slots of the buyer's own node, so the offer must have more slots than this node
        // holds.
        let own_places = self.requests.places(capacity).filter(|(place, _)| *place == site);
        let held_by_this_node = sum(own_places.map(|(_, size)| size));
        held_by_this_node.holds(&slots).is_err()
    }

    /// Returns the machines of this domain whose guests could make room, best first. `others` are the offers of the
    /// domain's other nodes.
    pub(super) fn own_machines(&self, capacity: &Capacity, search: &Search, mut others: Vec<Candidate>) -> Vec<Target> {
        let Search { selector, options, .. } = search;
        // A search with data is tied to the other node that has the data.
        let mut here: Vec<_> = capacity
            .flavours()
            .filter(|offer| search.data.is_none() && fits_locally(selector, offer.without_guests()))
            .collect();
        here.retain(|offer| may_preempt(selector, *options, Site::Local, offer));
        others.retain(|other| may_preempt(selector, *options, Site::Remote(other.flavour.origin), &other.flavour));

        let offers = here.iter().chain(others.iter().map(|other| &other.flavour));
        if search.data.is_none() && !self.has_room_for_all(selector, *options, offers.clone()) {
            return Vec::new();
        }
        let packing = self.packing(capacity, search, offers.clone());
        let costs: BTreeMap<_, _> = offers.map(|offer| (offer.origin, packing.cost(offer))).collect();

        let local = here.iter().filter(|offer| has_guests(offer)).map(|offer| Target::new(offer, true, Machine::This));
        let mut machines: Vec<_> = local.chain(self.targets(capacity, search, others)).collect();
        for machine in &mut machines {
            machine.packing = costs.get(&machine.origin).copied().unwrap_or_default();
        }

        // A reserved machine comes last. Among machines that pack equally well, the youngest guests leave first.
        machines.sort_by_key(|machine| (options.avoids(machine.site()), machine.packing, Reverse(machine.youngest)));
        machines
    }

    /// Returns whether a replica and its *siblings*, the replicas that must start together with it, could all fit if
    /// the guests left. Otherwise the guests would leave in vain.
    pub(super) fn has_room_for_all<'a>(
        &self,
        selector: &Selector,
        options: SearchOptions,
        offers: impl Iterator<Item = &'a Flavour>,
    ) -> bool {
        // Several paths to one machine have the same origin, and so count only once.
        let offers: BTreeMap<_, _> = offers.map(|offer| (offer.origin, offer.without_guests().available)).collect();

        // Offers don't show what is already held or kept for the siblings, so add it back.
        let holders = self.requests.iter().filter(|request| request.order().is_some());
        let held = holders.filter_map(|request| request.search.as_ref()).map(|search| search.selector.need());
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
        offers.retain(|Candidate { flavour, .. }| {
            // If a lent offer looks free but has refused this search, guests may have filled it since it was reported.
            let was_tried = search.tried.contains(&(flavour.provider.node, flavour.id));
            has_guests(flavour) || (was_tried && flavour.lending.notice.is_some())
        });
        for candidate in &mut offers {
            candidate.flavour = candidate.flavour.without_guests();
        }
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

        // Accepted standby orders outlast the search, so that the replica's next search can repeat them.
        let stands_by = match request.origin {
            Some(origin) => self.waitlists.keep(cx.now, &origin, search),
            None => false,
        };
        if !stands_by {
            self.end_standby_of(cx, capacity, id);
        }
        self.requests.fail(cx, id, refusal);
    }
}

/// Returns the closure that ends first among the offers of providers, with the name of that provider's domain.
fn first_to_reopen(lent: &[Candidate]) -> Option<(Closed, &String)> {
    let closures = lent.iter().filter_map(|Candidate { flavour, .. }| {
        let closed = flavour.lending.closed?;
        Some((closed, &flavour.domain.name))
    });
    closures.min_by_key(|(closed, _)| closed.until.unwrap_or(Time::MAX))
}

/// Returns an explanation for the user if a search returns to its data, and the provider that has the data is full.
fn explain_full_provider(search: &Search, lent: &[Candidate]) -> Option<String> {
    if search.data.is_none() || search.silent > 0 {
        return None;
    }
    let offer = &lent.first()?.flavour;
    let is_full = offer.lending.notice.is_some() && offer.available.holds(&search.selector.need()).is_err();
    if is_full { Some(format!("{} has no free capacity to lend right now", offer.domain.name)) } else { None }
}

fn has_guests(offer: &Flavour) -> bool {
    !offer.lending.preemptible.is_zero()
}
