//! Connects the seller and the buyer of a relay, a supernode that resells capacity.
//!
//! The relay's seller receives a *front* order from the *requester*, and its buyer places a *back* order with the *next
//! hop*. The next hop's hold or contract returns the same way. `relay.rs` has the rules for both directions.

use kernel::{AllocationId, Key, Span, planted::Bug};
use manager_messages::{NextHop, OrderRoute, PeerOutcome, Share};
use rear_proto::{
    Code, Refusal, Request, Response, Trace,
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

/// Timeout for a request to vacate. It can be short, because the next hop responds without waiting for anything.
const ANSWER_WITHIN: Span = Span::secs(3);

/// How long the provider has to end its contract after a request to vacate. That is a little more than the time that
/// the provider gives its workers to save their tasks.
const VACATE_WITHIN: Span = Span::secs(65);

impl Manager {
    /// Handles Discovery's answer to where an order leads: to this node's own capacity, or to a next hop.
    pub(super) fn resolved(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        mut route: Result<OrderRoute, Refusal>,
        share: Option<Share>,
    ) {
        let Some((name, pending)) = self.seller.end_resolving(allocation) else { return };

        // A member may repeat a standby order for longer than this node caches the offer, so fall back on the route of
        // the previous repeat. A partner gets no such fallback, because its access must be checked each time.
        if route.is_err()
            && let Some(order) = pending.order.claimed()
            && matches!(pending.caller, Caller::Member(_))
            && let Some(next_hop) = self.buyer.standbys().next_hop(cx.now, order)
        {
            route = Ok(OrderRoute::Onward(Box::new(next_hop)));
        }

        let result = match (&pending.early_release, route) {
            (Some((reason, _)), _) => Err(order_closed(&name, *reason)),
            (None, Err(refusal)) => Err(refusal),
            (None, Ok(OrderRoute::Here(flavour))) => {
                self.sell_here(cx, &name, flavour, share);
                Ok(())
            }
            (None, Ok(OrderRoute::Onward(next_hop))) => self.forward(cx, name, *next_hop, share),
        };
        if let Err(refusal) = result {
            self.seller.refuse(cx, &self.me, allocation, refusal);
        }
    }

    /// Forwards the front order `name`, by placing a back order of this node's own with the next hop.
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

    /// Purchases the next hop's hold, because the requester has sent PURCHASE for the front hold `name`.
    pub(super) fn forward_purchase(
        &mut self,
        cx: &mut Context<'_>,
        Incoming { ticket, trace, .. }: Incoming,
        name: OrderName,
        back: Key,
        request: &PurchaseRequest,
    ) -> Result<(), Refusal> {
        if !matches!(self.buyer.orders().stage(&back), Some(Stage::Held)) {
            return Err(not_held(&name));
        }
        let hold = self.holds.get(&self.me.order(back)).ok_or_else(|| not_held(&name))?;

        // Stop waiting before the requester does, to leave time for storing the contracts and responding.
        let until = cx.now + request.deadline.min(MAX_DEADLINE);
        let own_until = until - self.me.config.hop_margin;
        if own_until <= cx.now {
            return Err(too_late_to_forward());
        }

        let since = self.me.promises_count_from(cx.now, request.age);
        let hold_lapses = hold.lapses.max(self.me.no_expiry_before);
        let tries = Tries::new(since, own_until.min(hold_lapses));
        self.buyer.sign_purchase(&self.me, back, hold, tries, trace);

        let purchase = ForwardedPurchase { purchase: request.purchase.clone(), waiters: ticket.into(), trace, until };
        self.seller.note_purchasing(&mut self.agenda, name, purchase);
        self.buyer.send(cx, &self.me, &mut self.agenda, back);
        Ok(())
    }

    /// Resells the verified contract `back`: signs the front contract, stores and starts both contracts, and responds
    /// to the requester.
    pub(super) fn resell(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        mut back: ContractEntry,
    ) -> Result<(), Refusal> {
        let front = self.seller.sign_front(cx, &self.me, &mut self.agenda, &self.holds, name, &mut back)?;
        self.buyer.advance(&mut self.agenda, back.order.key, Stage::Live(back.id));

        // The two contracts are stored in one atomic write, so a crash can't leave the front one without backing.
        if !Bug::KeepFrontOnly.is_active() {
            cx.emit(Effect::Keep(back.row()));
        }
        self.holds.finish(cx, &self.me, &mut self.agenda, back.name(), None);
        cx.emit(Effect::Keep(front.row()));
        self.holds.finish(cx, &self.me, &mut self.agenda, name, None);

        rate(cx, back.order.seller, PeerOutcome::Answered);
        self.seller.confirm_front(cx, &self.me, &front, &back);
        cx.emit(Effect::Changed { contract: front.id });
        cx.emit(Effect::Changed { contract: back.id });

        self.contracts.start(cx.now, &self.me, &mut self.agenda, back);
        self.contracts.start(cx.now, &self.me, &mut self.agenda, front);
        Ok(())
    }

    /// Asks the next hop to end the back contract of a resold allocation. If there is no live back contract, this
    /// evicts the allocation at once.
    ///
    /// The chain of contracts ends at the provider first, so that interrupted tasks can still send their results
    /// through it.
    pub(super) fn vacate(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let Some((name, back)) = self.back_contract(&allocation) else {
            self.evict(cx, allocation);
            return;
        };

        let next_hop = back.record.peer.clone();
        let mut release = release_message(back.name(), EndReason::Released);
        release.vacate = true;
        self.agenda.send(cx, Purpose::Vacate(name), next_hop, Request::Release(release), ANSWER_WITHIN, Trace::None);

        // Don't wait for ever: a repeated request to vacate doesn't postpone the eviction.
        self.agenda.tasks.set_earlier(Task::Evict(name), cx.now + VACATE_WITHIN);
    }

    /// Returns the name of a resold allocation's sale, and its back contract. `None` unless both contracts are live.
    fn back_contract(&self, allocation: &AllocationId) -> Option<(OrderName, &ContractEntry)> {
        let name = self.seller.sales().of_allocation(allocation)?;
        let Phase::Live(front) = self.seller.sales().get(&name)?.phase else { return None };
        let pairing = self.contracts.live(&front)?.record.pairing?;
        let back = self.contracts.live(&pairing.other)?;
        Some((name, back))
    }

    /// Handles the response to a request to vacate, and ends the sale at once unless the next hop has agreed.
    pub(super) fn handle_vacate_response(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        answer: &Result<Response, Refusal>,
    ) {
        // A node agrees by refusing to end the contract yet; see `handle_release`.
        let has_agreed = matches!(answer, Ok(Response::Refused(refusal)) if refusal.code() == Code::Unavailable);
        if !has_agreed {
            self.end_sale(cx, name, EndReason::Released, Notify::Yes, None);
        }
    }
}
