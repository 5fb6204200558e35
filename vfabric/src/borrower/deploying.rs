//! Deploys the replicas that the orchestrator wants, here or at the remote party of a contract, and handles their
//! status.
//!
//! ```text
//!  Deploy ─► wanted ── sent ─► Missing ── component sent ─► sent again
//!              ▲                  Deployed ──► accepted ── the provider's report ─► Status
//!              └── peering opened again ──────────┘   │
//!                                                 Undeploy ─► stopping ─► Undeployed
//! ```

use std::collections::BTreeSet;

use kernel::{AllocationId, ContractId, Digest, RequestId, Span, Ticket};
use manager_messages::{Deployment, Keep, ToOrchestrator};
use rear_proto::{
    Code, Epoch, Refusal, Trace,
    data::DataOptions,
    fabric::{FabricRequest, FabricResponse, Report, StatusUpdate},
    local::Placement,
    workload::{Cause, Reason, Status},
};

use super::{Borrower, peering::Phase};
use crate::{
    context::Context,
    last_lines::LogTail,
    messages::{Effect, Instance, Target},
    pending_requests::{Purpose, RequestResult, is_temporary, lost_at},
    provider::Provider,
    replicas::Replica,
    shutdown::ORDER_INTERVAL,
    timers::Timer,
};

/// How many times a component may be sent to a provider for one Deploy: more than once, because the provider may have
/// dropped it again for lack of room.
const MAX_SHIPMENTS: u32 = 3;

impl Borrower {
    /// Deploys a replica for the orchestrator.
    pub(crate) fn deploy(
        &mut self,
        cx: &mut Context<'_>,
        provider: &mut Provider,
        request: RequestId,
        on: Placement,
        workload: Box<Deployment>,
        mut options: DataOptions,
    ) {
        if let Some(replica) = self.replicas.get_mut(&request) {
            if replica.on == on && replica.workload == workload {
                // `report_status` clears this option once the replica runs. A repeated Deploy must not set it again.
                options.renews_images = replica.options.renews_images;
                let options_have_changed = replica.options != options;
                replica.options = options;
                if options_have_changed && !replica.log.is_closed() {
                    replica.deploy_version = cx.versions.next();
                    self.send_deploy(cx, provider, request);
                }
                self.deploy_again(cx, provider, request);
                return;
            }

            // The replica is wanted in another place or with other content. Stop the old instance. The orchestrator
            // hasn't asked for that stop, and so doesn't wait for it.
            let old_place = replica.on;
            let old_name = replica.workload.name.clone();
            self.start_stopping(cx, provider, request, old_place, old_name, Keep::Wanted);
            self.skip_stop_report(request);
        }

        if self.replicas.named(on, &workload.name).is_some() {
            let text =
                format!("another replica named '{}' is already deployed on the same reserved capacity", workload.name);
            let reason = Reason::new(Cause::NotStarted, text);
            cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status: Status::Failed { reason } }));
            cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines: Vec::new() }));
            return;
        }

        // A predecessor with the same name must stop before this replica can start, so it can't wait for its
        // dependents any longer.
        self.send_queued_undeploys(cx, provider, on, Some(&workload.name));

        let latest_version = match on {
            Placement::Remote(contract) => self.peerings.get(&contract).and_then(|peering| peering.latest_version),
            Placement::Local(_) => None,
        };
        self.replicas.add(request, Replica::new(on, workload, options, latest_version, cx.versions.next()));
        self.send_deploy(cx, provider, request);
    }

    /// Handles a repeated Deploy of the orchestrator: reports the status again, and retries a failed deployment.
    fn deploy_again(&mut self, cx: &mut Context<'_>, provider: &mut Provider, request: RequestId) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };

        // `report_data` only reports changes. Resetting what it has reported makes it report everything again.
        let data = std::mem::take(&mut replica.data);
        replica.report_data(cx, request, data.printable());

        if replica.log.is_closed() {
            if let Some(status) = replica.status.clone() {
                cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status }));
            }
            if let LogTail::Read(lines) = &replica.log {
                cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines: lines.clone() }));
            }
            return;
        }

        let has_failed = matches!(replica.status, Some(Status::Failed { .. }));
        if has_failed && replica.accepted {
            replica.status = None;
            replica.shipments = 0;
            self.send_deploy(cx, provider, request);
        } else if let Some(status) = replica.status.clone() {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status }));
        }
    }

    /// Deploys a replica where it should run, if that is possible now.
    fn send_deploy(&mut self, cx: &mut Context<'_>, provider: &mut Provider, request: RequestId) {
        match self.begin_deploy(cx, request) {
            Some(Placement::Local(allocation)) => self.start_here(cx, provider, request, allocation),
            Some(Placement::Remote(contract)) => self.deploy_under(cx, request, contract),
            None => {}
        }
    }

    /// Like `send_deploy`, for a replica that is known to be on another node, and so needs no `Provider`.
    pub(super) fn send_remote_deploy(&mut self, cx: &mut Context<'_>, request: RequestId) {
        if let Some(Placement::Remote(contract)) = self.begin_deploy(cx, request) {
            self.deploy_under(cx, request, contract);
        }
    }

    /// Prepares a replica for a new Deploy, and returns its place. Returns `None` if no Deploy should be sent, because
    /// the replica has to wait for a dependency or has ended.
    fn begin_deploy(&mut self, cx: &mut Context<'_>, request: RequestId) -> Option<Placement> {
        if self.awaits_dependency(request) {
            cx.timers.set(Timer::Replica(request), cx.now + ORDER_INTERVAL);
            return None;
        }
        let replica = self.replicas.get_mut(&request)?;
        if replica.log.is_closed() {
            // The replica has ended, and must not run again. Only its last log lines may still be missing.
            self.request_last_lines(cx, request);
            return None;
        }
        replica.accepted = false;
        cx.requests.forget(replica.attempt.pending.take());
        Some(replica.on)
    }

    /// Sends a replica's Deploy to the remote party of a contract, if the peering is open.
    fn deploy_under(&mut self, cx: &mut Context<'_>, request: RequestId, contract: ContractId) {
        let Some(peering) = self.peerings.get(&contract) else {
            // REAR may be about to ask for the peering. If it hasn't by then, `replica_due` fails the replica.
            cx.timers.set(Timer::Replica(request), cx.now + self.config.open_within);
            return;
        };
        if peering.phase != Phase::Open {
            // No timer is needed: the replica is deployed when the peering opens, or forgotten when the contract ends.
            return;
        }

        let longest_grace = peering.longest_grace.unwrap_or_default();
        cx.emit(Effect::Orchestrator(ToOrchestrator::Terms { request, data: peering.data, longest_grace }));

        let room_may_free_up = !self.stopping_under(contract).is_empty();
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        replica.room_may_free_up = room_may_free_up;

        let mut workload = replica.workload.clone();
        // Send each port number once. A provider admits a number for both TCP and UDP, and refuses a list that repeats
        // a number.
        let mut port_numbers = BTreeSet::new();
        workload.ports.retain(|port| port_numbers.insert(port.port));

        let deploy = FabricRequest::deploy(*workload, replica.options).versioned(replica.deploy_version);
        let deadline = self.config.answer_within;
        let id = cx.send(contract, Purpose::Deploying(request), deploy, deadline, Trace::None);
        self.set_pending(cx, request, id, deadline);
    }

    /// Waits for the response to a request about a replica.
    pub(super) fn set_pending(&mut self, cx: &mut Context<'_>, request: RequestId, id: u64, deadline: Span) {
        if let Some(replica) = self.replicas.get_mut(&request) {
            replica.attempt.pending = Some(id);
        }
        cx.timers.set(Timer::Replica(request), lost_at(cx.now, deadline));
    }

    /// Handles a replica's timer: counts the pending request as lost, or deploys again if no request is pending.
    pub(crate) fn replica_due(&mut self, cx: &mut Context<'_>, provider: &mut Provider, request: RequestId) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        if replica.log.is_closed() {
            return self.last_lines_due(cx, request);
        }

        if let Some(lost) = replica.attempt.pending.take() {
            // A component that didn't arrive doesn't count towards `MAX_SHIPMENTS`.
            if cx.requests.is_sending_component(lost) {
                replica.shipments = replica.shipments.saturating_sub(1);
            }
            cx.requests.forget(Some(lost));
            self.deploy_failed(cx, request, &Code::Timeout.into());
            return;
        }

        if let Placement::Remote(contract) = replica.on
            && !self.peerings.contains_key(&contract)
        {
            let text = format!("contract {contract} is not active on this node");
            self.replicas.fail(cx, request, Reason::new(Cause::NotStarted, text));
            return;
        }
        self.send_deploy(cx, provider, request);
    }

    pub(crate) fn handle_deploy_response(&mut self, cx: &mut Context<'_>, request: RequestId, result: RequestResult) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let Placement::Remote(contract) = replica.on else { return };
        match result {
            RequestResult::Answer(FabricResponse::Deployed(report), version) => {
                self.replicas.mark_accepted(cx, request);
                self.handle_report(cx, request, report, version);
            }
            RequestResult::Answer(FabricResponse::Missing(digest), _) => {
                self.send_component(cx, request, contract, digest)
            }
            RequestResult::Refused(refusal) if matches!(refusal.code(), Code::Closed | Code::NotFound) => {
                // The provider has forgotten the peering, and with it the replica.
                replica.attempt.succeeded();
                cx.timers.cancel(&Timer::Replica(request));
                self.reopen_soon(cx, contract);
            }
            RequestResult::Refused(refusal) if refusal.code() == Code::TooLarge && replica.room_may_free_up => {
                // The replica may fit once the other replica under this contract has stopped.
                self.deploy_failed(cx, request, &refusal);
            }
            RequestResult::Refused(refusal) if !is_temporary(&refusal) => {
                let cause = if refusal.code() == Code::TooLarge { Cause::TooLarge } else { Cause::NotStarted };
                self.replicas.fail(cx, request, Reason::new(cause, refusal.to_string()));
            }
            RequestResult::Refused(refusal) | RequestResult::NoResponse(refusal) => {
                self.deploy_failed(cx, request, &refusal)
            }
            other @ RequestResult::Answer(..) => {
                self.replicas.fail(cx, request, Reason::new(Cause::NotStarted, other.into_refusal().to_string()));
            }
        }
    }

    /// Sends a missing component to the provider, and deploys again after that.
    fn send_component(&mut self, cx: &mut Context<'_>, request: RequestId, contract: ContractId, missing: Digest) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        // The provider may only have the component of this replica, not any other that this node has.
        let is_own_component = replica.workload.needs() == Some(missing);
        replica.shipments += 1;
        if !is_own_component || replica.shipments > MAX_SHIPMENTS {
            let what =
                if is_own_component { "keeps requesting the component" } else { "requested a different component" };
            self.replicas.fail(cx, request, Reason::new(Cause::NotStarted, format!("the provider {what}")));
            return;
        }
        let id = cx.send_component(contract, Purpose::SendingComponent(request), missing);
        self.set_pending(cx, request, id, self.config.ship_within);
    }

    pub(crate) fn handle_component_response(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        result: RequestResult,
    ) {
        match result {
            RequestResult::Answer(FabricResponse::Done, _) => self.send_remote_deploy(cx, request),
            RequestResult::Answer(..) => {
                self.replicas.fail(cx, request, Reason::new(Cause::NotStarted, result.into_refusal().to_string()));
            }
            RequestResult::Refused(refusal) | RequestResult::NoResponse(refusal) => match refusal.code() {
                Code::TooLarge | Code::Malformed | Code::NotFound => {
                    let text = format!("cannot send the component to the provider: {refusal}");
                    self.replicas.fail(cx, request, Reason::new(Cause::NotStarted, text));
                }
                _ => {
                    // The component did not arrive, so this try doesn't count towards `MAX_SHIPMENTS`. That limit is
                    // meant for a provider that keeps requesting a component which it has received.
                    if let Some(replica) = self.replicas.get_mut(&request) {
                        replica.shipments = replica.shipments.saturating_sub(1);
                    }
                    self.deploy_failed(cx, request, &refusal);
                }
            },
        }
    }

    /// Schedules another try after a failed one.
    fn deploy_failed(&mut self, cx: &mut Context<'_>, request: RequestId, refusal: &Refusal) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let wait = replica.attempt.failed(&self.config, cx.rng);
        let wait = wait.max(refusal.retry_after.unwrap_or(Span::ZERO)).min(self.config.longest_retry);
        cx.timers.set(Timer::Replica(request), cx.now + wait);
    }

    /// Handles a provider's Status request.
    pub(crate) fn handle_provider_status(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        update: StatusUpdate,
        version: Option<Epoch>,
    ) -> Result<(), Refusal> {
        let StatusUpdate { workload, report, notice, eviction } = update;
        self.peering_of(contract)?;
        let Some(request) = self.replicas.named(Placement::Remote(contract), &workload) else {
            return Err(Refusal::new(Code::NotFound, "no such workload is deployed under this contract"));
        };

        self.handle_notice(cx, contract, notice);
        if let Some(text) = eviction {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Evicted {
                request,
                refusal: Refusal::new(Code::Evicted, text),
            }));
        }
        self.handle_report(cx, request, report, version);
        cx.respond(ticket, FabricResponse::Done);
        Ok(())
    }

    /// Handles a provider's report on a replica, unless a later report has arrived first. A report without a version is
    /// always accepted.
    fn handle_report(&mut self, cx: &mut Context<'_>, request: RequestId, report: Report, version: Option<Epoch>) {
        let Report { status, data } = report;
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        if version.is_some() {
            if replica.status_version >= version {
                return;
            }
            replica.status_version = version;
            if let Placement::Remote(contract) = replica.on
                && let Some(peering) = self.peerings.get_mut(&contract)
            {
                peering.latest_version = peering.latest_version.max(version);
            }
        }
        self.replicas.report_data(cx, request, data.printable());
        self.handle_status(cx, request, status);
    }

    fn handle_status(&mut self, cx: &mut Context<'_>, request: RequestId, status: Status) {
        let is_final = self.replicas.report_status(cx, request, status);
        if is_final {
            self.request_last_lines(cx, request);
        }
    }

    /// Counts a replica as failed for good, and reads its last log lines. The replica's capacity is released after the
    /// lines have been reported.
    pub(crate) fn end_replica(
        &mut self,
        cx: &mut Context<'_>,
        provider: &mut Provider,
        request: RequestId,
        reason: Reason,
    ) {
        let status = Status::Failed { reason };
        match self.replicas.get(&request).map(Replica::target) {
            // For a replica on this node, it is the `Provider` that reads the lines.
            Some(Target::Here(instance)) => provider.instance_status(cx, &mut self.replicas, &instance, status),
            Some(Target::There { .. }) => self.handle_status(cx, request, status),
            None => {}
        }
    }

    /// Opens new local ports for the named ports of a replica that is already exposed.
    pub(crate) fn expose_again(&self, cx: &mut Context<'_>, request: RequestId, ports: &[String]) {
        if let Some(replica) = self.replicas.get(&request)
            && replica.exposed
        {
            replica.expose(cx, request, |name| ports.contains(name));
        }
    }

    /// Reports an open local port to the orchestrator.
    pub(crate) fn exposed(&self, cx: &mut Context<'_>, request: RequestId, port: String, url: String) {
        if self.replicas.get(&request).is_some_and(|replica| replica.exposed) {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Exposed { request, port, url }));
        }
    }

    /// Removes a wanted replica, and closes its ports.
    pub(crate) fn drop_replica(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let Some(replica) = self.replicas.remove(&request) else { return };
        cx.requests.forget(replica.attempt.pending);
        cx.timers.cancel(&Timer::Replica(request));
        if replica.exposed {
            cx.emit(Effect::Unexpose { request });
        }
    }

    /// Handles the end of an instance on this node: reports the replicas that were being stopped under its name, and
    /// starts the replica that has been waiting for that name to become free.
    pub(crate) fn handle_instance_end(&mut self, cx: &mut Context<'_>, provider: &mut Provider, instance: &Instance) {
        let on = Placement::Local(instance.allocation);
        for request in self.stopping_with_name(on, &instance.workload) {
            // The instance has ended on this very node, which confirms the stop.
            self.report_stopped(cx, request, true);
        }
        if let Some(request) = self.replicas.named(on, &instance.workload)
            && self.replicas.get(&request).is_some_and(|replica| !replica.accepted)
        {
            self.send_deploy(cx, provider, request);
        }
    }

    /// Forgets all replicas of a contract that has ended.
    pub(crate) fn forget_replicas(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        for request in self.replicas.on(Placement::Remote(contract)) {
            self.drop_replica(cx, request);
        }
        for request in self.stopping_under(contract) {
            // The stop stays unconfirmed, because the contract has ended before the provider's response.
            self.report_stopped(cx, request, false);
        }
    }

    /// Forgets the replicas on an allocation of this node that is being cleared. Replicas that are being stopped there
    /// no longer wait for their dependents.
    pub(crate) fn leave(&mut self, cx: &mut Context<'_>, provider: &mut Provider, allocation: AllocationId) {
        for request in self.replicas.on(Placement::Local(allocation)) {
            self.drop_replica(cx, request);
        }
        self.send_queued_undeploys(cx, provider, Placement::Local(allocation), None);
    }

    /// Starts a replica on this node.
    fn start_here(
        &mut self,
        cx: &mut Context<'_>,
        provider: &mut Provider,
        request: RequestId,
        allocation: AllocationId,
    ) {
        let Some(replica) = self.replicas.get(&request) else { return };
        let longest_grace = self.config.grace;
        cx.emit(Effect::Orchestrator(ToOrchestrator::Terms { request, data: None, longest_grace }));
        let workload = replica.workload.clone();
        let options = replica.options;
        match provider.host_own(cx, &mut self.replicas, request, allocation, workload, options) {
            Ok(true) => self.replicas.mark_accepted(cx, request),
            // An old instance with this name is still stopping. `handle_instance_end` tries again when it is gone.
            Ok(false) => {}
            Err(refusal) => self.replicas.fail(cx, request, Reason::new(Cause::NotStarted, refusal.to_string())),
        }
    }
}
