//! Holds back the tasks of a guest, so that its capacity becomes free without interrupting a task.
//!
//! Borrowers take *turns* on a slot, which is an allocation that runs tasks. When it may be another borrower's turn,
//! REAR tells the slot to *yield*. If the slot has a worker, the worker is *held*: it is told to start no further task.
//! Without a worker, each task has its own Deploy, which is refused.

use kernel::AllocationId;
use manager_messages::{Purpose, ToRear};
use rear_proto::workload::Status;

use super::{Provider, allocation::WorkerHold};
use crate::{
    context::Context,
    messages::{Effect, Instance, RuntimeCommand},
    replicas::Replicas,
};

impl Provider {
    /// Tells REAR when a borrower turns out to run tasks.
    pub(super) fn report_slot(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(allocation) = self.hosted_allocations.get_mut(&instance.allocation) else { return };
        let Some(hosted) = allocation.workloads.get(&instance.workload) else { return };
        if allocation.is_slot || allocation.contract().is_none() || hosted.status != Some(Status::Running) {
            return;
        }

        let is_slot = match hosted.workload.purpose {
            Purpose::Worker { .. } => true,
            // Yielding refuses the next task. The borrower can't tell a refused task from a lost one, so only a task
            // that may be repeated makes a slot.
            Purpose::Task => !hosted.runs_once(),
            Purpose::Other => false,
        };
        if is_slot {
            allocation.is_slot = true;
            cx.emit(Effect::Rear(ToRear::Slot { allocation: instance.allocation }));
        }
    }

    /// Handles REAR's order to a slot to yield, or to carry on if `is_yielding` is false.
    pub(crate) fn yield_turn(&mut self, cx: &mut Context<'_>, id: AllocationId, is_yielding: bool) {
        let Some(allocation) = self.hosted_allocations.get_mut(&id) else { return };
        // A slot has had no turn until its first task or worker runs. REAR asks again when `report_slot` reports that.
        if !allocation.is_slot {
            return;
        }

        allocation.is_yielding = is_yielding;
        self.update_holds(cx, id);
        self.report_yielded(cx, id);
    }

    /// Holds the workers of an allocation that is yielding or has been given notice, and resumes them otherwise.
    pub(super) fn update_holds(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        let Some(allocation) = self.hosted_allocations.get_mut(&id) else { return };
        let notice = self.notices.get(&id);
        let must_hold = allocation.is_yielding || notice.is_some();

        // If a held worker is stopped, its task gets half of the notice to save its work: see `vacating.rs`.
        let notice_period = match notice {
            Some(notice) => Some(notice.deadline.since(notice.given)),
            None => allocation.notice_period(),
        };
        let grace = match notice_period {
            Some(period) => period.divided(2),
            None => self.config.usual_grace(),
        };

        for (name, hosted) in &mut allocation.workloads {
            let Purpose::Worker { key } = hosted.workload.purpose else { continue };
            let is_held = hosted.hold.is_some();
            if hosted.stopping.is_some() || is_held == must_hold {
                continue;
            }

            let instance = Instance { allocation: id, workload: name.clone() };
            if must_hold {
                hosted.hold = Some(WorkerHold::Finishing);
                cx.emit(Effect::Runtime(RuntimeCommand::Hold { instance, key, grace }));
            } else {
                hosted.hold = None;
                cx.emit(Effect::Runtime(RuntimeCommand::Resume { instance }));
            }
        }
    }

    /// Handles the runtime's report that a held worker has finished its task.
    pub(crate) fn worker_held(&mut self, cx: &mut Context<'_>, replicas: &mut Replicas, instance: &Instance) {
        let Some(hosted) = self.hosted(instance) else { return };
        if hosted.hold == Some(WorkerHold::Finishing) {
            hosted.hold = Some(WorkerHold::Idle);
            self.continue_making_room(cx, replicas, instance.allocation);
        }
    }

    /// Goes on with yielding or vacating an allocation, after one of its workloads has ended or become idle.
    pub(crate) fn continue_making_room(&mut self, cx: &mut Context<'_>, replicas: &mut Replicas, id: AllocationId) {
        self.report_yielded(cx, id);
        self.continue_vacating(cx, replicas, id);
    }

    /// Tells REAR if a yielding allocation has no task left.
    pub(super) fn report_yielded(&self, cx: &mut Context<'_>, id: AllocationId) {
        let Some(allocation) = self.hosted_allocations.get(&id) else { return };
        // An allocation that has been given notice is reported by `report_vacated` instead.
        if !allocation.is_yielding || self.notices.contains_key(&id) {
            return;
        }
        if allocation.workloads.values().all(|hosted| hosted.is_idle()) {
            cx.emit(Effect::Rear(ToRear::Yielded { allocation: id }));
        }
    }
}
