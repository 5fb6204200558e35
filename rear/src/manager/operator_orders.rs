//! Orders of the operator: reserve, purchase, release.
//!
//! An operator's order takes the same steps as a request, with a request id of a separate range, and ends with the
//! contract: its virtual node is peered when an intent uses it.

use kernel::{AllocationId, ContractId, Key, NodeId, RequestId, Span, Ticket};
use manager_messages::{BoughtContract, OfferQuery, OrderPlan, ToContract};
use rear_proto::{Code, Flavour, Refusal, Trace, local::Candidate, message::EndReason, price::Rate};

use super::Manager;
use crate::{
    allocation::{Allocation, Role, Status},
    messages::{CommandResponse, Context, Effect},
    operator_order::{OperatorOrder, OperatorOrderStage},
};

/// Operators' orders have request ids from here on; those of the orchestrator are lower.
const FIRST_OPERATOR_ID: u64 = 1 << 63;

impl Manager {
    pub(crate) fn reserve_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        mut order: OperatorOrder,
        provider: Option<NodeId>,
    ) {
        if self.orders.contains_key(&order.key) || self.bought.contains_key(&order.key) {
            let text = format!("idempotency key {} was already used for another order", order.key);
            return order.respond(cx, Err(Refusal::new(Code::KeyReused, text)));
        }
        if self.capacity.own(&order.flavour).is_some() {
            let text = format!("flavour {} is offered by this node, which can't buy from itself", order.flavour);
            return order.respond(cx, Err(Refusal::new(Code::NotFound, text)));
        }
        let id = self.next_operator_id();
        cx.emit(self.find(id, OfferQuery::Flavour(order.flavour, provider), 0));
        self.operator_orders.insert(id, order);
    }

    fn next_operator_id(&mut self) -> RequestId {
        self.count += 1;
        RequestId(FIRST_OPERATOR_ID | self.count)
    }

    pub(crate) fn found_for_operator(&mut self, cx: &mut Context<'_>, id: RequestId, candidates: Vec<Candidate>) {
        let Self { capacity, removed, .. } = self;
        let is_usable = |flavour: &Flavour| !capacity.is_own(flavour) && !removed.contains(&flavour.provider.node);
        let Some(order) = self.operator_orders.get_mut(&id).filter(|order| order.stage == OperatorOrderStage::Finding)
        else {
            return;
        };
        let text = format!("no candidate has the id {}: run 'tombolo discover' to list the candidates", order.flavour);
        let mut refusal = Refusal::new(Code::NotFound, text);
        let mut attempts = Vec::new();
        for candidate in candidates.into_iter().filter(|candidate| is_usable(&candidate.flavour)) {
            let is_of_domain = capacity.is_of_domain(&candidate.flavour);
            match order.attempt(candidate, is_of_domain) {
                Ok(attempt) => match self.config.max_price.check(attempt.price) {
                    Ok(()) => attempts.push(attempt),
                    Err(why) => refusal = why,
                },
                Err(why) => refusal = why,
            }
        }
        // The owner comes first, then relays by price.
        attempts.sort_by_key(|attempt| (!attempt.direct, attempt.price.amount, attempt.seller.node));
        order.attempts = attempts.into();
        self.try_next_for_operator(cx, id, refusal);
    }

    /// Tries the next seller of the flavour; without one, responds with the refusal.
    fn try_next_for_operator(&mut self, cx: &mut Context<'_>, id: RequestId, refusal: Refusal) {
        let Some(order) = self.operator_orders.get_mut(&id) else { return };
        let Some(attempt) = order.attempts.pop_front() else {
            order.respond(cx, Err(refusal));
            self.operator_orders.remove(&id);
            return;
        };
        // Each seller gets an order with its own key.
        let key = match order.tries {
            0 => order.key,
            n => Key::derive("order", &[order.key.as_bytes(), &n.to_le_bytes()]),
        };
        order.tries += 1;
        order.stage = OperatorOrderStage::Reserving(key);
        self.orders.insert(key, id);
        let ceiling = self.config.max_price.limit(attempt.ceiling(None, self.config.tolerance_percent));
        let plan = Box::new(OrderPlan {
            key,
            is_of_domain: attempt.is_of_domain(),
            user: None,
            seller: attempt.seller,
            flavour: attempt.flavour,
            epoch: attempt.epoch,
            partition: attempt.partition,
            mode: order.mode,
            is_probe: false,
            workload: None,
            data_label: None,
            standby: None,
            term: order.term,
            renewal: order.term,
            // The operator has chosen how long the capacity is needed.
            away: order.term,
            channel: None,
            renew: false,
            activate_within: Some(order.activate_within),
            ceiling,
        });
        cx.emit(Effect::Contract(ToContract::Start { request: id, wish: plan, trace: Trace::None }));
    }

    pub(crate) fn held_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        key: Key,
        price: Rate,
        purchase_within: Span,
    ) {
        if let Some(order) =
            self.operator_orders.get_mut(&id).filter(|order| order.stage == OperatorOrderStage::Reserving(key))
        {
            order.stage = OperatorOrderStage::Held(key);
            order.respond(cx, Ok(CommandResponse::Held { key, price, purchase_within }));
        }
    }

    pub(crate) fn purchase_for_operator(&mut self, cx: &mut Context<'_>, ticket: Ticket, key: Key) {
        let refuse = |code, text: String, cx: &mut Context<'_>| {
            cx.emit(Effect::Respond { ticket, result: Err(Refusal::new(code, text)) });
        };
        if let Some(allocation) = self.bought.get(&key).and_then(|id| self.capacity.allocation(id)) {
            // A repeated request, perhaps after a lost response: the contract is signed.
            if let (Allocation { role: Role::VirtualNode { price, .. }, .. }, Some(contract)) =
                (allocation, allocation.contract)
            {
                let result = Ok(CommandResponse::Signed { contract, price: *price });
                cx.emit(Effect::Respond { ticket, result });
            }
            return;
        }
        let id = match self.orders.get(&key).copied() {
            Some(id) if !self.operator_orders.contains_key(&id) => {
                return refuse(Code::Unavailable, format!("reservation {key} belongs to a workload"), cx);
            }
            Some(id) => id,
            // The reservation may be older than the last restart: the Contract Manager knows.
            None => {
                let id = self.next_operator_id();
                let order = OperatorOrder::new(ticket, key);
                self.operator_orders.insert(id, OperatorOrder { stage: OperatorOrderStage::Held(key), ..order });
                self.orders.insert(key, id);
                id
            }
        };
        let Some(order) = self.operator_orders.get_mut(&id) else { return };
        if order.stage != OperatorOrderStage::Held(key) {
            return refuse(Code::Unavailable, format!("reservation {key} is already being purchased"), cx);
        }
        order.ticket = Some(ticket);
        order.stage = OperatorOrderStage::Purchasing(key);
        cx.emit(Effect::Contract(ToContract::Purchase { request: id, key, trace: Trace::None }));
    }

    pub(crate) fn signed_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        key: Key,
        bought: BoughtContract,
    ) {
        let waits = |order: &&mut OperatorOrder| matches!(order.stage, OperatorOrderStage::Reserving(known) | OperatorOrderStage::Purchasing(known) if known == key);
        let Some(order) = self.operator_orders.get_mut(&id).filter(waits) else { return };
        order.respond(cx, Ok(CommandResponse::Signed { contract: bought.id, price: bought.price }));
        self.operator_orders.remove(&id);
        self.orders.remove(&key);
        self.allocate(cx, key, &bought, None);
    }

    pub(crate) fn refused_for_operator(&mut self, cx: &mut Context<'_>, id: RequestId, key: Key, refusal: Refusal) {
        let Some(order) = self.operator_orders.get_mut(&id) else { return };
        match order.stage {
            OperatorOrderStage::Reserving(known) if known == key => {
                self.order_ended(cx, key);
                self.try_next_for_operator(cx, id, refusal);
            }
            OperatorOrderStage::Held(known) | OperatorOrderStage::Purchasing(known) if known == key => {
                order.respond(cx, Err(refusal));
                self.operator_orders.remove(&id);
                self.order_ended(cx, key);
            }
            OperatorOrderStage::Finding
            | OperatorOrderStage::Reserving(_)
            | OperatorOrderStage::Held(_)
            | OperatorOrderStage::Purchasing(_) => {}
        }
    }

    /// Handles the end of an operator's order before a contract was signed.
    pub(crate) fn ended_for_operator(&mut self, cx: &mut Context<'_>, key: Key, reason: EndReason) {
        let Some(id) = self.orders.get(&key).copied() else { return };
        if let Some(mut order) = self.operator_orders.remove(&id) {
            let text = format!("reservation {key} has ended: {}", reason.name());
            order.respond(cx, Err(Refusal::new(Code::Closed, text)));
        }
    }

    /// Ends another node's hold or contract here; responds to the operator once the capacity is free.
    fn evict(&mut self, cx: &mut Context<'_>, ticket: Ticket, allocation: AllocationId) {
        self.evicting.entry(allocation).or_default().push(ticket);
        self.vacate(cx, allocation);
    }

    /// Ends the reservation, contract or allocation with this id.
    pub(crate) fn release_for_operator(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        id: [u8; 16],
        deletes_data: bool,
    ) {
        let key = Key(id);
        if self.orders.contains_key(&key) && !self.bought.contains_key(&key) {
            self.releasing.entry(key).or_default().push(ticket);
            cx.emit(Effect::Contract(ToContract::End { key, reason: EndReason::Released }));
            return;
        }
        let known = self.bought.get(&key).or_else(|| self.by_contract.get(&ContractId(id))).copied();
        let allocation = known.unwrap_or(AllocationId(id));
        if let Some(key) = self.key_of(&allocation) {
            self.releasing.entry(key).or_default().push(ticket);
            self.end_order(cx, key, None, EndReason::Released);
            return;
        }
        let hex = key.to_string();
        let matches_id = |a: &&Allocation| a.id == allocation || a.contract == Some(ContractId(id));
        let found = self.capacity.live_allocations().find(matches_id);
        if let Some(kept) = found.filter(|found| found.status == Status::Kept) {
            let id = kept.id;
            return self.remove_for_operator(cx, ticket, id, deletes_data);
        }
        let found = found.map(|found| (found.id, &found.role));
        let id = found.map_or(allocation, |(id, _)| id);
        let refusal = match found.map(|(_, role)| role) {
            Some(Role::Local { .. }) => Refusal::new(
                Code::Unavailable,
                format!("allocation {hex} is used by a workload: to release it, delete the workload"),
            ),
            Some(Role::Node { .. } | Role::Forwarding { .. }) => {
                // The response follows when the capacity is free; Contract informs the buyer.
                return self.evict(cx, ticket, id);
            }
            Some(Role::Found { .. }) => return self.remove_for_operator(cx, ticket, id, deletes_data),
            Some(Role::VirtualNode { .. }) | None => {
                Refusal::new(Code::NotFound, format!("no reservation, contract or allocation has the id {hex} here"))
            }
        };
        cx.emit(Effect::Respond { ticket, result: Err(refusal) });
    }
}
