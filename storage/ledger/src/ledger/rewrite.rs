//! Changes the rows for a new version of the program, and keeps the file as it was.

use std::io;

use super::file::{read_full, write_all};
use super::{AppendError, LEDGER_COPY, LEDGER_NEW, Ledger, Seq, is_disk_full};
use crate::row::Row;

/// The number of bytes that are copied at a time.
const CHUNK: u64 = 1024 * 1024;

/// Why rows were not rewritten.
#[derive(Debug, thiserror::Error)]
pub enum RewriteError {
    /// The copy is incomplete, and the ledger was not changed.
    #[error("cannot save a copy of the ledger")]
    Copy(#[source] io::Error),
    /// The batch is not known to be durable.
    #[error(transparent)]
    Append(#[from] AppendError),
}

impl RewriteError {
    /// Returns whether the only cause is a full disk.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        match self {
            Self::Copy(error) => is_disk_full(error),
            Self::Append(error) => error.is_disk_full(),
        }
    }
}

impl Ledger {
    /// Saves the file as [`LEDGER_COPY`], in place of any earlier copy. Then appends and syncs the rows as one batch,
    /// and returns its number. After a crash, the ledger has none of the rows, or it has all and the copy is complete.
    ///
    /// # Errors
    /// If the disk fails, or is full.
    pub fn rewrite(&mut self, rows: &[Row]) -> Result<Seq, RewriteError> {
        if let Err(error) = self.save_copy() {
            // The file would only waste space, and the next opening removes it too.
            let _ = self.disk.remove(LEDGER_NEW);
            return Err(RewriteError::Copy(error));
        }
        self.append([rows])?;
        Ok(self.sync().map_err(AppendError::from)?)
    }

    fn save_copy(&self) -> io::Result<()> {
        let mut copy = self.disk.create(LEDGER_NEW)?;
        let mut buffer = Vec::new();
        for offset in (0..self.len).step_by(CHUNK as usize) {
            buffer.resize(CHUNK.min(self.len - offset) as usize, 0);
            if read_full(&*self.file, offset, &mut buffer)? < buffer.len() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            write_all(&mut *copy, offset, &buffer)?;
        }
        copy.sync()?;
        self.disk.rename(LEDGER_NEW, LEDGER_COPY)?;
        self.disk.sync()
    }
}
