//! Records all events of a run, in order and with their virtual times, as one hash. Also writes them as text, which
//! shows where two runs differ.

use std::{
    fmt::{self, Write as _},
    io,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

/// The writer that receives the trace as text.
pub type Text = Box<dyn io::Write + Send>;

/// The trace of a run. Each machine has a handle that adds its name.
#[derive(Clone)]
pub(crate) struct Trace {
    source: Arc<str>,
    state: Arc<Mutex<TraceState>>,
}

struct TraceState {
    digest: Sha256,
    text: Option<Text>,
    line: String,
    lines: u64,
}

impl Trace {
    /// Starts a trace; also writes it to `text`, if given.
    pub(crate) fn new(text: Option<Text>) -> Self {
        let state = TraceState { digest: Sha256::new(), text, line: String::new(), lines: 0 };
        Self { source: "world".into(), state: Arc::new(Mutex::new(state)) }
    }

    /// Returns the handle of a machine.
    pub(crate) fn for_machine(&self, name: &str) -> Self {
        Self { source: name.into(), state: Arc::clone(&self.state) }
    }

    /// Records an event at the current virtual time.
    pub(crate) fn note(&self, event: fmt::Arguments<'_>) {
        self.note_at(turmoil::sim_elapsed().unwrap_or_default(), event);
    }

    /// Records an event that does not come from a machine.
    pub(crate) fn note_at(&self, at: Duration, event: fmt::Arguments<'_>) {
        let mut state = self.state.lock();
        let TraceState { digest, text, line, lines } = &mut *state;
        line.clear();
        // Writing to a string can't fail.
        let _ = writeln!(line, "{} {} {event}", at.as_micros(), self.source);
        digest.update(line.as_bytes());
        *lines += 1;
        if let Some(writer) = text
            && writer.write_all(line.as_bytes()).is_err()
        {
            // If the text can't be written, continue without it; only the hash matters.
            *text = None;
        }
    }

    /// Returns the hash of all events so far.
    pub(crate) fn hash(&self) -> String {
        hex::encode(self.state.lock().digest.clone().finalize())
    }
}
