//! Turns between *colleagues*: the users of one domain, whether it owns this machine or borrows it.
//!
//! A standby order for which no other domain makes room can get the slots of a colleague who holds more. At each offer, one such
//! order per domain is next in line. It never gets slots of its own node, whose queue settles those turns.

use kernel::{DomainKey, FlavourId, Key, Resource, Resources, Span, Time};
use manager_messages::Holder;
use rear_proto::{Flavour, lending::STANDBY_TIMEOUT, operator::Quota};

use super::{LONGEST_WAIT, MAX_ENTRIES, Queue, StandbyOrder};
use crate::{
    allocation::{Allocation, Status, Tenure},
    capacity::{allocations::Allocations, offers::Offers, terms::Terms},
    preemption::{Activity, Borrower, Occupant, Party, Plan, Scene, sum},
};

/// A standby order that waits for colleagues.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Turn {
    order: StandbyOrder,
    holder: Holder,
    /// The most that its domain can hold here, if the quota is what the order waits for.
    limit: Option<Resources>,
    /// Whether it has its room once the slots with a notice have left.
    is_settled: bool,
}

kernel::rebase!(Turn: order);

impl Turn {
    /// `excess` is the amount by which the order exceeds its domain's quota.
    pub(crate) fn new(
        allocations: &Allocations,
        order: StandbyOrder,
        holder: Holder,
        excess: Option<&Resources>,
    ) -> Self {
        let limit = excess.map(|excess| limit_for(allocations, &order, excess));
        Self { order, holder, limit, is_settled: false }
    }

    pub(super) fn lapses(&self) -> Time {
        (self.order.since + LONGEST_WAIT).min(self.order.repeated + STANDBY_TIMEOUT)
    }

    const fn party(&self) -> Party {
        Party::User(self.holder.user)
    }

    /// Returns whether a domain's other orders would take the quota that this one waits for.
    fn needs_quota_of(&self, borrower: Option<DomainKey>) -> bool {
        self.limit.is_some() && self.order.borrower == borrower
    }

    /// Returns whether its room is kept from a borrower, or else from owners.
    fn is_ahead_of(&self, borrower: Option<DomainKey>) -> bool {
        self.order.borrower.is_none() || self.order.borrower == borrower || self.is_settled && borrower.is_some()
    }
}

impl Queue {
    /// Returns the standby orders that wait for colleagues.
    pub(crate) fn turns(&self) -> impl Iterator<Item = &StandbyOrder> {
        self.turns.iter().map(|it| &it.order)
    }

    /// Returns the room that a buyer, whose own standby order may be `id`, must leave to others who wait for colleagues.
    pub(super) fn kept_for_turns(&self, offered: &Flavour, borrower: Option<DomainKey>, id: Option<Key>) -> Resources {
        if self.of(offered.id).any(|it| Some(it.id) == id) {
            return Resources::default();
        }
        let others = self.turns.iter().filter(|it| it.order.flavour == offered.id && Some(it.order.id) != id);
        let kept = |it: &Turn| if it.needs_quota_of(borrower) { offered.base } else { it.order.part };
        sum(others.filter(|it| it.is_ahead_of(borrower)).map(kept))
    }

    /// Returns whether a new standby order would claim what colleagues have freed for another one.
    pub(super) fn would_spoil_turn(&self, order: &StandbyOrder) -> bool {
        let mut others = self.turns.iter().filter(|it| it.order.flavour == order.flavour && it.order.id != order.id);
        others.any(|it| it.needs_quota_of(order.borrower) || it.is_settled && it.is_ahead_of(order.borrower))
    }

    /// Renews a turn if it is known, and returns when to repeat it.
    pub(crate) fn repeat_turn(&mut self, now: Time, turn: &Turn) -> Option<Span> {
        let StandbyOrder { id, flavour, borrower, part, .. } = turn.order;
        let known = self.turns.iter_mut().find(|Turn { order, .. }| {
            order.id == id && order.flavour == flavour && order.borrower == borrower && order.part == part
        })?;
        known.limit = turn.limit;
        Some(known.order.repeat(now))
    }

    /// Puts a new turn next in line, if it deserves that; returns whether it does.
    pub(crate) fn add_turn(
        &mut self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        now: Time,
        turn: Turn,
    ) -> bool {
        let is_rival =
            |other: &StandbyOrder| other.flavour == turn.order.flavour && other.borrower == turn.order.borrower;
        let scene = self.turn_scene(offers, allocations, terms, now, &turn);
        let served = |it: &Turn| self.served.get(&it.party()).copied();
        let rank = |it: &Turn| (scene.share_of(it.party()), served(it));
        let is_behind = self.turns.iter().any(|it| is_rival(&it.order) && (it.is_settled || rank(it) <= rank(&turn)));
        let is_barred = served(&turn) > Some(now) || self.turns.len() >= MAX_ENTRIES;
        let has_donor = scene
            .guests
            .iter()
            .any(|it| it.activity != Activity::Continuous && scene.share_of(it.party) > scene.share_of(turn.party()));
        if is_behind || is_barred || !has_donor || !scene.plan().refused.is_empty() {
            return false;
        }
        self.turns.retain(|it| !is_rival(&it.order));
        self.turns.push(turn);
        true
    }

    /// Returns the plan for an order that waits for colleagues; `None` if it has lapsed or become hopeless.
    pub(crate) fn review_turn(
        &mut self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        now: Time,
        order: &StandbyOrder,
    ) -> Option<Plan> {
        let index = self.turns.iter().position(|turn| turn.order == *order)?;
        let turn = self.turns[index];
        let lapses = turn.lapses();
        if lapses <= now {
            self.note_turn(turn.party(), lapses + lapses.since(order.idle_since.unwrap_or(lapses)));
            return None;
        }
        let plan = self.turn_scene(offers, allocations, terms, now, &turn).plan();
        if !plan.refused.is_empty() {
            return None;
        }
        let awaits_task = plan.notices.iter().any(|(id, _)| allocations.get(id).is_some_and(Allocation::is_local));
        let is_settled = plan.is_turn_settled && !awaits_task;
        let is_idle = is_settled || self.has_idle_slot(&plan);
        self.turns[index].is_settled = is_settled;
        self.turns[index].order.idle_since = is_idle.then_some(order.idle_since.unwrap_or(now));
        Some(plan)
    }

    pub(crate) fn remove_turns(&mut self, is_over: impl Fn(&StandbyOrder) -> bool) -> Vec<FlavourId> {
        self.turns.extract_if(.., |turn| is_over(&turn.order)).map(|turn| turn.order.flavour).collect()
    }

    /// Describes one domain's part of an offer, with its users in the role of borrowers.
    fn turn_scene(&self, offers: &Offers, allocations: &Allocations, terms: &Terms, now: Time, turn: &Turn) -> Scene {
        let StandbyOrder { id, flavour, part, borrower, .. } = turn.order;
        let guests = colleagues(allocations, &turn.order)
            .filter_map(|it| self.colleague(allocations, it, turn.holder))
            .collect();
        let mut scene =
            Scene { now, guests, borrower: Some(Borrower { id, party: turn.party(), part }), ..Scene::default() };
        let Some(mut offered) = offers.unpaused(allocations, &flavour) else { return scene };
        // An owner preempts guests for whatever its colleagues don't free.
        let preemptible = allocations.parts_of(&flavour).filter(|it| borrower.is_none() && it.guest.is_some());
        let held = sum(colleagues(allocations, &turn.order).chain(preemptible).map(|it| allocations.reclaimable(it)));
        offered.available = offered.available.saturating_add(&held).min(&offered.base);
        // A new order would take the place of its rival, along with the room that is kept for it.
        let next = self.turns().find(|it| it.flavour == flavour && it.borrower == borrower).map(|it| it.id);
        scene.base = offered.base;
        scene.room = self
            .room_for(offers, allocations, terms, &offered, borrower, next)
            .min(&turn.limit.unwrap_or(offered.base));
        scene
    }

    fn colleague(&self, allocations: &Allocations, allocation: &Allocation, waiting: Holder) -> Option<Occupant> {
        let id = allocation.id;
        let Tenure { holder, since, .. } =
            allocation.tenure.filter(|_| allocation.notice().is_none() && allocation.status != Status::Released)?;
        let is_collector = allocation.guest.is_some_and(|it| it.is_collector);
        let activity = if !allocation.is_slot || is_collector || holder.node == waiting.node {
            Activity::Continuous
        } else if allocation.is_local() || self.yielding.get(&id) == Some(&true) {
            // A local slot gets no deadline, because this node's orchestrator closes it after its task.
            Activity::BetweenTasks
        } else {
            Activity::Task
        };
        Some(Occupant {
            id,
            party: Party::User(holder.user),
            part: allocations.reclaimable(allocation),
            since,
            activity,
            must_leave: None,
        })
    }
}

/// Returns the allocations of an order's domain, including those that are ending.
fn colleagues<'a>(allocations: &'a Allocations, order: &'a StandbyOrder) -> impl Iterator<Item = &'a Allocation> {
    allocations
        .parts_of(&order.flavour)
        .filter(|it| it.tenure.is_some() && it.guest.map(|guest| guest.domain) == order.borrower)
}

/// Turns an order's excess into a limit, which stays true while slots leave.
fn limit_for(allocations: &Allocations, order: &StandbyOrder, excess: &Resources) -> Resources {
    let mut limit = sum(colleagues(allocations, order).map(|slot| allocations.reclaimable(slot)))
        .saturating_add(&order.part)
        .saturating_sub(excess);
    for resource in Resource::ALL.into_iter().filter(|it| excess.of(*it).is_zero()) {
        *limit.of_mut(resource) = Quota::UNLIMITED;
    }
    limit
}
