//! Follows the data of hosted workloads: which volumes exist, how much they have written, and how much more they may write.

use kernel::AllocationId;
use manager_messages::{DiskUse, ToRear};
use rear_proto::{
    burst::SpareCpu,
    data::{DataOptions, DataReport, StorageBudget},
};

use super::Provider;
use crate::{
    context::Context,
    messages::{Effect, Instance},
    replicas::Replicas,
};

/// The change in an allocation's bytes that REAR hears of. Smaller ones aren't worth announcing its offer again.
const NOTABLE: u64 = 8 << 20;

impl Provider {
    /// Handles the runtime's report on the data of an instance.
    pub(crate) fn data_reported(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        instance: &Instance,
        report: DataReport,
    ) {
        let Some(hosted) = self.hosted(instance).filter(|hosted| hosted.stopping.is_none()) else { return };
        let changed = hosted.data.status.update(&report).then(|| hosted.data.status.clone());
        let (request, has_status) = (hosted.request, hosted.status.is_some());
        if hosted.data.note(report) {
            self.store_instance(cx, instance);
        }
        match (changed, request) {
            (Some(data), Some(request)) => replicas.report_data(cx, request, data),
            (Some(_), None) if has_status => self.report_status(cx, instance, false),
            _ => {}
        }
        self.report_written(cx, instance.allocation);
    }

    /// Takes the options of a repeated Deploy.
    pub(crate) fn change_options(&mut self, cx: &mut Context<'_>, instance: &Instance, options: DataOptions) {
        let Some(hosted) = self.hosted(instance).filter(|hosted| !hosted.log.is_closed()) else { return };
        let before = std::mem::replace(&mut hosted.data.options, options);
        if (before.lifetimes, before.resumes) != (options.lifetimes, options.resumes)
            || hosted.stored && (before.stop_order, before.application) != (options.stop_order, options.application)
        {
            self.store_instance(cx, instance);
        }
        self.apply_options(cx, instance.allocation);
        self.report_stateless(cx, instance.allocation);
    }

    /// Tells the runtime and REAR what follows from new options of an allocation's workloads.
    pub(super) fn apply_options(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let Some(hosted) = self.hosted_allocations.get_mut(&allocation) else { return };
        hosted.adjust(cx, allocation);
        hosted.report_burstable(cx, allocation);
        self.report_written(cx, allocation);
    }

    /// Tells REAR whether preempting a guest would free its storage.
    pub(super) fn report_stateless(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let has_leftovers = self.dormant.left_on(allocation).is_some();
        let Some(hosted) = self.hosted_allocations.get_mut(&allocation) else { return };
        if hosted.notice_period().is_none() || hosted.partition().is_none_or(|it| it.storage.is_zero()) {
            return;
        }
        let keeps_data = hosted
            .workloads
            .values()
            .any(|it| it.data.options.lifetimes == rear_proto::data::Lifetimes::Docker || it.workload.keeps_data());
        let on = !hosted.is_slot && !has_leftovers && !keeps_data;
        if std::mem::replace(&mut hosted.is_stateless, on) != on {
            cx.emit(Effect::Rear(ToRear::Stateless { allocation, on }));
        }
    }

    /// Tells REAR how much an allocation has written, if it has a budget or may exceed its storage.
    pub(crate) fn report_written(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        self.report_occupied(cx, allocation);
        let Some(hosted) = self.hosted_allocations.get(&allocation) else { return };
        let stopped = self.dormant.left_on(allocation).map_or(0, |left| left.bytes);
        let is_unreserved = hosted.partition().is_some_and(|it| stopped > it.storage.to_units());
        if hosted.clearing.is_some() || hosted.written.is_none() && hosted.with_allowance() == 0 && !is_unreserved {
            return;
        }
        let Some(hosted) = self.hosted_allocations.get_mut(&allocation) else { return };
        let bytes = hosted.workloads.values().map(|it| it.data.bytes).fold(stopped, u64::saturating_add);
        if hosted.written.is_none_or(|before| before.abs_diff(bytes) >= NOTABLE) {
            hosted.written = Some(bytes);
            cx.emit(Effect::Rear(ToRear::Written { allocation, bytes }));
        }
    }

    /// Handles REAR's limit for the bytes that an allocation has beyond its storage.
    pub(crate) fn room_changed(&mut self, cx: &mut Context<'_>, allocation: AllocationId, bytes: u64) {
        let Some(hosted) = self.hosted_allocations.get_mut(&allocation) else { return };
        hosted.room = bytes;
        hosted.adjust(cx, allocation);
    }

    pub(crate) fn spare_cpu_changed(&mut self, cx: &mut Context<'_>, allocation: AllocationId, spare: SpareCpu) {
        let Some(hosted) = self.hosted_allocations.get_mut(&allocation) else { return };
        hosted.spare_cpu = Some(spare);
        hosted.adjust(cx, allocation);
    }

    /// Returns the storage budget of an instance, if its customer has a limit.
    pub fn budget_of(&self, instance: &Instance) -> Option<StorageBudget> {
        self.hosted_allocations.get(&instance.allocation)?.budget
    }

    pub(crate) fn budget_changed(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        budget: Option<StorageBudget>,
    ) {
        let Some(hosted) = self.hosted_allocations.get_mut(&allocation) else { return };
        hosted.budget = budget;
        hosted.occupied = hosted.occupied.filter(|_| budget.is_some());
        hosted.adjust(cx, allocation);
        self.report_occupied(cx, allocation);
    }

    fn report_occupied(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let stopped = self.dormant.left_on(allocation).map_or(0, |left| left.bytes);
        let Some(hosted) = self.hosted_allocations.get_mut(&allocation).filter(|it| it.budget.is_some()) else {
            return;
        };
        let mut used = DiskUse { stopped, ..DiskUse::default() };
        for data in hosted.workloads.values().map(|it| &it.data) {
            let sum = if data.granted.is_some() { &mut used.running } else { &mut used.stopped };
            *sum = sum.saturating_add(data.bytes);
            used.shared = used.shared.max(data.shared_bytes);
        }
        if hosted.occupied.replace(used) != Some(used) {
            cx.emit(Effect::Rear(ToRear::Occupied { allocation, used }));
        }
    }
}
