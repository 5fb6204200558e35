//! Verifies and stores the holds and contracts that sellers send.
//!
//! An error tells the manager to give up the order, and to release what the seller has promised.

use std::fmt;

use kernel::{Key, NodeId, Time};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{Code, Contract, Mode, Order, Refusal, Reserved, Signed, local::Side, story::Action, user::UserName};

use super::{
    Buyer, Failure,
    own_orders::{OwnOrder, Stage, Tries},
    retry::reject,
};
use crate::{
    agenda::{Agenda, Task},
    contracts::{ContractEntry, Contracts},
    holds::{Holds, VerifiedHold},
    messages::{Context, Effect, rate, report_step},
    record::{ContractRecord, HoldRecord},
    refusals::full_disk_here,
    this_node::ThisNode,
};

impl Buyer {
    /// Verifies that a contract is signed by the seller, and is the one that the order with this key waits for.
    pub(crate) fn verify_contract(
        &self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        key: Key,
        signed: Signed<Contract>,
    ) -> Result<ContractEntry, Failure> {
        let now = cx.now;
        let own_order = self.orders.get(&key).ok_or_else(|| Refusal::from(Code::NotFound))?;
        let seller = own_order.seller.node;
        // The contract's time limits count from this node's first request, so they never end later here than at the
        // seller.
        let since = match (&own_order.stage, own_order.mode) {
            (Stage::Reserving(tries), Mode::Direct) | (Stage::Purchasing(_, tries), Mode::Hold) => tries.since,
            _ => return Err(reject_contract(cx, seller, &"it was not requested")),
        };

        let contract = match Contract::verify(&signed, &me.id, &seller) {
            Ok((contract, _)) => contract,
            Err(error) => return Err(reject_contract(cx, seller, &error)),
        };
        if contract.order != own_order.order {
            return Err(reject_contract(cx, seller, &"it belongs to another order"));
        }
        if let Stage::Purchasing(purchase, _) = &own_order.stage
            && contract.held.as_ref().is_none_or(|held| held.purchase != **purchase)
        {
            return Err(reject_contract(cx, seller, &"it belongs to another purchase"));
        }
        let endorser = match me.verify_endorsement(&contract.endorsement, &contract.tunnel_key, &seller, now) {
            Ok(domain) => domain,
            Err(error) => return Err(reject_contract(cx, seller, &error)),
        };

        let record = ContractRecord {
            contract: signed,
            side: Side::Consumer,
            peer: own_order.seller.clone(),
            since,
            renew: own_order.renew,
            was_active: false,
            end: None,
            abroad: endorser != me.domain,
            pairing: None,
        };
        match ContractEntry::new(record) {
            Some(entry) => Ok(entry),
            None => Err(reject_contract(cx, seller, &"cannot decode it")),
        }
    }

    /// Stores and starts a verified contract that this node has bought for itself. Returns the user whose usage the
    /// contract counts towards, if there is one.
    pub(crate) fn store_contract(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        holds: &mut Holds,
        contracts: &mut Contracts,
        entry: ContractEntry,
    ) -> Result<Option<UserName>, Failure> {
        let Order { key, seller, .. } = entry.order;
        let Some(&OwnOrder { request, trace, user, .. }) = self.orders.get(&key) else { return Ok(None) };
        check_usable(cx.now, me, seller, entry.record.since + entry.activate_within, "activating the contract")?;

        let contract = entry.id;
        self.advance(agenda, key, Stage::Live(contract));
        cx.emit(Effect::Keep(entry.row()));
        // If there was a hold, it has become the contract, and so has no end to record.
        holds.finish(cx, me, agenda, entry.name(), None);
        rate(cx, seller, PeerOutcome::Answered);
        report_step(cx, trace, Action::ContractStored, &[("contract", &contract), ("price", &entry.price)]);

        // Deploy the router before telling REAR, because REAR starts the peering, which goes through the router.
        cx.emit(Effect::Network(entry.deploy_router(trace)));
        if let Some(request) = request {
            cx.emit(Effect::Rear(ToRear::Signed { request, key, contract: entry.bought(me.domain), trace }));
        }

        contracts.start(cx.now, me, agenda, entry);
        cx.emit(Effect::Changed { contract });
        Ok(user)
    }

    /// Verifies a seller's hold. Returns `None` if the order with this key isn't waiting for a response to RESERVE.
    pub(crate) fn verify_hold(
        &self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        key: Key,
        signed: Signed<Reserved>,
    ) -> Result<Option<VerifiedHold>, Failure> {
        let Some(own_order) = self.orders.get(&key) else { return Ok(None) };
        let Stage::Reserving(Tries { since, .. }) = own_order.stage else { return Ok(None) };

        let seller = own_order.seller.node;
        let reserved = match Reserved::verify(&signed, &own_order.order, &me.id, &seller) {
            Ok(reserved) => reserved.clone(),
            Err(error) => return Err(reject(cx, seller, format!("the hold from {seller} is not valid: {error}"))),
        };
        let lapses = since + reserved.purchase_within;
        check_usable(cx.now, me, seller, lapses, "the purchase")?;

        let record = HoldRecord {
            reserved: signed,
            side: Side::Consumer,
            peer: own_order.seller.clone(),
            renew: own_order.renew,
            lapses,
            purchased: None,
            end: None,
            abroad: false,
            pairing: None,
        };
        Ok(Some(VerifiedHold { record, reserved, since }))
    }

    /// Stores a verified hold, and tells REAR if REAR has requested it.
    pub(crate) fn store_hold(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        holds: &mut Holds,
        key: Key,
        hold: VerifiedHold,
    ) {
        let seller = hold.record.peer.node;
        let purchase_within = cx.now.until(hold.record.lapses);
        self.advance(agenda, key, Stage::Held);
        holds.add(cx, agenda, me.order(key), hold.record);
        rate(cx, seller, PeerOutcome::Answered);
        if let Some(request) = self.orders.get(&key).and_then(|own_order| own_order.request) {
            cx.emit(Effect::Rear(ToRear::Held { request, key, price: hold.reserved.price, purchase_within }));
        }
    }

    /// Moves an order to its next stage after the seller has granted a request, and stops retrying that request.
    pub(crate) fn advance(&mut self, agenda: &mut Agenda, key: Key, stage: Stage) {
        if let Some(own_order) = self.orders.get_mut(&key) {
            own_order.stage = stage;
        }
        agenda.tasks.cancel(&Task::Retry(key));
    }
}

/// Rates a seller as failed for sending an invalid contract, and returns the failure of the order.
fn reject_contract(cx: &mut Context<'_>, seller: NodeId, what: &dyn fmt::Display) -> Failure {
    reject(cx, seller, format!("the contract from {seller} is not valid: {what}"))
}

/// Checks that this node can store a promise, and that the deadline for its next `step` has not passed.
fn check_usable(now: Time, me: &ThisNode, seller: NodeId, deadline: Time, step: &str) -> Result<(), Refusal> {
    if !me.has_disk_space {
        return Err(full_disk_here(&me.id));
    }
    if deadline <= now {
        return Err(Refusal::new(
            Code::Timeout,
            format!("{seller} responded after the deadline for {step} had passed"),
        ));
    }
    Ok(())
}
