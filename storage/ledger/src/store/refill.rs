//! Replaces tables that take far more room than their rows. sled appends every change, and keeps the room of deleted rows.

use std::fs;
use std::io;
use std::path::Path;

use walkdir::{WalkDir, os::unix::MetadataExt as _};

use super::{Store, StoreError};
use crate::ledger::Seq;
use crate::row::Tables;

/// Name of the replaced tables until they are removed, so that a crash leaves no half of them under their own name.
const REPLACED: &str = "tables.old";

impl Store {
    /// Returns the room that the tables take on the disk, in bytes; 0 if their files can't be listed.
    #[must_use]
    pub fn size(&self) -> u64 {
        room(&self.dir).unwrap_or(0)
    }

    /// Replaces the tables with new ones that contain exactly these rows, and the same listings. After a crash in between, the next start fills them.
    ///
    /// # Errors
    /// If the old tables can't be moved, or the new ones can't be written.
    pub fn refill(self, rows: &Tables, seq: Seq) -> Result<Self, StoreError> {
        let listings = self.copy_listings()?;
        let Self { db, dir } = self;
        drop(db);
        let data_dir = dir.parent().unwrap_or(Path::new(""));
        remove_replaced(data_dir);
        fs::rename(&dir, data_dir.join(REPLACED)).map_err(|source| StoreError::Io { dir: dir.clone(), source })?;
        let store = Self::open(data_dir)?;
        store.clear_and_fill(rows, seq)?;
        store.guarded(|db| db.apply_batch(listings))?;
        store.flush_lazily()?;
        Ok(store)
    }
}

/// Removes replaced tables. They only waste room, so a failure is no error.
pub(super) fn remove_replaced(data_dir: &Path) {
    let _ = fs::remove_dir_all(data_dir.join(REPLACED));
}

/// Counts blocks instead of lengths, since sled's file has holes.
fn room(dir: &Path) -> io::Result<u64> {
    WalkDir::new(dir).min_depth(1).into_iter().try_fold(0, |sum, entry| {
        let found = entry?.metadata()?;
        Ok(if found.is_dir() { sum } else { sum + found.blocks() * 512 })
    })
}
