//! Stops replicas, here or at the remote party of a contract. The Undeploy is repeated until the replica has stopped,
//! but the orchestrator waits only until the replica counts as unreachable.
//!
//! A replica that others depend on is only asked to stop when the dependents that stop with it have ended, wherever
//! they run. Until then, its Undeploy is *queued*. A replica's [`StopOrder`] gives its *rank* in the shutdown of its
//! application: lower ranks stop first, so rank 0 waits for nobody.

use kernel::{ContractId, RequestId, Span, Time};
use manager_messages::{Keep, ToOrchestrator};
use rear_proto::{
    Code, Epoch, Trace,
    data::DataStatus,
    data::StopOrder,
    fabric::{FabricRequest, FabricResponse, Undeploy},
    local::Placement,
    workload::LogLine,
};

use super::{Borrower, peering::Phase};
use crate::{
    context::Context,
    last_lines::LogTail,
    messages::{Effect, Instance},
    pending_requests::{Purpose, RequestResult, is_temporary, lost_at},
    provider::Provider,
    replicas::report_last_use,
    shutdown::{GATHERING, ORDER_INTERVAL},
    timers::{Timer, Tries},
};

/// How much longer than its grace period a workload may take to stop, before it counts as unreachable.
const BEYOND_GRACE: Span = Span::secs(5);

/// A replica that is being stopped.
#[derive(Debug)]
pub(crate) struct StoppingReplica {
    pub(super) on: Placement,
    pub(super) workload: String,
    /// The parts of the replica that stay.
    keep: Keep,
    /// Whether the replica may have printed lines that the orchestrator hasn't got.
    wants_log: bool,
    /// The version of the decision to stop the replica.
    undeploy_version: Epoch,
    /// When the replica counts as unreachable.
    until: Time,
    /// Whether the orchestrator has stopped waiting for the replica. The requests go on, because a replica that keeps
    /// running takes up room that another replica may need.
    reported: bool,
    attempt: Tries,
    order: Option<StopOrder>,
    /// Set while the replica waits for its dependents: the time that it may take to stop once they have ended.
    queued: Option<Span>,
}

kernel::rebase!(StoppingReplica: until);

impl Borrower {
    /// Stops a replica for the orchestrator.
    pub(crate) fn undeploy(
        &mut self,
        cx: &mut Context<'_>,
        provider: &mut Provider,
        request: RequestId,
        on: Placement,
        workload: String,
        keep: Keep,
    ) {
        if self.stopping_replicas.get(&request).is_some_and(|replica| !replica.reported) {
            return;
        }

        // If the name belongs to another request's replica, send nothing: an Undeploy carries only the workload's name,
        // so it would stop that other replica.
        if self.replicas.named(on, &workload).is_some_and(|owner| owner != request) {
            self.drop_replica(cx, request);
            return cx.emit(Effect::Orchestrator(ToOrchestrator::Undeployed { request, is_confirmed: true }));
        }
        self.start_stopping(cx, provider, request, on, workload, keep);
    }

    /// Removes a wanted replica, and has it stopped.
    pub(crate) fn start_stopping(
        &mut self,
        cx: &mut Context<'_>,
        provider: &mut Provider,
        request: RequestId,
        on: Placement,
        workload: String,
        keep: Keep,
    ) {
        let timeout = self.expected_grace(request).plus(BEYOND_GRACE);
        let until = cx.now + timeout;
        let order = self.replicas.get(&request).and_then(|replica| replica.options.stop_order);
        let may_have_dependents = order.is_some_and(|order| order.rank > 0);
        let queued = if may_have_dependents { Some(timeout) } else { None };
        let wants_log = self
            .replicas
            .get(&request)
            .is_some_and(|replica| replica.status.is_some() && !matches!(replica.log, LogTail::Read(_)));

        self.drop_replica(cx, request);
        self.forget_stopping(cx, request);

        let undeploy_version = cx.versions.next();
        let replica = StoppingReplica {
            on,
            workload,
            keep,
            wants_log,
            undeploy_version,
            until,
            reported: false,
            attempt: Tries::default(),
            order,
            queued,
        };
        self.stopping_replicas.insert(request, replica);
        self.send_undeploy(cx, provider, request);
    }

    /// Returns the stop orders of the stopping replicas that the orchestrator is waiting for.
    fn stopping_orders(&self) -> impl Iterator<Item = StopOrder> {
        self.stopping_replicas.values().filter(|replica| !replica.reported).filter_map(|replica| replica.order)
    }

    /// Returns whether a new replica has to wait, because it would start beside a dependency that is about to go away.
    /// That happens when an application is restarted.
    pub(super) fn awaits_dependency(&self, request: RequestId) -> bool {
        let Some(replica) = self.replicas.get(&request) else { return false };
        let Some(order) = replica.options.stop_order else { return false };
        let is_new = replica.status.is_none();
        is_new && self.stopping_orders().any(|other| order.precedes(other))
    }

    /// Sends the queued Undeploys in a place without waiting any longer for the replicas' dependents. If a `name` is
    /// given, only the replicas with that name are affected.
    pub(super) fn send_queued_undeploys(
        &mut self,
        cx: &mut Context<'_>,
        provider: &mut Provider,
        on: Placement,
        name: Option<&str>,
    ) {
        let requests: Vec<_> = self
            .stopping_replicas
            .iter()
            .filter(|(_, replica)| replica.on == on && name.is_none_or(|name| replica.workload == name))
            .map(|(request, _)| *request)
            .collect();
        for request in requests {
            self.send_queued_undeploy(cx, provider, request);
        }
    }

    /// Sends a replica's Undeploy if it is queued. The replica's time to stop starts from now.
    fn send_queued_undeploy(&mut self, cx: &mut Context<'_>, provider: &mut Provider, request: RequestId) {
        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return };
        let Some(timeout) = replica.queued.take() else { return };
        replica.until = cx.now + timeout;
        self.send_undeploy(cx, provider, request);
    }

    /// Returns how long a replica may take to stop.
    fn expected_grace(&self, request: RequestId) -> Span {
        let usual = self.config.usual_grace();
        let Some(replica) = self.replicas.get(&request) else { return usual };
        let Some(longest) = self.longest_grace_at(replica.on) else { return usual };
        let granted = self.config.grace_of(&replica.workload, replica.options.lifetimes).min(longest);
        granted.max(usual)
    }

    /// Returns the longest grace period that a replica gets in a place; `None` if the provider hasn't named one, or is
    /// silent.
    fn longest_grace_at(&self, on: Placement) -> Option<Span> {
        let Placement::Remote(contract) = on else { return Some(self.config.grace) };
        let peering = self.peerings.get(&contract)?;
        // A long grace period is worth waiting for only if the provider responds.
        if peering.silence.lasts >= self.config.lease {
            return None;
        }
        peering.longest_grace
    }

    /// Notes that the orchestrator does not wait for this replica to stop.
    pub(crate) fn skip_stop_report(&mut self, request: RequestId) {
        if let Some(replica) = self.stopping_replicas.get_mut(&request) {
            replica.reported = true;
        }
    }

    /// Stops a replica here, or sends an Undeploy to its provider.
    fn send_undeploy(&mut self, cx: &mut Context<'_>, provider: &mut Provider, request: RequestId) {
        let Some(replica) = self.stopping_replicas.get(&request) else { return };
        let Placement::Local(allocation) = replica.on else { return self.send_remote_undeploy(cx, request) };
        if replica.queued.is_some() {
            return cx.timers.set(Timer::RetryUndeploy(request), cx.now + GATHERING);
        }

        let instance = Instance { allocation, workload: replica.workload.clone() };
        let is_stopping = provider.stop_here(cx, &instance, replica.keep);
        if !is_stopping {
            // Nothing is left to stop on this node, so the stop counts as confirmed.
            self.report_stopped(cx, request, true);
        } else if cx.now < replica.until {
            cx.timers.set(Timer::RetryUndeploy(request), replica.until);
        }
    }

    pub(super) fn send_remote_undeploy(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return };
        let Placement::Remote(contract) = replica.on else { return };
        if replica.queued.is_some() {
            return cx.timers.set(Timer::RetryUndeploy(request), cx.now + GATHERING);
        }
        cx.requests.forget(replica.attempt.pending.take());
        if !self.peerings.contains_key(&contract) {
            // Without a peering, the provider can't be told, so the stop stays unconfirmed.
            return self.report_stopped(cx, request, false);
        }

        let workload = replica.workload.clone();
        let wants_log = replica.wants_log && !replica.reported;
        let undeploy = FabricRequest::Undeploy(Undeploy { workload, keep: replica.keep, wants_log })
            .versioned(replica.undeploy_version);
        let deadline = self.config.answer_within;
        let id = cx.send(contract, Purpose::Undeploying(request), undeploy, deadline, Trace::None);
        replica.attempt.pending = Some(id);
        self.schedule_undeploy(cx, request, lost_at(cx.now, deadline));
    }

    pub(crate) fn handle_undeploy_response(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        result: &RequestResult,
    ) {
        let is_done = match result {
            RequestResult::Answer(response, _) => {
                if let FabricResponse::Undeployed(left) = response {
                    let data = DataStatus { used: left.used.clone(), ..DataStatus::default() };
                    report_last_use(cx, request, data.printable().used);
                    self.report_stopped_log(cx, request, &left.lines);
                }
                true
            }
            // A provider that does not know the peering runs none of its workloads. But once the peering is open again,
            // a delayed Deploy could start the replica, so the Undeploy is repeated until the provider accepts it.
            RequestResult::Refused(refusal) if matches!(refusal.code(), Code::Closed | Code::NotFound) => {
                self.handle_unknown_peering(cx, request)
            }
            RequestResult::Refused(refusal) => !is_temporary(refusal),
            RequestResult::NoResponse(_) => false,
        };

        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return };
        if is_done {
            let is_confirmed = matches!(result, RequestResult::Answer(..));
            self.report_stopped(cx, request, is_confirmed);
        } else {
            let wait = replica.attempt.failed(&self.config, cx.rng);
            self.schedule_undeploy(cx, request, cx.now + wait);
        }
    }

    /// Passes the end of a stopping replica's log to the orchestrator, if that still waits for the stop.
    pub(crate) fn report_stopped_log(&self, cx: &mut Context<'_>, request: RequestId, lines: &[LogLine]) {
        let Some(replica) = self.stopping_replicas.get(&request) else { return };
        if replica.wants_log && !replica.reported && !lines.is_empty() {
            cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines: lines.to_vec() }));
        }
    }

    /// Handles a provider that does not know the peering of a stopping replica: the orchestrator need not wait.
    ///
    /// Returns whether the Undeploy needs no further try, because the peering can't be opened again.
    fn handle_unknown_peering(&mut self, cx: &mut Context<'_>, request: RequestId) -> bool {
        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return true };
        let Placement::Remote(contract) = replica.on else { return true };
        if !replica.reported {
            replica.reported = true;
            cx.emit(Effect::Orchestrator(ToOrchestrator::Undeployed { request, is_confirmed: false }));
        }
        self.reopen_soon(cx, contract);
        self.peerings.get(&contract).is_none_or(|peering| peering.phase == Phase::Lost)
    }

    /// Schedules the next try, but no later than the time when the orchestrator stops waiting.
    fn schedule_undeploy(&self, cx: &mut Context<'_>, request: RequestId, at: Time) {
        let Some(replica) = self.stopping_replicas.get(&request) else { return };
        let at = if cx.now < replica.until { at.min(replica.until) } else { at };
        cx.timers.set(Timer::RetryUndeploy(request), at);
    }

    /// Handles a stopping replica's timer: checks whether its dependents have ended, or repeats its Undeploy.
    pub(crate) fn undeploy_due(&mut self, cx: &mut Context<'_>, provider: &mut Provider, request: RequestId) {
        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return };
        if replica.queued.is_some()
            && let Some(order) = replica.order
        {
            let dependent_is_stopping = self.stopping_orders().any(|other| other.precedes(order));
            if dependent_is_stopping {
                cx.timers.set(Timer::RetryUndeploy(request), cx.now + ORDER_INTERVAL);
            } else {
                self.send_queued_undeploy(cx, provider, request);
            }
            return;
        }

        // The orchestrator stops waiting at the time limit, but the Undeploy is still repeated.
        if cx.now >= replica.until && !replica.reported {
            replica.reported = true;
            cx.emit(Effect::Orchestrator(ToOrchestrator::Undeployed { request, is_confirmed: false }));
        }
        self.send_undeploy(cx, provider, request);
    }

    /// Forgets a stopping replica, and reports to the orchestrator that it has stopped or can't be reached.
    /// `is_confirmed` means that the replica's provider has confirmed the stop.
    pub(crate) fn report_stopped(&mut self, cx: &mut Context<'_>, request: RequestId, is_confirmed: bool) {
        let orchestrator_is_waiting = self.forget_stopping(cx, request);
        if orchestrator_is_waiting {
            cx.emit(Effect::Orchestrator(ToOrchestrator::Undeployed { request, is_confirmed }));
        }
    }

    /// Forgets a stopping replica; returns whether the orchestrator still waits for it.
    fn forget_stopping(&mut self, cx: &mut Context<'_>, request: RequestId) -> bool {
        let Some(replica) = self.stopping_replicas.remove(&request) else { return false };
        cx.requests.forget(replica.attempt.pending);
        cx.timers.cancel(&Timer::RetryUndeploy(request));
        !replica.reported
    }

    /// Returns whether a replica with this name is being stopped, and its provider has not confirmed the end.
    pub fn is_stopping(&self, workload: &str) -> bool {
        self.stopping_replicas.values().any(|replica| replica.workload == workload)
    }

    /// Returns whether one of this node's replicas is wanted in a place, or is being stopped there.
    pub(crate) fn has_replica_at(&self, on: Placement, workload: &str) -> bool {
        self.replicas.named(on, workload).is_some() || !self.stopping_with_name(on, workload).is_empty()
    }

    /// Returns the requests of the stopping replicas with this name in one place.
    pub(crate) fn stopping_with_name(&self, on: Placement, workload: &str) -> Vec<RequestId> {
        self.stopping_replicas
            .iter()
            .filter(|(_, replica)| replica.on == on && replica.workload == workload)
            .map(|(request, _)| *request)
            .collect()
    }

    /// Returns the requests of the stopping replicas under a contract.
    pub(crate) fn stopping_under(&self, contract: ContractId) -> Vec<RequestId> {
        let on = Placement::Remote(contract);
        self.stopping_replicas.iter().filter(|(_, replica)| replica.on == on).map(|(request, _)| *request).collect()
    }
}
