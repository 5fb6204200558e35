//! Opens and closes the slots of a job, and takes the tasks from lost slots.
//!
//! A closed slot is a replica without a request. A job opens slots while it has more tasks than slots, and while its
//! searches find places. The number of its slots doubles with each round of searches. After a refusal, one slot waits
//! in the queue on behalf of the others.

use kernel::{Span, planted::Bug};
use rear_proto::{
    tasks::TaskEnd,
    workload::{Cause, LogLine, Reason, Status},
};

use super::{slot::Wait, state::Batch};
use crate::{
    context::Context,
    messages::{Effect, JobOrder, Transfer},
    replica::{
        placer::Placer,
        set::ReplicaSet,
        state::{Replica, State},
    },
    view::RunningTask,
};

/// The most slots of a job that look for a place at once.
const MAX_SEARCHES: usize = 8;

/// A job fails when this many slots in a row could not start, and no other slot runs.
pub(super) const MAX_UNSTARTED: u32 = 3;

impl Batch {
    /// Gives tasks to the slots that have a place, and closes other slots or, if it `may_open` any, opens them.
    pub(super) fn run_slots(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        may_open: bool,
    ) {
        self.leave_faulty(cx, set, placer);
        // Slots can only be deployed once this node has the accounts at the services that the intent uses.
        if set.replicas.accounts().is_some() {
            if self.has_workers() {
                self.run_workers(cx, set);
            } else {
                self.run_instances(cx, set);
            }
        }

        // A slot that has just closed must be free of its worker before it opens again.
        self.free_lost_slots(cx, set);
        self.open_slots(cx, set, placer, may_open);

        if set.replicas.slots().any(|index| set[index].is_running()) {
            if self.began.is_none() {
                self.began = Some(cx.now);
                self.is_unsaved = true;
            }
            set.note_running(cx);
        }
    }

    /// Adjusts the number of slots that look for a place to the number of tasks that are left.
    fn open_slots(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer, may_open: bool) {
        let open = set.replicas.slots().filter(|index| !set[*index].is_closed_slot()).count();
        let unended_tasks = self.table.left() as usize;
        // Tasks whose results only wait to be fetched need no slot.
        let finished_tasks: usize = set.replicas.iter().filter_map(Replica::slot).map(|slot| slot.finished.len()).sum();
        let is_paused = self.deliveries.are_awaited() || !may_open;
        let tasks_to_run = if is_paused { 0 } else { unended_tasks.saturating_sub(finished_tasks) };

        let mut seeking: Vec<_> = set.replicas.slots().filter(|index| seeks_capacity(&set[*index])).collect();
        // Each preempting slot has room coming, so another slot may search meanwhile. Preempting slots only count if
        // there are too many slots, so that they can be closed.
        if open <= unended_tasks {
            seeking.retain(|index| !set[*index].is_preempting());
        }
        let waiting = seeking.iter().filter(|index| is_waiting(&set[**index])).count();

        // One waiting slot is enough to keep the job in the queue.
        let surplus = open.saturating_sub(tasks_to_run).max(waiting.saturating_sub(1));
        let is_queued = (placer.queue.is_in_line() && !seeking.is_empty()) || waiting > 0;
        let allowed_searches = if is_queued { 0 } else { set.replicas.placed_slots().clamp(1, MAX_SEARCHES) };
        // A place that the job already has is filled first, whoever else is waiting.
        let free_seats = set.free_seats();
        let allowed = if free_seats > 0 { free_seats } else { allowed_searches.saturating_sub(seeking.len()) };
        let wanted = tasks_to_run.saturating_sub(open).min(allowed);

        // Waiting slots close first, beginning with those that wait behind another intent and so have no retry timer.
        seeking.sort_by_key(|index| (!is_waiting(&set[*index]), !set[*index].is_held(), std::cmp::Reverse(*index)));
        for index in seeking.into_iter().take(surplus) {
            set.stop_and_release(cx, index);
        }

        let closed: Vec<_> = set.replicas.slots().filter(|index| set[*index].is_closed_slot()).take(wanted).collect();
        for index in closed {
            reset_slot(set, index);
            if let Some(slot) = set.slot(index)
                && !slot.has_searched
            {
                slot.has_searched = true;
                placer.request_capacity(cx, set, index);
            } else {
                placer.start_attempt(cx, set, index);
            }
            // If this slot has to wait, further slots would have to wait, too.
            if is_waiting(&set[index]) {
                break;
            }
        }
    }

    /// Takes the tasks from slots that have lost their place, unless their results may still come.
    pub(super) fn free_lost_slots(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        for index in set.replicas.slots() {
            let deployed = if let State::Deployed { request, .. } = *set[index].state() { Some(request) } else { None };
            if set[index].slot().is_some_and(|slot| slot.connection.is_some() && slot.served != deployed) {
                self.expect_delivery(cx.now, set, index);
            }
            let replica = &mut set[index];
            let is_lost = replica.on().is_none() && !replica.awaits_data();
            let Some(slot) = replica.slot_mut() else { continue };

            // Disconnect from a worker that is no longer the slot's deployed workload.
            if let Some(request) = slot.served
                && deployed != Some(request)
            {
                slot.served = None;
                slot.connection = None;
                slot.is_unreported = true;
                slot.transfer = Transfer::Advances;
                cx.emit(Effect::Job(JobOrder::Leave { request }));
            }

            if !is_lost {
                continue;
            }
            slot.has_reported = false;
            let has_leftovers = !slot.is_idle() || slot.instance.is_some() || slot.is_unreported || slot.only_collects;
            if has_leftovers {
                self.free_slot(cx, set, index);
                reset_slot(set, index);
            }
        }
    }

    /// Takes all tasks from a slot.
    pub(crate) fn free_slot(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let losses_count = self.end.is_none() && set.is_live();
        let Some(slot) = set[index].slot_mut() else { return };
        let tasks: Vec<_> = slot.tasks().collect();
        let running = slot.running;
        if self.stores_tasks() {
            self.is_unsaved = true;
        }

        for task in tasks {
            // A task that must not run twice may have begun without this node's knowledge.
            let may_have_begun = running == Some(task) || self.runs_once;
            if losses_count && may_have_begun {
                self.lose_task(cx, set, index, task);
            } else {
                self.take_back(cx, set, index, task);
            }
        }
    }

    /// Takes a task from a slot, so that another slot can get it. This doesn't count against the task.
    pub(super) fn take_back(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, task: u32) {
        let Some(slot) = set[index].slot_mut() else { return };
        // The worker `may_run` the task still, so it needs a new plan without it.
        slot.remove(task, true);
        self.table.reopen(task);
        cx.changed = true;
    }

    /// Takes from a slot the tasks that it has not begun.
    pub(super) fn take_back_queue(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let Some(slot) = set.slot(index) else { return };
        for task in slot.queue.clone() {
            self.take_back(cx, set, index, task);
        }
    }

    /// Handles the loss of a task that had begun. The task runs again, unless it must not run twice or has been lost
    /// too often.
    pub(super) fn lose_task(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, task: u32) {
        let Some(slot) = set[index].slot_mut() else { return };

        // The task can't be the cause of a stop or an eviction, so these don't count against it.
        let is_taken_back = slot.is_evicted || slot.is_leaving;
        if self.is_stopping() || (is_taken_back && !self.runs_once) {
            // Without a worker or a notice, the provider may not have started the task at all.
            let has_started = slot.running == Some(task) && (slot.instance.is_none() || slot.is_leaving);
            if has_started {
                self.count_interruption();
            }
            self.take_back(cx, set, index, task);
            return self.count_cut_off(cx, set, index, task);
        }

        slot.remove(task, true);
        cx.changed = true;
        if Bug::DropTasks.is_active() {
            return;
        }
        let is_lost_too_often = self.table.lose(task, 1);
        if is_lost_too_often || self.runs_once {
            let end = TaskEnd { attempt: self.table.attempt(task), failure: Some(Cause::Lost), duration: Span::ZERO };
            self.record_end(cx, set, end, None, Vec::new());
        }
    }

    /// Counts the end of the task that a slot runs, as its provider reports it.
    pub(super) fn end_running(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        failure: Option<Cause>,
        lines: Vec<LogLine>,
    ) {
        let replica = &set[index];
        let Some(slot) = replica.slot() else { return };
        let Some(task) = slot.running else { return };
        let duration = slot.since.map_or(Span::ZERO, |since| cx.now.since(since));
        let end = TaskEnd { attempt: self.table.attempt(task), failure, duration };
        self.record_end(cx, set, end, replica.place().map(|place| place.node), lines);
    }

    /// Handles the final status of the workload in a slot.
    pub(crate) fn slot_finished(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
        status: &Status,
        lines: Vec<LogLine>,
    ) {
        match status {
            Status::Failed { reason }
                if matches!(reason.cause, Some(Cause::NotStarted | Cause::TooLarge | Cause::NoRoom)) =>
            {
                self.slot_unstarted(cx, set, placer, index, reason);
            }
            _ if self.has_workers() => self.worker_finished(cx, set, placer, index, status),
            _ => self.instance_finished(cx, set, index, status, lines),
        }
    }

    /// Leaves a provider that can't start a slot. The job fails if no provider can.
    pub(crate) fn slot_unstarted(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
        reason: &Reason,
    ) {
        let is_any_running = set.replicas.slots().any(|other| has_started(&set[other]));

        // A worker that has reported before, and comes back for its results, may have begun its tasks. It keeps them.
        if let Some(slot) = set.slot(index)
            && !slot.has_reported
        {
            let tasks: Vec<_> = slot.tasks().collect();
            for task in tasks {
                self.take_back(cx, set, index, task);
            }
        }

        // A job waits for room in a library for as long as it would for capacity.
        let may_wait = reason.cause == Some(Cause::NoRoom) && !placer.queue.is_out_of_time(set, cx.now);
        // Of the slots in one place, only the last one counts.
        let failed_places = u32::from(set.neighbours(index).len() == 1);
        self.unstarted = if is_any_running || may_wait { 0 } else { self.unstarted + failed_places };
        if self.unstarted >= MAX_UNSTARTED {
            self.begin_stop(cx, set, reason.clone());
        }
        if !self.is_stopping() {
            placer.move_slot(cx, set, index, reason.to_string());
        }
    }

    /// Handles a slot that its provider has not started in time.
    pub(crate) fn slot_overdue(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
        reason: &Reason,
    ) {
        // A pod may have begun its task without becoming ready.
        if let Some(slot) = set.slot(index)
            && slot.instance.is_some()
            && let Some(task) = slot.running
        {
            self.lose_task(cx, set, index, task);
        }
        self.slot_unstarted(cx, set, placer, index, reason);
    }

    /// Notes that a slot has started, which shows that its provider can run the job.
    pub(super) fn slot_started(&mut self, set: &mut ReplicaSet, index: usize) {
        set[index].reset_backoff();
        if let Some(slot) = set.slot(index) {
            slot.is_evicted = false;
        }
        self.unstarted = 0;
    }
}

impl Replica {
    /// Returns the task to show as running in this slot.
    pub(super) fn running_task(&self) -> Option<RunningTask> {
        let slot = self.slot()?;
        if slot.only_collects {
            return None;
        }
        let place = self.place()?;

        // The slot also counts as busy between two tasks, and while a result is on its way.
        let task = match (slot.running, slot.queue.front()) {
            (Some(running), _) => running,
            (None, Some(next)) if slot.connection.is_some() => *next,
            (None, _) => *slot.finished.first()?,
        };
        Some(RunningTask { task, workload: self.workload().name.clone(), node: place.node })
    }
}

/// Returns whether a slot is open and lacks a place. A slot that returns for its results needs no further capacity.
fn seeks_capacity(replica: &Replica) -> bool {
    replica.on().is_none() && !replica.is_closed_slot() && !replica.awaits_data()
}

fn is_waiting(replica: &Replica) -> bool {
    matches!(replica.state(), State::Waiting { .. })
}

/// Returns whether a slot runs. A slot whose worker has never been reachable doesn't count.
fn has_started(replica: &Replica) -> bool {
    replica.is_running() && replica.slot().is_some_and(|slot| slot.has_reported || slot.wait != Some(Wait::Worker))
}

/// Returns a slot without a place to the state and the workload of a new slot.
pub(super) fn reset_slot(set: &mut ReplicaSet, index: usize) {
    let Some((component, _)) = set.intent().job() else { return };
    let workload = component.slot(set.id(), set[index].number());
    let replica = &mut set[index];
    let Some(slot) = replica.slot_mut() else { return };
    slot.is_retiring = false;
    slot.only_collects = false;
    slot.is_unreported = false;
    slot.forget_work();
    slot.instance = None;
    slot.has_reported = false;
    slot.is_ending = false;
    slot.is_leaving = false;
    slot.can_collect = false;
    slot.is_evicted = false;
    slot.is_suspended = false;
    slot.wait = None;
    slot.waited = Span::ZERO;
    slot.interrupted.clear();
    slot.lacks_memory = false;
    replica.reopen(workload);
}
