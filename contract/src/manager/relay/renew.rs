//! RENEW at a relay: the next hop signs first, then this node, and both renewals are stored in one batch.

use kernel::{ContractId, OutgoingRequestId, Span, Ticket};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Code, Extensions, Refusal, Renewal, RenewalRequest, Request, Response, Signed, Trace, local::Side, message::Renew,
    price::Rate,
};

use crate::{
    config::{LOST_AFTER, MAX_DEADLINE},
    manager::Manager,
    messages::{Context, Effect},
    pending_requests::Purpose,
    refusals::{is_no_response, key_reused},
    relay::{self, ForwardedRenewal, NestedTime},
};

impl Manager {
    /// Lets a repeated RENEW wait for the pending response; returns whether it was a repeat.
    ///
    /// # Errors
    /// When another renewal of the same contract is pending, or too many callers wait.
    pub(crate) fn join_renewal(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        front: &ContractId,
        renew: &Renew,
    ) -> Result<bool, Refusal> {
        let Some(entry) = self.contracts.get(front) else { return Ok(false) };
        let Some(link) = entry.record.link else { return Ok(false) };
        let Some(renewing) = self.renewing.get_mut(&link.other) else { return Ok(false) };
        if renewing.lost <= cx.now {
            self.fail_forwarded_renewal(cx, &link.other, Code::Timeout.into());
            return Ok(false);
        }
        if renewing.request.digest() != renew.request.digest() {
            return Err(key_reused(&entry.name()));
        }
        renewing.waiters.add_repeat(ticket).map(|()| true)
    }

    /// Requests the renewal of the back contract from the next hop.
    pub(crate) fn forward_renewal(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        front: ContractId,
        renew: &Renew,
        trace: Trace,
    ) -> Result<(), Refusal> {
        let not_found = || Refusal::from(Code::NotFound);
        let request = renew.request.claimed().ok_or_else(not_found)?;
        let link = self.contracts.get(&front).and_then(|front| front.record.link).ok_or_else(not_found)?;
        let back = self.contracts.live(&link.other).ok_or_else(not_found)?;
        let deadline = renew.deadline.min(MAX_DEADLINE).minus(self.config.hop_margin);
        if deadline == Span::ZERO {
            return Err(Refusal::new(
                Code::Timeout,
                "the order's deadline is too close for this node to forward the order towards the provider",
            ));
        }
        let own = RenewalRequest {
            contract: back.digest,
            n: back.next_renewal(),
            term: request.term,
            ceiling: Rate { amount: link.margin.off(request.ceiling.amount), ..request.ceiling },
            extensions: Extensions::new(),
        };
        let (own, to) = (Signed::new(own, &self.signer), back.record.peer.clone());
        let request =
            Request::Renew(Renew { now: cx.now, deadline, request: own.clone(), extensions: Extensions::new() });
        let inflight = self.send_request(cx, Purpose::Renew(link.other), to, request, deadline, trace);
        let lost = cx.now + deadline + LOST_AFTER;
        let renewing =
            ForwardedRenewal { front, request: renew.request.clone(), own, inflight, lost, waiters: ticket.into() };
        self.renewing.insert(link.other, renewing);
        Ok(())
    }

    /// Handles the next hop's response to RENEW, or the lack of one. Returns `false` if the contract is not relayed:
    /// then the renewal is this node's own.
    pub(crate) fn handle_forwarded_renewal(
        &mut self,
        cx: &mut Context<'_>,
        back: ContractId,
        request_id: OutgoingRequestId,
        answer: &Result<Response, Refusal>,
    ) -> bool {
        if self.contracts.get(&back).is_none_or(|back| back.record.link.is_none()) {
            return false;
        }
        let Some(renewing) = self.renewing.get(&back) else { return true };
        let done = match answer {
            Ok(Response::Renewed(renewal)) => self.renew_both(cx, back, renewal),
            _ if renewing.inflight != request_id => return true,
            Ok(Response::Refused(refusal)) => Err(relay::anonymised(refusal)),
            Err(refusal) if is_no_response(refusal) => Err(Code::Timeout.into()),
            Err(refusal) => Err(relay::anonymised(refusal)),
            Ok(_) => Err(Code::Unavailable.into()),
        };
        if let Err(refusal) = done {
            self.fail_forwarded_renewal(cx, &back, refusal);
        }
        true
    }

    /// Ends the pending renewal of a back contract, and refuses the requester's.
    pub(crate) fn fail_forwarded_renewal(&mut self, cx: &mut Context<'_>, back: &ContractId, refusal: Refusal) {
        if let Some(renewing) = self.renewing.remove(back) {
            renewing.waiters.refuse(cx, refusal);
        }
    }

    /// Stores the next hop's renewal, and signs this node's own for the requester.
    fn renew_both(&mut self, cx: &mut Context<'_>, back: ContractId, signed: &Signed<Renewal>) -> Result<(), Refusal> {
        let unavailable = || Refusal::from(Code::Unavailable);
        // Refusing here loses nothing: the next hop repeats its response when asked again.
        self.check_storage()?;
        let Some(renewing) = self.renewing.get(&back) else { return Ok(()) };
        let (id, own) = (renewing.front, &renewing.own);
        let requested = renewing.request.claimed().ok_or_else(unavailable)?;
        let request = renewing.request.clone();
        let inner = self.contracts.get(&back).ok_or_else(unavailable)?;
        let outer = self.contracts.live(&id).ok_or_else(unavailable)?;
        let (n, seller) = (inner.next_renewal(), inner.order.seller);
        let good = Renewal::verify(signed, &inner.digest, &self.me, &seller);
        let Some((renewal, _)) = good.ok().filter(|(renewal, request)| renewal.request == *own && request.n == n)
        else {
            cx.emit(Effect::Rear(ToRear::PeerObserved { peer: seller, outcome: PeerOutcome::Failed }));
            return Err(unavailable());
        };
        let margin = outer.record.link.map(|link| link.margin).ok_or_else(unavailable)?;
        let price = relay::price(renewal.price, margin, &requested.ceiling)?;
        // The longest term with which the front contract still ends a margin before the back contract.
        let inner_end = inner.ends() + renewal.term;
        let nest =
            NestedTime::new(Span::ZERO, self.config.nesting_margin, &[renewal.term, inner.term, inner.activate_within]);
        let term = requested.term.min(outer.ends().until(inner_end - nest.margin));
        let (term, inner_term) = (term.min(renewal.term), renewal.term);
        self.store_renewal(cx, back, signed.clone(), inner_term);
        cx.emit(Effect::Changed { contract: back });
        if term == Span::ZERO {
            return Err(Code::Expired.into());
        }
        let renewal = Renewal { request, price, term, at: cx.now, extensions: Extensions::new() };
        let renewal = Signed::new(renewal, &self.signer);
        self.store_renewal(cx, id, renewal.clone(), term);
        cx.emit(Effect::Changed { contract: id });
        if let Some(renewing) = self.renewing.remove(&back) {
            renewing.waiters.respond_all(cx, &Response::Renewed(renewal));
        }
        Ok(())
    }

    /// Returns whether a contract backs another one, and is therefore renewed only together with it.
    pub(crate) fn is_back(&self, id: &ContractId) -> bool {
        let entry = self.contracts.get(id);
        entry.is_some_and(|entry| entry.record.link.is_some() && entry.record.side == Side::Consumer)
    }
}
