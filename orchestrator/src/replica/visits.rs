//! Lends executors a placement that leads to volumes: that of their replica, or else an [order for nothing](super::custody::orders).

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
/// A provider refuses orders for a moment after the previous contract.
const ORDER_RETRY_PAUSE: Span = Span::millis(500);

/// The accesses of executors to volumes. They are not stored, so a restart ends them.
#[derive(Debug, Default)]
pub(crate) struct Visits {
    open: Vec<Visit>,
    /// The orders of ended visits, until they are released. Their providers refuse other orders for the data meanwhile.
    closing: BTreeMap<RequestId, DataPlace>,
}

kernel::rebase!(Visits: open);

/// The accesses to the volumes in one place.
#[derive(Debug)]
struct Visit {
    place: DataPlace,
    accesses: BTreeSet<u64>,
    writes: bool,
    /// The order for nothing that leads to the data while no replica does, with its contract once it has one.
    order: Option<(RequestId, Option<Placement>)>,
    next_order: Time,
    /// When it gives up, while it has no way to the data.
    deadline: Option<Time>,
    /// Why its latest order has failed.
    refusal: Option<Refusal>,
    has_failed: bool,
}

kernel::rebase!(Visit: next_order, deadline);

impl Visit {
    /// Returns whether other orders for the data must wait. Each would replace the contract of this one.
    const fn excludes_orders(&self) -> bool {
        self.order.is_some() || self.writes && !self.has_failed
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
    pub(crate) fn open(
        &mut self,
        cx: &Context<'_>,
        set: &ReplicaSet,
        access: u64,
        place: PlaceId,
        writes: bool,
    ) -> Result<(), Refusal> {
        let place = visited(set, place, writes)?.data.place;
        match self.open.iter_mut().find(|it| it.place == place && !it.has_failed) {
            Some(visit) if writes || visit.writes => {
                let text = "another command is using this workload's volumes: try again when it has finished";
                return Err(Refusal::new(Code::Unavailable, text));
            }
            Some(visit) => drop(visit.accesses.insert(access)),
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

    pub(crate) fn close(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, access: u64) {
        let visits = &mut self.open;
        let Some(at) = visits.iter_mut().position(|it| it.accesses.remove(&access) && it.accesses.is_empty()) else {
            return;
        };
        let Visit { place, order, .. } = visits.remove(at);
        let Some((request, _)) = order else { return wake_user(cx, set, place) };
        cx.emit(Effect::Rear(ToRear::Release { request }));
        self.closing.insert(request, place);
    }

    pub(crate) fn released(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, request: RequestId) {
        let Some(place) = self.closing.remove(&request) else { return };
        cx.requests.close(request);
        if set.is_over() && self.are_released() {
            cx.mark_changed();
        }
        wake_user(cx, set, place);
    }

    pub(crate) fn access(&self, set: &ReplicaSet, access: u64) -> Option<DataAccess> {
        let visit = self.open.iter().find(|it| it.accesses.contains(&access))?;
        if visit.has_failed {
            return visit.refusal.clone().map(DataAccess::Failed);
        }
        let holding = set.holding(visit.place.into()).ok()?;
        let own = holding.replica.and_then(|index| set[index].place()).map(|it| it.on);
        let on = own.or(visit.order.and_then(|(_, on)| on));
        Some(on.map_or(DataAccess::Pending, |on| DataAccess::Ready { on, workload: holding.name.to_owned() }))
    }

    /// Places the orders that are due, and ends the visits that can't continue.
    pub(super) fn tend(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let mut visits = std::mem::take(&mut self.open);
        let mut times = Vec::new();
        for visit in visits.iter_mut().filter(|it| !it.has_failed) {
            match self.tend_visit(cx, set, visit) {
                Ok(next) => times.extend(next),
                Err(refusal) => visit.fail(cx, refusal),
            }
        }
        self.open = visits;
        match times.into_iter().min() {
            Some(next) => cx.set_timer(TimerKind::Visits, next),
            None => cx.cancel_timer(TimerKind::Visits),
        }
    }

    /// Returns when to look at the visit again.
    fn tend_visit(&self, cx: &mut Context<'_>, set: &ReplicaSet, visit: &mut Visit) -> Result<Option<Time>, Refusal> {
        let holding = visited(set, visit.place.into(), visit.writes)?;
        if holding.replica.is_some_and(|index| set[index].place().is_some())
            || matches!(visit.order, Some((_, Some(_))))
        {
            visit.deadline = None;
            return Ok(None);
        }
        let deadline = *visit.deadline.get_or_insert(cx.now + ACCESS_TIMEOUT);
        if deadline <= cx.now {
            let why = visit.refusal.as_ref().map_or_else(
                || "the provider is not responding, or is still stopping the workload".to_owned(),
                Refusal::text,
            );
            return Err(Refusal::new(Code::Timeout, format!("cannot reach the volume at its provider: {why}")));
        }
        if visit.order.is_none() && visit.next_order <= cx.now && self.may_order(set, &holding, visit.writes) {
            let request = order_nothing(cx, &set.intent, visit.place, holding.name, None);
            visit.order = Some((request, None));
        }
        Ok(Some(if visit.next_order > cx.now { visit.next_order.min(deadline) } else { deadline }))
    }

    /// Returns whether an order would replace no other contract. A reader lets a replica try to get its own first.
    fn may_order(&self, set: &ReplicaSet, holding: &Holding<'_>, writes: bool) -> bool {
        if self.is_closing(holding.data.place) {
            return false;
        }
        let Some(index) = holding.replica else {
            let mut idle = set.custody.idle().iter().filter(|it| it.data.place == holding.data.place);
            return idle.all(|it| matches!(it.notice, Notice::Due | Notice::Confirmed));
        };
        let replica = &set[index];
        replica.request().is_none()
            && !set.is_silent(index)
            && !set.releases.awaits_stop(index, &set[index])
            && (writes || replica.is_cut_off())
    }

    pub(crate) fn order_news(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        request: RequestId,
        news: OrderNews,
        refusal: Option<&Refusal>,
    ) {
        let is_meant = |visit: &&mut Visit| visit.order.is_some_and(|(own, _)| own == request);
        let Some(visit) = self.open.iter_mut().find(is_meant) else { return };
        cx.changed = true;
        // A provider that lists volumes accepts an order for no resources, as long as it has the data.
        let lacks_data =
            refusal.is_some_and(|it| it.code() == Code::BelowMinimum) && set.inventory.at(visit.place).is_reported;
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
                // A refusal could also come from an earlier relay, so it is no reason to forget the key.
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
        self.open.iter().find(|visit| visit.order.is_some_and(|(own, _)| own == request)).map(|visit| visit.place)
    }
}

fn wake_user(cx: &mut Context<'_>, set: &mut ReplicaSet, place: DataPlace) {
    let replica = set.holding(place.into()).ok().and_then(|it| it.replica);
    if let Some(index) = replica.filter(|index| matches!(set[*index].state, State::Waiting { .. })) {
        set.wait(cx, index, Span::ZERO);
    }
}

fn visited(set: &ReplicaSet, place: PlaceId, writes: bool) -> Result<Holding<'_>, Refusal> {
    let holding = set.holding(place)?;
    if writes && holding.replica.is_some_and(|index| set[index].on().is_some() || set.is_silent(index)) {
        let services = set.user_of(&holding).map(|it| it.service_names().join(" ")).unwrap_or_default();
        let text = format!("the volume is in use: run `tombolo stop {} {services}` first", set.intent.full_name());
        return Err(Refusal::new(Code::Closed, text));
    }
    Ok(holding)
}
