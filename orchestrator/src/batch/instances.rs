//! Slots in which each task is a new pod or component, under the contract of the slot. Any provider can run these.
//!
//! ```text
//!  placed ── gets a task ──► deployed ── its end is counted ──► restarting ── the provider has removed it ──► placed
//! ```

use manager_messages::ToVfabric;
use rear_proto::{
    message::EndReason,
    workload::{Cause, LogLine, Status},
};

use super::state::Batch;
use crate::{
    context::Context,
    messages::Effect,
    replica::{placer::Placer, set::ReplicaSet, state::State},
};

/// A worker that ends this often before its first report can't run at its provider.
const FALSE_STARTS: u32 = 3;

impl Batch {
    /// Deploys a task in each slot that has a place, or closes the slot.
    pub(super) fn run_instances(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        for index in set.replicas.slots() {
            let replica = &set[index];
            let (State::Placed { place, .. }, Some(slot)) = (replica.state(), replica.slot()) else { continue };
            let node = place.node;
            match (slot.running, slot.instance) {
                (Some(_), _) => set.deploy(cx, index),
                // This node has restarted before the provider had removed it.
                (None, Some(_)) => set.redeploy(cx, index),
                (None, None) if slot.takes_tasks() && self.take_instance(cx, set, index, node) => set.deploy(cx, index),
                (None, None) if self.is_on_hold(set, index) => {}
                (None, None) => set.close_slot(cx, index),
            }
        }
    }

    /// Makes the next task the workload of a slot; returns whether there is one.
    fn take_instance(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        node: kernel::NodeId,
    ) -> bool {
        let Some(slot) = set.slot(index) else { return false };
        let Some(task) = self.table.take(index, |task| self.failed_at.get(&task) == Some(&node)) else { return false };
        let attempt = self.table.attempt(task);
        slot.running = Some(task);
        slot.instance = Some(attempt);
        slot.begin_work(cx, self.mean);
        set.assign_task(index, attempt);
        self.is_unsaved = true;
        true
    }

    /// Ends a task at its first failure, which its provider would repeat: this node decides where the next attempt runs.
    pub(crate) fn task_backs_off(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
    ) {
        let State::Deployed { request, run, .. } = set[index].state() else { return };
        let Status::BackingOff { reason, .. } = &run.status else { return };
        match reason.cause {
            Some(Cause::NotStarted | Cause::TooLarge | Cause::Lost) => {}
            Some(Cause::DiskLimit) if self.has_workers() => {
                self.end_running(cx, set, index, reason.cause, Vec::new());
            }
            _ if run.failures >= FALSE_STARTS && set[index].slot().is_some_and(|slot| !slot.has_reported) => {
                self.slot_unstarted(cx, set, placer, index, &reason.clone());
            }
            // The worker was killed along with its task, and the provider couldn't salvage a result.
            Some(Cause::OutOfMemory) if self.has_workers() => {
                self.end_running(cx, set, index, reason.cause, Vec::new());
            }
            // The report of the restarted worker shows which task is lost.
            _ if self.has_workers() => {}
            _ => cx.emit(Effect::Vfabric(ToVfabric::GiveUp { request: *request, reason: reason.clone() })),
        }
    }

    fn count_instance(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        status: &Status,
        lines: Vec<LogLine>,
    ) {
        let failure = (*status != Status::Succeeded).then(|| status.cause().unwrap_or(Cause::Crashed));
        match (set.slot(index).and_then(|slot| slot.running), failure) {
            (Some(task), Some(Cause::Lost)) if self.is_stopping() => {
                self.instance_interrupted(cx, set, index, task, lines)
            }
            (Some(task), Some(Cause::Lost | Cause::NotStarted | Cause::TooLarge)) => {
                self.lose_task(cx, set, index, task)
            }
            _ => self.end_running(cx, set, index, failure, lines),
        }
    }

    /// Prepares a slot for the loss of its provider. A task that has ended there counts, although its output is lost.
    pub(crate) fn lose_slot(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        reason: Option<EndReason>,
    ) {
        let responds = set[index].silence().is_none();
        let Some(slot) = set.slot(index) else { return };
        // A node that was offline never learns why the contract has ended.
        slot.can_collect = reason.map_or(slot.can_collect, |_| responds);
        slot.is_evicted = slot.is_leaving || reason.map_or(slot.is_evicted, |reason| reason == EndReason::Released);
        if let Some(status) = set[index].final_status().filter(|_| !self.has_workers()).cloned() {
            self.count_instance(cx, set, index, &status, Vec::new());
        }
    }

    /// Counts the end of a task, and has its pod or component removed.
    pub(super) fn instance_finished(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        status: &Status,
        lines: Vec<LogLine>,
    ) {
        self.count_instance(cx, set, index, status, lines);
        self.slot_started(set, index);
        self.is_unsaved = true;
        if !self.is_stopping() {
            set.redeploy(cx, index);
        }
    }
}

/// Resumes a slot after its workload has been removed. Without the provider's confirmation, that may still take the capacity.
pub(crate) fn slot_cleared(cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, is_confirmed: bool) {
    let Some(slot) = set.slot(index) else { return };
    if slot.running.is_none() && slot.instance.take().is_some() && !is_confirmed {
        set.close_slot(cx, index);
    }
}
