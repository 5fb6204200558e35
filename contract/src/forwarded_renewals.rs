//! RENEW at a relay: the next hop renews the *back* contract first, and then this node renews the *front* contract for
//! its requester. Both renewals are stored in one batch.

use std::collections::BTreeMap;

use kernel::{ContractId, OutgoingRequestId, Span, Ticket, Time, rebase};
use manager_messages::PeerOutcome;
use rear_proto::{Code, Refusal, Renewal, RenewalRequest, Request, Response, Signed, message::Renew, price::Rate};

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

    /// Lets a repeated RENEW wait for the response to the pending one. Returns `false` if no renewal of the contract is
    /// pending, so that the request must be treated as new.
    pub(crate) fn join(
        &mut self,
        cx: &mut Context<'_>,
        contracts: &Contracts,
        ticket: Ticket,
        front: &ContractId,
        renew: &Renew,
    ) -> Result<bool, Refusal> {
        let Some(entry) = contracts.get(front) else { return Ok(false) };
        let Some(pairing) = entry.record.pairing else { return Ok(false) };
        let Some(renewing) = self.0.get_mut(&pairing.other) else { return Ok(false) };

        // No timer watches a forwarded renewal, so give up an overdue one here, when the requester tries again.
        if renewing.lost <= cx.now {
            self.fail(cx, &pairing.other, Code::Timeout.into());
            return Ok(false);
        }
        if renewing.request.digest() != renew.request.digest() {
            return Err(key_reused(&entry.name()));
        }
        renewing.waiters.add_repeat(ticket)?;
        Ok(true)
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
        let request = renew.request.claimed().ok_or(Code::NotFound)?;
        let front = ContractId::from(request.contract);
        let pairing = contracts.get(&front).and_then(|front| front.record.pairing).ok_or(Code::NotFound)?;
        let back = contracts.live(&pairing.other).ok_or(Code::NotFound)?;
        let deadline = renew.deadline.min(MAX_DEADLINE).minus(me.config.hop_margin);
        if deadline == Span::ZERO {
            return Err(too_late_to_forward());
        }

        let own = RenewalRequest {
            contract: back.digest,
            n: back.next_renewal(),
            term: request.term,
            // Leave room for the relay's markup below the requester's ceiling.
            ceiling: Rate { amount: pairing.margin.off(request.ceiling.amount), ..request.ceiling },
        };
        let own = Signed::new(own, &me.signer);
        let next_hop = back.record.peer.clone();
        let request = Request::Renew(Renew { now: cx.now, deadline, request: own.clone() });
        let inflight = agenda.send(cx, Purpose::Renew(pairing.other), next_hop, request, deadline, trace);

        let lost = cx.now + deadline + LOST_AFTER;
        let renewing =
            ForwardedRenewal { front, request: renew.request.clone(), own, inflight, lost, waiters: ticket.into() };
        self.0.insert(pairing.other, renewing);
        Ok(())
    }

    /// Handles a response of the next hop that is not a renewal, or the lack of a response.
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

    /// Gives up the pending renewal of a back contract, and refuses the requester's RENEW.
    pub(crate) fn fail(&mut self, cx: &mut Context<'_>, back: &ContractId, refusal: Refusal) {
        if let Some(renewing) = self.0.remove(back) {
            renewing.waiters.refuse(cx, refusal);
        }
    }

    /// Verifies and stores the next hop's renewal, then signs and stores this node's own renewal for the requester.
    pub(crate) fn renew_both(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        contracts: &mut Contracts,
        back_id: ContractId,
        signed: &Signed<Renewal>,
    ) -> Result<(), Refusal> {
        // Refusing here loses nothing: the next hop repeats its response when asked again.
        me.check_storage()?;
        let Some(renewing) = self.0.get(&back_id) else { return Ok(()) };
        let front_id = renewing.front;
        let requested = renewing.request.claimed().ok_or(Code::Unavailable)?;
        let back = contracts.get(&back_id).ok_or(Code::Unavailable)?;
        let front = contracts.live(&front_id).ok_or(Code::Unavailable)?;

        let seller = back.order.seller;
        let number = back.next_renewal();
        let back_renewal = match Renewal::verify(signed, &back.digest, &me.id, &seller) {
            Ok((renewal, request)) if renewal.request == renewing.own && request.n == number => renewal,
            Ok(_) | Err(_) => {
                rate(cx, seller, PeerOutcome::Failed);
                return Err(Code::Unavailable.into());
            }
        };
        let pairing = front.record.pairing.ok_or(Code::Unavailable)?;
        let price = relay::price(back_renewal.price, pairing.margin, &requested.ceiling)?;

        // Find the longest term with which the front contract still ends a margin before the back contract.
        let back_term = back_renewal.term;
        let back_end = back.ends() + back_term;
        let nest = NestedTime::new(Span::ZERO, me.config.nesting_margin, &[back_term, back.term, back.activate_within]);
        let longest_term = front.ends().until(back_end - nest.margin);
        let term = requested.term.min(longest_term).min(back_term);

        // The next hop has signed its renewal, so store it even if no time is left over for the requester.
        contracts.store_renewal(cx, agenda, back_id, signed.clone(), back_term);
        cx.emit(Effect::Changed { contract: back_id });
        if term == Span::ZERO {
            return Err(Code::Expired.into());
        }

        let request = renewing.request.clone();
        let renewal = Renewal { request, price, term, at: cx.now };
        let renewal = Signed::new(renewal, &me.signer);
        contracts.store_renewal(cx, agenda, front_id, renewal.clone(), term);
        cx.emit(Effect::Changed { contract: front_id });
        if let Some(renewing) = self.0.remove(&back_id) {
            renewing.waiters.respond_all(cx, &Response::Renewed(renewal));
        }
        Ok(())
    }
}
