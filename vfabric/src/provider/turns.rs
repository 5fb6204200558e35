//! Holds back the tasks of a guest, so that its capacity becomes free without an interruption.
//!
//! A worker is told to start no further task. Without a worker, each task has its own Deploy, which is refused.

use kernel::AllocationId;
use manager_messages::{Purpose, ToRear};
use rear_proto::workload::Status;

use super::{Provider, allocation::Hold};
use crate::{
    context::Context,
    messages::{Effect, Instance, RuntimeCommand},
    replicas::Replicas,
};

impl Provider {
    /// Tells REAR when a customer turns out to run tasks.
    pub(super) fn report_slot(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(allocation) = self.hosted_allocations.get_mut(&instance.allocation) else { return };
        let Some(hosted) = allocation.workloads.get(&instance.workload) else { return };
        if allocation.is_slot || allocation.contract().is_none() || hosted.status != Some(Status::Running) {
            return;
        }
        let is_slot = match hosted.workload.purpose() {
            Purpose::Worker { .. } => true,
            // The customer can't tell a refused task from a lost one, so it must be able to repeat it.
            Purpose::Task => !hosted.runs_once(),
            Purpose::Other => false,
        };
        if is_slot {
            allocation.is_slot = true;
            cx.emit(Effect::Rear(ToRear::Slot { allocation: instance.allocation }));
        }
    }

    pub(crate) fn yield_turn(&mut self, cx: &mut Context<'_>, id: AllocationId, on: bool) {
        // Until its first task or worker runs, a slot has had no turn. REAR asks again then.
        let Some(allocation) = self.hosted_allocations.get_mut(&id).filter(|it| it.is_slot) else { return };
        allocation.is_yielding = on;
        self.update_holds(cx, id);
        self.report_yielded(cx, id);
    }

    /// Holds the workers of an allocation that is yielding or has been given notice, and resumes them otherwise.
    pub(super) fn update_holds(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        let Some(allocation) = self.hosted_allocations.get_mut(&id) else { return };
        let notice = self.notices.get(&id);
        let holds = allocation.is_yielding || notice.is_some();
        let period = notice.map(|it| it.deadline.since(it.given)).or(allocation.notice_period());
        let grace = period.map_or_else(|| self.config.usual_grace(), |period| period.divided(2));
        for (name, hosted) in &mut allocation.workloads {
            let Purpose::Worker { key: Some(key) } = hosted.workload.purpose() else { continue };
            if hosted.stopping.is_some() || hosted.hold.is_some() == holds {
                continue;
            }
            let instance = Instance { allocation: id, workload: name.clone() };
            hosted.hold = holds.then_some(Hold::Finishing);
            let command =
                if holds { RuntimeCommand::Hold { instance, key, grace } } else { RuntimeCommand::Resume { instance } };
            cx.emit(Effect::Runtime(command));
        }
    }

    pub(crate) fn worker_held(&mut self, cx: &mut Context<'_>, replicas: &mut Replicas, instance: &Instance) {
        let Some(hold @ Hold::Finishing) = self.hosted(instance).and_then(|it| it.hold.as_mut()) else { return };
        *hold = Hold::Idle;
        self.continue_making_room(cx, replicas, instance.allocation);
    }

    /// Goes on with yielding or vacating an allocation, after one of its workloads has ended or become idle.
    pub(crate) fn continue_making_room(&mut self, cx: &mut Context<'_>, replicas: &mut Replicas, id: AllocationId) {
        self.report_yielded(cx, id);
        self.continue_vacating(cx, replicas, id);
    }

    /// Tells REAR if a yielding allocation has no task left.
    pub(super) fn report_yielded(&self, cx: &mut Context<'_>, id: AllocationId) {
        let Some(allocation) =
            self.hosted_allocations.get(&id).filter(|it| it.is_yielding && !self.notices.contains_key(&id))
        else {
            return;
        };
        if allocation.workloads.values().all(|it| it.hold == Some(Hold::Idle)) {
            cx.emit(Effect::Rear(ToRear::Yielded { allocation: id }));
        }
    }
}
