//! Writes a trace of all events of a run to a file.

use std::{
    fs::File,
    io::{self, BufWriter, Write as _},
    path::Path,
    sync::Arc,
};

use anyhow::Context as _;
use parking_lot::Mutex;
use simulations::world::Reader;

/// A trace file that is being written.
#[derive(Debug)]
pub(super) struct Trace(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    file: BufWriter<File>,
    /// The first error; nothing is written after it.
    error: Option<io::Error>,
}

impl Trace {
    /// Creates the file, or empties it.
    pub(super) fn create(path: &Path) -> anyhow::Result<Self> {
        let file = File::create(path).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self(Arc::new(Mutex::new(State { file: BufWriter::new(file), error: None }))))
    }

    /// Returns the function that writes each line to the file.
    pub(super) fn reader(&self) -> Reader {
        let state = Arc::clone(&self.0);
        Box::new(move |line| {
            let mut state = state.lock();
            if state.error.is_none() {
                state.error = writeln!(state.file, "{line}").err();
            }
        })
    }

    /// Flushes the file, and returns the first error of all writes.
    pub(super) fn end(&self) -> anyhow::Result<()> {
        let mut state = self.0.lock();
        let error = state.error.take().map_or_else(|| state.file.flush(), Err);
        error.context("cannot write the trace")
    }
}
