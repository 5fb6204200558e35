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
use manager_messages::{Deployment, Keep, LeftData, ToRear};
use rear_proto::{
    Row, Table,
    data::{DataReport, Lifetimes, PodOptions},
    workload::{Restart, Status, Workload},
};

use super::{
    Provider,
    allocation::{AllocationUser, HostedAllocation, HostedWorkload},
    hosted_data::{HostedData, declares_data},
    record::{self, WorkloadRecord},
};
use crate::{
    context::Context,
    last_lines::LogTail,
    messages::{Effect, Instance, RuntimeCommand},
};

/// A stored workload that this node does not run.
#[derive(Debug, Clone)]
pub(crate) struct Dormant {
    pub(crate) record: WorkloadRecord,
    /// The workload in the record.
    pub(crate) workload: Deployment,
    /// Whether the runtime has removed its programs and measured its data, since the start of this node and the last stream to
    /// its volumes.
    is_down: bool,
}

impl Dormant {
    /// Makes an entry of a row from before a restart.
    pub(crate) fn restored(mut record: WorkloadRecord) -> Self {
        let workload = Deployment::from(Workload::from(record.workload.clone()));
        // Earlier versions have not stored this.
        if record.data.is_none() && declares_data(&workload) {
            record.data = Some(0);
        }
        Self { record, workload, is_down: false }
    }

    /// Makes an entry of a stopped workload and the data that the runtime still has of it; `None` if nothing has to stay.
    pub(crate) fn stopped(mut hosted: HostedWorkload, left: Option<DataReport>) -> Option<Self> {
        // Volumes that have disappeared must be missed at the next start.
        let has_data = left.is_some() || !hosted.data.volumes.is_empty();
        hosted.data.note(left.unwrap_or_default());
        let record = hosted.last_record(has_data).reduced(hosted.keep)?;
        Some(Self { record, workload: *hosted.workload, is_down: true })
    }

    /// Makes an entry of a workload that the runtime hasn't accepted, if there may be data from before.
    pub(crate) fn unstarted(hosted: HostedWorkload) -> Option<Self> {
        let record = hosted.last_record(hosted.may_have_data()).reduced(Keep::Wanted)?;
        Some(Self { record, workload: *hosted.workload, is_down: false })
    }

    /// Returns whether it has files or an account that its owner hasn't given up. The tasks of a worker can run again.
    fn is_wanted(&self) -> bool {
        let has_files = !self.record.volumes.is_empty() || self.record.lifetimes == Lifetimes::Docker;
        let has_data = self.record.data.is_some() && (has_files || declares_data(&self.workload));
        has_data && self.record.keep() >= Keep::Wanted && !self.workload.has_worker()
    }

    pub(crate) fn row(&self, instance: &Instance) -> Effect {
        Effect::Keep(Row::put(Table::Workloads, record::key(instance), &self.record))
    }

    /// Returns whether a repeated Deploy must not start it again.
    pub(crate) fn has_ended(&self) -> bool {
        let WorkloadRecord { end, is_stopped, resumes, .. } = &self.record;
        !is_stopped && (end.is_some() || self.workload.restart == Restart::Never && !resumes)
    }

    /// Returns whether its containers may have outlived the previous run of this node.
    pub(crate) fn may_run(&self) -> bool {
        let WorkloadRecord { end, lines, data, is_stopped, .. } = &self.record;
        let is_live_pod = end.is_none() && lines.is_empty() && self.workload.has_containers();
        !self.is_down && !is_stopped && (data.is_some() || is_live_pod)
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
        let is_pod = workload.has_containers();
        is_pod.then(|| Effect::Runtime(RuntimeCommand::Reconnect { instance: instance.clone(), workload, options }))
    }

    /// Returns the workload, to have it stopped.
    pub(super) fn hosted(self) -> HostedWorkload {
        let (keep, data) = (self.record.keep(), HostedData::restored(&self.record));
        let WorkloadRecord { end, lines, cause, had_extra_time, .. } = self.record;
        let mut hosted = HostedWorkload::new(Box::new(self.workload));
        hosted.had_extra_time = had_extra_time;
        if let Some(end) = end {
            hosted.status = Some(Status::from(end).with_cause(cause));
            hosted.log = LogTail::Read(lines.into_iter().map(Into::into).collect());
        }
        (hosted.stored, hosted.keep, hosted.data) = (true, keep, data);
        hosted
    }

    /// Returns a workload that was started before this node restarted, and must not run again.
    fn ended(self) -> HostedWorkload {
        let mut hosted = HostedWorkload::new(Box::new(self.workload));
        hosted.status = Some(self.record.end_after_restart());
        hosted.data = HostedData::restored(&self.record);
        hosted.log = LogTail::Read(self.record.lines.into_iter().map(Into::into).collect());
        hosted.stored = true;
        hosted.restored = true;
        hosted
    }
}

/// All dormant workloads of this node.
#[derive(Debug, Default)]
pub(super) struct DormantWorkloads(BTreeMap<Instance, Dormant>);

impl DormantWorkloads {
    pub(super) fn get(&self, instance: &Instance) -> Option<&Dormant> {
        self.0.get(instance)
    }

    pub(super) fn insert(&mut self, instance: Instance, dormant: Dormant) {
        self.0.insert(instance, dormant);
    }

    pub(super) fn remove(&mut self, instance: &Instance) -> Option<Dormant> {
        self.0.remove(instance)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Instance, &Dormant)> {
        self.0.iter()
    }

    pub(super) fn on(&self, allocation: AllocationId) -> impl Iterator<Item = (&Instance, &Dormant)> {
        let first = Instance { allocation, workload: String::new() };
        self.0.range(first..).take_while(move |(instance, _)| instance.allocation == allocation)
    }

    /// Starts to host an allocation, with those of its workloads that must not run again.
    pub(super) fn host(&mut self, allocation: AllocationId, user: AllocationUser) -> HostedAllocation {
        let mut hosted = HostedAllocation::new(user);
        let ended = self.on(allocation).filter(|(_, dormant)| dormant.has_ended());
        for instance in Vec::from_iter(ended.map(|(instance, _)| instance.clone())) {
            if let Some(dormant) = self.0.remove(&instance) {
                hosted.workloads.insert(instance.workload, dormant.ended());
            }
        }
        hosted
    }

    /// Stores that an instance has data of an unknown size.
    fn adopt(&mut self, cx: &mut Context<'_>, instance: Instance) {
        let known = self.0.remove(&instance).map(|dormant| WorkloadRecord { data: Some(0), ..dormant.record });
        let dormant = Dormant::restored(known.unwrap_or_else(|| WorkloadRecord::unknown(instance.workload.clone())));
        cx.emit(dormant.row(&instance));
        self.0.insert(instance, dormant);
    }

    /// Notes that a stream may change the data of an instance, which must then be measured again.
    pub(super) fn expect_changes(&mut self, cx: &mut Context<'_>, instance: &Instance, may_write: bool) {
        match self.0.get_mut(instance) {
            Some(dormant) if dormant.record.data.is_some() => dormant.is_down = false,
            _ if may_write => self.adopt(cx, instance.clone()),
            _ => {}
        }
    }

    /// Returns what the stopped workloads of an allocation have left.
    pub(super) fn left_on(&self, allocation: AllocationId) -> Option<LeftData> {
        let sizes = self.on(allocation).map(|(_, dormant)| dormant.record.data.unwrap_or_default());
        let bytes = sizes.reduce(u64::saturating_add)?;
        Some(LeftData { bytes, is_wanted: self.on(allocation).any(|(_, dormant)| dormant.is_wanted()) })
    }

    /// Returns the storage that the data of an allocation's stopped workloads takes from a new workload. One that returns to its
    /// own data always gets in, so that its owner can delete files.
    pub(super) fn data_beside(&self, allocation: AllocationId, name: &str) -> Resources {
        if self.on(allocation).any(|(instance, _)| instance.workload == name) {
            return Resources::default();
        }
        let bytes = self.left_on(allocation).map_or(0, |left| left.bytes);
        Resources { storage: Quantity::bytes(bytes), ..Resources::default() }
    }
}

impl Provider {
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
                && let Some(reconnection) = dormant.reconnection(instance)
            {
                cx.emit(reconnection);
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
                self.dormant.adopt(cx, instance);
            }
        }
        for allocation in allocations {
            cx.emit(Effect::Rear(ToRear::DataFound { allocation }));
        }
    }

    /// Tells REAR that nothing runs on an allocation any more, and how much data is left.
    pub(crate) fn report_cleared(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        self.notices.remove(&allocation);
        self.bars.remove(&allocation);
        cx.emit(Effect::Rear(ToRear::Cleared { allocation, left: self.dormant.left_on(allocation) }));
    }

    /// Returns whether an allocation has data from before.
    pub(crate) fn has_data(&self, allocation: AllocationId) -> bool {
        let hosted = self.hosted_allocations.get(&allocation).into_iter().flat_map(|it| it.workloads.values());
        self.dormant.on(allocation).next().is_some() || hosted.into_iter().any(|hosted| hosted.stored)
    }
}
