//! Compaction: replaces a file that grew long with a new one that starts with a snapshot.
//!
//! The first frame of the snapshot contains the hash of the last frame that it replaces. So the chain continues, and an
//! older copy of the ledger can be matched to the newer one. After a crash at any point, the file `ledger` is complete.

use std::io;

use super::file::{File, write_all};
use super::frame::{self, Head, Kind};
use super::scan::{Scanner, Step};
use super::{Hash, LEDGER, LEDGER_NEW, Ledger, Poisoned, ReadError, Seq};
use crate::row::{Table, Tables};

/// Size in bytes at which a part of a snapshot ends, so that reading one stays cheap.
const PART: usize = 1024 * 1024;

/// Result of a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compacted {
    /// Previous length of the file, in bytes.
    pub before: u64,
    /// New length of the file, in bytes.
    pub after: u64,
}

/// Why a ledger was not compacted.
#[derive(Debug, thiserror::Error)]
pub enum CompactError {
    /// Some batches are not synced yet; nothing was changed.
    #[error("the ledger's latest changes (up to batch {0}) have not been flushed to disk yet")]
    NotSynced(Seq),
    /// Reading the ledger failed; it was not changed and remains usable.
    #[error("cannot read the ledger for compaction")]
    Read(#[from] ReadError),
    /// Writing the new file failed, and it was removed; the ledger was not changed and remains usable.
    #[error("cannot write the compacted ledger")]
    Io(#[source] io::Error),
    /// It is unknown which of the two files is named `ledger`.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
}

impl Ledger {
    /// Returns whether the file is larger than [`Options::compact_above`](super::Options::compact_above), and more than
    /// twice as large as its present rows.
    #[must_use]
    pub fn wants_compaction(&self) -> bool {
        self.len > self.compact_at.max(self.live_size().saturating_mul(2))
    }

    /// Returns the size of the present rows in bytes: about the length of the file after a compaction.
    #[must_use]
    pub fn live_size(&self) -> u64 {
        self.live.bytes()
    }

    /// Returns whether the file still has the values of rows that were deleted from this table.
    #[must_use]
    pub fn has_deleted_rows(&self, table: Table) -> bool {
        self.with_deleted_rows.contains(&table)
    }

    /// Replaces the file with one that starts with a snapshot of the state. Drops deleted rows, and earlier values.
    /// All batches must have been synced.
    ///
    /// # Errors
    /// After [`CompactError::Poisoned`] the ledger is closed. After all others it remains usable, and
    /// [`wants_compaction`](Self::wants_compaction) returns `false` until it has grown further.
    pub fn compact(&mut self) -> Result<Compacted, CompactError> {
        self.usable()?;
        if self.durable < self.last {
            return Err(CompactError::NotSynced(self.last));
        }
        let result = self.read_rows().map_err(CompactError::from).and_then(|rows| self.replace(&rows, self.last));
        if result.is_err() {
            self.compact_at = self.len.saturating_add(self.options.compact_above);
        }
        result
    }

    /// Replaces the file with a snapshot of these rows, as the state after the batch `seq`.
    pub(super) fn replace(&mut self, rows: &Tables, seq: Seq) -> Result<Compacted, CompactError> {
        let (mut file, len, head) = match self.write_new(rows, seq) {
            Ok(written) => written,
            Err(error) => {
                // The file would only waste space; the next opening removes it too.
                let _ = self.disk.remove(LEDGER_NEW);
                return Err(CompactError::Io(error));
            }
        };
        self.disk
            .rename(LEDGER_NEW, LEDGER)
            .and_then(|()| self.disk.sync())
            .map_err(|error| self.poison(format!("replace the file with the compacted one: {error}")))?;
        std::mem::swap(&mut self.file, &mut file);
        let before = std::mem::replace(&mut self.len, len);
        self.head = head;
        self.last = seq;
        self.durable = seq;
        self.with_deleted_rows.clear();
        self.compact_at = self.options.compact_above;
        Ok(Compacted { before, after: len })
    }

    /// Reads the state from the file, so that it need not be in memory.
    ///
    /// # Errors
    /// If the file can't be read, or is damaged.
    pub fn read_rows(&self) -> Result<Tables, ReadError> {
        let mut scanner = Scanner::new(&*self.file, self.len)?;
        let mut rows = Tables::default();
        loop {
            match scanner.next()? {
                Step::Frame(found) => rows.extend(found.frame.rows),
                Step::End if scanner.head() == self.head => return Ok(rows),
                Step::End | Step::Torn(_) => {
                    return Err(ReadError::Damaged {
                        offset: scanner.offset(),
                        seq: scanner.last(),
                        what: "the end of the file differs from the written data".to_owned(),
                    });
                }
            }
        }
    }

    /// Writes and syncs the new file; returns it with its length and the hash of its last frame.
    pub(super) fn write_new(&self, tables: &Tables, seq: Seq) -> io::Result<(Box<dyn File>, u64, Hash)> {
        let mut file = self.disk.create(LEDGER_NEW)?;
        let mut len = 0;
        let mut write = |bytes: &[u8]| {
            write_all(&mut *file, len, bytes)?;
            len += bytes.len() as u64;
            io::Result::Ok(())
        };
        write(&frame::header(true))?;
        let mut previous = self.head;
        let mut rows = tables.all().map(|(table, key, value)| (table, key, Some(value))).peekable();
        loop {
            let mut part = Vec::new();
            let mut size = 0;
            while let Some(row) =
                rows.next_if(|(_, key, value)| part.is_empty() || size + frame::row_len(key, *value) <= PART)
            {
                size += frame::row_len(row.1, row.2);
                part.push(row);
            }
            let last = rows.peek().is_none();
            let head = Head { kind: Kind::Snapshot { last }, seq, durable: seq, previous };
            let mut bytes = Vec::new();
            previous = frame::encode(&mut bytes, frame::BODY_MAX, &head, part)
                .ok_or_else(|| io::Error::other("a row exceeds the maximum size of a ledger record"))?;
            write(&bytes)?;
            if last {
                break;
            }
        }
        file.sync()?;
        Ok((file, len, previous))
    }
}
