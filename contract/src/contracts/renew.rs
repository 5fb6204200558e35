//! RENEW: extends a contract. Each renewal is a signed promise of its own.

use kernel::{ContractId, OutgoingRequestId, Span, Ticket, Time};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{Code, Extensions, Refusal, Renewal, Request, Response, Signed, Trace, local::Side, message::Renew};

use super::Contracts;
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
        let refusal = match self.get_mut(&id) {
            Some(entry) if entry.record.link.is_some() && entry.record.side == Side::Consumer => Refusal::new(
                Code::Unavailable,
                format!(
                    "contract {id} was bought for resale, and is renewed only when the borrower \
                     renews the resold contract"
                ),
            ),
            None => Refusal::new(Code::NotFound, format!("there is no contract {id}")),
            Some(entry) if entry.record.side == Side::Provider => {
                Refusal::new(Code::Unavailable, format!("only the borrower can renew contract {id}"))
            }
            Some(entry) => match entry.record.end {
                Some(end) => order_closed(&entry.name(), end.reason),
                None => {
                    let renewing = entry.begin_renewal(&me.signer);
                    renewing.waiters.push(ticket);
                    if renewing.inflight.is_none() {
                        self.send_renew(cx, me, agenda, id);
                    }
                    return;
                }
            },
        };
        cx.emit(Effect::Respond { ticket, result: Err(refusal) });
    }

    /// Requests a renewal, or retries that request.
    pub(crate) fn renew_due(&mut self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, id: ContractId) {
        let Some(entry) = self.live_mut(&id) else { return };
        entry.begin_renewal(&me.signer);
        self.send_renew(cx, me, agenda, id);
    }

    fn send_renew(&mut self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, id: ContractId) {
        let Some(entry) = self.get_mut(&id) else { return };
        let Some(renewing) = &mut entry.renewing else { return };
        let deadline = me.config.answer_within;
        let request = Request::Renew(Renew {
            now: cx.now,
            deadline,
            request: renewing.request.clone(),
            extensions: Extensions::new(),
        });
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
        let repeat_after = me.config.repeat_after;
        let Some(entry) = self.live_mut(&id) else { return };
        let Some(renewing) = entry.renewing.as_mut() else { return };
        let (refusal, silence) = match answer {
            Ok(Response::Renewed(renewal)) => return self.accept_renewal(cx, me, agenda, id, renewal),
            Ok(Response::Refused(refusal)) => (refusal, false),
            Err(refusal) => (refusal.clone(), is_no_response(&refusal)),
            Ok(_) => (Refusal::new(Code::Malformed, "unexpected response type"), false),
        };
        if renewing.inflight != Some(request_id) {
            return;
        }
        if !silence && !is_temporary(&refusal) {
            return self.not_renewed(cx, agenda, id, refusal);
        }
        renewing.inflight = None;
        let waiters = std::mem::take(&mut renewing.waiters);
        let pause = entry.term.divided(20).min(Span::secs(10)).max(repeat_after);
        respond(cx, waiters, &Err(refusal));
        agenda.tasks.set(Task::Renew(id), cx.now + pause);
    }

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
        let (buyer, seller, n) = (entry.order.buyer, entry.order.seller, entry.next_renewal());
        let term = match Renewal::verify(&signed, &entry.digest, &buyer, &seller) {
            Ok((renewal, request)) if renewal.request == renewing.request && request.n == n => renewal.term,
            other => {
                let what = other.map_or_else(|error| error.to_string(), |_| "it belongs to another request".to_owned());
                let text = format!("the renewal from {seller} is not valid: {what}");
                rate(cx, seller, PeerOutcome::Failed);
                return self.not_renewed(cx, agenda, id, Refusal::new(Code::Malformed, text));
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
        if entry.record.renew && !std::mem::replace(&mut entry.renewal_refused, true) {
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

fn respond(cx: &mut Context<'_>, waiters: Vec<Ticket>, result: &Result<(), Refusal>) {
    cx.emit_all(waiters.into_iter().map(|ticket| Effect::Respond { ticket, result: result.clone() }));
}
