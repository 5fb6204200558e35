//! The ledger: the node's write-ahead log. Outputs that depend on a batch wait for this log only, never for the tables.
//!
//! It is one append-only file of framed, checksummed and hash-chained batches of rows. A batch is durable when
//! [`Ledger::sync`] returns after its [`Ledger::append`]. This module doesn't interpret rows, and reads no clock.
//!
//! ```text
//! append ─► append ─► sync ─► (outputs may leave) ─► … ─► compact: ledger.new ─► sync ─► rename ─► sync dir
//! ```
//!
//! | file | purpose |
//! |---|---|
//! | `frame.rs`, `scan.rs` | the format of a frame; reading all frames, and distinguishing torn writes from damage |
//! | `parts.rs` | a batch that takes several frames |
//! | `compact.rs`, `live.rs` | replaces a file that grew long with a shorter one; the size of that one |
//! | `rewrite.rs` | replaces all rows for an upgrade, and saves the earlier ones |
//! | `verify.rs` | reads a ledger without changing it |
//! | `lock.rs` | allows only one daemon for each data directory |
//! | `file.rs`, `fault.rs` | the disk interface of the ledger; an implementation for tests with injected faults |

mod compact;
mod file;
mod frame;
mod live;
mod lock;
mod parts;
mod rewrite;
mod scan;
mod verify;

#[cfg(test)]
pub(crate) mod fault;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::path::Path;
use std::time::Duration;

pub use self::compact::{CompactError, Compacted};
pub use self::frame::{Frame, Hash, Kind};
pub use self::lock::{DirLock, LockError};
pub use self::rewrite::RewriteError;
pub use self::scan::ReadError;
pub use self::verify::{FirstBad, Frames, Report, verify};

use self::file::{Disk, File, RealDisk, write_all};
use self::frame::Head;
use self::live::LiveRows;
use self::scan::{Scanner, Step};
use crate::row::{Row, Table, Tables};

/// Name of the ledger in the data directory.
pub const LEDGER: &str = "ledger";
/// Name of the copy from before the last upgrade.
pub const LEDGER_COPY: &str = "ledger.before-upgrade";
/// Name of a ledger that is still being written.
const LEDGER_NEW: &str = "ledger.new";

/// Sequence number of a batch, from 1 without gaps. 0 means before the first batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seq(pub u64);

impl fmt::Display for Seq {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Options for a ledger.
#[derive(Clone, Debug)]
pub struct Options {
    /// Largest frame in bytes; at most 64 MiB. A larger batch takes several.
    pub max_frame: usize,
    /// Smallest size in bytes at which compaction pays off.
    pub compact_above: u64,
    /// How long to wait if another process locks the data directory; it is usually shutting down.
    pub lock_timeout: Duration,
}

impl Default for Options {
    fn default() -> Self {
        // The largest frame that all versions read. 64 MiB: takes about a second to read.
        let max_frame = frame::BODY_MAX;
        let compact_above = 64 * 1024 * 1024;
        Self { max_frame, compact_above, lock_timeout: Duration::ZERO }
    }
}

/// Contents of a ledger when it was opened.
#[derive(Clone, Debug)]
pub struct Opened {
    /// State after all batches.
    pub rows: Tables,
    /// Last complete batch.
    pub last_seq: Seq,
    /// Incomplete write at the end, if a crash left one; it was cut off.
    pub torn: Option<TornTail>,
}

/// An incomplete write at the end of a ledger. The node has never promised anything that depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// Offset in the file.
    pub offset: u64,
    /// Length in bytes.
    pub bytes: u64,
}

/// Why a ledger can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The data directory is in use, or can't be locked.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The ledger is damaged, newer than this program, or unreadable; the file was not changed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A disk operation failed.
    #[error("cannot {doing} the ledger")]
    Io {
        /// The operation.
        doing: &'static str,
        /// The error from the operating system.
        source: io::Error,
    },
}

/// Why batches were not appended. Earlier batches are not affected.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The format has no room for the length of a row; nothing was written.
    #[error("a row is over the limit of 4 GiB")]
    TooLarge,
    /// The write failed, and its remains were cut off.
    #[error("cannot write to the ledger")]
    Io(#[source] io::Error),
    /// This failure or an earlier one left the end of the file in an unknown state.
    #[error(transparent)]
    Poisoned(#[from] Poisoned),
}

impl AppendError {
    /// Returns whether the only cause is a full disk: the same append can succeed once there is space.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Io(error) => is_disk_full(error),
            Self::TooLarge | Self::Poisoned(_) => false,
        }
    }
}

/// Returns whether an error means that the disk, or the user's quota on it, is full.
#[must_use]
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// The ledger rejects further operations: until it is opened again, nobody knows how much of it is on the disk.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the ledger was closed because it failed to {0}")]
pub struct Poisoned(String);

/// An open ledger.
pub struct Ledger {
    disk: Box<dyn Disk>,
    file: Box<dyn File>,
    options: Options,
    /// Length of all complete frames; the file ends after them.
    len: u64,
    last: Seq,
    durable: Seq,
    head: Hash,
    live: LiveRows,
    /// The tables from which rows were deleted since the last compaction.
    with_deleted_rows: BTreeSet<Table>,
    /// Smallest size from which compaction pays off; larger after a failed one.
    compact_at: u64,
    poisoned: Option<Poisoned>,
    _lock: Option<DirLock>,
}

impl Ledger {
    /// Opens or creates the ledger of a data directory, and locks the directory.
    ///
    /// # Errors
    /// If another process has locked the directory, or the ledger is damaged, newer than this program or unreadable.
    /// The file is not changed then. An incomplete write at the end is no error; it is cut off.
    pub fn open(dir: &Path, options: Options) -> Result<(Self, Opened), OpenError> {
        Self::open_locked(DirLock::take_within(dir, options.lock_timeout)?, dir, options)
    }

    /// Opens the ledger of a data directory with the caller's lock, and keeps the lock.
    ///
    /// # Errors
    /// Those of [`Ledger::open`], except for the lock.
    pub fn open_locked(lock: DirLock, dir: &Path, options: Options) -> Result<(Self, Opened), OpenError> {
        let (mut ledger, opened) = Self::open_on(Box::new(RealDisk::new(dir)), options)?;
        ledger._lock = Some(lock);
        Ok((ledger, opened))
    }

    /// Opens the ledger on any disk, without a lock.
    pub(crate) fn open_on(disk: Box<dyn Disk>, options: Options) -> Result<(Self, Opened), OpenError> {
        let io = |doing| move |source| OpenError::Io { doing, source };
        let mut file = match disk.open(LEDGER).map_err(io("open"))? {
            Some(file) => file,
            None => create(&*disk).map_err(io("create"))?,
        };
        // Remove the remains of an interrupted compaction.
        disk.remove(LEDGER_NEW).map_err(io("remove the unfinished copy of"))?;
        // A power failure could still undo a rename that is visible now, so sync the directory before relying on it.
        disk.sync().map_err(io("sync the directory of"))?;
        let size = file.size().map_err(io("read the size of"))?;

        let mut scanner = Scanner::new(&*file, size)?;
        let mut rows = Tables::default();
        let mut with_deleted_rows = BTreeSet::new();
        // Frames that no later frame reports as durable: offset and number.
        let mut unsure: Vec<(u64, Seq)> = Vec::new();
        let torn = loop {
            match scanner.next()? {
                Step::Frame(found) => {
                    let durable = found.frame.durable;
                    unsure.retain(|(_, seq)| *seq > durable);
                    if found.frame.kind == Kind::Batch {
                        unsure.push((found.offset, found.frame.seq));
                    }
                    with_deleted_rows.extend(tables_of_deletions(&found.frame.rows));
                    rows.extend(found.frame.rows);
                }
                Step::End => break None,
                Step::Torn(tail) => break Some(tail),
            }
        };
        let len = scanner.offset();
        let last = scanner.last();
        let head = scanner.head();
        drop(scanner);

        if let Some(TornTail { offset, bytes }) = torn {
            tracing::warn!(offset, bytes, "removing an incomplete write at the end of the ledger");
            file.truncate(len).map_err(io("remove an incomplete write from"))?;
        }
        if let Some(&(offset, _)) = unsure.first() {
            rewrite(&mut *file, offset, len).map_err(io("rewrite the end of"))?;
        }
        if torn.is_some() || !unsure.is_empty() {
            file.sync().map_err(io("sync"))?;
        }
        let compact_at = options.compact_above;
        let live = LiveRows::of(&rows);
        let opened = Opened { rows, last_seq: last, torn };
        let ledger = Self {
            disk,
            file,
            options,
            len,
            last,
            durable: last,
            head,
            live,
            with_deleted_rows,
            compact_at,
            poisoned: None,
            _lock: None,
        };
        Ok((ledger, opened))
    }

    /// Appends batches in one write, without a sync, and returns the number of the last one. Batches may be empty. None
    /// is durable before [`Ledger::sync`].
    ///
    /// # Errors
    /// Appends all batches or none. After [`AppendError::Io`] the ledger remains usable; [`AppendError::Poisoned`]
    /// closes it.
    pub fn append<'a>(&mut self, batches: impl IntoIterator<Item = &'a [Row]>) -> Result<Seq, AppendError> {
        self.usable()?;
        let mut last = self.last;
        let mut head = self.head;
        let mut bytes = Vec::new();
        let max = self.options.max_frame;
        let batches: Vec<&[Row]> = batches.into_iter().collect();
        for rows in &batches {
            last = Seq(last.0 + 1);
            let this = Head { kind: Kind::Batch, seq: last, durable: self.durable, previous: head };
            let rows = rows.iter().map(|row| (row.table, row.key.as_slice(), row.value.as_deref()));
            head = frame::encode(&mut bytes, max, &this, rows).ok_or(AppendError::TooLarge)?;
        }
        if let Err(error) = write_all(&mut *self.file, self.len, &bytes) {
            self.truncate_failed_write()?;
            return Err(AppendError::Io(error));
        }
        self.len += bytes.len() as u64;
        self.with_deleted_rows.extend(batches.iter().copied().flat_map(tables_of_deletions));
        batches.into_iter().flatten().for_each(|row| self.live.apply(row.table, &row.key, row.value.as_deref()));
        (self.last, self.head) = (last, head);
        Ok(last)
    }

    /// Returns when all appended batches are on the disk.
    ///
    /// # Errors
    /// A failed sync closes the ledger for good. It is never retried: the system may have dropped the pages that it
    /// could not write, and would then report success.
    pub fn sync(&mut self) -> Result<Seq, Poisoned> {
        self.usable()?;
        if self.durable < self.last {
            self.file.sync().map_err(|error| self.poison(format!("sync: {error}")))?;
            self.durable = self.last;
        }
        Ok(self.durable)
    }

    /// Returns the number of the last appended batch.
    #[must_use]
    pub fn last_seq(&self) -> Seq {
        self.last
    }

    /// Returns the length of the file in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.len
    }

    /// Removes the remains of a failed write after the last complete frame.
    fn truncate_failed_write(&mut self) -> Result<(), Poisoned> {
        let cut = self.file.truncate(self.len);
        // Sync, so that the removed bytes can't reappear after a crash, behind the batches that replaced them.
        cut.and_then(|()| self.file.sync())
            .map_err(|error| self.poison(format!("remove an incomplete write: {error}")))?;
        self.durable = self.last;
        Ok(())
    }

    fn usable(&self) -> Result<(), Poisoned> {
        self.poisoned.clone().map_or(Ok(()), Err)
    }

    fn poison(&mut self, what: String) -> Poisoned {
        self.poisoned.get_or_insert(Poisoned(what)).clone()
    }
}

impl fmt::Debug for Ledger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ledger").field("len", &self.len).field("last", &self.last).finish_non_exhaustive()
    }
}

fn tables_of_deletions(rows: &[Row]) -> impl Iterator<Item = Table> {
    rows.iter().filter(|row| row.value.is_none()).map(|row| row.table)
}

/// Creates a ledger under a temporary name first, so that a file named `ledger` is always complete.
fn create(disk: &dyn Disk) -> io::Result<Box<dyn File>> {
    let mut file = disk.create(LEDGER_NEW)?;
    write_all(&mut *file, 0, &frame::header(false))?;
    file.sync()?;
    disk.rename(LEDGER_NEW, LEDGER)?;
    disk.sync()?;
    Ok(file)
}

/// Writes existing bytes again. After a failed sync, some pages may exist only in memory, although the system considers
/// them written. Another sync alone would not write them.
fn rewrite(file: &mut dyn File, from: u64, to: u64) -> io::Result<()> {
    // 1 MiB at a time: after a crash this is one group of batches, usually a few kilobytes.
    let mut buffer = vec![0; 1024 * 1024];
    let mut offset = from;
    while offset < to {
        let want = buffer.len().min(usize::try_from(to - offset).unwrap_or(usize::MAX));
        let read = file::read_full(file, offset, &mut buffer[..want])?;
        if read == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        write_all(file, offset, &buffer[..read])?;
        offset += read as u64;
    }
    Ok(())
}
