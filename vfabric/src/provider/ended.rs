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
    data::{DataOptions, DataStatus, PodOptions},
    workload::{Cause, LogLine, Reason, Restart, Status},
};

use super::{
    Provider,
    allocation::HostedWorkload,
    hosted_data::HostedData,
    logs::Reader,
    record::{self, WorkloadRecord},
};
use crate::{
    context::Context,
    last_lines::{LogTail, Part},
    messages::{Effect, Instance, RuntimeCommand},
    replicas::Replicas,
};

impl Provider {
    /// Tells the runtime to start an instance, after storing the instance if it needs a row.
    ///
    /// `within` limits all instances of the allocation together, and `abroad` means that the instance runs for another
    /// domain.
    pub(crate) fn start_instance(
        &mut self,
        cx: &mut Context<'_>,
        instance: Instance,
        options: DataOptions,
        within: Resources,
        abroad: bool,
    ) {
        // Take over what is known from an earlier start.
        let dormant = self.dormant.remove(&instance);
        let was_stored = dormant.is_some();
        let mut running_since = None;
        let mut earlier_data = HostedData::default();
        let mut stopped_workload = None;
        if let Some(dormant) = dormant {
            // Containers that have outlived a restart of this node keep their age.
            if dormant.may_run() {
                running_since = dormant.record.since;
            }
            earlier_data = HostedData::restored(&dormant.record);
            if dormant.record.keep() == Keep::Wanted {
                stopped_workload = Some(dormant.record.workload);
            }
        }

        let allocation = instance.allocation;
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else { return };
        hosted_allocation.stopped_logs.retain(|(name, _)| *name != instance.workload);
        let room = hosted_allocation.room;
        let budget = hosted_allocation.budget;
        let notice_period = hosted_allocation.notice_period();
        // A collector doesn't count as a guest: at a guest's low priority, it would starve on a full machine.
        let is_collector = hosted_allocation.partition().is_some_and(|partition| is_storage_only(&partition));
        let is_guest = notice_period.is_some() && !is_collector;
        let notice = notice_period.map(|period| self.config.longest_grace(Some(period)));

        let Some(hosted) = self.hosted(&instance) else { return };
        // A new version of the workload gets a new log.
        if stopped_workload.is_some_and(|stopped| options.has_earlier_log || stopped != *hosted.workload) {
            earlier_data.unread_log.clear();
        }
        hosted.since = Some(running_since.unwrap_or(cx.now));
        hosted.data = HostedData { options, status: DataStatus::default(), ..earlier_data };
        let granted = hosted.data.within(room, budget);
        hosted.data.granted = Some(granted);

        let workload = hosted.workload.clone();
        let mut options = Box::<PodOptions>::default();
        options.data = granted;
        options.is_guest = is_guest;
        options.notice = notice;
        options.earlier_log.clone_from(&hosted.data.unread_log);
        // The runtime insists on the volumes that are listed here. A worker can do without its volumes: if it has lost
        // its results, their tasks run again.
        if !workload.has_worker() {
            options.volumes.clone_from(&hosted.data.volumes);
        }

        // A workload that may run only once is stored before it starts, so that a restart does not repeat it. A
        // workload with data and a guest's pod are stored so that this node still knows of them after a restart.
        let is_guest_pod = is_guest && workload.has_containers();
        if hosted.runs_once() || hosted.may_have_data() || was_stored || is_guest_pod {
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

    /// Handles a piece of an ended instance's log from the runtime. After the last piece, stores and reports the lines.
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
        let has_more = reading.take(lines, next);
        if has_more {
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

    /// Keeps the end of a stopped instance's log, so that its owner can read it when it returns. The response to an
    /// Undeploy has these lines too, but it may never arrive.
    pub(crate) fn keep_unread_log(&mut self, instance: &Instance, lines: Vec<LogLine>) {
        let is_preempted = self.notices.contains_key(&instance.allocation);
        let is_for_borrower =
            self.hosted_allocations.get(&instance.allocation).is_some_and(|allocation| allocation.tenant().is_some());
        let Some(hosted) = self.hosted(instance) else { return };
        if hosted.stopping.is_none() || lines.is_empty() {
            return;
        }
        if hosted.keep < Keep::All {
            if hosted.keep == Keep::Wanted && is_for_borrower && !hosted.log.is_closed() {
                hosted.data.unread_log = Part::END.of(lines);
            }
            return;
        }

        // A preempted workload without data or a result can start over under any contract, so nobody would come back
        // for its log.
        let has_ended = hosted.log.is_closed();
        if is_preempted && !has_ended && !hosted.runs_once() && !hosted.may_have_data() {
            return;
        }

        hosted.data.unread_log = Part::END.of(lines);
        if hosted.runs_once() && !has_ended {
            let text = "its contract ended while it was running, and 'restart: never' prevents running it again";
            hosted.status = Some(Status::Failed { reason: Reason::new(Cause::Lost, text) });
        }
    }

    /// Returns the stored log lines of an instance that ended before this node restarted, and the number of the next
    /// line. Returns `None` for any other instance, whose lines the runtime has.
    pub(crate) fn lines_from_disk(&mut self, instance: &Instance, from: u64) -> Option<(Vec<LogLine>, u64)> {
        let hosted = self.hosted(instance)?;
        if !hosted.restored {
            return None;
        }
        Some(LogLine::read_from(hosted.log.lines(), from))
    }
}

impl HostedWorkload {
    /// Returns the record to store.
    fn record(&self, has_data: bool) -> WorkloadRecord {
        WorkloadRecord {
            workload: (*self.workload).clone(),
            end: self.status.clone().filter(Status::is_final),
            lines: self.log.lines().to_vec(),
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

    /// Returns the record to store once the runtime has removed the workload, and with it the log.
    pub(crate) fn last_record(&self, has_data: bool) -> WorkloadRecord {
        let mut record = WorkloadRecord { since: None, ..self.record(has_data) };

        // The unread log is only worth storing if the workload's owner has a reason to come back to this node.
        let workload = &self.workload;
        let is_job = workload.has_containers() && workload.restart != Restart::Always && workload.ports.is_empty();
        let owner_may_return = has_data || is_job || self.runs_once();
        if record.lines.is_empty() && owner_may_return {
            record.lines.clone_from(&self.data.unread_log);
        }
        record
    }
}
