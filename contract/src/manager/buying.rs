//! Takes the responses to this node's orders to the buyer. If an order fails, this tells whoever waits for it: REAR, or at a relay
//! the seller.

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
        let Some(stage) = self.buyer.orders().stage(&key) else { return self.release_unwanted(cx, &answer) };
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

    /// Verifies and stores the seller's contract.
    fn accept_contract(&mut self, cx: &mut Context<'_>, key: Key, signed: Signed<Contract>) -> Result<(), Failure> {
        let entry = self.buyer.verify_contract(cx, &self.me, key, signed)?;
        let id = entry.id;
        if let Some(front) = self.seller.sales().by_back_order(&key) {
            self.resell(cx, front, entry)?;
        } else if let Some(user) =
            self.buyer.store_contract(cx, &self.me, &mut self.agenda, &mut self.holds, &mut self.contracts, entry)?
        {
            self.usage.note_user(id, user);
        }
        Ok(())
    }

    /// Verifies and stores the seller's hold.
    fn accept_hold(&mut self, cx: &mut Context<'_>, key: Key, signed: Signed<Reserved>) -> Result<(), Failure> {
        let Some(mut hold) = self.buyer.verify_hold(cx, &self.me, key, signed)? else { return Ok(()) };
        if let Some(front) = self.seller.sales().by_back_order(&key) {
            self.seller.sign_front_hold(cx, &self.me, &mut self.agenda, &mut self.holds, front, &mut hold)?;
        }
        self.buyer.store_hold(cx, &self.me, &mut self.agenda, &mut self.holds, key, hold);
        Ok(())
    }

    /// Releases a promise that came after this node gave up its request.
    fn release_unwanted(&mut self, cx: &mut Context<'_>, answer: &Result<Response, Refusal>) {
        let Some(order) = self.promised_order(answer).filter(|order| order.seller != self.me.id) else { return };
        let peer = Party { node: order.seller, addresses: Vec::new() };
        let end = Notify::Yes.end(EndReason::Released, cx.now);
        self.start_release(cx, self.me.order(order.key), peer, end, ReleaseSubject::Request);
    }

    /// Returns this node's own order that a response makes a promise about, if any.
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
            if let Some(reason) =
                self.seller.forward_failed(cx, &self.me, &mut self.agenda, &self.releases, front, &refusal)
            {
                self.end_given_hold(cx, front, Notify::No.end(reason, cx.now));
            }
        } else if let Some(request) = request {
            cx.emit(Effect::Rear(ToRear::Refused { request, key, refusal }));
        }
    }

    /// Ends an order that is pending or held, and not a contract yet; returns the REAR request that waited for it.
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
                if !self.releases.await_response(&name) {
                    report_end(cx, &name, self.buyer.keys().closed(cx.now, &name).unwrap_or(reason));
                }
            }
        }
    }

    /// Handles a RELEASE from the seller.
    pub(super) fn released_by_seller(&mut self, cx: &mut Context<'_>, from: NodeId, key: Key, reason: EndReason) {
        let Some(own_order) = self.buyer.orders().get(&key).filter(|own_order| own_order.seller.node == from) else {
            return;
        };
        match own_order.stage {
            Stage::Live(contract) => self.close_contract(cx, contract, reason, Notify::No),
            Stage::Held => self.end_bought_hold(cx, key, reason, Notify::No),
            Stage::Reserving(_) | Stage::Purchasing(..) => {
                let refusal = order_closed(&self.me.order(key), reason);
                self.fail_order(cx, key, Failure { refusal, notify: Notify::No, reason });
            }
        }
    }

    /// Handles the end of the time to purchase a hold.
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

    /// Ends a hold that this node has bought. At a relay, the hold that it backs ends too; otherwise REAR is told.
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
