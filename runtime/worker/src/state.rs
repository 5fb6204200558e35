//! The state that the worker's threads share: the plan, the running task, and the results that wait.

use std::{
    collections::{BTreeSet, VecDeque},
    fs, io,
    path::PathBuf,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use kernel::Span;
use rear_proto::tasks::{Attempt, Brief, Plan, Progress, Share};

use crate::{
    Settings, clock, folder,
    journal::{self, Journal},
    messages::{Outcome, Packed, WINDOW, heartbeat},
};

/// The lease before the customer has named its own.
const DEFAULT_LEASE: Span = Span::secs(60);

pub(crate) struct Shared {
    pub(crate) settings: Settings,
    state: Mutex<State>,
    changed: Condvar,
}

/// The task that runs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Running {
    pub(crate) attempt: Attempt,
    pub(crate) run: u64,
    /// Whether the plan no longer has it.
    pub(crate) is_cancelled: bool,
    /// Its checkpoint, until the customer has it.
    pub(crate) checkpoint: Option<(u64, Packed)>,
}

pub(crate) struct State {
    pub(crate) brief: Option<Brief>,
    queue: VecDeque<Attempt>,
    share: Share,
    pub(crate) running: Option<Running>,
    /// The attempts that have ended, as long as a plan may still name them.
    done: BTreeSet<Attempt>,
    /// The results that wait, oldest first.
    pub(crate) results: VecDeque<Outcome>,
    /// The bytes of their archives.
    bytes: u64,
    input_bytes: u64,
    /// How many of them the present connection has got.
    pub(crate) reported: usize,
    journal: Journal,
    /// The number of the latest connection for plans.
    pub(crate) connection: u64,
    /// Since when there is none.
    pub(crate) alone_since: Option<Instant>,
    pub(crate) has_ended: bool,
}

impl Shared {
    pub(crate) fn open(settings: Settings) -> io::Result<Self> {
        let (journal, results) = Journal::open(settings.folder.join("results"))?;
        let state = State {
            brief: None,
            queue: VecDeque::new(),
            share: Share::default(),
            running: None,
            done: results.iter().map(|outcome| outcome.end.attempt).collect(),
            bytes: results.iter().map(size).sum(),
            input_bytes: fs::read_dir(&settings.input)
                .into_iter()
                .flatten()
                .flatten()
                .flat_map(|file| file.metadata())
                .map(|file| file.len())
                .sum(),
            results,
            reported: 0,
            journal,
            connection: 0,
            alone_since: Some(clock::now()),
            has_ended: false,
        };
        let shared = Self { settings, state: Mutex::new(state), changed: Condvar::new() };
        // A worker that has filled the disk must not start with a full one.
        ["work", "output", "checkpoint", "restored", "copies"]
            .iter()
            .try_for_each(|name| folder::empty(&shared.path(name)))?;
        Ok(shared)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.settings.folder.join(name)
    }

    pub(crate) fn archive(&self, id: u64) -> PathBuf {
        journal::archive(&self.path("results"), id)
    }

    /// Returns the path of the checkpoint that the customer has sent for a task.
    pub(crate) fn restored(&self, task: u32) -> PathBuf {
        self.path("restored").join(task.to_string())
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the state, and wakes all threads that wait for that.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut self.lock());
        self.changed.notify_all();
        result
    }

    /// Waits for a change, at most for `time`.
    pub(crate) fn wait<'a>(&self, state: MutexGuard<'a, State>, time: Duration) -> MutexGuard<'a, State> {
        self.changed.wait_timeout(state, time).unwrap_or_else(PoisonError::into_inner).0
    }

    /// Removes results and checkpoints that the customer no longer needs.
    pub(crate) fn remove(&self, ids: &[u64]) -> io::Result<()> {
        let ids: BTreeSet<_> = ids.iter().copied().collect();
        self.change(|state| state.remove(&ids))?;
        ids.into_iter().for_each(|id| drop(fs::remove_file(self.archive(id))));
        Ok(())
    }
}

impl State {
    pub(crate) fn lease(&self) -> Span {
        self.brief.as_ref().map_or(DEFAULT_LEASE, |brief| brief.lease)
    }

    pub(crate) fn alone_for(&self) -> Duration {
        self.alone_since.map_or(Duration::ZERO, |since| clock::now() - since)
    }

    pub(crate) fn follow(&mut self, Plan { tasks, share }: Plan) {
        let running = self.running.as_mut().filter(|running| !running.is_cancelled);
        let attempt = running.as_ref().map(|running| running.attempt);
        running.into_iter().for_each(|running| running.is_cancelled = !tasks.contains(&running.attempt));
        let mut named: BTreeSet<_> = tasks.iter().copied().collect();
        named.extend(self.results.iter().map(|outcome| outcome.end.attempt));
        self.done.retain(|done| named.contains(done));
        self.queue = tasks.into_iter().filter(|task| Some(*task) != attempt).collect();
        self.share = share;
    }

    /// Removes and returns the next task. There is none while results take half of the storage that the input leaves.
    pub(crate) fn next(&mut self) -> Option<Attempt> {
        self.brief.as_ref().filter(|brief| self.bytes <= brief.storage.saturating_sub(self.input_bytes) / 2)?;
        // A customer that closes the slot disconnects a moment before.
        let is_away = self.alone_for() >= heartbeat(self.lease());
        loop {
            let attempt =
                self.queue.pop_front().or_else(|| is_away.then(|| self.share.pop().map(Attempt::first))?)?;
            if !self.done.contains(&attempt) {
                return Some(attempt);
            }
        }
    }

    pub(crate) fn add(&mut self, outcome: Outcome) -> io::Result<()> {
        self.journal.add(&outcome)?;
        self.done.insert(outcome.end.attempt);
        self.bytes += size(&outcome);
        self.results.push_back(outcome);
        Ok(())
    }

    fn remove(&mut self, ids: &BTreeSet<u64>) -> io::Result<()> {
        let reported: Vec<_> = self.results.drain(..self.reported).collect();
        for outcome in reported.into_iter().rev() {
            if ids.contains(&outcome.run) {
                (self.bytes, self.reported) = (self.bytes - size(&outcome), self.reported - 1);
            } else {
                self.results.push_front(outcome);
            }
        }
        if let Some(running) = &mut self.running {
            running.checkpoint.take_if(|(id, _)| ids.contains(id));
        }
        self.journal.shorten(&self.results)
    }

    /// Returns the running task, and the finished ones whose results the customer has yet to get.
    pub(crate) fn progress(&self) -> Progress {
        let is_missing =
            |at: usize, outcome: &Outcome| at >= self.reported || outcome.inline() != outcome.archive.map(|it| it.size);
        let results = self.results.iter().enumerate().take(4 * WINDOW).filter(|(at, outcome)| is_missing(*at, outcome));
        Progress {
            running: self.running.filter(|running| !running.is_cancelled).map(|running| running.attempt),
            finished: results.map(|(_, outcome)| outcome.end.attempt).collect(),
        }
    }

    /// Forgets the ends that the customer has confirmed: a new connection may ask for those tasks again.
    pub(crate) fn begin_connection(&mut self, brief: Brief) -> u64 {
        self.done = self.results.iter().map(|outcome| outcome.end.attempt).collect();
        (self.brief, self.reported, self.alone_since) = (Some(brief), 0, None);
        self.connection += 1;
        self.connection
    }
}

fn size(outcome: &Outcome) -> u64 {
    outcome.archive.map_or(0, |archive| archive.size)
}
