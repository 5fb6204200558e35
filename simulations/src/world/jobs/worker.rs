//! The rules of a worker, as in `runtime/worker`: which task is next, and which results it keeps and reports.

use std::collections::{BTreeSet, VecDeque};

use kernel::{Span, Time};
use rear_proto::tasks::{Attempt, Plan, Progress, Share, TaskEnd};

/// The lease before the customer has named its own.
const DEFAULT_LEASE: Span = Span::secs(60);
/// The most results that a worker reports before its customer has confirmed one.
const WINDOW: usize = 1024;

/// The end of a task, with the number of its run.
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
    /// The results that the customer has not confirmed, oldest first.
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
}

impl Worker {
    /// Starts a worker with the results in its volume.
    pub(super) fn new(results: VecDeque<TaskResult>, now: Time) -> Self {
        Self {
            lease: DEFAULT_LEASE,
            queue: VecDeque::new(),
            share: Share::default(),
            running: None,
            done: attempts(&results).collect(),
            results,
            reported: 0,
            told: Progress::default(),
            connection: None,
            alone_since: now,
            has_timer: false,
        }
    }

    pub(super) fn heartbeat(&self) -> Span {
        heartbeat(self.lease)
    }

    /// Begins a connection, and returns its first report. The customer may ask again for tasks that it has confirmed.
    pub(super) fn connect(&mut self, connection: u64, lease: Span) -> Progress {
        self.done = attempts(&self.results).collect();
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

    /// Returns whether it has waited long enough for its customer to end, if it has no task.
    pub(super) fn is_abandoned(&self, now: Time) -> bool {
        self.alone_for(now) >= self.lease.max(self.heartbeat().times(2))
    }

    /// Replaces its plan, and kills a task that the new one lacks.
    pub(super) fn follow(&mut self, Plan { tasks, share }: Plan) {
        self.running.take_if(|(_, end)| !tasks.contains(&end.attempt));
        let named: BTreeSet<_> = tasks.iter().copied().chain(attempts(&self.results)).collect();
        self.done.retain(|done| named.contains(done));
        let running = self.running.map(|(_, end)| end.attempt);
        self.queue = tasks.into_iter().filter(|task| Some(*task) != running).collect();
        self.share = share;
    }

    /// Removes and returns the next task: one of its plan, or of its share while the customer is away.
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
            self.done.insert(end.attempt);
            self.results.push_back((run, end));
        }
    }

    /// Removes the results that the customer has confirmed.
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
        let finished = attempts(&self.results).take(4 * WINDOW).skip(self.reported).collect();
        Progress { running: self.running.map(|(_, end)| end.attempt), finished }
    }
}

fn attempts(results: &VecDeque<TaskResult>) -> impl Iterator<Item = Attempt> {
    results.iter().map(|(_, end)| end.attempt)
}
