//! Turns between *colleagues*: the users of one domain, whether it owns this machine or borrows it.
//!
//! A standby order for which no other domain makes room can get the slots of a colleague who holds more. At each offer, one such
//! order per domain is next in line. It never gets slots of its own node, whose queue settles those turns.

use kernel::{AllocationId, DomainKey, FlavourId, Key, Resource, Resources, Span, Time};
use manager_messages::{Holder, SearchOptions};
use rear_proto::{Flavour, lending::STANDBY_TIMEOUT, operator::Quota};

use super::{
    Capacity,
    standby::{LONGEST_WAIT, MAX_ENTRIES, StandbyOrder},
};
use crate::{
    allocation::{Allocation, Status, Tenure},
    messages::Context,
    preemption::{Activity, Borrower, Occupant, Party, Plan, Scene, sum},
};

/// A standby order that waits for colleagues.
#[derive(Debug, Clone, Copy)]
pub(super) struct Turn {
    order: StandbyOrder,
    holder: Holder,
    /// The most that its domain can hold here, if the quota is what the order waits for.
    limit: Option<Resources>,
    /// Whether it has its room once the slots with a notice have left.
    is_settled: bool,
}

kernel::rebase!(Turn: order);

impl Turn {
    fn lapses(&self) -> Time {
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

impl Capacity {
    /// Returns the standby orders that wait for colleagues.
    pub(crate) fn turns(&self) -> impl Iterator<Item = &StandbyOrder> {
        self.turns.iter().map(|it| &it.order)
    }

    pub(super) fn turn_deadlines(&self) -> impl Iterator<Item = Time> {
        self.turns.iter().map(Turn::lapses)
    }

    /// Notes that a user has got capacity; returns `None` if the offer has no turns.
    pub(super) fn begin_tenure(&mut self, now: Time, flavour: FlavourId, holder: Holder) -> Option<Tenure> {
        self.unpaused(&flavour).filter(|it| self.can_reclaim(it))?;
        self.standbys.note_turn(Party::User(holder.user), now);
        Some(Tenure { holder, since: now, leaving: None })
    }

    /// Lets an allocation of this node's own intents take part in turns.
    pub(crate) fn note_local_holder(&mut self, cx: &mut Context<'_>, id: AllocationId, options: SearchOptions) {
        let Some(flavour) = self.allocation(&id).filter(|it| it.tenure.is_none()).and_then(|it| it.role.flavour())
        else {
            return;
        };
        let Some(tenure) = self.begin_tenure(cx.now, flavour, Holder::new(self.me, options.user)) else { return };
        self.update(cx, &id, |it| {
            it.tenure = Some(tenure);
            it.is_slot = options.is_slot;
        });
        if options.is_slot {
            self.changed(cx, flavour);
        }
    }

    /// Returns the capacity that could change hands between colleagues.
    pub(super) fn slots_of(&self, flavour: FlavourId) -> Resources {
        sum(self.parts_of(&flavour).filter(|it| it.is_slot && it.tenure.is_some()).map(|it| it.resources))
    }

    /// Returns the room that a buyer, whose own standby order may be `id`, must leave to others who wait for colleagues.
    pub(super) fn kept_for_turns(&self, offered: &Flavour, borrower: Option<DomainKey>, id: Option<Key>) -> Resources {
        if self.standbys.of(offered.id).any(|it| Some(it.id) == id) {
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

    /// Accepts or renews an order that waits for colleagues, and returns when to repeat it; `None` if it isn't next in line.
    pub(crate) fn await_turn(
        &mut self,
        cx: &mut Context<'_>,
        order: StandbyOrder,
        holder: Holder,
        excess: Option<&Resources>,
    ) -> Option<Span> {
        let turn = Turn { order, holder, limit: excess.map(|it| self.limit_for(&order, it)), is_settled: false };
        let is_rival = |it: &StandbyOrder| it.flavour == order.flavour && it.borrower == order.borrower;
        self.guests.is_stale = true;
        let is_same = |it: &StandbyOrder| is_rival(it) && it.id == order.id;
        self.remove_standbys(cx, is_same);
        if let Some(known) = self.turns.iter_mut().find(|it| is_same(&it.order) && it.order.part == order.part) {
            known.order.repeated = cx.now;
            known.limit = turn.limit;
            return Some(known.order.retry_pause());
        }
        self.remove_turns(cx, is_same);
        let scene = self.turn_scene(cx.now, &turn);
        let served = |it: &Turn| self.standbys.served.get(&it.party()).copied();
        let rank = |it: &Turn| (scene.share_of(it.party()), served(it));
        let is_behind = self.turns.iter().any(|it| is_rival(&it.order) && (it.is_settled || rank(it) <= rank(&turn)));
        let is_barred = served(&turn) > Some(cx.now) || self.turns.len() >= MAX_ENTRIES;
        let has_donor = scene
            .guests
            .iter()
            .any(|it| it.activity != Activity::Continuous && scene.share_of(it.party) > scene.share_of(turn.party()));
        if is_behind || is_barred || !has_donor || !scene.plan().refused.is_empty() {
            return None;
        }
        self.turns.retain(|it| !is_rival(&it.order));
        self.turns.push(turn);
        self.changed(cx, order.flavour);
        Some(order.retry_pause())
    }

    /// Drops the orders that have lapsed or become hopeless, and returns the plans for the others.
    pub(super) fn review_turns(&mut self, cx: &mut Context<'_>) -> Vec<Plan> {
        let mut plans = Vec::new();
        for turn in self.turns.clone() {
            let plan = self.turn_scene(cx.now, &turn).plan();
            let lapses = turn.lapses();
            if lapses <= cx.now {
                self.standbys.note_turn(turn.party(), lapses + lapses.since(turn.order.idle_since.unwrap_or(lapses)));
            }
            if lapses <= cx.now || !plan.refused.is_empty() {
                self.remove_turns(cx, |it| *it == turn.order);
                continue;
            }
            let awaits_task = plan.notices.iter().any(|(id, _)| self.allocation(id).is_some_and(Allocation::is_local));
            let is_settled = plan.is_turn_settled && !awaits_task;
            let is_idle = is_settled || plan.yielding.iter().any(|id| self.guests.yielding.get(id) == Some(&true));
            if let Some(known) = self.turns.iter_mut().find(|it| it.order == turn.order) {
                known.is_settled = is_settled;
                known.order.idle_since = is_idle.then_some(turn.order.idle_since.unwrap_or(cx.now));
            }
            plans.push(plan);
        }
        plans
    }

    pub(super) fn remove_turns(&mut self, cx: &mut Context<'_>, is_over: impl Fn(&StandbyOrder) -> bool) {
        for turn in self.turns.extract_if(.., |it| is_over(&it.order)).collect::<Vec<_>>() {
            self.changed(cx, turn.order.flavour);
        }
    }

    /// Returns the allocations of an order's domain, including those that are ending.
    fn colleagues<'a>(&'a self, order: &'a StandbyOrder) -> impl Iterator<Item = &'a Allocation> {
        self.parts_of(&order.flavour)
            .filter(|it| it.tenure.is_some() && it.guest.map(|guest| guest.domain) == order.borrower)
    }

    /// Turns an order's excess into a limit, which stays true while slots leave.
    fn limit_for(&self, order: &StandbyOrder, excess: &Resources) -> Resources {
        let mut limit = sum(self.colleagues(order).map(|it| self.reclaimable(it)))
            .saturating_add(&order.part)
            .saturating_sub(excess);
        for resource in Resource::ALL.into_iter().filter(|it| excess.of(*it).is_zero()) {
            *limit.of_mut(resource) = Quota::UNLIMITED;
        }
        limit
    }

    /// Describes one domain's part of an offer, with its users in the role of borrowers.
    fn turn_scene(&self, now: Time, turn: &Turn) -> Scene {
        let StandbyOrder { id, flavour, part, borrower, .. } = turn.order;
        let guests = self.colleagues(&turn.order).filter_map(|it| self.colleague(it, turn.holder)).collect();
        let mut scene =
            Scene { now, guests, borrower: Some(Borrower { id, party: turn.party(), part }), ..Scene::default() };
        let Some(mut offered) = self.unpaused(&flavour) else { return scene };
        // An owner preempts guests for whatever its colleagues don't free.
        let preemptible = self.parts_of(&flavour).filter(|it| borrower.is_none() && it.guest.is_some());
        let held = sum(self.colleagues(&turn.order).chain(preemptible).map(|it| self.reclaimable(it)));
        offered.available = offered.available.saturating_add(&held).min(&offered.base);
        // A new order would take the place of its rival, along with the room that is kept for it.
        let next = self.turns().find(|it| it.flavour == flavour && it.borrower == borrower).map(|it| it.id);
        scene.base = offered.base;
        scene.room = self.room_for(&offered, borrower, next).min(&turn.limit.unwrap_or(offered.base));
        scene
    }

    fn colleague(&self, allocation: &Allocation, waiting: Holder) -> Option<Occupant> {
        let id = allocation.id;
        let Tenure { holder, since, .. } =
            allocation.tenure.filter(|_| allocation.notice().is_none() && allocation.status != Status::Released)?;
        let is_collector = allocation.guest.is_some_and(|it| it.is_collector);
        let activity = if !allocation.is_slot || is_collector || holder.node == waiting.node {
            Activity::Continuous
        } else if allocation.is_local() || self.guests.yielding.get(&id) == Some(&true) {
            // A local slot gets no deadline, because this node's orchestrator closes it after its task.
            Activity::BetweenTasks
        } else {
            Activity::Task
        };
        Some(Occupant {
            id,
            party: Party::User(holder.user),
            part: self.reclaimable(allocation),
            since,
            activity,
            must_leave: None,
        })
    }
}
