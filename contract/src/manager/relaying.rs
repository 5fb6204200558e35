//! Connects the seller and the buyer of a relay: requests go from the first to the second, and promises come back.

use kernel::{
    AllocationId, Key, Span,
    planted::{self, Bug},
};
use manager_messages::{NextHop, OrderRoute, PeerOutcome, Share};
use rear_proto::{
    Code, Refusal, Request, Response, Trace,
    extensions::{Extended as _, purchase::AGE, release::VACATE},
    local::Caller,
    message::{EndReason, PurchaseRequest},
};

use super::Manager;
use crate::{
    agenda::{Purpose, Task},
    buyer::{Stage, Tries},
    config::MAX_DEADLINE,
    contracts::ContractEntry,
    messages::{Context, Effect, Incoming, rate},
    record::OrderName,
    refusals::{not_held, order_closed, too_late_to_forward},
    relay::ForwardedPurchase,
    releases::{Notify, release_message},
    seller::Phase,
};

/// The time for the next hop to respond, which it does without waiting for anything.
const ANSWER_WITHIN: Span = Span::secs(3);

/// The time for the provider to end its contract: a little more than its workers get.
const VACATE_WITHIN: Span = Span::secs(65);

impl Manager {
    /// Handles Discovery's response: the route of an order.
    pub(super) fn resolved(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        route: Result<OrderRoute, Refusal>,
        share: Option<Share>,
    ) {
        let Some((name, pending)) = self.seller.end_resolving(allocation) else { return };
        // A member may wait in line for longer than this node caches the offer. A partner's access is checked each time.
        let route = route.or_else(|refusal| {
            let order = pending.order.claimed().filter(|_| matches!(pending.caller, Caller::Member(_)));
            let earlier = order.and_then(|order| self.buyer.standbys().next_hop(cx.now, order));
            earlier.map(|next_hop| OrderRoute::Onward(Box::new(next_hop))).ok_or(refusal)
        });
        let done = match (&pending.early_release, route) {
            (Some((reason, _)), _) => Err(order_closed(&name, *reason)),
            (None, Err(refusal)) => Err(refusal),
            (None, Ok(OrderRoute::Here(flavour))) => return self.sell_here(cx, &name, flavour, share),
            (None, Ok(OrderRoute::Onward(next_hop))) => self.forward(cx, name, *next_hop, share),
        };
        if let Err(refusal) = done {
            self.seller.refuse(cx, &self.me, allocation, refusal);
        }
    }

    /// Sends the next hop this node's own order for the order of another node.
    fn forward(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        next_hop: NextHop,
        share: Option<Share>,
    ) -> Result<(), Refusal> {
        let (order, back) = self.seller.back_order(cx.now, &self.me, name, next_hop, share)?;
        self.buyer.forward(cx, &self.me, &mut self.agenda, &self.releases, order)?;
        self.seller.note_forwarded(&name, back);
        Ok(())
    }

    /// Purchases the next hop's hold, after the requester's PURCHASE of the hold given here.
    pub(super) fn forward_purchase(
        &mut self,
        cx: &mut Context<'_>,
        Incoming { ticket, trace, .. }: Incoming,
        name: OrderName,
        back: Key,
        request: &PurchaseRequest,
    ) -> Result<(), Refusal> {
        let is_held = matches!(self.buyer.orders().stage(&back), Some(Stage::Held));
        let hold = self.holds.get(&self.me.order(back)).filter(|_| is_held).ok_or_else(|| not_held(&name))?;
        let until = cx.now + request.deadline.min(MAX_DEADLINE);
        let own_until = until - self.me.config.hop_margin;
        if own_until <= cx.now {
            return Err(too_late_to_forward());
        }
        let since = self.me.promises_count_from(cx.now, request.get(AGE));
        let tries = Tries::new(since, own_until.min(hold.lapses.max(self.me.no_expiry_before)));
        self.buyer.sign_purchase(&self.me, back, hold, tries, trace);
        let purchase = ForwardedPurchase { purchase: request.purchase.clone(), waiters: ticket.into(), trace, until };
        self.seller.note_purchasing(&mut self.agenda, name, purchase);
        self.buyer.send(cx, &self.me, &mut self.agenda, back);
        Ok(())
    }

    /// Signs the front contract for the next hop's verified one, stores and starts both, and responds to the requester.
    pub(super) fn resell(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        mut back: ContractEntry,
    ) -> Result<(), Refusal> {
        let front = self.seller.sign_front(cx, &self.me, &mut self.agenda, &self.holds, name, &mut back)?;
        self.buyer.advance(&mut self.agenda, back.order.key, Stage::Live(back.id));
        if !planted::is(Bug::KeepFrontOnly) {
            cx.emit(Effect::Keep(back.row()));
        }
        self.holds.finish(cx, &self.me, &mut self.agenda, back.name(), None);
        cx.emit(Effect::Keep(front.row()));
        self.holds.finish(cx, &self.me, &mut self.agenda, name, None);
        rate(cx, back.order.seller, PeerOutcome::Answered);
        self.seller.confirm_front(cx, &self.me, &front, &back);
        cx.emit_all([front.id, back.id].map(|contract| Effect::Changed { contract }));
        self.contracts.start(cx.now, &self.me, &mut self.agenda, back);
        self.contracts.start(cx.now, &self.me, &mut self.agenda, front);
        Ok(())
    }

    /// Asks the next hop to end the contract behind an allocation. Without an active one, this evicts the allocation at once.
    ///
    /// The chain ends from its provider's end, so that interrupted tasks can still send their results through it.
    pub(super) fn vacate(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let chain = self.seller.sales().of_allocation(&allocation).and_then(|name| {
            let Phase::Live(front) = self.seller.sales().get(&name)?.phase else { return None };
            let back = self.contracts.live(&self.contracts.live(&front)?.record.link?.other)?;
            Some((name, back.name(), back.record.peer.clone()))
        });
        let Some((name, back, to)) = chain else { return self.evict(cx, allocation) };
        let mut release = release_message(back, EndReason::Released);
        release.set(VACATE, &());
        self.agenda.send(cx, Purpose::Vacate(name), to, Request::Release(release), ANSWER_WITHIN, Trace::None);
        self.agenda.tasks.set_earlier(Task::Evict(name), cx.now + VACATE_WITHIN);
    }

    /// Ends the sale unless the next hop has agreed. It may be unreachable, or too old to wait for its workers.
    pub(super) fn handle_vacate_response(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        answer: &Result<Response, Refusal>,
    ) {
        if !matches!(answer, Ok(Response::Refused(refusal)) if refusal.code() == Code::Unavailable) {
            self.end_sale(cx, name, EndReason::Released, Notify::Yes, None);
        }
    }
}
