//! The trace: a digest of all events, and their text on demand.

use kernel::Time;
use sha2::{Digest as _, Sha256};

/// Receives the text of events, line by line.
pub type Reader = Box<dyn FnMut(&str) + Send>;

/// The length in characters to which the text of an agent's event or output is cut.
const MAX_EVENT_TEXT: usize = 400;

/// The trace of a run.
#[derive(Default)]
pub(crate) struct Trace {
    digest: Sha256,
    reader: Option<Reader>,
}

/// The kinds of records in the digest. New ones are only appended, so that hashes can be compared between versions.
#[derive(Debug, Clone, Copy)]
#[repr(u8)]
pub(crate) enum Mark {
    /// An agent handled an event: the node, and the numbers of rows and outputs.
    Event = 1,
    /// An agent woke up.
    Wake = 2,
    /// The value of a stored row.
    Row = 3,
    /// A message was sent: sender, receiver, its bytes.
    Sent = 4,
    /// A node started or ended.
    Life = 5,
    /// A fault started.
    Struck = 6,
    /// The key of the row that follows, and whether the row was stored or deleted.
    Key = 7,
}

impl Trace {
    pub(crate) fn set_reader(&mut self, reader: Reader) {
        self.reader = Some(reader);
    }

    pub(crate) fn is_read(&self) -> bool {
        self.reader.is_some()
    }

    /// Adds a record to the digest.
    pub(crate) fn record(&mut self, mark: Mark, at: Time, numbers: [u32; 2], bytes: &[u8]) {
        let mut head = [0; 21];
        head[0] = mark as u8;
        head[1..9].copy_from_slice(&at.0.to_le_bytes());
        head[9..13].copy_from_slice(&numbers[0].to_le_bytes());
        head[13..17].copy_from_slice(&numbers[1].to_le_bytes());
        head[17..21].copy_from_slice(&u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes());
        self.digest.update(head);
        self.digest.update(bytes);
    }

    /// Passes a line of text to the reader, if there is one.
    pub(crate) fn note(&mut self, age: kernel::Span, text: &str) {
        if let Some(reader) = &mut self.reader {
            reader(&format!("{:>9.3} {text}", age.0 as f64 / 1000.0));
        }
    }

    /// Returns the digest so far.
    pub(crate) fn hash(&self) -> String {
        hex::encode(&self.digest.clone().finalize()[..16])
    }
}

/// Returns the text of an event or output for the trace.
pub(super) fn abridged(what: &impl std::fmt::Debug) -> String {
    format!("{what:?}").chars().take(MAX_EVENT_TEXT).collect()
}
