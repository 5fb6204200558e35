//! Follows the data of hosted workloads: which volumes exist, how much the workloads have written, and how much more
//! they may write.

use kernel::AllocationId;
use manager_messages::{DiskUse, ToRear};
use rear_proto::{
    burst::SpareCpu,
    data::{DataOptions, DataReport, Lifetimes, StorageBudget},
};

use super::Provider;
use crate::{
    context::Context,
    messages::{Effect, Instance},
    replicas::Replicas,
};

/// The smallest change in the size of an allocation's data that is reported to REAR. A smaller change isn't worth
/// announcing REAR's offer again.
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
        let Some(hosted) = self.hosted(instance) else { return };
        if hosted.stopping.is_some() {
            return;
        }

        let is_news = hosted.data.status.update(&report);
        let news = if is_news { Some(hosted.data.status.clone()) } else { None };
        let own_request = hosted.request;
        let has_status = hosted.status.is_some();

        let volumes_have_changed = hosted.data.note(report);
        if volumes_have_changed {
            self.store_instance(cx, instance);
        }

        if let Some(data) = news {
            if let Some(request) = own_request {
                replicas.report_data(cx, request, data);
            } else if has_status {
                // A borrower only learns about the data together with a status.
                self.report_status(cx, instance, false);
            }
        }
        self.report_written(cx, instance.allocation);
    }

    /// Takes the options of a repeated Deploy.
    pub(crate) fn change_options(&mut self, cx: &mut Context<'_>, instance: &Instance, options: DataOptions) {
        let Some(hosted) = self.hosted(instance) else { return };
        if hosted.log.is_closed() {
            return;
        }

        // `lifetimes` and `resumes` decide whether the workload needs a row at all. The stop order and the application
        // only have to be kept up to date in a row that exists.
        let before = std::mem::replace(&mut hosted.data.options, options);
        let may_need_row = before.lifetimes != options.lifetimes || before.resumes != options.resumes;
        let details_have_changed = before.stop_order != options.stop_order || before.application != options.application;
        if may_need_row || (hosted.stored && details_have_changed) {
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
        let is_preemptible = hosted.notice_period().is_some();
        let has_storage = hosted.partition().is_some_and(|partition| !partition.storage.is_zero());
        if !is_preemptible || !has_storage {
            return;
        }

        let keeps_data = hosted
            .workloads
            .values()
            .any(|guest| guest.data.options.lifetimes == Lifetimes::Docker || guest.workload.keeps_data());
        let is_stateless = !hosted.is_slot && !has_leftovers && !keeps_data;
        if hosted.is_stateless != is_stateless {
            hosted.is_stateless = is_stateless;
            cx.emit(Effect::Rear(ToRear::Stateless { allocation, on: is_stateless }));
        }
    }

    /// Tells REAR how much an allocation has written, if it has a budget or may exceed its storage.
    pub(crate) fn report_written(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        self.report_occupied(cx, allocation);

        let Some(hosted) = self.hosted_allocations.get_mut(&allocation) else { return };
        if hosted.clearing.is_some() {
            return;
        }

        // Data that stays within the reserved storage needs no report. Once REAR has had a figure, though, that figure
        // must be kept up to date.
        let stopped_bytes = self.dormant.left_on(allocation).map_or(0, |left| left.bytes);
        let exceeds_storage = hosted.partition().is_some_and(|partition| stopped_bytes > partition.storage.to_units());
        let needs_report = hosted.written.is_some() || hosted.with_allowance() > 0 || exceeds_storage;
        if !needs_report {
            return;
        }

        let sizes = hosted.workloads.values().map(|workload| workload.data.bytes);
        let bytes = sizes.fold(stopped_bytes, u64::saturating_add);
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

    /// Returns the storage budget of an instance, if its borrower has a limit.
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
        if budget.is_none() {
            hosted.occupied = None;
        }
        hosted.adjust(cx, allocation);
        self.report_occupied(cx, allocation);
    }

    /// Tells REAR about any change in the disk use of an allocation that has a storage budget.
    fn report_occupied(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let stopped = self.dormant.left_on(allocation).map_or(0, |left| left.bytes);
        let Some(hosted) = self.hosted_allocations.get_mut(&allocation) else { return };
        if hosted.budget.is_none() {
            return;
        }

        let mut used = DiskUse { stopped, ..DiskUse::default() };
        for workload in hosted.workloads.values() {
            let data = &workload.data;
            let was_started = data.granted.is_some();
            if was_started {
                used.running = used.running.saturating_add(data.bytes);
            } else {
                used.stopped = used.stopped.saturating_add(data.bytes);
            }
            // Each workload reports the shared files of the whole budget, so these figures must not be added up.
            used.shared = used.shared.max(data.shared_bytes);
        }

        if hosted.occupied != Some(used) {
            hosted.occupied = Some(used);
            cx.emit(Effect::Rear(ToRear::Occupied { allocation, used }));
        }
    }
}
