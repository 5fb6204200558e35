//! At a relay: prepares the *back* order for the next hop, and tells the requester if that order fails.

use kernel::Time;
use manager_messages::{DataLabel, NextHop, Share};
use rear_proto::{Code, Refusal, contract::LATEST_START, local::Caller, message::EndReason};

use super::{
    Seller,
    sales::{PendingReserve, Phase},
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
    /// Prepares the back order for the front order `name`.
    ///
    /// Returns the order for this node's buyer to place, and the pairing to pass to [`Self::note_forwarded`] afterwards.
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
        // Stop waiting before the requester does, to leave time for storing the promises and responding.
        let until = pending.until - me.config.hop_margin;
        if until <= now {
            return Err(too_late_to_forward());
        }

        let mut order = relay::order(front, me.id, &next_hop);
        // A partner's terms are only for the members of this domain.
        if !next_hop.abroad
            && let Some(share) = share
        {
            if let Some(label) = front.options.data_label {
                let key = self.labels.scoped(&share.partner, &label.key);
                order.options.data_label = Some(DataLabel { key, ..label });
            }
            order.options.share = Some(share.into());
        }
        if let Some(holder) = pending.holder(me) {
            me.add_holder(&mut order, holder, next_hop.abroad);
        }
        // A user's name is only sent within the domain.
        let is_within_domain = !pending.abroad && !next_hop.abroad;
        if is_within_domain {
            order.options.user = me.user_of(front);
        }
        order.options.excess.clone_from(&pending.excess);

        let PendingReserve { trace, since, .. } = *pending;
        let standby = front.options.standby.map(|key| (key, front.flavour));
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
        // The requester's PURCHASE came in time, so the front hold must not expire. The next hop's response decides.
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

    /// Tells the requester why the next hop did not grant the back order, which this node has already given up.
    ///
    /// If the failed request was a PURCHASE, this returns the reason with which the caller must end the front hold.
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
        let sale = self.sales.get(&name)?;
        let waits_for_next_hop = matches!(sale.phase, Phase::Requested(_) | Phase::Purchasing(_));
        if !waits_for_next_hop {
            return None;
        }

        let order = sale.order;
        match self.sales.end(&name)? {
            Phase::Requested(pending) => {
                let PendingReserve { waiters, deadline, .. } = *pending;
                waiters.refuse(cx, refusal.clone());

                let until = cx.now + deadline.times(2);
                let most = me.config.max_refusals_per_buyer;
                if self.awaits_next_hop(me, releases, &name) {
                    // The next hop may have granted the back order all the same. That order is being released, so the
                    // key that it is derived from must not be used again.
                    self.keys.release(name, EndReason::Released, until.max(cx.now + LATEST_START), most);
                } else if refusal.code() != Code::Overloaded {
                    self.keys.refuse(name, order, refusal, until, most);
                }
                self.finish_unstarted(cx, me, agenda, releases, name);
                None
            }
            Phase::Purchasing(purchasing) => {
                let reason = if refusal.code() == Code::Expired { EndReason::Expired } else { EndReason::Released };
                purchasing.waiters.refuse(cx, refusal);
                Some(reason)
            }
            Phase::Held | Phase::Live(_) | Phase::Ending(_) => None,
        }
    }
}
