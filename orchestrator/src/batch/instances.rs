//! Slots in which each task is a new pod or component, called an *instance*, under the contract of the slot. These
//! slots need no worker, so any provider can run them.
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
            let State::Placed { place, .. } = replica.state() else { continue };
            let Some(slot) = replica.slot() else { continue };
            let node = place.node;

            if slot.running.is_some() {
                set.deploy(cx, index);
            } else if slot.instance.is_some() {
                // This node has restarted before the provider had removed the instance of an ended task.
                set.redeploy(cx, index);
            } else if slot.takes_tasks() && self.take_instance(cx, set, index, node) {
                set.deploy(cx, index);
            } else if !self.stays_open_suspended(set, index) {
                set.close_slot(cx, index);
            }
        }
    }

    /// Makes the next open task the workload of a slot at the provider `node`. Returns `false` if no task is open.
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

    /// Handles a slot's workload that has failed, and that its provider is about to restart.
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
            Some(Cause::NotStarted | Cause::TooLarge | Cause::NoRoom | Cause::Lost) => {}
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
            // End an instance at its first failure, since this node decides where the next attempt runs.
            _ => cx.emit(Effect::Vfabric(ToVfabric::GiveUp { request: *request, reason: reason.clone() })),
        }
    }

    /// Counts the final status of a task that ran without a worker.
    fn count_instance(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        status: &Status,
        lines: Vec<LogLine>,
    ) {
        let failure = if *status == Status::Succeeded { None } else { Some(status.cause().unwrap_or(Cause::Crashed)) };
        let running = set.slot(index).and_then(|slot| slot.running);
        match (running, failure) {
            (Some(task), Some(Cause::Lost)) if self.is_stopping() => {
                self.instance_interrupted(cx, set, index, task, lines)
            }
            (Some(task), Some(Cause::Lost | Cause::NotStarted | Cause::TooLarge | Cause::NoRoom)) => {
                self.lose_task(cx, set, index, task)
            }
            _ => self.end_running(cx, set, index, failure, lines),
        }
    }

    /// Prepares a slot for the loss of its provider. `reason` says why the contract has ended, and is `None` if the
    /// slot's request has failed instead.
    pub(crate) fn lose_slot(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        reason: Option<EndReason>,
    ) {
        let provider_responds = set[index].silence().is_none();
        let Some(slot) = set.slot(index) else { return };
        // A node that was offline never learns why the contract has ended. Without a reason, keep what is known.
        if let Some(reason) = reason {
            slot.can_collect = provider_responds;
            slot.is_evicted = reason == EndReason::Released;
        }
        if slot.is_leaving {
            slot.is_evicted = true;
        }

        // A task that has already ended at the provider counts, although its output is lost.
        if !self.has_workers()
            && let Some(status) = set[index].final_status().cloned()
        {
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

/// Resumes a slot after its instance has been removed.
pub(crate) fn slot_cleared(cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, is_confirmed: bool) {
    let Some(slot) = set.slot(index) else { return };
    if slot.running.is_some() || slot.instance.is_none() {
        return;
    }
    slot.instance = None;
    // Unless the provider has confirmed the removal, the old instance may still take the slot's capacity.
    if !is_confirmed {
        set.close_slot(cx, index);
    }
}
