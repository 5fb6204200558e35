//! Follows the data of hosted workloads: which volumes exist, how much they have written, and how much more they may write.

use kernel::AllocationId;
use manager_messages::ToRear;
use rear_proto::data::{DataOptions, DataReport};

use super::Manager;
use crate::messages::{Context, Effect, Instance, RuntimeCommand};

/// The change in an allocation's bytes that REAR hears of. Smaller ones aren't worth announcing its offer again.
const NOTABLE: u64 = 8 << 20;

impl Manager {
    /// Handles the runtime's report on the data of an instance.
    pub(crate) fn data_reported(&mut self, cx: &mut Context<'_>, instance: &Instance, report: DataReport) {
        let Some(hosted) = self.hosted(instance).filter(|hosted| hosted.stopping.is_none()) else { return };
        let changed = hosted.data.status.update(&report).then(|| hosted.data.status.clone());
        let (request, has_status) = (hosted.request, hosted.status.is_some());
        if hosted.data.note(report) {
            self.store_instance(cx, instance);
        }
        match (changed, request) {
            (Some(data), Some(request)) => self.handle_data(cx, request, data),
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
            || hosted.stored && before.stop_order != options.stop_order
        {
            self.store_instance(cx, instance);
        }
        self.adjust(cx, instance.allocation);
        self.report_written(cx, instance.allocation);
    }

    /// Tells REAR how much an allocation has written, if it may exceed its storage.
    pub(crate) fn report_written(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let Some(hosted) = self.hosted_allocations.get(&allocation) else { return };
        let stopped = self.left_on(allocation).map_or(0, |left| left.bytes);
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
        self.adjust(cx, allocation);
    }

    /// Tells the runtime about the workloads of an allocation whose options have changed.
    pub(crate) fn adjust(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else { return };
        let room = hosted_allocation.room_of_each();
        for (name, hosted) in &mut hosted_allocation.workloads {
            let options = hosted.data.within(room);
            if hosted.stopping.is_none()
                && let Some(granted) = hosted.data.granted.as_mut().filter(|granted| **granted != options)
            {
                *granted = options;
                let instance = Instance { allocation, workload: name.clone() };
                cx.emit(Effect::Runtime(RuntimeCommand::Adjust { instance, options }));
            }
        }
    }
}
