//! Stored workloads that this node does not run: those whose data stays after their end, and those from before a restart.
//!
//! ```text
//!  stopped ── data or a result is left ──► dormant ──┬─ deployed again ──► runs with its data
//!  restart ── has a row ─────────────────────▲       └─ `Clear` or Undeploy without data ──► removed
//! ```
//! A restarted node does not know whether the programs of such a workload still run, so it stops them before it reports their
//! capacity as free.

use std::collections::BTreeMap;

use kernel::{AllocationId, Quantity, Resources};
use manager_messages::{Keep, ToRear};
use rear_proto::{
    Row, Table,
    workload::{Image, Restart, Status, Workload},
};

use super::Manager;
use crate::{
    hosted_allocation::{AllocationUser, HostedAllocation, HostedWorkload},
    last_lines::LogTail,
    messages::{Context, Effect, Instance},
    record::{self, WorkloadRecord},
};

/// A stored workload that this node does not run.
#[derive(Debug)]
pub(crate) struct Dormant {
    pub(crate) record: WorkloadRecord,
    /// Whether the runtime has removed its programs since the start of this node.
    is_down: bool,
}

impl Dormant {
    /// Makes an entry of a row from before a restart.
    pub(crate) fn restored(mut record: WorkloadRecord) -> Self {
        // Earlier versions have not stored this.
        record.data = record.data.or_else(|| may_have_data(&record.workload.clone().into()).then_some(0));
        Self { record, is_down: false }
    }

    /// Makes an entry of a stopped workload, of which these bytes of data are left; `None` if nothing has to stay.
    pub(crate) fn of(hosted: HostedWorkload, data: Option<u64>) -> Option<Self> {
        let data = data.filter(|_| may_have_data(&hosted.workload));
        let has_result = hosted.status.as_ref().is_some_and(Status::is_final);
        let keeps = data.is_some() && hosted.keep != Keep::Nothing || has_result && hosted.keep == Keep::All;
        let record = WorkloadRecord { is_stopped: hosted.keep != Keep::All, ..hosted.record(data) };
        keeps.then_some(Self { record, is_down: true })
    }

    pub(crate) fn row(&self, instance: &Instance) -> Effect {
        Effect::Keep(Row::put(Table::Workloads, record::key(instance), &self.record))
    }

    /// Returns whether a repeated Deploy must not start it again.
    pub(crate) fn has_ended(&self) -> bool {
        let WorkloadRecord { workload, end, is_stopped, .. } = &self.record;
        !is_stopped && (end.is_some() || Workload::from(workload.clone()).restart == Restart::Never)
    }

    /// Returns the workload, to have it stopped.
    fn hosted(self) -> HostedWorkload {
        let WorkloadRecord { workload, end, lines, cause, .. } = self.record;
        let mut hosted = HostedWorkload::new(Box::new(workload.into()));
        if let Some(end) = end {
            hosted.status = Some(Status::from(end).with_cause(cause));
            hosted.log = LogTail::Read(lines.into_iter().map(Into::into).collect());
        }
        hosted.stored = true;
        hosted
    }
}

/// Returns whether a workload may leave data that its customer can use again.
pub(crate) fn may_have_data(workload: &Workload) -> bool {
    matches!(workload.image, Image::Service { .. }) || workload.image.keeps_data()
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
        let Some(mut dormant) = self.dormant.remove(instance) else { return false };
        let has_data = dormant.record.data.is_some();
        if has_data && (keep == Keep::Nothing || !dormant.is_down) {
            let user = || HostedAllocation::new(AllocationUser::Own);
            let hosted_allocation = self.hosted_allocations.entry(instance.allocation).or_insert_with(user);
            hosted_allocation.workloads.insert(instance.workload.clone(), dormant.hosted());
            return true;
        }
        let has_result = keep == Keep::All && dormant.record.end.is_some() && !dormant.record.is_stopped;
        if has_data || has_result {
            if keep != Keep::All && !std::mem::replace(&mut dormant.record.is_stopped, true) {
                cx.emit(dormant.row(instance));
            }
            self.dormant.insert(instance.clone(), dormant);
        } else {
            cx.emit(Effect::Keep(Row::drop(Table::Workloads, record::key(instance))));
        }
        false
    }

    /// Has the dormant workloads of an allocation removed, as far as they must not stay.
    pub(crate) fn clear_dormant(&mut self, cx: &mut Context<'_>, allocation: AllocationId, keep: Keep) {
        for instance in on(&self.dormant, allocation) {
            self.stop_here(cx, &instance, keep);
        }
    }

    /// Tells REAR that nothing runs on an allocation any more, and how much data is left.
    pub(crate) fn report_cleared(&self, cx: &mut Context<'_>, allocation: AllocationId) {
        let left = on(&self.dormant, allocation).into_iter().filter_map(|instance| self.dormant.get(&instance));
        let left = left.map(|dormant| dormant.record.data.unwrap_or_default()).reduce(u64::saturating_add);
        cx.emit(Effect::Rear(ToRear::Cleared { allocation, left }));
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
