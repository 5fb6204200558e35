//! Lends executors a placement that leads to volumes: that of their replica, or else an [order for nothing](super::data_orders).

use kernel::{RequestId, Span, Time};
use manager_messages::{DataPlace, ToRear};
use rear_proto::{Code, Refusal};

use super::{
    data_orders::{OrderNews, order_nothing},
    idle::Notice,
    set::ReplicaSet,
    state::State,
    visit::Visit,
    volumes::Holding,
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

impl ReplicaSet {
    pub(crate) fn open_data(
        &mut self,
        cx: &Context<'_>,
        access: u64,
        place: PlaceId,
        writes: bool,
    ) -> Result<(), Refusal> {
        let place = self.visited(place, writes)?.data.place;
        match self.custody.visits.iter_mut().find(|it| it.place == place && !it.has_failed) {
            Some(visit) if writes || visit.writes => {
                let text = "another command is using this workload's volumes: try again when it has finished";
                return Err(Refusal::new(Code::Unavailable, text));
            }
            Some(visit) => drop(visit.accesses.insert(access)),
            None => self.custody.visits.push(Visit {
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

    pub(crate) fn close_data(&mut self, cx: &mut Context<'_>, access: u64) {
        let visits = &mut self.custody.visits;
        let Some(at) = visits.iter_mut().position(|it| it.accesses.remove(&access) && it.accesses.is_empty()) else {
            return;
        };
        let Visit { place, order, .. } = visits.remove(at);
        let Some((request, _)) = order else { return self.wake_user(cx, place) };
        cx.emit(Effect::Rear(ToRear::Release { request }));
        self.custody.closing.insert(request, place);
    }

    pub(super) fn visit_released(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let Some(place) = self.custody.closing.remove(&request) else { return };
        cx.requests.close(request);
        if self.is_over() {
            cx.mark_changed();
        }
        self.wake_user(cx, place);
    }

    fn wake_user(&mut self, cx: &mut Context<'_>, place: DataPlace) {
        let replica = self.holding(place.into()).ok().and_then(|it| it.replica);
        if let Some(index) = replica.filter(|index| matches!(self[*index].state, State::Waiting { .. })) {
            self.wait(cx, index, Span::ZERO);
        }
    }

    pub(crate) fn data_access(&self, access: u64) -> Option<DataAccess> {
        let visit = self.custody.visits.iter().find(|it| it.accesses.contains(&access))?;
        if visit.has_failed {
            return visit.refusal.clone().map(DataAccess::Failed);
        }
        let holding = self.holding(visit.place.into()).ok()?;
        let own = holding.replica.and_then(|index| self[index].place()).map(|it| it.on);
        let on = own.or(visit.order.and_then(|(_, on)| on));
        Some(on.map_or(DataAccess::Pending, |on| DataAccess::Ready { on, workload: holding.name.to_owned() }))
    }

    /// Places the orders that are due, and ends the visits that can't continue.
    pub(super) fn tend_visits(&mut self, cx: &mut Context<'_>) {
        let mut visits = std::mem::take(&mut self.custody.visits);
        let mut times = Vec::new();
        for visit in visits.iter_mut().filter(|it| !it.has_failed) {
            match self.tend_visit(cx, visit) {
                Ok(next) => times.extend(next),
                Err(refusal) => visit.fail(cx, refusal),
            }
        }
        self.custody.visits = visits;
        match times.into_iter().min() {
            Some(next) => cx.set_timer(TimerKind::Visits, next),
            None => cx.cancel_timer(TimerKind::Visits),
        }
    }

    /// Returns when to look at the visit again.
    fn tend_visit(&self, cx: &mut Context<'_>, visit: &mut Visit) -> Result<Option<Time>, Refusal> {
        let holding = self.visited(visit.place.into(), visit.writes)?;
        if holding.replica.is_some_and(|index| self[index].place().is_some())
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
        if visit.order.is_none() && visit.next_order <= cx.now && self.may_order(&holding, visit.writes) {
            let request = order_nothing(cx, &self.intent, visit.place, holding.name, None);
            visit.order = Some((request, None));
        }
        Ok(Some(if visit.next_order > cx.now { visit.next_order.min(deadline) } else { deadline }))
    }

    /// Returns whether an order would replace no other contract. A reader lets a replica try to get its own first.
    fn may_order(&self, holding: &Holding<'_>, writes: bool) -> bool {
        if self.custody.is_closing(holding.data.place) {
            return false;
        }
        let Some(index) = holding.replica else {
            let mut idle = self.custody.idle.iter().filter(|it| it.data.place == holding.data.place);
            return idle.all(|it| matches!(it.notice, Notice::Due | Notice::Confirmed));
        };
        let replica = &self[index];
        replica.request().is_none()
            && !self.is_silent(index)
            && !self.awaits_stop(index)
            && (writes || replica.is_cut_off())
    }

    fn visited(&self, place: PlaceId, writes: bool) -> Result<Holding<'_>, Refusal> {
        let holding = self.holding(place)?;
        if writes && holding.replica.is_some_and(|index| self[index].on().is_some() || self.is_silent(index)) {
            let services = self.user_of(&holding).map(|it| it.service_names().join(" ")).unwrap_or_default();
            let text = format!("the volume is in use: run `tombolo stop {} {services}` first", self.intent.full_name());
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(holding)
    }

    pub(crate) fn visit_news(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        news: OrderNews,
        refusal: Option<&Refusal>,
    ) {
        let is_meant = |visit: &&mut Visit| visit.order.is_some_and(|(own, _)| own == request);
        let Some(visit) = self.custody.visits.iter_mut().find(is_meant) else { return };
        cx.changed = true;
        // A provider that lists volumes accepts an order for no resources, as long as it has the data.
        let lacks_data = refusal.is_some_and(|it| it.code() == Code::BelowMinimum)
            && self.custody.inventory.at(visit.place).is_reported;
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
                self.custody.inventory.mark_missing(place, true);
                // A refusal could also come from an earlier relay, so it is no reason to forget the key.
                self.custody.idle_at(place).into_iter().for_each(|idle| idle.data.is_gone |= !lacks_data);
                cx.is_dirty = true;
            }
        }
    }
}
