//! At a relay: ends the joined contract or hold together with the other one.

use kernel::{
    ContractId, Key,
    planted::{self, Bug},
};
use rear_proto::{contract::LATEST_START, local::Side, message::EndReason};

use crate::{
    manager::Manager, messages::Context, pending_releases::Notify, record::OrderName, refusals::order_closed,
    sales::Phase, timers::Task,
};

impl Manager {
    /// Ends the contract that is joined with one that has ended for this reason.
    pub(crate) fn close_joined(&mut self, cx: &mut Context<'_>, id: ContractId, reason: EndReason) {
        let Some(entry) = self.contracts.get(&id) else { return };
        let (other, side) = (entry.record.link.map(|link| link.other), entry.record.side);
        let Some(other) = other.filter(|_| side == Side::Consumer || !planted::is(Bug::KeepBack)) else { return };
        self.close_one(cx, other, forwarded_reason(reason, side), Notify::Yes, false);
    }

    /// Gives up this node's own pending or held order that backs a sale.
    pub(crate) fn end_back_order(&mut self, cx: &mut Context<'_>, name: &OrderName, reason: EndReason) {
        let Some(relay) = self.sales.get(name).and_then(|sale| sale.relay) else { return };
        self.end_order(cx, relay.back, reason, Notify::Yes);
    }

    /// Returns whether the next hop has yet to respond to the RELEASE of this order's back order.
    pub(crate) fn awaits_next_hop(&self, name: &OrderName) -> bool {
        let back = self.sales.get(name).and_then(|sale| sale.relay).map(|relay| relay.back);
        back.is_some_and(|key| self.pending_releases.contains_key(&OrderName { buyer: self.me, key }))
    }

    /// Ends a forwarded order that the requester released before the next hop responded.
    pub(crate) fn end_forwarded(&mut self, cx: &mut Context<'_>, name: OrderName, reason: EndReason) {
        let Some(Phase::Requested(pending)) = self.sales.end(&name) else { return };
        pending.waiters.refuse(cx, order_closed(&name, reason));
        let until = cx.now + pending.deadline.times(2).max(LATEST_START);
        self.keys.release(name, reason, until, self.config.max_refusals_per_buyer);
        self.end_back_order(cx, &name, reason);
        self.finish_unstarted(cx, name);
    }

    /// Ends a hold given here, when the end of the next hop's hold behind it is already under way.
    pub(crate) fn front_hold_ended(&mut self, cx: &mut Context<'_>, name: OrderName, reason: EndReason) {
        self.end_hold(cx, name, Notify::No.end(reason, cx.now));
        self.return_capacity(cx, name, reason);
    }

    /// Notes that the next hop knows of the end of an order, or that this node stops sending RELEASE.
    pub(crate) fn back_release_done(&mut self, cx: &mut Context<'_>, key: &Key) {
        if let Some(name) = self.sales.by_back_order(key) {
            self.try_finish_sale(cx, name);
        }
    }

    /// Removes a sale that is ending, if nothing of it is left here or at the next hop.
    pub(crate) fn try_finish_sale(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let Some(sale) = self.sales.get(&name).filter(|sale| sale.is_ending()) else { return };
        let at_rear = sale.relay.is_some_and(|relay| relay.at_rear);
        if !at_rear && !self.awaits_next_hop(&name) {
            self.finish_sale(cx, name);
        }
    }

    /// Ends a sale that REAR never knew of, as soon as the next hop has responded to the RELEASE.
    pub(crate) fn finish_unstarted(&mut self, cx: &mut Context<'_>, name: OrderName) {
        self.tasks.set(Task::AnswerRelease(name), cx.now + self.config.capacity_back_within);
        self.try_finish_sale(cx, name);
    }
}

/// Returns the reason that a relay sends to the party on its other side. If the next hop forgot a contract, the buyer
/// gets `Lost`, because this relay itself did not forget it.
const fn forwarded_reason(reason: EndReason, ended: Side) -> EndReason {
    match (reason, ended) {
        (EndReason::Forgotten, Side::Consumer) => EndReason::Lost,
        _ => reason,
    }
}
