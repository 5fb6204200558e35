//! Handles promises of sellers: verifies and stores holds and contracts, and releases those that are invalid or
//! unwanted.

use std::fmt;

use kernel::{Key, Time};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Code, Contract, Mode, Order, Party, Refusal, Reserved, Response, Signed, local::Side, message::EndReason,
    story::Action,
};

use super::Manager;
use crate::{
    contract_entry::ContractEntry,
    messages::{Context, Effect},
    own_orders::{Stage, Tries},
    pending_releases::{Notify, ReleaseSubject},
    record::{ContractRecord, HoldRecord, OrderName},
    refusals::full_disk_here,
    timers::{Expiry, Task},
};

impl Manager {
    /// Handles a response to a request that this node no longer remembers.
    pub(crate) fn handle_late_response(&mut self, cx: &mut Context<'_>, answer: Result<Response, Refusal>) {
        let Some(order) = self.promised_order(&answer) else { return };
        match (self.own_orders.stage(&order.key), answer) {
            (None, answer) => self.release_unwanted(cx, answer),
            (Some(Stage::Reserving(_) | Stage::Purchasing(..)), Ok(Response::Contract(contract))) => {
                self.accept_contract(cx, order.key, contract);
            }
            (Some(Stage::Reserving(_)), Ok(Response::Reserved(reserved))) => {
                self.accept_hold(cx, order.key, reserved);
            }
            (Some(_), _) => {}
        }
    }

    /// Releases a promise that came after this node gave up its request.
    pub(crate) fn release_unwanted(&mut self, cx: &mut Context<'_>, answer: Result<Response, Refusal>) {
        let Some(order) = self.promised_order(&answer).filter(|order| order.seller != self.me) else { return };
        let name = OrderName { buyer: self.me, key: order.key };
        let peer = Party { node: order.seller, addresses: Vec::new() };
        self.start_release(cx, name, peer, EndReason::Released, false, ReleaseSubject::Request);
    }

    /// Returns this node's own order that a response makes a promise about, if any.
    fn promised_order(&self, answer: &Result<Response, Refusal>) -> Option<Order> {
        let order = match answer {
            Ok(Response::Contract(signed)) => &signed.claimed()?.order,
            Ok(Response::Reserved(signed)) => &signed.claimed()?.order,
            _ => return None,
        };
        order.open(&self.me).ok().cloned()
    }

    /// Handles the seller's contract: verifies, stores and uses it, or releases it.
    pub(crate) fn accept_contract(&mut self, cx: &mut Context<'_>, key: Key, signed: Signed<Contract>) {
        let (entry, since) = match self.verify_contract(cx.now, key, signed) {
            Ok(good) => good,
            Err(refusal) => return self.reject_response(cx, key, refusal),
        };
        let Some(own_order) = self.own_orders.get_mut(&key) else { return };
        if let Some(front) = self.sales.by_back_order(&key) {
            if let Err(refusal) = self.sign_front(cx, front, entry, since) {
                self.fail_order(cx, key, refusal, Notify::Yes, EndReason::Released);
            }
            return;
        }
        let (request, trace) = (own_order.request, own_order.trace);
        let (id, activate_by) = (entry.id, since + entry.activate_within);
        let seller = entry.order.seller;
        if activate_by <= cx.now || !self.storage {
            let refusal = if self.storage {
                Refusal::new(
                    Code::Timeout,
                    format!("{seller} responded after the deadline for activating the contract had passed"),
                )
            } else {
                full_disk_here(&self.me)
            };
            return self.fail_order(cx, key, refusal, Notify::Yes, EndReason::Released);
        }
        own_order.stage = Stage::Live(id);
        if let Some(user) = own_order.user {
            self.meters.note_user(id, user);
        }
        self.tasks.cancel(&Task::Retry(key));
        cx.emit(Effect::Keep(entry.row()));
        self.hold_purchased(cx, entry.name());
        cx.emit(Effect::Rear(ToRear::PeerObserved { peer: seller, outcome: PeerOutcome::Answered }));
        cx.emit(Effect::StepDone(trace, Action::ContractStored));
        // The router comes first: the peering that REAR starts goes through it.
        cx.emit(Effect::Network(entry.deploy_router(trace)));
        if let Some(request) = request {
            cx.emit(Effect::Rear(ToRear::Signed { request, key, contract: entry.bought(), trace }));
        }
        self.start_contract(entry, since, activate_by, cx.now);
        cx.emit(Effect::Changed { contract: id });
    }

    fn verify_contract(&self, now: Time, key: Key, signed: Signed<Contract>) -> Result<(ContractEntry, Time), Refusal> {
        let malformed = |text: String| Refusal::new(Code::Malformed, text);
        let Some(own_order) = self.own_orders.get(&key) else { return Err(Code::NotFound.into()) };
        let seller = own_order.seller.node;
        let bad = |what: &dyn fmt::Display| malformed(format!("the contract from {seller} is not valid: {what}"));
        let since = match (&own_order.stage, own_order.mode) {
            (Stage::Reserving(tries), Mode::Direct) | (Stage::Purchasing(_, tries), Mode::Hold) => tries.since,
            _ => return Err(bad(&"it was not requested")),
        };
        let (contract, _) = Contract::verify(&signed, &self.me, &seller).map_err(|error| bad(&error))?;
        if contract.order != own_order.order {
            return Err(bad(&"it belongs to another order"));
        }
        if let Stage::Purchasing(purchase, _) = &own_order.stage
            && contract.held.as_ref().is_none_or(|held| held.purchase != **purchase)
        {
            return Err(bad(&"it belongs to another purchase"));
        }
        let endorsed = self.verify_endorsement(&contract.endorsement, &contract.tunnel_key, &seller, now);
        let abroad = endorsed.map_err(|error| bad(&error))? != self.domain;
        let record = ContractRecord {
            contract: signed,
            side: Side::Consumer,
            peer: own_order.seller.clone(),
            since,
            renew: own_order.renew,
            was_active: false,
            end: None,
            abroad,
            link: None,
        };
        ContractEntry::new(record).map(|entry| (entry, since)).ok_or_else(|| bad(&"cannot decode it"))
    }

    /// Handles the seller's hold: verifies and stores it, or releases it.
    pub(crate) fn accept_hold(&mut self, cx: &mut Context<'_>, key: Key, signed: Signed<Reserved>) {
        let Some(own_order) = self.own_orders.get_mut(&key) else { return };
        let seller = own_order.seller.node;
        let Stage::Reserving(Tries { since, .. }) = own_order.stage else { return };
        let reserved = match Reserved::verify(&signed, &own_order.order, &self.me, &seller) {
            Ok(reserved) => reserved.clone(),
            Err(error) => {
                let text = format!("the hold from {seller} is not valid: {error}");
                return self.reject_response(cx, key, Refusal::new(Code::Malformed, text));
            }
        };
        let Reserved { price, purchase_within, .. } = reserved;
        let (name, lapses) = (OrderName { buyer: self.me, key }, since + purchase_within);
        if lapses <= cx.now || !self.storage {
            let refusal = if self.storage {
                Refusal::new(
                    Code::Timeout,
                    format!("{seller} responded after the deadline for the purchase had passed"),
                )
            } else {
                full_disk_here(&self.me)
            };
            return self.fail_order(cx, key, refusal, Notify::Yes, EndReason::Released);
        }
        let request = own_order.request;
        let mut hold = HoldRecord {
            reserved: signed,
            side: Side::Consumer,
            peer: own_order.seller.clone(),
            renew: own_order.renew,
            lapses,
            purchased: None,
            end: None,
            abroad: false,
            link: None,
        };
        if let Some(front) = self.sales.by_back_order(&key)
            && let Err(refusal) = self.sign_front_hold(cx, front, &reserved, since, &mut hold)
        {
            return self.fail_order(cx, key, refusal, Notify::Yes, EndReason::Released);
        }
        if let Some(own_order) = self.own_orders.get_mut(&key) {
            own_order.stage = Stage::Held;
        }
        self.tasks.cancel(&Task::Retry(key));
        cx.emit(Effect::Keep(self.holds.add(name, hold)));
        cx.emit(Effect::Rear(ToRear::PeerObserved { peer: seller, outcome: PeerOutcome::Answered }));
        if let Some(request) = request {
            cx.emit(Effect::Rear(ToRear::Held { request, key, price, purchase_within: cx.now.until(lapses) }));
        }
        self.expiries.set(Expiry::Hold(name), lapses);
    }

    /// Handles an invalid response: rates the seller as failed, and gives up the order.
    pub(crate) fn reject_response(&mut self, cx: &mut Context<'_>, key: Key, refusal: Refusal) {
        let Some(own_order) = self.own_orders.get(&key) else { return };
        cx.emit(Effect::Rear(ToRear::PeerObserved { peer: own_order.seller.node, outcome: PeerOutcome::Failed }));
        self.fail_order(cx, key, refusal, Notify::Yes, EndReason::Released);
    }
}
