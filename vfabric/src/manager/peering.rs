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
use manager_messages::{DataTerms, ToRear};
use rear_proto::{
    Code, Refusal, Trace,
    extensions::resource_offer::{
        DATA, KNOWS_STDIN, LONGEST_GRACE, NOTICE, OVERDUE, REMEMBERS_ENDS, SERVES_VOLUMES, VERSION,
    },
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse},
    local::Placement,
    story::Action,
};

use super::Manager;
use crate::{
    messages::{Context, Effect},
    peerings::{OfferEffect, Peering, Phase},
    pending_requests::{Purpose, RequestResult, lost_at},
    timers::Timer,
};

impl Manager {
    /// Opens a peering for REAR.
    pub(crate) fn peer(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        contract: ContractId,
        provider: NodeId,
        trace: Trace,
    ) {
        if let Some(peering) = self.peerings.get_mut(&contract) {
            match peering.phase {
                Phase::Opening(_) | Phase::Resuming(_) => return,
                Phase::Open | Phase::Reopening(_) => {
                    cx.emit(Effect::Peered { allocation, contract, data: peering.data, trace });
                    return;
                }
                Phase::Lost => {}
            }
        }
        let latest_version = self.peerings.get(&contract).and_then(|peering| peering.latest_version);
        let phase = Phase::Opening(cx.now + self.config.open_within);
        self.peerings.insert(contract, Peering::new(allocation, provider, phase, latest_version, trace));
        cx.emit(Effect::StepDone(trace, Action::ResourceRequestSent));
        self.request(cx, contract);
    }

    /// Opens a peering from before a restart. Its workloads may still run, so a provider that doesn't respond is only silent.
    pub(crate) fn peer_again(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        contract: ContractId,
        provider: NodeId,
    ) {
        if self.peerings.contains_key(&contract) {
            return self.peer(cx, allocation, contract, provider, Trace::None);
        }
        self.peerings.insert(contract, Peering::new(allocation, provider, Phase::Resuming(0), None, Trace::None));
        self.request(cx, contract);
    }

    /// Returns the peering that a provider's request refers to.
    pub(super) fn peering_of(&self, contract: ContractId) -> Result<&Peering, Refusal> {
        let unknown = || Refusal::new(Code::Closed, format!("contract {contract} is not active on this node"));
        self.peerings.get(&contract).ok_or_else(unknown)
    }

    /// Sends the provider a request to open the peering.
    fn request(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let is_check = matches!(peering.phase, Phase::Open);
        let timeout = if is_check { self.config.check_timeout() } else { self.config.answer_within };
        let Some((trace, deadline)) = peering.next_request(cx.now, timeout) else { return };
        self.pending_requests.forget(peering.attempt.pending);
        let request = FabricRequest::ResourceRequest { contract };
        let message =
            FabricRequestMessage { request, tell: matches!(trace, Trace::Own(_)), extensions: Default::default() };
        let id = self.pending_requests.send(cx, contract, Purpose::Peering(contract), message, deadline, trace);
        peering.attempt.pending = Some(id);
        peering.silence.record_sent(cx.now);
        self.timers.set(Timer::Peering(contract), lost_at(cx.now, deadline));
    }

    pub(crate) fn peering_due(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(peering) = self.peerings.get(&contract) else { return };
        let waiting = peering.attempt.pending;
        if waiting.is_some() {
            self.pending_requests.forget(waiting);
            self.peering_failed(cx, contract, Code::Timeout.into(), false);
        } else {
            self.request(cx, contract);
        }
    }

    pub(crate) fn handle_peering_response(
        &mut self,
        cx: &mut Context<'_>,
        contract: ContractId,
        result: RequestResult,
    ) {
        match result {
            RequestResult::Answer(FabricResponse::ResourceOffer { .. }, extensions) => {
                let start_count = VERSION.read(&extensions).map(|version| version.starts);
                if let Some(peering) = self.peerings.get_mut(&contract) {
                    peering.remembers_ends = REMEMBERS_ENDS.read(&extensions).is_some();
                    peering.knows_stdin = KNOWS_STDIN.read(&extensions).is_some();
                    peering.serves_volumes = Some(SERVES_VOLUMES.read(&extensions).is_some());
                    peering.longest_grace = LONGEST_GRACE.read(&extensions);
                    let becomes_overdue = OVERDUE.read(&extensions).is_some();
                    peering.data = DATA.read(&extensions).map(|(kept_for, is_there)| DataTerms {
                        kept_for,
                        is_there,
                        becomes_overdue,
                    });
                }
                self.opened(cx, contract, start_count);
                self.handle_notice(cx, contract, NOTICE.read(&extensions));
            }
            RequestResult::Refused(refusal) => {
                let unknown = matches!(refusal.code(), Code::NotFound | Code::Closed);
                self.peering_failed(cx, contract, refusal, unknown);
            }
            // A provider that can't be reached has refused nothing: another route, or another moment, may work.
            RequestResult::NoResponse(refusal) if refusal.code() == Code::Unavailable => {
                let refusal = Refusal::new(Code::Timeout, refusal.text());
                self.peering_failed(cx, contract, refusal, false);
            }
            other @ (RequestResult::Answer(..) | RequestResult::NoResponse(_)) => {
                self.peering_failed(cx, contract, other.into_refusal(), false);
            }
        }
    }

    fn opened(&mut self, cx: &mut Context<'_>, contract: ContractId, start_count: Option<u32>) {
        self.heard(cx, contract);
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let offer = peering.handle_offer(start_count);
        if offer == OfferEffect::First {
            let (allocation, data, trace) = (peering.allocation, peering.data, peering.trace);
            cx.emit(Effect::StepDone(trace, Action::ConsumerTold));
            cx.emit(Effect::Peered { allocation, contract, data, trace });
        }
        self.timers.set(Timer::Peering(contract), cx.now + self.config.check_interval());
        if offer != OfferEffect::Unchanged {
            for request in self.replicas.on(Placement::Remote(contract)) {
                self.send_deploy(cx, request);
            }
        }
    }

    /// Handles a failed try; `unknown` means that the provider does not know the contract.
    fn peering_failed(&mut self, cx: &mut Context<'_>, contract: ContractId, refusal: Refusal, unknown: bool) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let retry = peering.attempt.failed(&self.config, &mut self.rng).max(refusal.retry_after.unwrap_or(Span::ZERO));
        if peering.phase == Phase::Lost {
            return;
        }
        let is_open = !unknown && !matches!(peering.phase, Phase::Opening(_));
        let retry = if is_open { retry.min(self.config.longest_check_pause()) } else { retry };
        // A single failure means little. For a peering that is resuming, a report also ends the wait for the provider's terms.
        let reports_early = peering.phase == Phase::Open && peering.attempt.failures > 1;
        if is_open && let Some(lasts) = peering.silence.record_failure(cx.now, self.config.lease, reports_early) {
            cx.emit(Effect::Rear(ToRear::Silent { allocation: peering.allocation, lasts }));
        }
        if peering.record_failure(cx.now, retry, unknown) {
            self.give_up(cx, contract, refusal);
        } else {
            self.timers.set(Timer::Peering(contract), cx.now + retry.min(self.config.longest_retry));
        }
    }

    /// Notes a message of the remote party of a bought contract.
    pub(crate) fn heard(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        if let Some(peering) = self.peerings.get_mut(&contract)
            && peering.silence.end()
        {
            cx.emit(Effect::Rear(ToRear::Heard { allocation: peering.allocation }));
        }
    }

    /// Gives up a peering; the end of its contract will follow.
    pub(crate) fn give_up(&mut self, cx: &mut Context<'_>, contract: ContractId, refusal: Refusal) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        self.pending_requests.forget(peering.attempt.pending.take());
        peering.phase = Phase::Lost;
        cx.emit(Effect::Rear(ToRear::Unpeered { allocation: peering.allocation, refusal }));
        self.timers.cancel(&Timer::Peering(contract));
    }

    /// Reopens a peering, and redeploys its workloads, because the provider may have forgotten them.
    pub(crate) fn reopen(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        if self.peerings.get_mut(&contract).is_some_and(Peering::reopen) {
            self.request_all(cx, contract);
        }
    }

    /// Requests a peering at once, even if a request is pending, because the remote party has just sent a message.
    pub(crate) fn reopen_now(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        if let Some(peering) = self.peerings.get_mut(&contract) {
            // A new request would postpone the timeout of the pending one, so check the time limit first.
            if matches!(peering.phase, Phase::Opening(until) if until <= cx.now) {
                return self.peering_failed(cx, contract, Code::Timeout.into(), false);
            }
            peering.restart_request_at = Some(cx.now);
            peering.attempt.failures = 0;
        }
        self.request_all(cx, contract);
    }

    /// Requests the peering, and sends the pending Undeploys under it again.
    fn request_all(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        self.request(cx, contract);
        for request in self.stopping_under(contract) {
            self.send_undeploy(cx, request);
        }
    }

    /// Reopens an open peering that the provider does not know. Waits for the back-off, so that two nodes that
    /// disagree do not keep each other busy.
    pub(crate) fn reopen_soon(&mut self, now: Time, contract: ContractId) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        if peering.phase == Phase::Open {
            peering.phase = Phase::Reopening(0);
            self.pending_requests.forget(peering.attempt.pending);
            let wait = peering.attempt.failed(&self.config, &mut self.rng);
            self.timers.set(Timer::Peering(contract), now + wait);
        }
    }

    /// At the consumer: handles the end of a contract.
    pub(crate) fn forget_peering(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(peering) = self.peerings.remove(&contract) else { return };
        self.pending_requests.forget(peering.attempt.pending);
        self.timers.cancel(&Timer::Peering(contract));
        self.forget_replicas(cx, contract);
    }
}
