//! Signs and sends this node's orders, and the purchases of its holds.

use kernel::{Key, RequestId, Span, Time};
use manager_messages::{Holder, OrderPlan};
use rear_proto::{
    Code, Endorsement, Order, Purchase, Refusal, Signed, Trace, contract::OrderOptions, membership::Role,
    message::EndReason, story::Action, tunnel,
};

use super::{
    Buyer,
    own_orders::{OwnOrder, Stage, Tries},
};
use crate::{
    agenda::{Agenda, Purpose, Task},
    config::LOST_AFTER,
    holds::Holds,
    messages::{Context, report_step},
    record::{HoldRecord, OrderName},
    refusals::{full_disk_here, key_reused, lapsed, order_closed},
    relay::ForwardedOrder,
    releases::Releases,
    this_node::ThisNode,
};

impl Buyer {
    /// Signs the order that REAR has planned, and sends it to the seller with RESERVE.
    pub(crate) fn start(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        releases: &Releases,
        (request, trace): (RequestId, Trace),
        plan: OrderPlan,
    ) -> Result<(), Refusal> {
        let now = cx.now;
        let key = plan.key;
        let is_repeat = self.orders.get(&key).is_some_and(|own_order| own_order.request == Some(request));
        if is_repeat {
            return Ok(());
        }
        self.may_buy(now, me, releases, &plan)?;

        let mut order = draft_order(now, me, &plan);
        if let Some(key) = plan.standby {
            self.standbys.place(now, OrderName { buyer: me.id, key }, &mut order, &plan.seller, None);
        }

        let own_order = OwnOrder {
            request: Some(request),
            trace,
            seller: plan.seller,
            order: Signed::new(order, &me.signer),
            endorsement: None,
            mode: plan.mode,
            renew: plan.renew,
            user: plan.user,
            stage: Stage::Reserving(Tries::new(now, now + me.config.answer_within)),
        };
        self.place(cx, me, agenda, key, own_order);
        Ok(())
    }

    /// Checks that a plan's key is unused, and that this node is in a position to buy.
    fn may_buy(&self, now: Time, me: &ThisNode, releases: &Releases, plan: &OrderPlan) -> Result<(), Refusal> {
        let name = OrderName { buyer: me.id, key: plan.key };
        if self.orders.get(&plan.key).is_some() || releases.contains(&name) {
            return Err(key_reused(&name));
        }
        if let Some(reason) = self.keys.closed(now, &name) {
            return Err(order_closed(&name, reason));
        }
        if plan.seller.node == me.id {
            return Err(Refusal::new(Code::Malformed, "a node cannot buy from itself"));
        }
        if me.credentials.is_none() {
            return Err(Refusal::new(Code::NotAMember, "this node cannot yet prove that it is a member of its domain"));
        }
        me.check_storage().map_err(|_| full_disk_here(&me.id))
    }

    /// At a relay: signs the back order that the seller has prepared, and sends it to the next hop.
    pub(crate) fn forward(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        releases: &Releases,
        forwarded: ForwardedOrder,
    ) -> Result<(), Refusal> {
        let ForwardedOrder { front, standby, mut order, endorsement, next_hop, trace, since, until } = forwarded;
        if let Some((key, flavour)) = standby {
            let relayed = Some((flavour, next_hop.clone()));
            self.standbys.place(cx.now, OrderName { key, ..front }, &mut order, &next_hop.seller, relayed);
        }

        // A back order's key is derived from the front order. If the key is in use, this node has forwarded the same
        // order before, and is releasing it.
        let own = me.order(order.key);
        if self.orders.get(&own.key).is_some() || releases.contains(&own) {
            return Err(order_closed(&front, EndReason::Released));
        }
        if let Some(reason) = self.keys.closed(cx.now, &own) {
            return Err(order_closed(&front, reason));
        }

        let own_order = OwnOrder {
            user: None,
            request: None,
            trace,
            seller: next_hop.seller,
            mode: order.mode,
            order: Signed::new(order, &me.signer),
            endorsement: Some(endorsement),
            renew: false,
            stage: Stage::Reserving(Tries::new(since, until)),
        };
        self.place(cx, me, agenda, own.key, own_order);
        Ok(())
    }

    /// Adds a signed order, and sends its first RESERVE.
    fn place(&mut self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, key: Key, own_order: OwnOrder) {
        if let Some(order) = own_order.order.claimed() {
            let Order { flavour, partition, ceiling, .. } = order;
            report_step(
                cx,
                own_order.trace,
                Action::ReserveSent,
                &[("request", &order.request_id()), ("flavour", flavour), ("amount", partition), ("maxPrice", ceiling)],
            );
        }
        self.orders.add(key, own_order);
        self.send(cx, me, agenda, key);
    }

    /// Purchases a hold for REAR.
    pub(crate) fn purchase(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        holds: &Holds,
        (request, trace): (RequestId, Trace),
        key: Key,
    ) -> Result<(), Refusal> {
        let name = me.order(key);
        let Some(own_order) = self.orders.get_mut(&key) else {
            return Err(match self.keys.closed(cx.now, &name) {
                Some(reason) => lapsed(&name, reason),
                None => Refusal::new(Code::NotFound, format!("there is no reservation {key}")),
            });
        };
        match own_order.stage {
            Stage::Held => {}
            // The purchase is already pending or done, and its result goes to the request that started it.
            Stage::Purchasing(..) | Stage::Live(_) => return Ok(()),
            Stage::Reserving(_) => {
                return Err(Refusal::new(
                    Code::Unavailable,
                    format!("the provider has not confirmed reservation {key} yet"),
                ));
            }
        }
        let Some(hold) = holds.get(&name) else {
            return Err(Refusal::new(Code::NotFound, format!("there is no reservation {key}")));
        };
        if !me.has_disk_space {
            return Err(full_disk_here(&me.id));
        }

        let hold_lapses = hold.lapses.max(me.no_expiry_before);
        let until = (cx.now + me.config.answer_within).min(hold_lapses);
        own_order.request = Some(request);
        self.sign_purchase(me, key, hold, Tries::new(cx.now, until), trace);
        self.send(cx, me, agenda, key);
        Ok(())
    }

    /// Signs the purchase of a hold. The caller then sends it with [`Self::send`].
    pub(crate) fn sign_purchase(&mut self, me: &ThisNode, key: Key, hold: &HoldRecord, tries: Tries, trace: Trace) {
        let Some(own_order) = self.orders.get_mut(&key) else { return };
        let purchase = Purchase { key, reserved: hold.reserved.digest() };
        own_order.trace = trace;
        own_order.stage = Stage::Purchasing(Box::new(Signed::new(purchase, &me.signer)), tries);
    }

    /// Sends an order's pending RESERVE or PURCHASE once, and sets the timer for the next try.
    pub(crate) fn send(&mut self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, key: Key) {
        let Some(own_order) = self.orders.get(&key) else { return };

        // All of a relay's tries must fit into one try of its requester. That time is too short to divide, so each try
        // may take all the time that is left: a response to an earlier try is as good as a response to the latest.
        let is_relayed = own_order.request.is_none();
        let try_within = if is_relayed { Span(u64::MAX) } else { me.config.try_within() };

        let Some(endorsement) = endorsement_of(me, own_order) else { return };
        let Some((request, deadline)) = own_order.pending_request(cx.now, try_within, endorsement) else { return };
        let seller = own_order.seller.clone();
        let request_id = agenda.send(cx, Purpose::Buy(key), seller, request, deadline, own_order.trace);
        let tries_sent = match self.orders.tries(&key) {
            Some(tries) => tries.record_sent(request_id),
            None => 0,
        };

        // A relay retries early, while there is still time, so that a message lost on this hop does not reach the
        // requester as a timeout.
        let retries_early = is_relayed && tries_sent < me.config.tries;
        let retry_after = if retries_early { deadline.divided(2) } else { deadline.plus(LOST_AFTER) };
        agenda.tasks.set(Task::Retry(key), cx.now + retry_after);
    }
}

/// Builds the unsigned order for a plan of REAR's, without the standby id.
fn draft_order(now: Time, me: &ThisNode, plan: &OrderPlan) -> Order {
    // The order only states the duration of a renewal if that differs from the term.
    let renewal = if plan.renewal == plan.term { None } else { Some(plan.renewal) };
    let mut order = Order {
        key: plan.key,
        buyer: me.id,
        seller: plan.seller.node,
        placed: now,
        flavour: plan.flavour,
        epoch: plan.epoch,
        partition: plan.partition,
        mode: plan.mode,
        term: plan.term,
        activate_within: plan.activate_within.unwrap_or(me.config.activate_within),
        ceiling: plan.ceiling,
        tunnel_key: tunnel::offered(&me.signer, &plan.channel.unwrap_or(plan.key)),
        options: OrderOptions {
            away: plan.away,
            channel: plan.channel,
            renewal,
            is_for_itself: true,
            is_probe: plan.is_probe,
            ..OrderOptions::default()
        },
    };

    // A user's name is only sent within the domain. An ordinary node's order always stays there, because it buys the
    // capacity of other domains from its own supernode.
    let stays_in_domain = plan.is_of_domain || me.role == Role::Node;
    if stays_in_domain {
        order.options.user = plan.user;
    }
    if me.role == Role::Supernode && !plan.is_of_domain {
        // The seller is in another domain (`is_abroad`), so it gets ids that it can't trace to a name.
        me.add_holder(&mut order, Holder::new(me.id, plan.user), true);
        order.options.data_label = plan.data_label;
    }

    if let Some(workload) = plan.workload {
        // Mix in this node's secret, or a seller could guess the names behind the workload's id.
        let secret = me.signer.derive("tombolo workload 1", &[workload.as_bytes()]);
        order.options.workload = Some(Key::derive("workload", &[&secret]));
    }

    order
}

/// Returns the endorsement of the tunnel key in one of this node's orders.
fn endorsement_of(me: &ThisNode, own_order: &OwnOrder) -> Option<Endorsement> {
    match &own_order.endorsement {
        Some(endorsement) => Some(endorsement.clone()),
        None => me.own_endorsement(own_order.order.open(&me.id).ok()?.tunnel_key),
    }
}
