//! Orders of the operator: from a reservation to a signed contract.
//!
//! An operator's order takes the same steps as a request of the orchestrator, with a request id from a separate range.
//! It ends as soon as the contract is signed. The contract's virtual node is only peered when an intent uses it.

use std::collections::{BTreeMap, VecDeque};

use kernel::{FlavourId, Key, NodeId, RequestId, Resources, Span, Ticket};
use manager_messages::{BoughtContract, OrderPlan, ToContract};
use rear_proto::{Code, Mode, Refusal, Trace, local::Candidate, message::EndReason, partition, price::Rate};

use super::{attempt::Attempt, orders::Orders, sellers::Sellers};
use crate::{
    capacity::Offers,
    messages::{CommandResponse, Context, Effect},
};

/// The open orders of the operator.
#[derive(Debug, Default)]
pub(super) struct OperatorOrders {
    open: BTreeMap<RequestId, OperatorOrder>,
}

/// An operator's order.
#[derive(Debug)]
pub(crate) struct OperatorOrder {
    /// Ticket of the operator that waits, if any.
    pub(crate) ticket: Option<Ticket>,
    pub(crate) flavour: FlavourId,
    pub(crate) need: Resources,
    pub(crate) exactly: bool,
    pub(crate) mode: Mode,
    pub(crate) term: Span,
    pub(crate) activate_within: Span,
    pub(crate) key: Key,
    pub(crate) stage: Stage,
    /// Other sellers of the same flavour.
    pub(crate) attempts: VecDeque<Attempt>,
    /// The number of sellers that have been tried.
    pub(crate) tries: u64,
}

/// The stage of the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    Finding,
    Reserving(Key),
    Held(Key),
    Purchasing(Key),
}

kernel::rebase!(OperatorOrders: open);
kernel::rebase!(OperatorOrder: attempts);

impl OperatorOrders {
    pub(super) fn pending(&self) -> usize {
        self.open.len()
    }

    pub(super) fn contains(&self, id: &RequestId) -> bool {
        self.open.contains_key(id)
    }

    pub(super) fn insert(&mut self, id: RequestId, order: OperatorOrder) {
        self.open.insert(id, order);
    }

    pub(super) fn drop_seller(&mut self, node: NodeId) {
        for order in self.open.values_mut() {
            order.attempts.retain(|attempt| attempt.seller.node != node);
        }
    }

    /// Handles the sellers of the ordered flavour that the index has returned, and tries the best.
    pub(super) fn found(
        &mut self,
        cx: &mut Context<'_>,
        offers: &Offers,
        sellers: &Sellers,
        orders: &mut Orders,
        id: RequestId,
        candidates: Vec<Candidate>,
    ) {
        let Some(order) = self.open.get_mut(&id).filter(|order| order.stage == Stage::Finding) else {
            return;
        };

        // If no seller is suitable, the operator is told why the last candidate wasn't.
        let text = format!("no candidate has the id {}: run 'tombolo discover' to list the candidates", order.flavour);
        let mut refusal = Refusal::new(Code::NotFound, text);
        let mut attempts = Vec::new();
        for candidate in candidates {
            if offers.is_own(&candidate.flavour) || sellers.is_removed(&candidate.flavour.provider.node) {
                continue;
            }
            let is_of_domain = offers.is_of_domain(&candidate.flavour);
            match order.attempt(candidate, is_of_domain) {
                Ok(attempt) => match sellers.check_price(attempt.price) {
                    Ok(()) => attempts.push(attempt),
                    Err(why) => refusal = why,
                },
                Err(why) => refusal = why,
            }
        }

        // The owner comes first, then relays by price.
        attempts.sort_by_key(|attempt| (!attempt.direct, attempt.price.amount, attempt.seller.node));
        order.attempts = attempts.into();
        self.try_next(cx, sellers, orders, id, refusal);
    }

    /// Tries the next seller of the flavour. If none is left, responds with `refusal`.
    pub(super) fn try_next(
        &mut self,
        cx: &mut Context<'_>,
        sellers: &Sellers,
        orders: &mut Orders,
        id: RequestId,
        refusal: Refusal,
    ) {
        let Some(order) = self.open.get_mut(&id) else { return };
        let Some(attempt) = order.attempts.pop_front() else {
            order.respond(cx, Err(refusal));
            self.open.remove(&id);
            return;
        };

        // Each seller gets an order with a key of its own. The first seller gets the operator's key.
        let key = match order.tries {
            0 => order.key,
            tries => Key::derive("order", &[order.key.as_bytes(), &tries.to_le_bytes()]),
        };
        order.tries += 1;
        order.stage = Stage::Reserving(key);
        orders.insert(key, id);

        // Unlike a workload, the operator's order brings no maximum price of its own.
        let ceiling = sellers.ceiling(&attempt, None);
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
            // The operator has chosen how long the capacity is needed, so the contract lasts even without contact.
            away: order.term,
            channel: None,
            renew: false,
            activate_within: Some(order.activate_within),
            ceiling,
        });
        cx.emit(Effect::Contract(ToContract::Start { request: id, wish: plan, trace: Trace::None }));
    }

    pub(super) fn held(&mut self, cx: &mut Context<'_>, id: RequestId, key: Key, price: Rate, purchase_within: Span) {
        if let Some(order) = self.open.get_mut(&id).filter(|order| order.stage == Stage::Reserving(key)) {
            order.stage = Stage::Held(key);
            order.respond(cx, Ok(CommandResponse::Held { key, price, purchase_within }));
        }
    }

    pub(super) fn purchase(
        &mut self,
        cx: &mut Context<'_>,
        orders: &mut Orders,
        ticket: Ticket,
        key: Key,
    ) -> Result<(), Refusal> {
        let id = match orders.request_of(&key) {
            Some(id) => id,
            None => {
                // The reservation may date from before the last restart. Only the Contract Manager knows, so assume
                // that the capacity is held.
                let id = orders.next_operator_id();
                self.insert(id, OperatorOrder { stage: Stage::Held(key), ..OperatorOrder::new(ticket, key) });
                orders.insert(key, id);
                id
            }
        };

        let Some(order) = self.open.get_mut(&id) else {
            return Err(Refusal::new(Code::Unavailable, format!("reservation {key} belongs to a workload")));
        };
        if order.stage != Stage::Held(key) {
            return Err(Refusal::new(Code::Unavailable, format!("reservation {key} is already being purchased")));
        }

        order.ticket = Some(ticket);
        order.stage = Stage::Purchasing(key);
        cx.emit(Effect::Contract(ToContract::Purchase { request: id, key, trace: Trace::None }));
        Ok(())
    }

    /// Completes an order whose contract is signed. Returns `false` if the order wasn't waiting for this contract.
    pub(super) fn signed(&mut self, cx: &mut Context<'_>, id: RequestId, key: Key, bought: &BoughtContract) -> bool {
        let Some(order) = self.open.get_mut(&id) else { return false };
        if order.stage != Stage::Reserving(key) && order.stage != Stage::Purchasing(key) {
            return false;
        }
        order.respond(cx, Ok(CommandResponse::Signed { contract: bought.id, price: bought.price }));
        self.open.remove(&id);
        true
    }

    pub(super) fn refused(
        &mut self,
        cx: &mut Context<'_>,
        sellers: &Sellers,
        orders: &mut Orders,
        id: RequestId,
        key: Key,
        refusal: Refusal,
    ) {
        let Some(order) = self.open.get_mut(&id) else { return };
        match order.stage {
            Stage::Reserving(known) if known == key => {
                orders.finish(cx, key);
                self.try_next(cx, sellers, orders, id, refusal);
            }
            Stage::Held(known) | Stage::Purchasing(known) if known == key => {
                order.respond(cx, Err(refusal));
                self.open.remove(&id);
                orders.finish(cx, key);
            }
            Stage::Finding | Stage::Reserving(_) | Stage::Held(_) | Stage::Purchasing(_) => {}
        }
    }

    /// Handles the end of an operator's order before a contract was signed.
    pub(super) fn ended(&mut self, cx: &mut Context<'_>, id: RequestId, key: Key, reason: EndReason) {
        if let Some(mut order) = self.open.remove(&id) {
            let text = format!("reservation {key} has ended: {}", reason.name());
            order.respond(cx, Err(Refusal::new(Code::Closed, text)));
        }
    }
}

impl OperatorOrder {
    /// Returns an order that asks for nothing yet.
    pub(crate) fn new(ticket: Ticket, key: Key) -> Self {
        Self {
            ticket: Some(ticket),
            flavour: FlavourId([0; 16]),
            need: Resources::default(),
            exactly: true,
            mode: Mode::Hold,
            term: Span::ZERO,
            activate_within: Span::ZERO,
            key,
            stage: Stage::Finding,
            attempts: VecDeque::new(),
            tries: 0,
        }
    }

    /// Responds to the operator, unless the operator has had a response already.
    pub(super) fn respond(&mut self, cx: &mut Context<'_>, result: Result<CommandResponse, Refusal>) {
        if let Some(ticket) = self.ticket.take() {
            cx.emit(Effect::Respond { ticket, result });
        }
    }

    /// Returns the attempt for one seller of the flavour.
    fn attempt(&self, candidate: Candidate, is_of_domain: bool) -> Result<Attempt, Refusal> {
        let flavour = &candidate.flavour;
        let partition = if self.exactly { self.need } else { partition::covering(flavour, &self.need)? };
        partition::check(flavour, &partition)?;
        let price = flavour.price_of(&partition).ok_or_else(|| {
            Refusal::new(Code::TooLarge, format!("flavour {}: the price is too large to compute", flavour.id))
        })?;
        Ok(Attempt::new(candidate, is_of_domain, partition, price))
    }
}
