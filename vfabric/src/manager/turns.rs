//! Holds back the tasks of a guest, so that its capacity becomes free without an interruption.
//!
//! A worker is told to start no further task. Without a worker, each task has its own Deploy, which is refused.

use kernel::AllocationId;
use manager_messages::ToRear;
use rear_proto::{
    pod::{Pod, Value},
    tasks::{KEY_VARIABLE, TASK_VARIABLE},
    workload::{Image, Status, Workload},
};

use super::Manager;
use crate::{
    hosted_allocation::Hold,
    messages::{Context, Effect, Instance, RuntimeCommand},
};

impl Manager {
    /// Tells REAR when a customer turns out to run tasks.
    pub(super) fn report_slot(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(allocation) = self.hosted_allocations.get_mut(&instance.allocation) else { return };
        let Some(hosted) = allocation.workloads.get(&instance.workload) else { return };
        if allocation.is_slot || allocation.contract().is_none() || hosted.status != Some(Status::Running) {
            return;
        }
        // The customer can't tell a refused task from a lost one, so it must be able to repeat it.
        if hosted.workload.image.has_worker()
            || !hosted.runs_once() && variable(&hosted.workload, TASK_VARIABLE).is_some()
        {
            allocation.is_slot = true;
            cx.emit(Effect::Rear(ToRear::Slot { allocation: instance.allocation }));
        }
    }

    pub(super) fn yield_turn(&mut self, cx: &mut Context<'_>, id: AllocationId, on: bool) {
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
        let workers =
            allocation.workloads.iter_mut().filter(|(_, it)| it.stopping.is_none() && it.workload.image.has_worker());
        for (name, hosted) in workers.filter(|(_, it)| it.hold.is_some() != holds) {
            let Some(key) = variable(&hosted.workload, KEY_VARIABLE).and_then(|key| key.parse().ok()) else { continue };
            let instance = Instance { allocation: id, workload: name.clone() };
            hosted.hold = holds.then_some(Hold::Finishing);
            let command =
                if holds { RuntimeCommand::Hold { instance, key, grace } } else { RuntimeCommand::Resume { instance } };
            cx.emit(Effect::Runtime(command));
        }
    }

    pub(super) fn worker_held(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(hold @ Hold::Finishing) = self.hosted(instance).and_then(|it| it.hold.as_mut()) else { return };
        *hold = Hold::Idle;
        self.report_yielded(cx, instance.allocation);
        self.continue_vacating(cx, instance.allocation);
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

/// Returns the value of an environment variable that the customer has set.
fn variable(workload: &Workload, name: &str) -> Option<String> {
    let Image::Pod(text) = &workload.image else { return workload.env.get(name).cloned() };
    let found = Pod::from_json(text).ok()?.containers.into_iter().flat_map(|it| it.env).rfind(|it| it.name == name)?;
    if let Value::Text(text) = found.value { Some(text) } else { None }
}
