//! Forwards an order to the next hop, or tells the requester why not.

use kernel::{AllocationId, Resources};
use manager_messages::{NextHop, OrderRoute, Share};
use rear_proto::{
    Code, Refusal, Signed,
    contract::LATEST_START,
    extensions::{
        Extended as _,
        order::{DATA_LABEL, EXCESS, STANDBY, USER},
    },
    local::Caller,
    message::EndReason,
    story::Action,
};

use crate::{
    allocation::forwarding,
    manager::Manager,
    messages::{Context, Effect},
    own_orders::{OwnOrder, Stage, Tries},
    record::OrderName,
    refusals::order_closed,
    relay::{self, BackOrder},
    sales::{PendingReserve, Phase, Sale},
};

impl Manager {
    /// Notes that an order exceeds its quota, and returns whether it can still wait for a turn.
    pub(crate) fn note_excess(&mut self, allocation: AllocationId, excess: Box<Resources>) -> bool {
        let Some(name) = self.sales.of_allocation(&allocation) else { return false };
        let Some(Sale { phase: Phase::Requested(pending), .. }) = self.sales.get_mut(&name) else { return false };
        pending.excess = Some(excess);
        pending.order.claimed().is_some_and(|order| order.has(STANDBY))
    }

    /// Handles Discovery's response: the route of an order.
    pub(crate) fn resolved(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        route: Result<OrderRoute, Refusal>,
        share: Option<Share>,
    ) {
        let Some(name) = self.sales.of_allocation(&allocation) else { return };
        let Some(Sale { phase: Phase::Requested(pending), .. }) = self.sales.get_mut(&name) else { return };
        if !std::mem::take(&mut pending.resolving) {
            return;
        }
        // A member may wait in line for longer than this node caches the offer. A partner's access is checked each time.
        let route = route.or_else(|refusal| {
            let order = pending.order.claimed().filter(|_| matches!(pending.caller, Caller::Member(_)));
            let earlier = order.and_then(|order| self.standbys.next_hop(cx.now, order));
            earlier.map(|next_hop| OrderRoute::Onward(Box::new(next_hop))).ok_or(refusal)
        });
        let done = match (&pending.early_release, route) {
            (Some((reason, _)), _) => Err(order_closed(&name, *reason)),
            (None, Err(refusal)) => Err(refusal),
            (None, Ok(OrderRoute::Here(flavour))) => return self.request_capacity(cx, &name, flavour, share),
            (None, Ok(OrderRoute::Onward(next_hop))) => self.forward(cx, name, *next_hop, share),
        };
        if let Err(refusal) = done {
            self.denied(cx, allocation, refusal);
        }
    }

    /// Signs this node's own order for the order of another node, and sends it to the next hop.
    fn forward(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        next_hop: NextHop,
        share: Option<Share>,
    ) -> Result<(), Refusal> {
        self.check_storage()?;
        let Some(credentials) = self.credentials.clone() else { return Err(Code::Unavailable.into()) };
        let Some(Sale { phase: Phase::Requested(pending), .. }) = self.sales.get(&name) else { return Ok(()) };
        let Some(front) = pending.order.claimed() else { return Err(Code::Malformed.into()) };
        if next_hop.seller.node == name.buyer || next_hop.seller.node == self.me {
            return Err(Refusal::new(
                Code::LoopDetected,
                "the route to this flavour leads back to the sender of the order",
            ));
        }
        let until = pending.until - self.config.hop_margin;
        if until <= cx.now {
            return Err(Refusal::new(
                Code::Timeout,
                "the order's deadline is too close for this node to forward the order towards the provider",
            ));
        }
        let mut order = relay::order(front, self.me, &next_hop);
        if let Some(share) = share.filter(|_| !next_hop.abroad) {
            if let Some((label, inherits)) = front.get(DATA_LABEL) {
                order.set(DATA_LABEL, &(self.labels.scoped(&share.partner, &label), inherits));
            }
            relay::add_share(&mut order, share);
        }
        if let Some(holder) = self.holder_of(pending) {
            self.add_holder(&mut order, holder, next_hop.abroad);
        }
        if let Some(user) = self.user_of(front).filter(|_| !pending.abroad && !next_hop.abroad) {
            order.set(USER, &user);
        }
        if let Some(excess) = pending.excess.as_deref() {
            order.set(EXCESS, excess);
        }
        if let Some(key) = front.get(STANDBY) {
            let relayed = Some((front.flavour, next_hop.clone()));
            self.standbys.place(cx.now, OrderName { buyer: name.buyer, key }, &mut order, &next_hop.seller, relayed);
        }
        let (key, mode) = (order.key, order.mode);
        let own = OrderName { buyer: self.me, key };
        // The same order was sent before, and is being released.
        if self.own_orders.contains(&key) || self.pending_releases.contains_key(&own) {
            return Err(order_closed(&name, EndReason::Released));
        }
        if let Some(reason) = self.keys.closed(cx.now, &own) {
            return Err(order_closed(&name, reason));
        }
        let PendingReserve { trace, since, .. } = **pending;
        let endorsement =
            relay::endorse(&pending.endorsement, front.tunnel_key, next_hop.abroad, &credentials, &self.signer);
        let leaves = matches!(pending.caller, Caller::Partner { .. });
        let relay = BackOrder { back: key, margin: next_hop.margin, leaves, at_rear: false };
        self.sales.set_back_order(&name, relay, forwarding(&name));
        let own_order = OwnOrder {
            user: None,
            request: None,
            trace,
            seller: next_hop.seller,
            order: Signed::new(order, &self.signer),
            endorsement: Some(endorsement),
            mode,
            renew: false,
            stage: Stage::Reserving(Tries::new(since, until)),
        };
        self.own_orders.add(key, own_order);
        cx.emit(Effect::StepDone(trace, Action::ReserveSent));
        self.send_order_request(cx, key);
        Ok(())
    }

    /// Tells the requester why the next hop did not deliver. This node's own order has already been given up.
    pub(crate) fn forward_failed(&mut self, cx: &mut Context<'_>, name: OrderName, refusal: &Refusal) {
        let refusal = relay::anonymised(refusal);
        let waits = |sale: &&Sale| matches!(sale.phase, Phase::Requested(_) | Phase::Purchasing(_));
        let Some(order) = self.sales.get(&name).filter(waits).map(|sale| sale.order) else { return };
        match self.sales.end(&name) {
            Some(Phase::Requested(pending)) => {
                let PendingReserve { waiters, deadline, .. } = *pending;
                waiters.refuse(cx, refusal.clone());
                let (until, most) = (cx.now + deadline.times(2), self.config.max_refusals_per_buyer);
                if self.awaits_next_hop(&name) {
                    // The next hop may have granted the order all the same. It is being released, so its key must not
                    // be used again.
                    self.keys.release(name, EndReason::Released, until.max(cx.now + LATEST_START), most);
                } else if refusal.code() != Code::Overloaded {
                    self.keys.refuse(name, order, refusal, until, most);
                }
                self.finish_unstarted(cx, name);
            }
            Some(Phase::Purchasing(purchasing)) => {
                let reason = if refusal.code() == Code::Expired { EndReason::Expired } else { EndReason::Released };
                purchasing.waiters.refuse(cx, refusal);
                self.front_hold_ended(cx, name, reason);
            }
            Some(Phase::Held | Phase::Live(_) | Phase::Ending(_)) | None => {}
        }
    }
}
