//! Signs a relay's promise to the requester once the next hop has signed its own. Both are stored in one batch.

use kernel::{
    Span, Time,
    planted::{self, Bug},
};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Code, Contract, Extensions, Order, Refusal, Reserved, Response, Signed, away,
    contract::PurchasedHold,
    extensions::{Extended as _, contract, hold},
    price::Rate,
    story::Action,
    unused::with_firm_time,
};

use crate::{
    contract_entry::ContractEntry,
    manager::Manager,
    messages::{Context, Effect},
    own_orders::Stage,
    record::{ContractRecord, HoldRecord, OrderName, RelayLink},
    relay::{self, BackOrder, NestedTime, join_message},
    sales::{ContractDraft, Phase, Sale, check_age},
    timers::Task,
};

impl Manager {
    /// Returns the link from a hold of this order to the next hop's hold behind it.
    pub(crate) fn hold_link(&self, name: &OrderName) -> Option<RelayLink<OrderName>> {
        let BackOrder { back, margin, leaves, .. } = self.sales.get(name)?.relay?;
        Some(RelayLink { other: OrderName { buyer: self.me, key: back }, margin, leaves })
    }

    /// Returns the input for the promise on this order, if the requester still waits.
    fn front_draft(&self, now: Time, name: &OrderName) -> Result<(ContractDraft, BackOrder), Refusal> {
        let not_found = || Refusal::from(Code::NotFound);
        let Sale { phase, relay, .. } = self.sales.get(name).ok_or_else(not_found)?;
        let relay = relay.ok_or_else(not_found)?;
        let (signed, held, until, abroad) = match phase {
            Phase::Requested(pending) => (pending.order.clone(), None, pending.until, pending.abroad),
            Phase::Purchasing(purchasing) => {
                let hold = self.holds.get(name).ok_or_else(not_found)?;
                let reserved = hold.reserved.claimed().ok_or_else(not_found)?;
                let held = PurchasedHold { reserved: hold.reserved.clone(), purchase: purchasing.purchase.clone() };
                (reserved.order.clone(), Some(held), purchasing.until, hold.abroad)
            }
            Phase::Held | Phase::Live(_) | Phase::Ending(_) => return Err(not_found()),
        };
        if until <= now {
            return Err(Refusal::new(Code::Timeout, "the next node on the route to the provider responded too late"));
        }
        let order = signed.claimed().ok_or_else(not_found)?.clone();
        Ok((ContractDraft { signed, order, held, abroad }, relay))
    }

    /// Signs the front contract after the next hop's contract was verified, and stores both.
    ///
    /// # Errors
    /// When the next hop's contract can't back a promise; the caller must then release it.
    pub(crate) fn sign_front(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        mut back: ContractEntry,
        since: Time,
    ) -> Result<(), Refusal> {
        let now = cx.now;
        self.check_storage()?;
        let (ContractDraft { signed, order, held, abroad }, relay) = self.front_draft(now, &name)?;
        let BackOrder { margin, leaves, .. } = relay;
        let Some(credentials) = self.credentials.clone() else { return Err(Code::Unavailable.into()) };
        if held.is_none() {
            check_age(now, &order)?;
            self.count_served(now, &order);
        }
        let price = relay::price(back.price, margin, &order.ceiling)?;
        let nest = NestedTime::new(now.since(since), self.config.nesting_margin, &[back.term, back.activate_within]);
        let reserved = held.as_ref().and_then(|held| held.reserved.claimed());
        let most = reserved.map_or(self.config.granted_term(order.term), |reserved| reserved.term);
        let activate_within = nest.within(back.activate_within)?;
        let backing = back.record.contract.claimed().and_then(Contract::firm_for).map(|firm| firm.minus(nest.spent));
        let firm_for = self.firm_time(activate_within, backing);
        let mut contract = Contract {
            order: signed,
            held,
            price,
            start: now,
            term: nest.within(back.term)?.min(most),
            activate_within,
            backed_by: Some(back.digest),
            tunnel_key: back.tunnel_key,
            endorsement: relay::endorse(back.endorsement(), back.tunnel_key, leaves, &credentials, &self.signer),
            // The next hop must not end its contract before this one.
            extensions: away::granted(if planted::is(Bug::OutlastAway) {
                order.away().unwrap_or_default().times(2)
            } else {
                back.away.unwrap_or_default().minus(nest.margin).min(self.config.max_away)
            }),
        };
        contract.extensions = with_firm_time(contract.extensions, firm_for);
        if let Some(notice) = back.notice() {
            contract.set(contract::NOTICE, &notice);
        }
        let mut record = ContractRecord::sold(Signed::new(contract, &self.signer), name.buyer, now, abroad);
        record.link = Some(RelayLink { other: back.id, margin, leaves });
        let front = ContractEntry::new(record).ok_or(Code::Malformed)?;
        back.record.link = Some(RelayLink { other: front.id, margin, leaves });
        self.note_unused(cx, name, order.flavour, firm_for.map(|firm| now + firm));
        self.store_both(cx, name, front, back, since);
        Ok(())
    }

    /// Stores both contracts of a relay, starts them, and responds to the requester.
    fn store_both(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        front: ContractEntry,
        back: ContractEntry,
        since: Time,
    ) {
        let now = cx.now;
        let back_name = back.name();
        if let Some(own_order) = self.own_orders.get_mut(&back_name.key) {
            own_order.stage = Stage::Live(back.id);
        }
        self.tasks.cancel(&Task::Retry(back_name.key));
        let Some(sale) = self.sales.get_mut(&name) else { return };
        let (waiters, trace) = match std::mem::replace(&mut sale.phase, Phase::Live(front.id)) {
            Phase::Requested(pending) => (pending.waiters, pending.trace),
            Phase::Purchasing(purchasing) => (purchasing.waiters, purchasing.trace),
            Phase::Held | Phase::Live(_) | Phase::Ending(_) => return,
        };
        let allocation = sale.allocation;
        cx.emit_all((!planted::is(Bug::KeepFrontOnly)).then(|| Effect::Keep(back.row())));
        self.hold_purchased(cx, back_name);
        cx.emit(Effect::Keep(front.row()));
        self.hold_purchased(cx, name);
        cx.emit(Effect::Rear(ToRear::PeerObserved { peer: back.order.seller, outcome: PeerOutcome::Answered }));
        self.report_forwarding(cx, &name, &back.order);
        cx.emit(Effect::Rear(ToRear::Bind { allocation, contract: front.id }));
        self.report_contract(cx, &name, front.id);
        cx.emit(Effect::StepDone(trace, Action::ContractAnswered));
        cx.emit(Effect::Network(join_message(&front, &back, trace)));
        let answer = Response::Contract(front.record.contract.clone());
        let (ids, front_by, back_by) = ([front.id, back.id], now + front.activate_within, since + back.activate_within);
        self.start_contract(back, since, back_by, now);
        self.start_contract(front, now, front_by, now);
        waiters.respond_all(cx, &answer);
        cx.emit_all(ids.map(|contract| Effect::Changed { contract }));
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
        name: OrderName,
        inner: &Reserved,
        since: Time,
        back: &mut HoldRecord,
    ) -> Result<(), Refusal> {
        let now = cx.now;
        self.check_storage()?;
        let (ContractDraft { signed, order, abroad, .. }, relay) = self.front_draft(now, &name)?;
        let BackOrder { margin, leaves, .. } = relay;
        check_age(now, &order)?;
        let back_order = inner.order.claimed().ok_or(Code::Malformed)?;
        let price: Rate = relay::price(inner.price, margin, &order.ceiling)?;
        let times = [inner.term, inner.purchase_within, order.activate_within];
        let nest = NestedTime::new(now.since(since), self.config.nesting_margin, &times);
        // The term begins with the purchase, so none of it has passed yet.
        let term =
            NestedTime { spent: Span::ZERO, ..nest }.within(inner.term)?.min(self.config.granted_term(order.term));
        let purchase_within = nest.within(inner.purchase_within)?;
        let firm_for = self.firm_time(purchase_within, inner.firm_for().map(|firm| firm.minus(nest.spent)));
        let extensions = with_firm_time(Extensions::new(), firm_for);
        let mut reserved = Reserved { order: signed, price, term, purchase_within, at: now, extensions };
        if let Some(notice) = inner.notice() {
            reserved.set(hold::NOTICE, &notice);
        }
        back.link = Some(RelayLink { other: name, margin, leaves });
        self.report_forwarding(cx, &name, back_order);
        let phase = self.sales.get_mut(&name).map(|sale| std::mem::replace(&mut sale.phase, Phase::Held));
        let answer = self.sign_hold(cx, name, reserved, abroad);
        if let Some(Phase::Requested(pending)) = phase {
            pending.waiters.respond_all(cx, &answer);
        }
        Ok(())
    }
}
