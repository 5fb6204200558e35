//! Stores the workloads that must not run again, with their final status and their last log lines.
//!
//! ```text
//!  runtime reports the final status ─► row stored ─► last lines read ─► row stored with them
//!  restart ─► row restored ─► a repeated Deploy is answered with the final status
//! ```

use kernel::{Resources, Span};
use manager_messages::{Keep, is_storage_only};
use rear_proto::{
    Row, Table,
    data::{DataOptions, PodOptions},
    workload::{Cause, LogLine, Reason, Restart, Status, Workload},
};

use super::{
    Provider,
    allocation::{HostedAllocation, HostedWorkload},
    hosted_data::HostedData,
    logs::Reader,
    record::{self, WorkloadRecord},
};
use crate::{
    context::Context,
    data_status::DataStatus,
    last_lines::{LogTail, Part},
    messages::{Effect, Instance, RuntimeCommand},
    replicas::Replicas,
};

impl Provider {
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
        let was_stored = self.dormant.get(&instance).is_some();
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
        if !workload.has_worker() {
            options.volumes.clone_from(&hosted.data.volumes);
        }
        if hosted.runs_once() || hosted.may_have_data() || was_stored || is_guest && workload.has_containers() {
            self.store_instance(cx, &instance);
        }
        cx.emit(Effect::Runtime(RuntimeCommand::Start { instance, workload, within, abroad, options }));
        self.apply_options(cx, allocation);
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
        replicas: &mut Replicas,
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
            replicas.report_last_lines(cx, request, lines);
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
}

impl HostedWorkload {
    /// Returns the record to store.
    fn record(&self, has_data: bool) -> WorkloadRecord {
        WorkloadRecord {
            workload: Workload::from((*self.workload).clone()).into(),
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
        let is_job = workload.has_containers() && workload.restart != Restart::Always && workload.ports.is_empty();
        // The owner of any other workload doesn't come back here.
        if record.lines.is_empty() && (has_data || is_job || self.runs_once()) {
            record.lines = self.data.unread_log.iter().cloned().map(Into::into).collect();
        }
        record
    }
}
