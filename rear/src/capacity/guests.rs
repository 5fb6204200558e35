//! Reviews the guests after every change, and whenever the clock alone changes something: describes each offer to
//! `preemption.rs`, and stores the notices of its plan. A notice is never withdrawn.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, ClockCorrection, FlavourId, Rebase as _, Span, Time, planted::Mutation};
use manager_messages::{Notice, OutsideUse, ToVfabric, is_storage_only};
use rear_proto::{
    Refusal, Row, Table,
    lending::{Closed, NoticeCause},
};

use super::{Capacity, standby::StandbyOrder};
use crate::{
    allocation::{Allocation, Guest, Status},
    lending::{LENDING_KEY, Lending, LendingChange},
    messages::{Context, Effect},
    outside::{OutsideHistory, OutsideNeed},
    preemption::{Activity, Borrower, Occupant, Party, Scene, TURN},
};

/// How long a collector may stay where other guests can't; enough for some gigabytes over a home connection.
const COLLECTOR_GRACE: Span = Span::secs(1800);
/// The least time in which a slot hands over at the end of its turn. No owner is waiting then.
const TURN_GRACE: Span = Span::secs(5);
/// The time in which a member's idle slot sends its last results; the same as a guest gets by default.
const MEMBER_GRACE: Span = Span::secs(120);

/// What decides about guests, apart from allocations and standby orders.
#[derive(Debug, Default)]
pub(crate) struct Guests {
    pub(crate) lending: Lending,
    /// As of the last review, like `hours_end` and `outside`.
    pub(crate) closed: Option<Closed>,
    hours_end: Option<Time>,
    pub(super) outside: OutsideNeed,
    history: OutsideHistory,
    /// The slots that start no further task, and whether each has finished its last one.
    pub(crate) yielding: BTreeMap<AllocationId, bool>,
    /// Whether anything has changed since the last review.
    pub(super) is_stale: bool,
    /// When the next review is due without a change.
    pub(crate) due: Option<Time>,
}

impl Guests {
    pub(super) fn new(lending: Lending) -> Self {
        Self { lending, ..Self::default() }
    }

    pub(crate) fn need_review(&self, now: Time) -> bool {
        self.is_stale || self.due.is_some_and(|at| at <= now)
    }

    pub(crate) fn change(&mut self, cx: &mut Context<'_>, change: LendingChange) -> Result<(), Refusal> {
        self.lending.apply(cx.now, change)?;
        self.store(cx);
        Ok(())
    }

    pub(crate) fn note_outside_use(&mut self, now: Time, report: OutsideUse) {
        self.history.record(now, report);
        self.is_stale = true;
    }

    pub(crate) fn note_yielded(&mut self, id: AllocationId) {
        self.yielding.entry(id).and_modify(|is_idle| *is_idle = true);
        self.is_stale = true;
    }

    pub(super) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        if set.rebase_changes(&mut self.lending) {
            self.store(cx);
        }
        self.history.rebase(set);
        self.is_stale = true;
    }

    fn store(&mut self, cx: &mut Context<'_>) {
        cx.emit(Effect::Keep(Row::put(Table::Starts, LENDING_KEY, &self.lending)));
        self.is_stale = true;
    }

    /// Brings everything that depends on the clock up to date; returns whether that changes the offers.
    pub(crate) fn refresh(&mut self, cx: &mut Context<'_>) -> bool {
        if self.lending.pause_ends().is_some_and(|at| at <= cx.now) {
            self.lending.pause = None;
            self.store(cx);
        }
        self.history.expire(cx.now);
        let closed = self.lending.closed(cx.now);
        let outside = self.history.need();
        let has_changed = closed != self.closed || outside != self.outside;
        self.closed = closed;
        self.outside = outside;
        self.hours_end = self.lending.hours_end(cx.now);
        has_changed
    }

    /// Returns when a notice must begin, so that it ends with the lending hours.
    fn last_call(&self, notice: Span) -> Option<Time> {
        self.hours_end.map(|end| Time(end.0.saturating_sub(notice.0)))
    }
}

impl Capacity {
    /// Returns the allocations whose contracts have a notice, and have not ended.
    pub(crate) fn present_guests(&self) -> impl Iterator<Item = (&Allocation, Guest)> {
        self.present().filter_map(|it| Some((it, it.guest?)))
    }

    /// Returns the allocations of this node's capacity that have not ended.
    pub(crate) fn present(&self) -> impl Iterator<Item = &Allocation> {
        self.parts.iter().filter_map(|(_, id)| self.allocations.get(id)).filter(|it| it.status != Status::Released)
    }

    pub(crate) fn note_stateless(&mut self, cx: &mut Context<'_>, id: AllocationId, on: bool) {
        self.update(cx, &id, |it| it.is_stateless = on);
        if let Some(flavour) = self.allocations.get(&id).and_then(|it| it.role.flavour()) {
            self.changed(cx, flavour);
        }
    }

    /// Notes that a worker for tasks has started. It doesn't know what an earlier one was told.
    pub(crate) fn note_slot(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        let shows = |it: &&Allocation| {
            !it.is_slot && (it.tenure.is_some() || it.guest.is_some() && !it.resources.storage.is_zero())
        };
        let flavour = self.allocations.get(&id).filter(shows).and_then(|it| it.role.flavour());
        self.update(cx, &id, |it| it.is_slot = !it.is_local());
        if let Some(flavour) = flavour {
            // The offer now shows the slot, and a guest's storage as preemptible.
            self.changed(cx, flavour);
        }
        if let Some(is_idle) = self.guests.yielding.get_mut(&id) {
            *is_idle = false;
            cx.emit(Effect::Vfabric(ToVfabric::Yield { allocation: id, on: true }));
        }
    }

    /// Carries out the plan of each offer, and returns the allocations that must be told to leave.
    pub(crate) fn review(&mut self, cx: &mut Context<'_>) -> Vec<AllocationId> {
        if self.guests.refresh(cx) {
            self.announce_all(cx);
        }
        self.expire_standbys(cx);
        let is_closed = self.guests.closed.is_some();
        let collectors = self.present_guests().filter(|(_, guest)| guest.is_collector && is_closed);
        let mut yielding: BTreeSet<_> = collectors.map(|(it, _)| it.id).collect();
        let mut noticed = Vec::new();
        let lent = self.present_guests().filter_map(|(it, _)| it.role.flavour());
        for flavour in lent.chain(self.standbys().map(|it| it.flavour)).collect::<BTreeSet<_>>() {
            let plan = self.scene(cx.now, flavour, None).plan();
            let is_refused = |it: &StandbyOrder| plan.refused.contains(&it.id) || is_closed && it.borrower.is_some();
            self.remove_standbys(cx, |it| it.flavour == flavour && is_refused(it));
            let has_idle_slot = plan.yielding.iter().any(|id| self.guests.yielding.get(id) == Some(&true));
            self.standbys.note_idle(cx.now, flavour, plan.is_turn_settled || has_idle_slot);
            yielding.extend(plan.yielding);
            for (id, cause) in plan.notices {
                self.give_notice(cx, id, cause);
                noticed.push(id);
            }
        }
        for plan in self.review_turns(cx) {
            yielding.extend(plan.yielding);
            for (id, cause) in plan.notices {
                self.give_notice(cx, id, cause);
                noticed.push(id);
            }
        }
        self.set_yielding(cx, &yielding);
        self.guests.due = self.next_review(cx.now);
        self.guests.is_stale = false;
        noticed
    }

    /// Describes an offer, optionally with a further standby order.
    pub(super) fn scene(&self, now: Time, flavour: FlavourId, further: Option<&StandbyOrder>) -> Scene {
        let guests = self.parts_of(&flavour).filter_map(|it| self.occupant(now, it)).collect();
        let mut scene = Scene { now, guests, ..Scene::default() };
        for &StandbyOrder { id, part, borrower, .. } in self.standbys.of(flavour).chain(further) {
            match borrower {
                None => scene.owners.push((id, part)),
                Some(domain) if self.guests.closed.is_none() => {
                    scene.borrower = Some(Borrower { id, party: Party::Domain(domain), part })
                }
                Some(_) => {}
            }
        }
        if let Some(offered) = self.unpaused(&flavour) {
            scene.base = offered.base;
            scene.room = self.without_guests(&offered);
            scene.withheld = self.withheld(&offered);
            scene.reclaimed = self.reach(&flavour, &self.guests.outside.reclaimed);
        }
        if Mutation::NoticePerRepeat.is_active() {
            let leaving = self.parts_of(&flavour).filter(|it| it.notice().is_some());
            scene.room = leaving.fold(scene.room, |room, it| room.saturating_sub(&it.resources));
        }
        scene
    }

    fn occupant(&self, now: Time, allocation: &Allocation) -> Option<Occupant> {
        let id = allocation.id;
        let guest = allocation.guest.filter(|it| it.leaving.is_none() && allocation.status != Status::Released)?;
        let activity = match self.guests.yielding.get(&id) {
            _ if guest.is_collector && now.since(guest.since) < COLLECTOR_GRACE => Activity::Collecting,
            Some(true) => Activity::BetweenTasks,
            _ if allocation.is_slot => Activity::Task,
            _ => Activity::Continuous,
        };
        let must_leave = if activity == Activity::Collecting {
            None
        } else if self.guests.lending.pause.is_some() {
            Some(NoticeCause::Pause)
        } else if self.guests.last_call(guest.notice).is_some_and(|at| at <= now) {
            Some(NoticeCause::Hours)
        } else if guest.is_collector && is_storage_only(&allocation.resources) {
            Some(NoticeCause::Owner)
        } else {
            allocation.devices.iter().any(|gpu| self.is_used_outside(gpu)).then_some(NoticeCause::OutsideUse)
        };
        let part = self.reclaimable(allocation);
        Some(Occupant { id, party: Party::Domain(guest.domain), part, since: guest.since, activity, must_leave })
    }

    pub(crate) fn give_notice(&mut self, cx: &mut Context<'_>, id: AllocationId, cause: NoticeCause) {
        let given = cx.now;
        self.update(cx, &id, |it| {
            let is_member = it.guest.is_none() && !it.is_local();
            if let Some(tenure) = it.tenure.as_mut().filter(|_| is_member) {
                tenure.leaving = Some(Notice { given, deadline: given + MEMBER_GRACE, cause });
            }
            let Some(guest) = &mut it.guest else { return };
            let length = if Mutation::ShortNotice.is_active() { guest.notice.divided(2) } else { guest.notice };
            let least = if cause == NoticeCause::Turn { TURN_GRACE } else { Span::ZERO };
            guest.leaving = Some(Notice { given, deadline: given + length.max(least), cause });
        });
    }

    /// Tells the slots that begin to yield, and those that may go on.
    fn set_yielding(&mut self, cx: &mut Context<'_>, yielding: &BTreeSet<AllocationId>) {
        let before = std::mem::take(&mut self.guests.yielding);
        let staying = self.present().filter(|it| it.notice().is_none());
        for allocation in staying.map(|it| it.id).collect::<Vec<_>>() {
            let on = yielding.contains(&allocation);
            if on {
                self.guests.yielding.insert(allocation, before.get(&allocation) == Some(&true));
            }
            if on != before.contains_key(&allocation) {
                cx.emit(Effect::Vfabric(ToVfabric::Yield { allocation, on }));
            }
        }
    }

    fn next_review(&self, now: Time) -> Option<Time> {
        let Guests { lending, closed, history, .. } = &self.guests;
        let has_borrower = self.standbys().any(|it| it.borrower.is_some());
        let of_guests = self.present_guests().flat_map(|(_, guest)| {
            [
                self.guests.last_call(guest.notice),
                has_borrower.then_some(guest.since + TURN),
                guest.is_collector.then_some(guest.since + COLLECTOR_GRACE),
            ]
        });
        let closes = self.guests.last_call(lending.notice.unwrap_or_default());
        let of_machine = [closes, closed.and_then(|it| it.until), lending.pause_ends(), history.expires()];
        let notices = self.present().filter_map(|it| Some(it.notice()?.deadline));
        of_guests
            .chain(of_machine)
            .flatten()
            .chain(self.standbys.deadlines())
            .chain(self.turn_deadlines())
            .chain(notices)
            .filter(|at| *at > now)
            .min()
    }
}
