//! The buyer's side: signs and sends orders, retries them, and gives them up.

use kernel::{Key, NodeId, OutgoingRequestId, RequestId, Span, Time};
use manager_messages::{Holder, OrderPlan, PeerOutcome, ToDiscovery, ToRear};
use rear_proto::{
    Code, Endorsement, Extensions, Order, Purchase, Refusal, Response, Signed, Trace, away,
    extensions::{
        Extended as _,
        order::{DATA_LABEL, PROBE, USER, WORKLOAD},
    },
    local::PathNews,
    membership::Role,
    message::EndReason,
    story::Action,
    tunnel,
};

use super::Manager;
use crate::{
    config::LOST_AFTER,
    messages::{Context, Effect},
    own_orders::{OwnOrder, Stage, Tries},
    pending_releases::Notify,
    pending_requests::Purpose,
    record::OrderName,
    refusals::{full_disk_here, is_no_response, key_reused, lapsed, order_closed},
    timers::Task,
};

/// Shortest delay before a request to a busy seller is repeated, even if it names a shorter one.
const MIN_RETRY_PAUSE: Span = Span::millis(50);

impl Manager {
    /// Signs an order and sends it.
    pub(crate) fn start_buying(&mut self, cx: &mut Context<'_>, request: RequestId, plan: OrderPlan, trace: Trace) {
        let now = cx.now;
        let key = plan.key;
        if self.own_orders.get(&key).is_some_and(|own_order| own_order.request == Some(request)) {
            return;
        }
        if let Err(refusal) = self.may_buy(now, &plan) {
            return cx.emit(Effect::Rear(ToRear::Refused { request, key, refusal }));
        }
        let mut order = Order {
            key,
            buyer: self.me,
            seller: plan.seller.node,
            placed: now,
            flavour: plan.flavour,
            epoch: plan.epoch,
            partition: plan.partition,
            mode: plan.mode,
            term: plan.term,
            activate_within: plan.activate_within.unwrap_or(self.config.activate_within),
            ceiling: plan.ceiling,
            tunnel_key: tunnel::offered(&self.signer, &plan.channel.unwrap_or(key)),
            extensions: rear_proto::unused::for_itself(away::of_order(
                plan.away,
                plan.channel,
                Some(plan.renewal).filter(|renewal| *renewal != plan.term),
            )),
        };
        // A plain node buys the capacity of other domains from its own supernode.
        if let Some(user) = plan.user.filter(|_| plan.is_of_domain || self.role == Role::Node) {
            order.set(USER, &user);
        }
        if self.role == Role::Supernode && !plan.is_of_domain {
            self.add_holder(&mut order, Holder::new(self.me, plan.user), true);
            if let Some(label) = plan.data_label {
                order.set(DATA_LABEL, &(label.key, label.inherits));
            }
        }
        if let Some(workload) = plan.workload {
            // Without this node's secret, a seller could guess the names behind the id.
            let secret = self.signer.derive("tombolo workload 1", &[workload.as_bytes()]);
            order.set(WORKLOAD, &Key::derive("workload", &[&secret]));
        }
        if plan.is_probe {
            order.mark(PROBE);
        }
        if let Some(key) = plan.standby {
            self.standbys.place(now, OrderName { buyer: self.me, key }, &mut order, &plan.seller, None);
        }
        let own_order = OwnOrder {
            request: Some(request),
            trace,
            seller: plan.seller,
            order: Signed::new(order, &self.signer),
            endorsement: None,
            mode: plan.mode,
            renew: plan.renew,
            user: plan.user,
            stage: Stage::Reserving(Tries::new(now, now + self.config.answer_within)),
        };
        self.own_orders.add(key, own_order);
        cx.emit(Effect::StepDone(trace, Action::ReserveSent));
        self.send_order_request(cx, key);
    }

    fn may_buy(&self, now: Time, plan: &OrderPlan) -> Result<(), Refusal> {
        let name = OrderName { buyer: self.me, key: plan.key };
        if self.own_orders.contains(&plan.key) || self.pending_releases.contains_key(&name) {
            return Err(key_reused(&name));
        }
        if let Some(reason) = self.keys.closed(now, &name) {
            return Err(order_closed(&name, reason));
        }
        if plan.seller.node == self.me {
            return Err(Refusal::new(Code::Malformed, "a node cannot buy from itself"));
        }
        if self.credentials.is_none() {
            return Err(Refusal::new(Code::NotAMember, "this node cannot yet prove that it is a member of its domain"));
        }
        self.check_storage().map_err(|_| full_disk_here(&self.me))
    }

    /// Purchases a hold.
    pub(crate) fn start_purchase(&mut self, cx: &mut Context<'_>, request: RequestId, key: Key, trace: Trace) {
        if let Err(refusal) = self.begin_purchase(cx, request, key, trace) {
            cx.emit(Effect::Rear(ToRear::Refused { request, key, refusal }));
        }
    }

    fn begin_purchase(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        key: Key,
        trace: Trace,
    ) -> Result<(), Refusal> {
        let name = OrderName { buyer: self.me, key };
        let Some(own_order) = self.own_orders.get_mut(&key) else {
            return Err(match self.keys.closed(cx.now, &name) {
                Some(reason) => lapsed(&name, reason),
                None => Refusal::new(Code::NotFound, format!("there is no reservation {key}")),
            });
        };
        match own_order.stage {
            Stage::Held => {}
            // The purchase is pending or done: the response goes to the caller that came first.
            Stage::Purchasing(..) | Stage::Live(_) => return Ok(()),
            Stage::Reserving(_) => {
                return Err(Refusal::new(
                    Code::Unavailable,
                    format!("the provider has not confirmed reservation {key} yet"),
                ));
            }
        }
        let Some(hold) = self.holds.get(&name) else {
            return Err(Refusal::new(Code::NotFound, format!("there is no reservation {key}")));
        };
        if !self.storage {
            return Err(full_disk_here(&self.me));
        }
        let purchase = Purchase { key, reserved: hold.reserved.digest(), extensions: Extensions::new() };
        let until = (cx.now + self.config.answer_within).min(hold.lapses.max(self.no_expiry_before));
        let tries = Tries::new(cx.now, until);
        (own_order.request, own_order.trace) = (Some(request), trace);
        own_order.stage = Stage::Purchasing(Box::new(Signed::new(purchase, &self.signer)), tries);
        self.send_order_request(cx, key);
        Ok(())
    }

    /// Sends RESERVE or PURCHASE.
    pub(crate) fn send_order_request(&mut self, cx: &mut Context<'_>, key: Key) {
        // A relay has only as long as one of its requester's tries. That is so short that each of its own tries may
        // take all the time left: a response to an earlier try is as good as one to the latest.
        let relayed = self.sales.by_back_order(&key).is_some();
        let try_within = if relayed { Span(u64::MAX) } else { self.config.try_within() };
        let Some(own_order) = self.own_orders.get(&key) else { return };
        let Some(endorsement) = self.endorsement_of(own_order) else { return };
        let Some((request, deadline)) = own_order.pending_request(cx.now, try_within, endorsement) else { return };
        let (to, trace) = (own_order.seller.clone(), own_order.trace);
        let request_id = self.send_request(cx, Purpose::Buy(key), to, request, deadline, trace);
        let sent = self.own_orders.tries(&key).map_or(0, |tries| tries.record_sent(request_id));
        // A relay retries early, while there is time, so that a message lost here does not reach its requester as a
        // timeout.
        let retry_early = relayed && sent < self.config.tries;
        let lost = cx.now + if retry_early { deadline.divided(2) } else { deadline.plus(LOST_AFTER) };
        self.tasks.set(Task::Retry(key), lost);
    }

    /// Returns the endorsement of the tunnel key in one of this node's orders.
    fn endorsement_of(&self, own_order: &OwnOrder) -> Option<Endorsement> {
        let own = || own_order.order.open(&self.me).ok().and_then(|order| self.own_endorsement(order.tunnel_key));
        own_order.endorsement.clone().or_else(own)
    }

    /// Retries a request without a response, or gives it up when its tries or its time are used up.
    pub(crate) fn retry_or_give_up(&mut self, cx: &mut Context<'_>, key: Key) {
        let Some(tries) = self.own_orders.tries(&key) else { return };
        if tries.may_repeat(cx.now, self.config.tries) {
            return self.send_order_request(cx, key);
        }
        let Some(own_order) = self.own_orders.get(&key) else { return };
        let peer = own_order.seller.node;
        cx.emit(Effect::Rear(ToRear::PeerObserved { peer, outcome: PeerOutcome::Silent }));
        cx.emit(unreachable(peer));
        let text = format!("{peer} did not answer in time");
        self.fail_order(cx, key, Refusal::new(Code::Timeout, text), Notify::Yes, EndReason::Released);
    }

    /// Handles the response to RESERVE or PURCHASE, or the lack of one.
    pub(crate) fn handle_order_response(
        &mut self,
        cx: &mut Context<'_>,
        key: Key,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        let Some(own_order) = self.own_orders.get(&key) else { return self.release_unwanted(cx, answer) };
        let (peer, purchasing) = (own_order.seller.node, matches!(own_order.stage, Stage::Purchasing(..)));
        let Some(tries) = self.own_orders.tries(&key) else { return };
        let (current, repeated) = (tries.is_latest(request_id), tries.is_repeated());
        let (refusal, responded) = match answer {
            Ok(Response::Contract(contract)) => return self.accept_contract(cx, key, contract),
            Ok(Response::Reserved(reserved)) => return self.accept_hold(cx, key, reserved),
            // An earlier try was refused; the latest may still get another response.
            _ if !current => return,
            Ok(Response::Refused(refusal)) => (refusal, true),
            Err(refusal) => (refusal, false),
            Ok(_) => {
                let refusal = Refusal::new(Code::Malformed, "unexpected response type");
                return self.reject_response(cx, key, refusal);
            }
        };
        if self.postpone_request(cx.now, key, &refusal) {
            return;
        }
        // Timeouts are retried. A seller that can't be reached is retried only for a PURCHASE, where a hold is at
        // stake; for a RESERVE, the next candidate is the better choice.
        if !responded && (refusal.code() == Code::Timeout || purchasing && is_no_response(&refusal)) {
            return self.try_again(cx, key);
        }
        if let Some(outcome) = rate_refusal(purchasing, responded, &refusal) {
            cx.emit(Effect::Rear(ToRear::PeerObserved { peer, outcome }));
        }
        // A seller that can't be reached has not refused the flavour, so another route to it may work.
        let unreached = !responded && refusal.code() == Code::Unavailable;
        cx.emit_all(unreached.then(|| unreachable(peer)));
        let refusal = if unreached { Refusal::new(Code::Timeout, format!("{peer} can't be reached")) } else { refusal };
        self.standbys.note_refusal(key, &refusal);
        // The seller may have granted the order all the same: an earlier try may still arrive there, and a response
        // that could not be decoded may have been a grant.
        let notify = if repeated || purchasing || refusal.code() == Code::Malformed { Notify::Yes } else { Notify::No };
        self.fail_order(cx, key, refusal, notify, EndReason::Released);
    }

    /// Postpones a request if a busy seller names a time for the retry; returns whether a response is still useful
    /// then.
    fn postpone_request(&mut self, now: Time, key: Key, refusal: &Refusal) -> bool {
        let Some(after) = refusal.retry_after.filter(|_| refusal.code() == Code::Overloaded) else { return false };
        let retry_at = now + after.max(MIN_RETRY_PAUSE);
        let is_useful = self.own_orders.tries(&key).is_some_and(|tries| tries.postpone(retry_at));
        if is_useful {
            self.tasks.set(Task::Retry(key), retry_at);
        }
        is_useful
    }

    /// Schedules another try after one without a response, or gives up.
    fn try_again(&mut self, cx: &mut Context<'_>, key: Key) {
        let retry_at = cx.now + self.config.repeat_after;
        let Some(tries) = self.own_orders.tries(&key) else { return };
        if tries.record_timeout(retry_at, self.config.tries) {
            self.tasks.set(Task::Retry(key), retry_at);
        } else {
            self.exhaust(cx, key);
        }
    }

    /// Gives up a request, even if it has tries left.
    pub(crate) fn exhaust(&mut self, cx: &mut Context<'_>, key: Key) {
        if let Some(tries) = self.own_orders.tries(&key) {
            tries.give_up();
        }
        self.retry_or_give_up(cx, key);
    }
}

/// Tells Discovery that an order has not reached a seller, so that the next one takes another path.
const fn unreachable(node: NodeId) -> Effect {
    Effect::Discovery(ToDiscovery::Path { node, news: PathNews::Unreachable })
}

/// Returns the rating for a seller that refused. Refusing to sell a hold breaks a promise. If the seller was not
/// reached, the refusal may come from this node itself, and is not counted.
fn rate_refusal(purchasing: bool, responded: bool, refusal: &Refusal) -> Option<PeerOutcome> {
    match refusal.code() {
        Code::Unavailable | Code::Overloaded if !responded => None,
        Code::Expired | Code::Overloaded | Code::Storage | Code::ClockSkew => Some(PeerOutcome::Answered),
        _ if purchasing => Some(PeerOutcome::Failed),
        _ => Some(PeerOutcome::Answered),
    }
}
