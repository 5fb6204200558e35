//! RENEW: extends a contract. Each renewal is a signed promise of its own.

use kernel::{ContractId, NodeId, OutgoingRequestId, Span, Ticket, Time};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Code, Extensions, Refusal, Renewal, Request, Response, Signed, Trace,
    local::{Caller, Side},
    message::Renew,
};

use super::Manager;
use crate::{
    config::LOST_AFTER,
    messages::{Context, Effect},
    pending_requests::Purpose,
    refusals::{is_no_response, order_closed},
    timers::{Expiry, Task},
};

impl Manager {
    // -- as a seller ------------------------------------------------------------------------------------

    /// Handles RENEW. Returns `None` if the response waits for the next hop.
    pub(super) fn grant_renewal(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: &NodeId,
        caller: &Caller,
        renew: &Renew,
        trace: Trace,
    ) -> Result<Option<Response>, Refusal> {
        let request = renew.request.open(from).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
        self.check_clock(cx.now, renew.now)?;
        self.check_storage()?;
        let id = ContractId::from(request.contract);
        let entry = self
            .contracts
            .get(&id)
            .filter(|entry| entry.digest == request.contract && entry.order.buyer == *from)
            .filter(|entry| entry.record.side == Side::Provider)
            .ok_or_else(|| Refusal::new(Code::NotFound, format!("there is no contract {id} with the sender")))?;
        if let Some(end) = entry.record.end {
            return Err(order_closed(&entry.name(), end.reason));
        }
        if let Some(before) = entry.previous_grant(request.n, &renew.request)? {
            return Ok(Some(Response::Renewed(before)));
        }
        entry.check_renewal(request, self.config.max_term, self.config.max_total_term)?;
        if self.join_renewal(cx, ticket, &id, renew)? {
            return Ok(None);
        }
        self.count_promise(cx.now, from, caller)?;
        let Some(entry) = self.contracts.get(&id) else { return Ok(None) };
        if entry.record.link.is_some() {
            return self.forward_renewal(cx, ticket, id, renew, trace).map(|()| None);
        }
        let renewal = Renewal {
            request: renew.request.clone(),
            price: entry.price,
            term: request.term,
            at: cx.now,
            extensions: Extensions::new(),
        };
        let signed = Signed::new(renewal, &self.signer);
        self.store_renewal(cx, id, signed.clone(), request.term);
        cx.emit(Effect::Changed { contract: id });
        Ok(Some(Response::Renewed(signed)))
    }

    /// Stores a renewal that both parties signed, and extends the contract by its term.
    pub(crate) fn store_renewal(&mut self, cx: &mut Context<'_>, id: ContractId, renewal: Signed<Renewal>, term: Span) {
        let Some(entry) = self.contracts.get_mut(&id) else { return };
        cx.emit(Effect::Keep(entry.renew(renewal, term)));
        self.expiries.set(Expiry::Term(id), entry.ends());
    }

    // -- as a buyer -------------------------------------------------------------------------------------

    /// Schedules the next renewal of a contract, if the contract is active and set to renew.
    pub(crate) fn plan_renewal(&mut self, now: Time, id: ContractId) {
        let Some(entry) = self.contracts.get(&id) else { return };
        if entry.wants_renewal() {
            self.tasks.set(Task::Renew(id), entry.renew_at(self.config.renew_at_percent).max(now));
        }
    }

    /// Renews a contract at the operator's request.
    pub(crate) fn renew_by_hand(&mut self, cx: &mut Context<'_>, ticket: Ticket, id: ContractId) {
        let relayed = self.is_back(&id);
        let refusal = match self.contracts.get_mut(&id) {
            Some(_) if relayed => Refusal::new(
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
                    let renewing = entry.begin_renewal(&self.signer);
                    renewing.waiters.push(ticket);
                    if renewing.inflight.is_none() {
                        self.send_renew(cx, id);
                    }
                    return;
                }
            },
        };
        cx.emit(Effect::Respond { ticket, result: Err(refusal) });
    }

    /// Requests a renewal, or retries that request.
    pub(crate) fn renew_due(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let Some(entry) = self.contracts.live_mut(&id) else { return };
        entry.begin_renewal(&self.signer);
        self.send_renew(cx, id);
    }

    fn send_renew(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let Some(entry) = self.contracts.get(&id) else { return };
        let Some(renewing) = &entry.renewing else { return };
        let deadline = self.config.answer_within;
        let request = Request::Renew(Renew {
            now: cx.now,
            deadline,
            request: renewing.request.clone(),
            extensions: Extensions::new(),
        });
        let to = entry.record.peer.clone();
        let request_id = self.send_request(cx, Purpose::Renew(id), to, request, deadline, Trace::None);
        if let Some(renewing) = self.contracts.get_mut(&id).and_then(|entry| entry.renewing.as_mut()) {
            renewing.inflight = Some(request_id);
        }
        self.tasks.set(Task::Renew(id), cx.now + deadline + LOST_AFTER);
    }

    /// Handles the response to RENEW, or the lack of one.
    pub(crate) fn handle_renew_response(
        &mut self,
        cx: &mut Context<'_>,
        id: ContractId,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        if self.handle_forwarded_renewal(cx, id, request_id, &answer) {
            return;
        }
        let repeat_after = self.config.repeat_after;
        let Some(entry) = self.contracts.live_mut(&id) else { return };
        let Some(renewing) = entry.renewing.as_mut() else { return };
        let (refusal, silence) = match answer {
            Ok(Response::Renewed(renewal)) => return self.accept_renewal(cx, id, renewal),
            Ok(Response::Refused(refusal)) => (refusal, false),
            Err(refusal) => (refusal.clone(), is_no_response(&refusal)),
            Ok(_) => (Refusal::new(Code::Malformed, "unexpected response type"), false),
        };
        if renewing.inflight != Some(request_id) {
            return;
        }
        if !silence && !is_temporary(&refusal) {
            return self.not_renewed(cx, id, refusal);
        }
        renewing.inflight = None;
        let waiters = std::mem::take(&mut renewing.waiters);
        let pause = entry.term.divided(20).min(Span::secs(10)).max(repeat_after);
        respond(cx, waiters, &Err(refusal));
        self.tasks.set(Task::Renew(id), cx.now + pause);
    }

    fn accept_renewal(&mut self, cx: &mut Context<'_>, id: ContractId, signed: Signed<Renewal>) {
        let Some(entry) = self.contracts.get_mut(&id) else { return };
        let Some(renewing) = &entry.renewing else { return };
        let (buyer, seller, n) = (entry.order.buyer, entry.order.seller, entry.next_renewal());
        let term = match Renewal::verify(&signed, &entry.digest, &buyer, &seller) {
            Ok((renewal, request)) if renewal.request == renewing.request && request.n == n => renewal.term,
            other => {
                let what = other.map_or_else(|error| error.to_string(), |_| "it belongs to another request".to_owned());
                let text = format!("the renewal from {seller} is not valid: {what}");
                cx.emit(Effect::Rear(ToRear::PeerObserved { peer: seller, outcome: PeerOutcome::Failed }));
                return self.not_renewed(cx, id, Refusal::new(Code::Malformed, text));
            }
        };
        let waiters = entry.end_renewing();
        self.store_renewal(cx, id, signed, term);
        self.tasks.cancel(&Task::Renew(id));
        self.plan_renewal(cx.now, id);
        respond(cx, waiters, &Ok(()));
        cx.emit(Effect::Changed { contract: id });
    }

    /// Notes that the seller will not renew: the contract ends with its current term.
    fn not_renewed(&mut self, cx: &mut Context<'_>, id: ContractId, refusal: Refusal) {
        let Some(entry) = self.contracts.get_mut(&id) else { return };
        let waiters = entry.end_renewing();
        self.tasks.cancel(&Task::Renew(id));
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
