//! The borrower's side of a peering: opens it, reopens it after a restart of the provider, and forgets it when it
//! ends.
//!
//! ```text
//!  Peer ─► opening ── offer ──► open ── provider reconnects, or does not know the contract ─────► reopening
//!             │                   ▲                                                                │    │
//!             │ open-within over  └────────────────────────── offer ───────────────────────────────┘    │
//!             ▼                                                                                         │
//!            lost ◄──────────────────────── the provider refuses several times ─────────────────────────┘
//! ```
//! The *provider* is the other party of the contract, and the *remote party* is the node that runs the workloads. The
//! two differ if the provider is a relay, and then the remote party may restart unnoticed. The remote party therefore
//! reports its restart (`provider/restart_notices.rs`). In case that message gets lost, an open peering is also
//! *checked*: it is requested again at intervals. When an offer shows that the remote party has restarted, this node
//! deploys its workloads there again.

use kernel::{AllocationId, ContractId, NodeId, Span, Ticket};
use manager_messages::{ToOrchestrator, ToRear};
use rear_proto::{
    Code, Epoch, Refusal, Trace,
    fabric::{FabricRequest, FabricResponse, ResourceOffer},
    lending::NoticeCause,
    local::Placement,
    story::Action,
};

use super::{
    Borrower,
    peering::{OfferEffect, Peering, Phase},
};
use crate::{
    context::Context,
    messages::Effect,
    pending_requests::{Purpose, RequestResult, lost_at},
    timers::Timer,
};

impl Borrower {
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

        // If this replaces a lost peering, keep its latest version, so that outdated reports are still recognised.
        let latest_version = self.peerings.get(&contract).and_then(|peering| peering.latest_version);
        let phase = Phase::Opening(cx.now + self.config.open_within);
        self.peerings.insert(contract, Peering::new(allocation, provider, phase, latest_version, trace));
        cx.emit(Effect::StepDone(trace, Action::ResourceRequestSent));
        self.request(cx, contract);
    }

    /// Opens a peering that was open before this node restarted.
    ///
    /// The workloads under the contract may still be running, so there is no time limit: a provider that doesn't
    /// respond is only reported as silent.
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
        self.peerings
            .get(&contract)
            .ok_or_else(|| Refusal::new(Code::Closed, format!("contract {contract} is not active on this node")))
    }

    /// Sends the provider a request to open the peering.
    fn request(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let is_check = matches!(peering.phase, Phase::Open);
        let timeout = if is_check { self.config.check_timeout() } else { self.config.answer_within };
        let Some((trace, deadline)) = peering.next_request(cx.now, timeout) else { return };

        cx.requests.forget(peering.attempt.pending);
        let id = cx.send(contract, Purpose::Peering(contract), FabricRequest::open(contract), deadline, trace);
        peering.attempt.pending = Some(id);
        peering.silence.record_sent(cx.now);
        cx.timers.set(Timer::Peering(contract), lost_at(cx.now, deadline));
    }

    /// Handles a peering's timer: counts the pending request as lost, or sends the next request if none is pending.
    pub(crate) fn peering_due(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(peering) = self.peerings.get(&contract) else { return };
        let waiting = peering.attempt.pending;
        if waiting.is_some() {
            cx.requests.forget(waiting);
            // A timeout doesn't show that the provider has forgotten the contract (`contract_is_unknown`).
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
            RequestResult::Answer(FabricResponse::ResourceOffer(offer), version) => {
                self.opened(cx, contract, &offer, version);
                self.handle_notice(cx, contract, offer.notice);
            }
            RequestResult::Refused(refusal) => {
                let contract_is_unknown = matches!(refusal.code(), Code::NotFound | Code::Closed);
                self.peering_failed(cx, contract, refusal, contract_is_unknown);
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

    /// Handles the provider's offer, which confirms that the peering is open.
    fn opened(&mut self, cx: &mut Context<'_>, contract: ContractId, offer: &ResourceOffer, version: Option<Epoch>) {
        self.heard(cx, contract);
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        peering.data = offer.data;
        peering.longest_grace = Some(offer.longest_grace);

        let effect = peering.handle_offer(version.map(|version| version.starts));
        if effect == OfferEffect::First {
            let Peering { allocation, trace, .. } = *peering;
            cx.emit(Effect::StepDone(trace, Action::ConsumerTold));
            cx.emit(Effect::Peered { allocation, contract, data: peering.data, trace });
        }
        cx.timers.set(Timer::Peering(contract), cx.now + self.config.check_interval());

        // The replicas have either been waiting for the peering, or the remote party may have forgotten them.
        if effect != OfferEffect::Unchanged {
            for request in self.replicas.on(Placement::Remote(contract)) {
                self.send_remote_deploy(cx, request);
            }
        }
    }

    /// Handles a failed request for a peering: schedules another try, or gives the peering up.
    ///
    /// `contract_is_unknown` means that the provider has responded that it does not know the contract.
    fn peering_failed(
        &mut self,
        cx: &mut Context<'_>,
        contract: ContractId,
        refusal: Refusal,
        contract_is_unknown: bool,
    ) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let backoff = peering.attempt.failed(&self.config, cx.rng);
        let mut pause = backoff.max(refusal.retry_after.unwrap_or(Span::ZERO));
        if peering.phase == Phase::Lost {
            return;
        }

        let was_open = !matches!(peering.phase, Phase::Opening(_));
        if was_open && !contract_is_unknown {
            pause = pause.min(self.config.longest_check_pause());

            // Report silence before a whole lease has passed only after several failures, because a single failure
            // means little. Never do so for a peering that is resuming: there, a report also ends the wait for the
            // provider's terms.
            let reports_early = peering.phase == Phase::Open && peering.attempt.failures > 1;
            if let Some(lasts) = peering.silence.record_failure(cx.now, self.config.lease, reports_early) {
                cx.emit(Effect::Rear(ToRear::Silent { allocation: peering.allocation, lasts }));
            }
        }

        let is_lost = peering.record_failure(cx.now, pause, contract_is_unknown);
        if is_lost {
            self.give_up(cx, contract, refusal);
        } else {
            cx.timers.set(Timer::Peering(contract), cx.now + pause.min(self.config.longest_retry));
        }
    }

    /// Notes that the remote party of a bought contract has sent a message, and so is no longer silent.
    pub(crate) fn heard(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        let silence_was_reported = peering.silence.end();
        if silence_was_reported {
            cx.emit(Effect::Rear(ToRear::Heard { allocation: peering.allocation }));
        }
    }

    /// Marks a peering as lost, and tells REAR. The entry stays until the contract ends, which follows.
    pub(crate) fn give_up(&mut self, cx: &mut Context<'_>, contract: ContractId, refusal: Refusal) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        cx.requests.forget(peering.attempt.pending.take());
        peering.phase = Phase::Lost;
        cx.emit(Effect::Rear(ToRear::Unpeered { allocation: peering.allocation, refusal }));
        cx.timers.cancel(&Timer::Peering(contract));
    }

    /// Handles the remote party's Close. Returns `false` if this node isn't the borrower of the contract.
    pub(crate) fn handle_close(&mut self, cx: &mut Context<'_>, contract: ContractId) -> bool {
        let text = "the provider has closed the connection (peering) for this contract";
        self.give_up(cx, contract, Refusal::new(Code::Closed, text));
        self.peerings.contains_key(&contract)
    }

    /// Handles the remote party's notice that it has restarted. Requests the peering again; the new
    /// offer then makes this node deploy its workloads there again.
    pub(crate) fn handle_restart_notice(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        start_count: Option<u32>,
    ) -> Result<(), Refusal> {
        let peering = self.peering_of(contract)?;
        let restart_is_known =
            peering.phase == Phase::Open && start_count.is_some() && peering.start_count == start_count;
        let reopens = !restart_is_known && peering.phase != Phase::Lost;

        // Limit the rate of notices: each one makes this node send a peering request and a Deploy for each replica, and
        // the sender must not control how often that happens. A refused notice isn't lost, as the sender repeats it.
        if reopens && peering.restart_request_at.is_some_and(|at| cx.now < at + self.config.first_retry) {
            return Err(Refusal::new(
                Code::Overloaded,
                "the same restart notification was already received a moment ago",
            ));
        }

        cx.respond(ticket, FabricResponse::Done);
        if reopens {
            self.reopen_now(cx, contract);
        }
        Ok(())
    }

    /// Tells the orchestrator that the provider is taking its capacity back, if the provider's message has such a
    /// notice: the time that is left, and the reason.
    pub(super) fn handle_notice(
        &self,
        cx: &mut Context<'_>,
        contract: ContractId,
        notice: Option<(Span, NoticeCause)>,
    ) {
        let Some((left, cause)) = notice else { return };
        for request in self.replicas.on(Placement::Remote(contract)) {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Notice { request, left, cause }));
        }
    }

    /// Reopens the peerings with a node that can be reached again, because it may have forgotten their workloads.
    pub(crate) fn peer_up(&mut self, cx: &mut Context<'_>, node: NodeId) {
        let mut reopened = Vec::new();
        for (contract, peering) in &mut self.peerings {
            if peering.provider != node {
                continue;
            }
            let needs_request = peering.reopen();
            if needs_request {
                reopened.push(*contract);
            }
        }
        for contract in reopened {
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
            self.send_remote_undeploy(cx, request);
        }
    }

    /// Reopens an open peering that the provider does not know. Waits for the back-off, so that two nodes that
    /// disagree do not keep each other busy.
    pub(crate) fn reopen_soon(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(peering) = self.peerings.get_mut(&contract) else { return };
        if peering.phase == Phase::Open {
            peering.phase = Phase::Reopening(0);
            cx.requests.forget(peering.attempt.pending);
            let wait = peering.attempt.failed(&self.config, cx.rng);
            cx.timers.set(Timer::Peering(contract), cx.now + wait);
        }
    }

    /// Handles the end of a contract.
    pub(crate) fn forget_peering(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(peering) = self.peerings.remove(&contract) else { return };
        cx.requests.forget(peering.attempt.pending);
        cx.timers.cancel(&Timer::Peering(contract));
        self.forget_replicas(cx, contract);
    }
}
