//! Signs a relay's promise to the requester once the next hop has signed its own. Both are stored in one batch.

use kernel::{
    Span, Time,
    planted::{self, Bug},
};
use manager_messages::ToRear;
use rear_proto::{
    Code, Contract, Extensions, Order, Refusal, Reserved, Response, Signed, away,
    extensions::{Extended as _, contract, hold},
    unused::with_firm_time,
};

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
    /// Returns the input for the promise on this order, if the requester still waits.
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

    /// Signs the front contract after the next hop's contract was verified, and links the two.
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
        let since = back.record.since;
        let (Draft { signed, order, held, abroad, .. }, relay) = self.front_draft(now, me, holds, &name)?;
        let BackOrder { margin, leaves, .. } = relay;
        let credentials = me.credentials.as_ref().ok_or(Code::Unavailable)?;
        if held.is_none() {
            check_age(now, &order)?;
            self.rates.count_served(now, &order);
        }
        let price = relay::price(back.price, margin, &order.ceiling)?;
        let nest = NestedTime::new(now.since(since), me.config.nesting_margin, &[back.term, back.activate_within]);
        let reserved = held.as_ref().and_then(|held| held.reserved.claimed());
        let most = reserved.map_or(me.config.granted_term(order.term), |reserved| reserved.term);
        let activate_within = nest.within(back.activate_within)?;
        let backing = back.record.contract.claimed().and_then(Contract::firm_for).map(|firm| firm.minus(nest.spent));
        let firm_for = me.config.firm_time(activate_within, backing);
        let mut contract = Contract {
            order: signed,
            held,
            price,
            start: now,
            term: nest.within(back.term)?.min(most),
            activate_within,
            backed_by: Some(back.digest),
            tunnel_key: back.tunnel_key,
            endorsement: relay::endorse(back.endorsement(), back.tunnel_key, leaves, credentials, &me.signer),
            // The next hop must not end its contract before this one.
            extensions: away::granted(if planted::is(Bug::OutlastAway) {
                order.away().unwrap_or_default().times(2)
            } else {
                back.away.unwrap_or_default().minus(nest.margin).min(me.config.max_away)
            }),
        };
        contract.extensions = with_firm_time(contract.extensions, firm_for);
        if let Some(notice) = back.notice() {
            contract.set(contract::NOTICE, &notice);
        }
        let mut record = ContractRecord::sold(Signed::new(contract, &me.signer), name.buyer, now, abroad);
        record.link = Some(relay.link(back.id));
        let front = ContractEntry::new(record).ok_or(Code::Malformed)?;
        back.record.link = Some(relay.link(front.id));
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

    /// Tells REAR of a relayed allocation, the first time.
    fn report_forwarding(&mut self, cx: &mut Context<'_>, name: &OrderName, back: &Order) {
        let Some(Sale { allocation, relay: Some(relay), .. }) = self.sales.get_mut(name) else { return };
        if !std::mem::replace(&mut relay.at_rear, true) {
            let (allocation, buyer, seller, resources) = (*allocation, name.buyer, back.seller, back.partition);
            cx.emit(Effect::Rear(ToRear::Forward { allocation, buyer, seller, resources }));
        }
    }

    /// Signs the front hold after the next hop's hold was verified.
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
        let inner = &back.reserved;
        check_age(now, order)?;
        let back_order = inner.order.claimed().ok_or(Code::Malformed)?;
        let price = relay::price(inner.price, relay.margin, &order.ceiling)?;
        let times = [inner.term, inner.purchase_within, order.activate_within];
        let nest = NestedTime::new(now.since(back.since), me.config.nesting_margin, &times);
        // The term begins with the purchase, so none of it has passed yet.
        let term = NestedTime { spent: Span::ZERO, ..nest }.within(inner.term)?.min(me.config.granted_term(order.term));
        let purchase_within = nest.within(inner.purchase_within)?;
        let firm_for = me.config.firm_time(purchase_within, inner.firm_for().map(|firm| firm.minus(nest.spent)));
        let extensions = with_firm_time(Extensions::new(), firm_for);
        let mut reserved = Reserved { order: draft.signed.clone(), price, term, purchase_within, at: now, extensions };
        if let Some(notice) = inner.notice() {
            reserved.set(hold::NOTICE, &notice);
        }
        back.record.link = Some(relay.link(name));
        self.report_forwarding(cx, &name, back_order);
        let phase = self.sales.advance(&name, Phase::Held);
        let answer = self.sign_hold(cx, me, agenda, holds, &draft, reserved);
        if let Some(Phase::Requested(pending)) = phase {
            pending.waiters.respond_all(cx, &answer);
        }
        Ok(())
    }
}
