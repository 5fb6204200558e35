//! Stored workloads that this node does not run: those whose data stays after their end, and those from before a restart.
//!
//! ```text
//!  stopped ── data or a result is left ──► dormant ──┬─ deployed again ──► runs with its data
//!  restart ── has a row ─────────────────────▲       └─ `Clear` or Undeploy with a reason for deletion ──► removed
//!  restore ── the runtime has unknown data ──┘
//! ```
//! A restarted node does not know whether the programs of such a workload still run, so it stops them before it reports their
//! capacity as free.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, Quantity, Resources};
use manager_messages::{Keep, LeftData, ToRear};
use rear_proto::{
    Row, Table,
    data::{DataReport, Lifetimes, PodOptions},
    workload::{CONTAINERS, Restart, Status, Workload},
};

use super::Manager;
use crate::{
    hosted_allocation::{AllocationUser, HostedAllocation, HostedWorkload},
    hosted_data::{HostedData, declares_data},
    last_lines::LogTail,
    messages::{Context, Effect, Instance, RuntimeCommand},
    record::{self, WorkloadRecord},
};

/// A stored workload that this node does not run.
#[derive(Debug, Clone)]
pub(crate) struct Dormant {
    pub(crate) record: WorkloadRecord,
    /// Whether the runtime has removed its programs and measured its data, since the start of this node and the last stream to
    /// its volumes.
    pub(super) is_down: bool,
}

impl Dormant {
    /// Makes an entry of a row from before a restart.
    pub(crate) fn restored(mut record: WorkloadRecord) -> Self {
        // Earlier versions have not stored this.
        record.data = record.data.or_else(|| declares_data(&record.workload.clone().into()).then_some(0));
        Self { record, is_down: false }
    }

    /// Makes an entry of a stopped workload and the data that the runtime still has of it; `None` if nothing has to stay.
    pub(crate) fn stopped(mut hosted: HostedWorkload, left: Option<DataReport>) -> Option<Self> {
        // Volumes that have disappeared must be missed at the next start.
        let has_data = left.is_some() || !hosted.data.volumes.is_empty();
        hosted.data.note(left.unwrap_or_default());
        Some(Self { record: hosted.last_record(has_data).reduced(hosted.keep)?, is_down: true })
    }

    /// Makes an entry of a workload that the runtime hasn't accepted, if there may be data from before.
    pub(crate) fn unstarted(hosted: HostedWorkload) -> Option<Self> {
        Some(Self { record: hosted.last_record(hosted.may_have_data()).reduced(Keep::Wanted)?, is_down: false })
    }

    /// Returns whether it has files or an account that its owner hasn't given up. The tasks of a worker can run again.
    fn is_wanted(&self) -> bool {
        let workload = Workload::from(self.record.workload.clone());
        let has_files = !self.record.volumes.is_empty() || self.record.lifetimes == Lifetimes::Docker;
        let has_data = self.record.data.is_some() && (has_files || declares_data(&workload));
        has_data && self.record.keep() >= Keep::Wanted && !workload.image.has_worker()
    }

    pub(crate) fn row(&self, instance: &Instance) -> Effect {
        Effect::Keep(Row::put(Table::Workloads, record::key(instance), &self.record))
    }

    /// Returns whether a repeated Deploy must not start it again.
    pub(crate) fn has_ended(&self) -> bool {
        let WorkloadRecord { workload, end, is_stopped, resumes, .. } = &self.record;
        !is_stopped && (end.is_some() || Workload::from(workload.clone()).restart == Restart::Never && !resumes)
    }

    /// Returns whether its containers may have outlived the previous run of this node.
    pub(crate) fn may_run(&self) -> bool {
        let WorkloadRecord { workload, end, lines, data, is_stopped, .. } = &self.record;
        let is_live_pod =
            || end.is_none() && lines.is_empty() && Workload::from(workload.clone()).image.runtime() == CONTAINERS;
        !self.is_down && !is_stopped && (data.is_some() || is_live_pod())
    }

    /// Returns the command that lets its containers reach their siblings again; `None` if it has no containers.
    fn reconnection(&self, instance: &Instance) -> Option<Effect> {
        let HostedWorkload { workload, data, .. } = self.clone().hosted();
        let mut options = Box::<PodOptions>::default();
        options.data = data.options;
        options.volumes = data.volumes;
        options.earlier_log = data.unread_log;
        options.is_guest = true;
        options.only_reconnects = true;
        let is_pod = workload.image.runtime() == CONTAINERS;
        is_pod.then(|| Effect::Runtime(RuntimeCommand::Reconnect { instance: instance.clone(), workload, options }))
    }

    /// Returns the workload, to have it stopped.
    pub(super) fn hosted(self) -> HostedWorkload {
        let (keep, data) = (self.record.keep(), HostedData::restored(&self.record));
        let WorkloadRecord { workload, end, lines, cause, had_extra_time, .. } = self.record;
        let mut hosted = HostedWorkload::new(Box::new(workload.into()));
        hosted.had_extra_time = had_extra_time;
        if let Some(end) = end {
            hosted.status = Some(Status::from(end).with_cause(cause));
            hosted.log = LogTail::Read(lines.into_iter().map(Into::into).collect());
        }
        (hosted.stored, hosted.keep, hosted.data) = (true, keep, data);
        hosted
    }
}

/// Returns the dormant workloads of an allocation.
pub(crate) fn on(dormant: &BTreeMap<Instance, Dormant>, allocation: AllocationId) -> Vec<Instance> {
    let first = Instance { allocation, workload: String::new() };
    dormant.range(first..).take_while(|(it, _)| it.allocation == allocation).map(|(it, _)| it.clone()).collect()
}

impl Manager {
    /// Hosts a dormant workload again if the runtime has to remove something of it; returns whether it has. Otherwise its row
    /// goes, or keeps only the data.
    pub(crate) fn wake_dormant(&mut self, cx: &mut Context<'_>, instance: &Instance, keep: Keep) -> bool {
        let Some(dormant) = self.dormant.remove(instance) else { return false };
        let before = dormant.record.keep();
        let drops_containers = dormant.record.lifetimes == Lifetimes::Docker && keep == Keep::Data && before > keep;
        if dormant.may_run()
            || dormant.record.data.is_some() && (keep.deletion().is_some() || drops_containers || !dormant.is_down)
        {
            if dormant.may_run()
                && dormant.record.stop_order.is_some()
                && self.notices.contains_key(&instance.allocation)
            {
                cx.emit_all(dormant.reconnection(instance));
            }
            let user = || HostedAllocation::new(AllocationUser::Own);
            let hosted_allocation = self.hosted_allocations.entry(instance.allocation).or_insert_with(user);
            hosted_allocation.workloads.insert(instance.workload.clone(), dormant.hosted());
            return true;
        }
        if let Some(record) = dormant.record.reduced(keep) {
            let dormant = Dormant { record, ..dormant };
            if keep < before {
                cx.emit(dormant.row(instance));
            }
            self.dormant.insert(instance.clone(), dormant);
        } else {
            cx.emit(Effect::Keep(Row::drop(Table::Workloads, record::key(instance))));
        }
        false
    }

    /// Keeps the data of those instances that this node has no row for, as after a restore from a backup.
    pub(crate) fn adopt_unknown(&mut self, cx: &mut Context<'_>, instances: Vec<Instance>) {
        let mut allocations = BTreeSet::new();
        for instance in instances {
            if self.hosted(&instance).is_none() && self.dormant.get(&instance).is_none_or(|it| it.record.data.is_none())
            {
                allocations.insert(instance.allocation);
                self.adopt(cx, instance);
            }
        }
        cx.emit_all(allocations.into_iter().map(|allocation| Effect::Rear(ToRear::DataFound { allocation })));
    }

    /// Stores that an instance has data of an unknown size.
    pub(super) fn adopt(&mut self, cx: &mut Context<'_>, instance: Instance) {
        let known = self.dormant.remove(&instance).map(|it| WorkloadRecord { data: Some(0), ..it.record });
        let record = known.unwrap_or_else(|| WorkloadRecord::unknown(instance.workload.clone()));
        let dormant = Dormant { record, is_down: false };
        cx.emit(dormant.row(&instance));
        self.dormant.insert(instance, dormant);
    }

    /// Has the dormant workloads of an allocation removed, as far as they must not stay.
    pub(crate) fn clear_dormant(&mut self, cx: &mut Context<'_>, allocation: AllocationId, keep: Keep) {
        for instance in on(&self.dormant, allocation) {
            self.stop_here(cx, &instance, keep);
        }
    }

    /// Tells REAR that nothing runs on an allocation any more, and how much data is left.
    pub(crate) fn report_cleared(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        self.notices.remove(&allocation);
        self.bars.remove(&allocation);
        cx.emit(Effect::Rear(ToRear::Cleared { allocation, left: self.left_on(allocation) }));
    }

    /// Returns what the stopped workloads of an allocation have left.
    pub(crate) fn left_on(&self, allocation: AllocationId) -> Option<LeftData> {
        let left: Vec<_> = on(&self.dormant, allocation).iter().filter_map(|it| self.dormant.get(it)).collect();
        let bytes = left.iter().map(|it| it.record.data.unwrap_or_default()).reduce(u64::saturating_add)?;
        Some(LeftData { bytes, is_wanted: left.iter().any(|it| it.is_wanted()) })
    }

    /// Returns the storage that the data of an allocation's stopped workloads takes from a new workload. One that returns to its
    /// own data always gets in, so that its owner can delete files.
    pub(crate) fn data_beside(&self, allocation: AllocationId, name: &str) -> Resources {
        let all = on(&self.dormant, allocation);
        let is_new = all.iter().all(|instance| instance.workload != name);
        let sizes = all.iter().filter(|_| is_new).filter_map(|instance| self.dormant.get(instance)?.record.data);
        Resources { storage: Quantity::bytes(sizes.fold(0, u64::saturating_add)), ..Resources::default() }
    }

    /// Returns whether an allocation has data from before.
    pub(crate) fn has_data(&self, allocation: AllocationId) -> bool {
        let hosted = self.hosted_allocations.get(&allocation).into_iter().flat_map(|it| it.workloads.values());
        !on(&self.dormant, allocation).is_empty() || hosted.into_iter().any(|hosted| hosted.stored)
    }
}
