//! Opens and closes the slots of a job, and takes the tasks from lost ones.
//!
//! A closed slot is a replica without a request. A job opens slots while it has more tasks than slots, and while its searches find
//! places: twice as many each time. After a refusal, one slot queues on behalf of the others.

use kernel::{
    Span,
    planted::{self, Bug},
};
use rear_proto::{
    tasks::TaskEnd,
    workload::{Cause, LogLine, Reason, Status},
};

use super::{
    slot::{Slot, Wait},
    state::Batch,
};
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

/// A job fails when this many slots in a row could not start, and no other one runs.
const MAX_UNSTARTED: u32 = 3;

impl Batch {
    /// Gives tasks to the slots that have a place, and opens or closes others.
    pub(super) fn run_slots(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        let has_workers = self.has_workers();
        self.leave_faulty(cx, set, placer);
        if set.replicas.accounts().is_some() {
            if has_workers { self.run_workers(cx, set) } else { self.run_instances(cx, set) }
        }
        // A slot that has just closed must be free of its worker before it opens again.
        self.free_lost_slots(cx, set);
        self.open_slots(cx, set, placer);
        if set.replicas.slots().any(|index| set[index].is_running()) {
            if self.began.is_none() {
                self.began = Some(cx.now);
                self.is_unsaved = true;
            }
            set.note_running(cx);
        }
    }

    fn open_slots(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        // A slot that fetches results needs no further capacity.
        let seeks = |replica: &Replica| replica.on().is_none() && !replica.is_closed_slot() && !replica.awaits_data();
        let mut seeking: Vec<_> = set.replicas.slots().filter(|index| seeks(&set[*index])).collect();
        let open = set.replicas.slots().filter(|index| !set[*index].is_closed_slot()).count();
        // Each preempting slot has room coming, so another one may search meanwhile.
        seeking.retain(|index| !set[*index].is_preempting() || open > self.table.left() as usize);
        let is_waiting = |index: &usize| matches!(set[*index].state(), State::Waiting { .. });
        let waiting = seeking.iter().filter(|index| is_waiting(index)).count();
        let finished: usize =
            set.replicas.iter().flat_map(|replica| replica.slot()).map(|slot| slot.finished.len()).sum();
        let left = (self.table.left() as usize).saturating_sub(finished);
        // Those that wait close first, and of these the ones without a timer.
        seeking.sort_by_key(|index| (!is_waiting(index), !set[*index].is_held(), std::cmp::Reverse(*index)));
        let surplus = open.saturating_sub(left).max(waiting.saturating_sub(1));
        let allowed = if placer.queue.is_in_line() && !seeking.is_empty() || waiting > 0 {
            0
        } else {
            set.replicas.placed_slots().clamp(1, MAX_SEARCHES)
        };
        let wanted = left.saturating_sub(open).min(allowed.saturating_sub(seeking.len()));
        for index in seeking.into_iter().take(surplus) {
            set.stop_and_release(cx, index);
        }
        let closed: Vec<_> = set.replicas.slots().filter(|index| set[*index].is_closed_slot()).take(wanted).collect();
        for index in closed {
            reset_slot(set, index);
            match set.slot(index).map(|slot| std::mem::replace(&mut slot.has_searched, true)) {
                Some(false) => placer.request_capacity(cx, set, index),
                Some(true) | None => placer.start_attempt(cx, set, index),
            }
            if matches!(set[index].state(), State::Waiting { .. }) {
                break;
            }
        }
    }

    /// Takes the tasks from slots that have lost their place, unless their results may still come.
    pub(super) fn free_lost_slots(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        for index in set.replicas.slots() {
            let replica = &mut set[index];
            let deployed = if let State::Deployed { request, .. } = *replica.state() { Some(request) } else { None };
            let is_lost = replica.on().is_none() && !replica.awaits_data();
            let Some(slot) = replica.slot_mut() else { continue };
            if let Some(request) = slot.served.take_if(|served| Some(*served) != deployed) {
                slot.connection = None;
                slot.is_unreported = true;
                slot.transfer = Transfer::Advances;
                cx.emit(Effect::Job(JobOrder::Leave { request }));
            }
            slot.has_reported &= !is_lost;
            if is_lost && (!slot.is_idle() || slot.instance.is_some() || slot.is_unreported || slot.only_collects) {
                self.free_slot(cx, set, index);
                reset_slot(set, index);
            }
        }
    }

    /// Takes all tasks from a slot.
    pub(crate) fn free_slot(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let is_over = !set.is_live();
        let Some(slot) = set[index].slot_mut() else { return };
        let tasks = slot.tasks().collect::<Vec<_>>();
        let running = slot.running;
        self.is_unsaved |= self.stores_tasks();
        let may_count = self.end.is_none() && !is_over;
        for task in tasks {
            if may_count && (running == Some(task) || self.runs_once) {
                self.lose_task(cx, set, index, task);
            } else {
                self.take_back(cx, set, index, task);
            }
        }
    }

    /// Takes a task from a slot, for another one.
    pub(super) fn take_back(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, task: u32) {
        let Some(slot) = set[index].slot_mut() else { return };
        slot.remove(task, true);
        self.table.reopen(task);
        cx.changed = true;
    }

    /// Takes the tasks from a slot that it has not begun.
    pub(super) fn take_back_queue(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let queued = set.slot(index).map(|slot| slot.queue.clone());
        queued.into_iter().flatten().for_each(|task| self.take_back(cx, set, index, task));
    }

    /// Handles the loss of a task that had begun: it runs again, unless it must not.
    pub(super) fn lose_task(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, task: u32) {
        let Some(slot) = set[index].slot_mut() else { return };
        // The task can't be the cause of these.
        if self.stopping.is_some() || (slot.is_evicted || slot.is_leaving) && !self.runs_once {
            // Without a worker or a notice, the provider may not have started the task at all.
            if slot.running == Some(task) && (slot.instance.is_none() || slot.is_leaving) {
                self.count_interruption();
            }
            return self.take_back(cx, set, index, task);
        }
        slot.remove(task, true);
        cx.changed = true;
        if !planted::is(Bug::DropTasks) && (self.table.lose(task) || self.runs_once) {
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
            Status::Failed { reason } if matches!(reason.cause, Some(Cause::NotStarted | Cause::TooLarge)) => {
                self.slot_unstarted(cx, set, placer, index, reason);
            }
            _ if self.has_workers() => self.worker_finished(cx, set, placer, index, status),
            _ => self.instance_finished(cx, set, index, status, lines),
        }
    }

    /// Leaves a provider that can't start a slot. The job fails if none can.
    pub(crate) fn slot_unstarted(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
        reason: &Reason,
    ) {
        let is_reachable = |slot: &Slot| slot.has_reported || slot.wait != Some(Wait::Worker);
        let works = |replica: &Replica| replica.is_running() && replica.slot().is_some_and(is_reachable);
        let is_any_running = set.replicas.slots().any(|other| works(&set[other]));
        // A worker that comes back for its results may have begun its tasks.
        for task in set
            .slot(index)
            .filter(|slot| !slot.has_reported)
            .map(|slot| slot.tasks().collect::<Vec<_>>())
            .unwrap_or_default()
        {
            self.take_back(cx, set, index, task);
        }
        self.unstarted = if is_any_running { 0 } else { self.unstarted + 1 };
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
        // A pod may have begun without becoming ready.
        if let Some(task) = set.slot(index).filter(|slot| slot.instance.is_some()).and_then(|slot| slot.running) {
            self.lose_task(cx, set, index, task);
        }
        self.slot_unstarted(cx, set, placer, index, reason);
    }

    /// Notes that a slot has started, so that its provider can run the job.
    pub(super) fn slot_started(&mut self, set: &mut ReplicaSet, index: usize) {
        set[index].reset_backoff();
        set.slot(index).into_iter().for_each(|slot| slot.is_evicted = false);
        self.unstarted = 0;
    }
}

impl Replica {
    /// Returns the task that it runs.
    pub(super) fn running_task(&self) -> Option<RunningTask> {
        let slot = self.slot().filter(|slot| !slot.only_collects)?;
        // Also between two tasks, and while a result is on its way.
        let next = || slot.queue.front().filter(|_| slot.connection.is_some()).or(slot.finished.first()).copied();
        Some(RunningTask {
            task: slot.running.or_else(next)?,
            workload: self.workload().name.clone(),
            node: self.place()?.node,
        })
    }
}

/// Gives a slot without a place the workload of a new one.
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
