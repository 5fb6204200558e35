//! Slots whose tasks share a container: the plans for their workers, and the workers' reports.
//!
//! A worker's *plan* has two parts. Its *queue* holds a few tasks in advance, so that the worker needn't wait for a
//! round trip to this node between two tasks. Its *share* is a part of all other tasks, which the worker runs while
//! this node is unreachable. The slots that have a share are called *lanes*.

use kernel::{Key, NodeId, RequestId, Span};
use rear_proto::{
    tasks::{Attempt, Brief, Plan, Progress, ReturnAddress, Share},
    workload::{Cause, Status},
};

use super::{
    deliveries::has_contact,
    slot::{SETTLING, Slot},
    state::Batch,
};
use crate::{
    context::{Context, TimerKind},
    messages::{DELIVERY, Effect, JobOrder, SlotNews, Transfer, WorkerPlace},
    replica::{placer::Placer, set::ReplicaSet, state::State},
};

/// The amount of work that a worker has in advance. After a task that takes longer than this, the worker waits for this
/// node, which costs it only a few hundredths of the task's time.
const ADVANCE: Span = Span::secs(4);

/// The most tasks that a worker has in advance.
const MAX_QUEUE: usize = 256;

/// How long a share may name tasks that other slots have got meanwhile.
const SHARE_INTERVAL: Span = Span::secs(1);

/// How long the other workers may take to report, after one worker has reconnected or this node has started.
const REPORT_TIMEOUT: Span = Span::secs(5);

impl Batch {
    /// Returns the settings for the job's workers.
    pub(crate) fn brief(&self, me: NodeId, set: &ReplicaSet, lease: Span) -> Option<Brief> {
        let (component, _) = set.intent().job()?;
        let mut brief = component.brief(set.id(), lease)?;
        if self.uses_allocations {
            let job = Key::derive("address of a job", &[set.id().as_bytes(), &self.edition.to_be_bytes()]);
            brief.return_address = Some(ReturnAddress { node: me, job });
        }
        Some(brief)
    }

    /// Returns how many tasks a worker should have, including the running one.
    fn depth(&self) -> usize {
        if self.runs_once {
            return 1;
        }
        let Some(Span(mean)) = self.mean else { return 1 };
        let in_advance = usize::try_from(ADVANCE.0 / mean.max(1)).unwrap_or(MAX_QUEUE);
        (1 + in_advance).min(MAX_QUEUE)
    }

    /// Starts the workers, gives them tasks, and closes the slots of idle workers.
    pub(super) fn run_workers(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        close_interrupted(cx, set);
        for index in set.replicas.slots() {
            self.start_worker(cx, set, index);
        }

        // A worker that was out of contact may have run open tasks from its share. Give it a moment to report them.
        let lacks_reports = !set.replicas.slots_with(|slot| slot.is_unreported).is_empty();
        if lacks_reports && self.waits_for_reports > cx.now {
            cx.timers.set_earlier(cx.timer(TimerKind::Job), self.waits_for_reports);
        } else if !self.deliveries.are_awaited() {
            self.distribute_tasks(cx, set);
        }
        self.send_plans(cx, set);
    }

    /// Deploys the worker of a slot that has a place, and has the daemon connect to the worker once it runs.
    pub(super) fn start_worker(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let replica = &set[index];
        let Some(slot) = replica.slot() else { return };
        match replica.state() {
            State::Placed { .. } => set.deploy(cx, index),
            State::Deployed { request, place, run } if run.status == Status::Running && slot.served.is_none() => {
                let Some(brief) = self.brief(cx.me, set, cx.config.lease) else { return };
                let request = *request;
                let worker = WorkerPlace { on: place.on, workload: replica.workload().name.clone(), node: place.node };
                cx.emit(Effect::Job(JobOrder::Serve { intent: set.id(), request, worker, brief: Box::new(brief) }));
                if let Some(slot) = set.slot(index) {
                    slot.served = Some(request);
                }
            }
            _ => {}
        }
    }

    /// Gives tasks to the connected workers, and closes the slots for which there are none.
    fn distribute_tasks(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let connected = set.replicas.slots_with(|slot| slot.connection.is_some());
        let depth = self.depth();

        // Each worker gets a first task before any worker gets more.
        for &index in &connected {
            self.fill(cx, set, index, 1);
        }
        for &index in &connected {
            self.steal_work(cx, set, index);
        }
        for &index in &connected {
            self.fill(cx, set, index, depth);
        }

        for &index in &connected {
            let has_no_work = set.slot(index).is_some_and(|slot| slot.is_idle() && slot.interrupted.is_empty());
            if has_no_work && !self.stays_open_suspended(set, index) {
                set.close_slot(cx, index);
            }
        }
    }

    /// Gives a slot open tasks until it has `depth` tasks. Does nothing while the slot still has more than half that.
    fn fill(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, depth: usize) {
        let timer = cx.timer(TimerKind::Job);
        let replica = &mut set[index];
        let node = replica.place().map(|place| place.node);
        let Some(slot) = replica.slot_mut() else { return };

        // A provider at which tasks have only failed may be faulty, and would then fail a whole queue within moments.
        let may_be_faulty = node.is_some_and(|node| self.providers.has_only_failed(node));
        let depth = if may_be_faulty { depth.min(1) } else { depth };
        // A task that must not run twice keeps its slot until its result is stored.
        let is_occupied = self.runs_once && !slot.is_idle();
        if !slot.takes_tasks() || slot.load() > depth / 2 || is_occupied {
            return;
        }

        while slot.load() < depth
            && let Some(task) = self.table.take(index, |task| self.failed_at.get(&task).copied() == node)
        {
            slot.queue.push_back(task);
            slot.needs_plan = true;
            if self.runs_once {
                self.is_unsaved = true;
            }
            // The task may be in another worker's share, which must then be renewed.
            cx.timers.set_earlier(timer, cx.now + SHARE_INTERVAL);
        }
    }

    /// Gives a slot without work the second half of the longest queue of any slot.
    fn steal_work(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let wants_work = set.slot(index).is_some_and(|slot| slot.takes_tasks() && slot.load() == 0);
        if self.runs_once || !wants_work {
            return;
        }

        let slots = set.replicas.slots().filter_map(|other| set[other].slot().map(|slot| (other, slot)));
        let Some((busiest, slot)) = slots.max_by_key(|(_, slot)| spare_tasks(slot)) else { return };
        let stolen: Vec<_> = slot.queue.iter().rev().take(spare_tasks(slot).div_ceil(2)).copied().collect();
        for task in &stolen {
            self.take_back(cx, set, busiest, *task);
        }
        self.fill(cx, set, index, stolen.len());
    }

    /// Returns the share of a slot. `lanes` has the indices of all slots among which the tasks are divided.
    fn share(&self, set: &ReplicaSet, index: usize, lanes: &[usize]) -> Share {
        // Tasks in a share may run twice, and a share is useless if the contract doesn't outlast this node's absence.
        let works_alone = !self.runs_once && set.replicas.away(set.intent(), index) > Span::ZERO;
        if !works_alone {
            return Share::default();
        }
        let Some((_, lane)) = lanes.iter().zip(0..).find(|(other, _)| **other == index) else {
            return Share::default();
        };
        let count = u32::try_from(lanes.len()).unwrap_or(u32::MAX);
        self.table.share(lane, count)
    }

    /// Marks the workers whose share is out of date.
    pub(crate) fn renew_plans(&self, set: &mut ReplicaSet) {
        let lanes = lanes(set);
        for index in &lanes {
            let share = self.share(set, *index, &lanes);
            if let Some(slot) = set.slot(*index)
                && slot.share != share
            {
                slot.needs_plan = true;
            }
        }
    }

    /// Sends a new plan to each connected worker that needs one.
    pub(super) fn send_plans(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let lanes = lanes(set);
        for index in set.replicas.slots_with(|slot| slot.needs_plan) {
            let share = self.share(set, index, &lanes);
            let Some(slot) = set[index].slot_mut() else { continue };
            let Some(request) = slot.served else { continue };
            let Some(connection) = slot.connection else { continue };
            slot.needs_plan = false;
            slot.share = share.clone();

            // An empty plan makes the worker of a stopping job interrupt its task.
            let interrupts = self.is_stopping();
            let plan = if interrupts {
                Plan::default()
            } else {
                let tasks = slot.running.iter().chain(&slot.queue).map(|task| self.table.attempt(*task)).collect();
                Plan { tasks, share }
            };
            cx.emit(Effect::Job(JobOrder::Give { request, connection, plan, interrupts }));
        }
    }

    /// Handles news of a worker. A stored result counts even if its slot is gone.
    pub(crate) fn slot_news(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, request: RequestId, news: SlotNews) {
        if request <= self.last_of_former {
            return;
        }
        if request == DELIVERY {
            self.deliveries.follow(cx.now, &news);
        }
        let index = set.replicas.slots_with(|slot| slot.served == Some(request)).first().copied();

        let shows_progress = matches!(
            news,
            SlotNews::Ended(_)
                | SlotNews::Interrupted(_)
                | SlotNews::MemoryShortage(_)
                | SlotNews::Transfer(Transfer::Advances)
        );
        if shows_progress
            && let Some(index) = index
            && let Some(slot) = set.slot(index)
        {
            slot.waited = Span::ZERO;
        }

        match (news, index) {
            (SlotNews::Interrupted(attempt), Some(index)) => self.worker_interrupted(cx, set, index, attempt),
            (SlotNews::MemoryShortage(attempt), Some(index)) => self.memory_ran_out(cx, set, index, attempt),
            (SlotNews::Leaving, Some(index)) => {
                self.slot_noticed(cx, set, index);
                // Only now is it certain that the queued tasks haven't begun, so even tasks that must not run twice
                // can go to other slots.
                self.take_back_queue(cx, set, index);
                if self.runs_once {
                    self.is_unsaved = true;
                }
            }
            (SlotNews::Transfer(transfer), Some(index)) => {
                if let Some(slot) = set.slot(index) {
                    slot.transfer = transfer;
                }
            }
            (SlotNews::Ended(end), _) => {
                let node = index.and_then(|index| set[index].place()).map(|place| place.node);
                self.count_end(cx, set, end, node);
                if self.runs_once {
                    self.is_unsaved = true;
                }
            }
            (SlotNews::Connected { connection, progress }, Some(index)) => {
                self.connected(cx, set, index, connection, &progress)
            }
            (SlotNews::Progress(progress), Some(index)) => self.follow_progress(cx, set, index, &progress),
            (SlotNews::Checkpoint(task), Some(index)) => {
                let Some(slot) = set.slot(index) else { return };
                slot.unproductive_since = None;
                if slot.running == Some(task) {
                    slot.begin_work(cx, self.mean);
                    self.table.forget_losses(task);
                }
            }
            (SlotNews::Disconnected, Some(index)) => {
                self.expect_delivery(cx.now, set, index);
                if let Some(slot) = set.slot(index) {
                    slot.connection = None;
                    slot.is_unreported = true;
                }
            }
            (_, None) => {}
        }
    }

    /// Handles a new connection to a worker, and the worker's report of its tasks.
    fn connected(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        connection: u64,
        progress: &Progress,
    ) {
        let had_contact = has_contact(set);
        let Some(slot) = set.slot(index) else { return };
        let was_away = std::mem::take(&mut slot.is_unreported);
        if was_away {
            self.deliveries.note_return(slot.number);
        }
        if was_away || !had_contact {
            self.deliveries.begin_wait(cx.now);
        }
        // If a result is waiting, the running task began at an unknown time, and not at the stored one.
        if !progress.finished.is_empty() {
            slot.is_restored = false;
        }
        slot.connection = Some(connection);
        slot.needs_plan = true;
        slot.has_reported = true;

        // A worker that has restarted no longer lists the tasks that it had begun, so these are lost.
        let running = slot.running;
        let finished = slot.finished.clone();
        let may_have_begun = if self.runs_once && slot.only_collects { slot.queue.front().copied() } else { None };
        for task in running.into_iter().chain(finished).chain(may_have_begun) {
            if !lists_task(progress, task) {
                self.lose_task(cx, set, index, task);
            }
        }

        self.follow_progress(cx, set, index, progress);
        if let Some(slot) = set.slot(index) {
            slot.is_restored = false;
            // A collector runs no tasks.
            if slot.only_collects {
                self.take_back_queue(cx, set, index);
            }
        }
        self.slot_started(set, index);

        if was_away {
            self.await_reports(cx);
        }
        // The shares must be divided again among the connected workers.
        cx.timers.set_earlier(cx.timer(TimerKind::Job), cx.now + SHARE_INTERVAL);
    }

    /// Gives the workers some time to report, before other slots get the tasks that they may have run.
    pub(super) fn await_reports(&mut self, cx: &Context<'_>) {
        self.waits_for_reports = cx.now + REPORT_TIMEOUT;
    }

    /// Notes which tasks a worker has begun or finished.
    fn follow_progress(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, progress: &Progress) {
        // If the worker no longer lists its running task, the report of the task's start has crossed a plan that took
        // the task away. The task can't have ended, since its end would have arrived before this report.
        if let Some(slot) = set.slot(index)
            && let Some(task) = slot.running
            && !lists_task(progress, task)
        {
            self.take_back(cx, set, index, task);
        }

        for attempt in &progress.finished {
            self.follow_attempt(cx, set, index, *attempt, true);
        }
        if let Some(attempt) = progress.running {
            self.follow_attempt(cx, set, index, attempt, false);
        }
    }

    /// Notes that a worker has begun or finished an attempt. The worker keeps the task, unless another worker has got
    /// at least as far with it.
    fn follow_attempt(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        attempt: Attempt,
        is_finished: bool,
    ) {
        // The worker lists an interrupted attempt until the confirmation reaches it.
        if set.slot(index).is_some_and(|slot| slot.interrupted.contains(&attempt)) {
            return;
        }

        let task = attempt.task;
        let holder = self.table.slot_of(task);
        let other_holder = holder.filter(|holder| *holder != index).and_then(|holder| set[holder].slot());
        let other_keeps_task = other_holder.is_some_and(|other| {
            let both_run = other.running == Some(task) && !is_finished;
            other.connection.is_some() && (other.finished.contains(&task) || both_run)
        });
        if !self.table.is_wanted(attempt) || other_keeps_task {
            // A new plan, which lacks the task, makes the worker stop running it.
            if !is_finished && let Some(slot) = set.slot(index) {
                slot.needs_plan = true;
            }
            return;
        }

        self.table.give(task, index);
        let was_running = set.slot(index).is_some_and(|slot| slot.running == Some(task));
        if let Some(holder) = holder
            && let Some(slot) = set.slot(holder)
        {
            slot.remove(task, holder != index);
        }
        let Some(slot) = set.slot(index) else { return };
        if is_finished {
            slot.finished.insert(task);
            return;
        }

        // If the task wasn't given to this slot, the worker's latest plan may lack it.
        if holder != Some(index) {
            slot.needs_plan = true;
        }
        if let Some(previous) = slot.running.replace(task) {
            slot.finished.insert(previous);
        }
        if !was_running {
            if !slot.is_restored {
                slot.begin_work(cx, self.mean);
            }
            cx.changed = true;
        }
    }

    /// Handles the end of a worker.
    pub(super) fn worker_finished(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
        status: &Status,
    ) {
        // A worker exits if it runs out of work while this node is away. Start it again, to get its results.
        let Status::Failed { reason } = status else { return set.redeploy(cx, index) };
        if set.slot(index).is_some_and(|slot| !slot.has_reported) {
            return self.slot_unstarted(cx, set, placer, index, reason);
        }

        if matches!(reason.cause, Some(Cause::DiskLimit | Cause::OutOfMemory)) {
            self.end_running(cx, set, index, reason.cause, Vec::new());
        }
        // The provider doesn't restart a lost worker with `restart: never`, but a collector can still fetch its result.
        let can_collect = (self.runs_once || set.intent().is_shell()) && reason.cause == Some(Cause::Lost);
        if !can_collect {
            set[index].forget_results();
        }
        placer.replace(cx, set, index, reason.to_string());
    }
}

/// Returns how many tasks of a slot's queue another slot may take over.
fn spare_tasks(slot: &Slot) -> usize {
    // A worker without a running task is about to begin the first task of its queue, unless it is cut off.
    let is_about_to_begin = slot.running.is_none() && slot.connection.is_some();
    if is_about_to_begin { slot.queue.len().saturating_sub(1) } else { slot.queue.len() }
}

/// Returns the slots among which the shares are divided.
fn lanes(set: &ReplicaSet) -> Vec<usize> {
    set.replicas.slots_with(|slot| slot.takes_tasks() && slot.connection.is_some())
}

/// Returns whether a task runs at a worker, or has finished there.
fn lists_task(progress: &Progress, task: u32) -> bool {
    progress.finished.iter().chain(&progress.running).any(|attempt| attempt.task == task)
}

/// Closes the slots whose provider has stopped their worker.
fn close_interrupted(cx: &mut Context<'_>, set: &mut ReplicaSet) {
    let done = set.replicas.slots_with(|slot| {
        // Such a worker exits as soon as its results are confirmed.
        let has_left = slot.connection.is_none() || slot.waited >= SETTLING;
        !slot.interrupted.is_empty() && slot.is_idle() && has_left && !slot.waits_out_shortage()
    });
    for index in done {
        set.close_slot(cx, index);
    }
}
