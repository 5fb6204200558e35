//! Ends sales, and responds to a RELEASE when the capacity is free again.

use kernel::{AllocationId, Ticket, Time};
use manager_messages::{ToFederation, ToRear};
use rear_proto::{Code, Refusal, Response, message::EndReason};

use super::{
    Seller, report_quota,
    sales::{Phase, Sale},
};
use crate::{
    agenda::{Agenda, Task},
    allocation::node,
    messages::{Context, Effect},
    record::OrderName,
    releases::Releases,
    this_node::ThisNode,
    waiters::Waiters,
};

impl Seller {
    /// Lets the RELEASE with the ticket `waiter` wait for the end of a sale, or answers it if the sale is already gone.
    ///
    /// A sale that still waits for REAR or Discovery is marked as released, and ends when they respond.
    pub(crate) fn wait_for_end(
        &mut self,
        cx: &mut Context<'_>,
        name: &OrderName,
        reason: EndReason,
        waiter: Option<Ticket>,
    ) {
        match (self.sales.get_mut(name).map(|sale| &mut sale.phase), waiter) {
            (Some(Phase::Requested(pending)), _) => {
                let (_, waiters) = pending.early_release.get_or_insert_with(|| (reason, Waiters::default()));
                if let Some(ticket) = waiter {
                    waiters.add(ticket);
                }
            }
            (Some(Phase::Ending(waiters)), Some(ticket)) => {
                if let Some(oldest) = waiters.add_release(ticket) {
                    let text = "this RELEASE request was replaced by a later one for the same reservation";
                    cx.emit(Effect::Reply { ticket: oldest, answer: Refusal::new(Code::Timeout, text).into() });
                }
            }
            (None, Some(ticket)) => cx.emit(Effect::Reply { ticket, answer: Response::Released }),
            (Some(Phase::Held | Phase::Purchasing(_) | Phase::Live(_)), _) | (_, None) => {}
        }
    }

    /// Handles the RELEASE of an unknown order. Its RESERVE may still be on its way, and must then be refused.
    pub(crate) fn release_unknown(&mut self, now: Time, me: &ThisNode, name: OrderName, reason: EndReason) {
        if self.keys.closed(now, &name).is_none() {
            let until = now + me.config.answer_within.times(2);
            self.keys.release(name, reason, until, me.config.max_refusals_per_buyer);
        }
    }

    /// Ends a sale: returns its capacity to REAR, and stores its key as closed. The sale stays until the capacity is
    /// free.
    pub(crate) fn return_capacity(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        name: OrderName,
        reason: EndReason,
    ) {
        self.sales.end(&name);
        agenda.tasks.cancel(&Task::Evict(name));
        self.stop_yielding(cx, agenda, &name);
        self.lapses.end(cx.now, &name, &me.config);

        let Some(&Sale { order, allocation, relay, .. }) = self.sales.get(&name) else { return };
        let until = cx.now + me.config.keys_kept;
        let rows = self.keys.close(name, order, reason, until, me.config.max_keys);
        cx.emit_all(rows.into_iter().map(Effect::Keep));

        // REAR only has an allocation for a relayed sale once this node has signed a hold or contract for it.
        if relay.is_none_or(|relay| relay.at_rear) {
            cx.emit(Effect::Rear(ToRear::Close { allocation, reason }));
        }
        agenda.tasks.set(Task::AnswerRelease(name), cx.now + me.config.capacity_back_within);
    }

    /// Notes that REAR has an allocation's capacity back.
    pub(crate) fn freed(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        releases: &Releases,
        allocation: AllocationId,
    ) {
        let Some(name) = self.sales.of_allocation(&allocation) else { return };
        let Some(sale) = self.sales.get_mut(&name).filter(|sale| sale.is_ending()) else { return };
        if let Some(relay) = &mut sale.relay {
            relay.at_rear = false;
        }
        self.try_finish(cx, me, agenda, releases, name);
    }

    /// At a relay: returns whether the next hop has yet to respond to the RELEASE of the order that backs this sale.
    pub(super) fn awaits_next_hop(&self, me: &ThisNode, releases: &Releases, name: &OrderName) -> bool {
        let back = self.sales.get(name).and_then(|sale| sale.relay).map(|relay| relay.back);
        back.is_some_and(|key| releases.contains(&me.order(key)))
    }

    /// Removes a sale that is ending, if nothing of it is left here or at the next hop.
    pub(crate) fn try_finish(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        releases: &Releases,
        name: OrderName,
    ) {
        let Some(sale) = self.sales.get(&name).filter(|sale| sale.is_ending()) else { return };
        let at_rear = sale.relay.is_some_and(|relay| relay.at_rear);
        if !at_rear && !self.awaits_next_hop(me, releases, &name) {
            self.finish(cx, me, agenda, name);
        }
    }

    /// Removes a relayed sale that REAR never knew of, as soon as the next hop has responded to the RELEASE.
    pub(crate) fn finish_unstarted(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        releases: &Releases,
        name: OrderName,
    ) {
        agenda.tasks.set(Task::AnswerRelease(name), cx.now + me.config.capacity_back_within);
        self.try_finish(cx, me, agenda, releases, name);
    }

    /// Removes a sale that is ending, and responds to its RELEASEs, either because the capacity is free or because the
    /// RELEASEs have waited long enough.
    pub(crate) fn finish(&mut self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, name: OrderName) {
        let Some(released) = self.sales.remove_ending(&name) else { return };
        report_quota(cx, me, ToFederation::ReturnQuota { order: node(&name) });
        agenda.tasks.cancel(&Task::AnswerRelease(name));
        released.respond_all(cx, &Response::Released);
    }
}
