//! At a relay: signs the *front* hold or contract for the requester, once the next hop has signed the *back* one.
//!
//! The relay must not promise more time than it has got, so each front time limit is *nested* inside the back one (see
//! `NestedTime`). The two promises are stored in one batch.

use kernel::{Span, Time, planted::Bug};
use manager_messages::ToRear;
use rear_proto::{Code, Contract, Order, Refusal, Reserved, Response, Signed};

use super::{
    Seller,
    sales::{Draft, Phase, Sale, check_age},
    sign::report_contract,
};
use crate::{
    agenda::Agenda,
    allocation::forwarding,
    contracts::ContractEntry,
    holds::{Holds, VerifiedHold},
    messages::{Context, Effect},
    record::{ContractRecord, OrderName},
    relay::{self, BackOrder, NestedTime, join_message},
    this_node::ThisNode,
};

impl Seller {
    /// Returns the draft of the front promise and the sale's back order, if the requester is still waiting.
    fn front_draft(
        &self,
        now: Time,
        me: &ThisNode,
        holds: &Holds,
        name: &OrderName,
    ) -> Result<(Draft, BackOrder), Refusal> {
        me.check_storage()?;
        let sale = self.sales.get(name).ok_or(Code::NotFound)?;
        let relay = sale.relay.ok_or(Code::NotFound)?;
        let (draft, until) = match &sale.phase {
            Phase::Requested(pending) => (pending.draft(), pending.until),
            Phase::Purchasing(purchasing) => {
                let hold = holds.get(name).ok_or(Code::NotFound)?;
                (Draft::of_hold(hold, &purchasing.purchase, purchasing.trace), purchasing.until)
            }
            Phase::Held | Phase::Live(_) | Phase::Ending(_) => return Err(Code::NotFound.into()),
        };
        if until <= now {
            return Err(Refusal::new(Code::Timeout, "the next node on the route to the provider responded too late"));
        }
        Ok((draft.ok_or(Code::NotFound)?, relay))
    }

    /// Signs the front contract after the next hop's contract `back` was verified, and pairs the two contracts.
    ///
    /// # Errors
    /// When the next hop's contract can't back a promise; the caller must then release it.
    pub(crate) fn sign_front(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        holds: &Holds,
        name: OrderName,
        back: &mut ContractEntry,
    ) -> Result<ContractEntry, Refusal> {
        let now = cx.now;
        let (draft, relay) = self.front_draft(now, me, holds, &name)?;
        let Draft { signed, order, held, abroad, .. } = draft;
        let credentials = me.credentials.as_ref().ok_or(Code::Unavailable)?;
        // An order that got a hold was checked and counted when the hold was signed.
        if held.is_none() {
            check_age(now, &order)?;
            self.rates.count_served(now, &order);
        }
        let price = relay::price(back.price, relay.margin, &order.ceiling)?;

        let spent = now.since(back.record.since);
        let nest = NestedTime::new(spent, me.config.nesting_margin, &[back.term, back.activate_within]);
        let longest_term = match held.as_ref().and_then(|held| held.reserved.claimed()) {
            Some(hold) => hold.term,
            None => me.config.granted_term(order.term),
        };
        let activate_within = nest.within(back.activate_within)?;
        let back_firm_for = back.record.contract.claimed().and_then(|contract| contract.firm_for);
        let firm_for = me.config.firm_time(activate_within, back_firm_for.map(|firm| firm.minus(spent)));
        let term = nest.within(back.term)?.min(longest_term);
        let away = if Bug::OutlastAway.is_active() {
            order.options.away.times(2)
        } else {
            // Grant less away time than the next hop, so that the back contract doesn't end before the front one.
            back.away.unwrap_or_default().minus(nest.margin).min(me.config.max_away)
        };

        let contract = Contract {
            order: signed,
            held,
            price,
            start: now,
            term,
            activate_within,
            backed_by: Some(back.digest),
            // The channel is encrypted from end to end, so the requester gets the provider's tunnel key.
            tunnel_key: back.tunnel_key,
            endorsement: relay::endorse(back.endorsement(), back.tunnel_key, relay.leaves, credentials, &me.signer),
            away,
            firm_for,
            notice: back.notice(),
        };

        let mut record = ContractRecord::sold(Signed::new(contract, &me.signer), name.buyer, now, abroad);
        record.pairing = Some(relay.pairing(back.id));
        let front = ContractEntry::new(record).ok_or(Code::Malformed)?;
        back.record.pairing = Some(relay.pairing(front.id));
        self.note_unused(cx, agenda, name, order.flavour, firm_for.map(|firm| now + firm));
        Ok(front)
    }

    /// Makes a sale live once its two contracts are stored, and responds to the requester.
    pub(crate) fn confirm_front(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        front: &ContractEntry,
        back: &ContractEntry,
    ) {
        let name = front.name();
        let (waiters, trace) = match self.sales.advance(&name, Phase::Live(front.id)) {
            Some(Phase::Requested(pending)) => (pending.waiters, pending.trace),
            Some(Phase::Purchasing(purchasing)) => (purchasing.waiters, purchasing.trace),
            Some(Phase::Held | Phase::Live(_) | Phase::Ending(_)) | None => return,
        };

        self.report_forwarding(cx, &name, &back.order);
        report_contract(cx, me, forwarding(&name), front, trace);
        cx.emit(Effect::Network(join_message(front, back, trace)));
        waiters.respond_all(cx, &Response::Contract(front.record.contract.clone()));
    }

    /// Asks REAR to record an allocation of type Forwarding for a relayed sale, unless REAR has one already.
    fn report_forwarding(&mut self, cx: &mut Context<'_>, name: &OrderName, back: &Order) {
        let Some(Sale { allocation, relay: Some(relay), .. }) = self.sales.get_mut(name) else { return };
        if relay.at_rear {
            return;
        }

        relay.at_rear = true;
        cx.emit(Effect::Rear(ToRear::Forward {
            allocation: *allocation,
            buyer: name.buyer,
            seller: back.seller,
            resources: back.partition,
        }));
    }

    /// Signs and stores the front hold after the next hop's hold `back` was verified, and responds to the requester.
    ///
    /// # Errors
    /// When the next hop's hold can't back a promise; the caller must then release it.
    pub(crate) fn sign_front_hold(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        holds: &mut Holds,
        name: OrderName,
        back: &mut VerifiedHold,
    ) -> Result<(), Refusal> {
        let now = cx.now;
        let (draft, relay) = self.front_draft(now, me, holds, &name)?;
        let order = &draft.order;
        let back_hold = &back.reserved;
        check_age(now, order)?;
        let back_order = back_hold.order.claimed().ok_or(Code::Malformed)?;
        let price = relay::price(back_hold.price, relay.margin, &order.ceiling)?;

        let limits = [back_hold.term, back_hold.purchase_within, order.activate_within];
        let nest = NestedTime::new(now.since(back.since), me.config.nesting_margin, &limits);
        // The term begins with the purchase, so none of it has passed yet.
        let nested_term = NestedTime { spent: Span::ZERO, ..nest }.within(back_hold.term)?;
        let term = nested_term.min(me.config.granted_term(order.term));
        let purchase_within = nest.within(back_hold.purchase_within)?;
        let firm_for = me.config.firm_time(purchase_within, back_hold.firm_for.map(|firm| firm.minus(nest.spent)));

        let reserved = Reserved {
            order: draft.signed.clone(),
            price,
            term,
            purchase_within,
            at: now,
            away: Span::ZERO,
            firm_for,
            notice: back_hold.notice,
        };

        back.record.pairing = Some(relay.pairing(name));
        self.report_forwarding(cx, &name, back_order);
        // Take the waiting callers out of the sale first, because `sign_hold` discards the previous phase.
        let previous_phase = self.sales.advance(&name, Phase::Held);
        let answer = self.sign_hold(cx, me, agenda, holds, &draft, reserved);
        if let Some(Phase::Requested(pending)) = previous_phase {
            pending.waiters.respond_all(cx, &answer);
        }
        Ok(())
    }
}
