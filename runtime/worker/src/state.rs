//! The state that the worker's threads share: the plan, the running task, and the results that wait.

use std::{
    collections::{BTreeSet, VecDeque},
    fs::File,
    io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

use kernel::Span;
use parking_lot::{Condvar, Mutex, MutexGuard};
use rear_proto::tasks::{Attempt, Brief, Plan, Progress, RESULTS_FOLDER, STOP_GRACE, Share};
use tree::Index;

use crate::{
    Settings, clock,
    delta::{Delta, Digests},
    folder::Folder,
    journal::Journal,
    listing::Listing,
    messages::{Assignment, Hello, Outcome, Packed, WINDOW, heartbeat, new_id},
    parcel::Parcel,
    pause::Pause,
    process::Halt,
    streams::Streams,
    supplies::{Archive, Supplies},
};

/// The lease before the borrower has named its own.
const DEFAULT_LEASE: Span = Span::secs(60);
/// Waiting results of up to this many bytes are not to blame when a task exceeds the disk limit.
const NEGLIGIBLE: u64 = 1 << 20;
/// The pause after the machine has run out of memory. A connected borrower closes the slot before it ends.
const SHORTAGE_PAUSE: Duration = Duration::from_secs(60);

pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) state: Mutex<State>,
    pub(crate) pause: Pause,
    changed: Condvar,
}

/// What the checkpoints of the running task have shown.
#[derive(Default, Clone)]
pub(crate) struct Saved {
    /// The watched files at the latest one.
    pub(crate) listing: Listing,
    /// The paths that were open for writing then, such as logs.
    pub(crate) open: BTreeSet<PathBuf>,
    /// The latest one that the borrower has confirmed, and the one that it is fetching.
    pub(crate) base: Arc<Index>,
    pub(crate) offered: Arc<Index>,
    pub(crate) digests: Arc<Digests>,
    pub(crate) streams: Streams,
    /// What is wrong with the latest one, for the task's result.
    pub(crate) warning: Option<String>,
}

/// A checkpoint for the borrower to fetch.
pub(crate) struct Offer {
    pub(crate) file: File,
    pub(crate) delta: Delta,
}

/// The task that runs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Running {
    pub(crate) attempt: Attempt,
    pub(crate) run: u64,
    /// Why it must end early.
    pub(crate) halt: Option<Halt>,
    /// Whether the checkpoint folder belongs to its program: it is neither being restored nor being packed.
    pub(crate) is_saving: bool,
    /// Whether the borrower has asked for its outputs.
    pub(crate) wants_preview: bool,
    /// Its checkpoint, until the borrower has it.
    pub(crate) checkpoint: Option<(u64, Packed)>,
}

pub(crate) struct State {
    pub(crate) brief: Option<Brief>,
    queue: VecDeque<Attempt>,
    share: Share,
    /// `None` unless the job scatters files.
    pub(crate) supplies: Option<Supplies>,
    /// The scattered files of the task that is about to start.
    pub(crate) supply: Option<Result<Archive, String>>,
    pub(crate) running: Option<Running>,
    /// The archive of its checkpoint.
    pub(crate) checkpoint: Option<Arc<File>>,
    pub(crate) saved: Saved,
    /// Its working folder, while its program runs.
    pub(crate) folder: Option<Arc<Folder>>,
    /// The attempts that have ended, as long as a plan may still name them.
    done: BTreeSet<Attempt>,
    /// The results that wait, oldest first.
    pub(crate) results: VecDeque<Outcome>,
    /// The bytes of their archives.
    bytes: u64,
    input_bytes: u64,
    /// Whether tasks need so much storage that each waits until the results before it are gone.
    is_tight: bool,
    /// When the machine last ran out of memory.
    shortage_at: Option<Instant>,
    /// How many results the present connection has got.
    pub(crate) reported: usize,
    /// How many archives the borrower is fetching.
    pub(crate) transfers: usize,
    journal: Journal,
    /// The number of the latest connection for plans.
    pub(crate) connection: u64,
    /// Since when there is none.
    pub(crate) alone_since: Option<Instant>,
    /// Whether the provider is stopping the container.
    pub(crate) is_leaving: bool,
    /// Whether the borrower has yet to be told so.
    pub(crate) must_report_leaving: bool,
    /// The time that a task gets to exit then.
    pub(crate) grace: Span,
    /// The number of connections with which the provider holds back new tasks.
    pub(crate) holds: usize,
    /// Whether no task is running, and the borrower isn't fetching any results.
    pub(crate) is_idle: bool,
    pub(crate) has_ended: bool,
}

impl Shared {
    /// Reads the results that an earlier worker has left in the folder.
    pub(crate) fn restore(settings: Settings) -> io::Result<Self> {
        let (journal, results) = Journal::open(settings.folder.join(RESULTS_FOLDER))?;
        let state = State {
            brief: None,
            queue: VecDeque::new(),
            share: Share::default(),
            supplies: None,
            supply: None,
            running: None,
            checkpoint: None,
            saved: Default::default(),
            folder: None,
            done: results.iter().filter_map(ended).collect(),
            bytes: results.iter().map(size).sum(),
            input_bytes: crate::input::size(&settings.input),
            results,
            reported: 0,
            transfers: 0,
            journal,
            connection: 0,
            alone_since: Some(clock::now()),
            is_tight: false,
            shortage_at: None,
            is_leaving: false,
            must_report_leaving: false,
            grace: STOP_GRACE,
            holds: 0,
            is_idle: false,
            has_ended: false,
        };
        Ok(Self { settings, state: Mutex::new(state), pause: Pause::default(), changed: Condvar::new() })
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.settings.folder.join(name)
    }

    pub(crate) fn parcel(&self, id: u64) -> Parcel {
        Parcel::new(&self.path(RESULTS_FOLDER), id)
    }

    /// Returns the path of the checkpoint that the borrower has sent for a task.
    pub(crate) fn restored(&self, task: u32) -> PathBuf {
        self.path("restored").join(task.to_string())
    }

    /// Changes the state, and wakes all threads that wait for that.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let result = change(&mut self.state.lock());
        self.changed.notify_all();
        result
    }

    /// Waits for a change, at most for `time`.
    pub(crate) fn wait(&self, state: &mut MutexGuard<'_, State>, time: Duration) {
        self.changed.wait_for(state, time);
    }

    /// Removes results and checkpoints that the borrower no longer needs.
    pub(crate) fn remove(&self, ids: &[u64]) -> io::Result<()> {
        let ids: BTreeSet<_> = ids.iter().copied().collect();
        let state = self.state.lock();
        let confirmed = state.results.iter().take(state.reported).filter(|outcome| ids.contains(&outcome.run));
        let archives: Vec<_> = confirmed.flat_map(Outcome::archives).collect();
        drop(state);
        // The next task may be waiting for their storage.
        archives.into_iter().for_each(|(id, _)| self.parcel(id).remove());
        self.change(|state| state.remove(&ids))
    }
}

impl State {
    pub(crate) fn lease(&self) -> Span {
        self.brief.as_ref().map_or(DEFAULT_LEASE, |brief| brief.lease)
    }

    pub(crate) fn alone_for(&self) -> Duration {
        self.alone_since.map_or(Duration::ZERO, |since| clock::now() - since)
    }

    /// Returns the attempt that runs, and will have a result.
    pub(crate) fn attempt(&self) -> Option<Attempt> {
        self.running.filter(|running| running.halt != Some(Halt::Cancel)).map(|running| running.attempt)
    }

    /// Ends the running task. Only the first cause counts.
    pub(crate) fn halt(&mut self, cause: Halt) {
        let Some(running) = self.running.as_mut().filter(|running| running.halt.is_none()) else { return };
        running.halt = Some(cause);
        // The results of other tasks have taken part of its storage, so it runs again once they are gone.
        if cause == Halt::DiskLimit && self.bytes > NEGLIGIBLE {
            (running.halt, self.is_tight) = (Some(Halt::Cancel), true);
            self.queue.push_front(running.attempt);
        }
    }

    /// Interrupts the running task, and begins no other one.
    pub(crate) fn leave(&mut self) {
        self.is_leaving = true;
        self.must_report_leaving = self.connection > 0;
        self.halt(Halt::Interrupt(self.grace));
    }

    /// Offers a checkpoint to the borrower. Returns `false` if its run has ended meanwhile.
    pub(crate) fn offer(&mut self, run: u64, Offer { file, delta }: Offer) -> bool {
        let Some(running) = self.running.as_mut().filter(|running| running.run == run && running.is_saving) else {
            return false;
        };
        running.checkpoint = Some((new_id(), delta.packed));
        self.checkpoint = Some(Arc::new(file));
        self.saved.offered = Arc::new(delta.index);
        self.saved.digests = Arc::new(delta.digests);
        true
    }

    /// Withdraws a checkpoint that the borrower hasn't stored.
    pub(crate) fn reject(&mut self, id: u64) {
        let rejected = self.running.as_mut().and_then(|running| running.checkpoint.take_if(|offered| offered.0 == id));
        if rejected.is_none() {
            return;
        }
        self.checkpoint = None;
        // If the borrower has lost the base, the same files are worth another attempt.
        if self.saved.base.entry_count() > 0 {
            self.saved.base = Arc::default();
            self.saved.listing.clear();
        }
    }

    pub(crate) fn resumes(&self) -> bool {
        self.brief.as_ref().is_some_and(|brief| brief.resumes)
    }

    /// Returns whether another task is due after the running one.
    pub(crate) fn has_queue(&self) -> bool {
        self.queue.iter().any(|attempt| !self.done.contains(attempt))
    }

    /// Ends the running task, with its result if anybody wants that.
    pub(crate) fn finish(&mut self, outcome: Option<Outcome>) -> io::Result<()> {
        (self.running, self.checkpoint, self.saved) = Default::default();
        outcome.map_or(Ok(()), |outcome| self.add(outcome))
    }

    pub(crate) fn follow(&mut self, Assignment { plan: Plan { tasks, share }, interrupts }: Assignment) {
        let attempt = self.attempt();
        if attempt.is_some_and(|attempt| !tasks.contains(&attempt)) {
            self.halt(if interrupts { Halt::Interrupt(STOP_GRACE) } else { Halt::Cancel });
        }
        let mut named: BTreeSet<_> = tasks.iter().copied().collect();
        named.extend(self.results.iter().filter_map(ended));
        self.done.retain(|done| named.contains(done));
        self.queue = tasks.into_iter().filter(|task| Some(*task) != attempt).collect();
        self.share = share;
    }

    /// Removes and returns the next task. There is none while results take half of the storage that the input leaves.
    pub(crate) fn next(&mut self) -> Option<Attempt> {
        let half = self.brief.as_ref()?.storage.saturating_sub(self.input_bytes) / 2;
        if self.is_leaving || self.holds > 0 || self.bytes > if self.is_tight { NEGLIGIBLE } else { half } {
            return None;
        }
        if self.shortage_at.is_some_and(|at| clock::now() - at < SHORTAGE_PAUSE) {
            return None;
        }
        if let Some(supplies) = &mut self.supplies {
            self.queue.retain(|attempt| !self.done.contains(attempt));
            self.supply = Some(supplies.take(self.queue.front()?.task)?);
            return self.queue.pop_front();
        }
        // A borrower that closes the slot disconnects a moment before.
        let is_away = self.alone_for() >= heartbeat(self.lease());
        loop {
            let attempt =
                self.queue.pop_front().or_else(|| is_away.then(|| self.share.pop().map(Attempt::first))?)?;
            if !self.done.contains(&attempt) {
                return Some(attempt);
            }
        }
    }

    /// Returns the tasks whose scattered files the borrower should send now.
    pub(crate) fn wanted_supplies(&mut self) -> Vec<u32> {
        let queued = self.queue.iter().filter(|attempt| !self.done.contains(attempt)).map(|attempt| attempt.task);
        self.supplies.as_mut().map(|supplies| supplies.wanted(queued.collect())).unwrap_or_default()
    }

    fn add(&mut self, outcome: Outcome) -> io::Result<()> {
        self.journal.add(&outcome)?;
        self.shortage_at = outcome.details.is_shortage.then(clock::now);
        self.done.extend(ended(&outcome));
        self.bytes += size(&outcome);
        self.results.push_back(outcome);
        Ok(())
    }

    fn remove(&mut self, ids: &BTreeSet<u64>) -> io::Result<()> {
        let reported: Vec<_> = self.results.drain(..self.reported).collect();
        // An interruption that is reported twice could be taken for that of a later run.
        let has_interruption = reported.iter().any(|outcome| outcome.details.is_interrupted);
        for outcome in reported.into_iter().rev() {
            if ids.contains(&outcome.run) {
                (self.bytes, self.reported) = (self.bytes - size(&outcome), self.reported - 1);
            } else {
                self.results.push_front(outcome);
            }
        }
        if self.running.as_mut().and_then(|running| running.checkpoint.take_if(|(id, _)| ids.contains(id))).is_some() {
            self.checkpoint = None;
            self.saved.base = std::mem::take(&mut self.saved.offered);
        }
        self.journal.shorten(&self.results, has_interruption)
    }

    /// Returns the running task, and the finished ones whose results the borrower has yet to get.
    pub(crate) fn progress(&self) -> Progress {
        let is_missing = |at: usize, outcome: &Outcome| {
            at >= self.reported
                || outcome.inline() != outcome.archive.map(|archive| archive.size)
                || outcome.details.is_interrupted
                || outcome.details.checkpoint.is_some()
        };
        let results = self.results.iter().enumerate().take(4 * WINDOW).filter(|(at, outcome)| is_missing(*at, outcome));
        let finished = results.map(|(_, outcome)| outcome.end.attempt).collect();
        Progress { running: self.attempt(), finished }
    }

    /// Forgets the ends that the borrower has confirmed: a new connection may ask for those tasks again.
    pub(crate) fn begin_connection(&mut self, Hello { brief, scatters, .. }: Hello) -> u64 {
        self.supplies = scatters.then(|| self.supplies.take().unwrap_or_default());
        self.done = self.results.iter().filter_map(ended).collect();
        (self.brief, self.reported, self.alone_since) = (Some(brief), 0, None);
        self.connection += 1;
        self.connection
    }
}

fn size(outcome: &Outcome) -> u64 {
    outcome.archives().map(|(_, archive)| archive.size).sum()
}

/// Returns the attempt of a result, unless that may run again.
fn ended(outcome: &Outcome) -> Option<Attempt> {
    (!outcome.details.is_interrupted).then_some(outcome.end.attempt)
}
