//! The seller's side of RESERVE: requests capacity from REAR, and signs holds and contracts.

use kernel::{
    AllocationId, ContractId, FlavourId, NodeId, Span, Ticket,
    planted::{self, Bug},
};
use manager_messages::{Customer, Share, ToDiscovery, ToFederation, ToRear};
use rear_proto::{
    Code, Contract, Endorsement, Mode, Order, Party, Refusal, Reserved, Response, Signed, Trace, away,
    extensions::{
        Extended as _, contract, hold,
        order::{DATA_LABEL, EXCESS, PROBE, STANDBY, WORKLOAD},
        reserve::AGE,
    },
    local::{Caller, Side},
    membership::Role,
    message::{EndReason, Reserve},
    price::Rate,
    story::Action,
    tunnel,
    unused::with_firm_time,
};

use super::{Manager, admit::orders_for_others};
use crate::{
    allocation::{data_name, node},
    config::MAX_DEADLINE,
    contract_entry::ContractEntry,
    messages::{Context, Effect},
    pending_releases::Notify,
    record::{ContractRecord, HoldRecord, OrderName},
    refusals::order_closed,
    relay,
    sales::{ContractDraft, PendingReserve, Phase, Sale, check_age},
    standbys,
    timers::Expiry,
    waiters::Waiters,
};

/// After this time, a buyer repeats an order for data whose earlier contract is still ending.
const RETURN_PAUSE: Span = Span::secs(1);

impl Manager {
    /// Handles RESERVE.
    pub(crate) fn handle_reserve(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: NodeId,
        caller: Caller,
        reserve: &Reserve,
        trace: Trace,
    ) -> Result<Option<Response>, Refusal> {
        let now = cx.now;
        let (order, abroad) = self.admit(now, &from, &caller, reserve)?;
        let name = OrderName { buyer: from, key: order.key };
        if !planted::is(Bug::ForgetRepeats) {
            if self.sales.get(&name).is_some() {
                return self.handle_repeat(now, ticket, &name, reserve);
            }
            if let Some(refusal) = self.keys.refusal(now, &name, &reserve.order.digest()) {
                return Err(refusal);
            }
        }
        // A relay counts the lapses of each of its members, so that one of them earns no pause for all.
        let is_for_others = orders_for_others(&caller) && !order.is_for_itself();
        self.within_limits(now, &caller, order)?;
        self.check_user(&caller, order)?;
        if !is_for_others {
            self.lapses.check(now, from, order.flavour)?;
        }
        self.count_order(now, order, &caller)?;
        let (allocation, flavour, partition) = (node(&name), order.flavour, order.partition);
        let returns = order.returns() || self.data_names.find(order).is_some();
        let deadline = reserve.deadline.min(MAX_DEADLINE);
        let resolving = self.role == Role::Supernode;
        let pending = PendingReserve {
            order: reserve.order.clone(),
            endorsement: reserve.endorsement.clone(),
            caller,
            abroad,
            waiters: ticket.into(),
            trace,
            deadline,
            until: now + deadline,
            since: self.promises_count_from(now, reserve.get(AGE)),
            resolving,
            excess: order.get(EXCESS).filter(|_| matches!(caller, Caller::Member(Role::Supernode))).map(Box::new),
            label: None,
            early_release: None,
        };
        let order = reserve.order.digest();
        let phase = Phase::Requested(Box::new(pending));
        self.sales.add_pending(name, Sale { order, allocation, phase, relay: None, is_for_others });
        if resolving {
            cx.emit(Effect::Discovery(ToDiscovery::Resolve { allocation, flavour, partition, returns, caller }));
        } else {
            self.request_capacity(cx, &name, flavour, None);
        }
        Ok(None)
    }

    /// Requests the ordered capacity from REAR. `flavour` is the flavour's id on this node.
    pub(crate) fn request_capacity(
        &mut self,
        cx: &mut Context<'_>,
        name: &OrderName,
        flavour: FlavourId,
        share: Option<Share>,
    ) {
        let Some(Sale { phase: Phase::Requested(pending), .. }) = self.sales.get(name) else { return };
        let Some(order) = pending.order.claimed() else { return };
        let away = Some(self.away_for(order)).filter(|away| *away > Span::ZERO);
        let (partition, ceiling) = (order.partition, order.ceiling);
        let workload = order.get(WORKLOAD);
        let holder = self.holder_of(pending);
        let excess = pending.excess.clone();
        let is_probe = order.mode == Mode::Hold && order.has(PROBE);
        // The supernode that the order has entered the domain by scopes its label.
        let scope = |label| share.as_ref().map_or(label, |share| self.labels.scoped(&share.partner, &label));
        let (label, inherits) = order.get(DATA_LABEL).map_or((None, false), |it| (Some(scope(it.0)), it.1));
        let share = share.or_else(|| relay::share_of(order, &pending.caller));
        let label = share.as_ref().map(|share| share.partner).zip(label);
        let inherited = || label.and_then(|(partner, label)| self.labels.inherited(&partner, &label));
        let data = data_name(order);
        let found = Some(self.data_names.allocation(order, away)).filter(|id| !self.labels.is_lost_to(id, data));
        let is_first = inherits && !order.returns() && self.data_names.find(order).is_none();
        let allocation = is_first.then(inherited).flatten().or(found).unwrap_or_else(|| node(name));
        let customer = Box::new(match share {
            Some(share) => Customer::Partner(share),
            None if pending.abroad => Customer::Foreign,
            None => Customer::Domain,
        });
        let domain = pending.endorsement.domain().filter(|_| pending.abroad).unwrap_or(self.domain);
        let standby =
            order.get(STANDBY).filter(|_| !is_probe).map(|key| standbys::id_at(&OrderName { key, ..*name }, &self.me));
        let (trace, buyer) = (pending.trace, name.buyer);
        if let Some(earlier) = self.sales.set_allocation(name, allocation) {
            // The buyer has lost contact through its earlier contract, and comes back by another path.
            return self.replace_sale(cx, name, earlier);
        }
        if let Some(Sale { phase: Phase::Requested(pending), .. }) = self.sales.get_mut(name) {
            pending.label = label.map(Box::new);
        }
        self.yield_to_members(cx, name);
        cx.emit(Effect::StepDone(trace, Action::ContractDrawn));
        cx.emit(Effect::Rear(ToRear::Reserve {
            allocation,
            buyer,
            flavour,
            partition,
            ceiling,
            is_probe,
            workload,
            name: data,
            customer,
            domain,
            standby,
            holder,
            excess,
            trace,
        }));
    }

    /// Returns the time without contact that this node grants for a new order.
    fn away_for(&self, order: &Order) -> Span {
        order.away().unwrap_or_default().min(self.config.max_away)
    }

    /// Ends the earlier sale of an allocation. The buyer has to repeat its new order, since two sales never share an allocation.
    fn replace_sale(&mut self, cx: &mut Context<'_>, name: &OrderName, earlier: OrderName) {
        if self.sales.get(&earlier).is_some_and(|sale| matches!(sale.phase, Phase::Live(_))) {
            self.end_sale(cx, earlier, EndReason::Lost, Notify::Yes, None);
        }
        let Some(allocation) = self.sales.get(name).map(|sale| sale.allocation) else { return };
        let refusal = Refusal::new(
            Code::Overloaded,
            "the borrower's stored data still belongs to an earlier contract, which is ending: repeat the order shortly",
        );
        self.denied(cx, allocation, refusal.retry_after(RETURN_PAUSE));
    }

    /// Handles REAR's grant: signs a hold or a contract, and responds.
    pub(crate) fn granted(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        price: Rate,
        notice: Option<Span>,
    ) {
        let Some(name) = self.sales.of_allocation(&allocation) else {
            // Nobody waits for it any more.
            return cx.emit(Effect::Rear(ToRear::Close { allocation, reason: EndReason::Released }));
        };
        let Some(pending) = self.sales.get_mut(&name).and_then(Sale::take_request) else { return };
        let PendingReserve { order: signed, abroad, waiters, trace, early_release, label, .. } = pending;
        if let Some(((partner, label), order)) = label.as_deref().zip(signed.claimed()) {
            cx.emit_all(self.labels.ordered(allocation, (*partner, data_name(order)), *label).map(Effect::Keep));
        }
        let (Some(order), None) = (signed.claimed().cloned(), &early_release) else {
            let (reason, released) = early_release.unwrap_or((EndReason::Released, Waiters::default()));
            return self.return_grant(cx, name, reason, waiters, released);
        };
        if check_age(cx.now, &order).is_err() || self.credentials.is_none() {
            return self.return_grant(cx, name, EndReason::Expired, waiters, Waiters::default());
        }
        let answer = match order.mode {
            Mode::Direct => {
                self.count_served(cx.now, &order);
                let draft = ContractDraft { signed, order, held: None, abroad };
                self.sign_contract(cx, name, draft, price, notice, trace)
            }
            Mode::Hold => {
                let purchase_within = self.config.purchase_within;
                let (term, extensions) = (self.config.granted_term(order.term), away::granted(self.away_for(&order)));
                let extensions = with_firm_time(extensions, self.firm_time(purchase_within, None));
                let mut reserved = Reserved { order: signed, price, term, purchase_within, at: cx.now, extensions };
                if let Some(notice) = notice {
                    reserved.set(hold::NOTICE, &notice);
                }
                Some(self.sign_hold(cx, name, reserved, abroad))
            }
        };
        match answer {
            Some(answer) => waiters.respond_all(cx, &answer),
            None => self.return_grant(cx, name, EndReason::Released, waiters, Waiters::default()),
        }
    }

    /// Returns capacity that nobody wants any more. `waiters` wait for the grant, `released` for its end.
    fn return_grant(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        reason: EndReason,
        waiters: Waiters,
        released: Waiters,
    ) {
        waiters.refuse(cx, order_closed(&name, reason));
        self.return_capacity(cx, name, reason);
        if let Some(sale) = self.sales.get_mut(&name) {
            sale.phase = Phase::Ending(released);
        }
    }

    /// Refuses an order that REAR can't reserve capacity for, or whose flavour Discovery can't resolve.
    pub(crate) fn denied(&mut self, cx: &mut Context<'_>, allocation: AllocationId, refusal: Refusal) {
        let Some(name) = self.sales.of_allocation(&allocation) else { return };
        let Some(pending) = self.sales.get_mut(&name).and_then(Sale::take_request) else { return };
        let Some(sale) = self.sales.remove(&name) else { return };
        self.report_vacated(cx, &name);
        let (until, most) = (cx.now + pending.deadline.times(2), self.config.max_refusals_per_buyer);
        if let Some((reason, released)) = pending.early_release {
            self.keys.release(name, reason, until, most);
            released.respond_all(cx, &Response::Released);
        } else if refusal.code() != Code::Overloaded {
            self.keys.refuse(name, sale.order, refusal.clone(), until, most);
        }
        pending.waiters.refuse(cx, refusal);
    }

    /// Signs and stores a hold.
    pub(crate) fn sign_hold(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        reserved: Reserved,
        abroad: bool,
    ) -> Response {
        if let Some(order) = reserved.order.claimed() {
            self.count_served(cx.now, order);
            let firm_until = reserved.firm_for().map(|firm| cx.now + firm);
            self.note_unused(cx, name, order.flavour, firm_until);
        }
        let hold = HoldRecord {
            lapses: cx.now + reserved.purchase_within,
            reserved: Signed::new(reserved, &self.signer),
            side: Side::Provider,
            peer: Party { node: name.buyer, addresses: Vec::new() },
            renew: false,
            purchased: None,
            end: None,
            abroad,
            link: self.hold_link(&name),
        };
        self.expiries.set(Expiry::Hold(name), hold.lapses);
        let answer = Response::Reserved(hold.reserved.clone());
        cx.emit(Effect::Keep(self.holds.add(name, hold)));
        if let Some(sale) = self.sales.get_mut(&name) {
            sale.phase = Phase::Held;
        }
        answer
    }

    /// Signs a contract over this node's own capacity.
    pub(crate) fn sign_contract(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        draft: ContractDraft,
        price: Rate,
        notice: Option<Span>,
        trace: Trace,
    ) -> Option<Response> {
        let now = cx.now;
        let ContractDraft { signed, order, held, abroad } = draft;
        let tunnel_key = tunnel::offered(&self.signer, &order.key);
        // The id of the allocation depends on it, so a contract keeps that of its hold.
        let of_hold = held.as_ref().and_then(|_| self.holds.get(&name)?.reserved.claimed());
        let away = of_hold.map_or_else(|| self.away_for(&order), |hold| hold.away().unwrap_or_default());
        let firm_for = self.firm_time(order.activate_within, None);
        let mut contract = Contract {
            order: signed,
            held,
            price,
            start: now,
            term: self.config.granted_term(order.term),
            activate_within: order.activate_within,
            backed_by: None,
            tunnel_key,
            endorsement: self.own_endorsement(tunnel_key)?,
            extensions: with_firm_time(away::granted(away), firm_for),
        };
        if let Some(notice) = notice {
            contract.set(contract::NOTICE, &notice);
        }
        let record = ContractRecord::sold(Signed::new(contract, &self.signer), name.buyer, now, abroad);
        let entry = ContractEntry::new(record)?;
        let (id, activate_by) = (entry.id, now + entry.activate_within);
        let sale = self.sales.get_mut(&name)?;
        sale.phase = Phase::Live(id);
        let allocation = sale.allocation;
        cx.emit(Effect::Keep(entry.row()));
        cx.emit(Effect::Rear(ToRear::Bind { allocation, contract: id }));
        self.report_contract(cx, &name, id);
        cx.emit(Effect::StepDone(trace, Action::ContractAnswered));
        cx.emit(Effect::Network(entry.deploy_router(trace)));
        let answer = Response::Contract(entry.record.contract.clone());
        self.start_contract(entry, now, activate_by, now);
        self.note_unused(cx, name, order.flavour, firm_for.map(|firm| now + firm));
        cx.emit(Effect::Changed { contract: id });
        Some(answer)
    }

    /// Tells Federation that an order has become a contract; Federation counts the partners' use of their quotas.
    pub(crate) fn report_contract(&self, cx: &mut Context<'_>, name: &OrderName, contract: ContractId) {
        if self.role == Role::Supernode {
            cx.emit(Effect::Federation(ToFederation::ContractMade { order: node(name), contract }));
        }
    }

    /// Tells Federation that nothing is left of an order.
    pub(crate) fn report_vacated(&self, cx: &mut Context<'_>, name: &OrderName) {
        if self.role == Role::Supernode {
            cx.emit(Effect::Federation(ToFederation::ReturnQuota { order: node(name) }));
        }
    }

    /// Endorses this node's own tunnel key: a member with its credentials, a supernode with its signature, which
    /// other domains accept too.
    pub(crate) fn own_endorsement(&self, key: [u8; 32]) -> Option<Endorsement> {
        let credentials = self.credentials.clone()?;
        Some(match self.role {
            Role::Supernode => Endorsement::vouch(key, credentials, &self.signer),
            Role::Node | Role::Catalogue => Endorsement::Member(credentials),
        })
    }
}
