//! Deploys the replicas that the orchestrator wants, here or at the remote party of a contract, and handles their
//! status.
//!
//! ```text
//!  Deploy ─► wanted ── sent ─► Missing ── component sent ─► sent again
//!              ▲                  Deployed ──► accepted ── the provider's report ─► Status
//!              └── peering opened again ──────────┘   │
//!                                                 Undeploy ─► stopping ─► Undeployed
//! ```

use kernel::{AllocationId, ContractId, Digest, RequestId, Span, Time};
use manager_messages::{Keep, ToOrchestrator};
use rear_proto::{
    Code, Epoch, Refusal, Trace,
    data::DataOptions,
    extensions::{Extended as _, deployed, fabric_request},
    fabric::{FabricRequest, FabricResponse},
    local::Placement,
    pod::Pod,
    workload::{Cause, Image, Reason, Restart, Status, Workload},
};

use super::Manager;
use crate::{
    data_status::DataStatus,
    last_lines::{LogTail, Part, TailReader},
    messages::{Context, Effect, Instance, Target},
    peerings::{Peering, Phase},
    pending_requests::{Purpose, RequestResult, lost_at, request_message},
    record::RESTARTED,
    replicas::Replica,
    shutdown::ORDER_INTERVAL,
    timers::Timer,
};

/// How many times a component may be sent to a provider for one Deploy: more than once, because the provider may have
/// dropped it again for lack of room.
const MAX_SHIPMENTS: u32 = 3;

impl Manager {
    /// Deploys a replica for the orchestrator.
    pub(crate) fn deploy(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        on: Placement,
        workload: Box<Workload>,
        mut options: DataOptions,
    ) {
        if let Some(replica) = self.replicas.get_mut(&request) {
            if replica.on == on && replica.workload == workload {
                options.renews_images = replica.options.renews_images;
                if std::mem::replace(&mut replica.options, options) != options && !replica.log.is_closed() {
                    replica.deploy_version = self.versions.next();
                    self.send_deploy(cx, request);
                }
                self.deploy_again(cx, request);
                return;
            }
            // It is wanted in another place or with other content: the old one stops, and the orchestrator does not
            // wait for that.
            let (before, name) = (replica.on, replica.workload.name.clone());
            self.start_stopping(cx, request, before, name, Keep::Wanted);
            self.release_orchestrator(request);
        }
        if self.replicas.named(on, &workload.name).is_some() {
            let text =
                format!("another replica named '{}' is already deployed on the same reserved capacity", workload.name);
            let reason = Reason::new(Cause::NotStarted, text);
            cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status: Status::Failed { reason } }));
            cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines: Vec::new() }));
            return;
        }
        self.send_queued_undeploys(cx, on, Some(&workload.name));
        let latest_version = match on {
            Placement::Remote(contract) => self.peerings.get(&contract).and_then(|peering| peering.latest_version),
            Placement::Local(_) => None,
        };
        self.replicas.add(request, Replica::new(on, workload, options, latest_version, self.versions.next()));
        self.send_deploy(cx, request);
    }

    /// Handles a repeated Deploy of the orchestrator: reports the status again, and retries a failed deployment.
    fn deploy_again(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let data = std::mem::take(&mut replica.data);
        replica.report_data(cx, request, data);
        if replica.log.is_closed() {
            cx.emit_all(
                replica.status.clone().map(|status| Effect::Orchestrator(ToOrchestrator::Status { request, status })),
            );
            if let LogTail::Read(lines) = &replica.log {
                cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines: lines.clone() }));
            }
            return;
        }
        let failed = matches!(replica.status, Some(Status::Failed { .. }));
        if failed && replica.accepted {
            replica.status = None;
            replica.shipments = 0;
            self.send_deploy(cx, request);
        } else if let Some(status) = replica.status.clone() {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status }));
        }
    }

    /// Deploys a replica where it should run, if that is possible now.
    pub(crate) fn send_deploy(&mut self, cx: &mut Context<'_>, request: RequestId) {
        if self.awaits_dependency(request) {
            return self.timers.set(Timer::Replica(request), cx.now + ORDER_INTERVAL);
        }
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        if replica.log.is_closed() {
            // It has ended; only its last log lines may be missing.
            return self.request_last_lines(cx, request);
        }
        replica.accepted = false;
        self.pending_requests.forget(replica.attempt.pending.take());
        let (on, workload, deploy_version) = (replica.on, replica.workload.clone(), replica.deploy_version);
        let options = replica.options;
        let contract = match on {
            Placement::Local(allocation) => return self.start_here(cx, request, allocation, workload, options),
            Placement::Remote(contract) => contract,
        };
        let (start_count, remembers, knows_stdin) = match self.peerings.get(&contract) {
            Some(Peering {
                phase: Phase::Open, start_count, remembers_ends, knows_stdin, data, longest_grace, ..
            }) => {
                let (data, longest_grace) = (*data, *longest_grace);
                cx.emit(Effect::Orchestrator(ToOrchestrator::Terms { request, data, longest_grace }));
                (*start_count, *remembers_ends, *knows_stdin)
            }
            // This goes on when the peering opens or the contract ends.
            Some(_) => return,
            None => return self.timers.set(Timer::Replica(request), cx.now + self.config.open_within),
        };
        let room_may_free_up = !self.stopping_under(contract).is_empty();
        if let Some(replica) = self.replicas.get_mut(&request) {
            if replica.would_run_again(start_count, remembers) && workload.restart == Restart::Never && !options.resumes
            {
                // This provider would start it again.
                return self.fail(cx, request, Reason::new(Cause::Lost, RESTARTED));
            }
            replica.room_may_free_up = room_may_free_up;
            replica.deployed_at_start = start_count.map(|start_count| (start_count, remembers));
        }
        let mut workload = if knows_stdin { *workload } else { without_stdin(*workload) };
        // A provider admits a number, for TCP and for UDP, and refuses a list that repeats one.
        let mut numbers = std::collections::BTreeSet::new();
        workload.ports.retain(|port| numbers.insert(port.port));
        let mut message = request_message(FabricRequest::Deploy(workload));
        message.set(fabric_request::VERSION, &deploy_version);
        options.write(&mut message.extensions);
        let deadline = self.config.answer_within;
        let id = self.pending_requests.send(cx, contract, Purpose::Deploying(request), message, deadline, Trace::None);
        self.set_pending(request, id, lost_at(cx.now, deadline));
    }

    pub(crate) fn set_pending(&mut self, request: RequestId, id: u64, lost_at: Time) {
        if let Some(replica) = self.replicas.get_mut(&request) {
            replica.attempt.pending = Some(id);
        }
        self.timers.set(Timer::Replica(request), lost_at);
    }

    /// Deploys again, or counts the pending request as lost.
    pub(crate) fn replica_due(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        if replica.log.is_closed() {
            return self.last_lines_due(cx, request);
        }
        if let Some(lost) = replica.attempt.pending.take() {
            if self.pending_requests.is_sending_component(lost) {
                replica.shipments = replica.shipments.saturating_sub(1);
            }
            self.pending_requests.forget(Some(lost));
            self.deploy_failed(cx.now, request, &Code::Timeout.into());
            return;
        }
        if let Placement::Remote(contract) = replica.on
            && !self.peerings.contains_key(&contract)
        {
            let text = format!("contract {contract} is not active on this node");
            self.fail(cx, request, Reason::new(Cause::NotStarted, text));
            return;
        }
        self.send_deploy(cx, request);
    }

    pub(crate) fn handle_deploy_response(&mut self, cx: &mut Context<'_>, request: RequestId, result: RequestResult) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let Placement::Remote(contract) = replica.on else { return };
        if matches!(result, RequestResult::Answer(FabricResponse::Missing(_), _)) {
            // It has not been started yet.
            replica.deployed_at_start = None;
        }
        match result {
            RequestResult::Answer(FabricResponse::Deployed(status), extensions) => {
                self.mark_accepted(request);
                let status = status.read_cause(&extensions);
                let data = DataStatus::read(deployed::VOLUMES, &extensions);
                self.handle_report(cx, request, status, data, deployed::VERSION.read(&extensions));
            }
            RequestResult::Answer(FabricResponse::Missing(digest), _) => {
                self.send_component(cx, request, contract, digest)
            }
            RequestResult::Refused(refusal) if matches!(refusal.code(), Code::Closed | Code::NotFound) => {
                // The provider has forgotten the peering, and with it the replica.
                replica.attempt.succeeded();
                self.timers.cancel(&Timer::Replica(request));
                self.reopen_soon(cx.now, contract);
            }
            RequestResult::Refused(refusal) if refusal.code() == Code::TooLarge && replica.room_may_free_up => {
                self.deploy_failed(cx.now, request, &refusal);
            }
            RequestResult::Refused(refusal) if !is_temporary(&refusal) => {
                let cause = if refusal.code() == Code::TooLarge { Cause::TooLarge } else { Cause::NotStarted };
                self.fail(cx, request, Reason::new(cause, refusal.to_string()));
            }
            RequestResult::Refused(refusal) | RequestResult::NoResponse(refusal) => {
                self.deploy_failed(cx.now, request, &refusal)
            }
            other @ RequestResult::Answer(..) => {
                self.fail(cx, request, Reason::new(Cause::NotStarted, other.into_refusal().to_string()));
            }
        }
    }

    /// Sends a missing component to the provider, and deploys again after that.
    fn send_component(&mut self, cx: &mut Context<'_>, request: RequestId, contract: ContractId, missing: Digest) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        // The provider gets only the component of this replica, even if it requests another.
        let ours = replica.workload.image.needs() == Some(missing);
        replica.shipments += 1;
        if !ours || replica.shipments > MAX_SHIPMENTS {
            let what = if ours { "keeps requesting the component" } else { "requested a different component" };
            self.fail(cx, request, Reason::new(Cause::NotStarted, format!("the provider {what}")));
            return;
        }
        let id = self.pending_requests.send_component(cx, contract, Purpose::SendingComponent(request), missing);
        self.set_pending(request, id, lost_at(cx.now, self.config.ship_within));
    }

    pub(crate) fn handle_component_response(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        result: RequestResult,
    ) {
        match result {
            RequestResult::Answer(FabricResponse::Done, _) => self.send_deploy(cx, request),
            RequestResult::Answer(..) => {
                self.fail(cx, request, Reason::new(Cause::NotStarted, result.into_refusal().to_string()));
            }
            RequestResult::Refused(refusal) | RequestResult::NoResponse(refusal) => match refusal.code() {
                Code::TooLarge | Code::Malformed | Code::NotFound => {
                    let text = format!("cannot send the component to the provider: {refusal}");
                    self.fail(cx, request, Reason::new(Cause::NotStarted, text));
                }
                _ => {
                    // The component did not arrive, so this does not count against a provider that requests it
                    // without end.
                    if let Some(replica) = self.replicas.get_mut(&request) {
                        replica.shipments = replica.shipments.saturating_sub(1);
                    }
                    self.deploy_failed(cx.now, request, &refusal);
                }
            },
        }
    }

    /// Schedules another try after a failed one.
    fn deploy_failed(&mut self, now: Time, request: RequestId, refusal: &Refusal) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let wait = replica.attempt.failed(&self.config, &mut self.rng);
        let wait = wait.max(refusal.retry_after.unwrap_or(Span::ZERO)).min(self.config.longest_retry);
        self.timers.set(Timer::Replica(request), now + wait);
    }

    pub(crate) fn mark_accepted(&mut self, request: RequestId) {
        if let Some(replica) = self.replicas.get_mut(&request) {
            replica.mark_accepted();
        }
        self.timers.cancel(&Timer::Replica(request));
    }

    /// Reports a replica as failed when no retry could help. It has no log lines.
    pub(crate) fn fail(&mut self, cx: &mut Context<'_>, request: RequestId, reason: Reason) {
        self.mark_accepted(request);
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let status = Status::Failed { reason };
        if !replica.log.is_closed() && replica.status.as_ref() != Some(&status) {
            replica.status = Some(status.clone());
            cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status }));
            cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines: Vec::new() }));
        }
    }

    /// Handles a provider's report on a replica, unless a later one was received before.
    pub(crate) fn handle_report(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        status: Status,
        data: DataStatus,
        version: Option<Epoch>,
    ) {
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
        self.handle_data(cx, request, data);
        self.handle_status(cx, request, status);
    }

    pub(crate) fn handle_data(&mut self, cx: &mut Context<'_>, request: RequestId, data: DataStatus) {
        if let Some(replica) = self.replicas.get_mut(&request) {
            replica.report_data(cx, request, data);
        }
    }

    pub(crate) fn handle_status(&mut self, cx: &mut Context<'_>, request: RequestId, status: Status) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let status = status.with_earlier_cause();
        if replica.log.is_closed() || replica.status.as_ref() == Some(&status) {
            return;
        }
        // The Deploy is repeated after a restart of the provider, which must not replace the containers.
        replica.options.renews_images &= status != Status::Running;
        replica.status = Some(status.clone());
        cx.emit(Effect::Orchestrator(ToOrchestrator::Status { request, status: status.clone() }));
        if status.is_final() {
            replica.log = LogTail::Reading(TailReader::new(Part::ALL));
            self.mark_accepted(request);
            return self.request_last_lines(cx, request);
        }
        if !replica.exposed
            && (status == Status::Running || status == Status::Starting && replica.workload.image.is_open_unready())
        {
            replica.exposed = true;
            replica.expose(cx, request, |_| true);
        }
    }

    /// Counts a replica as failed for good, and reads its last lines. Its place is released after that.
    pub(crate) fn end_replica(&mut self, cx: &mut Context<'_>, request: RequestId, reason: Reason) {
        let status = Status::Failed { reason };
        match self.replicas.get(&request).map(Replica::target) {
            // The part of this node that hosts it reads the lines.
            Some(Target::Here(instance)) => self.instance_status(cx, &instance, status),
            Some(_) => self.handle_status(cx, request, status),
            None => {}
        }
    }

    /// Opens other local ports for some ports of a replica.
    pub(crate) fn expose_again(&self, cx: &mut Context<'_>, request: RequestId, ports: &[String]) {
        if let Some(replica) = self.replicas.get(&request).filter(|replica| replica.exposed) {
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
        self.pending_requests.forget(replica.attempt.pending);
        self.timers.cancel(&Timer::Replica(request));
        if replica.exposed {
            cx.emit(Effect::Unexpose { request });
        }
    }

    /// Handles the end of an instance on this node: reports stopped replicas, and starts the one that waits for the
    /// name.
    pub(crate) fn handle_instance_end(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let on = Placement::Local(instance.allocation);
        for request in self.stopping_with_name(on, &instance.workload) {
            self.report_stopped(cx, request, true);
        }
        if let Some(request) = self.replicas.named(on, &instance.workload)
            && self.replicas.get(&request).is_some_and(|replica| !replica.accepted)
        {
            self.send_deploy(cx, request);
        }
    }

    /// Forgets all replicas of a contract that has ended.
    pub(crate) fn forget_replicas(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        for request in self.replicas.on(Placement::Remote(contract)) {
            self.drop_replica(cx, request);
        }
        for request in self.stopping_under(contract) {
            self.report_stopped(cx, request, false);
        }
    }

    /// Starts a replica on this node.
    fn start_here(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        allocation: AllocationId,
        workload: Box<Workload>,
        options: DataOptions,
    ) {
        let longest_grace = Some(self.config.grace);
        cx.emit(Effect::Orchestrator(ToOrchestrator::Terms { request, data: None, longest_grace }));
        let instance = Instance { allocation, workload: workload.name.clone() };
        match self.host_own(cx, request, &instance, workload, options) {
            Ok(true) => self.mark_accepted(request),
            // It goes on when the runtime reports the old instance as gone: see `handle_instance_end`.
            Ok(false) => {}
            Err(refusal) => self.fail(cx, request, Reason::new(Cause::NotStarted, refusal.to_string())),
        }
    }
}

/// Returns the workload without the field `stdin`, for a provider that would refuse it. It runs it without.
pub(crate) fn without_stdin(mut workload: Workload) -> Workload {
    if let Image::Pod(text) = &mut workload.image
        && let Ok(mut pod) = Pod::from_json(text)
    {
        pod.init_containers.iter_mut().chain(&mut pod.containers).for_each(|container| container.stdin = false);
        *text = pod.to_json();
    }
    workload
}

/// Returns whether a later try may succeed after this refusal.
pub(crate) fn is_temporary(refusal: &Refusal) -> bool {
    refusal.retry_after.is_some() || matches!(refusal.code(), Code::Overloaded | Code::Storage | Code::Timeout)
}
