//! Describes the guests of each offer to the planner in `preemption.rs`, and makes slots yield as it has planned.
//!
//! A slot that *yields* finishes its current task and starts no other, so that it can be handed over without losing
//! work.

use std::collections::BTreeSet;

use kernel::{AllocationId, FlavourId, Span, Time, planted::Bug};
use manager_messages::{ToVfabric, is_storage_only};
use rear_proto::lending::NoticeCause;

use super::{Queue, StandbyOrder, Turn};
use crate::{
    allocation::{Allocation, Status},
    capacity::{allocations::Allocations, offers::Offers, terms::Terms},
    messages::{Context, Effect},
    preemption::{Activity, Borrower, Occupant, Party, Plan, Scene, TURN},
};

/// How long a collector may stay where other guests can't. This is enough to send some gigabytes over a home
/// connection.
const COLLECTOR_GRACE: Span = Span::secs(1800);

impl Queue {
    /// Describes an offer for the planner. `further` is a standby order that isn't queued, but should be planned for
    /// too.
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
            .filter_map(|part| self.occupant(offers, allocations, terms, now, part))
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
        if Bug::NoticePerRepeat.is_active() {
            for leaving in allocations.parts_of(&flavour).filter(|part| part.notice().is_some()) {
                scene.room = scene.room.saturating_sub(&leaving.resources);
            }
        }
        scene
    }

    /// Describes an allocation for the planner; `None` if the allocation is no guest, or is leaving already.
    fn occupant(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        now: Time,
        allocation: &Allocation,
    ) -> Option<Occupant> {
        let id = allocation.id;
        let guest = allocation.guest?;
        if guest.leaving.is_some() || allocation.status == Status::Released {
            return None;
        }

        let activity = if guest.is_collector && now.since(guest.since) < COLLECTOR_GRACE {
            Activity::Collecting
        } else if self.has_yielded(&id) {
            Activity::BetweenTasks
        } else if allocation.is_slot {
            Activity::Task
        } else {
            Activity::Continuous
        };

        let must_leave = if activity == Activity::Collecting {
            None
        } else if terms.lending().pause.is_some() {
            Some(NoticeCause::Pause)
        } else if terms.last_call(guest.notice).is_some_and(|at| at <= now) {
            Some(NoticeCause::Hours)
        } else if guest.is_collector && is_storage_only(&allocation.resources) {
            // This collector runs on top of the offer, at the owner's expense, and its grace is over.
            Some(NoticeCause::Owner)
        } else if allocation.devices.iter().any(|gpu| terms.is_used_outside(offers, gpu)) {
            Some(NoticeCause::OutsideUse)
        } else {
            None
        };

        let part = allocations.reclaimable(allocation);
        Some(Occupant { id, party: Party::Domain(guest.domain), part, since: guest.since, activity, must_leave })
    }

    /// Notes whether a flavour's plan keeps capacity idle for the sake of the borrower that is next in line.
    pub(crate) fn note_idle(&mut self, now: Time, flavour: FlavourId, plan: &Plan) {
        let is_idle = plan.is_turn_settled || self.has_idle_slot(plan);
        for order in &mut self.orders {
            if order.flavour == flavour && order.borrower.is_some() {
                order.note_idle(now, is_idle);
            }
        }
    }

    /// Returns whether any of the slots that yield under a plan has finished its last task.
    pub(super) fn has_idle_slot(&self, plan: &Plan) -> bool {
        plan.yielding.iter().any(|id| self.has_yielded(id))
    }

    /// Returns whether a slot yields, and has finished its last task.
    pub(super) fn has_yielded(&self, id: &AllocationId) -> bool {
        self.yielding.get(id) == Some(&true)
    }

    /// Replaces the set of slots that yield. Tells the slots that begin to yield, and the slots that may start tasks
    /// again.
    pub(crate) fn set_yielding(
        &mut self,
        cx: &mut Context<'_>,
        allocations: &Allocations,
        yielding: &BTreeSet<AllocationId>,
    ) {
        let before = std::mem::take(&mut self.yielding);
        // A slot with a notice is leaving, and must not be told that it may go on.
        for allocation in allocations.present().filter(|allocation| allocation.notice().is_none()) {
            let id = allocation.id;
            let yields = yielding.contains(&id);
            if yields {
                let is_idle = before.get(&id) == Some(&true);
                self.yielding.insert(id, is_idle);
            }
            if yields != before.contains_key(&id) {
                cx.emit(Effect::Vfabric(ToVfabric::Yield { allocation: id, on: yields }));
            }
        }
    }

    /// Notes that a yielding slot has finished its last task.
    pub(crate) fn note_yielded(&mut self, id: AllocationId) {
        if let Some(is_idle) = self.yielding.get_mut(&id) {
            *is_idle = true;
        }
    }

    /// Tells a new worker that its slot yields, if it does.
    pub(crate) fn repeat_yield(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if let Some(is_idle) = self.yielding.get_mut(&id) {
            *is_idle = false;
            cx.emit(Effect::Vfabric(ToVfabric::Yield { allocation: id, on: true }));
        }
    }

    /// Returns the next time at which the clock alone may change a plan.
    pub(crate) fn next_review(&self, allocations: &Allocations, terms: &Terms, now: Time) -> Option<Time> {
        let mut times: Vec<Time> = terms.deadlines().into_iter().flatten().collect();

        let has_borrower = self.orders().any(|order| order.borrower.is_some());
        for (_, guest) in allocations.present_guests() {
            if let Some(last_call) = terms.last_call(guest.notice) {
                times.push(last_call);
            }
            if has_borrower {
                times.push(guest.since + TURN);
            }
            if guest.is_collector {
                times.push(guest.since + COLLECTOR_GRACE);
            }
        }

        times.extend(self.orders().filter_map(StandbyOrder::lapses));
        times.extend(self.taken.values().map(|taken| taken.until));
        times.extend(self.turns.iter().map(Turn::lapses));
        times.extend(allocations.present().filter_map(Allocation::notice).map(|notice| notice.deadline));
        times.into_iter().filter(|at| *at > now).min()
    }
}
