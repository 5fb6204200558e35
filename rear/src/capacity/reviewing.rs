//! Makes room for standby orders and for the machine's owner. The guests are reviewed after every change, and whenever the clock
//! alone changes something. A notice is never withdrawn.

use std::collections::BTreeSet;

use kernel::{AllocationId, DomainKey, FlavourId, Key, Resources, Span, Time, planted::Mutation};
use manager_messages::{Holder, Notice, OutsideUse, SearchOptions};
use rear_proto::{Refusal, lending::NoticeCause};

use super::{
    Capacity,
    consumer::Consumer,
    queue::{StandbyOrder, Turn},
};
use crate::{
    allocation::{Allocation, Tenure},
    lending::{Lending, LendingChange},
    messages::Context,
    preemption::{Party, Plan, sum},
};

/// The least time in which a slot hands over at the end of its turn. No owner is waiting then.
const TURN_GRACE: Span = Span::secs(5);
/// The time in which a member's idle slot sends its last results; the same as a guest gets by default.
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

    pub(crate) fn all_withheld(&self) -> Resources {
        sum(self
            .offers
            .listed()
            .filter_map(|(id, _)| self.offers.unpaused(&self.allocations, &id))
            .map(|it| self.terms.withheld(&self.offers, &self.allocations, &it)))
    }

    /// Has guests, or else the buyer's colleagues, make room for a standby order. Returns when to repeat it, if they do.
    pub(super) fn queue_order(
        &mut self,
        cx: &mut Context<'_>,
        flavour: FlavourId,
        part: Resources,
        consumer: Consumer<'_>,
    ) -> Option<Span> {
        let Consumer::Remote { standby: Some(id), is_probe: false, holder, excess, .. } = consumer else { return None };
        let order = StandbyOrder::new(cx.now, id, flavour, part, consumer.borrower());
        // Other domains can't help against a quota.
        let pause = if excess.is_none() { self.stand_by(cx, order) } else { None };
        pause.or_else(|| self.await_turn(cx, order, holder?, excess))
    }

    /// Accepts or renews a standby order, and returns when to repeat it; `None` if no room can be made for it.
    pub(crate) fn stand_by(&mut self, cx: &mut Context<'_>, order: StandbyOrder) -> Option<Span> {
        let StandbyOrder { id, flavour, part, borrower, .. } = order;
        self.terms.request_review();
        let is_same = |other: &StandbyOrder| other.id == id && other.flavour == flavour;
        match self.queue.order_mut(id, flavour) {
            Some(known) if known.borrower != borrower => return None,
            Some(known) if known.part == part => return Some(known.repeat(cx.now)),
            Some(_) => self.remove_standbys(cx, is_same),
            None => {}
        }
        if !self.queue.admits(&self.offers, &self.allocations, &self.terms, cx.now, &order) {
            return None;
        }
        // The rival's offer is the same, and is announced below.
        self.queue.remove_orders(|other| other.is_rival_of(&order));
        self.remove_turns(cx, is_same);
        self.queue.push(order);
        self.changed(cx, flavour);
        Some(order.retry_pause())
    }

    /// Accepts or renews an order that waits for colleagues, and returns when to repeat it; `None` if it isn't next in line.
    pub(crate) fn await_turn(
        &mut self,
        cx: &mut Context<'_>,
        order: StandbyOrder,
        holder: Holder,
        excess: Option<&Resources>,
    ) -> Option<Span> {
        let turn = Turn::new(&self.allocations, order, holder, excess);
        self.terms.request_review();
        let is_same = |other: &StandbyOrder| {
            other.id == order.id && other.flavour == order.flavour && other.borrower == order.borrower
        };
        self.remove_standbys(cx, is_same);
        if let Some(pause) = self.queue.repeat_turn(cx.now, &turn) {
            return Some(pause);
        }
        self.remove_turns(cx, is_same);
        if !self.queue.add_turn(&self.offers, &self.allocations, &self.terms, cx.now, turn) {
            return None;
        }
        self.changed(cx, order.flavour);
        Some(order.retry_pause())
    }

    pub(crate) fn withdraw_standby(&mut self, cx: &mut Context<'_>, id: Key) {
        self.remove_turns(cx, |it| it.id == id);
        self.remove_standbys(cx, |it| it.id == id && !Mutation::KeepStandby.is_active());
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
        let Some((id, flavour)) = standby.zip(granted.role.flavour()) else { return };
        if borrower.is_none() {
            self.queue.note_taken(cx.now, id, flavour, granted);
        }
        self.remove_standbys(cx, |it| it.id == id && it.borrower == borrower);
        self.remove_turns(cx, |it| it.id == id && it.borrower == borrower);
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
        self.offers.unpaused(&self.allocations, &flavour).filter(|it| self.terms.can_reclaim(it))?;
        self.queue.note_turn(Party::User(holder.user), now);
        Some(Tenure { holder, since: now, leaving: None })
    }

    /// Lets an allocation of this node's own intents take part in turns.
    pub(crate) fn note_local_holder(&mut self, cx: &mut Context<'_>, id: AllocationId, options: SearchOptions) {
        let Some(flavour) = self.allocations.get(&id).filter(|it| it.tenure.is_none()).and_then(|it| it.role.flavour())
        else {
            return;
        };
        let Some(tenure) = self.begin_tenure(cx.now, flavour, Holder::new(self.offers.me(), options.user)) else {
            return;
        };
        self.update(cx, &id, |it| {
            it.tenure = Some(tenure);
            it.is_slot = options.is_slot;
        });
        if options.is_slot {
            self.changed(cx, flavour);
        }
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
        self.queue.repeat_yield(cx, id);
    }

    pub(crate) fn note_yielded(&mut self, id: AllocationId) {
        self.queue.note_yielded(id);
        self.terms.request_review();
    }

    /// Carries out the plan of each offer, and returns the allocations that must be told to leave.
    pub(crate) fn review(&mut self, cx: &mut Context<'_>) -> Vec<AllocationId> {
        if self.terms.refresh(cx) {
            self.announce_all(cx);
        }
        let lapsed = self.queue.expire_orders(cx.now);
        self.all_changed(cx, lapsed);
        let given_back = self.queue.expire_taken(cx.now);
        self.all_changed(cx, given_back);
        let is_closed = self.terms.closed().is_some();
        let collectors = self.allocations.present_guests().filter(|(_, guest)| guest.is_collector && is_closed);
        let mut yielding: BTreeSet<_> = collectors.map(|(it, _)| it.id).collect();
        let mut noticed = Vec::new();
        let lent = self.allocations.present_guests().filter_map(|(it, _)| it.role.flavour());
        for flavour in lent.chain(self.queue.orders().map(|it| it.flavour)).collect::<BTreeSet<_>>() {
            let plan = self.queue.scene(&self.offers, &self.allocations, &self.terms, cx.now, flavour, None).plan();
            let is_refused = |it: &StandbyOrder| plan.refused.contains(&it.id) || is_closed && it.borrower.is_some();
            self.remove_standbys(cx, |it| it.flavour == flavour && is_refused(it));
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

    /// Drops the orders that have lapsed or become hopeless, and returns the plans for the others.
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
}
