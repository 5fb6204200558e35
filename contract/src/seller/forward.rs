//! At a relay: prepares the order for the next hop, and tells the requester if nothing comes of it.

use kernel::Time;
use manager_messages::{NextHop, Share};
use rear_proto::{
    Code, Refusal,
    contract::LATEST_START,
    extensions::{
        Extended as _,
        order::{DATA_LABEL, EXCESS, STANDBY, USER},
    },
    local::Caller,
    message::EndReason,
};

use super::{
    Seller,
    sales::{PendingReserve, Phase, Sale},
};
use crate::{
    agenda::{Agenda, Expiry},
    allocation::forwarding,
    messages::Context,
    record::OrderName,
    refusals::{lapsed, order_closed, too_late_to_forward},
    relay::{self, BackOrder, ForwardedOrder, ForwardedPurchase},
    releases::Releases,
    this_node::ThisNode,
};

impl Seller {
    /// Returns this node's own order for the order of another node, and the link that the sale needs once it is sent.
    pub(crate) fn back_order(
        &self,
        now: Time,
        me: &ThisNode,
        name: OrderName,
        next_hop: NextHop,
        share: Option<Share>,
    ) -> Result<(ForwardedOrder, BackOrder), Refusal> {
        me.check_storage()?;
        let credentials = me.credentials.as_ref().ok_or(Code::Unavailable)?;
        let pending = self.sales.request(&name).ok_or(Code::NotFound)?;
        let front = pending.order.claimed().ok_or(Code::Malformed)?;
        if next_hop.seller.node == name.buyer || next_hop.seller.node == me.id {
            let text = "the route to this flavour leads back to the sender of the order";
            return Err(Refusal::new(Code::LoopDetected, text));
        }
        let until = pending.until - me.config.hop_margin;
        if until <= now {
            return Err(too_late_to_forward());
        }
        let mut order = relay::order(front, me.id, &next_hop);
        if let Some(share) = share.filter(|_| !next_hop.abroad) {
            if let Some((label, inherits)) = front.get(DATA_LABEL) {
                order.set(DATA_LABEL, &(self.labels.scoped(&share.partner, &label), inherits));
            }
            relay::add_share(&mut order, share);
        }
        if let Some(holder) = pending.holder(me) {
            me.add_holder(&mut order, holder, next_hop.abroad);
        }
        if let Some(user) = me.user_of(front).filter(|_| !pending.abroad && !next_hop.abroad) {
            order.set(USER, &user);
        }
        if let Some(excess) = pending.excess.as_deref() {
            order.set(EXCESS, excess);
        }
        let PendingReserve { trace, since, .. } = *pending;
        let standby = front.get(STANDBY).map(|key| (key, front.flavour));
        let endorsement =
            relay::endorse(&pending.endorsement, front.tunnel_key, next_hop.abroad, credentials, &me.signer);
        let leaves = matches!(pending.caller, Caller::Partner { .. });
        let back = BackOrder { back: order.key, margin: next_hop.margin, leaves, at_rear: false };
        Ok((ForwardedOrder { front: name, standby, order, endorsement, next_hop, trace, since, until }, back))
    }

    /// Notes that the order for the next hop is on its way.
    pub(crate) fn note_forwarded(&mut self, name: &OrderName, back: BackOrder) {
        self.sales.set_back_order(name, back, forwarding(name));
    }

    /// Notes that the purchase of the next hop's hold is on its way.
    pub(crate) fn note_purchasing(&mut self, agenda: &mut Agenda, name: OrderName, purchase: ForwardedPurchase) {
        self.sales.advance(&name, Phase::Purchasing(Box::new(purchase)));
        // The PURCHASE came in time; from here on, the next hop's response decides.
        agenda.expiries.cancel(&Expiry::Hold(name));
    }

    /// Refuses the forwarded RESERVE or PURCHASE of a sale that ends before the next hop has responded.
    pub(crate) fn abandon(&mut self, cx: &mut Context<'_>, me: &ThisNode, name: OrderName, reason: EndReason) {
        match self.sales.end(&name) {
            Some(Phase::Requested(pending)) => {
                pending.waiters.refuse(cx, order_closed(&name, reason));
                let until = cx.now + pending.deadline.times(2).max(LATEST_START);
                self.keys.release(name, reason, until, me.config.max_refusals_per_buyer);
            }
            Some(Phase::Purchasing(purchasing)) => purchasing.waiters.refuse(cx, lapsed(&name, reason)),
            Some(Phase::Held | Phase::Live(_) | Phase::Ending(_)) | None => {}
        }
    }

    /// Tells the requester why the next hop did not deliver. This node's own order has already been given up.
    ///
    /// After a PURCHASE, this returns the reason with which the hold that was given here must end.
    pub(crate) fn forward_failed(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        releases: &Releases,
        name: OrderName,
        refusal: &Refusal,
    ) -> Option<EndReason> {
        let refusal = relay::anonymised(refusal);
        let waits = |sale: &&Sale| matches!(sale.phase, Phase::Requested(_) | Phase::Purchasing(_));
        let order = self.sales.get(&name).filter(waits)?.order;
        match self.sales.end(&name) {
            Some(Phase::Requested(pending)) => {
                let PendingReserve { waiters, deadline, .. } = *pending;
                waiters.refuse(cx, refusal.clone());
                let (until, most) = (cx.now + deadline.times(2), me.config.max_refusals_per_buyer);
                if self.awaits_next_hop(me, releases, &name) {
                    // The next hop may have granted the order all the same. It is being released, so its key must not
                    // be used again.
                    self.keys.release(name, EndReason::Released, until.max(cx.now + LATEST_START), most);
                } else if refusal.code() != Code::Overloaded {
                    self.keys.refuse(name, order, refusal, until, most);
                }
                self.finish_unstarted(cx, me, agenda, releases, name);
            }
            Some(Phase::Purchasing(purchasing)) => {
                let reason = if refusal.code() == Code::Expired { EndReason::Expired } else { EndReason::Released };
                purchasing.waiters.refuse(cx, refusal);
                return Some(reason);
            }
            Some(Phase::Held | Phase::Live(_) | Phase::Ending(_)) | None => {}
        }
        None
    }
}
