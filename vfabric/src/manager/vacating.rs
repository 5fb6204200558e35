//! Stops the workers of an allocation while its contract still lasts, so that their customer can fetch the last results.

use kernel::AllocationId;
use manager_messages::Keep;
use rear_proto::workload::Status;

use super::Manager;
use crate::{
    messages::{Context, Effect, Instance},
    timers::Timer,
};

impl Manager {
    /// Stops the running workers of an allocation, or reports that none is left. A repetition doesn't extend their time.
    pub(super) fn vacate(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let hosted = self.hosted_allocations.get(&allocation).into_iter().flat_map(|it| &it.workloads);
        let workers = hosted.filter(|(_, it)| it.status == Some(Status::Running) && it.workload.image.has_worker());
        let (names, graces): (Vec<_>, Vec<_>) =
            workers.map(|(name, it)| (name.clone(), it.grace(&self.config))).unzip();
        let Some(grace) = graces.into_iter().max() else { return self.report_vacated(cx, allocation) };
        self.timers.set_earlier(Timer::Vacate(allocation), cx.now + grace);
        for workload in names {
            self.stop_here(cx, &Instance { allocation, workload }, Keep::All);
        }
    }

    pub(super) fn report_vacated(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        self.timers.cancel(&Timer::Vacate(allocation));
        cx.emit(Effect::Vacated { allocation });
    }
}
