//! Slots whose tasks share a container: the plans for their workers, and the reports of these.
//!
//! A worker has a few tasks in advance, so that the way to its provider costs no time, and a share of all others for the time in
//! which this node is away.

use kernel::{RequestId, Span};
use rear_proto::{
    tasks::{Plan, Progress, Share},
    workload::{Cause, Status},
};

use super::{
    slot::{SETTLING, Slot},
    state::Batch,
};
use crate::{
    context::{Context, TimerKind},
    messages::{Effect, JobOrder, SlotNews, Transfer, WorkerPlace},
    replica::{placer::Placer, set::ReplicaSet, state::State},
};

/// The work that a worker has in advance. A longer task waits for this node, which costs it a few hundredths of its time.
const ADVANCE: Span = Span::secs(4);

/// The most tasks that a worker has in advance.
const MAX_QUEUE: usize = 256;

/// How long a share may name tasks that other slots have got meanwhile.
const SHARE_INTERVAL: Span = Span::secs(1);

/// How long the other workers may take to report, after one has come back or this node has started.
const REPORT_TIMEOUT: Span = Span::secs(5);

impl Batch {
    /// Returns how many tasks a worker should have.
    fn depth(&self) -> usize {
        let mean = self.mean.filter(|_| !self.runs_once);
        mean.map_or(1, |mean| 1 + usize::try_from(ADVANCE.0 / mean.0.max(1)).unwrap_or(MAX_QUEUE)).min(MAX_QUEUE)
    }

    /// Starts the workers, gives them tasks, and closes the idle ones.
    pub(super) fn run_workers(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        close_interrupted(cx, set);
        set.replicas.slots().for_each(|index| start_worker(cx, set, index));
        let connected: Vec<_> = set.replicas.slots_with(|slot| slot.connection.is_some());
        let is_unreported = !set.replicas.slots_with(|slot| slot.is_unreported).is_empty();
        let until = Some(self.waits_for_reports).filter(|until| is_unreported && *until > cx.now);
        if let Some(until) = until {
            cx.timers.set_earlier(cx.timer(TimerKind::Job), until);
        } else {
            // Each gets a first task before any gets more.
            let depth = self.depth();
            connected.iter().for_each(|index| self.fill(cx, set, *index, 1));
            connected.iter().for_each(|index| self.relieve(cx, set, *index));
            connected.iter().for_each(|index| self.fill(cx, set, *index, depth));
            for index in &connected {
                if set.slot(*index).is_some_and(|slot| slot.is_idle() && slot.interrupted.is_empty())
                    && !self.is_on_hold(set, *index)
                {
                    set.close_slot(cx, *index);
                }
            }
        }
        self.send_plans(cx, set);
    }

    /// Gives a slot open tasks up to `depth`, once it has used up half of that.
    fn fill(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, depth: usize) {
        let timer = cx.timer(TimerKind::Job);
        let replica = &mut set[index];
        let node = replica.place().map(|place| place.node);
        let Some(slot) = replica.slot_mut() else { return };
        // A faulty provider would fail a whole queue within moments.
        let depth = if node.is_some_and(|node| self.providers.has_only_failed(node)) { depth.min(1) } else { depth };
        // A task that must not run twice keeps its slot until its result is stored.
        if !slot.takes_tasks() || slot.load() > depth / 2 || self.runs_once && !slot.is_idle() {
            return;
        }
        while slot.load() < depth
            && let Some(task) = self.table.take(index, |task| self.failed_at.get(&task).copied() == node)
        {
            slot.queue.push_back(task);
            slot.needs_plan = true;
            self.is_unsaved |= self.runs_once;
            cx.timers.set_earlier(timer, cx.now + SHARE_INTERVAL);
        }
    }

    /// Gives a slot without work half of the longest queue.
    fn relieve(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let may_move = !self.runs_once;
        if !may_move || !set.slot(index).is_some_and(|slot| slot.takes_tasks() && slot.load() == 0) {
            return;
        }
        // A worker without a running task is about to begin its first one, unless it is cut off.
        let spare = |slot: &Slot| {
            slot.queue.len().saturating_sub(usize::from(slot.running.is_none() && slot.connection.is_some()))
        };
        let others = set.replicas.slots().filter_map(|other| Some((set[other].slot()?, other)));
        let Some((slot, other)) = others.max_by_key(|(slot, _)| spare(slot)) else { return };
        let moved: Vec<_> = slot.queue.iter().rev().take(spare(slot).div_ceil(2)).copied().collect();
        moved.iter().for_each(|task| self.take_back(cx, set, other, *task));
        self.fill(cx, set, index, moved.len());
    }

    /// Returns the share of a slot, if `lanes` are the slots that have one.
    fn share(&self, set: &ReplicaSet, index: usize, lanes: &[usize]) -> Share {
        let lane = lanes.iter().zip(0..).find(|(other, _)| **other == index).map(|(_, lane)| lane);
        let works_alone = !self.runs_once && set.replicas.away(set.intent(), index) > Span::ZERO;
        let count = u32::try_from(lanes.len()).unwrap_or(u32::MAX);
        lane.filter(|_| works_alone).map(|lane| self.table.share(lane, count)).unwrap_or_default()
    }

    /// Marks the workers whose share is out of date.
    pub(crate) fn renew_plans(&self, set: &mut ReplicaSet) {
        let lanes = lanes(set);
        for index in &lanes {
            let share = self.share(set, *index, &lanes);
            set.slot(*index).into_iter().for_each(|slot| slot.needs_plan |= slot.share != share);
        }
    }

    pub(super) fn send_plans(&self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let lanes = lanes(set);
        for index in set.replicas.slots_with(|slot| slot.needs_plan) {
            let share = self.share(set, index, &lanes);
            let Some(slot) = set[index].slot_mut() else { continue };
            let (Some(request), Some(connection)) = (slot.served, slot.connection) else { continue };
            slot.needs_plan = false;
            slot.share = share.clone();
            let tasks = slot.running.iter().chain(&slot.queue).map(|task| self.table.attempt(*task)).collect();
            let interrupts = self.stopping.is_some();
            let plan = if interrupts { Plan::default() } else { Plan { tasks, share } };
            cx.emit(Effect::Job(JobOrder::Give { request, connection, plan, interrupts }));
        }
    }

    /// Handles news of a worker. A stored result counts even if its slot is gone.
    pub(crate) fn slot_news(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, request: RequestId, news: SlotNews) {
        if request <= self.last_of_former {
            return;
        }
        let index = set.replicas.slots_with(|slot| slot.served == Some(request)).first().copied();
        if matches!(
            news,
            SlotNews::Ended(_)
                | SlotNews::Interrupted(_)
                | SlotNews::MemoryShortage(_)
                | SlotNews::Transfer(Transfer::Advances)
        ) {
            index.and_then(|index| set.slot(index)).into_iter().for_each(|slot| slot.waited = Span::ZERO);
        }
        match (news, index) {
            (SlotNews::Interrupted(attempt), Some(index)) => self.worker_interrupted(cx, set, index, attempt),
            (SlotNews::MemoryShortage(attempt), Some(index)) => self.memory_ran_out(cx, set, index, attempt),
            (SlotNews::Leaving, Some(index)) => {
                self.slot_noticed(cx, set, index);
                // Only now is it certain that these haven't begun.
                self.take_back_queue(cx, set, index);
                self.is_unsaved |= self.runs_once;
            }
            (SlotNews::Transfer(transfer), Some(index)) => {
                set.slot(index).into_iter().for_each(|slot| slot.transfer = transfer);
            }
            (SlotNews::Ended(end), _) => {
                self.count_end(cx, set, end, index.and_then(|index| Some(set[index].place()?.node)));
                self.is_unsaved |= self.runs_once;
            }
            (SlotNews::Connected { connection, progress }, Some(index)) => {
                self.connected(cx, set, index, connection, &progress)
            }
            (SlotNews::Progress(progress), Some(index)) => self.follow(cx, set, index, &progress),
            (SlotNews::Checkpoint(task), Some(index)) => {
                let slot = set.slot(index).filter(|slot| slot.running == Some(task));
                if let Some(slot) = slot {
                    slot.begin_work(cx, self.mean);
                    self.table.forget_losses(task);
                }
            }
            (SlotNews::Disconnected, Some(index)) => {
                set.slot(index).into_iter().for_each(|slot| (slot.connection, slot.is_unreported) = (None, true));
            }
            (_, None) => {}
        }
    }

    fn connected(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        connection: u64,
        progress: &Progress,
    ) {
        let Some(slot) = set.slot(index) else { return };
        let was_away = std::mem::take(&mut slot.is_unreported);
        // With a result waiting, the running task has begun at an unknown time.
        slot.is_restored &= progress.finished.is_empty();
        slot.connection = Some(connection);
        slot.needs_plan = true;
        slot.has_reported = true;
        let running = slot.running;
        let finished = slot.finished.clone();
        let may_have_begun = slot.queue.front().copied().filter(|_| self.runs_once && slot.only_collects);
        // A worker that has restarted no longer has them.
        for task in running.into_iter().chain(finished).chain(may_have_begun).filter(|task| !names(progress, *task)) {
            self.lose_task(cx, set, index, task);
        }
        self.follow(cx, set, index, progress);
        set.slot(index).into_iter().for_each(|slot| slot.is_restored = false);
        if set.slot(index).is_some_and(|slot| slot.only_collects) {
            self.take_back_queue(cx, set, index);
        }
        self.slot_started(set, index);
        if was_away {
            self.await_reports(cx);
        }
        cx.timers.set_earlier(cx.timer(TimerKind::Job), cx.now + SHARE_INTERVAL);
    }

    /// Gives the workers some time to report, before other slots get the tasks that they may have run.
    pub(super) fn await_reports(&mut self, cx: &Context<'_>) {
        self.waits_for_reports = cx.now + REPORT_TIMEOUT;
    }

    /// Notes which tasks a worker has begun. It keeps them, unless another worker is further with one.
    fn follow(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, progress: &Progress) {
        // The report of its start has crossed a plan that took it away. Its end would have come before this report.
        if let Some(task) = set.slot(index).and_then(|slot| slot.running).filter(|task| !names(progress, *task)) {
            self.take_back(cx, set, index, task);
        }
        let finished = progress.finished.iter().map(|attempt| (*attempt, true));
        for (attempt, is_finished) in finished.chain(progress.running.map(|attempt| (attempt, false))) {
            // The worker lists an interrupted attempt until the confirmation reaches it.
            if set.slot(index).is_some_and(|slot| slot.interrupted.contains(&attempt)) {
                continue;
            }
            let task = attempt.task;
            let holder = self.table.holder(task);
            let other = holder.filter(|holder| *holder != index).and_then(|holder| set[holder].slot());
            let is_further = |other: &Slot| {
                let has_begun = other.running == Some(task) && !is_finished;
                other.connection.is_some() && (other.finished.contains(&task) || has_begun)
            };
            if !self.table.is_wanted(attempt) || other.is_some_and(is_further) {
                set.slot(index).into_iter().for_each(|slot| slot.needs_plan |= !is_finished);
                continue;
            }
            self.table.give(task, index);
            let was_running = set.slot(index).is_some_and(|slot| slot.running == Some(task));
            if let Some(holder) = holder {
                set.slot(holder).into_iter().for_each(|slot| slot.remove(task, holder != index));
            }
            let Some(slot) = set.slot(index) else { return };
            if is_finished {
                slot.finished.insert(task);
                continue;
            }
            // Its latest plan may lack the task.
            slot.needs_plan |= holder != Some(index);
            slot.finished.extend(slot.running.replace(task));
            if !was_running && !slot.is_restored {
                slot.begin_work(cx, self.mean);
            }
            cx.changed |= !was_running;
        }
    }

    /// Handles the end of a worker. One that had no work while this node was away starts again, with its results.
    pub(super) fn worker_finished(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
        status: &Status,
    ) {
        let Status::Failed { reason } = status else { return set.redeploy(cx, index) };
        if set.slot(index).is_some_and(|slot| !slot.has_reported) {
            return self.slot_unstarted(cx, set, placer, index, reason);
        }
        if matches!(reason.cause, Some(Cause::DiskLimit | Cause::OutOfMemory)) {
            self.end_running(cx, set, index, reason.cause, Vec::new());
        }
        // Its provider doesn't restart a worker with `restart: never`, but a collector can still fetch its result.
        if !self.runs_once || reason.cause != Some(Cause::Lost) {
            set[index].forget_results();
        }
        placer.replace(cx, set, index, reason.to_string());
    }
}

/// Deploys the worker of a slot that has a place, and has the daemon connect to one that runs.
pub(super) fn start_worker(cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
    let replica = &set[index];
    match (replica.state(), replica.slot()) {
        (State::Placed { .. }, Some(_)) => set.deploy(cx, index),
        (State::Deployed { request, place, run }, Some(slot))
            if run.status == Status::Running && slot.served.is_none() =>
        {
            let Some(brief) = set.intent().job().and_then(|(component, _)| component.brief(set.id(), cx.config.lease))
            else {
                return;
            };
            let request = *request;
            let worker = WorkerPlace { on: place.on, workload: replica.workload().name.clone(), node: place.node };
            cx.emit(Effect::Job(JobOrder::Serve { intent: set.id(), request, worker, brief }));
            set.slot(index).into_iter().for_each(|slot| slot.served = Some(request));
        }
        _ => {}
    }
}

fn lanes(set: &ReplicaSet) -> Vec<usize> {
    set.replicas.slots_with(|slot| slot.takes_tasks() && slot.connection.is_some())
}

/// Returns whether a task runs at a worker, or has finished there.
fn names(progress: &Progress, task: u32) -> bool {
    progress.finished.iter().chain(&progress.running).any(|attempt| attempt.task == task)
}

/// Closes the slots whose provider has stopped their worker. A worker exits as soon as its results are confirmed.
fn close_interrupted(cx: &mut Context<'_>, set: &mut ReplicaSet) {
    let has_left = |slot: &Slot| slot.connection.is_none() || slot.waited >= SETTLING;
    for index in set.replicas.slots_with(|slot| {
        !slot.interrupted.is_empty() && slot.is_idle() && has_left(slot) && !slot.waits_out_shortage()
    }) {
        set.close_slot(cx, index);
    }
}
