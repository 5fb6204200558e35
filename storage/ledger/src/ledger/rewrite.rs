//! Replaces all rows for a new version of the program, and keeps the earlier ones in a copy.
//!
//! Both files are snapshots, so neither has a deleted row or an earlier value, which may have been stored as plain text.

use std::io;

use super::live::LiveRows;
use super::{CompactError, LEDGER_COPY, LEDGER_NEW, Ledger, Seq, is_disk_full};
use crate::row::Tables;

/// Why rows were not rewritten.
#[derive(Debug, thiserror::Error)]
pub enum RewriteError {
    /// The copy is incomplete, and the ledger was not changed.
    #[error("cannot save a copy of the ledger")]
    Copy(#[source] io::Error),
    /// The new file is not known to be in place.
    #[error(transparent)]
    Replace(#[from] CompactError),
}

impl RewriteError {
    /// Returns whether the only cause is a full disk.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Copy(error) | Self::Replace(CompactError::Io(error)) => is_disk_full(error),
            Self::Replace(CompactError::NotSynced(_) | CompactError::Read(_) | CompactError::Poisoned(_)) => false,
        }
    }
}

impl Ledger {
    /// Saves the `earlier` rows as [`LEDGER_COPY`], in place of any other copy. Then replaces all rows of the ledger with
    /// `rows`, which counts as one batch, and returns its number. After a crash, the ledger is unchanged, or it has the new
    /// rows and the copy is complete.
    ///
    /// # Errors
    /// If the disk fails, or is full.
    pub fn rewrite(&mut self, earlier: &Tables, rows: &Tables) -> Result<Seq, RewriteError> {
        self.sync().map_err(CompactError::from)?;
        if let Err(error) = self.save_copy(earlier) {
            // The file would only waste space, and the next opening removes it too.
            let _ = self.disk.remove(LEDGER_NEW);
            return Err(RewriteError::Copy(error));
        }
        self.replace(rows, Seq(self.last.0 + 1))?;
        self.live = LiveRows::of(rows);
        Ok(self.last)
    }

    fn save_copy(&self, rows: &Tables) -> io::Result<()> {
        self.write_new(rows, self.last)?;
        self.disk.rename(LEDGER_NEW, LEDGER_COPY)?;
        self.disk.sync()
    }
}
