//! RENEW at a relay: the next hop signs first, then this node, and both renewals are stored in one batch.

use std::collections::BTreeMap;

use kernel::{ContractId, OutgoingRequestId, Span, Ticket, Time, rebase};
use manager_messages::PeerOutcome;
use rear_proto::{
    Code, Extensions, Refusal, Renewal, RenewalRequest, Request, Response, Signed, message::Renew, price::Rate,
};

use crate::{
    agenda::{Agenda, Purpose},
    config::{LOST_AFTER, MAX_DEADLINE},
    contracts::Contracts,
    messages::{Context, Effect, Incoming, rate},
    refusals::{is_no_response, key_reused, too_late_to_forward},
    relay::{self, NestedTime},
    this_node::ThisNode,
    waiters::Waiters,
};

/// The renewals requested from the next hop, by the id of the back contract.
#[derive(Debug, Default)]
pub(crate) struct ForwardedRenewals(BTreeMap<ContractId, ForwardedRenewal>);

rebase!(ForwardedRenewals: 0);

/// A renewal that was forwarded to the next hop.
#[derive(Debug)]
struct ForwardedRenewal {
    /// The front contract, which the requester wants to renew.
    front: ContractId,
    /// The requester's signed request.
    request: Signed<RenewalRequest>,
    /// This node's signed request to the next hop.
    own: Signed<RenewalRequest>,
    inflight: OutgoingRequestId,
    /// When the request counts as lost.
    lost: Time,
    waiters: Waiters,
}

rebase!(ForwardedRenewal: lost);

impl ForwardedRenewals {
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Lets a repeated RENEW wait for the pending response; returns whether it was a repeat.
    ///
    /// # Errors
    /// When another renewal of the same contract is pending, or too many callers wait.
    pub(crate) fn join(
        &mut self,
        cx: &mut Context<'_>,
        contracts: &Contracts,
        ticket: Ticket,
        front: &ContractId,
        renew: &Renew,
    ) -> Result<bool, Refusal> {
        let Some(entry) = contracts.get(front) else { return Ok(false) };
        let Some(link) = entry.record.link else { return Ok(false) };
        let Some(renewing) = self.0.get_mut(&link.other) else { return Ok(false) };
        if renewing.lost <= cx.now {
            self.fail(cx, &link.other, Code::Timeout.into());
            return Ok(false);
        }
        if renewing.request.digest() != renew.request.digest() {
            return Err(key_reused(&entry.name()));
        }
        renewing.waiters.add_repeat(ticket).map(|()| true)
    }

    /// Requests the renewal of the back contract from the next hop.
    pub(crate) fn forward(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        contracts: &Contracts,
        Incoming { ticket, trace, .. }: Incoming,
        renew: &Renew,
    ) -> Result<(), Refusal> {
        let not_found = || Refusal::from(Code::NotFound);
        let request = renew.request.claimed().ok_or_else(not_found)?;
        let front = ContractId::from(request.contract);
        let link = contracts.get(&front).and_then(|front| front.record.link).ok_or_else(not_found)?;
        let back = contracts.live(&link.other).ok_or_else(not_found)?;
        let deadline = renew.deadline.min(MAX_DEADLINE).minus(me.config.hop_margin);
        if deadline == Span::ZERO {
            return Err(too_late_to_forward());
        }
        let own = RenewalRequest {
            contract: back.digest,
            n: back.next_renewal(),
            term: request.term,
            ceiling: Rate { amount: link.margin.off(request.ceiling.amount), ..request.ceiling },
            extensions: Extensions::new(),
        };
        let (own, to) = (Signed::new(own, &me.signer), back.record.peer.clone());
        let request =
            Request::Renew(Renew { now: cx.now, deadline, request: own.clone(), extensions: Extensions::new() });
        let inflight = agenda.send(cx, Purpose::Renew(link.other), to, request, deadline, trace);
        let lost = cx.now + deadline + LOST_AFTER;
        let renewing =
            ForwardedRenewal { front, request: renew.request.clone(), own, inflight, lost, waiters: ticket.into() };
        self.0.insert(link.other, renewing);
        Ok(())
    }

    /// Handles any response of the next hop but a renewal, or the lack of one.
    pub(crate) fn handle_refusal(
        &mut self,
        cx: &mut Context<'_>,
        back: ContractId,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        if self.0.get(&back).is_none_or(|renewing| renewing.inflight != request_id) {
            return;
        }
        let refusal = match answer {
            Err(refusal) if is_no_response(&refusal) => Code::Timeout.into(),
            Ok(Response::Refused(refusal)) | Err(refusal) => relay::anonymised(&refusal),
            Ok(_) => Code::Unavailable.into(),
        };
        self.fail(cx, &back, refusal);
    }

    /// Ends the pending renewal of a back contract, and refuses the requester's.
    pub(crate) fn fail(&mut self, cx: &mut Context<'_>, back: &ContractId, refusal: Refusal) {
        if let Some(renewing) = self.0.remove(back) {
            renewing.waiters.refuse(cx, refusal);
        }
    }

    /// Stores the next hop's renewal, and signs this node's own for the requester.
    pub(crate) fn renew_both(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        contracts: &mut Contracts,
        back: ContractId,
        signed: &Signed<Renewal>,
    ) -> Result<(), Refusal> {
        let unavailable = || Refusal::from(Code::Unavailable);
        // Refusing here loses nothing: the next hop repeats its response when asked again.
        me.check_storage()?;
        let Some(renewing) = self.0.get(&back) else { return Ok(()) };
        let (id, own) = (renewing.front, &renewing.own);
        let requested = renewing.request.claimed().ok_or_else(unavailable)?;
        let request = renewing.request.clone();
        let inner = contracts.get(&back).ok_or_else(unavailable)?;
        let outer = contracts.live(&id).ok_or_else(unavailable)?;
        let (n, seller) = (inner.next_renewal(), inner.order.seller);
        let good = Renewal::verify(signed, &inner.digest, &me.id, &seller);
        let Some((renewal, _)) = good.ok().filter(|(renewal, request)| renewal.request == *own && request.n == n)
        else {
            rate(cx, seller, PeerOutcome::Failed);
            return Err(unavailable());
        };
        let margin = outer.record.link.map(|link| link.margin).ok_or_else(unavailable)?;
        let price = relay::price(renewal.price, margin, &requested.ceiling)?;
        // The longest term with which the front contract still ends a margin before the back contract.
        let inner_end = inner.ends() + renewal.term;
        let nest =
            NestedTime::new(Span::ZERO, me.config.nesting_margin, &[renewal.term, inner.term, inner.activate_within]);
        let term = requested.term.min(outer.ends().until(inner_end - nest.margin));
        let (term, inner_term) = (term.min(renewal.term), renewal.term);
        contracts.store_renewal(cx, agenda, back, signed.clone(), inner_term);
        cx.emit(Effect::Changed { contract: back });
        if term == Span::ZERO {
            return Err(Code::Expired.into());
        }
        let renewal = Renewal { request, price, term, at: cx.now, extensions: Extensions::new() };
        let renewal = Signed::new(renewal, &me.signer);
        contracts.store_renewal(cx, agenda, id, renewal.clone(), term);
        cx.emit(Effect::Changed { contract: id });
        if let Some(renewing) = self.0.remove(&back) {
            renewing.waiters.respond_all(cx, &Response::Renewed(renewal));
        }
        Ok(())
    }
}
