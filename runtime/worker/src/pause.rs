//! Pauses a task that keeps changing its files, so that a checkpoint shows them all at the same moment.

use std::{io, thread, time::Duration};

use parking_lot::Mutex;
use rustix::process::Signal;

use crate::{
    clock,
    family::{Family, Member, signal_each},
};

/// The longest wait for processes to stop. Each finishes its current write first.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// The time between two looks at them. Most stop as soon as they are scheduled.
const STOP_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(crate) struct Pause(Mutex<Option<Target>>);

struct Target {
    family: Family,
    /// The stopped processes, parents first.
    generations: Vec<Vec<Member>>,
    /// How often the worker has emptied the program's pipes.
    reads: u64,
}

impl Pause {
    pub(crate) fn attach(&self, family: Family) {
        *self.0.lock() = Some(Target { family, generations: Vec::new(), reads: 0 });
    }

    /// Ends any pause and prevents further ones, because the program needs its whole grace period.
    pub(crate) fn detach(&self) {
        self.0.lock().take().iter_mut().for_each(Target::resume);
    }

    /// Returns the running program, unless it is ending.
    pub(crate) fn family(&self) -> Option<Family> {
        self.0.lock().as_ref().map(|state| state.family.clone())
    }

    /// Returns whether all processes have stopped.
    pub(crate) fn begin(&self) -> bool {
        self.0.lock().as_mut().is_some_and(Target::stop)
    }

    pub(crate) fn count_read(&self) {
        self.0.lock().iter_mut().for_each(|state| state.reads += 1);
    }

    /// Waits until all that the program has printed so far is in the files of its streams.
    pub(crate) fn wait_for_output(&self) -> io::Result<()> {
        let reads = || self.0.lock().as_ref().map(|state| state.reads).ok_or(io::ErrorKind::Interrupted);
        let first = reads()?;
        // The read that is under way may have begun too early.
        while (first..first + 2).contains(&reads()?) {
            thread::sleep(STOP_INTERVAL);
        }
        Ok(())
    }

    pub(crate) fn end(&self) {
        self.0.lock().iter_mut().for_each(Target::resume);
    }
}

impl Target {
    /// Parents stop first and continue last, because `su`, `sudo` and some shells react to a stopped child.
    fn stop(&mut self) -> bool {
        let deadline = clock::now() + STOP_TIMEOUT;
        while clock::now() < deadline {
            let mut running = self.family.members();
            running.retain(|process| !process.is_stopped);
            if running.is_empty() {
                return true;
            }
            let ids = Vec::from_iter(running.iter().map(|process| process.id));
            let is_signalled = |id| self.generations.iter().flatten().any(|generation| generation.id == id);
            running.retain(|process| !ids.contains(&process.parent) && !is_signalled(process.id));
            signal_each(&running, Signal::STOP);
            self.generations.push(running);
            thread::sleep(STOP_INTERVAL);
        }
        false
    }

    fn resume(&mut self) {
        self.generations.drain(..).rev().for_each(|generation| signal_each(&generation, Signal::CONT));
    }
}
