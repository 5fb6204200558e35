//! The consumer's side of a peering: opens it, reopens it after a restart of the provider, and forgets it when it
//! ends.
//!
//! ```text
//!  Peer ─► opening ── offer ──► open ── provider reconnects, or does not know the contract ─────► reopening
//!             │                   ▲                                                                │    │
//!             │ open-within over  └────────────────────────── offer ───────────────────────────────┘    │
//!             ▼                                                                                         │
//!            lost ◄──────────────────────── the provider refuses several times ─────────────────────────┘
//! ```
//! The provider is the other party of the contract. It may be a relay, and the remote party behind it may restart
//! unnoticed. The remote party reports its restart (`restart_notice.rs`); in case that message gets lost, an open
//! peering is also requested again at intervals. When an offer shows that the remote party has restarted, this node
//! deploys its workloads there again.

use kernel::{AllocationId, ContractId, NodeId, Span, Time};
use rear_proto::{
    Code, Extensions, Refusal, Trace,
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse},
    local::{DataTerms, Placement, ToRear},
    story::Action,
};

use super::{Manager, ended::REMEMBERS_ENDS, replica::KNOWS_STDIN, stopping::DATA};
use crate::{
    messages::Effect,
    peerings::{OfferEffect, Peering, Phase},
    pending_requests::{Purpose, RequestResult, lost_at},
    timers::Timer,
    version_clock,
};

impl Manager {
    /// Opens a peering for REAR.
    pub(crate) fn peer(
        &mut self,
        now: Time,
        allocation: AllocationId,
        contract: ContractId,
        provider: NodeId,
        trace: Trace,
        out: &mut Vec<Effect>,
    ) {
        if let Some(peering) = self.peerings.get_mut(&contract) {
            match peering.phase {
                Phase::Opening(_) | Phase::Resuming(_) => return,
                Phase::Open | Phase::Reopening(_) => {
                    out.push(Effect::Peered { allocation, contract, data: peering.data, trace });
                    return;
                }
                Phase::Lost => {}
            }
        }
        let latest_version = self.peerings.get(&contract).and_then(|peering| peering.latest_version);
        let phase = Phase::Opening(now + self.config.open_within);
        self.peerings.insert(contract, Peering::new(allocation, provider, phase, latest_version, trace));
        out.push(Effect::StepDone(trace, Action::ResourceRequestSent));
        self.request(now, contract, out);
    }

    /// Opens a peering from before a restart. Its workloads may still run, so a provider that doesn't respond is only silent.
    pub(crate) fn peer_again(
        &mut self,
        now: Time,
        allocation: AllocationId,
        contract: ContractId,
        provider: NodeId,
        out: &mut Vec<Effect>,
    ) {
        if self.peerings.contains_key(&contract) {
            return self.peer(now, allocation, contract, provider, Trace::None, out);
        }
        self.peerings.insert(contract, Peering::new(allocation, provider, Phase::Resuming(0), None, Trace::None));
        self.request(now, contract, out);
    }

    /// Sends the provider a request to open the peering.
    fn request(&mut self, now: Time, contract: ContractId, out: &mut Vec<Effect>) {
        let Some(peering) = self.peerings.get(&contract) else { return };
        let is_check = matches!(peering.phase, Phase::Open);
        let timeout = if is_check { self.config.check_timeout() } else { self.config.answer_within };
        let Some((trace, deadline)) = peering.next_request(now, timeout) else { return };
        let before = peering.attempt.pending;
        self.pending_requests.forget(before);
        let request = FabricRequest::ResourceRequest { contract };
        let message =
            FabricRequestMessage { request, tell: matches!(trace, Trace::Own(_)), extensions: Default::default() };
        let id = self.pending_requests.send(contract, Purpose::Peering(contract), message, deadline, trace, out);
        if let Some(peering) = self.peerings.get_mut(&contract) {
            peering.attempt.pending = Some(id);
            peering.silence.record_sent(now);
        }
        self.timers.set(Timer::Peering(contract), lost_at(now, deadline));
    }

    pub(crate) fn peering_due(&mut self, now: Time, contract: ContractId, out: &mut Vec<Effect>) {
        let Some(peering) = self.peerings.get(&contract) else { return };
        let waiting = peering.attempt.pending;
        if waiting.is_some() {
            self.pending_requests.forget(waiting);
            self.peering_failed(now, contract, Code::Timeout.into(), false, out);
        } else {
            self.request(now, contract, out);
        }
    }

    pub(crate) fn handle_peering_response(
        &mut self,
        now: Time,
        contract: ContractId,
        result: RequestResult,
        out: &mut Vec<Effect>,
    ) {
        match result {
            RequestResult::Answer(FabricResponse::ResourceOffer { .. }, extensions) => {
                let start_count = version_clock::read(&extensions).map(|version| version.starts);
                if let Some(peering) = self.peerings.get_mut(&contract) {
                    peering.remembers_ends = extensions.contains_key(&REMEMBERS_ENDS);
                    peering.knows_stdin = extensions.contains_key(&KNOWS_STDIN);
                    peering.data = data_terms(&extensions);
                }
                self.opened(now, contract, start_count, out);
            }
            RequestResult::Refused(refusal) => {
                let unknown = matches!(refusal.code(), Code::NotFound | Code::Closed);
                self.peering_failed(now, contract, refusal, unknown, out);
            }
            // A provider that can't be reached has refused nothing: another route, or another moment, may work.
            RequestResult::NoResponse(refusal) if refusal.code() == Code::Unavailable => {
                let refusal = Refusal::new(Code::Timeout, refusal.text());
                self.peering_failed(now, contract, refusal, false, out);
            }
            other @ (RequestResult::Answer(..) | RequestResult::NoResponse(_)) => {
                self.peering_failed(now, contract, other.into_refusal(), false, out);
            }
        }
    }

    fn opened(&mut self, now: Time, contract: ContractId, start_count: Option<u32>, out: &mut Vec<Effect>) {
        self.heard(contract, out);
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let offer = peering.handle_offer(start_count);
        if offer == OfferEffect::First {
            let (allocation, data, trace) = (peering.allocation, peering.data, peering.trace);
            out.push(Effect::StepDone(trace, Action::ConsumerTold));
            out.push(Effect::Peered { allocation, contract, data, trace });
        }
        self.timers.set(Timer::Peering(contract), now + self.config.check_interval());
        if offer != OfferEffect::Unchanged {
            for request in self.replicas.on(Placement::Remote(contract)) {
                self.send_deploy(now, request, out);
            }
        }
    }

    /// Handles a failed try; `unknown` means that the provider does not know the contract.
    fn peering_failed(
        &mut self,
        now: Time,
        contract: ContractId,
        refusal: Refusal,
        unknown: bool,
        out: &mut Vec<Effect>,
    ) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let retry = peering.attempt.failed(&self.config, &mut self.rng).max(refusal.retry_after.unwrap_or(Span::ZERO));
        if peering.phase == Phase::Lost {
            return;
        }
        let is_open = !unknown && !matches!(peering.phase, Phase::Opening(_));
        if is_open && let Some(lasts) = peering.silence.record_failure(now, self.config.lease) {
            out.push(Effect::Rear(ToRear::Silent { allocation: peering.allocation, lasts }));
        }
        if peering.record_failure(now, retry, unknown) {
            self.give_up(contract, refusal, out);
        } else {
            self.timers.set(Timer::Peering(contract), now + retry.min(self.config.longest_retry));
        }
    }

    /// Notes a message of the remote party of a bought contract.
    pub(crate) fn heard(&mut self, contract: ContractId, out: &mut Vec<Effect>) {
        if let Some(peering) = self.peerings.get_mut(&contract)
            && peering.silence.end()
        {
            out.push(Effect::Rear(ToRear::Heard { allocation: peering.allocation }));
        }
    }

    /// Gives up a peering; the end of its contract will follow.
    pub(crate) fn give_up(&mut self, contract: ContractId, refusal: Refusal, out: &mut Vec<Effect>) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let waiting = peering.attempt.pending.take();
        peering.phase = Phase::Lost;
        out.push(Effect::Rear(ToRear::Unpeered { allocation: peering.allocation, refusal }));
        self.pending_requests.forget(waiting);
        self.timers.cancel(&Timer::Peering(contract));
    }

    /// Reopens a peering, and redeploys its workloads, because the provider may have forgotten them.
    pub(crate) fn reopen(&mut self, now: Time, contract: ContractId, out: &mut Vec<Effect>) {
        if self.peerings.get_mut(&contract).is_some_and(Peering::reopen) {
            self.request_all(now, contract, out);
        }
    }

    /// Requests a peering at once, even if a request is pending, because the remote party has just sent a message.
    pub(crate) fn reopen_now(&mut self, now: Time, contract: ContractId, out: &mut Vec<Effect>) {
        if let Some(peering) = self.peerings.get_mut(&contract) {
            // A new request would postpone the timeout of the pending one, so check the time limit first.
            if matches!(peering.phase, Phase::Opening(until) if until <= now) {
                return self.peering_failed(now, contract, Code::Timeout.into(), false, out);
            }
            peering.restart_request_at = Some(now);
            peering.attempt.failures = 0;
        }
        self.request_all(now, contract, out);
    }

    /// Requests the peering, and sends the pending Undeploys under it again.
    fn request_all(&mut self, now: Time, contract: ContractId, out: &mut Vec<Effect>) {
        self.request(now, contract, out);
        for request in self.stopping_under(contract) {
            self.send_undeploy(now, request, out);
        }
    }

    /// Reopens an open peering that the provider does not know. Waits for the back-off, so that two nodes that
    /// disagree do not keep each other busy.
    pub(crate) fn reopen_soon(&mut self, now: Time, contract: ContractId) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        if peering.phase == Phase::Open {
            peering.phase = Phase::Reopening(0);
            let check = peering.attempt.pending;
            let wait = peering.attempt.failed(&self.config, &mut self.rng);
            self.pending_requests.forget(check);
            self.timers.set(Timer::Peering(contract), now + wait);
        }
    }

    /// At the consumer: handles the end of a contract.
    pub(crate) fn forget_peering(&mut self, contract: ContractId, out: &mut Vec<Effect>) {
        let Some(peering) = self.peerings.remove(&contract) else { return };
        self.pending_requests.forget(peering.attempt.pending);
        self.timers.cancel(&Timer::Peering(contract));
        self.forget_replicas(contract, out);
    }
}

/// Returns how the provider treats data, from the extensions of its offer.
fn data_terms(extensions: &Extensions) -> Option<DataTerms> {
    let (kept_for, is_there) = extensions.get(&DATA)?.split_first_chunk::<8>()?;
    Some(DataTerms { kept_for: Span(u64::from_le_bytes(*kept_for)), is_there: is_there.first() == Some(&1) })
}
