//! Runs instances on this node: starts and stops them, and handles the runtime's reports.

use kernel::{AllocationId, ContractId, Digest, RequestId, Span, planted::Bug};
use manager_messages::{Deployment, Keep, ToRear};
use rear_proto::{
    Code, Refusal, Row, Table,
    data::{DataOptions, DataReport, DataStatus, Lifetimes},
    fabric::FabricResponse,
    workload::{Cause, Reason, Status},
};

use super::{
    Provider,
    allocation::{AllocationUser, ClearingState, HostedWorkload},
    dormant::Dormant,
    hosted_data::HostedData,
    record,
    status_reports::reply_deployed,
    vacating::end_vacating,
};
use crate::{
    config::Config,
    context::Context,
    last_lines::{LogTail, Part, TailReader},
    messages::{Effect, Instance, RuntimeCommand},
    replicas::{Replicas, report_last_use},
    timers::{Timer, Tries},
};

impl Provider {
    /// Runs one of this node's own replicas on one of its own allocations. Returns `false` if an earlier instance
    /// with the same name must stop first.
    pub(crate) fn host_own(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        request: RequestId,
        allocation: AllocationId,
        workload: Box<Deployment>,
        options: DataOptions,
    ) -> Result<bool, Refusal> {
        self.check_runtime(&workload)?;
        let instance = &Instance { allocation, workload: workload.name.clone() };
        let hosted_allocation = self
            .hosted_allocations
            .entry(allocation)
            .or_insert_with(|| self.dormant.host(allocation, AllocationUser::Own));
        let is_sold = hosted_allocation.contract().is_some();
        if hosted_allocation.clearing.is_some() || is_sold {
            let text = format!(
                "cannot start the workload: the capacity reserved for it ({}) is no longer \
                available to this node's own workloads",
                instance.allocation
            );
            return Err(Refusal::new(Code::Closed, text));
        }

        if let Some(hosted) = hosted_allocation.workloads.get_mut(&instance.workload) {
            if hosted.stopping.is_some() {
                return Ok(false);
            }
            if hosted.workload != workload {
                let text = format!(
                    "another workload named '{}' is already running on the same reserved capacity",
                    instance.workload
                );
                return Err(Refusal::new(Code::KeyReused, text));
            }

            // The same workload is already running, or has ended. Tell the borrower what is known about it.
            hosted.request = Some(request);
            let last_lines = match &hosted.log {
                LogTail::Read(lines) => Some(lines.clone()),
                LogTail::Open | LogTail::Reading(_) => None,
            };
            let status = hosted.status.clone();
            let data = hosted.data.status.clone();
            self.change_options(cx, instance, options);
            if let Some(status) = status {
                replicas.report_data(cx, request, data);
                replicas.report_status(cx, request, status);
            }
            if let Some(lines) = last_lines {
                replicas.report_last_lines(cx, request, lines);
            }
            return Ok(true);
        }

        // REAR has reserved exactly the resources that the replica requested, and nothing else runs there.
        let within = workload.resources;
        let mut hosted = HostedWorkload::new(workload);
        hosted.request = Some(request);
        hosted_allocation.workloads.insert(instance.workload.clone(), hosted);
        // The replica is this node's own, so it doesn't run for another domain (`abroad`).
        self.start_instance(cx, instance.clone(), options, within, false);
        Ok(true)
    }

    /// Refuses a workload that no driver on this node can run.
    pub(crate) fn check_runtime(&self, workload: &Deployment) -> Result<(), Refusal> {
        let runtime = workload.runtime();
        if !workload.resources.gpu.is_zero() && !workload.has_containers() {
            let text = format!("workload '{}' asks for a GPU, which only containers can use", workload.name);
            return Err(Refusal::new(Code::Malformed, text));
        }

        // An account at a service needs no driver. Only the daemon knows which services it offers.
        if workload.is_account() || self.runs(runtime) {
            return Ok(());
        }

        let supported = if self.config.runtimes.is_empty() { "none".into() } else { self.config.runtimes.join(", ") };
        let text = format!("node {} cannot run {runtime} workloads (supported: {supported})", self.me.short());
        Err(Refusal::new(Code::Unavailable, text))
    }

    /// Stops an instance, or removes the data of a dormant one.
    ///
    /// Returns whether the caller has to wait for the runtime to report the instance as gone.
    pub(crate) fn stop_here(&mut self, cx: &mut Context<'_>, instance: &Instance, keep: Keep) -> bool {
        if self.find(instance).is_none() {
            let needs_runtime = self.wake_dormant(cx, instance, keep);
            if !needs_runtime {
                return false;
            }
        }
        let Some(hosted) = self.hosted(instance) else { return false };
        let may_run = hosted.keep == Keep::All && !hosted.log.is_closed();

        // The stop that is under way may leave containers that the owner no longer wants. `instance_gone` then has them
        // removed.
        let keeps_containers = hosted.data.options.lifetimes == Lifetimes::Docker && hosted.keep >= Keep::Wanted;
        if hosted.stopping.is_some() && keeps_containers && keep == Keep::Data {
            hosted.drops_containers = true;
        }
        // A later order can only reduce the parts that stay.
        hosted.keep = hosted.keep.min(keep);

        if hosted.stopping.is_none() {
            hosted.stopping = Some(Vec::new());
            self.begin_stop(cx, instance, may_run);
        }
        true
    }

    /// Handles the runtime's report of an instance's status.
    pub(crate) fn instance_status(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        instance: &Instance,
        status: Status,
    ) {
        let Some(hosted) = self.hosted(instance) else { return };
        // A stopping instance matters only when it is gone, and an ended one does not change.
        if hosted.stopping.is_some() || hosted.log.is_closed() || hosted.status.as_ref() == Some(&status) {
            return;
        }

        hosted.status = Some(status.clone());
        // The runtime's new log begins with these lines.
        hosted.data.unread_log.clear();
        let has_ended = status.is_final();
        // A worker ends by itself only when it has no tasks, and its borrower is away.
        let is_idle = status == Status::Succeeded && hosted.request.is_none() && hosted.workload.has_worker();
        if has_ended {
            // A borrower on another node reads the whole log itself, so only the end is kept for it.
            let part = if hosted.request.is_some() { Part::ALL } else { Part::END };
            hosted.log = LogTail::Reading(TailReader::new(part));
        }

        let request = hosted.request;
        let data = hosted.data.status.clone();
        let waiting = std::mem::take(&mut hosted.waiting);
        match request {
            Some(request) => {
                replicas.report_status(cx, request, status);
            }
            None => {
                for ticket in &waiting {
                    reply_deployed(cx, *ticket, status.clone(), data.clone());
                }
                self.report_status(cx, instance, !waiting.is_empty());
            }
        }

        if has_ended {
            self.store_instance(cx, instance);
            self.read_last_lines_here(cx, instance);
        }
        // Other slots may share the allocation.
        if is_idle && self.workloads_on(instance.allocation).all(|(_, other)| other.log.is_closed()) {
            cx.emit(Effect::Rear(ToRear::Idle { allocation: instance.allocation }));
        }
        self.report_slot(cx, instance);
        self.report_stateless(cx, instance.allocation);
        self.continue_vacating(cx, replicas, instance.allocation);
    }

    /// Handles the runtime's report that an instance can't start without its component.
    pub(crate) fn instance_missing(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        instance: &Instance,
        digest: Digest,
    ) {
        let Some(hosted) = self.hosted(instance) else { return };
        if hosted.stopping.is_some() {
            // Keep the instance until the runtime has responded to the order to stop it.
            return;
        }

        let waiting = std::mem::take(&mut hosted.waiting);
        if let Some(request) = hosted.request {
            let text = format!("the component {digest} is not in this node's cache: submit it again");
            replicas.fail(cx, request, Reason::new(Cause::NotStarted, text));
        }
        for ticket in waiting {
            cx.respond(ticket, FabricResponse::Missing(digest));
        }
        self.remove_hosted(cx, instance, Dormant::unstarted);
        self.continue_vacating(cx, replicas, instance.allocation);
    }

    /// Handles the runtime's report that an instance is gone. `waiting` are this node's own replicas that wait for the
    /// instance to stop.
    ///
    /// Returns whether the instance was removed. If so, the caller tells the borrower, and then calls
    /// [`Self::continue_making_room`].
    pub(crate) fn instance_gone(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        instance: &Instance,
        data: Option<DataReport>,
        waiting: &[RequestId],
    ) -> bool {
        let Some(hosted) = self.hosted(instance) else { return false };

        let drops_containers = std::mem::take(&mut hosted.drops_containers);
        let must_remove_more = drops_containers || hosted.keep.deletion().is_some();
        if data.is_some() && hosted.stopping.is_some() && must_remove_more {
            // The deletion was ordered while the instance was already stopping, so the runtime has kept too much.
            let instance = instance.clone();
            cx.emit(Effect::Runtime(RuntimeCommand::Stop { instance, grace: Span::ZERO, keep: hosted.keep }));
            return false;
        }

        let Some(undeploys) = hosted.stopping.take() else {
            // Nobody has stopped this instance, so its owner sees it as a failed replica. That doesn't apply before the
            // instance's first status: the report then answers a repeated order to stop a predecessor of the same name.
            if hosted.status.as_ref().is_some_and(|status| !status.has_ended()) {
                let reason = Reason::new(Cause::Lost, "the runtime no longer has any record of the workload");
                self.instance_status(cx, replicas, instance, Status::Failed { reason });
            }
            return false;
        };

        for ticket in std::mem::take(&mut hosted.waiting) {
            let text = format!("workload '{}' was stopped before it started", instance.workload);
            cx.refuse(ticket, Code::Closed, text);
        }
        let used = data.as_ref().map(DataStatus::use_in).unwrap_or_default();
        for request in waiting {
            report_last_use(cx, *request, used.clone());
        }
        for ticket in undeploys {
            cx.respond(ticket, self.undeploy_response(instance, used.clone()));
        }

        self.remove_hosted(cx, instance, |hosted| Dormant::stopped(hosted, data));
        true
    }

    /// Removes a hosted instance. `remains` returns the dormant entry that takes its place, if anything has to stay.
    fn remove_hosted(
        &mut self,
        cx: &mut Context<'_>,
        instance: &Instance,
        remains: impl FnOnce(HostedWorkload) -> Option<Dormant>,
    ) {
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&instance.allocation) else { return };
        if let Some(hosted) = hosted_allocation.workloads.remove(&instance.workload) {
            cx.requests.forget(hosted.push.pending);
            cx.timers.cancel(&Timer::Push(instance.clone()));
            let is_stored = hosted.stored;
            match remains(hosted) {
                Some(dormant) => {
                    cx.emit(dormant.row(instance));
                    self.dormant.insert(instance.clone(), dormant);
                }
                None if is_stored => cx.emit(Effect::Keep(Row::drop(Table::Workloads, record::key(instance)))),
                None => {}
            }
        }

        self.continue_stops_after(cx, instance);
        self.expect_changes(cx, instance);
        self.report_written(cx, instance.allocation);
        self.remove_if_empty(cx, instance.allocation);
    }

    /// Clears an allocation: stops everything on it, and reports it to REAR once its workloads are gone.
    pub(crate) fn stop_and_report(&mut self, cx: &mut Context<'_>, allocation: AllocationId, keep: Keep) {
        end_vacating(cx, allocation);

        // Dormant workloads come first, because stopping them may make the allocation hosted again.
        let dormant: Vec<_> = self.dormant.on(allocation).map(|(instance, _)| instance.clone()).collect();
        for instance in dormant {
            self.stop_here(cx, &instance, keep);
        }

        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else {
            // Nothing has started on the allocation since this node started: it is a virtual node, or a contract that
            // was never used.
            return self.report_cleared(cx, allocation);
        };
        if hosted_allocation.clearing.is_none() {
            hosted_allocation.clearing = Some(ClearingState { since: cx.now, stuck: false });
            self.expect_clearing(cx, allocation);
            self.refuse_waiting(cx, allocation);
        }

        self.stop_all(cx, allocation, keep);
        self.remove_if_empty(cx, allocation);
    }

    /// Sets the time at which an allocation that is being cleared counts as stuck.
    pub(super) fn expect_clearing(&self, cx: &mut Context<'_>, id: AllocationId) {
        let Some(allocation) = self.hosted_allocations.get(&id) else { return };
        if allocation.clearing.is_none() {
            return;
        }

        // `stuck_after` allows for the usual grace period. Add whatever a workload may take beyond that.
        let graces = allocation.workloads.values().map(|hosted| hosted.grace(&self.config));
        let beyond_usual = graces.max().unwrap_or(Span::ZERO).minus(self.config.usual_grace());
        cx.timers.set(Timer::Stuck(id), cx.now + self.config.stuck_after.plus(beyond_usual));
    }

    pub(crate) fn stop_all(&mut self, cx: &mut Context<'_>, allocation: AllocationId, keep: Keep) {
        let Some(hosted_allocation) = self.hosted_allocations.get(&allocation) else { return };
        let names: Vec<_> = hosted_allocation.workloads.keys().cloned().collect();
        for workload in names {
            self.stop_here(cx, &Instance { allocation, workload }, keep);
        }
    }

    /// Removes an empty hosted allocation, if it is this node's own or is being cleared.
    fn remove_if_empty(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let Some(hosted_allocation) = self.hosted_allocations.get(&allocation) else { return };
        let is_own = matches!(hosted_allocation.user, AllocationUser::Own);
        let is_clearing = hosted_allocation.clearing.is_some();
        let is_empty = hosted_allocation.workloads.is_empty() || (is_clearing && Bug::SayGoneEarly.is_active());
        // A borrower's allocation is needed even while it is empty, because it represents the peering.
        let is_removable = is_own || is_clearing;
        if !is_empty || !is_removable {
            return;
        }

        if let Some(contract) = hosted_allocation.contract() {
            self.allocations.remove(&contract);
        }
        self.hosted_allocations.remove(&allocation);
        cx.timers.cancel(&Timer::Stuck(allocation));
        if is_clearing {
            self.report_cleared(cx, allocation);
        }
    }

    /// Handles a runtime that takes too long: orders it again to stop the workloads, and marks them for the operator.
    pub(crate) fn stuck_due(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        // The runtime isn't late if a workload still waits for its dependents, and so hasn't been told to stop yet.
        if self.queued_stops.keys().any(|instance| instance.allocation == allocation) {
            return self.expect_clearing(cx, allocation);
        }

        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else { return };
        let Some(clearing) = &mut hosted_allocation.clearing else { return };
        clearing.stuck = true;
        for (workload, hosted) in &hosted_allocation.workloads {
            let instance = Instance { allocation, workload: workload.clone() };
            cx.emit(Effect::Runtime(RuntimeCommand::Stop { instance, grace: Span::ZERO, keep: hosted.keep }));
        }
        cx.timers.set(Timer::Stuck(allocation), cx.now + self.config.stuck_after);
    }

    /// Handles the end of a contract. Returns the allocation that must be cleared, if this node has sold one under it.
    pub(crate) fn forget_contract(&mut self, cx: &mut Context<'_>, contract: ContractId) -> Option<AllocationId> {
        self.forget_followers(cx, contract);
        self.restart_notices.stop(cx, contract);
        self.allocations.get(&contract).copied()
    }
}

impl HostedWorkload {
    /// Returns the time that the workload gets to stop.
    pub(super) fn grace(&self, config: &Config) -> Span {
        // A worker whose data is being deleted needs no time: whatever its task saved would be deleted too.
        if self.keep.deletion().is_some() && self.workload.has_worker() {
            return Span::ZERO;
        }
        config.grace_of(&self.workload, self.data.options.lifetimes).min(config.grace)
    }

    pub(crate) fn new(workload: Box<Deployment>) -> Self {
        Self {
            workload,
            status: None,
            since: None,
            deploy_version: None,
            waiting: Vec::new(),
            stopping: None,
            had_extra_time: false,
            keep: Keep::All,
            drops_containers: false,
            data: HostedData::default(),
            hold: None,
            unconfirmed: false,
            push: Tries::default(),
            request: None,
            log: LogTail::Open,
            stored: false,
            restored: false,
        }
    }
}
