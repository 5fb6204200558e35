//! Passes RESERVE, PURCHASE and RENEW to the seller, and at a relay on to the next hop.
//!
//! Each handler returns the response, or `None` if the response is sent later with the request's ticket.

use kernel::{ContractId, FlavourId, NodeId, Span, planted::Bug};
use manager_messages::{Share, ToVfabric};
use rear_proto::{
    Code, Refusal, Renewal, Response, Signed, Trace,
    local::Side,
    membership::Role,
    message::{EndReason, PurchaseRequest, Renew, Reserve},
    story::Action,
};

use super::Manager;
use crate::{
    messages::{Context, Effect, Incoming},
    record::OrderName,
    refusals::{key_reused, lapsed, no_credentials, not_held, order_closed},
    releases::Notify,
    seller::{Draft, Grant, Phase, Sale},
};

/// The delay before a buyer may repeat an order whose data still belongs to an earlier contract that is ending.
const RETURN_PAUSE: Span = Span::secs(1);

impl Manager {
    /// Handles RESERVE.
    pub(super) fn handle_reserve(
        &mut self,
        cx: &mut Context<'_>,
        incoming: Incoming,
        reserve: &Reserve,
    ) -> Result<Option<Response>, Refusal> {
        let (order, abroad) = self.seller.admit(cx.now, &self.me, &incoming, reserve)?;
        let name = OrderName { buyer: incoming.from, key: order.key };
        if self.seller.sales().get(&name).is_some() && !Bug::ForgetRepeats.is_active() {
            return self.seller.repeat_reserve(cx.now, &self.holds, &self.contracts, incoming.ticket, &name, reserve);
        }

        self.seller.check_order(cx.now, &self.me, &self.holds, &self.contracts, &incoming.caller, order)?;
        self.seller.add(cx, &self.me, incoming, reserve, order, abroad);

        // A supernode has asked Discovery where the order leads, and continues in `resolved`.
        if self.me.role != Role::Supernode {
            self.sell_here(cx, &name, order.flavour, None);
        }
        Ok(None)
    }

    /// Requests this node's own capacity for an order.
    pub(super) fn sell_here(
        &mut self,
        cx: &mut Context<'_>,
        name: &OrderName,
        flavour: FlavourId,
        share: Option<Share>,
    ) {
        let Some(earlier) = self.seller.request_capacity(cx, &self.me, name, flavour, share) else { return };

        // An earlier sale still has the allocation with the buyer's data: the buyer has lost contact through that
        // contract, and comes back by another path. Two sales never share an allocation, so end the earlier contract,
        // and ask the buyer to repeat the new order.
        if self.seller.sales().get(&earlier).is_some_and(|sale| matches!(sale.phase, Phase::Live(_))) {
            self.end_sale(cx, earlier, EndReason::Lost, Notify::Yes, None);
        }
        let Some(allocation) = self.seller.sales().get(name).map(|sale| sale.allocation) else { return };
        let text = "the borrower's stored data still belongs to an earlier contract, which is ending: repeat the order shortly";
        self.seller.refuse(cx, &self.me, allocation, Refusal::new(Code::Overloaded, text).retry_after(RETURN_PAUSE));
    }

    /// Handles PURCHASE, which turns a hold into a contract.
    pub(super) fn handle_purchase(
        &mut self,
        cx: &mut Context<'_>,
        incoming: Incoming,
        request: &PurchaseRequest,
    ) -> Result<Option<Response>, Refusal> {
        let Incoming { ticket, from, trace, .. } = incoming;
        let purchase =
            request.purchase.open(&from).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
        self.me.check_clock(cx.now, request.now)?;
        self.me.check_storage()?;

        let name = OrderName { buyer: from, key: purchase.key };
        let Some(&Sale { phase: Phase::Held, allocation, relay, .. }) = self.seller.sales().get(&name) else {
            return self.seller.repeat_purchase(cx.now, &self.contracts, ticket, &name, purchase.reserved, request);
        };
        let hold = self.holds.get(&name).ok_or_else(|| not_held(&name))?;
        if hold.reserved.digest() != purchase.reserved {
            return Err(key_reused(&name));
        }
        // The hold may have run out although its timer hasn't fired yet.
        if hold.lapses.max(self.me.no_expiry_before) <= cx.now {
            self.end_sale(cx, name, EndReason::Expired, Notify::No, None);
            return Err(lapsed(&name, EndReason::Expired));
        }

        if let Some(relay) = relay {
            self.forward_purchase(cx, incoming, name, relay.back, request)?;
            return Ok(None);
        }

        let reserved = hold.reserved.claimed().ok_or_else(|| not_held(&name))?;
        let draft = Draft::of_hold(hold, &request.purchase, trace).ok_or_else(|| not_held(&name))?;
        if draft.order.options.is_probe {
            let key = name.key;
            let text =
                format!("reservation {key} only checks whether there is enough capacity, and cannot be purchased");
            return Err(Refusal::new(Code::Closed, text));
        }

        let grant = Grant { allocation, price: reserved.price, notice: reserved.notice };
        let answer = self
            .seller
            .sign_contract(cx, &self.me, &mut self.agenda, &mut self.contracts, draft, grant)
            .ok_or_else(no_credentials)?;
        // The hold has become the contract, and so has no end to record.
        self.holds.finish(cx, &self.me, &mut self.agenda, name, None);
        Ok(Some(answer))
    }

    /// Handles RENEW.
    pub(super) fn handle_renew(
        &mut self,
        cx: &mut Context<'_>,
        incoming: Incoming,
        renew: &Renew,
    ) -> Result<Option<Response>, Refusal> {
        let from = &incoming.from;
        let request = renew.request.open(from).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
        self.me.check_clock(cx.now, renew.now)?;
        self.me.check_storage()?;

        let id = ContractId::from(request.contract);
        let entry = self
            .contracts
            .get(&id)
            .filter(|entry| entry.digest == request.contract && entry.order.buyer == *from)
            .filter(|entry| entry.record.side == Side::Provider)
            .ok_or_else(|| Refusal::new(Code::NotFound, format!("there is no contract {id} with the sender")))?;
        if let Some(end) = entry.record.end {
            return Err(order_closed(&entry.name(), end.reason));
        }

        // A repeated request gets the same renewal, or at a relay waits for the pending one. Only a new request counts
        // towards the buyer's hourly limit.
        if let Some(granted) = entry.previous_grant(request.n, &renew.request)? {
            return Ok(Some(Response::Renewed(granted)));
        }
        entry.check_renewal(request, self.me.config.max_term, self.me.config.max_total_term)?;
        let is_pending = self.renewals.join(cx, &self.contracts, incoming.ticket, &id, renew)?;
        if is_pending {
            return Ok(None);
        }
        self.seller.count_renewal(cx.now, &self.me, &incoming)?;

        // A relay may only promise more time once the next hop has promised it.
        if entry.record.pairing.is_some() {
            self.renewals.forward(cx, &self.me, &mut self.agenda, &self.contracts, incoming, renew)?;
            return Ok(None);
        }

        let renewal = Renewal { request: renew.request.clone(), price: entry.price, term: request.term, at: cx.now };
        let signed = Signed::new(renewal, &self.me.signer);
        self.contracts.store_renewal(cx, &mut self.agenda, id, signed.clone(), request.term);
        cx.emit(Effect::Changed { contract: id });
        Ok(Some(Response::Renewed(signed)))
    }

    /// Looks up a contract that this node sold to a borrower, for Virtual Fabric.
    pub(super) fn look_up(&self, cx: &mut Context<'_>, inquiry: u64, id: ContractId, borrower: &NodeId, trace: Trace) {
        let found = self.contracts.sold_to(borrower, &id).map(|entry| entry.sold(self.seller.data_names()));
        if found.is_some() {
            cx.emit(Effect::StepDone(trace, Action::ContractFound));
        }
        cx.emit(Effect::Vfabric(ToVfabric::LookedUp { inquiry, found, trace }));
    }
}
