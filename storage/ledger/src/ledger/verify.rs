//! Reads a ledger for an audit without changing it: the node's own while it is in use, or a copy from another node.
//!
//! This checks frames and the hash chain. The caller checks the contents of rows, including signatures.

use std::fs;
use std::path::Path;

use super::file::File;
use super::scan::{Scanner, Step};
use super::{Frame, Hash, Kind, ReadError, Seq, TornTail};

/// Result of verifying a ledger.
#[derive(Clone, Debug)]
pub struct Report {
    /// Whether every frame is intact and continues the chain.
    pub ok: bool,
    /// Number of valid frames.
    pub frames: u64,
    /// Number of rows in them, including deletions.
    pub rows: u64,
    /// Last valid batch.
    pub last_seq: Seq,
    /// Hash of the last valid frame: if two copies have the same one, everything before it is the same too.
    pub head: Hash,
    /// Hash of the last frame in the chain that this file's snapshot replaced, if it starts with one.
    pub anchor: Option<Hash>,
    /// Incomplete write at the end. This is no problem, since nothing depends on it yet.
    pub torn: Option<TornTail>,
    /// First invalid frame.
    pub first_bad: Option<FirstBad>,
    /// All problems, as sentences.
    pub problems: Vec<String>,
}

/// An invalid frame of a ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstBad {
    /// Offset in the file.
    pub offset: u64,
    /// Number of the expected batch.
    pub seq: Seq,
    /// The problem.
    pub what: String,
}

/// Verifies the ledger in a file.
///
/// # Errors
/// Only if the file can't be read. The report lists invalid contents.
pub fn verify(path: &Path) -> Result<Report, ReadError> {
    let mut report = Report {
        ok: true,
        frames: 0,
        rows: 0,
        last_seq: Seq(0),
        head: [0; 32],
        anchor: None,
        torn: None,
        first_bad: None,
        problems: Vec::new(),
    };
    let bad = |error| match error {
        ReadError::Io(error) => Err(ReadError::Io(error)),
        wrong @ (ReadError::Foreign | ReadError::Newer { .. } | ReadError::Damaged { .. }) => Ok(wrong),
    };
    let mut frames = match Frames::open(path) {
        Ok(frames) => frames,
        Err(error) => {
            report.note(bad(error)?);
            return Ok(report);
        }
    };
    for next in frames.by_ref() {
        match next {
            Ok(frame) => {
                if report.frames == 0 && frame.kind != Kind::Batch {
                    report.anchor = Some(frame.previous);
                }
                report.frames += 1;
                report.rows += frame.rows.len() as u64;
            }
            Err(error) => report.note(bad(error)?),
        }
    }
    report.last_seq = frames.scanner.last();
    report.head = frames.scanner.head();
    report.torn = frames.torn;
    Ok(report)
}

impl Report {
    fn note(&mut self, wrong: ReadError) {
        let (offset, seq) = match &wrong {
            ReadError::Damaged { offset, seq, .. } => (*offset, *seq),
            ReadError::Newer { offset, .. } => (*offset, Seq(0)),
            ReadError::Io(_) | ReadError::Foreign => (0, Seq(0)),
        };
        self.ok = false;
        self.problems.push(wrong.to_string());
        self.first_bad.get_or_insert(FirstBad { offset, seq, what: wrong.to_string() });
    }
}

/// Iterates over the frames of a ledger, and checks each against the ones before it. Stops at the end of the file, at
/// an incomplete write there, or after the first error.
pub struct Frames {
    scanner: Scanner<Box<dyn File>>,
    torn: Option<TornTail>,
    is_over: bool,
}

impl Frames {
    /// Opens a ledger file for reading. Ignores frames appended later.
    ///
    /// # Errors
    /// If the file can't be read, or its header is not that of a supported ledger.
    pub fn open(path: &Path) -> Result<Self, ReadError> {
        let file: Box<dyn File> = Box::new(fs::File::open(path)?);
        let len = file.size()?;
        Ok(Self { scanner: Scanner::new(file, len)?, torn: None, is_over: false })
    }

    /// Returns the incomplete write at the end, once the iterator has reached it.
    #[must_use]
    pub fn torn(&self) -> Option<TornTail> {
        self.torn
    }
}

impl Iterator for Frames {
    type Item = Result<Frame, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        match self.scanner.next() {
            Ok(Step::Frame(found)) => Some(Ok(found.frame)),
            Ok(step) => {
                self.is_over = true;
                if let Step::Torn(tail) = step {
                    self.torn = Some(tail);
                }
                None
            }
            Err(error) => {
                self.is_over = true;
                Some(Err(error))
            }
        }
    }
}
