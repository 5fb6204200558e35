//! Failpoints: tests kill or stop the process at a certain step, to check the state that a crash leaves behind.
//!
//! The environment variable `TOMBOLO_DIE` names a file that may contain `before DEED`, `after DEED` or `stop DEED`,
//! where `DEED` is a step as spelled in `rear-proto/src/story.rs`. The file is removed once it has taken effect.
//!
//! - `before`: kills the process when the agent has decided on the step, before anything of it is stored or sent.
//! - `after`: kills the process when the step is stored and sent, before the agent handles the next event.
//! - `stop`: like `before`, but only stops the process (SIGSTOP), so that the test can end another one meanwhile.
//!
//! Processes are killed with SIGKILL, so nothing is cleaned up. Only debug builds read the variable.

use std::{fs, path::PathBuf};

use rear_proto::story::Action;
use rustix::process::{Signal, getpid, kill_process};

/// A failpoint.
#[derive(Debug, Default)]
pub struct Failpoint {
    /// The file with the instruction.
    file: Option<PathBuf>,
    /// Number of batches submitted to the ledger, and number of those that are durable.
    submitted: u64,
    kept: u64,
    /// Set once an `after` step is decided: kills the process at the next event after this many batches are durable.
    due: Option<u64>,
}

impl Failpoint {
    /// Reads the path of the instruction file from the environment; without one, the failpoint does nothing.
    pub fn from_env() -> Self {
        let file = if cfg!(debug_assertions) { std::env::var_os("TOMBOLO_DIE").map(PathBuf::from) } else { None };
        Self { file, ..Self::default() }
    }

    /// Called before each event; kills the process here if an `after` step is complete.
    pub(crate) fn before_event(&self) {
        if self.due.is_some_and(|due| self.kept >= due) {
            raise(Signal::KILL);
        }
    }

    /// Called when the agent has decided on these steps, before anything of them is stored or sent.
    pub(crate) fn after_steps(&mut self, steps: &[Action], is_to_be_kept: bool) {
        self.submitted += u64::from(is_to_be_kept);
        let Some(file) = self.file.as_ref().filter(|_| !steps.is_empty()) else { return };
        let Ok(instruction) = fs::read_to_string(file) else { return };
        let Some((when, step)) = instruction.trim().split_once(' ') else { return };
        if !steps.iter().any(|done| format!("{done:?}") == step) {
            return;
        }
        // Otherwise it would take effect again after a restart; its removal also tells the test that it was followed.
        let _ = fs::remove_file(file);
        match when {
            "after" => self.due = Some(self.submitted),
            "stop" => raise(Signal::STOP),
            _ => raise(Signal::KILL),
        }
    }

    /// Called when another batch is durable and its outputs are sent.
    pub(crate) const fn batch_durable(&mut self) {
        self.kept += 1;
    }
}

fn raise(signal: Signal) {
    // If the system refuses, the process continues and the test fails.
    let _ = kill_process(getpid(), signal);
}
