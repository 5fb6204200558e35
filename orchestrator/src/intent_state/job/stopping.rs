//! Interrupted tasks: those of a job that ends early, and those of a provider that leaves.
//!
//! ```text
//!  running ── its user or a limit stops it ──► stopping ── each slot has delivered, or is overdue ──► ended
//! ```
//! An interruption is not the end of an attempt: its output is stored, and the task is open again.

use kernel::Span;
use manager_messages::ToVfabric;
use rear_proto::{
    Refusal,
    tasks::{Attempt, TaskEnd},
    workload::{Cause, LogLine, Reason, Status},
};

use crate::{
    context::Context,
    intent_state::{IntentState, replica::State, slot::Slot},
    messages::{Effect, JobOrder, Transfer},
};

/// The time after which a quiet worker is assumed to have read its latest orders, which it doesn't acknowledge.
const SETTLING: Span = Span::secs(3);
/// How long a stopping job waits for a connected worker that makes no progress: enough to pack a very large result.
const CONNECTED_TIMEOUT: Span = Span::secs(600);
/// How long it waits for any other slot: enough for a restart of either node.
const CONTACT_TIMEOUT: Span = Span::secs(60);

impl Slot {
    /// Returns how long a stopping job waits for its next progress.
    pub(super) const fn stop_timeout(&self) -> Span {
        if self.connection.is_some() { CONNECTED_TIMEOUT } else { CONTACT_TIMEOUT }
    }

    /// Returns whether its worker is known to have no task and no result left.
    fn has_delivered(&self) -> bool {
        // It may just have begun a task of its queue.
        let is_quiet = self.queue.is_empty() || self.waited >= SETTLING && self.transfer == Transfer::Advances;
        self.connection.is_some() && self.running.is_none() && self.finished.is_empty() && is_quiet
    }
}

impl IntentState {
    /// Stops the job at its user's command. Its results stay.
    ///
    /// # Errors
    /// If the intent has no tasks.
    pub(crate) fn stop_tasks(&mut self) -> Result<(), Refusal> {
        self.job_mut()?;
        self.begin_stop("it was stopped by the user".into());
        Ok(())
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.stopping.is_some())
    }

    /// Begins to stop a running job.
    pub(super) fn begin_stop(&mut self, reason: Reason) {
        let Some(job) = self.job.as_mut().filter(|job| job.end.is_none() && job.stopping.is_none()) else { return };
        (job.stopping, job.is_unsaved, self.changed) = (Some(reason), true, true);
        for slot in self.replicas.iter_mut().flat_map(|replica| &mut replica.slot) {
            (slot.needs_plan, slot.waited) = (true, Span::ZERO);
        }
    }

    /// Interrupts the tasks of a stopping job, closes the slots that have delivered, and ends the job after the last one.
    pub(super) fn collect_results(&mut self, context: &mut Context<'_>) {
        let Some(job) = &self.job else { return };
        let (Some(mut reason), has_workers) = (job.stopping.clone(), job.has_workers()) else { return };
        let is_done =
            |slot: &Slot| if has_workers { !slot.has_reported || slot.has_delivered() } else { slot.is_idle() };
        self.slots_with(is_done).into_iter().for_each(|index| self.close_slot(context, index));
        let open = self.slots_with(|_| true);
        if self.slots_with(|slot| slot.waited < slot.stop_timeout()).is_empty() {
            if !open.is_empty() {
                let remedy = "'tombolo job retry' fetches them or runs their tasks again";
                reason = reason.reworded(|text| format!("{text}; some results could not be collected: {remedy}"));
            }
            return self.end_job(context, Status::Failed { reason });
        }
        if self.accounts().is_some() {
            for index in open {
                if has_workers { self.start_worker(context, index) } else { self.interrupt_instance(context, index) }
            }
        }
        self.send_plans(context);
    }

    /// Asks for the log of a task without a worker, which its provider removes along with the task.
    fn interrupt_instance(&mut self, context: &mut Context<'_>, index: usize) {
        // After a restart of this node.
        self.deploy(context, index);
        let replica = &mut self.replicas[index];
        if let (State::Deployed { request, run, .. }, Some(slot)) = (&replica.state, &mut replica.slot)
            && !run.status.is_final()
            && !std::mem::replace(&mut slot.is_ending, true)
        {
            let reason = Reason::new(Cause::Lost, "its job was stopped");
            context.emit(Effect::Vfabric(ToVfabric::GiveUp { request: *request, reason }));
        }
    }

    /// Stores the log of such a task.
    pub(super) fn instance_interrupted(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        task: u32,
        lines: Vec<LogLine>,
    ) {
        let replica = &self.replicas[index];
        let (Some(job), Some(slot)) = (&self.job, &replica.slot) else { return };
        let duration = slot.since.map_or(Span::ZERO, |since| context.now.since(since));
        let end = TaskEnd { attempt: job.table.attempt(task), failure: Some(Cause::Lost), duration };
        let node = replica.place().map(|place| place.node);
        context.emit(Effect::Job(JobOrder::Record { intent: self.id, end, node, lines, is_interrupted: true }));
        self.take_back(index, task);
    }

    /// Handles the stored result of an attempt that a worker has interrupted.
    pub(super) fn worker_interrupted(&mut self, index: usize, attempt: Attempt) {
        let (Some(job), Some(slot)) = (&mut self.job, &mut self.replicas[index].slot) else { return };
        if !job.table.is_wanted(attempt) || !slot.interrupted.insert(attempt) {
            return;
        }
        (slot.needs_plan, job.is_unsaved) = (true, job.is_unsaved || job.runs_once);
        if job.runs_once && job.stopping.is_none() {
            return self.count_end(TaskEnd { attempt, failure: Some(Cause::Lost), duration: Span::ZERO }, None);
        }
        if job.table.holder(attempt.task) == Some(index) {
            self.take_back(index, attempt.task);
        }
        self.take_back_queue(index);
    }

    /// Closes the slots whose provider has stopped their worker. A worker exits as soon as its results are confirmed.
    pub(super) fn close_interrupted(&mut self, context: &mut Context<'_>) {
        let has_left = |slot: &Slot| slot.connection.is_none() || slot.waited >= SETTLING;
        for index in self.slots_with(|slot| !slot.interrupted.is_empty() && slot.is_idle() && has_left(slot)) {
            self.close_slot(context, index);
        }
    }
}
