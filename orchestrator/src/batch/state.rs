//! The job of an intent with tasks: counts their ends, and decides when it has succeeded or failed.
//!
//! ```text
//!  open ── a slot gets it ──► given ──┬─ its result is stored ──► succeeded
//!   ▲                                 ├─ its program fails ─────► open again, or failed after its retries
//!   └──── its slot is lost ───────────┘
//! ```
//! `slots.rs` opens and closes slots. `workers.rs` and `instances.rs` give them tasks, and `rows.rs` stores all that.
//! `stopping.rs` ends a job early, and `retry.rs` resumes it. `waits.rs` and `providers.rs` deal with slots that get nowhere.

use std::collections::BTreeMap;

use kernel::{NodeId, RequestId, Span, Time};
use rear_proto::{
    tasks::{TaskEnd, describe},
    workload::{Cause, LogLine, Reason, Status},
};

use super::{evidence::Providers, spending::Spending};
use crate::{
    batch::tasks::TaskTable,
    context::{Context, TimerKind},
    intent::{Intent, Tasks},
    messages::{Effect, JobOrder},
    replica::{
        placer::Placer,
        set::{ReplicaSet, TargetState},
        state::Replica,
    },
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
pub(crate) struct Batch {
    pub(super) limits: Tasks,
    /// Whether a task that may have begun must not run again.
    pub(super) runs_once: bool,
    pub(super) table: TaskTable,
    /// The attempts that have failed since the start, or since the user's retry.
    pub(super) failed_attempts: u32,
    /// How often providers have interrupted its tasks.
    pub(super) interruptions: u32,
    /// The provider at which each open task has failed last.
    pub(super) failed_at: BTreeMap<u32, NodeId>,
    /// The mean duration of the latest tasks.
    pub(super) mean: Option<Span>,
    /// When its first slot ran.
    pub(super) began: Option<Time>,
    pub(super) providers: Providers,
    /// Stored in the intent's row.
    pub(crate) spending: Spending,
    /// The reason for its early end, while it collects its last results.
    pub(super) stopping: Option<Reason>,
    /// Whether its user has stopped it since its start, or since the last retry.
    pub(super) is_stopped_by_user: bool,
    /// What its slots are waiting for, as a sentence.
    pub(super) wait: Option<String>,
    /// When and how it has ended.
    pub(super) end: Option<(Time, Status)>,
    /// The slots in a row that could not start.
    pub(super) unstarted: u32,
    /// Until then, no task is given while a worker may have results that this node doesn't know.
    pub(super) waits_for_reports: Time,
    /// Whether another intent has got one of its slots, and it has opened none since.
    pub(super) has_lent: bool,
    /// Whether the job's own row is out of date.
    pub(super) is_unsaved: bool,
    /// The requests up to this one belong to the job before a change of the intent.
    pub(super) last_of_former: RequestId,
}

kernel::rebase!(Batch: began, spending, waits_for_reports);

impl Batch {
    /// Returns the job of an intent that has tasks.
    pub(crate) fn of(intent: &Intent) -> Option<Self> {
        let (component, tasks) = intent.job()?;
        let runs_once = !intent.policy(&component.workload.name).may_repeat();
        let retries = component.workload.retries.filter(|_| !runs_once).unwrap_or(0);
        Some(Self {
            limits: tasks.clone(),
            runs_once,
            table: TaskTable::new(tasks.count, retries),
            failed_attempts: 0,
            interruptions: 0,
            failed_at: BTreeMap::new(),
            mean: None,
            began: None,
            providers: Providers::default(),
            spending: Spending::default(),
            stopping: None,
            is_stopped_by_user: false,
            wait: None,
            end: None,
            unstarted: 0,
            waits_for_reports: Time::default(),
            has_lent: false,
            is_unsaved: false,
            last_of_former: RequestId(0),
        })
    }

    pub(crate) fn update_spending(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        // The total must be complete when the job has ended, although its contracts take another moment to end.
        let contracts = set.own_contracts().filter(|_| self.end.is_none());
        if self.spending.update(cx.now, contracts) {
            cx.mark_changed();
        }
    }

    pub(super) const fn has_workers(&self) -> bool {
        self.limits.worker.is_some()
    }

    /// Returns whether a slot has one task at a time, which the job's row names.
    pub(super) const fn stores_tasks(&self) -> bool {
        self.runs_once || !self.has_workers()
    }

    /// Returns the final status, if the job has reached its end or one of its limits.
    fn verdict(&self, now: Time) -> Option<Status> {
        let table = &self.table;
        let limits = &self.limits;
        let failed = table.failed();
        let count = table.count();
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
            format!("{failed} tasks failed, more than the job's limit of {limit}")
        } else if let Some(limit) = limits.backoff_limit.filter(|limit| self.failed_attempts > *limit) {
            format!("{} attempts failed, more than the job's limit of {limit}", self.failed_attempts)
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

    /// Brings the slots and the job up to date, after any event.
    pub(crate) fn tend_job(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        for slot in set.replicas.slots_mut() {
            self.has_lent &= !std::mem::take(&mut slot.is_newly_placed);
        }
        self.free_lost_slots(cx, set);
        let is_live = set.is_live();
        self.judge_providers(cx, set);

        let has_tasks_left = self.table.left() > 0;
        match self.end.is_none().then(|| self.verdict(cx.now)) {
            Some(_) if set.target() == TargetState::Failed => self.note_job_end(cx, set, cx.now, Status::Stopped),
            Some(_) if has_tasks_left && self.is_stopping() => {}
            Some(Some(Status::Failed { reason })) if is_live && has_tasks_left => self.begin_stop(cx, set, reason),
            Some(Some(status)) if is_live => self.end_job(cx, set, placer, status),
            Some(None) if is_live && set.was_placed() => self.run_slots(cx, set, placer),
            Some(_) | None => {}
        }
        if is_live && self.is_stopping() {
            self.collect_results(cx, set, placer);
        }
        self.free_lost_slots(cx, set);
        self.watch_slots(cx, set);
        let due = match &self.end {
            Some((at, _)) => (self.has_workers() && !set.is_deleting()).then(|| *at + RESULTS_KEPT),
            None => self.began.zip(self.limits.deadline).map(|(began, limit)| began + limit),
        };
        if let Some(due) = due.filter(|due| *due > cx.now || self.end.is_some() && set.has_ended()) {
            cx.timers.set_earlier(cx.timer(TimerKind::Job), due);
        }
    }

    pub(crate) fn has_expired(&self, now: Time) -> bool {
        self.has_workers() && self.end.as_ref().is_some_and(|(at, _)| now >= *at + RESULTS_KEPT)
    }

    /// Counts the end of an attempt, unless its task has ended before.
    pub(super) fn count_end(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, end: TaskEnd, node: Option<NodeId>) {
        let task = end.attempt.task;
        let holder = self.table.holder(task);
        if !self.table.end(end.attempt, end.failure) {
            return;
        }
        match node.filter(|_| !self.table.has_ended(task)) {
            Some(node) => self.failed_at.insert(task, node),
            None => self.failed_at.remove(&task),
        };
        if end.failure.is_some() {
            self.failed_attempts = self.failed_attempts.saturating_add(1);
            self.is_unsaved |= self.limits.backoff_limit.is_some();
        }
        if end.failure != Some(Cause::Lost) {
            node.into_iter().for_each(|node| self.providers.note(node, &end));
            let part = |mean: Span| Span((mean.0 * (SMOOTHING - 1)).saturating_add(end.duration.0) / SMOOTHING);
            self.mean = Some(self.mean.map_or(end.duration, part).min(crate::intent::MAX_TERM));
        }
        if let Some(index) = holder.filter(|index| *index < set.replicas.len()) {
            let replica = &mut set[index];
            // Another slot has the task if this node had given it twice.
            let is_other = replica.place().map(|place| place.node) != node;
            replica.slot_mut().into_iter().for_each(|slot| slot.remove(task, is_other));
        }
        cx.changed = true;
    }

    /// Counts an end that no worker has reported, and has it stored with the output of its task.
    pub(super) fn record_end(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        end: TaskEnd,
        node: Option<NodeId>,
        lines: Vec<LogLine>,
    ) {
        cx.emit(Effect::Job(JobOrder::Record { intent: cx.intent, end, node, lines, is_interrupted: false }));
        self.count_end(cx, set, end, node);
    }

    pub(super) fn note_job_end(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, at: Time, status: Status) {
        self.end = Some((at, status));
        self.stopping = None;
        self.is_unsaved = true;
        self.show_job_end(set);
        cx.changed = true;
    }

    /// Gives the final status of the job to its slots, which then count as ended replicas.
    pub(super) fn show_job_end(&self, set: &mut ReplicaSet) {
        for index in set.replicas.slots() {
            set[index].follow_job(self.end.as_ref().map(|(_, status)| status.clone()));
        }
    }

    /// Ends the job, and releases its slots.
    pub(super) fn end_job(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &Placer, status: Status) {
        self.note_job_end(cx, set, cx.now, status);
        let slots: Vec<_> = set.replicas.slots().collect();
        let has_tasks_left = self.table.left() > 0;
        for index in &slots {
            // A retry returns to the results that could not be collected.
            if has_tasks_left { set.release_slot(cx, *index) } else { set.close_slot(cx, *index) }
        }
        if !has_tasks_left {
            set.discard_results();
        }
        cx.is_dirty = true;
        let failure = slots.first().and_then(|index| Some((set[*index].failure()?, *index)));
        match failure {
            Some((why, index)) if !set.goes_on_without(index) => placer.fail(cx, set, why),
            Some(_) | None => {
                placer.end_services(cx, set);
                set.note_running(cx);
            }
        }
    }

    /// Forgets the job, whose slots are closed, for that of a changed intent.
    pub(crate) fn discard(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        self.note_job_end(cx, set, cx.now, Status::Stopped);
        set.stop_old_copies(cx, |replaced| replaced.is_slot);
        self.free_lost_slots(cx, set);
        set.discard_results();
        self.drop_job(cx);
    }

    /// Tells the table where the slots are among the replicas of a changed intent.
    pub(crate) fn renumber_slots(&mut self, set: &ReplicaSet) {
        for (index, replica) in set.replicas.iter().enumerate() {
            replica.slot().into_iter().flat_map(|slot| slot.tasks()).for_each(|task| self.table.give(task, index));
        }
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.began.is_some()
    }

    pub(crate) fn ended_tasks(&self) -> Vec<(u32, Option<u32>)> {
        self.table.ended().collect()
    }

    /// Returns the counts of the job.
    pub(crate) fn counts(&self, set: &ReplicaSet) -> TasksView {
        let running: Vec<_> = set.replicas.iter().filter_map(Replica::running_task).collect();
        let failures = self.table.failures().take(LISTED_FAILURES);
        let rounds = u64::from(self.table.left()).div_ceil(running.len().max(1) as u64);
        let workload = set.intent().job().map(|(component, _)| &component.workload);
        TasksView {
            prices: self.spending.prices().to_vec(),
            cost: self.spending.paid().to_vec(),
            count: self.table.count(),
            succeeded: self.table.succeeded(),
            failed: self.table.failed(),
            interruptions: self.interruptions,
            remaining: self.mean.filter(|_| !running.is_empty()).map(|mean| mean.times(rounds)),
            running,
            failures: failures
                .map(|(task, cause)| FailedTask { task, cause, is_result_lost: self.table.is_result_lost(task) })
                .collect(),
            has_ended: self.end.is_some() || set.is_deleting(),
            is_stopped: self.has_ended_by_stop(set),
            out: self.limits.worker.iter().flat_map(|worker| worker.out.clone()).collect(),
            input: self.limits.worker.as_ref().and_then(|worker| worker.input.clone()),
            sources: self.limits.worker.iter().flat_map(|worker| worker.sources.clone()).collect(),
            has_imported_image: set.intent().has_imported_image(),
            images: workload.into_iter().flat_map(|it| it.image.references()).map(str::to_owned).collect(),
            shares_logins: workload.is_some_and(|it| it.image_needs.shares_logins),
            resets_folder: self.limits.worker.as_ref().is_some_and(|worker| !worker.shared_folder),
        }
    }

    /// Returns the job of a changed intent, which ignores late news of the previous one.
    pub(crate) fn succeeding(cx: &Context<'_>, intent: &Intent) -> Option<Self> {
        Some(Self { last_of_former: cx.requests.last(), ..Self::of(intent)? })
    }
}
