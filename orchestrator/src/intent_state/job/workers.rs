//! Slots whose tasks share a container: the plans for their workers, and the reports of these.
//!
//! A worker has a few tasks in advance, so that the way to its provider costs no time, and a share of all others for the time in
//! which this node is away.

use kernel::{RequestId, Span};
use rear_proto::{
    tasks::{Plan, Progress, Share},
    workload::{Cause, Status},
};

use super::Job;
use crate::{
    context::{Context, TimerKind},
    intent_state::{
        IntentState,
        replica::{Replica, State},
        slot::Slot,
    },
    messages::{Effect, JobOrder, SlotNews, Transfer, WorkerPlace},
};

/// The work that a worker has in advance. A longer task waits for this node, which costs it a few hundredths of its time.
const ADVANCE: Span = Span::secs(4);
/// The most tasks that a worker has in advance.
const MAX_QUEUE: usize = 256;
/// How long a share may name tasks that other slots have got meanwhile.
const SHARE_INTERVAL: Span = Span::secs(1);
/// How long the other workers may take to report, after one has come back or this node has started.
const REPORT_TIMEOUT: Span = Span::secs(5);

impl Job {
    /// Returns how many tasks a worker should have.
    fn depth(&self) -> usize {
        let mean = self.mean.filter(|_| !self.runs_once);
        mean.map_or(1, |mean| 1 + usize::try_from(ADVANCE.0 / mean.0.max(1)).unwrap_or(MAX_QUEUE)).min(MAX_QUEUE)
    }
}

impl IntentState {
    /// Starts the workers, gives them tasks, and closes the idle ones.
    pub(super) fn run_workers(&mut self, context: &mut Context<'_>) {
        self.close_interrupted(context);
        self.slots().for_each(|index| self.start_worker(context, index));
        let connected: Vec<_> = self.slots_with(|slot| slot.connection.is_some());
        let is_unreported = !self.slots_with(|slot| slot.is_unreported).is_empty();
        let until =
            self.job.as_ref().map(|job| job.waits_for_reports).filter(|until| is_unreported && *until > context.now);
        if let Some(until) = until {
            context.timers.set_earlier(self.timer(TimerKind::Job), until);
        } else {
            // Each gets a first task before any gets more.
            let depth = self.job.as_ref().map_or(1, Job::depth);
            connected.iter().for_each(|index| self.fill(context, *index, 1));
            connected.iter().for_each(|index| self.relieve(context, *index));
            connected.iter().for_each(|index| self.fill(context, *index, depth));
            for index in &connected {
                if self.slot(*index).is_some_and(|slot| slot.is_idle() && slot.interrupted.is_empty())
                    && !self.is_on_hold(*index)
                {
                    self.close_slot(context, *index);
                }
            }
        }
        self.send_plans(context);
    }

    pub(super) fn slots_with(&self, is_meant: impl Fn(&Slot) -> bool) -> Vec<usize> {
        let is_open = |replica: &Replica| !replica.is_closed_slot() && replica.slot.as_ref().is_some_and(&is_meant);
        self.slots().filter(|index| is_open(&self.replicas[*index])).collect()
    }

    /// Deploys the worker of a slot that has a place, and has the daemon connect to one that runs.
    pub(super) fn start_worker(&mut self, context: &mut Context<'_>, index: usize) {
        let replica = &mut self.replicas[index];
        match (&replica.state, &mut replica.slot) {
            (State::Placed { .. }, Some(_)) => self.deploy(context, index),
            (State::Deployed { request, place, run }, Some(slot))
                if run.status == Status::Running && slot.served.is_none() =>
            {
                let Some(brief) =
                    self.intent.job().and_then(|(component, _)| component.brief(self.id, context.config.lease))
                else {
                    return;
                };
                slot.served = Some(*request);
                let worker = WorkerPlace { on: place.on, workload: replica.workload.name.clone(), node: place.node };
                context.emit(Effect::Job(JobOrder::Serve { intent: self.id, request: *request, worker, brief }));
            }
            _ => {}
        }
    }

    /// Gives a slot open tasks up to `depth`, once it has used up half of that.
    fn fill(&mut self, context: &mut Context<'_>, index: usize, depth: usize) {
        let (timer, replica) = (self.timer(TimerKind::Job), &mut self.replicas[index]);
        let node = replica.place().map(|place| place.node);
        let (Some(job), Some(slot)) = (&mut self.job, &mut replica.slot) else { return };
        // A faulty provider would fail a whole queue within moments.
        let depth = if node.is_some_and(|node| job.providers.has_only_failed(node)) { depth.min(1) } else { depth };
        // A task that must not run twice keeps its slot until its result is stored.
        if !slot.takes_tasks() || slot.load() > depth / 2 || job.runs_once && !slot.is_idle() {
            return;
        }
        while slot.load() < depth
            && let Some(task) = job.table.take(index, |task| job.failed_at.get(&task).copied() == node)
        {
            slot.queue.push_back(task);
            slot.needs_plan = true;
            job.is_unsaved |= job.runs_once;
            context.timers.set_earlier(timer, context.now + SHARE_INTERVAL);
        }
    }

    /// Gives a slot without work half of the longest queue.
    fn relieve(&mut self, context: &mut Context<'_>, index: usize) {
        let may_move = self.job.as_ref().is_some_and(|job| !job.runs_once);
        if !may_move || !self.slot(index).is_some_and(|slot| slot.takes_tasks() && slot.load() == 0) {
            return;
        }
        // A worker without a running task is about to begin its first one, unless it is cut off.
        let spare = |slot: &Slot| {
            slot.queue.len().saturating_sub(usize::from(slot.running.is_none() && slot.connection.is_some()))
        };
        let others = self.slots().filter_map(|other| Some((self.replicas[other].slot.as_ref()?, other)));
        let Some((slot, other)) = others.max_by_key(|(slot, _)| spare(slot)) else { return };
        let moved: Vec<_> = slot.queue.iter().rev().take(spare(slot).div_ceil(2)).copied().collect();
        moved.iter().for_each(|task| self.take_back(other, *task));
        self.fill(context, index, moved.len());
    }

    /// Returns the share of a slot, if `lanes` are the slots that have one.
    fn share(&self, index: usize, lanes: &[usize]) -> Share {
        let lane = lanes.iter().zip(0..).find(|(other, _)| **other == index).map(|(_, lane)| lane);
        let job = self.job.as_ref().filter(|job| !job.runs_once && self.away(index) > Span::ZERO);
        let count = u32::try_from(lanes.len()).unwrap_or(u32::MAX);
        job.zip(lane).map(|(job, lane)| job.table.share(lane, count)).unwrap_or_default()
    }

    fn lanes(&self) -> Vec<usize> {
        self.slots_with(|slot| slot.takes_tasks() && slot.connection.is_some())
    }

    /// Marks the workers whose share is out of date.
    pub(super) fn renew_plans(&mut self) {
        let lanes = self.lanes();
        for index in &lanes {
            let share = self.share(*index, &lanes);
            self.slot(*index).into_iter().for_each(|slot| slot.needs_plan |= slot.share != share);
        }
    }

    pub(super) fn send_plans(&mut self, context: &mut Context<'_>) {
        let lanes = self.lanes();
        for index in self.slots_with(|slot| slot.needs_plan) {
            let share = self.share(index, &lanes);
            let (Some(job), Some(slot)) = (&self.job, &mut self.replicas[index].slot) else { continue };
            let (Some(request), Some(connection)) = (slot.served, slot.connection) else { continue };
            (slot.needs_plan, slot.share) = (false, share.clone());
            let tasks = slot.running.iter().chain(&slot.queue).map(|task| job.table.attempt(*task)).collect();
            let interrupts = job.stopping.is_some();
            let plan = if interrupts { Plan::default() } else { Plan { tasks, share } };
            context.emit(Effect::Job(JobOrder::Give { request, connection, plan, interrupts }));
        }
    }

    /// Handles news of a worker. A stored result counts even if its slot is gone.
    pub(crate) fn slot_news(&mut self, context: &mut Context<'_>, request: RequestId, news: SlotNews) {
        if self.job.as_ref().is_none_or(|job| request <= job.last_of_former) {
            return;
        }
        let index = self.slots_with(|slot| slot.served == Some(request)).first().copied();
        if matches!(news, SlotNews::Ended(_) | SlotNews::Interrupted(_) | SlotNews::Transfer(Transfer::Advances)) {
            index.and_then(|index| self.slot(index)).into_iter().for_each(|slot| slot.waited = Span::ZERO);
        }
        match (news, index) {
            (SlotNews::Interrupted(attempt), Some(index)) => self.worker_interrupted(index, attempt),
            (SlotNews::Transfer(transfer), Some(index)) => {
                self.slot(index).into_iter().for_each(|slot| slot.transfer = transfer);
            }
            (SlotNews::Ended(end), _) => {
                self.count_end(end, index.and_then(|index| Some(self.replicas[index].place()?.node)));
                self.job.iter_mut().for_each(|job| job.is_unsaved |= job.runs_once);
            }
            (SlotNews::Connected { connection, progress }, Some(index)) => {
                self.connected(context, index, connection, &progress)
            }
            (SlotNews::Progress(progress), Some(index)) => self.follow(context, index, &progress),
            (SlotNews::Checkpoint(task), Some(index)) => {
                let slot = self.slot(index).filter(|slot| slot.running == Some(task));
                slot.into_iter().for_each(|slot| slot.since = Some(context.now));
            }
            (SlotNews::Disconnected, Some(index)) => {
                self.slot(index).into_iter().for_each(|slot| (slot.connection, slot.is_unreported) = (None, true));
            }
            (_, None) => {}
        }
    }

    fn connected(&mut self, context: &mut Context<'_>, index: usize, connection: u64, progress: &Progress) {
        let Some(slot) = self.slot(index) else { return };
        let was_away = std::mem::take(&mut slot.is_unreported);
        (slot.connection, slot.needs_plan, slot.has_reported) = (Some(connection), true, true);
        let (running, finished) = (slot.running, slot.finished.clone());
        // A worker that has restarted no longer has them.
        for task in running.into_iter().chain(finished).filter(|task| !names(progress, *task)) {
            self.lose_task(context, index, task);
        }
        self.follow(context, index, progress);
        if self.slot(index).is_some_and(|slot| slot.only_collects) {
            self.take_back_queue(index);
        }
        self.slot_started(index);
        if was_away {
            self.await_reports(context);
        }
        context.timers.set_earlier(self.timer(TimerKind::Job), context.now + SHARE_INTERVAL);
    }

    /// Gives the workers some time to report, before other slots get the tasks that they may have run.
    pub(in crate::intent_state) fn await_reports(&mut self, context: &Context<'_>) {
        self.job.iter_mut().for_each(|job| job.waits_for_reports = context.now + REPORT_TIMEOUT);
    }

    /// Notes which tasks a worker has begun. It keeps them, unless another worker is further with one.
    fn follow(&mut self, context: &Context<'_>, index: usize, progress: &Progress) {
        // The report of its start has crossed a plan that took it away. Its end would have come before this report.
        if let Some(task) = self.slot(index).and_then(|slot| slot.running).filter(|task| !names(progress, *task)) {
            self.take_back(index, task);
        }
        let finished = progress.finished.iter().map(|attempt| (*attempt, true));
        for (attempt, is_finished) in finished.chain(progress.running.map(|attempt| (attempt, false))) {
            // The worker lists an interrupted attempt until the confirmation reaches it.
            if self.slot(index).is_some_and(|slot| slot.interrupted.contains(&attempt)) {
                continue;
            }
            let (Some(job), task) = (&mut self.job, attempt.task) else { return };
            let holder = job.table.holder(task);
            let other = holder.filter(|holder| *holder != index).and_then(|holder| self.replicas[holder].slot.as_ref());
            let is_further = |other: &Slot| {
                let has_begun = other.running == Some(task) && !is_finished;
                other.connection.is_some() && (other.finished.contains(&task) || has_begun)
            };
            if !job.table.is_wanted(attempt) || other.is_some_and(is_further) {
                self.slot(index).into_iter().for_each(|slot| slot.needs_plan |= !is_finished);
                continue;
            }
            job.table.give(task, index);
            let was_running = self.slot(index).is_some_and(|slot| slot.running == Some(task));
            if let Some(holder) = holder {
                self.slot(holder).into_iter().for_each(|slot| slot.remove(task, holder != index));
            }
            let Some(slot) = self.slot(index) else { return };
            if is_finished {
                slot.finished.insert(task);
                continue;
            }
            // Its latest plan may lack the task.
            slot.needs_plan |= holder != Some(index);
            slot.finished.extend(slot.running.replace(task));
            slot.since = slot.since.filter(|_| was_running).or(Some(context.now));
            self.changed |= !was_running;
        }
    }

    /// Handles the end of a worker. One that had no work while this node was away starts again, with its results.
    pub(super) fn worker_finished(&mut self, context: &mut Context<'_>, index: usize, status: &Status) {
        let Status::Failed { reason } = status else { return self.redeploy(context, index) };
        if self.slot(index).is_some_and(|slot| !slot.has_reported) {
            return self.slot_unstarted(context, index, reason);
        }
        if matches!(reason.cause, Some(Cause::DiskLimit | Cause::OutOfMemory)) {
            self.end_running(context, index, reason.cause, Vec::new());
        }
        self.replicas[index].data = None;
        self.replace(context, index, reason.to_string());
    }
}

/// Returns whether a task runs at a worker, or has finished there.
fn names(progress: &Progress, task: u32) -> bool {
    progress.finished.iter().chain(&progress.running).any(|attempt| attempt.task == task)
}
