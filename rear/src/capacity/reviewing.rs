//! Makes room for standby orders and for the machine's owner.
//!
//! A *review* plans which guests of each offer have to yield or leave, and gives them their notices. It runs after
//! every change, and whenever the clock alone changes something. A notice is never withdrawn.
//!
//! A standby order waits either for guests of other domains (`queue.rs`), or for *colleagues*, who are other users of
//! the buyer's domain (`queue/turns.rs`).

use std::collections::BTreeSet;

use kernel::{AllocationId, DomainKey, FlavourId, Key, Resources, Span, Time, planted::Bug};
use manager_messages::{Holder, Notice, OutsideUse, SearchOptions};
use rear_proto::{Refusal, lending::NoticeCause};

use super::{
    Capacity,
    queue::{StandbyOrder, Turn},
    taker::Taker,
};
use crate::{
    allocation::{Allocation, Tenure},
    lending::{Lending, LendingChange},
    messages::Context,
    preemption::{Party, Plan, sum},
};

/// The shortest time that a guest's slot gets to hand over at the end of its turn. This may exceed the notice in its
/// contract, because no owner is waiting for the room.
const TURN_GRACE: Span = Span::secs(5);
/// The time that an idle slot of a member of this domain gets to send its last results. It equals the default notice
/// of a guest.
const MEMBER_GRACE: Span = Span::secs(120);

impl Capacity {
    pub(crate) fn restore_lending(&mut self, lending: Lending) {
        self.terms.restore(lending);
    }

    pub(crate) fn change_lending(&mut self, cx: &mut Context<'_>, change: LendingChange) -> Result<(), Refusal> {
        let result = self.terms.change(cx, change);
        self.terms.refresh(cx);
        self.announce_all(cx);
        result
    }

    pub(crate) fn note_outside_use(&mut self, now: Time, report: OutsideUse) {
        self.terms.note_outside_use(now, report);
    }

    /// Returns the capacity of all offers that is not lent, because the owner's outside programs use it.
    pub(crate) fn all_withheld(&self) -> Resources {
        let flavours = self.offers.listed().filter_map(|(id, _)| self.offers.unpaused(&self.allocations, &id));
        sum(flavours.map(|offered| self.terms.used_outside(&self.offers, &self.allocations, &offered)))
    }

    /// Has guests, or else the buyer's colleagues, make room for another node's standby order. Returns the pause until
    /// the buyer should repeat the order; `None` if it is no standby order, or if nobody makes room.
    pub(super) fn queue_order(
        &mut self,
        cx: &mut Context<'_>,
        flavour: FlavourId,
        part: Resources,
        taker: Taker<'_>,
    ) -> Option<Span> {
        let Taker::Remote { standby: Some(id), is_probe: false, holder, excess, .. } = taker else { return None };
        let order = StandbyOrder::new(cx.now, id, flavour, part, taker.borrower());

        // If the order exceeds its domain's quota, it wouldn't help if guests of other domains left.
        if excess.is_none()
            && let Some(pause) = self.stand_by(cx, order)
        {
            return Some(pause);
        }
        self.await_turn(cx, order, holder?, excess)
    }

    /// Accepts or renews a standby order, and returns the pause until its repeat; `None` if no room can be made for it.
    pub(crate) fn stand_by(&mut self, cx: &mut Context<'_>, order: StandbyOrder) -> Option<Span> {
        let StandbyOrder { id, flavour, part, borrower, .. } = order;
        self.terms.request_review();

        match self.queue.order_mut(id, flavour) {
            // The id belongs to another domain's order.
            Some(known) if known.borrower != borrower => return None,
            Some(known) if known.part == part => return Some(known.repeat(cx.now)),
            // An order for another amount is a new order, and loses the earlier order's place.
            Some(_) => self.remove_standbys(cx, |other| other.id == id && other.flavour == flavour),
            None => {}
        }
        if !self.queue.admits(&self.offers, &self.allocations, &self.terms, cx.now, &order) {
            return None;
        }

        // Removing the rival needs no announcement of its own: it concerns the same offer, which is announced below.
        self.queue.remove_orders(|other| other.is_rival_of(&order));
        // An order waits either for guests or for colleagues, never for both.
        self.remove_turns(cx, |other| other.id == id && other.flavour == flavour);
        self.queue.push(order);
        self.changed(cx, flavour);
        Some(order.retry_pause())
    }

    /// Accepts or renews an order that waits for colleagues, and returns the pause until its repeat; `None` if the
    /// order isn't next in line.
    pub(crate) fn await_turn(
        &mut self,
        cx: &mut Context<'_>,
        order: StandbyOrder,
        holder: Holder,
        excess: Option<&Resources>,
    ) -> Option<Span> {
        let turn = Turn::new(&self.allocations, order, holder, excess);
        self.terms.request_review();

        self.remove_standbys(cx, |other| is_same_order(other, &order));
        if let Some(pause) = self.queue.repeat_turn(cx.now, &turn) {
            return Some(pause);
        }

        // The order may be known with another amount, and is then treated as new.
        self.remove_turns(cx, |other| is_same_order(other, &order));
        if !self.queue.add_turn(&self.offers, &self.allocations, &self.terms, cx.now, turn) {
            return None;
        }
        self.changed(cx, order.flavour);
        Some(order.retry_pause())
    }

    pub(crate) fn withdraw_standby(&mut self, cx: &mut Context<'_>, id: Key) {
        self.remove_turns(cx, |order| order.id == id);
        self.remove_standbys(cx, |order| order.id == id && !Bug::KeepStandby.is_active());
    }

    /// Notes that a buyer has got an allocation, which ends its standby order.
    pub(super) fn note_served(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        borrower: Option<DomainKey>,
        standby: Option<Key>,
    ) {
        let Some(granted) = self.allocations.get(&allocation) else { return };
        if let Some(guest) = granted.guest {
            self.queue.note_turn(Party::Domain(guest.domain), cx.now);
        }

        let Some(id) = standby else { return };
        let Some(flavour) = granted.role.flavour() else { return };
        if borrower.is_none() {
            self.queue.note_taken(cx.now, id, flavour, granted);
        }
        self.remove_standbys(cx, |order| order.id == id && order.borrower == borrower);
        self.remove_turns(cx, |order| order.id == id && order.borrower == borrower);
    }

    fn remove_standbys(&mut self, cx: &mut Context<'_>, is_over: impl Fn(&StandbyOrder) -> bool) {
        let flavours = self.queue.remove_orders(is_over);
        self.all_changed(cx, flavours);
    }

    fn remove_turns(&mut self, cx: &mut Context<'_>, is_over: impl Fn(&StandbyOrder) -> bool) {
        let flavours = self.queue.remove_turns(is_over);
        self.all_changed(cx, flavours);
    }

    /// Notes that a user has got capacity; returns `None` if the offer has no turns.
    pub(super) fn begin_tenure(&mut self, now: Time, flavour: FlavourId, holder: Holder) -> Option<Tenure> {
        let offered = self.offers.unpaused(&self.allocations, &flavour)?;
        if !self.terms.can_reclaim(&offered) {
            return None;
        }

        self.queue.note_turn(Party::User(holder.user), now);
        Some(Tenure { holder, since: now, leaving: None })
    }

    /// Lets an allocation of this node's own intents take part in turns.
    pub(crate) fn note_local_holder(&mut self, cx: &mut Context<'_>, id: AllocationId, options: SearchOptions) {
        let Some(allocation) = self.allocations.get(&id) else { return };
        if allocation.tenure.is_some() {
            return;
        }
        let Some(flavour) = allocation.role.flavour() else { return };
        let holder = Holder::new(self.offers.me(), options.user);
        let Some(tenure) = self.begin_tenure(cx.now, flavour, holder) else { return };

        self.update(cx, &id, |allocation| {
            allocation.tenure = Some(tenure);
            allocation.is_slot = options.is_slot;
        });
        // An offer shows how much of it is held by slots that take turns.
        if options.is_slot {
            self.changed(cx, flavour);
        }
    }

    /// Notes whether a guest leaves no data behind, which decides whether its storage counts as preemptible.
    pub(crate) fn note_stateless(&mut self, cx: &mut Context<'_>, id: AllocationId, on: bool) {
        self.update(cx, &id, |allocation| allocation.is_stateless = on);
        if let Some(flavour) = self.allocations.get(&id).and_then(|allocation| allocation.role.flavour()) {
            self.changed(cx, flavour);
        }
    }

    /// Notes that a worker for tasks has started on an allocation.
    pub(crate) fn note_slot(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        let changed_flavour = match self.allocations.get(&id) {
            Some(allocation) if !allocation.is_slot && shows_as_slot(allocation) => allocation.role.flavour(),
            Some(_) | None => None,
        };
        self.update(cx, &id, |allocation| allocation.is_slot = !allocation.is_local());
        if let Some(flavour) = changed_flavour {
            self.changed(cx, flavour);
        }

        // The new worker doesn't know whether an earlier worker in this slot was told to yield.
        self.queue.repeat_yield(cx, id);
    }

    pub(crate) fn note_yielded(&mut self, id: AllocationId) {
        self.queue.note_yielded(id);
        self.terms.request_review();
    }

    /// Carries out the plan of each offer, and returns the allocations that must be told to leave.
    pub(crate) fn review(&mut self, cx: &mut Context<'_>) -> Vec<AllocationId> {
        // First apply what the clock has changed, so that the plans see the current terms and orders.
        if self.terms.refresh(cx) {
            self.announce_all(cx);
        }
        let lapsed = self.queue.expire_orders(cx.now);
        self.all_changed(cx, lapsed);
        let given_back = self.queue.expire_taken(cx.now);
        self.all_changed(cx, given_back);

        // While the machine is closed to guests, a collector may hand over results, but must not start a task.
        let is_closed = self.terms.closed().is_some();
        let mut yielding = BTreeSet::new();
        for (allocation, guest) in self.allocations.present_guests() {
            if is_closed && guest.is_collector {
                yielding.insert(allocation.id);
            }
        }

        let lent = self.allocations.present_guests().filter_map(|(allocation, _)| allocation.role.flavour());
        let awaited = self.queue.orders().map(|order| order.flavour);
        let flavours: BTreeSet<_> = lent.chain(awaited).collect();

        let mut noticed = Vec::new();
        for flavour in flavours {
            let plan = self.queue.scene(&self.offers, &self.allocations, &self.terms, cx.now, flavour, None).plan();
            self.remove_standbys(cx, |order| {
                let is_shut_out = is_closed && order.borrower.is_some();
                order.flavour == flavour && (is_shut_out || plan.refused.contains(&order.id))
            });
            self.queue.note_idle(cx.now, flavour, &plan);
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

        self.queue.set_yielding(cx, &self.allocations, &yielding);
        let next = self.queue.next_review(&self.allocations, &self.terms, cx.now);
        self.terms.note_review(next);
        noticed
    }

    /// Reviews the orders that wait for colleagues. Drops the orders that have lapsed or can't get room any more, and
    /// returns the plans for the others.
    fn review_turns(&mut self, cx: &mut Context<'_>) -> Vec<Plan> {
        let mut plans = Vec::new();
        for order in self.queue.turns().copied().collect::<Vec<_>>() {
            match self.queue.review_turn(&self.offers, &self.allocations, &self.terms, cx.now, &order) {
                Some(plan) => plans.push(plan),
                None => self.remove_turns(cx, |other| *other == order),
            }
        }
        plans
    }

    /// Stores the deadline by which an allocation has to leave. An allocation of this node's own intents gets no
    /// deadline.
    pub(crate) fn give_notice(&mut self, cx: &mut Context<'_>, id: AllocationId, cause: NoticeCause) {
        let given = cx.now;
        self.update(cx, &id, |allocation| {
            if let Some(guest) = &mut allocation.guest {
                let length = if Bug::ShortNotice.is_active() { guest.notice.divided(2) } else { guest.notice };
                let least = if cause == NoticeCause::Turn { TURN_GRACE } else { Span::ZERO };
                guest.leaving = Some(Notice { given, deadline: given + length.max(least), cause });
            } else if !allocation.is_local()
                && let Some(tenure) = &mut allocation.tenure
            {
                tenure.leaving = Some(Notice { given, deadline: given + MEMBER_GRACE, cause });
            }
        });
    }
}

/// Returns whether two standby orders are the same buyer's order for the same offer, whatever their amounts.
fn is_same_order(first: &StandbyOrder, second: &StandbyOrder) -> bool {
    first.id == second.id && first.flavour == second.flavour && first.borrower == second.borrower
}

/// Returns whether an allocation changes its offer by becoming a slot. An offer shows the slots that take turns, and
/// counts the storage of a guest's slot as preemptible.
fn shows_as_slot(allocation: &Allocation) -> bool {
    let is_guest_with_storage = allocation.guest.is_some() && !allocation.resources.storage.is_zero();
    allocation.tenure.is_some() || is_guest_with_storage
}
