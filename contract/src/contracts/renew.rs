//! RENEW: extends a contract. Each renewal is a signed promise of its own.

use kernel::{ContractId, OutgoingRequestId, Span, Ticket, Time};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{Code, Refusal, Renewal, Request, Response, Signed, Trace, local::Side, message::Renew};

use super::{ContractEntry, Contracts};
use crate::{
    agenda::{Agenda, Expiry, Purpose, Task},
    config::LOST_AFTER,
    messages::{Context, Effect, rate},
    refusals::{is_no_response, order_closed},
    this_node::ThisNode,
};

impl Contracts {
    /// Stores a renewal that both parties signed, and extends the contract by its term.
    pub(crate) fn store_renewal(
        &mut self,
        cx: &mut Context<'_>,
        agenda: &mut Agenda,
        id: ContractId,
        renewal: Signed<Renewal>,
        term: Span,
    ) {
        let Some(entry) = self.get_mut(&id) else { return };
        cx.emit(Effect::Keep(entry.renew(renewal, term)));
        agenda.expiries.set(Expiry::Term(id), entry.ends());
    }

    /// Schedules the next renewal of a contract, if the contract is active and set to renew.
    pub(crate) fn plan_renewal(&self, now: Time, me: &ThisNode, agenda: &mut Agenda, id: ContractId) {
        let Some(entry) = self.get(&id) else { return };
        if entry.wants_renewal() {
            agenda.tasks.set(Task::Renew(id), entry.renew_at(me.config.renew_at_percent).max(now));
        }
    }

    /// Renews a contract at the operator's request.
    pub(crate) fn renew_by_hand(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        ticket: Ticket,
        id: ContractId,
    ) {
        let entry = match self.renewable(id) {
            Ok(entry) => entry,
            Err(refusal) => {
                cx.emit(Effect::Respond { ticket, result: Err(refusal) });
                return;
            }
        };

        // If a request is already on its way, the operator waits for the same response.
        let renewing = entry.begin_renewal(&me.signer);
        renewing.waiters.push(ticket);
        if renewing.inflight.is_none() {
            self.send_renew(cx, me, agenda, id);
        }
    }

    /// Returns a contract that the operator may renew: a live contract that this node has bought for itself.
    fn renewable(&mut self, id: ContractId) -> Result<&mut ContractEntry, Refusal> {
        let Some(entry) = self.get_mut(&id) else {
            return Err(Refusal::new(Code::NotFound, format!("there is no contract {id}")));
        };
        if entry.record.side == Side::Provider {
            return Err(Refusal::new(Code::Unavailable, format!("only the borrower can renew contract {id}")));
        }
        if entry.record.pairing.is_some() {
            let text = format!(
                "contract {id} was bought for resale, and is renewed only when the borrower \
                 renews the resold contract"
            );
            return Err(Refusal::new(Code::Unavailable, text));
        }
        if let Some(end) = entry.record.end {
            return Err(order_closed(&entry.name(), end.reason));
        }
        Ok(entry)
    }

    /// Requests a renewal, or retries that request.
    pub(crate) fn renew_due(&mut self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, id: ContractId) {
        let Some(entry) = self.live_mut(&id) else { return };
        entry.begin_renewal(&me.signer);
        self.send_renew(cx, me, agenda, id);
    }

    /// Sends the pending RENEW once, and sets the timer that repeats it if no response comes.
    fn send_renew(&mut self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, id: ContractId) {
        let Some(entry) = self.get_mut(&id) else { return };
        let Some(renewing) = &mut entry.renewing else { return };
        let deadline = me.config.answer_within;
        let request = Request::Renew(Renew { now: cx.now, deadline, request: renewing.request.clone() });
        let to = entry.record.peer.clone();
        renewing.inflight = Some(agenda.send(cx, Purpose::Renew(id), to, request, deadline, Trace::None));
        agenda.tasks.set(Task::Renew(id), cx.now + deadline + LOST_AFTER);
    }

    /// Handles the response to RENEW, or the lack of one.
    pub(crate) fn handle_renew_response(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        id: ContractId,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        let Some(entry) = self.live_mut(&id) else { return };
        let Some(renewing) = entry.renewing.as_mut() else { return };
        let (refusal, is_unanswered) = match answer {
            Ok(Response::Renewed(renewal)) => {
                self.accept_renewal(cx, me, agenda, id, renewal);
                return;
            }
            Ok(Response::Refused(refusal)) => (refusal, false),
            Err(refusal) => (refusal.clone(), is_no_response(&refusal)),
            Ok(_) => (Refusal::new(Code::Malformed, "unexpected response type"), false),
        };

        // Ignore the failure of an earlier try, because the latest try may still succeed.
        if renewing.inflight != Some(request_id) {
            return;
        }
        if !is_unanswered && !is_temporary(&refusal) {
            self.not_renewed(cx, agenda, id, refusal);
            return;
        }

        // Tell the waiting operators that this try has failed, but keep the request and repeat it after a pause.
        renewing.inflight = None;
        let waiters = std::mem::take(&mut renewing.waiters);
        let pause = entry.term.divided(20).min(Span::secs(10)).max(me.config.repeat_after);
        respond(cx, waiters, &Err(refusal));
        agenda.tasks.set(Task::Renew(id), cx.now + pause);
    }

    /// Verifies and stores the seller's renewal, and schedules the next one. An invalid renewal counts as a refusal.
    fn accept_renewal(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        id: ContractId,
        signed: Signed<Renewal>,
    ) {
        let Some(entry) = self.get_mut(&id) else { return };
        let Some(renewing) = &entry.renewing else { return };
        let seller = entry.order.seller;
        let number = entry.next_renewal();

        let verified_term = match Renewal::verify(&signed, &entry.digest, &entry.order.buyer, &seller) {
            Ok((renewal, request)) if renewal.request == renewing.request && request.n == number => Ok(renewal.term),
            Ok(_) => Err("it belongs to another request".to_owned()),
            Err(error) => Err(error.to_string()),
        };
        let term = match verified_term {
            Ok(term) => term,
            Err(what) => {
                let text = format!("the renewal from {seller} is not valid: {what}");
                rate(cx, seller, PeerOutcome::Failed);
                self.not_renewed(cx, agenda, id, Refusal::new(Code::Malformed, text));
                return;
            }
        };

        let waiters = entry.end_renewing();
        self.store_renewal(cx, agenda, id, signed, term);
        agenda.tasks.cancel(&Task::Renew(id));
        self.plan_renewal(cx.now, me, agenda, id);
        respond(cx, waiters, &Ok(()));
        cx.emit(Effect::Changed { contract: id });
    }

    /// Notes that the seller will not renew: the contract ends with its current term.
    fn not_renewed(&mut self, cx: &mut Context<'_>, agenda: &mut Agenda, id: ContractId, refusal: Refusal) {
        let Some(entry) = self.get_mut(&id) else { return };
        let waiters = entry.end_renewing();
        agenda.tasks.cancel(&Task::Renew(id));

        // REAR is told only once, and only if it expects the contract to be renewed.
        if entry.record.renew && !entry.renewal_refused {
            entry.renewal_refused = true;
            cx.emit(Effect::Rear(ToRear::NotRenewed { key: entry.order.key, refusal: refusal.clone() }));
        }
        respond(cx, waiters, &Err(refusal));
    }
}

/// Returns whether the refusal of a renewal may be temporary. That includes `Timeout`, which a relay returns when its
/// next hop does not respond.
fn is_temporary(refusal: &Refusal) -> bool {
    matches!(refusal.code(), Code::Overloaded | Code::Storage | Code::ClockSkew | Code::Timeout)
}

/// Tells the operators that waited for a renewal how it went.
fn respond(cx: &mut Context<'_>, waiters: Vec<Ticket>, result: &Result<(), Refusal>) {
    cx.emit_all(waiters.into_iter().map(|ticket| Effect::Respond { ticket, result: result.clone() }));
}
