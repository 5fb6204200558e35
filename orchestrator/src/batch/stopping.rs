//! Tasks that are interrupted, because their job ends early or their provider takes the slot back.
//!
//! ```text
//!  running ── its user or a limit stops it ──► stopping ── each slot has delivered, or is overdue ──► ended
//! ```
//! An interruption is not the end of an attempt: its output is stored, and the task is open again.

use kernel::{Span, planted::Bug};
use manager_messages::ToVfabric;
use rear_proto::{
    tasks::{Attempt, TaskEnd},
    workload::{Cause, LogLine, Reason, Status},
};

use super::{
    slot::{SETTLING, Slot},
    state::Batch,
};
use crate::{
    context::Context,
    messages::{Effect, JobOrder, Transfer},
    replica::{placer::Placer, set::ReplicaSet, state::State},
};

/// How long a stopping job waits for a connected worker that makes no progress: enough to pack a very large result.
const CONNECTED_TIMEOUT: Span = Span::secs(600);

/// How long a stopping job waits for a slot that can't deliver its results: enough for a restart of either node.
const CONTACT_TIMEOUT: Span = Span::secs(60);

impl Slot {
    /// Returns how long a stopping job waits for this slot to make progress.
    const fn stop_timeout(&self) -> Span {
        // A slot that waits for space on this node's disk would keep its cores from others.
        let can_deliver = self.connection.is_some() && !matches!(self.transfer, Transfer::LacksSpace);
        if can_deliver { CONNECTED_TIMEOUT } else { CONTACT_TIMEOUT }
    }

    /// Returns whether the slot's worker is known to have no task and no result left.
    fn has_delivered(&self) -> bool {
        // The worker may just have begun a task of its queue, so it must have been quiet for a while.
        let has_settled = self.waited >= SETTLING && self.transfer == Transfer::Advances;
        let will_begin_nothing = self.queue.is_empty() || has_settled;
        self.connection.is_some() && self.running.is_none() && self.finished.is_empty() && will_begin_nothing
    }
}

impl Batch {
    /// Stops the job at its user's command. Its results stay.
    pub(crate) fn stop_tasks(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        if self.end.is_none() && !self.is_stopping() {
            self.is_stopped_by_user = true;
        }
        self.begin_stop(cx, set, "it was stopped by the user".into());
    }

    /// Returns whether the user's stop is the only reason for the job's end. That isn't so if the last task has ended
    /// first, or if another workload has failed.
    pub(super) fn has_ended_by_stop(&self, set: &ReplicaSet) -> bool {
        self.is_stopped_by_user
            && self.end.is_some()
            && self.table.left() > 0
            && set.replicas.iter().all(|replica| replica.is_slot() || replica.failure().is_none())
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.is_some()
    }

    /// Begins to stop a running job.
    pub(crate) fn begin_stop(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, reason: Reason) {
        if self.end.is_some() || self.stopping.is_some() {
            return;
        }
        self.stopping = Some(reason);
        self.is_unsaved = true;
        cx.changed = true;
        for slot in set.replicas.slots_mut() {
            slot.needs_plan = true;
            slot.waited = Span::ZERO;
        }
    }

    /// Interrupts the tasks of a stopping job, and closes the slots that have delivered their results. Ends the job
    /// once every slot is closed or overdue.
    pub(super) fn collect_results(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &Placer) {
        let Some(mut reason) = self.stopping.clone() else { return };
        let has_workers = self.has_workers();

        let delivered = if has_workers {
            set.replicas.slots_with(|slot| !slot.has_reported || slot.has_delivered())
        } else {
            set.replicas.slots_with(Slot::is_idle)
        };
        for index in delivered {
            set.close_slot(cx, index);
        }

        let open = set.replicas.slots_with(|_| true);
        let worth_waiting_for = set.replicas.slots_with(|slot| slot.waited < slot.stop_timeout());
        if worth_waiting_for.is_empty() {
            if !open.is_empty() {
                let remedy = "run 'tombolo job retry' to fetch those results or compute them again";
                reason = reason.reworded(|text| format!("{text}; some results could not be collected: {remedy}"));
            }
            return self.end_job(cx, set, placer, Status::Failed { reason });
        }

        // Slots can only be deployed once this node has the accounts at the services that the intent uses.
        if set.replicas.accounts().is_some() {
            for index in open {
                if has_workers {
                    self.start_worker(cx, set, index);
                } else {
                    interrupt_instance(cx, set, index);
                }
            }
        }
        self.send_plans(cx, set);
    }

    /// Stores the log of an interrupted task that ran without a worker, and reopens the task.
    pub(super) fn instance_interrupted(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        task: u32,
        lines: Vec<LogLine>,
    ) {
        let replica = &set[index];
        let Some(slot) = replica.slot() else { return };
        let duration = slot.since.map_or(Span::ZERO, |since| cx.now.since(since));
        let end = TaskEnd { attempt: self.table.attempt(task), failure: Some(Cause::Lost), duration };
        let node = replica.place().map(|place| place.node);
        cx.emit(Effect::Job(JobOrder::Record { intent: cx.intent, end, node, lines, is_interrupted: true }));
        self.take_back(cx, set, index, task);
    }

    /// Handles a provider's notice: the slot closes once it has delivered its results.
    pub(crate) fn slot_noticed(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let Some(slot) = set.slot(index).filter(|slot| !slot.is_leaving) else { return };
        slot.is_leaving = true;
        slot.needs_plan = true;

        // A worker that has never reported, and hasn't returned to earlier results, has nothing to deliver.
        if self.has_workers() && !slot.has_reported && set[index].needed_data().is_none() {
            set.close_slot(cx, index);
        } else if !self.runs_once {
            self.take_back_queue(cx, set, index);
        }
    }

    /// Counts an interruption, unless the job has stopped the task itself.
    pub(super) fn count_interruption(&mut self) {
        if !self.is_stopping() {
            self.interruptions = self.interruptions.saturating_add(1);
        }
        self.is_unsaved = true;
    }

    /// Handles the stored result of an attempt that a worker has interrupted.
    pub(super) fn worker_interrupted(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        attempt: Attempt,
    ) {
        let Some(slot) = set[index].slot_mut() else { return };
        if !self.table.is_wanted(attempt) || slot.interrupted.contains(&attempt) {
            return;
        }
        slot.interrupted.insert(attempt);
        slot.needs_plan = true;
        self.count_interruption();

        if Bug::SignalledSucceeds.is_active() {
            return self.count_end(cx, set, TaskEnd { attempt, failure: None, duration: Span::ZERO }, None);
        }
        // A task that must not run twice fails if its provider interrupts it.
        if (self.runs_once || Bug::CountInterruption.is_active()) && self.stopping.is_none() {
            let end = TaskEnd { attempt, failure: Some(Cause::Lost), duration: Span::ZERO };
            return self.count_end(cx, set, end, None);
        }

        if self.table.slot_of(attempt.task) == Some(index) {
            self.take_back(cx, set, index, attempt.task);
            self.count_cut_off(cx, set, index, attempt.task);
        }
        self.take_back_queue(cx, set, index);
    }
}

/// Ends a task that runs without a worker, in a way that makes the provider send the task's log. Closing the slot
/// would remove the log along with the task.
fn interrupt_instance(cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
    // After a restart of this node, the slot has to be deployed again first.
    set.deploy(cx, index);

    let replica = &mut set[index];
    if let State::Deployed { request, .. } = *replica.state()
        && replica.final_status().is_none()
        && let Some(slot) = replica.slot_mut()
        && !slot.is_ending
    {
        slot.is_ending = true;
        let reason = Reason::new(Cause::Lost, "its job was stopped");
        cx.emit(Effect::Vfabric(ToVfabric::GiveUp { request, reason }));
    }
}
