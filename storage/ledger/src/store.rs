//! The tables in sled: a projection of the ledger, updated after it. This is the only file that uses sled.
//!
//! No output depends on the tables, so flushes may happen late. sled's own flush is not a safe sync anyway: it ends in
//! `sync_file_range`, and sled never syncs the separate files of large values. After a crash, the tables recover lost
//! rows from the ledger.
//!
//! All tables share one tree with the key `1, table, key`, so that rows and their sequence number change in one
//! `Batch`, which sled recovers completely or not at all. A tree for each table would need a transaction over several
//! trees, which records its reads and may retry: costs without a benefit for a single writer.
//!
//! `panic_output.rs` suppresses sled's panic messages where this module reports the failure itself. `refill.rs` replaces tables
//! that have grown too large. `checksums.rs` saves reading those that equal the ledger. `listings.rs` holds what users read, and
//! `shared.rs` lets several threads use the tables.

mod checksums;
mod listings;
mod panic_output;
mod refill;
mod shared;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

pub use self::checksums::Checksums;
use self::panic_output::without_panic_output;
pub use self::shared::SharedStore;
use crate::ledger::{Opened, Seq, is_disk_full};
use crate::row::{Row, Table, Tables};

/// Name of the tables in the data directory.
pub const TABLES: &str = "tables";

/// Prefix of tables that a repair moved aside; a number follows.
const DAMAGED_PREFIX: &str = "tables.damaged-";

/// First byte of the keys for metadata, for rows and for listings.
const META: u8 = 0;
const ROW: u8 = 1;
const LISTING: u8 = 2;
/// Key of the last applied sequence number; absent while the tables are being filled.
const APPLIED: &[u8] = &[META, b'a'];
/// Key of the version that wrote the tables.
const VERSION: &[u8] = &[META, b'v'];
/// Current version of keys and values.
const CURRENT: u8 = 1;
/// Maximum number of rows in one batch when writing many: limits a batch to some megabytes of sled's buffers.
const CHUNK: usize = 1000;
/// Number of attempts to take sled's lock, and the pause between them: two seconds in total, where a millisecond is
/// usual.
const LOCK_TRIES: u32 = 200;
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// Size of sled's cache in bytes; its default of 1 GiB is more than a small node has. Only listings are read after the start.
const CACHE: u64 = 16 * 1024 * 1024;

/// Why the tables can't be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// They contradict the ledger, or sled can't read them. They were not changed.
    #[error(
        "the tables in {} are damaged ({what}); run `tombolo repair` to rebuild them from the ledger", dir.display()
    )]
    Damaged {
        /// Directory of the tables.
        dir: PathBuf,
        /// The problem.
        what: String,
    },
    /// They contain batches that the ledger doesn't have: the ledger lost its end, or is an older copy.
    #[error(
        "the database tables in {} contain changes that the ledger lacks (they are at batch {applied}, but the \
         ledger ends at batch {ledger}): restore the complete ledger if you have it, or run `tombolo repair` to \
         rebuild the tables from the current ledger", dir.display()
    )]
    Ahead {
        /// Directory of the tables.
        dir: PathBuf,
        /// Last applied batch.
        applied: Seq,
        /// Last batch in the ledger.
        ledger: Seq,
    },
    /// A later version of this program wrote them.
    #[error(
        "the tables in {} have version {version}, which is newer than this program: use a newer tombolo", dir.display()
    )]
    Newer {
        /// Directory of the tables.
        dir: PathBuf,
        /// The version in the tables.
        version: u8,
    },
    /// A disk operation failed.
    #[error(
        "cannot access the tables in {} (if the disk is healthy, run `tombolo repair` to rebuild them)", dir.display()
    )]
    Io {
        /// Directory of the tables.
        dir: PathBuf,
        /// The error from the operating system.
        source: io::Error,
    },
}

impl StoreError {
    /// Returns whether the only cause is a full disk.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Io { source, .. } => is_disk_full(source),
            Self::Damaged { .. } | Self::Ahead { .. } | Self::Newer { .. } => false,
        }
    }

    /// Returns the problem if new tables would solve it. The other errors say something about the ledger, the program or the machine.
    #[must_use]
    pub fn damage(&self) -> Option<String> {
        match self {
            Self::Damaged { what, .. } => Some(what.clone()),
            Self::Io { source, .. } if is_disk_full(source) || is_locked(source) => None,
            Self::Io { source, .. } => Some(source.to_string()),
            Self::Ahead { .. } | Self::Newer { .. } => None,
        }
    }
}

/// Result of a repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repaired {
    /// New path of the previous tables, if there were any.
    pub aside: Option<PathBuf>,
    /// Number of rows in the new tables.
    pub rows: usize,
}

/// The open tables. Clones share them: one may write rows, and all may read.
#[derive(Clone)]
pub struct Store {
    db: sled::Db,
    dir: PathBuf,
}

impl Store {
    /// Opens or creates the tables of a data directory.
    ///
    /// # Errors
    /// If they are damaged, as far as sled detects it, or newer than this program. sled's own recovery may write to its
    /// files.
    pub fn open(data_dir: &Path) -> Result<Self, StoreError> {
        let dir = data_dir.join(TABLES);
        refill::remove_replaced(data_dir);
        let db = open_with_retry(&dir)?;
        let store = Self { db, dir };
        match store.guarded(|db| db.get(VERSION))?.as_deref() {
            Some([CURRENT]) => {}
            Some([version]) if *version > CURRENT => {
                return Err(StoreError::Newer { dir: store.dir, version: *version });
            }
            None if store.guarded(|db| Ok(db.is_empty()))? => {
                store.guarded(|db| db.insert(VERSION, &[CURRENT]))?;
            }
            _ => return Err(store.damaged("invalid version")),
        }
        Ok(store)
    }

    /// Returns the last applied batch; 0 before the first, and while the tables are being filled.
    ///
    /// # Errors
    /// If sled can't read it.
    pub fn applied(&self) -> Result<Seq, StoreError> {
        let bytes = self.guarded(|db| db.get(APPLIED))?;
        match bytes.as_deref().map(<[u8; 8]>::try_from) {
            None => Ok(Seq(0)),
            Some(Ok(bytes)) => Ok(Seq(u64::from_be_bytes(bytes))),
            Some(Err(_)) => Err(self.damaged("invalid batch number")),
        }
    }

    /// Atomically applies the rows of all new batches up to `seq`, and records `seq`.
    ///
    /// # Errors
    /// If sled fails; [`Store::catch_up`] then repairs the tables.
    pub fn apply<'a>(&self, seq: Seq, rows: impl IntoIterator<Item = &'a Row>) -> Result<(), StoreError> {
        let mut batch = sled::Batch::default();
        for row in rows {
            match &row.value {
                Some(value) => batch.insert(place(row.table, &row.key), value.as_slice()),
                None => batch.remove(place(row.table, &row.key)),
            }
        }
        batch.insert(APPLIED, &seq.0.to_be_bytes());
        self.guarded(|db| db.apply_batch(batch))
    }

    /// Returns the rows of a table as (key, value), ordered by key.
    ///
    /// # Errors
    /// If sled can't read all of them.
    pub fn iter(&self, table: Table) -> Result<impl Iterator<Item = (Vec<u8>, Vec<u8>)>, StoreError> {
        // Read all rows here, since sled may panic in between, and only `guarded` catches that.
        let rows = self.guarded(|db| {
            db.scan_prefix([ROW, table.0])
                .map(|row| row.map(|(key, value)| (key.get(2..).unwrap_or_default().to_vec(), value.to_vec())))
                .collect::<Result<Vec<_>, _>>()
        })?;
        Ok(rows.into_iter())
    }

    /// Returns the value of a row, if it exists.
    ///
    /// # Errors
    /// If sled can't read it.
    pub fn value(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(self.guarded(|db| db.get(place(table, key)))?.map(|value| value.to_vec()))
    }

    /// Brings the tables up to date with the ledger, once at the start, by writing the rows that differ. If the tables
    /// differ although they report the ledger's sequence number, they are damaged.
    ///
    /// # Errors
    /// If the tables are ahead of the ledger, contradict it, or can't be read. They are not changed then.
    pub fn catch_up(&self, opened: &Opened) -> Result<(), StoreError> {
        self.catch_up_knowing(opened, &Checksums::default())
    }

    /// Does the same as [`Store::catch_up`], but reads no table whose present checksum is `known` and equals that of the ledger.
    ///
    /// # Errors
    /// Those of [`Store::catch_up`].
    pub fn catch_up_knowing(&self, opened: &Opened, known: &Checksums) -> Result<(), StoreError> {
        let applied = self.applied()?;
        if applied > opened.last_seq {
            return Err(StoreError::Ahead { dir: self.dir.clone(), applied, ledger: opened.last_seq });
        }
        let differences = self.differences(&opened.rows, &known.equal_to(&opened.rows))?;
        if applied == opened.last_seq {
            return match differences.len() {
                0 => Ok(()),
                rows => Err(self.damaged(&format!("{rows} rows differ from the ledger at batch {applied}"))),
            };
        }
        tracing::info!(%applied, ledger = %opened.last_seq, rows = differences.len(), "updating the database tables from the ledger");
        self.write_many(&differences, opened.last_seq)
    }

    /// Changes the tables to contain exactly these rows.
    ///
    /// # Errors
    /// If sled fails.
    pub fn clear_and_fill(&self, rows: &Tables, seq: Seq) -> Result<(), StoreError> {
        let differences = self.differences(rows, &[])?;
        self.write_many(&differences, seq)
    }

    /// Makes sled write its buffers to disk. The time doesn't matter for correctness, but frequent flushes leave less
    /// to catch up after a crash.
    ///
    /// # Errors
    /// If sled fails.
    pub fn flush_lazily(&self) -> Result<(), StoreError> {
        self.guarded(|db| db.flush().map(drop))
    }

    /// Returns the changes that turn the tables into `wanted`, except for the `equal` ones, which are in their order.
    fn differences(&self, wanted: &Tables, equal: &[Table]) -> Result<Vec<Row>, StoreError> {
        let mut wanted = wanted.all().filter(|(table, ..)| !equal.contains(table)).peekable();
        let after = |table: &Table| table.0.checked_add(1).map_or(vec![ROW + 1], |next| vec![ROW, next]);
        let starts = [vec![ROW]].into_iter().chain(equal.iter().map(after));
        let ends = equal.iter().map(|table| vec![ROW, table.0]).chain([vec![ROW + 1]]);
        let differences = self.guarded(|db| {
            let mut differences = Vec::new();
            for row in starts.zip(ends).filter(|(start, end)| start < end).flat_map(|(start, end)| db.range(start..end))
            {
                let (place, value) = row?;
                // This program never writes a row without a table; treat it as one of table 0, so that it is deleted.
                let (table, key) = match place.get(1..) {
                    Some([table, key @ ..]) => (Table(*table), key),
                    _ => (Table(0), &[][..]),
                };
                while let Some((t, k, v)) =
                    wanted.next_if(|(wanted_table, wanted_key, _)| (*wanted_table, *wanted_key) < (table, key))
                {
                    differences.push(Row::put(t, k, v));
                }
                match wanted.next_if(|(wanted_table, wanted_key, _)| (*wanted_table, *wanted_key) == (table, key)) {
                    Some((_, _, v)) if v == &*value => {}
                    Some((_, _, v)) => differences.push(Row::put(table, key, v)),
                    None => differences.push(Row::removed(table, key)),
                }
            }
            Ok(differences)
        });
        let mut differences = differences?;
        differences.extend(wanted.map(|(table, key, value)| Row::put(table, key, value)));
        Ok(differences)
    }

    fn write_many(&self, rows: &[Row], seq: Seq) -> Result<(), StoreError> {
        steps(rows, seq).try_for_each(|(seq, rows)| self.apply(seq, rows))
    }

    fn guarded<T>(&self, operation: impl FnOnce(&sled::Db) -> sled::Result<T>) -> Result<T, StoreError> {
        guarded(&self.dir, || operation(&self.db))
    }

    fn damaged(&self, what: &str) -> StoreError {
        StoreError::Damaged { dir: self.dir.clone(), what: what.to_owned() }
    }
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").field("dir", &self.dir).finish_non_exhaustive()
    }
}

/// Splits rows into chunks with the sequence number to record after each. It is 0 for all but the last, so that the
/// next start repairs the tables after a crash in between.
fn steps(rows: &[Row], seq: Seq) -> impl Iterator<Item = (Seq, &[Row])> {
    let (chunks, last) = rows.split_at(rows.len() - rows.len() % CHUNK);
    chunks.chunks(CHUNK).map(|chunk| (Seq(0), chunk)).chain([(seq, last)])
}

/// Rebuilds the tables of a data directory from its ledger, which the caller has opened and so locked. Moves the
/// previous tables to `tables.damaged-N`, and removes those of earlier repairs, since the ledger has all their data.
///
/// # Errors
/// If the old tables can't be moved, or the new ones can't be written.
pub fn repair(data_dir: &Path, opened: &Opened) -> Result<Repaired, StoreError> {
    let dir = data_dir.join(TABLES);
    let aside = move_aside(data_dir, &dir).map_err(|source| StoreError::Io { dir: dir.clone(), source })?;
    let store = Store::open(data_dir)?;
    store.clear_and_fill(&opened.rows, opened.last_seq)?;
    store.flush_lazily()?;
    Ok(Repaired { aside, rows: opened.rows.len() })
}

/// Moves the tables aside, and removes those that earlier repairs moved.
fn move_aside(data_dir: &Path, dir: &Path) -> io::Result<Option<PathBuf>> {
    if !dir.try_exists()? {
        return Ok(None);
    }
    let before = aside(data_dir)?;
    let number = before.last_key_value().map_or(1, |(last, _)| last.saturating_add(1));
    let aside = data_dir.join(format!("{DAMAGED_PREFIX}{number}"));
    fs::rename(dir, &aside)?;
    // A file may have taken the place of the folder.
    before.values().try_for_each(|old| fs::remove_file(old).or_else(|_| fs::remove_dir_all(old)))?;
    Ok(Some(aside))
}

/// Returns the tables that repairs have moved aside, by number.
fn aside(data_dir: &Path) -> io::Result<BTreeMap<u32, PathBuf>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(data_dir)? {
        let entry = entry?;
        let name = entry.file_name();
        if let Some(number) = name.to_str().and_then(|name| name.strip_prefix(DAMAGED_PREFIX)?.parse().ok()) {
            found.insert(number, entry.path());
        }
    }
    Ok(found)
}

fn place(table: Table, key: &[u8]) -> Vec<u8> {
    [&[ROW, table.0], key].concat()
}

/// Opens sled, and waits briefly for its lock. This process has locked the data directory, so only a background thread
/// of sled can still hold it, for a moment after this process has dropped its last store.
fn open_with_retry(dir: &Path) -> Result<sled::Db, StoreError> {
    let mut tries_left = LOCK_TRIES;
    loop {
        // Disable the flush timer: the writer of the tables decides when to flush.
        let config = sled::Config::new().path(dir).flush_every_ms(None).cache_capacity(CACHE);
        match guarded(dir, || config.open()) {
            Err(StoreError::Io { source, .. }) if tries_left > 0 && is_locked(&source) => {
                tries_left -= 1;
                thread::park_timeout(RETRY_PAUSE);
            }
            other => return other,
        }
    }
}

/// Returns whether another process has the tables open. sled's error has no kind of its own for that.
fn is_locked(error: &io::Error) -> bool {
    error.to_string().contains("acquire lock")
}

/// Runs an operation of sled, and converts panics to errors. sled checks its files with assertions, so damaged files
/// can cause panics that we can't prevent in advance. Catching them here gives the user one clear message. After an
/// error, callers must drop the store, since the panic may have left it inconsistent.
fn guarded<T>(dir: &Path, operation: impl FnOnce() -> sled::Result<T>) -> Result<T, StoreError> {
    let dir = dir.to_owned();
    match without_panic_output(|| catch_unwind(AssertUnwindSafe(operation))) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(sled::Error::Io(source))) => Err(StoreError::Io { dir, source }),
        Ok(Err(error)) => Err(StoreError::Damaged { dir, what: error.to_string() }),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or_default();
            tracing::debug!(panic = text, "sled panicked");
            Err(StoreError::Damaged { dir, what: "the database engine (sled) cannot read its files".to_owned() })
        }
    }
}
