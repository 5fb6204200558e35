//! Reads a ledger from the first frame to the last, and distinguishes torn writes from damage.
//!
//! An invalid frame is *torn* if no later frame shows that it was ever on disk. It may then be cut off with everything
//! after it: a crash during a write can leave any mixture of old and new pages, so intact frames may follow a gap. A
//! frame is *damaged* if a later intact frame reports that it had been synced, or if it is intact itself but in the
//! wrong place.

use std::io;
use std::ops::Deref;

use super::file::{File, read_full};
use super::frame::{self, BadBody, BadHeader, Frame, Hash, Kind};
use super::parts::Parts;
use super::{Seq, TornTail};

/// Bytes to read from the disk at a time.
const CHUNK: usize = 256 * 1024;

/// Why a ledger can't be read. The file was not changed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The disk returned an error.
    #[error("cannot read the ledger")]
    Io(#[from] io::Error),
    /// The file is not a ledger.
    #[error("this file is not a ledger")]
    Foreign,
    /// A later version of this program wrote it.
    #[error(
        "the ledger data at byte {offset} has version {version}, which is newer than this program: use a newer tombolo"
    )]
    Newer {
        /// Offset in the file.
        offset: u64,
        /// The version in the file.
        version: u16,
    },
    /// A batch that had been synced is missing or changed.
    #[error("the ledger is damaged at byte {offset}, batch {seq}: {what}; the file was not changed")]
    Damaged {
        /// Offset in the file.
        offset: u64,
        /// Number of the expected batch.
        seq: Seq,
        /// The problem.
        what: String,
    },
}

/// A frame and its offset.
pub(super) struct LocatedFrame {
    pub(super) offset: u64,
    pub(super) frame: Frame,
}

/// Result of reading the next frame.
pub(super) enum Step {
    Frame(LocatedFrame),
    End,
    Torn(TornTail),
}

/// Reads frames in order, and checks each against the ones before it.
pub(super) struct Scanner<F> {
    window: Window<F>,
    /// Offset of the next frame.
    offset: u64,
    /// Number and hash of the last frame; zeros before the first.
    last: Seq,
    head: Hash,
    /// Whether the next frame must be part of a snapshot.
    in_snapshot: bool,
    /// Whether any frame has been read.
    has_read: bool,
}

impl<F: Deref<Target = dyn File>> Scanner<F> {
    /// Reads the header of a file, of which only the first `len` bytes count.
    pub(super) fn new(file: F, len: u64) -> Result<Self, ReadError> {
        let mut window = Window { file, len, start: 0, bytes: Vec::new() };
        let damaged = |what: &str| ReadError::Damaged { offset: 0, seq: Seq(0), what: what.to_owned() };
        let bytes = window.array(0)?.ok_or_else(|| damaged("the file ends inside its header"))?;
        let in_snapshot = frame::read_header(&bytes).map_err(|bad| match bad {
            BadHeader::Foreign => ReadError::Foreign,
            BadHeader::Newer(version) => ReadError::Newer { offset: 0, version },
            BadHeader::Damaged => damaged("the header's checksum is wrong"),
        })?;
        let offset = frame::HEADER as u64;
        Ok(Self { window, offset, last: Seq(0), head: [0; 32], in_snapshot, has_read: false })
    }

    /// Returns the offset of the next frame.
    pub(super) fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the number of the last frame.
    pub(super) fn last(&self) -> Seq {
        self.last
    }

    /// Returns the hash of the last frame.
    pub(super) fn head(&self) -> Hash {
        self.head
    }

    /// Reads the next frame. Don't call it again after an error or the end.
    pub(super) fn next(&mut self) -> Result<Step, ReadError> {
        let offset = self.offset;
        if offset == self.window.len && !self.in_snapshot {
            return Ok(Step::End);
        }
        let mut end = offset;
        let mut parts = Parts::default();
        let body = loop {
            let is_first = end == offset;
            let Some(body) = self.window.intact_body(end)? else {
                return self.torn_or_damaged(end);
            };
            end += (frame::PREFIX + body.len()) as u64;
            if is_first && body.first() != Some(&frame::PART_VERSION) {
                break body;
            }
            match parts.add(body) {
                Some(true) => break parts.body.as_slice(),
                Some(false) => {}
                None => {
                    return Err(self.damaged("the records that make up one large change are out of order".to_owned()));
                }
            }
        };
        let hash = frame::hash(body);
        let frame = match frame::decode(body) {
            Ok(frame) => frame,
            Err(BadBody::Newer(version)) => return Err(ReadError::Newer { offset, version: version.into() }),
            Err(bad) => return Err(self.damaged(bad.to_string())),
        };
        if let Some(what) = self.placement_error(&frame) {
            return Err(self.damaged(what));
        }
        self.in_snapshot = frame.kind == Kind::Snapshot { last: false };
        self.has_read = true;
        self.offset = end;
        self.last = frame.seq;
        self.head = hash;
        Ok(Step::Frame(LocatedFrame { offset, frame }))
    }

    /// Returns the problem if an intact frame doesn't belong here.
    fn placement_error(&self, frame: &Frame) -> Option<String> {
        let is_snapshot = frame.kind != Kind::Batch;
        if is_snapshot != self.in_snapshot {
            return Some(
                "the records are out of order: the initial snapshot must come before all later changes".to_owned(),
            );
        }
        // The first frame of a snapshot contains the last hash of the chain that it replaces.
        let is_anchor = is_snapshot && !self.has_read;
        if !is_anchor && frame.previous != self.head {
            return Some(
                "a record doesn't contain the hash of the record before it, so the hash chain is broken".to_owned(),
            );
        }
        let expected = if is_snapshot { self.last } else { Seq(self.last.0.saturating_add(1)) };
        if !is_anchor && frame.seq != expected {
            return Some(format!("unexpected batch number {}", frame.seq));
        }
        None
    }

    fn damaged(&self, what: String) -> ReadError {
        ReadError::Damaged { offset: self.offset, seq: Seq(self.last.0.saturating_add(1)), what }
    }

    /// Judges the next batch, whose frame at `invalid` is invalid. A batch in parts is torn as a whole.
    fn torn_or_damaged(&mut self, invalid: u64) -> Result<Step, ReadError> {
        // A snapshot is complete and synced before its file is renamed to `ledger`, so it can't be torn.
        if self.in_snapshot {
            return Err(self.damaged("the snapshot is incomplete, or its checksum is wrong".to_owned()));
        }
        let bad = Seq(self.last.0.saturating_add(1));
        for offset in invalid + 1..self.window.len {
            if self.window.confirms_durable(offset, bad)? {
                return Err(self.damaged(format!(
                    "the checksum is wrong, and an interrupted write can't be the cause, because a valid record \
                     follows at byte {offset}"
                )));
            }
        }
        Ok(Step::Torn(TornTail { offset: self.offset, bytes: self.window.len - self.offset }))
    }
}

/// A buffered part of the file, which moves as the scanner reads.
struct Window<F> {
    file: F,
    len: u64,
    start: u64,
    bytes: Vec<u8>,
}

impl<F: Deref<Target = dyn File>> Window<F> {
    /// Returns `len` bytes from `offset` on; `None` if the file ends before.
    fn get(&mut self, offset: u64, len: usize) -> io::Result<Option<&[u8]>> {
        if offset.checked_add(len as u64).is_none_or(|end| end > self.len) {
            return Ok(None);
        }
        let have = self.start..self.start + self.bytes.len() as u64;
        if !have.contains(&offset) || offset + len as u64 > have.end {
            let more = len.max(CHUNK).min((self.len - offset) as usize);
            self.bytes.resize(more, 0);
            let filled = read_full(&*self.file, offset, &mut self.bytes)?;
            self.bytes.truncate(filled);
            self.start = offset;
        }
        let from = (offset - self.start) as usize;
        Ok(self.bytes.get(from..from + len))
    }

    fn array<const N: usize>(&mut self, offset: u64) -> io::Result<Option<[u8; N]>> {
        Ok(self.get(offset, N)?.and_then(|bytes| bytes.try_into().ok()))
    }

    /// Returns the body of the frame at `offset`, if it is complete and its checksum matches.
    fn intact_body(&mut self, offset: u64) -> io::Result<Option<&[u8]>> {
        let Some(prefix) = self.array(offset)? else { return Ok(None) };
        let (length, crc) = frame::read_prefix(prefix);
        if !(frame::BODY_MIN..=frame::BODY_MAX).contains(&length) {
            return Ok(None);
        }
        let body = self.get(offset + frame::PREFIX as u64, length)?;
        Ok(body.filter(|body| frame::is_intact(body, crc)))
    }

    /// Returns whether an intact frame starts at `offset` and reports that batch `seq` had been synced.
    fn confirms_durable(&mut self, offset: u64, seq: Seq) -> io::Result<bool> {
        let start = self.get(offset, frame::PREFIX + frame::BODY_MIN)?;
        let Some(Ok((head, _))) = start.map(|bytes| frame::decode_head(&bytes[frame::PREFIX..])) else {
            return Ok(false);
        };
        // Do cheap checks first: this runs for every byte after an invalid frame.
        let plausible = head.kind == Kind::Batch && head.durable >= seq && head.seq > head.durable;
        Ok(plausible && self.intact_body(offset)?.is_some())
    }
}
