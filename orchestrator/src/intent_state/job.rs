//! The job of an intent with tasks: counts their ends, and decides when it has succeeded or failed.
//!
//! ```text
//!  open ── a slot gets it ──► given ──┬─ its result is stored ──► succeeded
//!   ▲                                 ├─ its program fails ─────► open again, or failed after its retries
//!   └──── its slot is lost ───────────┘
//! ```
//! `job/slots.rs` opens and closes slots. `job/workers.rs` and `job/instances.rs` give them tasks, and `job/rows.rs` stores all that.
//! `job/stopping.rs` ends a job early, and `job/retry.rs` resumes it. `job/waits.rs` and `job/providers.rs` deal with slots that get nowhere.

mod instances;
mod providers;
mod retry;
mod rows;
mod slots;
mod stopping;
mod waits;
mod workers;

use std::collections::BTreeMap;

use kernel::{NodeId, RequestId, Span, Time};
use rear_proto::{
    Code, Refusal,
    tasks::{TaskEnd, describe},
    workload::{Cause, LogLine, Reason, Status},
};

use self::providers::Providers;
pub(crate) use self::rows::task_row_of;
use super::{IntentState, TargetState, exit::ReplicaExit};
use crate::{
    context::{Context, TimerKind},
    intent::{Intent, Tasks},
    messages::{Effect, JobOrder},
    tasks::TaskTable,
    view::{FailedTask, TasksView},
};

/// A job stops if this many tasks have failed before any has succeeded: its command is probably wrong.
const FIRST_FAILURES: u32 = 10;
/// How long an ended job with workers stays, with its results.
const RESULTS_KEPT: Span = Span::secs(7 * 86_400);
/// The most failed tasks that a view lists.
const LISTED_FAILURES: usize = 20;
/// The weight of the latest duration in the mean is one in this many.
const SMOOTHING: u64 = 8;

/// The tasks of an intent, and the state of their job.
#[derive(Debug)]
pub(super) struct Job {
    limits: Tasks,
    /// Whether a task that may have begun must not run again.
    runs_once: bool,
    table: TaskTable,
    /// The attempts that have failed since the start, or since the user's retry.
    failed_attempts: u32,
    /// The provider at which each open task has failed last.
    failed_at: BTreeMap<u32, NodeId>,
    /// The mean duration of the latest tasks.
    mean: Option<Span>,
    /// When its first slot ran.
    began: Option<Time>,
    providers: Providers,
    /// The reason for its early end, while it collects its last results.
    stopping: Option<Reason>,
    /// What its slots are waiting for, as a sentence.
    wait: Option<String>,
    /// When and how it has ended.
    end: Option<(Time, Status)>,
    /// The slots in a row that could not start.
    unstarted: u32,
    /// Until then, no task is given while a worker may have results that this node doesn't know.
    waits_for_reports: Time,
    /// Whether another intent has got one of its slots, and it has opened none since.
    has_lent: bool,
    /// Whether the job's own row is out of date.
    is_unsaved: bool,
    /// The requests up to this one belong to the job before a change of the intent.
    last_of_former: RequestId,
}

kernel::rebase!(Job: began, waits_for_reports);

impl Job {
    /// Returns the job of an intent that has tasks.
    pub(super) fn of(intent: &Intent) -> Option<Self> {
        let (component, tasks) = intent.job()?;
        let runs_once = !intent.policy(&component.workload.name).may_repeat();
        let retries = component.workload.retries.filter(|_| !runs_once).unwrap_or(0);
        Some(Self {
            limits: tasks.clone(),
            runs_once,
            table: TaskTable::new(tasks.count, retries),
            failed_attempts: 0,
            failed_at: BTreeMap::new(),
            mean: None,
            began: None,
            providers: Providers::default(),
            stopping: None,
            wait: None,
            end: None,
            unstarted: 0,
            waits_for_reports: Time::default(),
            has_lent: false,
            is_unsaved: false,
            last_of_former: RequestId(0),
        })
    }

    const fn has_workers(&self) -> bool {
        self.limits.worker.is_some()
    }

    /// Returns whether a slot has one task at a time, which the job's row names.
    const fn stores_tasks(&self) -> bool {
        self.runs_once || !self.has_workers()
    }

    /// Returns the final status, if the job has reached its end or one of its limits.
    fn verdict(&self, now: Time) -> Option<Status> {
        let (table, limits) = (&self.table, &self.limits);
        let (failed, count) = (table.failed(), table.count());
        let why = if table.left() == 0 && failed == 0 {
            return Some(Status::Succeeded);
        } else if table.left() == 0 {
            format!("{failed} of {count} tasks failed")
        } else if let Some(limit) = limits.deadline.filter(|limit| self.began.is_some_and(|at| now >= at + *limit)) {
            return Some(Status::Failed {
                reason: Reason::new(Cause::TimeLimit, format!("exceeded its time limit of {limit}")),
            });
        } else if self.providers.is_undecided() {
            return None;
        } else if let Some(limit) = limits.max_failures.filter(|limit| failed > *limit) {
            format!("{failed} tasks failed, and its limit is {limit}")
        } else if let Some(limit) = limits.backoff_limit.filter(|limit| self.failed_attempts > *limit) {
            format!("{} attempts failed, and its limit is {limit}", self.failed_attempts)
        } else if failed >= FIRST_FAILURES && table.succeeded() == 0 && limits.max_failures.is_none() {
            format!("its first {failed} tasks all failed")
        } else {
            return None;
        };
        let reason = match table.failures().next() {
            Some((_, cause)) if count == 1 => Reason::new(cause, describe(cause)),
            Some((task, cause)) => Reason::new(Cause::Exited(1), format!("{why} (task {task}: {})", describe(cause))),
            None => Reason::new(Cause::Exited(1), why),
        };
        Some(Status::Failed { reason })
    }
}

impl IntentState {
    /// Brings the slots and the job up to date, after any event.
    pub(super) fn tend_job(&mut self, context: &mut Context<'_>) {
        if self.job.is_none() {
            return;
        }
        self.free_lost_slots(context);
        let is_live = self.target == TargetState::Live;
        self.judge_providers();
        let running = self.job.as_ref().filter(|job| job.end.is_none());
        let has_tasks_left = running.is_some_and(|job| job.table.left() > 0);
        match running.map(|job| job.verdict(context.now)) {
            Some(_) if self.target == TargetState::Failed => self.note_job_end(context.now, Status::Stopped),
            Some(_) if has_tasks_left && self.is_stopping() => {}
            Some(Some(Status::Failed { reason })) if is_live && has_tasks_left => self.begin_stop(reason),
            Some(Some(status)) if is_live => self.end_job(context, status),
            Some(None) if is_live && self.was_placed => self.run_slots(context),
            Some(_) | None => {}
        }
        if is_live && self.is_stopping() {
            self.collect_results(context);
        }
        self.free_lost_slots(context);
        self.watch_slots(context);
        let Some(job) = &self.job else { return };
        let due = match &job.end {
            Some((at, _)) => (job.has_workers() && !self.is_deleting()).then(|| *at + RESULTS_KEPT),
            None => job.began.zip(job.limits.deadline).map(|(began, limit)| began + limit),
        };
        if let Some(due) = due.filter(|due| *due > context.now || job.end.is_some() && self.has_ended()) {
            context.timers.set_earlier(self.timer(TimerKind::Job), due);
        }
    }

    /// Handles the timer of the job: removes one whose results have expired, and renews the shares of a running one.
    pub(crate) fn job_due(&mut self, context: &mut Context<'_>) {
        let Some(job) = &self.job else { return };
        match &job.end {
            Some((at, _)) if job.has_workers() && context.now >= *at + RESULTS_KEPT && self.has_ended() => {
                self.delete(context, false);
            }
            Some(_) => {}
            None => self.renew_plans(),
        }
    }

    /// Counts the end of an attempt, unless its task has ended before.
    fn count_end(&mut self, end: TaskEnd, node: Option<NodeId>) {
        let Some(job) = &mut self.job else { return };
        let task = end.attempt.task;
        let holder = job.table.holder(task);
        if !job.table.end(end.attempt, end.failure) {
            return;
        }
        match node.filter(|_| !job.table.has_ended(task)) {
            Some(node) => job.failed_at.insert(task, node),
            None => job.failed_at.remove(&task),
        };
        if end.failure.is_some() {
            job.failed_attempts = job.failed_attempts.saturating_add(1);
            job.is_unsaved |= job.limits.backoff_limit.is_some();
        }
        if end.failure != Some(Cause::Lost) {
            node.into_iter().for_each(|node| job.providers.note(node, &end));
            let part = |mean: Span| Span((mean.0 * (SMOOTHING - 1)).saturating_add(end.duration.0) / SMOOTHING);
            job.mean = Some(job.mean.map_or(end.duration, part).min(crate::intent::MAX_TERM));
        }
        if let Some(replica) = holder.and_then(|index| self.replicas.get_mut(index)) {
            // Another slot has the task if this node had given it twice.
            let is_other = replica.place().map(|place| place.node) != node;
            replica.slot.iter_mut().for_each(|slot| slot.remove(task, is_other));
        }
        self.changed = true;
    }

    /// Counts an end that no worker has reported, and has it stored with the output of its task.
    fn record_end(&mut self, context: &mut Context<'_>, end: TaskEnd, node: Option<NodeId>, lines: Vec<LogLine>) {
        context.emit(Effect::Job(JobOrder::Record { intent: self.id, end, node, lines, is_interrupted: false }));
        self.count_end(end, node);
    }

    fn note_job_end(&mut self, now: Time, status: Status) {
        let Some(job) = &mut self.job else { return };
        (job.end, job.stopping, job.is_unsaved) = (Some((now, status)), None, true);
        self.show_job_end();
        self.changed = true;
    }

    /// Gives the final status of the job to its slots, which then count as ended replicas.
    fn show_job_end(&mut self) {
        let status = self.job.as_ref().and_then(|job| job.end.as_ref()).map(|(_, status)| status);
        for replica in self.replicas.iter_mut().filter(|replica| replica.slot.is_some()) {
            let node = replica.place().map(|place| place.node);
            replica.exit = status.map(|status| ReplicaExit { status: status.clone(), node, lines: Vec::new() });
        }
    }

    /// Ends the job, and releases its slots.
    fn end_job(&mut self, context: &mut Context<'_>, status: Status) {
        self.note_job_end(context.now, status);
        let slots: Vec<_> = self.slots().collect();
        let has_tasks_left = self.job.as_ref().is_some_and(|job| job.table.left() > 0);
        for index in &slots {
            // A retry returns to the results that could not be collected.
            if has_tasks_left { self.release_slot(context, *index) } else { self.close_slot(context, *index) }
        }
        self.is_dirty = true;
        let failure = slots.first().and_then(|index| Some((self.replicas[*index].failure()?, *index)));
        match failure {
            Some((why, index)) if !self.goes_on_without(index) => self.fail(context, why),
            Some(_) | None => {
                self.end_services(context);
                self.note_running(context);
            }
        }
    }

    /// Forgets the job, whose slots are closed, for that of a changed intent.
    pub(super) fn replace_job(&mut self, context: &mut Context<'_>, new: Option<Job>) {
        self.note_job_end(context.now, Status::Stopped);
        self.stop_replaced(context, |replaced| replaced.is_slot);
        self.free_lost_slots(context);
        self.drop_job(context);
        self.job = new.map(|job| Job { last_of_former: context.requests.last(), ..job });
    }

    /// Tells the table where the slots are among the replicas of a changed intent.
    pub(super) fn renumber_slots(&mut self) {
        let Some(job) = &mut self.job else { return };
        for (index, replica) in self.replicas.iter().enumerate() {
            replica.slot.iter().flat_map(|slot| slot.tasks()).for_each(|task| job.table.give(task, index));
        }
    }

    fn job_mut(&mut self) -> Result<&mut Job, Refusal> {
        let (name, is_deleted) = (&self.intent.name, self.is_deleting());
        let text =
            || if is_deleted { format!("job '{name}' is deleted") } else { format!("intent '{name}' has no tasks") };
        self.job.as_mut().filter(|_| !is_deleted).ok_or_else(|| Refusal::new(Code::NotFound, text()))
    }

    /// Returns whether the job has begun, and has a slot.
    pub(super) fn has_working_job(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.began.is_some()) && self.placed_slots() > 0
    }

    pub(crate) fn ended_tasks(&self) -> Vec<(u32, Option<u32>)> {
        self.job.iter().flat_map(|job| job.table.ended()).collect()
    }

    /// Returns the counts of the job.
    pub(crate) fn tasks(&self) -> Option<TasksView> {
        let job = self.job.as_ref()?;
        let running: Vec<_> = self.replicas.iter().filter_map(super::Replica::running_task).collect();
        let failures = job.table.failures().take(LISTED_FAILURES);
        let rounds = u64::from(job.table.left()).div_ceil(running.len().max(1) as u64);
        let workload = self.intent.job().map(|(component, _)| &component.workload);
        Some(TasksView {
            count: job.table.count(),
            succeeded: job.table.succeeded(),
            failed: job.table.failed(),
            remaining: job.mean.filter(|_| !running.is_empty()).map(|mean| mean.times(rounds)),
            running,
            failures: failures
                .map(|(task, cause)| FailedTask { task, cause, is_result_lost: job.table.is_result_lost(task) })
                .collect(),
            has_ended: job.end.is_some() || self.is_deleting(),
            out: job.limits.worker.iter().flat_map(|worker| worker.out.clone()).collect(),
            input: job.limits.worker.as_ref().and_then(|worker| worker.input.clone()),
            sources: job.limits.worker.iter().flat_map(|worker| worker.sources.clone()).collect(),
            has_imported_image: self.intent.has_imported_image(),
            images: workload.into_iter().flat_map(|it| it.image.references()).map(str::to_owned).collect(),
            shares_logins: workload.is_some_and(|it| it.image_needs.shares_logins),
            resets_folder: job.limits.worker.as_ref().is_some_and(|worker| !worker.shared_folder),
        })
    }
}
