//! The job of an intent with tasks: counts the ends of the tasks, and decides when the job has succeeded or failed.
//!
//! ```text
//!  open ── a slot gets it ──► given ──┬─ its result is stored ──► succeeded
//!   ▲                                 ├─ its program fails ─────► open again, or failed after its retries
//!   └──── its slot is lost ───────────┘
//! ```
//! A *slot* is a replica that runs one task after another. Either its tasks share a container, in which a *worker*
//! runs them, or each task is a new pod or component, called an *instance*. Each run of a task is an *attempt*.
//!
//! `slots.rs` opens and closes slots. `workers.rs` and `instances.rs` give them tasks, and `rows.rs` stores the job.
//! `stopping.rs` ends a job early, and `retry.rs` resumes it. `waits.rs` and `providers.rs` deal with slots that make
//! no progress. `lifetimes.rs` and `deliveries.rs` deal with the end of a batch system's allocations.
//! `after.rs` holds a job back until earlier jobs have succeeded, and `growth.rs` gives tasks more memory.

use std::collections::BTreeMap;

use kernel::{IntentId, NodeId, RequestId, Span, Time};
use rear_proto::{
    tasks::{TaskEnd, describe},
    workload::{Cause, LogLine, Reason, Status},
};

use super::{deliveries::Deliveries, evidence::Providers, failures, growth::Growth, spending::Spending};
use crate::{
    batch::tasks::TaskTable,
    context::{Context, TimerKind},
    intent::{Image, Intent, Tasks},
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

/// How long a job with workers stays after its results have been fetched.
const RESULTS_KEPT: Span = Span::secs(7 * 86_400);

/// The most failed tasks that a view lists.
const LISTED_FAILURES: usize = 20;

/// How the earlier jobs of a job are doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum EarlierJobs {
    /// Some have yet to succeed, as this sentence explains.
    Pending(String),
    /// One of them has failed or was stopped, as this sentence explains. Only a retry of that job ends the wait.
    Blocked(String),
    /// All of these have succeeded, or have failed and were allowed to. They are in the order of their submission.
    Succeeded(Vec<IntentId>),
    /// Their results can never be had, for this reason.
    Unusable(String),
}

/// Smooths the mean duration of the tasks: the latest duration has a weight of one in this many.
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
    /// How often providers have interrupted the job's tasks.
    pub(super) interruptions: u32,
    /// The provider at which each open task has last failed. The next attempt prefers another provider.
    pub(super) failed_at: BTreeMap<u32, NodeId>,
    /// The mean duration of the latest tasks.
    pub(super) mean: Option<Span>,
    /// When the job's first slot ran.
    pub(super) began: Option<Time>,
    pub(super) providers: Providers,
    pub(super) growth: Growth,
    /// Stored in the intent's row.
    pub(crate) spending: Spending,
    /// The reason why the job ends early. Set while the job collects its last results.
    pub(super) stopping: Option<Reason>,
    /// Whether the user has stopped the job since its start, or since the last retry.
    pub(super) is_stopped_by_user: bool,
    /// What the slots are waiting for, as a sentence.
    pub(super) wait: Option<String>,
    /// How the earlier jobs are doing, while the job waits for them.
    pub(crate) earlier: Option<EarlierJobs>,
    /// The name of a later job that waits for this job's results.
    pub(crate) awaited_by: Option<String>,
    /// When and how the job has ended.
    pub(super) end: Option<(Time, Status)>,
    /// Whether the job has ended during the present event.
    pub(super) has_new_end: bool,
    /// When the user fetched all results of the ended job. Stored in the intent's row.
    pub(crate) fetched: Option<Time>,
    /// The bytes of its results and checkpoints on this node's disk, as last measured.
    pub(crate) results_size: u64,
    /// The number of slots in a row that could not start.
    pub(super) unstarted: u32,
    /// Until this time, no tasks are given out while a worker may have results that this node doesn't know of.
    pub(super) waits_for_reports: Time,
    /// Whether the job has had a slot in an allocation of a batch system.
    pub(super) uses_allocations: bool,
    pub(super) deliveries: Deliveries,
    /// Tells the job from those that the intent had before it was changed.
    pub(super) edition: u64,
    /// Whether the job has given up a slot for another intent, and has got no new slot since.
    pub(super) has_lent: bool,
    /// Whether the job's own row is out of date.
    pub(super) is_unsaved: bool,
    /// The latest request from before a change of the intent replaced the job. News of earlier requests, and of this
    /// one, concerns the previous job.
    pub(super) last_of_former: RequestId,
}

kernel::rebase!(Batch: began, fetched, spending, waits_for_reports, deliveries);

impl Batch {
    /// Returns the job of an intent that has tasks.
    pub(crate) fn of(intent: &Intent) -> Option<Self> {
        let (component, tasks) = intent.job()?;
        let runs_once = !intent.policy(&component.workload.name).may_repeat();
        let retries = if runs_once { 0 } else { component.workload.retries.unwrap_or(0) };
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
            growth: Growth::default(),
            spending: Spending::default(),
            stopping: None,
            is_stopped_by_user: false,
            wait: None,
            earlier: None,
            awaited_by: None,
            end: None,
            has_new_end: false,
            fetched: None,
            results_size: 0,
            unstarted: 0,
            waits_for_reports: Time::default(),
            uses_allocations: false,
            deliveries: Deliveries::default(),
            edition: 0,
            has_lent: false,
            is_unsaved: false,
            last_of_former: RequestId(0),
        })
    }

    pub(crate) fn update_spending(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let has_changed = if self.end.is_some() {
            // The total must be complete when the job has ended, although its contracts take another moment to end.
            self.spending.update(cx.now, std::iter::empty())
        } else {
            self.spending.update(cx.now, set.own_contracts())
        };
        if has_changed {
            cx.mark_changed();
        }
    }

    pub(super) const fn has_workers(&self) -> bool {
        self.limits.worker.is_some()
    }

    /// Returns whether the job's row records the task of each slot. A slot then has only one task at a time.
    pub(super) const fn stores_tasks(&self) -> bool {
        self.runs_once || !self.has_workers()
    }

    /// Returns the final status, if the job has reached its end or one of its limits.
    fn verdict(&self, now: Time) -> Option<Status> {
        let failed = self.table.failed();
        let count = self.table.count();
        if self.table.left() == 0 {
            if failed == 0 {
                return Some(Status::Succeeded);
            }
            return Some(self.failure_status(format!("{failed} of {count} tasks failed")));
        }

        if let Some(limit) = self.limits.deadline
            && self.is_overdue(now)
        {
            let reason = Reason::new(Cause::TimeLimit, format!("exceeded its time limit of {limit}"));
            return Some(Status::Failed { reason });
        }

        // Failures don't stop the job while they may still turn out to be the fault of a provider.
        if self.providers.is_undecided() {
            return None;
        }
        let why = self.exceeded_failure_limit()?;
        Some(self.failure_status(why))
    }

    pub(super) fn is_overdue(&self, now: Time) -> bool {
        self.began.zip(self.limits.deadline).is_some_and(|(began, limit)| now >= began + limit)
    }

    /// Describes the limit on failures that the job has exceeded, if any.
    fn exceeded_failure_limit(&self) -> Option<String> {
        let failed = self.table.failed();
        if let Some(limit) = self.limits.max_failures
            && failed > limit
        {
            return Some(format!("{failed} tasks failed, more than the job's limit of {limit}"));
        }
        if let Some(limit) = self.limits.backoff_limit
            && self.failed_attempts > limit
        {
            return Some(format!("{} attempts failed, more than the job's limit of {limit}", self.failed_attempts));
        }
        if failed >= FIRST_FAILURES && self.table.succeeded() == 0 && self.limits.max_failures.is_none() {
            return Some(format!("its first {failed} tasks all failed"));
        }
        None
    }

    /// Returns the status of a job that fails because of its tasks, with a summary of their failures.
    fn failure_status(&self, why: String) -> Status {
        if self.table.count() == 1
            && let Some((_, cause)) = self.table.failures().next()
        {
            return Status::Failed { reason: Reason::new(cause, describe(cause)) };
        }
        let reason = match failures::summary(self.table.failed_tasks()) {
            Some(summary) => Reason::new(Cause::Exited(1), format!("{why} ({summary})")),
            None => Reason::new(Cause::Exited(1), why),
        };
        Status::Failed { reason }
    }

    /// Brings the slots and the job up to date, after any event.
    pub(crate) fn tend_job(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        // A job that has got a new slot may lend a slot again.
        for slot in set.replicas.slots_mut() {
            if std::mem::take(&mut slot.is_newly_placed) {
                self.has_lent = false;
            }
        }
        self.free_lost_slots(cx, set);
        self.deliveries.watch(cx, set);
        let is_live = set.is_live();
        self.judge_providers(cx, set);

        if self.end.is_none() {
            if set.target() == TargetState::Failed {
                self.note_job_end(cx, set, cx.now, Status::Stopped);
            } else if is_live {
                self.follow_verdict(cx, set, placer);
            }
        }
        if is_live && self.is_stopping() {
            self.collect_results(cx, set, placer);
        }

        // The steps above may have closed slots.
        self.free_lost_slots(cx, set);
        self.watch_slots(cx, set);
        self.set_job_timer(cx, set);
    }

    /// Runs, stops or ends a live job, as its verdict demands.
    fn follow_verdict(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        let has_tasks_left = self.table.left() > 0;
        // `collect_results` ends a job that is stopping, unless its last task ends first.
        if has_tasks_left && self.is_stopping() {
            return;
        }
        // A task that counts as lost may yet turn out to have succeeded.
        let verdict =
            self.verdict(cx.now).filter(|status| *status == Status::Succeeded || !self.deliveries.are_awaited());
        match verdict {
            Some(Status::Failed { .. }) if self.lacks_memory(cx.now) => self.prepare_growth(cx, set, placer),
            Some(Status::Failed { reason }) if has_tasks_left => self.begin_stop(cx, set, reason),
            Some(status) => self.end_job(cx, set, placer, status),
            None if set.was_placed() && !set.intent().awaits_jobs() => self.run_slots(cx, set, placer, true),
            None => {}
        }
    }

    /// Sets the timer for the time limit of a running job, or for the expiry of fetched results.
    fn set_job_timer(&self, cx: &mut Context<'_>, set: &ReplicaSet) {
        if let Some(expiry) = self.expiry() {
            // An expired job is only deleted once the whole intent has ended. Until then, a timer in the past would
            // fire again and again.
            let can_act = expiry > cx.now || set.has_ended();
            if !set.is_deleting() && can_act {
                cx.timers.set_earlier(cx.timer(TimerKind::Job), expiry);
            }
        } else if self.end.is_none()
            && let Some(began) = self.began
            && let Some(limit) = self.limits.deadline
            && began + limit > cx.now
        {
            cx.timers.set_earlier(cx.timer(TimerKind::Job), began + limit);
        }
    }

    fn expiry(&self) -> Option<Time> {
        self.fetched.filter(|_| self.has_workers() && self.awaited_by.is_none()).map(|at| at + RESULTS_KEPT)
    }

    pub(crate) fn has_expired(&self, now: Time) -> bool {
        self.expiry().is_some_and(|expiry| now >= expiry)
    }

    /// Notes that the user has all results that this node has stored. That only counts if no others can follow.
    pub(crate) fn note_fetched(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        if self.end.is_some() && !self.has_uncollected_results(set) {
            self.fetched = Some(cx.now);
            cx.mark_changed();
        }
    }

    /// Returns whether the job has ended with results that are still at a provider.
    fn has_uncollected_results(&self, set: &ReplicaSet) -> bool {
        self.end.is_some() && set.replicas.slots().any(|index| set[index].needed_data().is_some())
    }

    /// Returns when the job has ended, if its results have yet to be fetched.
    pub(crate) fn unfetched_since(&self, set: &ReplicaSet) -> Option<Time> {
        // The pods of a Kubernetes Job only leave logs, like any other pod.
        let (job, _) = set.intent().job()?;
        let has_results = self.has_workers() || !matches!(job.workload.image, Image::Pod(_));
        let (ended, _) = self.end.as_ref()?;
        (has_results && self.fetched.is_none() && !set.is_deleting()).then_some(*ended)
    }

    /// Counts the end of an attempt at the provider `node`, unless the attempt's task has ended before.
    pub(super) fn count_end(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, end: TaskEnd, node: Option<NodeId>) {
        let task = end.attempt.task;
        let holder = self.table.slot_of(task);
        if !self.table.end(end.attempt, end.failure) {
            return;
        }
        cx.is_dirty |= self.fetched.take().is_some();

        match node {
            Some(node) if !self.table.has_ended(task) => self.failed_at.insert(task, node),
            _ => self.failed_at.remove(&task),
        };
        if end.failure.is_some() {
            self.failed_attempts = self.failed_attempts.saturating_add(1);
            // The count is only worth a write if the job has a limit on it.
            if self.limits.backoff_limit.is_some() {
                self.is_unsaved = true;
            }
        }

        // A lost attempt reveals nothing about its provider's fitness, or about how long tasks take.
        if !matches!(end.failure, Some(Cause::Lost | Cause::CutOff)) {
            if let Some(node) = node {
                self.providers.note(node, &end);
            }
            self.note_duration(end.duration);
        }

        if let Some(index) = holder
            && index < set.replicas.len()
        {
            let task_time = set.intent().task_time();
            let replica = &mut set[index];
            // If this node has given the task out twice, its holder is another slot, which may still be running it.
            let ended_elsewhere = replica.place().map(|place| place.node) != node;
            if let Some(slot) = replica.slot_mut() {
                slot.remove(task, ended_elsewhere);
                slot.check_time_left(cx.now, task_time);
            }
        }
        cx.changed = true;
    }

    /// Adds the duration of an attempt to the mean.
    fn note_duration(&mut self, Span(latest): Span) {
        let mean = match self.mean {
            Some(Span(mean)) => (mean * (SMOOTHING - 1)).saturating_add(latest) / SMOOTHING,
            None => latest,
        };
        self.mean = Some(Span(mean).min(crate::intent::MAX_TERM));
    }

    /// Counts the end of an attempt that no worker has reported, and has the daemon store it with the task's output.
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
        if status == Status::Succeeded {
            self.release_earlier_results(cx, set);
        }
        // A success that turns into a failure is no new end. After a restore, that may happen to many old jobs at once.
        self.has_new_end |= self.end.is_none();
        self.end = Some((at, status));
        self.stopping = None;
        self.earlier = None;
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
        if self.table.left() > 0 {
            // Let the providers keep the results that could not be collected, so that a retry can fetch them.
            for index in &slots {
                set.release_slot(cx, *index);
            }
        } else {
            for index in &slots {
                set.close_slot(cx, *index);
            }
            set.discard_results();
        }
        cx.is_dirty = true;

        // Every slot has the job's final status, so the first slot stands for all of them.
        if let Some(&first) = slots.first()
            && let Some(why) = set[first].failure()
            && !set.goes_on_without(first)
        {
            placer.fail(cx, set, why);
        } else {
            placer.end_services(cx, set);
            set.note_running(cx);
        }
    }

    /// Forgets the job, whose slots are already closed, because a change of the intent replaces it.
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
            let Some(slot) = replica.slot() else { continue };
            for task in slot.tasks() {
                self.table.give(task, index);
            }
        }
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.began.is_some()
    }

    pub(crate) fn ended_tasks(&self) -> Vec<(u32, Option<u32>)> {
        self.table.ended().collect()
    }

    /// Returns the failed tasks that won't run again with more memory.
    fn final_failures(&self) -> impl Iterator<Item = FailedTask> {
        self.table.failed_tasks().filter(|failed| !self.may_outgrow(failed.cause))
    }

    /// Returns the counts of the job.
    pub(crate) fn counts(&self, set: &ReplicaSet) -> TasksView {
        let running: Vec<_> = set.replicas.iter().filter_map(Replica::running_task).collect();
        let growing = self.table.failures().filter(|(_, cause)| self.may_outgrow(*cause)).count();
        let workload = set.intent().job().map(|(component, _)| &component.workload);

        // Estimate the remaining time as if the current number of slots ran the remaining tasks in rounds.
        let remaining = if running.is_empty() {
            None
        } else {
            let rounds = u64::from(self.table.left()).div_ceil(running.len() as u64);
            self.mean.map(|mean| mean.times(rounds))
        };

        TasksView {
            prices: self.spending.prices().to_vec(),
            cost: self.spending.paid().to_vec(),
            count: self.table.count(),
            is_sweep: self.limits.is_sweep(),
            succeeded: self.table.succeeded(),
            failed: self.table.failed().saturating_sub(u32::try_from(growing).unwrap_or(u32::MAX)),
            resources: workload.map(|workload| workload.resources).unwrap_or_default(),
            tasks_per_place: set.seats(),
            has_default_share: self.limits.default_cpu || self.limits.default_memory,
            interruptions: self.interruptions,
            remaining,
            running,
            failures: self.final_failures().take(LISTED_FAILURES).collect(),
            failure_summary: failures::summary(self.final_failures()),
            has_ended: self.end.is_some() || set.is_deleting(),
            is_stopped: self.has_ended_by_stop(set),
            results_size: self.results_size,
            is_unfetched: self.unfetched_since(set).is_some(),
            has_uncollected_results: self.has_uncollected_results(set),
            out: self.limits.worker.iter().flat_map(|worker| worker.out.clone()).collect(),
            input: self.limits.worker.as_ref().and_then(|worker| worker.input.clone()),
            sources: self.limits.worker.iter().flat_map(|worker| worker.sources.clone()).collect(),
            after: set.intent().earlier_jobs().to_vec(),
            is_waiting: self.end.is_none() && set.intent().awaits_jobs(),
            awaited_by: self.awaited_by.clone(),
            blocked: self.blocked(set).map(str::to_owned),
            has_imported_image: set.intent().has_imported_image(),
            has_local_folder: set.intent().has_local_folder(),
            is_shell: set.intent().is_shell(),
            images: workload.into_iter().flat_map(|workload| workload.image.references()).map(str::to_owned).collect(),
            shares_logins: workload.is_some_and(|workload| workload.image_needs.shares_logins),
            resets_folder: self.limits.worker.as_ref().is_some_and(|worker| !worker.shared_folder),
        }
    }

    /// Returns the job of a changed intent. The new job ignores late news of the previous job's slots.
    pub(crate) fn succeeding(cx: &Context<'_>, intent: &Intent) -> Option<Self> {
        Some(Self { last_of_former: cx.requests.last(), edition: cx.now.0, ..Self::of(intent)? })
    }
}
