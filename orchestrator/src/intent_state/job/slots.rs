//! Opens and closes the slots of a job, and takes the tasks from lost ones.
//!
//! A closed slot is a replica without a request. A job opens slots while it has more tasks than slots, and while its searches find
//! places: twice as many each time. After a refusal, one slot waits in the line for all others.

use kernel::{
    NodeId, Quantity, Resources, Span,
    planted::{self, Bug},
};
use rear_proto::{
    Refusal,
    tasks::TaskEnd,
    workload::{Cause, LogLine, Reason, Status},
};

use crate::{
    context::Context,
    intent_state::{
        IntentState, TargetState,
        backoff::backoff,
        replica::{Replica, State},
        slot::{Slot, Wait},
    },
    messages::{Effect, JobOrder, Transfer},
    view::RunningTask,
};

/// The most slots of a job that look for a place at once.
const MAX_SEARCHES: usize = 8;
/// A job fails when this many slots in a row could not start, and no other one runs.
const MAX_UNSTARTED: u32 = 3;
/// The processor time and the memory with which a worker hands over its results.
const COLLECTOR: (u64, u64) = (100, 128 << 20);

impl Replica {
    /// Returns whether it is a slot that has no place, and looks for none.
    pub(crate) const fn is_closed_slot(&self) -> bool {
        self.slot.is_some() && matches!(self.state, State::Empty)
    }

    /// Returns the task that it runs.
    pub(in crate::intent_state) fn running_task(&self) -> Option<RunningTask> {
        let slot = self.slot.as_ref()?;
        // Also between two tasks, and while a result is on its way.
        let next = || slot.queue.front().filter(|_| slot.connection.is_some()).or(slot.finished.first()).copied();
        Some(RunningTask {
            task: slot.running.or_else(next)?,
            workload: self.workload.name.clone(),
            node: self.place()?.node,
        })
    }
}

impl IntentState {
    /// Returns the indexes of the slots.
    pub(in crate::intent_state) fn slots(&self) -> impl Iterator<Item = usize> + use<> {
        let first = self.replicas.iter().position(|replica| replica.slot.is_some()).unwrap_or(0);
        first..first + self.replicas[first..].iter().take_while(|replica| replica.slot.is_some()).count()
    }

    /// Returns the number of slots that have a place.
    pub(crate) fn placed_slots(&self) -> usize {
        self.slots().filter(|index| self.replicas[*index].on().is_some()).count()
    }

    pub(super) fn slot(&mut self, index: usize) -> Option<&mut Slot> {
        self.replicas.get_mut(index)?.slot.as_mut()
    }

    /// Gives tasks to the slots that have a place, and opens or closes others.
    pub(super) fn run_slots(&mut self, context: &mut Context<'_>) {
        let has_workers = self.job.as_ref().is_some_and(super::Job::has_workers);
        self.leave_faulty(context);
        if self.accounts().is_some() {
            if has_workers { self.run_workers(context) } else { self.run_instances(context) }
        }
        // A slot that has just closed must be free of its worker before it opens again.
        self.free_lost_slots(context);
        self.open_slots(context);
        if self.slots().any(|index| self.replicas[index].is_running()) {
            if let Some(job) = self.job.as_mut().filter(|job| job.began.is_none()) {
                (job.began, job.is_unsaved) = (Some(context.now), true);
            }
            self.note_running(context);
        }
    }

    fn open_slots(&mut self, context: &mut Context<'_>) {
        let Some(job) = &self.job else { return };
        // A slot that fetches results needs no further capacity.
        let seeks = |replica: &Replica| replica.on().is_none() && !replica.is_closed_slot() && !replica.awaits_data();
        let mut seeking: Vec<_> = self.slots().filter(|index| seeks(&self.replicas[*index])).collect();
        let open = self.slots().filter(|index| !self.replicas[*index].is_closed_slot()).count();
        let is_waiting = |index: &usize| matches!(self.replicas[*index].state, State::Waiting { .. });
        let waiting = seeking.iter().filter(|index| is_waiting(index)).count();
        let finished: usize =
            self.replicas.iter().flat_map(|replica| &replica.slot).map(|slot| slot.finished.len()).sum();
        let left = (job.table.left() as usize).saturating_sub(finished);
        // Those that wait close first, and of these the ones without a timer.
        seeking.sort_by_key(|index| (!is_waiting(index), !self.replicas[*index].is_held(), std::cmp::Reverse(*index)));
        let surplus = open.saturating_sub(left).max(waiting.saturating_sub(1));
        let allowed = if self.is_in_line() && !seeking.is_empty() || waiting > 0 {
            0
        } else {
            self.placed_slots().clamp(1, MAX_SEARCHES)
        };
        let wanted = left.saturating_sub(open).min(allowed.saturating_sub(seeking.len()));
        for index in seeking.into_iter().take(surplus) {
            self.stop_and_release(context, index);
        }
        let closed: Vec<_> = self.slots().filter(|index| self.replicas[*index].is_closed_slot()).take(wanted).collect();
        for index in closed {
            self.reset_slot(index);
            match self.slot(index).map(|slot| std::mem::replace(&mut slot.has_searched, true)) {
                Some(false) => self.request_capacity(context, index),
                Some(true) | None => self.start_attempt(context, index),
            }
            if matches!(self.replicas[index].state, State::Waiting { .. }) {
                break;
            }
        }
    }

    /// Gives a slot without a place the workload of a new one.
    pub(super) fn reset_slot(&mut self, index: usize) {
        let (Some((component, _)), replica) = (self.intent.job(), &mut self.replicas[index]) else { return };
        let Some(slot) = &mut replica.slot else { return };
        (slot.is_retiring, slot.only_collects, slot.is_unreported, slot.instance) = (false, false, false, None);
        (slot.has_reported, slot.is_ending, slot.is_evicted, slot.is_suspended) = (false, false, false, false);
        (slot.wait, slot.waited) = (None, Span::ZERO);
        slot.interrupted.clear();
        (replica.workload, replica.silence) = (component.slot(self.id, slot.number), None);
        // An ended job remembers where results are left.
        replica.data = replica.data.filter(|_| replica.exit.is_some());
    }

    /// Stops a slot, and releases its place.
    pub(super) fn close_slot(&mut self, context: &mut Context<'_>, index: usize) {
        self.is_dirty |= self.replicas[index].on().is_some() || self.replicas[index].data.is_some();
        // Nothing of it stays at the provider.
        self.replicas[index].data = None;
        self.release_slot(context, index);
    }

    /// Stops a slot, and releases its capacity. Its provider keeps any results.
    pub(super) fn release_slot(&mut self, context: &mut Context<'_>, index: usize) {
        self.stop_and_release(context, index);
        self.stop_replaced(context, |replaced| replaced.by == index);
    }

    /// Takes the tasks from slots that have lost their place, unless their results may still come.
    pub(super) fn free_lost_slots(&mut self, context: &mut Context<'_>) {
        for index in self.slots() {
            let replica = &mut self.replicas[index];
            let deployed = if let State::Deployed { request, .. } = replica.state { Some(request) } else { None };
            let is_lost = replica.on().is_none() && !replica.awaits_data();
            let Some(slot) = &mut replica.slot else { continue };
            if let Some(request) = slot.served.take_if(|served| Some(*served) != deployed) {
                (slot.connection, slot.is_unreported, slot.transfer) = (None, true, Transfer::Advances);
                context.emit(Effect::Job(JobOrder::Leave { request }));
            }
            slot.has_reported &= !is_lost;
            if is_lost && (!slot.is_idle() || slot.instance.is_some() || slot.is_unreported || slot.only_collects) {
                self.free_slot(context, index);
                self.reset_slot(index);
            }
        }
    }

    /// Takes all tasks from a slot.
    pub(in crate::intent_state) fn free_slot(&mut self, context: &mut Context<'_>, index: usize) {
        let is_over = self.target != TargetState::Live;
        let (Some(job), Some(slot)) = (&mut self.job, &mut self.replicas[index].slot) else { return };
        let (tasks, running) = (slot.tasks().collect::<Vec<_>>(), slot.running);
        job.is_unsaved |= job.stores_tasks();
        let may_count = job.end.is_none() && !is_over;
        for task in tasks {
            if may_count && (running == Some(task) || self.job.as_ref().is_some_and(|job| job.runs_once)) {
                self.lose_task(context, index, task);
            } else {
                self.take_back(index, task);
            }
        }
    }

    /// Takes a task from a slot, for another one.
    pub(super) fn take_back(&mut self, index: usize, task: u32) {
        let (Some(job), Some(slot)) = (&mut self.job, &mut self.replicas[index].slot) else { return };
        slot.remove(task, true);
        job.table.reopen(task);
        self.changed = true;
    }

    /// Takes the tasks from a slot that it has not begun.
    pub(super) fn take_back_queue(&mut self, index: usize) {
        let queued = self.slot(index).map(|slot| slot.queue.clone());
        queued.into_iter().flatten().for_each(|task| self.take_back(index, task));
    }

    /// Handles the loss of a task that had begun: it runs again, unless it must not.
    pub(super) fn lose_task(&mut self, context: &mut Context<'_>, index: usize, task: u32) {
        let (Some(job), Some(slot)) = (&mut self.job, &mut self.replicas[index].slot) else { return };
        // The task can't be the cause of these.
        if job.stopping.is_some() || slot.is_evicted && !job.runs_once {
            return self.take_back(index, task);
        }
        slot.remove(task, true);
        self.changed = true;
        if !planted::is(Bug::DropTasks) && (job.table.lose(task) || job.runs_once) {
            let end = TaskEnd { attempt: job.table.attempt(task), failure: Some(Cause::Lost), duration: Span::ZERO };
            self.record_end(context, end, None, Vec::new());
        }
    }

    /// Counts the end of the task that a slot runs, as its provider reports it.
    pub(super) fn end_running(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        failure: Option<Cause>,
        lines: Vec<LogLine>,
    ) {
        let replica = &self.replicas[index];
        let (Some(job), Some(slot)) = (&self.job, &replica.slot) else { return };
        let Some(task) = slot.running else { return };
        let duration = slot.since.map_or(Span::ZERO, |since| context.now.since(since));
        let end = TaskEnd { attempt: job.table.attempt(task), failure, duration };
        self.record_end(context, end, replica.place().map(|place| place.node), lines);
    }

    /// Handles the final status of the workload in a slot.
    pub(in crate::intent_state) fn slot_finished(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        status: &Status,
        lines: Vec<LogLine>,
    ) {
        match status {
            Status::Failed { reason } if matches!(reason.cause, Some(Cause::NotStarted | Cause::TooLarge)) => {
                self.slot_unstarted(context, index, reason);
            }
            _ if self.job.as_ref().is_some_and(super::Job::has_workers) => self.worker_finished(context, index, status),
            _ => self.instance_finished(context, index, status, lines),
        }
    }

    /// Leaves a provider that can't start a slot. The job fails if none can.
    pub(in crate::intent_state) fn slot_unstarted(&mut self, context: &mut Context<'_>, index: usize, reason: &Reason) {
        let is_reachable = |slot: &Slot| slot.has_reported || slot.wait != Some(Wait::Worker);
        let works = |replica: &Replica| replica.is_running() && replica.slot.as_ref().is_some_and(is_reachable);
        let is_any_running = self.slots().any(|other| works(&self.replicas[other]));
        // A worker that comes back for its results may have begun its tasks.
        for task in self
            .slot(index)
            .filter(|slot| !slot.has_reported)
            .map(|slot| slot.tasks().collect::<Vec<_>>())
            .unwrap_or_default()
        {
            self.take_back(index, task);
        }
        let Some(job) = &mut self.job else { return };
        job.unstarted = if is_any_running { 0 } else { job.unstarted + 1 };
        if job.unstarted >= MAX_UNSTARTED {
            self.begin_stop(reason.clone());
        }
        if !self.is_stopping() {
            self.move_slot(context, index, reason.to_string());
        }
    }

    /// Handles a slot that its provider has not started in time.
    pub(in crate::intent_state) fn slot_overdue(&mut self, context: &mut Context<'_>, index: usize, reason: &Reason) {
        // A pod may have begun without becoming ready.
        if let Some(task) = self.slot(index).filter(|slot| slot.instance.is_some()).and_then(|slot| slot.running) {
            self.lose_task(context, index, task);
        }
        self.slot_unstarted(context, index, reason);
    }

    /// Looks for another provider for a slot. The present one keeps any results for its usual time.
    pub(super) fn move_slot(&mut self, context: &mut Context<'_>, index: usize, why: String) {
        if let Some(request) = self.replicas[index].request() {
            self.avoid_offer(context, index, request);
        }
        self.replicas[index].data = None;
        self.replace(context, index, why);
    }

    /// Handles a refusal for a further slot, which is no reason to report; returns whether it was one.
    pub(in crate::intent_state) fn refused_further_slot(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        refusal: &Refusal,
    ) -> bool {
        if self.replicas[index].slot.is_none() || self.placed_slots() == 0 {
            return false;
        }
        self.pause_slot(context, index, refusal.retry_after.unwrap_or(Span::ZERO));
        true
    }

    /// Delays the next search of a slot, for longer each time.
    pub(super) fn pause_slot(&mut self, context: &mut Context<'_>, index: usize, requested: Span) {
        let replica = &mut self.replicas[index];
        replica.losses = replica.losses.saturating_add(1);
        let pause = backoff(context.config, replica.losses, replica.origin.0[0]);
        self.search.note_pause(context.now, pause);
        self.wait(context, index, pause.max(requested.min(context.config.longest_retry)));
    }

    /// Lets a slot ask for just enough capacity to hand over its results: others may have bought the rest.
    pub(in crate::intent_state) fn only_collect(&mut self, index: usize) {
        let replica = &mut self.replicas[index];
        let Some(slot) = &mut replica.slot else { return };
        let need = replica.workload.resources;
        let (cpu, memory) =
            (Quantity::millis(COLLECTOR.0).min(need.cpu), Quantity::bytes(COLLECTOR.1).min(need.memory));
        replica.workload.resources = Resources { cpu, memory, gpu: Quantity::ZERO, ..need };
        slot.only_collects = true;
        self.job.iter_mut().for_each(|job| job.is_unsaved = true);
    }

    // -- for other intents ------------------------------------------------------------------------------

    /// Returns the slots that run tasks: the index of each, and its provider.
    pub(crate) fn working_slots(&self) -> impl Iterator<Item = (usize, NodeId)> {
        self.slots().filter_map(|index| {
            let replica = &self.replicas[index];
            replica.slot.as_ref().filter(|slot| slot.takes_tasks() && replica.silence.is_none())?;
            Some((index, replica.place()?.node))
        })
    }

    /// Returns whether the job can lend a slot to an intent of the same priority.
    pub(crate) fn can_lend(&self) -> bool {
        self.job.as_ref().is_some_and(|job| !job.has_lent) && self.working_slots().nth(1).is_some()
    }

    /// Closes slots after their tasks, for another intent.
    pub(crate) fn retire(&mut self, slots: &[usize]) {
        for index in slots {
            let keeps_task = self.job.as_ref().is_some_and(|job| job.runs_once);
            let Some(slot) = self.slot(*index) else { continue };
            (slot.is_retiring, slot.needs_plan) = (true, true);
            if !keeps_task {
                self.take_back_queue(*index);
            }
        }
        self.job.iter_mut().for_each(|job| job.has_lent = true);
    }

    /// Lets the slots go on that were to close for another intent.
    pub(crate) fn keep_slots(&mut self) {
        self.replicas.iter_mut().filter_map(|replica| replica.slot.as_mut()).for_each(|slot| slot.is_retiring = false);
    }

    /// Returns whether a slot has yet to close for another intent, or its place is not released yet.
    pub(crate) fn is_retiring(&self) -> bool {
        let retires =
            |replica: &Replica| replica.on().is_some() && replica.slot.as_ref().is_some_and(|it| it.is_retiring);
        self.replicas.iter().any(retires) || !self.releases.is_empty()
    }

    /// Notes that a slot has got a new place.
    pub(in crate::intent_state) fn slot_placed(&mut self, index: usize) {
        if let Some(job) = self.job.as_mut().filter(|_| self.replicas[index].slot.is_some()) {
            job.has_lent = false;
        }
    }

    /// Notes that a slot has started, so that its provider can run the job.
    pub(super) fn slot_started(&mut self, index: usize) {
        self.replicas[index].losses = 0;
        self.slot(index).into_iter().for_each(|slot| slot.is_evicted = false);
        self.job.iter_mut().for_each(|job| job.unstarted = 0);
    }
}
