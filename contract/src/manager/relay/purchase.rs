//! PURCHASE at a relay: purchases the next hop's hold first.

use kernel::{Ticket, Time};
use rear_proto::{
    Code, Extensions, Purchase, Refusal, Signed, Trace,
    extensions::{Extended as _, purchase::AGE},
    message::PurchaseRequest,
};

use crate::{
    config::MAX_DEADLINE,
    manager::Manager,
    messages::Context,
    own_orders::{Stage, Tries},
    record::OrderName,
    refusals::key_reused,
    relay::ForwardedPurchase,
    sales::{Phase, Sale},
    timers::Expiry,
};

impl Manager {
    /// Purchases the next hop's hold, after the requester's PURCHASE of the hold given here.
    pub(crate) fn forward_purchase(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        name: OrderName,
        request: &PurchaseRequest,
        trace: Trace,
    ) -> Result<(), Refusal> {
        let now = cx.now;
        let not_held =
            || Refusal::new(Code::NotFound, format!("the sender has no reservation {} on this node", name.key));
        let deadline = request.deadline.min(MAX_DEADLINE);
        let since = self.promises_count_from(now, request.get(AGE));
        let key = self.sales.get(&name).and_then(|sale| sale.relay).ok_or_else(not_held)?.back;
        let hold = self.holds.get(&OrderName { buyer: self.me, key }).ok_or_else(not_held)?;
        let (reserved, lapses) = (hold.reserved.digest(), hold.lapses.max(self.no_expiry_before));
        let own_order = self
            .own_orders
            .get_mut(&key)
            .filter(|own_order| matches!(own_order.stage, Stage::Held))
            .ok_or_else(not_held)?;
        let until = now + deadline - self.config.hop_margin;
        if until <= now {
            return Err(Refusal::new(
                Code::Timeout,
                "the order's deadline is too close for this node to forward the order towards the provider",
            ));
        }
        let purchase = Purchase { key, reserved, extensions: Extensions::new() };
        let tries = Tries::new(since, until.min(lapses));
        own_order.trace = trace;
        own_order.stage = Stage::Purchasing(Box::new(Signed::new(purchase, &self.signer)), tries);
        let purchase = request.purchase.clone();
        let sale = self.sales.get_mut(&name).ok_or_else(not_held)?;
        let purchasing = ForwardedPurchase { purchase, waiters: ticket.into(), trace, until: now + deadline };
        sale.phase = Phase::Purchasing(Box::new(purchasing));
        // The PURCHASE came in time; from here on, the next hop's response decides.
        self.expiries.cancel(&Expiry::Hold(name));
        self.send_order_request(cx, key);
        Ok(())
    }

    /// Lets a repeated PURCHASE wait for the same response.
    pub(crate) fn join_purchase(
        &mut self,
        now: Time,
        ticket: Ticket,
        name: &OrderName,
        request: &PurchaseRequest,
    ) -> Result<(), Refusal> {
        let Some(Sale { phase: Phase::Purchasing(purchasing), .. }) = self.sales.get_mut(name) else {
            return Err(Code::NotFound.into());
        };
        if purchasing.purchase.digest() != request.purchase.digest() {
            return Err(key_reused(name));
        }
        purchasing.waiters.add_repeat(ticket)?;
        purchasing.until = purchasing.until.max(now + request.deadline.min(MAX_DEADLINE));
        Ok(())
    }
}
