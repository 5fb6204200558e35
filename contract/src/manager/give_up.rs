//! Ends this node's own orders, when this node or the seller gives them up.

use kernel::{Key, NodeId, RequestId, Time};
use manager_messages::ToRear;
use rear_proto::{Code, Refusal, message::EndReason};

use super::Manager;
use crate::{
    messages::{Context, Effect},
    own_orders::Stage,
    pending_releases::{Notify, ReleaseSubject},
    record::OrderName,
    refusals::order_closed,
    timers::Task,
};

impl Manager {
    /// Gives up an order that is pending or held, and reports why: to REAR, or at a relay to the requester.
    pub(crate) fn fail_order(
        &mut self,
        cx: &mut Context<'_>,
        key: Key,
        refusal: Refusal,
        notify: Notify,
        reason: EndReason,
    ) {
        let request = self.end_order(cx, key, reason, notify);
        if let Some(front) = self.sales.by_back_order(&key) {
            return self.forward_failed(cx, front, &refusal);
        }
        if let Some(request) = request {
            cx.emit(Effect::Rear(ToRear::Refused { request, key, refusal }));
        }
    }

    /// Ends an order that is pending or held, and not a contract yet; returns the REAR request that waited for it.
    pub(crate) fn end_order(
        &mut self,
        cx: &mut Context<'_>,
        key: Key,
        reason: EndReason,
        notify: Notify,
    ) -> Option<RequestId> {
        let name = OrderName { buyer: self.me, key };
        let own_order = self.own_orders.get(&key).filter(|own_order| !matches!(own_order.stage, Stage::Live(_)))?;
        let about =
            if matches!(own_order.stage, Stage::Reserving(_)) { ReleaseSubject::Request } else { ReleaseSubject::Hold };
        let (peer, request) = (own_order.seller.clone(), own_order.request);
        self.forget_order(cx.now, &key, reason);
        self.end_hold(cx, name, notify.end(reason, cx.now));
        if notify != Notify::No {
            self.start_release(cx, name, peer, reason, notify == Notify::Awaited, about);
        }
        request
    }

    /// Forgets an order, but remembers its key as used.
    pub(crate) fn forget_order(&mut self, now: Time, key: &Key, reason: EndReason) {
        if self.own_orders.remove(key) {
            self.tasks.cancel(&Task::Retry(*key));
            let name = OrderName { buyer: self.me, key: *key };
            self.keys.release(name, reason, now + self.config.keys_kept, self.config.max_refusals_per_buyer);
        }
    }

    /// Ends an order at REAR's request, in any stage.
    pub(crate) fn end_order_for_rear(&mut self, cx: &mut Context<'_>, key: Key, reason: EndReason) {
        let name = OrderName { buyer: self.me, key };
        match self.own_orders.stage(&key) {
            Some(&Stage::Live(contract)) => self.close_contract(cx, contract, reason, Notify::Awaited),
            Some(Stage::Reserving(_) | Stage::Held | Stage::Purchasing(..)) => {
                self.end_order(cx, key, reason, Notify::Awaited);
            }
            None => match self.pending_releases.get_mut(&name) {
                Some(pending) if !pending.is_overdue => pending.awaited = true,
                Some(_) | None => self.report_end(cx, &key, self.keys.closed(cx.now, &name).unwrap_or(reason)),
            },
        }
    }

    /// Handles a RELEASE from the seller.
    pub(crate) fn released_by_seller(&mut self, cx: &mut Context<'_>, from: NodeId, key: Key, reason: EndReason) {
        let Some(own_order) = self.own_orders.get(&key).filter(|own_order| own_order.seller.node == from) else {
            return;
        };
        match own_order.stage {
            Stage::Live(contract) => self.close_contract(cx, contract, reason, Notify::No),
            Stage::Held => self.end_bought_hold(cx, key, reason, Notify::No),
            Stage::Reserving(_) | Stage::Purchasing(..) => {
                let refusal = order_closed(&OrderName { buyer: self.me, key }, reason);
                self.fail_order(cx, key, refusal, Notify::No, reason);
            }
        }
    }

    /// Handles the end of the time to purchase a hold.
    pub(crate) fn bought_hold_lapsed(&mut self, cx: &mut Context<'_>, name: OrderName) {
        match self.own_orders.stage(&name.key) {
            Some(Stage::Held) => self.end_bought_hold(cx, name.key, EndReason::Expired, Notify::Yes),
            Some(Stage::Purchasing(..)) => self.exhaust(cx, name.key),
            Some(Stage::Reserving(_) | Stage::Live(_)) | None => {}
        }
    }

    /// Ends a hold that this node has bought. At a relay, the hold that it backs ends too; otherwise REAR is told.
    fn end_bought_hold(&mut self, cx: &mut Context<'_>, key: Key, reason: EndReason, notify: Notify) {
        self.end_order(cx, key, reason, notify);
        match self.sales.by_back_order(&key) {
            Some(front) => self.end_sale(cx, front, reason, Notify::Yes, None),
            None => self.report_end(cx, &key, reason),
        }
    }

    /// Gives up all pending and held orders to a seller that is no longer a member.
    pub(crate) fn give_up_seller(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        for key in self.own_orders.of_seller(node) {
            if matches!(self.own_orders.stage(&key), Some(Stage::Held)) {
                self.end_bought_hold(cx, key, EndReason::Removed, Notify::No);
            } else {
                let refusal = Refusal::new(Code::NotAMember, format!("{node} is no longer a member of the domain"));
                self.fail_order(cx, key, refusal, Notify::No, EndReason::Removed);
            }
        }
    }
}
