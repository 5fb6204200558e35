//! The rules of a worker, as in `runtime/worker`: which task is next, and which results it keeps and reports.

use std::collections::{BTreeSet, VecDeque};

use kernel::{IntentId, Span, Time};
use rear_proto::{
    tasks::{Attempt, Plan, Progress, Share, TaskEnd},
    workload::Cause,
};

/// The lease before the borrower has named its own.
const DEFAULT_LEASE: Span = Span::secs(60);
/// How long a new worker that is held waits for its borrower to fetch the results in its volume.
const FETCH_WAIT: Span = Span::secs(10);
/// The most results that a worker reports before its borrower has confirmed one.
const WINDOW: usize = 1024;

/// The end of a task, with the number of its run. An interrupted one has the failure `Lost`.
pub(super) type TaskResult = (u64, TaskEnd);

/// Returns the longest pause between two messages of a connection. Three missing ones end it.
pub(super) fn heartbeat(lease: Span) -> Span {
    lease.divided(12).clamp(Span::millis(500), Span::secs(5))
}

#[derive(Debug)]
pub(super) struct Worker {
    lease: Span,
    queue: VecDeque<Attempt>,
    share: Share,
    /// The task that runs, with its coming end.
    pub(super) running: Option<TaskResult>,
    /// The attempts that have ended, as long as a plan may still name them.
    done: BTreeSet<Attempt>,
    /// The results that the borrower has not confirmed, oldest first.
    pub(super) results: VecDeque<TaskResult>,
    /// How many of them the present connection has got.
    reported: usize,
    /// The progress that it has got last.
    told: Progress,
    pub(super) connection: Option<u64>,
    /// When the latest connection has ended.
    alone_since: Time,
    /// Whether it will look at the time again.
    pub(super) has_timer: bool,
    /// Whether its provider has told it to stop.
    pub(super) is_leaving: bool,
    /// Whether the news of that is on its way to the borrower.
    pub(super) is_reporting_leave: bool,
    /// Set while its provider holds back new tasks: whether it has reported that it is idle.
    pub(super) hold: Option<bool>,
    /// Its job, once a borrower has connected.
    pub(super) job: Option<IntentId>,
}

impl Worker {
    /// Starts a worker with the results in its volume.
    pub(super) fn new(results: VecDeque<TaskResult>, now: Time) -> Self {
        Self {
            lease: DEFAULT_LEASE,
            queue: VecDeque::new(),
            share: Share::default(),
            running: None,
            done: ended(&results).collect(),
            results,
            reported: 0,
            told: Progress::default(),
            connection: None,
            alone_since: now,
            has_timer: false,
            is_leaving: false,
            is_reporting_leave: false,
            hold: None,
            job: None,
        }
    }

    pub(super) fn heartbeat(&self) -> Span {
        heartbeat(self.lease)
    }

    /// Begins a connection, and returns its first report. The borrower may ask again for tasks that it has confirmed.
    pub(super) fn connect(&mut self, connection: u64, lease: Span) -> Progress {
        self.done = ended(&self.results).collect();
        (self.lease, self.reported, self.connection) = (lease, 0, Some(connection));
        self.told = self.progress();
        self.told.clone()
    }

    pub(super) fn disconnect(&mut self, connection: u64, now: Time) {
        if self.connection.take_if(|present| *present == connection).is_some() {
            self.alone_since = now;
        }
    }

    fn alone_for(&self, now: Time) -> Span {
        if self.connection.is_some() { Span::ZERO } else { now.since(self.alone_since) }
    }

    /// Returns whether it has waited long enough for its borrower to end, if it has no task.
    pub(super) fn is_abandoned(&self, now: Time) -> bool {
        self.alone_for(now) >= self.lease.max(self.heartbeat().times(2))
    }

    /// Replaces its plan, and kills a task that the new one lacks, unless that is being interrupted.
    pub(super) fn follow(&mut self, Plan { tasks, share }: Plan) {
        self.running.take_if(|(_, end)| !tasks.contains(&end.attempt) && !is_interrupted(end));
        let named: BTreeSet<_> = tasks.iter().copied().chain(ended(&self.results)).collect();
        self.done.retain(|done| named.contains(done));
        let running = self.running.map(|(_, end)| end.attempt);
        self.queue = tasks.into_iter().filter(|task| Some(*task) != running).collect();
        self.share = share;
    }

    /// Interrupts the running task unless it is one of `spared`, and returns its run.
    pub(super) fn interrupt(&mut self, spared: &[Attempt]) -> Option<u64> {
        let (run, end) =
            self.running.as_mut().filter(|(_, end)| !spared.contains(&end.attempt) && !is_interrupted(end))?;
        end.failure = Some(Cause::Lost);
        Some(*run)
    }

    /// Returns whether it was told to stop, and has nothing more to deliver.
    pub(super) fn has_left(&self) -> bool {
        let has_delivered = self.results.is_empty() && !self.is_reporting_leave;
        self.is_leaving && self.running.is_none() && (has_delivered || self.connection.is_none())
    }

    /// Returns `true` once for each hold: when no task is running, and the borrower isn't fetching any results.
    pub(super) fn becomes_idle(&mut self, now: Time) -> bool {
        let is_cut_off = self.connection.is_none() && (self.job.is_some() || self.alone_for(now) >= FETCH_WAIT);
        let is_idle = self.running.is_none() && (self.results.is_empty() || is_cut_off);
        is_idle && self.hold.as_mut().is_some_and(|is_reported| !std::mem::replace(is_reported, true))
    }

    pub(super) const fn takes_task(&self) -> bool {
        self.running.is_none() && !self.is_leaving && self.hold.is_none()
    }

    /// Removes and returns the next task: one of its plan, or of its share while the borrower is away.
    pub(super) fn next(&mut self, now: Time) -> Option<Attempt> {
        let is_away = self.alone_for(now) >= self.heartbeat();
        loop {
            let attempt =
                self.queue.pop_front().or_else(|| is_away.then(|| self.share.pop().map(Attempt::first))?)?;
            if !self.done.contains(&attempt) {
                return Some(attempt);
            }
        }
    }

    /// Keeps the result of a run, unless a plan has killed it.
    pub(super) fn finish(&mut self, run: u64) {
        if let Some((run, end)) = self.running.take_if(|(running, _)| *running == run) {
            self.done.extend((!is_interrupted(&end)).then_some(end.attempt));
            self.results.push_back((run, end));
        }
    }

    /// Removes the results that the borrower has confirmed.
    pub(super) fn remove(&mut self, runs: &BTreeSet<u64>) {
        let before = self.results.len();
        self.results.retain(|(run, _)| !runs.contains(run));
        self.reported = self.reported.saturating_sub(before - self.results.len());
    }

    /// Returns the results that the connection lacks, and the progress if that has changed.
    pub(super) fn take_news(&mut self) -> (Vec<TaskResult>, Option<Progress>) {
        let results: Vec<_> = self.results.iter().take(WINDOW).skip(self.reported).copied().collect();
        self.reported += results.len();
        let progress = Some(self.progress()).filter(|progress| *progress != self.told);
        progress.iter().for_each(|progress| self.told.clone_from(progress));
        (results, progress)
    }

    fn progress(&self) -> Progress {
        let ends = self.results.iter().map(|(_, end)| end).take(4 * WINDOW).enumerate();
        let finished =
            ends.filter(|(at, end)| *at >= self.reported || is_interrupted(end)).map(|(_, end)| end.attempt).collect();
        Progress { running: self.running.map(|(_, end)| end.attempt), finished }
    }
}

pub(super) fn is_interrupted(end: &TaskEnd) -> bool {
    end.failure == Some(Cause::Lost)
}

/// Returns the attempts that can't run again.
fn ended(results: &VecDeque<TaskResult>) -> impl Iterator<Item = Attempt> {
    results.iter().filter(|(_, end)| !is_interrupted(end)).map(|(_, end)| end.attempt)
}
