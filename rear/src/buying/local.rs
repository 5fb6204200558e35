//! Requests for this node's own capacity, which has no price and needs no contract.

use kernel::{AllocationId, FlavourId, Key, Quantity, RequestId, Resources, Span, Time};
use manager_messages::{ClusterId, Holder, Outlook, SearchOptions, Site, ToContract, ToOrchestrator};
use rear_proto::{
    Code, Flavour, Refusal, Selector, Trace, flavour::Partitionable, message::EndReason, selector::Filter,
    user::UserName,
};

use super::{Buyer, request::Stage};
use crate::{
    allocation::{Role, Status},
    capacity::{Capacity, Consumer, StandbyOrder},
    messages::{Context, Effect},
};

/// What a replica needs of this node.
#[derive(Debug)]
pub(crate) struct LocalWish {
    pub(crate) selector: Selector,
    /// The allocation with its kept data.
    pub(crate) data: Option<AllocationId>,
    pub(crate) options: SearchOptions,
    pub(crate) origin: Key,
}

impl Buyer {
    /// Takes capacity of an own flavour, or has others make room for it, and tells the orchestrator.
    pub(crate) fn look_up(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        request: RequestId,
        wish: &LocalWish,
        trace: Trace,
    ) {
        let options = wish.options;
        let was_too_small =
            options.together.is_some_and(|together| together.after == Some(ClusterId::of_node(self.me)));
        let found = if options.avoids(Site::Local) || was_too_small {
            Ok(None)
        } else {
            self.claim(cx, capacity, request, wish, trace)
        };
        if let Ok(Some(allocation)) = found {
            report_local_use(cx, capacity, allocation, options.user);
            capacity.note_local_holder(cx, allocation, options);
            if let Some(cluster) = cluster_of(capacity, allocation) {
                cx.emit(Effect::Orchestrator(ToOrchestrator::InCluster { request, cluster }));
            }
        } else if options.stands_by
            && let Some((outlook, retry_after)) = self.preempt_here(cx, capacity, wish)
        {
            return report_preemption(cx, request, outlook, retry_after);
        }
        cx.emit(Effect::Orchestrator(match found {
            Ok(local) => ToOrchestrator::LookedUp { request, local },
            Err(refusal) => ToOrchestrator::Failed { request, refusal },
        }));
    }

    /// Takes capacity of an own flavour, if enough is available.
    fn claim(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        request: RequestId,
        wish: &LocalWish,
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
        let LocalWish { ref selector, data, origin, .. } = *wish;
        let local = match data {
            None => self.take_locally(cx, capacity, selector, origin, trace),
            Some(kept) => take_kept(cx, capacity, kept, selector, origin, trace).map(|()| Some(kept))?,
        };
        if let Some(allocation) = local {
            self.requests.add_local(request, origin, trace, allocation);
            self.waitlists.end(cx, capacity, origin);
        }
        Ok(local)
    }

    /// Takes the needed amount from the own flavour that has the least left over.
    fn take_locally(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        selector: &Selector,
        origin: Key,
        trace: Trace,
    ) -> Option<AllocationId> {
        let need = selector.need();
        let id = self.orders.new_local_id(origin);
        self.own_candidates(capacity, selector, origin)
            .into_iter()
            .any(|flavour| capacity.take(cx, id, flavour, need, Consumer::Local { origin }, trace).is_ok())
            .then_some(id)
    }

    /// Has guests make room for a request of this node, and returns when to look again; `None` if that wouldn't help.
    pub(super) fn stand_by_locally(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        selector: &Selector,
        data: Option<AllocationId>,
        origin: Key,
    ) -> Option<Span> {
        let orders =
            local_orders(capacity, cx.now, selector, data, origin, self.own_candidates(capacity, selector, origin));
        orders.into_iter().find_map(|order| capacity.stand_by(cx, order))
    }

    /// Returns the own flavours that would match without their guests, best first.
    fn own_candidates(&self, capacity: &Capacity, selector: &Selector, origin: Key) -> Vec<FlavourId> {
        let selector = without_price(selector);
        let need = selector.need();
        let awaited =
            capacity.queue().orders().chain(capacity.queue().turns()).find(|it| it.id == origin).map(|it| it.flavour);
        let mut fitting: Vec<_> = capacity
            .flavours()
            .map(undivided)
            .filter(|flavour| !self.sellers.avoids(&origin, self.me, flavour.id))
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

    /// Has guests or colleagues make room for a replica that can only run on this node. Returns when to look again, if they do.
    fn preempt_here(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        wish: &LocalWish,
    ) -> Option<(Outlook, Span)> {
        let LocalWish { ref selector, data, options, origin } = *wish;
        let here: Vec<_> = capacity.flavours().collect();
        let is_reserved = !here.iter().all(|it| may_preempt(selector, options, Site::Local, it));
        if is_reserved || data.is_none() && !self.has_room_for_all(selector, options, here.iter()) {
            return None;
        }
        let prospect = match self.stand_by_locally(cx, capacity, selector, data, origin) {
            Some(retry_after) => (Outlook::Preempting, retry_after),
            None => (Outlook::NextInLine, self.await_turn_here(cx, capacity, wish)?),
        };
        self.waitlists.begin(cx.now, origin, selector, data.is_some());
        Some(prospect)
    }

    /// Queues a single replica for the slots of other members on this node.
    fn await_turn_here(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, wish: &LocalWish) -> Option<Span> {
        let LocalWish { ref selector, data, options, origin } = *wish;
        if !options.siblings.is_zero() {
            return None;
        }
        let suits = |it: &Flavour| fits_locally(selector, Flavour { available: it.base, ..it.clone() });
        let flavours = capacity.flavours().filter(suits).map(|it| it.id).collect();
        let holder = Holder::new(self.me, options.user);
        local_orders(capacity, cx.now, selector, data, origin, flavours)
            .into_iter()
            .find_map(|order| capacity.await_turn(cx, order, holder, None))
    }

    /// After a restart: reconnects a request with its local allocation.
    pub(crate) fn adopt_local(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &Capacity,
        id: RequestId,
        allocation: AllocationId,
        origin: Key,
    ) {
        let exists = capacity.allocation(&allocation).is_some_and(|stored| {
            stored.role.flavour().is_some_and(|flavour| stored.role == Role::Local { flavour, origin })
                && !matches!(stored.status, Status::Released | Status::Kept)
        });
        if exists {
            self.requests.add_local(id, origin, Trace::None, allocation);
            // This matters only after an upgrade from a version without usage sums, which had no users either.
            report_local_use(cx, capacity, allocation, None);
            cx.emit(Effect::Orchestrator(ToOrchestrator::LookedUp { request: id, local: Some(allocation) }));
        } else {
            let text = format!("allocation {allocation} was not found");
            cx.emit(Effect::Orchestrator(ToOrchestrator::Ended { request: id, reason: EndReason::Forgotten, text }));
        }
    }
}

/// Lets an intent of this node use its kept data again.
///
/// # Errors
/// `NotFound` if the data is gone, `Unavailable` if there is no room for the workload now.
fn take_kept(
    cx: &mut Context<'_>,
    capacity: &mut Capacity,
    id: AllocationId,
    selector: &Selector,
    origin: Key,
    trace: Trace,
) -> Result<(), Refusal> {
    let unavailable = |text: &str| Refusal::new(Code::Unavailable, text);
    let Some(kept) = capacity.allocation(&id) else {
        return Err(Refusal::new(Code::NotFound, "this node no longer has the data"));
    };
    if kept.status != Status::Kept {
        return Err(unavailable("the workload that uses the data is still stopping"));
    }
    // The offer of found data is only a guess.
    let suits = |it: &Flavour| selector.failed(it, Some(0)).iter().all(|it| matches!(it, Filter::Amount(..)));
    let known = kept.role.flavour().filter(|_| kept.is_local());
    let flavour = known.or_else(|| capacity.flavours().find(suits).map(|it| it.id));
    let flavour = flavour.ok_or_else(|| unavailable("no offer of this node can run the workload"))?;
    let taken = capacity.take(cx, id, flavour, selector.need(), Consumer::Local { origin }, trace);
    taken.map(drop).map_err(|refusal| unavailable(&refusal.text()))
}

/// Returns a standby order for each of these own flavours, or only for the one that has the request's data.
fn local_orders(
    capacity: &Capacity,
    now: Time,
    selector: &Selector,
    data: Option<AllocationId>,
    origin: Key,
    mut flavours: Vec<FlavourId>,
) -> Vec<StandbyOrder> {
    let mut need = selector.need();
    if let Some(id) = data {
        need.storage = Quantity::ZERO;
        let kept = capacity.allocation(&id).filter(|it| it.status == Status::Kept);
        flavours = kept.and_then(|it| it.role.flavour()).into_iter().collect();
    }
    flavours.into_iter().map(|it| StandbyOrder::new(now, origin, it, need, None)).collect()
}

/// Returns the cluster behind an allocation of this node.
fn cluster_of(capacity: &Capacity, allocation: AllocationId) -> Option<ClusterId> {
    let flavour = capacity.allocation(&allocation)?.role.flavour()?;
    ClusterId::read(&capacity.flavours().find(|it| it.id == flavour)?.properties)
}

/// Has the Contract Manager count the hours of a local allocation.
fn report_local_use(cx: &mut Context<'_>, capacity: &Capacity, allocation: AllocationId, user: Option<UserName>) {
    if let Some(used) = capacity.allocation(&allocation).filter(|it| it.status == Status::Active) {
        cx.emit(Effect::Contract(ToContract::LocalUse { allocation, resources: used.resources, user }));
    }
}

pub(super) fn fits_locally(selector: &Selector, flavour: Flavour) -> bool {
    without_price(selector).fit(&undivided(flavour), Some(0)).is_some()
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

/// Ends a look-up for which this node is making room.
fn report_preemption(cx: &mut Context<'_>, request: RequestId, outlook: Outlook, retry_after: Span) {
    let text = if outlook == Outlook::Preempting {
        "borrowers' workloads are leaving this node to make room"
    } else {
        "the workload is first in the queue on this node, and will start when another user's task ends"
    };
    let refusal = Refusal::new(Code::Unavailable, text).retry_after(retry_after);
    cx.emit(Effect::Orchestrator(ToOrchestrator::Outlook { request, outlook }));
    cx.emit(Effect::Orchestrator(ToOrchestrator::Failed { request, refusal }));
}

/// Returns whether a reservation permits a standby order, which would take any free room at once.
pub(super) fn may_preempt(selector: &Selector, options: SearchOptions, site: Site, offer: &Flavour) -> bool {
    let reservation = options.reservation.filter(|it| it.site == site);
    reservation.is_none_or(|it| it.may_preempt && offer.available.holds(&selector.need()).is_err())
}
