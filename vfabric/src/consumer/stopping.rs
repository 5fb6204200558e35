//! Stops replicas, here or at the remote party of a contract. The request is repeated until the replica has stopped,
//! but the orchestrator waits only until the replica counts as unreachable.
//!
//! A dependency is only asked to stop when the dependents that stop with it have ended, wherever they run.

use kernel::{ContractId, RequestId, Span, Time};
use manager_messages::{Keep, ToOrchestrator};
use rear_proto::{Code, Epoch, Trace, data::StopOrder, local::Placement};

use super::{Consumer, peering::Phase};
use crate::{
    context::Context,
    messages::{Effect, Instance},
    pending_requests::{Purpose, RequestResult, is_temporary, lost_at},
    provider::Provider,
    replicas::report_last_use,
    shutdown::{GATHERING, ORDER_INTERVAL},
    timers::{Timer, Tries},
    wire::{Request, Response},
};

/// How much longer than its grace period a workload may take to stop, before it counts as unreachable.
const BEYOND_GRACE: Span = Span::secs(5);

/// A replica that is being stopped.
#[derive(Debug)]
pub(crate) struct StoppingReplica {
    on: Placement,
    workload: String,
    /// The parts of it that stay.
    keep: Keep,
    /// The version of the decision to stop it.
    undeploy_version: Epoch,
    /// When it counts as unreachable.
    until: Time,
    /// Whether the orchestrator has stopped waiting for it. The requests go on, because a replica that keeps running
    /// takes up room that another one may need.
    reported: bool,
    attempt: Tries,
    order: Option<StopOrder>,
    /// Set while it waits for its dependents: the time that it may then take to stop.
    queued: Option<Span>,
}

kernel::rebase!(StoppingReplica: until);

impl Consumer {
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
        // An Undeploy names only the workload, so it would stop the replica of the request that has this name.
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
        let order = self.replicas.get(&request).and_then(|it| it.options.stop_order);
        let queued = order.is_some_and(|it| it.rank > 0).then_some(timeout);
        self.drop_replica(cx, request);
        self.forget_stopping(cx, request);
        let undeploy_version = cx.versions.next();
        let replica = StoppingReplica {
            on,
            workload,
            keep,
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

    /// Returns the positions of the stopping replicas that the orchestrator is waiting for.
    fn stopping_orders(&self) -> impl Iterator<Item = StopOrder> {
        self.stopping_replicas.values().filter(|it| !it.reported).filter_map(|it| it.order)
    }

    /// Returns whether a new replica would start beside a dependency that is about to go away, as during a restart.
    pub(super) fn awaits_dependency(&self, request: RequestId) -> bool {
        let order = self.replicas.get(&request).filter(|it| it.status.is_none()).and_then(|it| it.options.stop_order);
        order.is_some_and(|own| self.stopping_orders().any(|other| own.precedes(other)))
    }

    /// Stops the replicas in a place, or those with this name, without waiting any longer for their dependents.
    pub(super) fn send_queued_undeploys(
        &mut self,
        cx: &mut Context<'_>,
        provider: &mut Provider,
        on: Placement,
        name: Option<&str>,
    ) {
        let is_meant = |it: &StoppingReplica| it.on == on && name.is_none_or(|name| it.workload == name);
        for request in Vec::from_iter(self.stopping_replicas.iter().filter(|(_, it)| is_meant(it)).map(|(id, _)| *id)) {
            self.send_queued_undeploy(cx, provider, request);
        }
    }

    fn send_queued_undeploy(&mut self, cx: &mut Context<'_>, provider: &mut Provider, request: RequestId) {
        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return };
        let Some(timeout) = replica.queued.take() else { return };
        replica.until = cx.now + timeout;
        self.send_undeploy(cx, provider, request);
    }

    /// Returns how long a replica may take to stop. A long grace period is worth waiting for only if its provider responds.
    fn expected_grace(&self, request: RequestId) -> Span {
        let granted = self.replicas.get(&request).and_then(|replica| {
            let longest = match replica.on {
                Placement::Local(_) => self.config.grace,
                Placement::Remote(contract) => {
                    self.peerings
                        .get(&contract)
                        .filter(|peering| peering.silence.lasts < self.config.lease)?
                        .terms?
                        .longest_grace?
                }
            };
            Some(self.config.grace_of(&replica.workload, replica.options.lifetimes).min(longest))
        });
        granted.unwrap_or(Span::ZERO).max(self.config.usual_grace())
    }

    /// Notes that the orchestrator does not wait for this replica to stop.
    pub(crate) fn release_orchestrator(&mut self, request: RequestId) {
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
        if !provider.stop_here(cx, &instance, replica.keep) {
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
            return self.report_stopped(cx, request, false);
        }
        let version = Some(replica.undeploy_version);
        let undeploy = Request::Undeploy { workload: replica.workload.clone(), keep: replica.keep, version };
        let deadline = self.config.answer_within;
        replica.attempt.pending =
            Some(cx.send(contract, Purpose::Undeploying(request), undeploy, deadline, Trace::None));
        self.schedule_undeploy(cx, request, lost_at(cx.now, deadline));
    }

    pub(crate) fn handle_undeploy_response(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        result: &RequestResult,
    ) {
        let done = match result {
            RequestResult::Answer(response) => {
                if let Response::Done { used } = response {
                    report_last_use(cx, request, used.clone());
                }
                true
            }
            // A provider that does not know the peering runs nothing of it. But once the peering is open again, a
            // late Deploy could start the replica, so the Undeploy is repeated until it is accepted.
            RequestResult::Refused(refusal) if matches!(refusal.code(), Code::Closed | Code::NotFound) => {
                self.handle_unknown_peering(cx, request)
            }
            RequestResult::Refused(refusal) => !is_temporary(refusal),
            RequestResult::NoResponse(_) => false,
        };
        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return };
        if done {
            self.report_stopped(cx, request, matches!(result, RequestResult::Answer(..)));
        } else {
            let wait = replica.attempt.failed(&self.config, cx.rng);
            self.schedule_undeploy(cx, request, cx.now + wait);
        }
    }

    /// Handles a provider that does not know the peering of a stopping replica: the orchestrator need not wait.
    /// Returns whether the peering can't be opened again either.
    fn handle_unknown_peering(&mut self, cx: &mut Context<'_>, request: RequestId) -> bool {
        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return true };
        let Placement::Remote(contract) = replica.on else { return true };
        if !std::mem::replace(&mut replica.reported, true) {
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

    pub(crate) fn undeploy_due(&mut self, cx: &mut Context<'_>, provider: &mut Provider, request: RequestId) {
        let Some(replica) = self.stopping_replicas.get_mut(&request) else { return };
        if let Some(own) = replica.order.filter(|_| replica.queued.is_some()) {
            if self.stopping_orders().any(|other| other.precedes(own)) {
                return cx.timers.set(Timer::RetryUndeploy(request), cx.now + ORDER_INTERVAL);
            }
            return self.send_queued_undeploy(cx, provider, request);
        }
        if cx.now >= replica.until && !replica.reported {
            replica.reported = true;
            cx.emit(Effect::Orchestrator(ToOrchestrator::Undeployed { request, is_confirmed: false }));
        }
        self.send_undeploy(cx, provider, request);
    }

    /// Reports to the orchestrator that a replica has stopped or can't be reached; `is_confirmed` if its provider has said so.
    pub(crate) fn report_stopped(&mut self, cx: &mut Context<'_>, request: RequestId, is_confirmed: bool) {
        if self.forget_stopping(cx, request) {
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
        let is_same = |replica: &StoppingReplica| replica.on == on && replica.workload == workload;
        self.stopping_replicas.iter().filter(|(_, replica)| is_same(replica)).map(|(request, _)| *request).collect()
    }

    /// Returns the requests of the stopping replicas under a contract.
    pub(crate) fn stopping_under(&self, contract: ContractId) -> Vec<RequestId> {
        let on = Placement::Remote(contract);
        self.stopping_replicas.iter().filter(|(_, replica)| replica.on == on).map(|(request, _)| *request).collect()
    }
}
