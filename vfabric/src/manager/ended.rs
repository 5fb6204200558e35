//! Ended workloads: their final status and last log lines, at provider and consumer, across restarts.
//!
//! ```text
//!  at the provider    runtime reports the final status ─► row stored ─► last lines read ─► row stored with them
//!                     restart ─► row restored ─► a repeated Deploy is answered with the final status
//!  at the consumer    final status ─► last lines requested ─► LastLines to the orchestrator
//! ```

use std::collections::BTreeMap;

use kernel::{AllocationId, RequestId, Resources, Span};
use manager_messages::{Keep, ToOrchestrator, is_storage_only};
use rear_proto::{
    Code, Row, Table, Trace,
    data::{DataOptions, PodOptions},
    fabric::{FabricRequest, FabricResponse},
    local::Placement,
    workload::{CONTAINERS, Cause, LogLine, Reason, Restart, Status},
};

use super::{
    Manager,
    dormant::{self, Dormant},
    logs::Reader,
};
use crate::{
    data_status::DataStatus,
    hosted_allocation::{AllocationUser, HostedAllocation, HostedWorkload},
    hosted_data::HostedData,
    last_lines::{LogTail, Part},
    messages::{Context, Effect, Instance, RuntimeCommand},
    pending_requests::{Purpose, RequestResult, lost_at, request_message},
    record::{self, WorkloadRecord},
    timers::Timer,
};

/// How many requests for the last lines may fail before this node gives up: the provider is gone or has lost them,
/// and the contract should not cost anything any longer.
const TRIES: u32 = 3;

impl Manager {
    // -- at the node that runs it -----------------------------------------------------------------------

    /// Tells the runtime to start an instance. One that may run only once is stored first, so that a restart does not
    /// repeat it; one with data and a guest's pod, so that this node still knows of them after a restart.
    pub(crate) fn start_instance(
        &mut self,
        cx: &mut Context<'_>,
        instance: Instance,
        options: DataOptions,
        within: Resources,
        abroad: bool,
    ) {
        let was_stored = self.dormant.contains_key(&instance);
        let since = self.dormant.get(&instance).filter(|it| it.may_run()).and_then(|it| it.record.since);
        let before = self.dormant.remove(&instance).map(|it| HostedData::restored(&it.record)).unwrap_or_default();
        let allocation = instance.allocation;
        let room = self.hosted_allocations.get(&allocation).map_or(0, |it| it.room);
        let budget = self.budget_of(&instance);
        // At a guest's priority, a collector would starve on a full machine.
        let is_guest = self
            .hosted_allocations
            .get(&allocation)
            .is_some_and(|it| it.notice_period().is_some() && !it.partition().is_some_and(|it| is_storage_only(&it)));
        let notice_period = self.hosted_allocations.get(&allocation).and_then(HostedAllocation::notice_period);
        let notice = notice_period.map(|period| self.config.longest_grace(Some(period)));
        let Some(hosted) = self.hosted(&instance) else { return };
        hosted.since = since.or(Some(cx.now));
        hosted.data = HostedData { options, status: DataStatus::default(), ..before };
        let (workload, mut options) = (hosted.workload.clone(), Box::<PodOptions>::default());
        options.data = *hosted.data.granted.insert(hosted.data.within(room, budget));
        options.is_guest = is_guest;
        options.notice = notice;
        options.earlier_log.clone_from(&hosted.data.unread_log);
        // A worker that has lost its results runs their tasks again.
        if !workload.image.has_worker() {
            options.volumes.clone_from(&hosted.data.volumes);
        }
        if hosted.runs_once()
            || hosted.may_have_data()
            || was_stored
            || is_guest && workload.image.runtime() == CONTAINERS
        {
            self.store_instance(cx, &instance);
        }
        cx.emit(Effect::Runtime(RuntimeCommand::Start { instance, workload, within, abroad, options }));
        self.adjust(cx, allocation);
        self.report_burstable(cx, allocation);
        self.report_written(cx, allocation);
    }

    /// Stores the state of an instance that must survive a restart.
    pub(crate) fn store_instance(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(hosted) = self.hosted(instance) else { return };
        hosted.stored = true;
        let record = hosted.record(hosted.may_have_data());
        cx.emit(Effect::Keep(Row::put(Table::Workloads, record::key(instance), &record)));
    }

    /// Reads the next part of the log of an ended instance.
    pub(crate) fn read_last_lines_here(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        if let Some(HostedWorkload { log: LogTail::Reading(reading), .. }) = self.hosted(instance) {
            let from = reading.from();
            self.read(cx, Reader::LastLines(instance.clone()), instance.clone(), from, Span::ZERO);
        }
    }

    /// Handles lines from the runtime.
    pub(crate) fn last_lines_read(
        &mut self,
        cx: &mut Context<'_>,
        instance: &Instance,
        lines: Vec<LogLine>,
        next: u64,
    ) {
        let Some(hosted) = self.hosted(instance) else { return };
        let LogTail::Reading(reading) = &mut hosted.log else { return };
        if reading.take(lines, next) {
            return self.read_last_lines_here(cx, instance);
        }
        let lines = hosted.log.lines().to_vec();
        hosted.log = LogTail::Read(lines.clone());
        let request = hosted.request;
        if !lines.is_empty() {
            self.store_instance(cx, instance);
        }
        if let Some(request) = request {
            self.report_last_lines(cx, request, lines);
        }
    }

    /// Keeps the end of the log of an instance that was stopped with its contract, for the owner's return.
    pub(crate) fn keep_unread_log(&mut self, instance: &Instance, lines: Vec<LogLine>) {
        let is_preempted = self.notices.contains_key(&instance.allocation);
        let is_unread = |hosted: &&mut HostedWorkload| hosted.stopping.is_some() && hosted.keep == Keep::All;
        let Some(hosted) = self.hosted(instance).filter(is_unread).filter(|_| !lines.is_empty()) else { return };
        // It starts over under any contract, so nobody would come back for the log.
        if is_preempted && !hosted.log.is_closed() && !hosted.runs_once() && !hosted.may_have_data() {
            return;
        }
        hosted.data.unread_log = Part::END.of(lines);
        if hosted.runs_once() && !hosted.log.is_closed() {
            let text = "its contract ended while it was running, and 'restart: never' prevents running it again";
            hosted.status = Some(Status::Failed { reason: Reason::new(Cause::Lost, text) });
        }
    }

    /// Returns log lines of an instance that ended before this node restarted; the runtime does not have them.
    pub(crate) fn lines_from_disk(&mut self, instance: &Instance, from: u64) -> Option<(Vec<LogLine>, u64)> {
        let hosted = self.hosted(instance).filter(|hosted| hosted.restored)?;
        Some(LogLine::read_from(hosted.log.lines(), from))
    }

    // -- at the node that wants it ----------------------------------------------------------------------

    /// Requests the last lines of an ended replica from the provider.
    pub(crate) fn request_last_lines(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let (Placement::Remote(contract), LogTail::Reading(reading)) = (replica.on, &replica.log) else { return };
        let message = request_message(FabricRequest::Logs {
            workload: replica.workload.name.clone(),
            from: reading.from(),
            wait: Span::ZERO,
        });
        self.pending_requests.forget(replica.attempt.pending.take());
        let deadline = self.config.answer_within;
        let id = self.pending_requests.send(cx, contract, Purpose::LastLines(request), message, deadline, Trace::None);
        self.set_pending(request, id, lost_at(cx.now, deadline));
    }

    pub(crate) fn handle_last_lines_response(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        result: RequestResult,
    ) {
        let has_restarted = matches!(&result, RequestResult::Refused(refusal) if refusal.code() == Code::Closed);
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let (Placement::Remote(contract), LogTail::Reading(reading)) = (replica.on, &mut replica.log) else { return };
        let wait = match result {
            RequestResult::Answer(FabricResponse::Logs { lines, next }, _) => {
                if reading.take(lines, next) {
                    return self.request_last_lines(cx, request);
                }
                None
            }
            // The provider has forgotten the replica: the lines are lost.
            RequestResult::Refused(refusal) if refusal.code() == Code::NotFound => None,
            RequestResult::Answer(..) | RequestResult::Refused(_) | RequestResult::NoResponse(_) => {
                let wait = replica.attempt.failed(&self.config, &mut self.rng);
                Some(wait).filter(|_| replica.attempt.failures < TRIES)
            }
        };
        let Some(wait) = wait else {
            let lines = replica.log.lines().to_vec();
            return self.report_last_lines(cx, request, lines);
        };
        if has_restarted {
            // `ask_deploy` retries as soon as the peering is open. The timer covers the case that it never opens.
            self.timers.set(Timer::Replica(request), cx.now + self.config.longest_retry);
            self.reopen_soon(cx.now, contract);
        } else {
            self.timers.set(Timer::Replica(request), cx.now + wait);
        }
    }

    /// Requests the last lines again, or counts the pending request as lost.
    pub(crate) fn last_lines_due(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let lost = self.replicas.get_mut(&request).and_then(|replica| replica.attempt.pending.take());
        if lost.is_some() {
            self.pending_requests.forget(lost);
            self.handle_last_lines_response(cx, request, RequestResult::NoResponse(Code::Timeout.into()));
        } else {
            self.request_last_lines(cx, request);
        }
    }

    /// Sends the last lines of a replica to the orchestrator, as far as they are available. Nothing else will follow.
    pub(crate) fn report_last_lines(&mut self, cx: &mut Context<'_>, request: RequestId, lines: Vec<LogLine>) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        replica.log = LogTail::Read(lines.clone());
        replica.attempt.succeeded();
        self.timers.cancel(&Timer::Replica(request));
        cx.emit(Effect::Orchestrator(ToOrchestrator::LastLines { request, lines }));
    }
}

impl HostedWorkload {
    /// Returns the record to store.
    fn record(&self, has_data: bool) -> WorkloadRecord {
        WorkloadRecord {
            workload: (*self.workload).clone().into(),
            end: self.status.clone().filter(Status::is_final).map(Into::into),
            lines: self.log.lines().iter().cloned().map(Into::into).collect(),
            cause: self.status.as_ref().and_then(Status::cause),
            data: has_data.then_some(self.data.bytes),
            is_stopped: false,
            is_paused: false,
            volumes: self.data.volumes.clone(),
            lifetimes: self.data.options.lifetimes,
            resumes: self.data.options.resumes,
            usage: self.data.usage.clone(),
            stop_order: self.data.options.stop_order,
            had_extra_time: self.had_extra_time,
            application: self.data.options.application,
            since: self.since,
        }
    }

    /// Returns the record to store once the runtime no longer has its log.
    pub(crate) fn last_record(&self, has_data: bool) -> WorkloadRecord {
        let mut record = WorkloadRecord { since: None, ..self.record(has_data) };
        let workload = &self.workload;
        let is_job =
            workload.image.runtime() == CONTAINERS && workload.restart != Restart::Always && workload.ports.is_empty();
        // The owner of any other workload doesn't come back here.
        if record.lines.is_empty() && (has_data || is_job || self.runs_once()) {
            record.lines = self.data.unread_log.iter().cloned().map(Into::into).collect();
        }
        record
    }

    /// Restores a workload that was started before this node restarted, and must not run again.
    pub(crate) fn ended(record: WorkloadRecord) -> Self {
        let (status, data) = (record.end_after_restart(), HostedData::restored(&record));
        let mut hosted = Self::new(Box::new(record.workload.into()));
        hosted.status = Some(status);
        hosted.log = LogTail::Read(record.lines.into_iter().map(Into::into).collect());
        (hosted.stored, hosted.restored, hosted.data) = (true, true, data);
        hosted
    }
}

/// Returns a hosted allocation. Creates a missing one, with the stored workloads that must not run again.
pub(crate) fn find_or_restore<'a>(
    hosted_allocations: &'a mut BTreeMap<AllocationId, HostedAllocation>,
    dormant: &mut BTreeMap<Instance, Dormant>,
    allocation: AllocationId,
    user: impl FnOnce() -> AllocationUser,
) -> &'a mut HostedAllocation {
    hosted_allocations.entry(allocation).or_insert_with(|| {
        let mut hosted_allocation = HostedAllocation::new(user());
        for instance in dormant::on(dormant, allocation) {
            if dormant.get(&instance).is_some_and(Dormant::has_ended)
                && let Some(Dormant { record, .. }) = dormant.remove(&instance)
            {
                hosted_allocation.workloads.insert(instance.workload, HostedWorkload::ended(record));
            }
        }
        hosted_allocation
    })
}
