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
    capacity::{Capacity, StandbyOrder, Taker},
    messages::{Context, Effect},
};

/// The latency, in milliseconds, with which this node's own capacity is matched against a selector.
const OWN_LATENCY: Option<u32> = Some(0);

/// What a replica needs from this node's own capacity.
#[derive(Debug)]
pub(crate) struct LocalWish {
    pub(crate) selector: Selector,
    /// The allocation that has the replica's kept data, if the replica returns to data.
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
        // An intent whose containers must stay together may have tried this node already, and found it too small.
        let was_too_small =
            options.together.is_some_and(|together| together.after == Some(ClusterId::of_node(self.me)));
        let found = if options.avoids(Site::Local) || was_too_small {
            Ok(None)
        } else {
            self.take_for_request(cx, capacity, request, wish, trace)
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

        let response = match found {
            Ok(local) => ToOrchestrator::LookedUp { request, local },
            Err(refusal) => ToOrchestrator::Failed { request, refusal },
        };
        cx.emit(Effect::Orchestrator(response));
    }

    /// Takes capacity of an own flavour; returns `None` if not enough is available.
    ///
    /// # Errors
    /// If the request returns to kept data, and can't have it. No other node could help then.
    fn take_for_request(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        request: RequestId,
        wish: &LocalWish,
        trace: Trace,
    ) -> Result<Option<AllocationId>, Refusal> {
        if let Some(known) = self.requests.get(&request) {
            // The request is a repeat. If it is being released or is searching elsewhere, it has no local allocation.
            let local = match known.stage {
                Stage::Local(allocation) if !known.releasing => Some(allocation),
                _ => None,
            };
            return Ok(local);
        }

        let LocalWish { ref selector, data, origin, .. } = *wish;
        let local = match data {
            None => self.take_locally(cx, capacity, selector, origin, trace),
            Some(kept) => {
                take_kept(cx, capacity, kept, selector, origin, trace)?;
                Some(kept)
            }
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
        for flavour in self.own_candidates(capacity, selector, origin) {
            if capacity.take(cx, id, flavour, need, Taker::Local { origin }, trace).is_ok() {
                return Some(id);
            }
        }
        None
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
        let flavours = self.own_candidates(capacity, selector, origin);
        for order in local_orders(capacity, cx.now, selector, data, origin, flavours) {
            if let Some(retry_after) = capacity.stand_by(cx, order) {
                return Some(retry_after);
            }
        }
        None
    }

    /// Returns the own flavours that would match without their guests, best first.
    fn own_candidates(&self, capacity: &Capacity, selector: &Selector, origin: Key) -> Vec<FlavourId> {
        let selector = without_price(selector);
        let need = selector.need();
        let mut standby_orders = capacity.queue().orders().chain(capacity.queue().turns());
        let awaited = standby_orders.find(|order| order.id == origin).map(|order| order.flavour);

        let mut fitting = Vec::new();
        for flavour in capacity.flavours().map(undivided) {
            if self.sellers.avoids(&origin, self.me, flavour.id) {
                continue;
            }

            // An offer doesn't show the room that is kept for this request's own standby order, so the awaited flavour
            // is judged by its whole size.
            let is_awaited = awaited == Some(flavour.id);
            let best_case = if is_awaited {
                Flavour { available: flavour.base, ..flavour.clone() }
            } else {
                flavour.without_guests()
            };
            if selector.fit(&best_case, OWN_LATENCY).is_some() {
                fitting.push((!is_awaited, remaining_after(&flavour, &need), flavour.id));
            }
        }

        // The awaited flavour comes first, and then the tightest fit.
        fitting.sort_unstable();
        fitting.into_iter().map(|(.., flavour)| flavour).collect()
    }

    /// Has guests or colleagues make room for a replica that can only run on this node. Returns what the replica waits
    /// for and when it should look again; `None` if nobody makes room.
    fn preempt_here(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        wish: &LocalWish,
    ) -> Option<(Outlook, Span)> {
        let LocalWish { ref selector, data, options, origin } = *wish;
        let here: Vec<_> = capacity.flavours().collect();
        let is_reserved = !here.iter().all(|offer| may_preempt(selector, options, Site::Local, offer));
        if is_reserved {
            return None;
        }
        if data.is_none() && !self.has_room_for_all(selector, options, here.iter()) {
            return None;
        }

        let prospect = match self.stand_by_locally(cx, capacity, selector, data, origin) {
            Some(retry_after) => (Outlook::Preempting, retry_after),
            None => (Outlook::NextInLine, self.await_turn_here(cx, capacity, wish)?),
        };
        self.waitlists.begin(cx.now, origin, selector, data.is_some());
        Some(prospect)
    }

    /// Queues a replica for the slots that other members of this domain hold on this node. Returns when to look again.
    fn await_turn_here(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, wish: &LocalWish) -> Option<Span> {
        let LocalWish { ref selector, data, options, origin } = *wish;
        // Replicas that must start together get no turn.
        if !options.siblings.is_zero() {
            return None;
        }

        let flavours = capacity
            .flavours()
            .filter(|flavour| fits_locally(selector, Flavour { available: flavour.base, ..flavour.clone() }))
            .map(|flavour| flavour.id)
            .collect();
        let holder = Holder::new(self.me, options.user);
        for order in local_orders(capacity, cx.now, selector, data, origin, flavours) {
            if let Some(retry_after) = capacity.await_turn(cx, order, holder, None) {
                return Some(retry_after);
            }
        }
        None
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
            let is_own = matches!(stored.role, Role::Local { origin: stored_origin, .. } if stored_origin == origin);
            is_own && !matches!(stored.status, Status::Released | Status::Kept)
        });
        if exists {
            self.requests.add_local(id, origin, Trace::None, allocation);
            // This report only matters for a ledger that was stored without usage sums. Such a ledger has no users
            // either, so there is no user to name.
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
    let Some(kept) = capacity.allocation(&id) else {
        return Err(Refusal::new(Code::NotFound, "this node no longer has the data"));
    };
    if kept.status != Status::Kept {
        return Err(Refusal::new(Code::Unavailable, "the workload that uses the data is still stopping"));
    }

    // If the data was merely found on the disk, its flavour is only a guess, so look for a flavour that suits.
    let flavour = if kept.is_local() {
        kept.role.flavour()
    } else {
        capacity.flavours().find(|flavour| suits_apart_from_amounts(selector, flavour)).map(|flavour| flavour.id)
    };
    let Some(flavour) = flavour else {
        return Err(Refusal::new(Code::Unavailable, "no offer of this node can run the workload"));
    };

    match capacity.take(cx, id, flavour, selector.need(), Taker::Local { origin }, trace) {
        Ok(_) => Ok(()),
        Err(refusal) => Err(Refusal::new(Code::Unavailable, refusal.text())),
    }
}

/// Returns whether an own flavour meets all conditions of a selector, except perhaps for the amounts.
fn suits_apart_from_amounts(selector: &Selector, flavour: &Flavour) -> bool {
    selector.failed(flavour, OWN_LATENCY).iter().all(|filter| matches!(filter, Filter::Amount(..)))
}

/// Returns a standby order for each of these own flavours, or only for the one that has the request's data.
fn local_orders(
    capacity: &Capacity,
    now: Time,
    selector: &Selector,
    data: Option<AllocationId>,
    origin: Key,
    flavours: Vec<FlavourId>,
) -> Vec<StandbyOrder> {
    let need = selector.need();
    let Some(data) = data else {
        return flavours.into_iter().map(|flavour| StandbyOrder::new(now, origin, flavour, need, None)).collect();
    };

    let kept = capacity.allocation(&data).filter(|allocation| allocation.status == Status::Kept);
    let Some(flavour) = kept.and_then(|allocation| allocation.role.flavour()) else { return Vec::new() };
    // A request that returns to its data is assured of the storage.
    let need = Resources { storage: Quantity::ZERO, ..need };
    vec![StandbyOrder::new(now, origin, flavour, need, None)]
}

/// Returns the cluster behind an allocation of this node.
fn cluster_of(capacity: &Capacity, allocation: AllocationId) -> Option<ClusterId> {
    let id = capacity.allocation(&allocation)?.role.flavour()?;
    let flavour = capacity.flavours().find(|flavour| flavour.id == id)?;
    ClusterId::read(&flavour.properties)
}

/// Has the Contract Manager count the hours of a local allocation.
fn report_local_use(cx: &mut Context<'_>, capacity: &Capacity, allocation: AllocationId, user: Option<UserName>) {
    if let Some(used) = capacity.allocation(&allocation)
        && used.status == Status::Active
    {
        cx.emit(Effect::Contract(ToContract::LocalUse { allocation, resources: used.resources, user }));
    }
}

/// Returns whether an own flavour matches a selector. Its price and its rules for partitions don't apply to this node.
pub(super) fn fits_locally(selector: &Selector, flavour: Flavour) -> bool {
    without_price(selector).fit(&undivided(flavour), OWN_LATENCY).is_some()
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

/// Returns whether a search may place a standby order on a machine, which may be *reserved*: being cleared for an
/// intent that is ahead of this search.
pub(super) fn may_preempt(selector: &Selector, options: SearchOptions, site: Site, offer: &Flavour) -> bool {
    match options.reservation {
        // A standby order would take any free room at once, so it is only allowed if the free room is too small.
        Some(reservation) if reservation.site == site => {
            reservation.may_preempt && offer.available.holds(&selector.need()).is_err()
        }
        Some(_) | None => true,
    }
}
