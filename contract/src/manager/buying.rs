//! Passes the responses to this node's orders to the buyer, and ends orders that don't become contracts.
//!
//! If an order fails, the manager tells whoever waits for it. That is REAR if this node ordered for itself. At a relay
//! it is the seller, whose *front* sale the order was meant to back.

use kernel::{Key, NodeId, OutgoingRequestId, RequestId};
use manager_messages::ToRear;
use rear_proto::{Code, Contract, Order, Refusal, Reserved, Response, Signed, flavour::Party, message::EndReason};

use super::Manager;
use crate::{
    buyer::{Failure, Stage},
    messages::{Context, Effect},
    refusals::order_closed,
    releases::{Notify, ReleaseSubject, report_end},
};

impl Manager {
    /// Handles the response to RESERVE or PURCHASE, or the lack of one.
    pub(super) fn handle_order_response(
        &mut self,
        cx: &mut Context<'_>,
        key: Key,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        let Some(stage) = self.buyer.orders().stage(&key) else {
            self.release_unwanted(cx, &answer);
            return;
        };
        // The request may have been sent several times, and another try has already been answered.
        if !stage.is_pending() {
            return;
        }

        let result = match answer {
            Ok(Response::Contract(contract)) => self.accept_contract(cx, key, contract),
            Ok(Response::Reserved(reserved)) => self.accept_hold(cx, key, reserved),
            answer => self.buyer.handle_refusal(cx, &self.me, &mut self.agenda, key, request_id, answer),
        };
        if let Err(failure) = result {
            self.fail_order(cx, key, failure);
        }
    }

    /// Verifies and stores the seller's contract. A relay also resells the contract to its requester.
    fn accept_contract(&mut self, cx: &mut Context<'_>, key: Key, signed: Signed<Contract>) -> Result<(), Failure> {
        let entry = self.buyer.verify_contract(cx, &self.me, key, signed)?;
        if let Some(front) = self.seller.sales().by_back_order(&key) {
            self.resell(cx, front, entry)?;
            return Ok(());
        }

        let id = entry.id;
        let user =
            self.buyer.store_contract(cx, &self.me, &mut self.agenda, &mut self.holds, &mut self.contracts, entry)?;
        if let Some(user) = user {
            self.usage.note_user(id, user);
        }
        Ok(())
    }

    /// Verifies and stores the seller's hold. A relay also gives its requester a hold of its own.
    fn accept_hold(&mut self, cx: &mut Context<'_>, key: Key, signed: Signed<Reserved>) -> Result<(), Failure> {
        let Some(mut hold) = self.buyer.verify_hold(cx, &self.me, key, signed)? else { return Ok(()) };
        if let Some(front) = self.seller.sales().by_back_order(&key) {
            self.seller.sign_front_hold(cx, &self.me, &mut self.agenda, &mut self.holds, front, &mut hold)?;
        }
        self.buyer.store_hold(cx, &self.me, &mut self.agenda, &mut self.holds, key, hold);
        Ok(())
    }

    /// Releases a hold or contract that arrived after this node had given up the order.
    fn release_unwanted(&mut self, cx: &mut Context<'_>, answer: &Result<Response, Refusal>) {
        let Some(order) = self.promised_order(answer) else { return };
        if order.seller == self.me.id {
            return;
        }

        let peer = Party { node: order.seller, addresses: Vec::new() };
        let end = Notify::Yes.end(EndReason::Released, cx.now);
        self.start_release(cx, self.me.order(order.key), peer, end, ReleaseSubject::Request);
    }

    /// Returns the order inside a response's hold or contract. `None` if the response contains neither, or if this node
    /// didn't sign the order.
    pub(super) fn promised_order(&self, answer: &Result<Response, Refusal>) -> Option<Order> {
        let order = match answer {
            Ok(Response::Contract(signed)) => &signed.claimed()?.order,
            Ok(Response::Reserved(signed)) => &signed.claimed()?.order,
            _ => return None,
        };
        order.open(&self.me.id).ok().cloned()
    }

    /// Gives up an order that is pending or held, and reports why: to REAR, or at a relay to the requester.
    pub(super) fn fail_order(&mut self, cx: &mut Context<'_>, key: Key, Failure { refusal, notify, reason }: Failure) {
        let request = self.end_order(cx, key, reason, notify);

        if let Some(front) = self.seller.sales().by_back_order(&key) {
            let hold_end = self.seller.forward_failed(cx, &self.me, &mut self.agenda, &self.releases, front, &refusal);
            if let Some(reason) = hold_end {
                // The requester needs no RELEASE, because its PURCHASE has just been refused.
                self.end_given_hold(cx, front, Notify::No.end(reason, cx.now));
            }
        } else if let Some(request) = request {
            cx.emit(Effect::Rear(ToRear::Refused { request, key, refusal }));
        }
    }

    /// Ends an order that is pending or held. Does nothing if the order has become a contract.
    ///
    /// Returns the REAR request that waited for the order, if there is one.
    pub(super) fn end_order(
        &mut self,
        cx: &mut Context<'_>,
        key: Key,
        reason: EndReason,
        notify: Notify,
    ) -> Option<RequestId> {
        let about = match self.buyer.orders().stage(&key)? {
            Stage::Reserving(_) => ReleaseSubject::Request,
            Stage::Held | Stage::Purchasing(..) => ReleaseSubject::Hold,
            Stage::Live(_) => return None,
        };
        let own_order = self.buyer.forget(cx.now, &self.me, &mut self.agenda, key, reason)?;

        let name = self.me.order(key);
        let end = notify.end(reason, cx.now);
        self.holds.finish(cx, &self.me, &mut self.agenda, name, Some(end));
        self.start_release(cx, name, own_order.seller, end, about);
        own_order.request
    }

    /// Ends an order at REAR's request, in any stage.
    pub(super) fn end_order_for_rear(&mut self, cx: &mut Context<'_>, key: Key, reason: EndReason) {
        let name = self.me.order(key);
        match self.buyer.orders().stage(&key) {
            Some(&Stage::Live(contract)) => self.close_contract(cx, contract, reason, Notify::Awaited),
            Some(Stage::Reserving(_) | Stage::Held | Stage::Purchasing(..)) => {
                self.end_order(cx, key, reason, Notify::Awaited);
            }
            None => {
                // The order has already ended. If its RELEASE is pending, REAR learns of the end with the response.
                if !self.releases.await_response(&name) {
                    let reason = self.buyer.keys().closed(cx.now, &name).unwrap_or(reason);
                    report_end(cx, &name, reason);
                }
            }
        }
    }

    /// Handles a RELEASE from the seller.
    pub(super) fn released_by_seller(&mut self, cx: &mut Context<'_>, from: NodeId, key: Key, reason: EndReason) {
        let Some(own_order) = self.buyer.orders().get(&key) else { return };
        if own_order.seller.node != from {
            return;
        }

        match own_order.stage {
            Stage::Live(contract) => self.close_contract(cx, contract, reason, Notify::No),
            Stage::Held => self.end_bought_hold(cx, key, reason, Notify::No),
            Stage::Reserving(_) | Stage::Purchasing(..) => {
                let refusal = order_closed(&self.me.order(key), reason);
                self.fail_order(cx, key, Failure { refusal, notify: Notify::No, reason });
            }
        }
    }

    /// Gives up a hold that a seller has given this node, because the time to purchase it has run out.
    pub(super) fn bought_hold_lapsed(&mut self, cx: &mut Context<'_>, key: Key) {
        match self.buyer.orders().stage(&key) {
            Some(Stage::Held) => self.end_bought_hold(cx, key, EndReason::Expired, Notify::Yes),
            Some(Stage::Purchasing(..)) => {
                if let Err(failure) = self.buyer.exhaust(cx, key) {
                    self.fail_order(cx, key, failure);
                }
            }
            Some(Stage::Reserving(_) | Stage::Live(_)) | None => {}
        }
    }

    /// Ends a hold that a seller has given this node. A relay also ends the front hold that relies on it, while any
    /// other node tells REAR.
    fn end_bought_hold(&mut self, cx: &mut Context<'_>, key: Key, reason: EndReason, notify: Notify) {
        self.end_order(cx, key, reason, notify);
        match self.seller.sales().by_back_order(&key) {
            Some(front) => self.end_sale(cx, front, reason, Notify::Yes, None),
            None => report_end(cx, &self.me.order(key), reason),
        }
    }

    /// Gives up all pending and held orders to a seller that is no longer a member.
    pub(super) fn give_up_seller(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        for key in self.buyer.orders().of_seller(node) {
            if matches!(self.buyer.orders().stage(&key), Some(Stage::Held)) {
                self.end_bought_hold(cx, key, EndReason::Removed, Notify::No);
            } else {
                let refusal = Refusal::new(Code::NotAMember, format!("{node} is no longer a member of the domain"));
                self.fail_order(cx, key, Failure { refusal, notify: Notify::No, reason: EndReason::Removed });
            }
        }
    }
}
