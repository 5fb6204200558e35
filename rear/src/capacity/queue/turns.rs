//! Turns between *colleagues*: the users of one domain, whether that domain owns this machine or borrows it.
//!
//! If no other domain makes room for a standby order, the order can get the slots of a colleague who holds more. At
//! each offer, one such order per domain is next in line. An order never gets slots that its own node holds, because
//! that node's own queue settles the turns between its workloads.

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
    /// The most that the buyer's domain can hold here. Only set if the order waits for quota.
    limit: Option<Resources>,
    /// Whether the order will have its room once the slots with a notice have left.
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

    /// Returns whether other orders of a domain would take the quota that this turn waits for.
    fn needs_quota_of(&self, borrower: Option<DomainKey>) -> bool {
        self.limit.is_some() && self.order.borrower == borrower
    }

    /// Returns whether this turn's room is kept from a borrower, or from owners if `borrower` is `None`.
    fn is_ahead_of(&self, borrower: Option<DomainKey>) -> bool {
        // An owner's turn goes before everybody. A borrower's turn goes before the rest of its domain and, once it is
        // settled, before other borrowers too.
        let is_of_owner = self.order.borrower.is_none();
        let is_of_same_domain = self.order.borrower == borrower;
        is_of_owner || is_of_same_domain || (self.is_settled && borrower.is_some())
    }

    /// Returns whether two turns compete for the single place in line that an offer has for each domain.
    fn is_rival_of(&self, other: &Self) -> bool {
        self.order.flavour == other.order.flavour && self.order.borrower == other.order.borrower
    }
}

impl Queue {
    /// Returns the standby orders that wait for colleagues.
    pub(crate) fn turns(&self) -> impl Iterator<Item = &StandbyOrder> {
        self.turns.iter().map(|turn| &turn.order)
    }

    /// Returns the room that a buyer must leave to orders that wait for colleagues. `id` is the buyer's own standby
    /// order.
    pub(super) fn kept_for_turns(&self, offered: &Flavour, borrower: Option<DomainKey>, id: Option<Key>) -> Resources {
        // A buyer for which guests are making room doesn't wait behind any turn.
        if self.of(offered.id).any(|order| Some(order.id) == id) {
            return Resources::default();
        }

        let mut kept = Resources::default();
        for turn in &self.turns {
            let is_other_order = turn.order.flavour == offered.id && Some(turn.order.id) != id;
            if is_other_order && turn.is_ahead_of(borrower) {
                // Any sale to the same domain would use up the quota that the turn waits for, so the whole offer is
                // kept.
                let part = if turn.needs_quota_of(borrower) { offered.base } else { turn.order.part };
                kept = kept.saturating_add(&part);
            }
        }
        kept
    }

    /// Returns whether a new standby order would claim room or quota that colleagues free for another order.
    pub(super) fn would_spoil_turn(&self, order: &StandbyOrder) -> bool {
        self.turns
            .iter()
            .filter(|turn| turn.order.flavour == order.flavour && turn.order.id != order.id)
            .any(|turn| turn.needs_quota_of(order.borrower) || (turn.is_settled && turn.is_ahead_of(order.borrower)))
    }

    /// Renews a turn, and returns the pause until the buyer should repeat it; `None` if the turn isn't known.
    pub(crate) fn repeat_turn(&mut self, now: Time, turn: &Turn) -> Option<Span> {
        let StandbyOrder { id, flavour, borrower, part, .. } = turn.order;
        let known = self.turns.iter_mut().find(|Turn { order, .. }| {
            order.id == id && order.flavour == flavour && order.borrower == borrower && order.part == part
        })?;
        known.limit = turn.limit;
        Some(known.order.repeat(now))
    }

    /// Puts a new turn next in line, in place of its rival. Returns `false` if the turn doesn't get that place.
    pub(crate) fn add_turn(
        &mut self,
        offers: &Offers,
        allocations: &Allocations,
        terms: &Terms,
        now: Time,
        turn: Turn,
    ) -> bool {
        let scene = self.turn_scene(offers, allocations, terms, now, &turn);
        let party = turn.party();

        // The rival keeps its place if slots are already leaving for it, or if it ranks no worse.
        let mut rivals = self.turns.iter().filter(|other| other.is_rival_of(&turn));
        let is_behind =
            rivals.any(|rival| rival.is_settled || self.rank(&scene, rival.party()) <= self.rank(&scene, party));
        if is_behind || self.is_barred(party, now) || self.turns.len() >= MAX_ENTRIES {
            return false;
        }

        // Only a colleague who holds more than the waiting user gives up a slot.
        let has_donor = scene.guests.iter().any(|occupant| {
            occupant.activity != Activity::Continuous && scene.share_of(occupant.party) > scene.share_of(party)
        });
        if !has_donor || !scene.plan().refused.is_empty() {
            return false;
        }

        self.turns.retain(|other| !other.is_rival_of(&turn));
        self.turns.push(turn);
        true
    }

    /// Returns the plan for an order that waits for colleagues; `None` if the order has lapsed, or if no room can be
    /// made for it any more.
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
            self.note_turn(turn.party(), order.barred_until(lapses));
            return None;
        }

        let plan = self.turn_scene(offers, allocations, terms, now, &turn).plan();
        if !plan.refused.is_empty() {
            return None;
        }

        // A slot of this node's own job gets no deadline and first finishes its task, so its room isn't certain yet.
        let awaits_task = plan.notices.iter().any(|(id, _)| allocations.get(id).is_some_and(Allocation::is_local));
        let is_settled = plan.is_turn_settled && !awaits_task;
        let is_idle = is_settled || self.has_idle_slot(&plan);
        self.turns[index].is_settled = is_settled;
        self.turns[index].order.note_idle(now, is_idle);
        Some(plan)
    }

    /// Removes the turns for whose orders `is_over` holds, and returns their flavours.
    pub(crate) fn remove_turns(&mut self, is_over: impl Fn(&StandbyOrder) -> bool) -> Vec<FlavourId> {
        self.turns.extract_if(.., |turn| is_over(&turn.order)).map(|turn| turn.order.flavour).collect()
    }

    /// Describes one domain's part of an offer, with its users in the role of borrowers.
    fn turn_scene(&self, offers: &Offers, allocations: &Allocations, terms: &Terms, now: Time, turn: &Turn) -> Scene {
        let StandbyOrder { id, flavour, part, borrower, .. } = turn.order;
        let guests = colleagues(allocations, &turn.order)
            .filter_map(|allocation| self.colleague(allocations, allocation, turn.holder))
            .collect();
        let mut scene =
            Scene { now, guests, borrower: Some(Borrower { id, party: turn.party(), part }), ..Scene::default() };
        let Some(mut offered) = offers.unpaused(allocations, &flavour) else { return scene };

        // The scene's room is what would be free without the colleagues. An owner can count the guests' capacity too,
        // because it preempts guests for whatever its colleagues don't free.
        let preemptible =
            allocations.parts_of(&flavour).filter(|allocation| borrower.is_none() && allocation.guest.is_some());
        let could_leave = colleagues(allocations, &turn.order).chain(preemptible);
        let held = sum(could_leave.map(|allocation| allocations.reclaimable(allocation)));
        offered.available = offered.available.saturating_add(&held).min(&offered.base);

        // A new order would take the place of its rival, along with the room that is kept for the rival.
        let next_in_line = self.turns.iter().find(|other| other.is_rival_of(turn)).map(|rival| rival.order.id);
        let room = self.room_for(offers, allocations, terms, &offered, borrower, next_in_line);
        scene.base = offered.base;
        scene.room = room.min(&turn.limit.unwrap_or(offered.base));
        scene
    }

    /// Describes a colleague's allocation for the planner; `None` if the allocation is leaving already.
    fn colleague(&self, allocations: &Allocations, allocation: &Allocation, waiting: Holder) -> Option<Occupant> {
        let id = allocation.id;
        let Tenure { holder, since, .. } = allocation.tenure?;
        if allocation.notice().is_some() || allocation.status == Status::Released {
            return None;
        }

        let is_collector = allocation.guest.is_some_and(|guest| guest.is_collector);
        let activity = if !allocation.is_slot || is_collector || holder.node == waiting.node {
            Activity::Continuous
        } else if allocation.is_local() || self.has_yielded(&id) {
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
        .filter(|part| part.tenure.is_some() && part.guest.map(|guest| guest.domain) == order.borrower)
}

/// Returns the most that an order's domain can hold here, given the `excess` by which the order exceeds the quota.
/// Unlike the excess, this limit stays true while slots leave.
fn limit_for(allocations: &Allocations, order: &StandbyOrder, excess: &Resources) -> Resources {
    let held = sum(colleagues(allocations, order).map(|slot| allocations.reclaimable(slot)));
    let mut limit = held.saturating_add(&order.part).saturating_sub(excess);
    for resource in Resource::ALL {
        if excess.of(resource).is_zero() {
            *limit.of_mut(resource) = Quota::UNLIMITED;
        }
    }
    limit
}
