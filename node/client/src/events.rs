//! How the client tells its user what it is doing.

use std::{
    collections::BTreeSet,
    io::{self, Read, Write},
    path::PathBuf,
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use kernel::Span;

/// Receives the events of a client, and answers its questions.
pub trait Reporter: Send + Sync {
    fn report(&self, event: Event<'_>);

    /// Returns the receiver for the progress of an activity, which lasts until that is dropped or finished.
    fn begin(&self, _activity: Activity<'_>) -> Arc<dyn Meter> {
        Arc::new(Silent)
    }

    /// Asks whether to send files that may hold secrets; `None` if nobody says so.
    fn decide(&self, _paths: &BTreeSet<PathBuf>) -> io::Result<Option<bool>> {
        Ok(None)
    }

    /// Returns where the output of an image's build goes.
    fn build_output(&self) -> Stdio {
        Stdio::null()
    }

    /// Returns whether a person is watching, so that other programs should show their progress.
    fn is_watched(&self) -> bool {
        false
    }
}

/// Something that has happened. Its texts are for people, and nothing may depend on their wording.
#[derive(Debug, Clone, Copy)]
pub enum Event<'a> {
    /// What the client is doing, or has done.
    Step(&'a str),
    /// Something that the user may not expect.
    Note(&'a str),
    /// Something that the user may have to correct.
    Warning(&'a str),
    /// A sentence about a job, whose control characters aren't escaped yet.
    Job {
        name: &'a str,
        text: &'a str,
    },
    /// The client reads standard input to its end.
    ReadingInput,
    /// The daemon doesn't respond, and the client waits for it.
    DaemonAway {
        limit: Option<Span>,
    },
    DaemonBack,
    /// The command waits until the lab's node that looks after its job can be reached.
    LabAway,
    LabBack,
}

/// Work that may take a while.
#[derive(Debug, Clone, Copy)]
pub enum Activity<'a> {
    Transfer {
        name: &'a str,
        bytes: u64,
    },
    /// A transfer of unknown size.
    Stream {
        name: &'static str,
    },
    /// Work that describes its state every [`STATUS_INTERVAL`].
    Status,
}

/// Often enough for a line that a terminal draws again.
pub const STATUS_INTERVAL: Duration = Duration::from_millis(200);

/// Receives the progress of an activity.
pub trait Meter: Send + Sync {
    fn advance(&self, _bytes: u64) {}

    fn describe(&self, _status: &str) {}

    fn finish(&self) {}
}

/// Ignores all events and progress.
pub struct Silent;

impl Reporter for Silent {
    fn report(&self, _event: Event<'_>) {}
}

impl Meter for Silent {}

impl Meter for AtomicU64 {
    fn advance(&self, bytes: u64) {
        self.fetch_add(bytes, Ordering::Relaxed);
    }
}

/// A reader or a writer whose bytes advance a meter.
pub(crate) struct Metered<T>(pub(crate) T, pub(crate) Arc<dyn Meter>);

impl<T: Read> Read for Metered<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|count| self.1.advance(*count as u64))
    }
}

impl<T: Write> Write for Metered<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).inspect(|count| self.1.advance(*count as u64))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}
