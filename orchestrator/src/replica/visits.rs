//! Gives executors access to volumes, for example to copy them.
//!
//! An executor needs a placement that leads to the volumes. That is the placement of their replica if it has one, and
//! otherwise comes from an [order for nothing](super::custody::orders). A *visit* combines the accesses to one place,
//! which share that order.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{RequestId, Span, Time};
use manager_messages::{DataPlace, ToRear};
use rear_proto::{Code, Refusal, local::Placement};

use super::{
    custody::orders::{OrderNews, order_nothing},
    idle::Notice,
    inventory::Holding,
    set::ReplicaSet,
    state::State,
};
use crate::{
    context::{Context, TimerKind},
    messages::Effect,
    volumes::{DataAccess, PlaceId},
};

/// How long an access waits for a contract: enough for a few orders, and not too long for a person.
const ACCESS_TIMEOUT: Span = Span::secs(30);
/// Delay before a failed order is repeated. A provider refuses orders for a moment after the previous contract.
const ORDER_RETRY_PAUSE: Span = Span::millis(500);

/// The accesses of executors to volumes. They are not stored, so a restart ends them.
#[derive(Debug, Default)]
pub(crate) struct Visits {
    open: Vec<Visit>,
    /// The orders of ended visits, until REAR has released them. Meanwhile, providers refuse other orders for the data.
    closing: BTreeMap<RequestId, DataPlace>,
}

kernel::rebase!(Visits: open);

/// The accesses to the volumes in one place.
#[derive(Debug)]
struct Visit {
    place: DataPlace,
    accesses: BTreeSet<u64>,
    writes: bool,
    /// The order for nothing that leads to the data while no replica does, with the contract once there is one.
    order: Option<(RequestId, Option<Placement>)>,
    next_order: Time,
    /// When the visit fails. Only set while it has no way to the data.
    deadline: Option<Time>,
    /// Why the latest order has failed.
    refusal: Option<Refusal>,
    has_failed: bool,
}

kernel::rebase!(Visit: next_order, deadline);

impl Visit {
    /// Returns whether other orders for the data must wait, because they would replace the visit's contract.
    const fn excludes_orders(&self) -> bool {
        self.order.is_some() || (self.writes && !self.has_failed)
    }

    fn has_ordered(&self, request: RequestId) -> bool {
        self.order.is_some_and(|(own, _)| own == request)
    }

    /// Returns the contract that the visit's order has got.
    fn contract(&self) -> Option<Placement> {
        self.order.and_then(|(_, on)| on)
    }

    fn end_order(&mut self, cx: &mut Context<'_>) {
        if let Some((request, _)) = self.order.take() {
            cx.release(request);
        }
    }

    fn fail(&mut self, cx: &mut Context<'_>, refusal: Refusal) {
        self.end_order(cx);
        self.refusal = Some(refusal);
        self.has_failed = true;
        cx.changed = true;
    }
}

impl Visits {
    /// Opens the access with the number `access` to the volumes in a place. Readers can share a place, but a
    /// writer can't.
    ///
    /// # Errors
    /// If the place has no volumes, or if they are in use and either side writes.
    pub(crate) fn open(
        &mut self,
        cx: &Context<'_>,
        set: &ReplicaSet,
        access: u64,
        place: PlaceId,
        writes: bool,
    ) -> Result<(), Refusal> {
        let place = holding_to_visit(set, place, writes)?.data.place;
        match self.open.iter_mut().find(|visit| visit.place == place && !visit.has_failed) {
            Some(visit) if writes || visit.writes => {
                let text = "another command is using this workload's volumes: try again when it has finished";
                return Err(Refusal::new(Code::Unavailable, text));
            }
            Some(visit) => {
                visit.accesses.insert(access);
            }
            None => self.open.push(Visit {
                place,
                accesses: [access].into(),
                writes,
                order: None,
                next_order: cx.now,
                deadline: None,
                refusal: None,
                has_failed: false,
            }),
        }
        Ok(())
    }

    /// Ends an access. A visit ends with its last access.
    pub(crate) fn close(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, access: u64) {
        let mut ended = None;
        for (at, visit) in self.open.iter_mut().enumerate() {
            let was_member = visit.accesses.remove(&access);
            if was_member && visit.accesses.is_empty() {
                ended = Some(at);
                break;
            }
        }
        let Some(at) = ended else { return };

        let Visit { place, order, .. } = self.open.remove(at);
        match order {
            // The replica can't order its own contract until this one is released.
            Some((request, _)) => {
                cx.emit(Effect::Rear(ToRear::Release { request }));
                self.closing.insert(request, place);
            }
            None => wake_replica(cx, set, place),
        }
    }

    /// Handles the release of a request, if it is the order of an ended visit.
    pub(crate) fn released(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, request: RequestId) {
        let Some(place) = self.closing.remove(&request) else { return };
        cx.requests.close(request);
        // This may have been the last thing that a deleted intent was waiting for.
        if set.is_over() && self.are_released() {
            cx.mark_changed();
        }
        wake_replica(cx, set, place);
    }

    /// Returns the state of an access; `None` if it isn't open, or its volumes are gone.
    pub(crate) fn access(&self, set: &ReplicaSet, access: u64) -> Option<DataAccess> {
        let visit = self.open.iter().find(|visit| visit.accesses.contains(&access))?;
        if visit.has_failed {
            return visit.refusal.clone().map(DataAccess::Failed);
        }

        let holding = set.visitable(visit.place.into()).ok()?;
        let of_replica = holding.replica.and_then(|index| set[index].place()).map(|place| place.on);
        match of_replica.or(visit.contract()) {
            Some(on) => Some(DataAccess::Ready { on, workload: holding.name.to_owned() }),
            None => Some(DataAccess::Pending),
        }
    }

    /// Places the orders that are due, and ends the visits that can't continue.
    pub(super) fn tend(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let mut visits = std::mem::take(&mut self.open);
        let mut times = Vec::new();
        for visit in visits.iter_mut().filter(|visit| !visit.has_failed) {
            match self.tend_visit(cx, set, visit) {
                Ok(Some(next)) => times.push(next),
                Ok(None) => {}
                Err(refusal) => visit.fail(cx, refusal),
            }
        }
        self.open = visits;

        match times.into_iter().min() {
            Some(next) => cx.set_timer(TimerKind::Visits, next),
            None => cx.cancel_timer(TimerKind::Visits),
        }
    }

    /// Places a visit's order if that is due. Returns when to look at the visit again, or `None` if it can
    /// reach the data.
    ///
    /// # Errors
    /// If the visit can't continue.
    fn tend_visit(&self, cx: &mut Context<'_>, set: &ReplicaSet, visit: &mut Visit) -> Result<Option<Time>, Refusal> {
        let holding = holding_to_visit(set, visit.place.into(), visit.writes)?;
        let has_placed_replica = holding.replica.is_some_and(|index| set[index].place().is_some());
        if has_placed_replica || visit.contract().is_some() {
            visit.deadline = None;
            return Ok(None);
        }

        let deadline = *visit.deadline.get_or_insert(cx.now + ACCESS_TIMEOUT);
        if deadline <= cx.now {
            let why = match &visit.refusal {
                Some(refusal) => refusal.text(),
                None => "the provider is not responding, or is still stopping the workload".to_owned(),
            };
            return Err(Refusal::new(Code::Timeout, format!("cannot reach the volume at its provider: {why}")));
        }

        if visit.order.is_none() && visit.next_order <= cx.now && self.may_order(set, &holding, visit.writes) {
            let request = order_nothing(cx, &set.intent, visit.place, holding.name, None);
            visit.order = Some((request, None));
        }
        Ok(Some(if visit.next_order > cx.now { visit.next_order.min(deadline) } else { deadline }))
    }

    /// Returns whether a visit can order a contract without replacing any other contract for the same data.
    fn may_order(&self, set: &ReplicaSet, holding: &Holding<'_>, writes: bool) -> bool {
        if self.is_closing(holding.data.place) {
            return false;
        }
        let Some(index) = holding.replica else {
            // In any other state, idle data has a contract or an order that tells its provider what should stay.
            let mut entries = set.custody.idle().iter().filter(|idle| idle.data.place == holding.data.place);
            return entries.all(|idle| matches!(idle.notice, Notice::Due | Notice::Confirmed));
        };

        let replica = &set[index];
        let may_have_contract =
            replica.request().is_some() || set.is_silent(index) || set.releases.awaits_stop(index, replica);
        // A reader can share the replica's contract, so it lets the replica try to get one first.
        !may_have_contract && (writes || replica.is_cut_off())
    }

    /// Handles news of a visit's order. `refusal` says why the order has failed, if it has.
    pub(crate) fn order_news(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        request: RequestId,
        news: OrderNews,
        refusal: Option<&Refusal>,
    ) {
        let Some(visit) = self.open.iter_mut().find(|visit| visit.has_ordered(request)) else { return };
        cx.changed = true;

        // A provider that lists volumes accepts an order for no resources as long as it has the data. If it refuses
        // the order as too small, it therefore lacks the data.
        let lacks_data = refusal.is_some_and(|refusal| refusal.code() == Code::BelowMinimum)
            && set.inventory.at(visit.place).is_reported;
        match news {
            OrderNews::Found(on, _) => visit.order = Some((request, Some(on))),
            OrderNews::Confirmed | OrderNews::Failed if !lacks_data => {
                visit.end_order(cx);
                visit.refusal = refusal.cloned();
                visit.next_order = cx.now + ORDER_RETRY_PAUSE;
            }
            OrderNews::Gone | OrderNews::Confirmed | OrderNews::Failed => {
                visit.fail(cx, Refusal::new(Code::NotFound, "the provider no longer has this volume"));
                let place = visit.place;
                set.inventory.mark_missing(place, true);
                // Such a refusal may also be a relay's own, so it is no reason to forget the key to the data.
                if !lacks_data {
                    set.custody.mark_gone(place);
                }
                cx.is_dirty = true;
            }
        }
    }

    /// Returns whether other orders for the data in a place must wait.
    pub(super) fn exclude_orders(&self, place: DataPlace) -> bool {
        self.open.iter().any(|visit| visit.place == place && visit.excludes_orders()) || self.is_closing(place)
    }

    fn is_closing(&self, place: DataPlace) -> bool {
        self.closing.values().any(|closing| *closing == place)
    }

    /// Returns whether the orders of all ended visits have been released.
    pub(crate) fn are_released(&self) -> bool {
        self.closing.is_empty()
    }

    /// Returns the place of the data that a request is for.
    pub(crate) fn ordered_data(&self, request: RequestId) -> Option<DataPlace> {
        self.open.iter().find(|visit| visit.has_ordered(request)).map(|visit| visit.place)
    }
}

/// Lets the replica that uses the data in a place search at once, since a visit may have kept it waiting.
fn wake_replica(cx: &mut Context<'_>, set: &mut ReplicaSet, place: DataPlace) {
    if let Ok(Holding { replica: Some(index), .. }) = set.visitable(place.into())
        && matches!(set[index].state, State::Waiting { .. })
    {
        set.wait(cx, index, Span::ZERO);
    }
}

/// Returns the volumes in a place, if they may be visited.
///
/// # Errors
/// If the place has no volumes, or if the visit `writes` and their workload may be running.
fn holding_to_visit(set: &ReplicaSet, place: PlaceId, writes: bool) -> Result<Holding<'_>, Refusal> {
    let holding = set.visitable(place)?;
    if writes && holding.replica.is_some_and(|index| set[index].on().is_some() || set.is_silent(index)) {
        let services = set.user_of(&holding).map(|component| component.service_names().join(" ")).unwrap_or_default();
        let text = format!("the volume is in use: run `tombolo stop {} {services}` first", set.intent.full_name());
        return Err(Refusal::new(Code::Closed, text));
    }
    Ok(holding)
}
