//! RELEASE: tells the other party of an end until it responds, and handles the RELEASEs of other nodes.

use kernel::{NodeId, OutgoingRequestId, Ticket, Time};
use manager_messages::ToRear;
use rear_proto::{
    Code, Extensions, Refusal, Request, Response, Trace,
    extensions::{
        Extended as _,
        release::{VACATE, WITHDRAW_STANDBY},
    },
    flavour::Party,
    message::{EndReason, Release},
};

use super::Manager;
use crate::{
    config::LOST_AFTER,
    messages::{Context, Effect},
    pending_releases::{Notify, PendingRelease, ReleaseSubject},
    pending_requests::Purpose,
    record::OrderName,
    standbys,
    timers::{Expiry, Task},
};

impl Manager {
    /// Sends RELEASE to the other party until it responds or a lease has passed; see also [`Self::prolong_release`].
    pub(crate) fn start_release(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        peer: Party,
        reason: EndReason,
        awaited: bool,
        about: ReleaseSubject,
    ) {
        if self.pending_releases.contains_key(&name) {
            return;
        }
        self.pending_releases.insert(name, PendingRelease::new(peer, reason, awaited, about));
        self.expiries.set(Expiry::ReleaseRetries(name), cx.now + self.config.lease);
        self.send_release(cx, name);
    }

    /// Sends RELEASE once.
    pub(crate) fn send_release(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let Some(pending) = self.pending_releases.get(&name) else { return };
        if pending.expired {
            return self.finish_release(cx, &name);
        }
        let deadline = self.config.release_answer_within;
        let release =
            Release { key: name.key, buyer: name.buyer, reason: pending.reason, extensions: Extensions::new() };
        let to = pending.peer.clone();
        let request_id =
            self.send_request(cx, Purpose::Release(name), to, Request::Release(release), deadline, Trace::None);
        if let Some(pending) = self.pending_releases.get_mut(&name) {
            pending.record_sent(request_id);
        }
        self.tasks.set(Task::Release(name), cx.now + deadline + LOST_AFTER);
    }

    /// Handles the response to RELEASE, or the lack of one.
    pub(crate) fn handle_release_response(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        request_id: OutgoingRequestId,
        answer: &Result<Response, Refusal>,
    ) {
        let Some(pending) = self.pending_releases.get_mut(&name) else { return };
        if matches!(answer, Ok(Response::Released)) {
            return self.finish_release(cx, &name);
        }
        let Some(failures) = pending.record_timeout(request_id) else { return };
        if pending.expired {
            return self.finish_release(cx, &name);
        }
        let is_overdue = pending.is_overdue;
        self.tasks.set(Task::Release(name), cx.now + self.config.release_again(is_overdue).wait(failures));
    }

    /// Lets REAR wait for the response to the RELEASE of a contract until `awaited`. If the contract lasts without contact, its
    /// RELEASE is repeated until its term ends.
    pub(crate) fn prolong_release(&mut self, name: OrderName, awaited: Time, term: Option<Time>) {
        if let (Some(pending), Some(term)) = (self.pending_releases.get_mut(&name), term) {
            pending.until = Some(term);
            self.expiries.set(Expiry::ReleaseRetries(name), awaited);
        }
    }

    /// Stops retrying a RELEASE when the other party has ended the contract by itself: after one lease, unless the contract lasts
    /// without contact. After a lease, REAR waits no longer.
    ///
    /// A pending try may still get a response.
    pub(crate) fn stop_release_retries(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let now = cx.now;
        if let Some(pending) = self.pending_releases.get_mut(&name)
            && let Some(until) = pending.until.take_if(|until| *until > now)
        {
            pending.is_overdue = true;
            self.expiries.set(Expiry::ReleaseRetries(name), until);
            if std::mem::take(&mut pending.awaited) && name.buyer == self.me {
                let reason = pending.reason;
                self.report_end(cx, &name.key, reason);
            }
            return;
        }
        if self.pending_releases.get_mut(&name).is_some_and(|pending| !pending.stop()) {
            self.finish_release(cx, &name);
        }
    }

    /// Notes that the other party knows of an end, or that this node stops sending RELEASE.
    fn finish_release(&mut self, cx: &mut Context<'_>, name: &OrderName) {
        let Some(pending) = self.pending_releases.remove(name) else { return };
        self.tasks.cancel(&Task::Release(*name));
        self.expiries.cancel(&Expiry::ReleaseRetries(*name));
        let row = match pending.about {
            ReleaseSubject::Request => None,
            ReleaseSubject::Hold => self.holds.end_confirmed(name),
            ReleaseSubject::Contract(id) => self.contracts.end_confirmed(&id),
        };
        cx.emit_all(row.map(Effect::Keep));
        if pending.awaited && name.buyer == self.me {
            self.report_end(cx, &name.key, pending.reason);
        }
        if name.buyer == self.me {
            self.back_release_done(cx, &name.key);
        }
    }

    /// Resends all pending RELEASEs to a node that can be reached again.
    pub(crate) fn resend_releases(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        for name in self.releases_to(node) {
            self.send_release(cx, name);
        }
    }

    /// Drops the pending RELEASEs to a node that this node must no longer contact.
    pub(crate) fn drop_releases(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        for name in self.releases_to(node) {
            self.finish_release(cx, &name);
        }
    }

    fn releases_to(&self, node: &NodeId) -> Vec<OrderName> {
        self.pending_releases.iter().filter(|(_, it)| it.peer.node == *node).map(|(name, _)| *name).collect()
    }

    /// Withdraws a standby order from the sellers that this node has sent it to. If a message is lost, the order lapses.
    pub(crate) fn withdraw_standby(&mut self, cx: &mut Context<'_>, name: OrderName) {
        let deadline = self.config.release_answer_within;
        for (key, seller) in self.standbys.withdraw(cx.now, name) {
            let mut release =
                Release { key, buyer: self.me, reason: EndReason::Released, extensions: Extensions::new() };
            release.mark(WITHDRAW_STANDBY);
            self.send_request(cx, Purpose::WithdrawStandby, seller, Request::Release(release), deadline, Trace::None);
        }
    }

    /// Handles a RELEASE from the other party; responds when nothing of the order is left here.
    pub(crate) fn handle_release(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: NodeId,
        release: &Release,
    ) -> Result<Option<Response>, Refusal> {
        let Release { key, buyer, reason, .. } = *release;
        if release.has(WITHDRAW_STANDBY) {
            let name = OrderName { buyer: from, key };
            cx.emit(Effect::Rear(ToRear::Withdrawn { standby: standbys::id_at(&name, &self.me) }));
            self.withdraw_standby(cx, name);
            return Ok(Some(Response::Released));
        }
        let name = OrderName { buyer, key };
        // The sender knows of the end, so this node's own RELEASE to it is settled. The exception is one whose
        // response is awaited, because that response says that the capacity is free.
        let awaited = self.sales.by_back_order(&key).is_some() && buyer == self.me;
        if self
            .pending_releases
            .get(&name)
            .is_some_and(|pending| pending.peer.node == from && !pending.awaited && !awaited)
        {
            self.finish_release(cx, &name);
        }
        if buyer == from && buyer != self.me {
            if release.get(VACATE).is_some() && self.vacates_for_relay(cx, &name) {
                return Err(Refusal::new(
                    Code::Unavailable,
                    "the contract cannot end until the job's workers have saved their tasks",
                ));
            }
            if self.sales.get(&name).is_some() {
                self.end_sale(cx, name, reason, Notify::No, Some(ticket));
                return Ok(None);
            }
            if self.keys.closed(cx.now, &name).is_none() {
                // The RESERVE may still be on its way, and must then be refused.
                let until = cx.now + self.config.answer_within.times(2);
                self.keys.release(name, reason, until, self.config.max_refusals_per_buyer);
            }
        } else if buyer == self.me && buyer != from {
            self.released_by_seller(cx, from, key, reason);
        } else {
            let text = format!("reservation {key} of {buyer} belongs neither to the sender nor to this node");
            return Err(Refusal::new(Code::Malformed, text));
        }
        Ok(Some(Response::Released))
    }
}
