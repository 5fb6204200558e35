//! Describes the guests of each offer to `preemption.rs`, and has slots yield as it plans.

use std::collections::BTreeSet;

use kernel::{AllocationId, FlavourId, Span, Time, planted::Mutation};
use manager_messages::{ToVfabric, is_storage_only};
use rear_proto::lending::NoticeCause;

use super::{Queue, StandbyOrder, Turn};
use crate::{
    allocation::{Allocation, Status},
    capacity::{allocations::Allocations, offers::Offers, terms::Terms},
    messages::{Context, Effect},
    preemption::{Activity, Borrower, Occupant, Party, Plan, Scene, TURN},
};

/// How long a collector may stay where other guests can't; enough for some gigabytes over a home connection.
const COLLECTOR_GRACE: Span = Span::secs(1800);

impl Queue {
    /// Describes an offer, optionally with a further standby order.
    pub(crate) fn scene(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        now: Time,
        flavour: FlavourId,
        further: Option<&StandbyOrder>,
    ) -> Scene {
        let guests = allocations
            .parts_of(&flavour)
            .filter_map(|it| self.occupant(offers, allocations, terms, now, it))
            .collect();
        let mut scene = Scene { now, guests, ..Scene::default() };
        for &StandbyOrder { id, part, borrower, .. } in self.of(flavour).chain(further) {
            match borrower {
                None => scene.owners.push((id, part)),
                Some(domain) if terms.closed().is_none() => {
                    scene.borrower = Some(Borrower { id, party: Party::Domain(domain), part })
                }
                Some(_) => {}
            }
        }
        if let Some(offered) = offers.unpaused(allocations, &flavour) {
            scene.base = offered.base;
            scene.room = allocations.without_guests(&offered);
            scene.withheld = terms.withheld(offers, allocations, &offered);
            scene.reclaimed = terms.reclaimed(offers, &flavour);
        }
        if Mutation::NoticePerRepeat.is_active() {
            let leaving = allocations.parts_of(&flavour).filter(|it| it.notice().is_some());
            scene.room = leaving.fold(scene.room, |room, it| room.saturating_sub(&it.resources));
        }
        scene
    }

    fn occupant(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        now: Time,
        allocation: &Allocation,
    ) -> Option<Occupant> {
        let id = allocation.id;
        let guest = allocation.guest.filter(|it| it.leaving.is_none() && allocation.status != Status::Released)?;
        let activity = match self.yielding.get(&id) {
            _ if guest.is_collector && now.since(guest.since) < COLLECTOR_GRACE => Activity::Collecting,
            Some(true) => Activity::BetweenTasks,
            _ if allocation.is_slot => Activity::Task,
            _ => Activity::Continuous,
        };
        let must_leave = if activity == Activity::Collecting {
            None
        } else if terms.lending().pause.is_some() {
            Some(NoticeCause::Pause)
        } else if terms.last_call(guest.notice).is_some_and(|at| at <= now) {
            Some(NoticeCause::Hours)
        } else if guest.is_collector && is_storage_only(&allocation.resources) {
            Some(NoticeCause::Owner)
        } else {
            allocation.devices.iter().any(|gpu| terms.is_used_outside(offers, gpu)).then_some(NoticeCause::OutsideUse)
        };
        let part = allocations.reclaimable(allocation);
        Some(Occupant { id, party: Party::Domain(guest.domain), part, since: guest.since, activity, must_leave })
    }

    /// Notes whether capacity is idle for the sake of the borrower's order of a flavour.
    pub(crate) fn note_idle(&mut self, now: Time, flavour: FlavourId, plan: &Plan) {
        let is_idle = plan.is_turn_settled || self.has_idle_slot(plan);
        for order in self.orders.iter_mut().filter(|it| it.flavour == flavour && it.borrower.is_some()) {
            order.idle_since = is_idle.then_some(order.idle_since.unwrap_or(now));
        }
    }

    pub(super) fn has_idle_slot(&self, plan: &Plan) -> bool {
        plan.yielding.iter().any(|id| self.yielding.get(id) == Some(&true))
    }

    /// Tells the slots that begin to yield, and those that may go on.
    pub(crate) fn set_yielding(
        &mut self,
        cx: &mut Context<'_>,
        allocations: &Allocations,
        yielding: &BTreeSet<AllocationId>,
    ) {
        let before = std::mem::take(&mut self.yielding);
        let staying = allocations.present().filter(|it| it.notice().is_none());
        for allocation in staying.map(|it| it.id).collect::<Vec<_>>() {
            let on = yielding.contains(&allocation);
            if on {
                self.yielding.insert(allocation, before.get(&allocation) == Some(&true));
            }
            if on != before.contains_key(&allocation) {
                cx.emit(Effect::Vfabric(ToVfabric::Yield { allocation, on }));
            }
        }
    }

    pub(crate) fn note_yielded(&mut self, id: AllocationId) {
        self.yielding.entry(id).and_modify(|is_idle| *is_idle = true);
    }

    /// Tells a new worker that its slot yields, if it does.
    pub(crate) fn repeat_yield(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if let Some(is_idle) = self.yielding.get_mut(&id) {
            *is_idle = false;
            cx.emit(Effect::Vfabric(ToVfabric::Yield { allocation: id, on: true }));
        }
    }

    pub(crate) fn next_review(&self, allocations: &Allocations, terms: &Terms, now: Time) -> Option<Time> {
        let has_borrower = self.orders().any(|it| it.borrower.is_some());
        let of_guests = allocations.present_guests().flat_map(|(_, guest)| {
            [
                terms.last_call(guest.notice),
                has_borrower.then_some(guest.since + TURN),
                guest.is_collector.then_some(guest.since + COLLECTOR_GRACE),
            ]
        });
        let notices = allocations.present().filter_map(|it| Some(it.notice()?.deadline));
        of_guests
            .chain(terms.deadlines())
            .flatten()
            .chain(self.orders().filter_map(StandbyOrder::lapses))
            .chain(self.taken.values().map(|taken| taken.until))
            .chain(self.turns.iter().map(Turn::lapses))
            .chain(notices)
            .filter(|at| *at > now)
            .min()
    }
}
