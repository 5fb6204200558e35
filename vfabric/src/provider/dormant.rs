//! *Dormant* workloads, which this node has stored but does not run: workloads whose data stays after their end, and
//! workloads from before a restart.
//!
//! ```text
//!  stopped ── data or a result is left ──► dormant ──┬─ deployed again ──► runs with its data
//!  restart ── has a row ─────────────────────▲       └─ `Clear` or Undeploy with a reason for deletion ──► removed
//!  restore ── the runtime has unknown data ──┘
//! ```
//! A restarted node does not know whether the programs of a dormant workload still run, so it stops them before it
//! reports their capacity as free.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, Quantity, Resources};
use manager_messages::{Keep, LeftData, ToRear};
use rear_proto::{
    Row, Table,
    data::{DataReport, Lifetimes, PodOptions},
    workload::Restart,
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
    /// Whether the runtime has removed the workload's programs and measured its data. That must have happened after
    /// this node started, and after the last stream to the workload's volumes.
    is_down: bool,
}

impl Dormant {
    /// Makes an entry of a row from before a restart.
    pub(crate) fn restored(mut record: WorkloadRecord) -> Self {
        // The rows of earlier versions don't say whether the workload has data, so assume data of an unknown size.
        if record.data.is_none() && declares_data(&record.workload) {
            record.data = Some(0);
        }
        Self { record, is_down: false }
    }

    /// Makes an entry of a stopped workload and the data that the runtime has `left` of it. Returns `None` if nothing
    /// has to stay.
    pub(crate) fn stopped(mut hosted: HostedWorkload, left: Option<DataReport>) -> Option<Self> {
        // Keep the record even if the volumes have disappeared, so that the next start reports them as missing.
        let has_data = left.is_some() || !hosted.data.volumes.is_empty();
        hosted.data.note(left.unwrap_or_default());
        let record = hosted.last_record(has_data).reduced(hosted.keep)?;
        Some(Self { record, is_down: true })
    }

    /// Makes an entry of a workload that the runtime hasn't accepted. Returns `None` if the workload can't have data
    /// from an earlier start.
    pub(crate) fn unstarted(hosted: HostedWorkload) -> Option<Self> {
        let record = hosted.last_record(hosted.may_have_data()).reduced(Keep::Wanted)?;
        Some(Self { record, is_down: false })
    }

    /// Returns whether the workload has files or an account that its owner hasn't given up. The owner gives up a
    /// worker's results by deleting them, so any that are left count.
    fn is_wanted(&self) -> bool {
        let has_files = !self.record.volumes.is_empty() || self.record.lifetimes == Lifetimes::Docker;
        let has_data = self.record.data.is_some() && (has_files || declares_data(&self.record.workload));
        has_data && (self.record.keep() >= Keep::Wanted || self.record.workload.has_worker())
    }

    /// Returns the effect that stores the record.
    pub(crate) fn row(&self, instance: &Instance) -> Effect {
        Effect::Keep(Row::put(Table::Workloads, record::key(instance), &self.record))
    }

    /// Returns whether a repeated Deploy must not start the workload again.
    pub(crate) fn has_ended(&self) -> bool {
        let WorkloadRecord { end, is_stopped, resumes, .. } = &self.record;
        let runs_once = self.record.workload.restart == Restart::Never && !resumes;
        !is_stopped && (end.is_some() || runs_once)
    }

    /// Returns whether the workload's containers may have outlived the previous run of this node.
    pub(crate) fn may_run(&self) -> bool {
        let WorkloadRecord { end, lines, data, is_stopped, .. } = &self.record;
        let is_live_pod = end.is_none() && lines.is_empty() && self.record.workload.has_containers();
        !self.is_down && !is_stopped && (data.is_some() || is_live_pod)
    }

    /// Returns the command that lets the workload's containers reach the other workloads of their application again;
    /// `None` if the workload has no containers.
    fn reconnection(&self, instance: &Instance) -> Option<Effect> {
        let HostedWorkload { workload, data, .. } = self.clone().hosted();
        if !workload.has_containers() {
            return None;
        }

        let mut options = Box::<PodOptions>::default();
        options.data = data.options;
        options.volumes = data.volumes;
        options.earlier_log = data.unread_log;
        options.is_guest = true;
        options.only_reconnects = true;
        Some(Effect::Runtime(RuntimeCommand::Reconnect { instance: instance.clone(), workload, options }))
    }

    /// Converts the entry into a hosted workload, so that it can be stopped like any other.
    pub(super) fn hosted(self) -> HostedWorkload {
        let mut hosted = HostedWorkload::new(Box::new(self.record.workload.clone()));
        hosted.stored = true;
        hosted.keep = self.record.keep();
        hosted.data = HostedData::restored(&self.record);

        let WorkloadRecord { end, lines, had_extra_time, .. } = self.record;
        hosted.had_extra_time = had_extra_time;
        if let Some(end) = end {
            hosted.status = Some(end);
            hosted.log = LogTail::Read(lines);
        }
        hosted
    }

    /// Converts the entry of a workload that must not run again into a hosted workload with a final status, which is
    /// then the answer to any repeated Deploy.
    fn ended(self) -> HostedWorkload {
        let mut hosted = HostedWorkload::new(Box::new(self.record.workload.clone()));
        hosted.status = Some(self.record.end_after_restart());
        hosted.data = HostedData::restored(&self.record);
        hosted.log = LogTail::Read(self.record.lines);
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

    /// Returns the dormant workloads of an allocation.
    pub(super) fn on(&self, allocation: AllocationId) -> impl Iterator<Item = (&Instance, &Dormant)> {
        let first = Instance { allocation, workload: String::new() };
        self.0.range(first..).take_while(move |(instance, _)| instance.allocation == allocation)
    }

    /// Makes the state of a newly hosted allocation, and moves the workloads that must not run again into it.
    pub(super) fn host(&mut self, allocation: AllocationId, user: AllocationUser) -> HostedAllocation {
        let ended: Vec<_> = self
            .on(allocation)
            .filter(|(_, dormant)| dormant.has_ended())
            .map(|(instance, _)| instance.clone())
            .collect();

        let mut hosted = HostedAllocation::new(user);
        for instance in ended {
            if let Some(dormant) = self.0.remove(&instance) {
                hosted.workloads.insert(instance.workload, dormant.ended());
            }
        }
        hosted
    }

    /// Stores that an instance has data of an unknown size.
    fn adopt(&mut self, cx: &mut Context<'_>, instance: Instance) {
        let record = match self.0.remove(&instance) {
            Some(known) => WorkloadRecord { data: Some(0), ..known.record },
            None => WorkloadRecord::unknown(instance.workload.clone()),
        };
        let dormant = Dormant::restored(record);
        cx.emit(dormant.row(&instance));
        self.0.insert(instance, dormant);
    }

    /// Notes that a stream may change the data of an instance, which must then be measured again.
    pub(super) fn expect_changes(&mut self, cx: &mut Context<'_>, instance: &Instance, may_write: bool) {
        if let Some(dormant) = self.0.get_mut(instance)
            && dormant.record.data.is_some()
        {
            dormant.is_down = false;
        } else if may_write {
            // The stream may create the instance's first data.
            self.adopt(cx, instance.clone());
        }
    }

    /// Returns the data that the dormant workloads of an allocation have left; `None` if there are no such workloads.
    pub(super) fn left_on(&self, allocation: AllocationId) -> Option<LeftData> {
        let sizes = self.on(allocation).map(|(_, dormant)| dormant.record.data.unwrap_or_default());
        let bytes = sizes.reduce(u64::saturating_add)?;
        Some(LeftData { bytes, is_wanted: self.on(allocation).any(|(_, dormant)| dormant.is_wanted()) })
    }

    /// Returns the storage that a new workload called `name` can't use, because the allocation's stopped workloads have
    /// left data in it.
    ///
    /// Nothing is deducted for a workload that returns to its own data. Such a workload must always be able to start,
    /// so that its owner can delete files.
    pub(super) fn data_beside(&self, allocation: AllocationId, name: &str) -> Resources {
        if self.on(allocation).any(|(instance, _)| instance.workload == name) {
            return Resources::default();
        }
        let bytes = self.left_on(allocation).map_or(0, |left| left.bytes);
        Resources { storage: Quantity::bytes(bytes), ..Resources::default() }
    }
}

impl Provider {
    /// Prepares to stop a dormant workload, of which only the parts in `keep` may stay.
    ///
    /// If the runtime has to remove or measure something, the workload is hosted again, and this returns `true`.
    /// Otherwise the workload's row is reduced to the parts that stay, or is deleted, and this returns `false`.
    pub(crate) fn wake_dormant(&mut self, cx: &mut Context<'_>, instance: &Instance, keep: Keep) -> bool {
        let Some(dormant) = self.dormant.remove(instance) else { return false };
        let kept_so_far = dormant.record.keep();
        let may_run = dormant.may_run();

        let deletes_data = keep.deletion().is_some();
        let drops_containers =
            dormant.record.lifetimes == Lifetimes::Docker && keep == Keep::Data && kept_so_far > keep;
        let needs_measuring = !dormant.is_down;
        let data_needs_runtime = dormant.record.data.is_some() && (deletes_data || drops_containers || needs_measuring);

        if may_run || data_needs_runtime {
            // A guest that has outlived a restart has lost its network, but may need its dependencies to save its work.
            if may_run
                && dormant.record.stop_order.is_some()
                && self.notices.contains_key(&instance.allocation)
                && let Some(reconnection) = dormant.reconnection(instance)
            {
                cx.emit(reconnection);
            }

            let hosted_allocation = self
                .hosted_allocations
                .entry(instance.allocation)
                .or_insert_with(|| HostedAllocation::new(AllocationUser::Own));
            hosted_allocation.workloads.insert(instance.workload.clone(), dormant.hosted());
            return true;
        }

        if let Some(record) = dormant.record.reduced(keep) {
            let dormant = Dormant { record, ..dormant };
            if keep < kept_so_far {
                cx.emit(dormant.row(instance));
            }
            self.dormant.insert(instance.clone(), dormant);
        } else {
            cx.emit(Effect::Keep(Row::drop(Table::Workloads, record::key(instance))));
        }
        false
    }

    /// Handles the runtime's list of instances with data. Keeps and records any data that this node's rows don't
    /// mention, as happens after a restore from a backup.
    pub(crate) fn adopt_unknown(&mut self, cx: &mut Context<'_>, instances: Vec<Instance>) {
        let mut allocations = BTreeSet::new();
        for instance in instances {
            let is_hosted = self.find(&instance).is_some();
            let is_recorded = self.dormant.get(&instance).is_some_and(|dormant| dormant.record.data.is_some());
            if !is_hosted && !is_recorded {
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

    /// Returns whether any workload of an allocation has a stored row, and so may have data on this node.
    pub(crate) fn has_data(&self, allocation: AllocationId) -> bool {
        if self.dormant.on(allocation).next().is_some() {
            return true;
        }
        let Some(hosted_allocation) = self.hosted_allocations.get(&allocation) else { return false };
        hosted_allocation.workloads.values().any(|hosted| hosted.stored)
    }
}
