//! Slots in which each task is a new pod or component, under the contract of the slot. Any provider can run these.
//!
//! ```text
//!  placed ── gets a task ──► deployed ── its end is counted ──► restarting ── the provider has removed it ──► placed
//! ```

use manager_messages::ToVfabric;
use rear_proto::workload::{Cause, LogLine, Status};

use crate::{
    context::Context,
    intent_state::{IntentState, replica::State},
    messages::Effect,
};

/// A worker that ends this often before its first report can't run at its provider.
const FALSE_STARTS: u32 = 3;

impl IntentState {
    /// Deploys a task in each slot that has a place, or closes the slot.
    pub(super) fn run_instances(&mut self, context: &mut Context<'_>) {
        for index in self.slots() {
            let replica = &self.replicas[index];
            let (State::Placed { place, .. }, Some(slot)) = (&replica.state, &replica.slot) else { continue };
            let node = place.node;
            match (slot.running, slot.instance) {
                (Some(_), _) => self.deploy(context, index),
                // This node has restarted before the provider had removed it.
                (None, Some(_)) => self.redeploy(context, index),
                (None, None) if slot.takes_tasks() && self.take_instance(context, index, node) => {
                    self.deploy(context, index)
                }
                (None, None) if self.is_on_hold(index) => {}
                (None, None) => self.close_slot(context, index),
            }
        }
    }

    /// Makes the next task the workload of a slot; returns whether there is one.
    fn take_instance(&mut self, context: &Context<'_>, index: usize, node: kernel::NodeId) -> bool {
        let (Some(job), Some((component, tasks))) = (&mut self.job, self.intent.job()) else { return false };
        let replica = &mut self.replicas[index];
        let Some(slot) = &mut replica.slot else { return false };
        let Some(task) = job.table.take(index, |task| job.failed_at.get(&task) == Some(&node)) else { return false };
        let attempt = job.table.attempt(task);
        (slot.running, slot.instance, slot.since) = (Some(task), Some(attempt), Some(context.now));
        replica.workload = component.task(tasks, attempt);
        job.is_unsaved = true;
        true
    }

    /// Ends a task at its first failure, which its provider would repeat: this node decides where the next attempt runs.
    pub(in crate::intent_state) fn task_backs_off(&mut self, context: &mut Context<'_>, index: usize) {
        let State::Deployed { request, run, .. } = &self.replicas[index].state else { return };
        let Status::BackingOff { reason, .. } = &run.status else { return };
        match reason.cause {
            Some(Cause::NotStarted | Cause::TooLarge | Cause::Lost) => {}
            Some(Cause::DiskLimit) if self.job.as_ref().is_some_and(super::Job::has_workers) => {
                self.end_running(context, index, reason.cause, Vec::new());
            }
            _ if run.failures >= FALSE_STARTS
                && self.replicas[index].slot.as_ref().is_some_and(|slot| !slot.has_reported) =>
            {
                self.slot_unstarted(context, index, &reason.clone());
            }
            // The worker was killed along with its task, and the provider couldn't salvage a result.
            Some(Cause::OutOfMemory) if self.job.as_ref().is_some_and(super::Job::has_workers) => {
                self.end_running(context, index, reason.cause, Vec::new());
            }
            // The report of the restarted worker shows which task is lost.
            _ if self.job.as_ref().is_some_and(super::Job::has_workers) => {}
            _ => context.emit(Effect::Vfabric(ToVfabric::GiveUp { request: *request, reason: reason.clone() })),
        }
    }

    fn count_instance(&mut self, context: &mut Context<'_>, index: usize, status: &Status, lines: Vec<LogLine>) {
        let failure = (*status != Status::Succeeded).then(|| status.cause().unwrap_or(Cause::Crashed));
        match (self.slot(index).and_then(|slot| slot.running), failure) {
            (Some(task), Some(Cause::Lost)) if self.is_stopping() => {
                self.instance_interrupted(context, index, task, lines)
            }
            (Some(task), Some(Cause::Lost | Cause::NotStarted | Cause::TooLarge)) => {
                self.lose_task(context, index, task)
            }
            _ => self.end_running(context, index, failure, lines),
        }
    }

    /// Handles the loss of a slot's place. A task that has ended there counts, although its output is lost.
    pub(in crate::intent_state) fn lose_slot(&mut self, context: &mut Context<'_>, index: usize, why: String) {
        if let State::Deployed { run, .. } = &self.replicas[index].state
            && run.status.is_final()
            && self.job.as_ref().is_some_and(|job| !job.has_workers())
        {
            self.count_instance(context, index, &run.status.clone(), Vec::new());
        }
        self.replace(context, index, why);
    }

    /// Counts the end of a task, and has its pod or component removed.
    pub(super) fn instance_finished(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        status: &Status,
        lines: Vec<LogLine>,
    ) {
        self.count_instance(context, index, status, lines);
        self.slot_started(index);
        self.job.iter_mut().for_each(|job| job.is_unsaved = true);
        if !self.is_stopping() {
            self.redeploy(context, index);
        }
    }

    /// Lets a slot go on after its workload has been removed. Without the provider's confirmation, that may still take the capacity.
    pub(in crate::intent_state) fn slot_cleared(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        is_confirmed: bool,
    ) {
        let Some(slot) = self.slot(index) else { return };
        if slot.running.is_none() && slot.instance.take().is_some() && !is_confirmed {
            self.close_slot(context, index);
        }
    }
}
