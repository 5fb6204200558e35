//! Keeps the ledger and the tables near the size of their rows, and erases deleted rows that may have secrets.
//!
//! Batches wait meanwhile. So a busy node compacts only a file that is long and half waste, and a quiet one much earlier.

use super::{CommitError, Worker};
use crate::{causes::sentence, ledger::CompactError, row::Row};

/// Waste in the file, beyond a quarter of its rows, that the next quiet moment removes; and that a regular round removes.
const MUCH_WASTE: u64 = 1024 * 1024;
const LITTLE_WASTE: u64 = 1024;
/// Idle times between two regular rounds: ten minutes, in which an idle node stores its time ten times.
const TIDY_INTERVAL: u64 = 600;
/// Idle times that an erasure waits at least, so that it covers many deletions and rarely delays a batch.
const ERASURE_DELAY: u64 = 10;
/// Bytes of rows for each idle time that an erasure waits, up to a regular round: it rewrites all rows.
const ERASURE_BYTES: u64 = 256 * 1024;
/// Room that the tables may take: so many times their rows, and a few blocks. New tables take about twice their rows.
const TABLES_FACTOR: u64 = 4;
const TABLES_SLACK: u64 = 32 * 1024;
/// Most rows, in bytes, that a busy node writes to new tables: that takes less time than a compaction.
const BUSY_REFILL: u64 = 32 * 1024 * 1024;
/// Deleted rows in one batch from which the tables wait to be replaced: sled takes kilobytes of memory for each, and keeps them.
const MANY_DELETED: usize = 2048;
/// Changed rows that may wait for the next larger change, or for the end of the run.
const FEW_ROWS: usize = 16;

#[derive(Default)]
pub(super) struct Tidying {
    /// Whether the tables have stayed at an earlier batch.
    pub(super) are_tables_behind: bool,
    idle_times: u64,
    /// Idle times for which the ledger has had deleted rows to erase.
    erasure_waited: u64,
    /// Whether sled's files may still have the values of rows that must be erased.
    must_erase_tables: bool,
    /// Whether the latest compaction has failed or found no room; then only regular rounds try again.
    has_failed: bool,
    /// Whether the size of the tables was checked since the start, and since the latest compaction.
    are_tables_checked: bool,
    /// The least room that new tables take beyond their factor, as last seen. Without it, they might be replaced in every round.
    tables_excess: u64,
}

impl<T> Worker<T> {
    /// Notes the rows of a durable batch for the tables.
    pub(super) fn note_rows(&mut self, rows: Vec<Row>) {
        if rows.iter().filter(|row| row.value.is_none()).count() >= MANY_DELETED {
            (self.tidying.are_tables_behind, self.tidying.are_tables_checked) = (true, false);
        }
        if self.tidying.are_tables_behind {
            self.pending_rows.clear();
        } else if self.store.is_open() {
            self.pending_rows.extend(rows.into_iter().map(|row| ((row.table, row.key), row.value)));
        }
    }

    /// Returns whether the tables lack only new values of a few rows, such as the time of an idle node. sled would append each value.
    pub(super) fn can_pending_rows_wait(&self) -> bool {
        if !(1..=FEW_ROWS).contains(&self.pending_rows.len()) {
            return false;
        }
        self.pending_rows.iter().all(|((table, key), value)| {
            value.is_some() && self.store.with(|store| store.value(*table, key)).flatten().is_some()
        })
    }

    /// Tidies between two groups of batches.
    pub(super) fn tidy_while_busy(&mut self) -> Result<(), CommitError> {
        if self.ledger.wants_compaction() {
            self.compact()?;
            if self.ledger.live_size() <= BUSY_REFILL {
                self.check_tables();
            }
        }
        Ok(())
    }

    /// Tidies after a time without batches.
    pub(super) fn tidy_while_idle(&mut self) -> Result<(), CommitError> {
        self.tidying.idle_times += 1;
        let is_regular = self.tidying.idle_times.is_multiple_of(TIDY_INTERVAL);
        let live = self.ledger.live_size();
        let allowed = live + live / 4 + if is_regular { LITTLE_WASTE } else { MUCH_WASTE };
        if self.has_rows_to_erase() {
            self.tidying.erasure_waited += 1;
        }
        let must_erase = self.tidying.erasure_waited >= (live / ERASURE_BYTES).clamp(ERASURE_DELAY, TIDY_INTERVAL);
        if (must_erase || self.ledger.size() > allowed) && (is_regular || !self.tidying.has_failed) {
            self.tidying.has_failed = true;
            // An attempt without room would fill the disk for others, too.
            if (self.free_space)().is_ok_and(|free| free > live) {
                self.compact()?;
            }
        }
        if is_regular || !self.tidying.are_tables_checked {
            self.check_tables();
        }
        Ok(())
    }

    fn has_rows_to_erase(&self) -> bool {
        self.settings.erased_tables.iter().any(|table| self.ledger.has_deleted_rows(*table))
    }

    fn compact(&mut self) -> Result<(), CommitError> {
        self.tidying.must_erase_tables |= self.has_rows_to_erase();
        let result = self.ledger.compact();
        self.tidying.has_failed = result.is_err();
        match result {
            Ok(done) => {
                self.monitor.compacted();
                self.tidying.are_tables_checked = false;
                self.tidying.erasure_waited = 0;
                // The log of an idle node would grow otherwise.
                if done.before > MUCH_WASTE + done.after {
                    tracing::info!(before = done.before, after = done.after, "compacted the ledger");
                }
            }
            Err(CompactError::Poisoned(poisoned)) => return Err(poisoned.into()),
            Err(error @ CompactError::Read(_)) => {
                // The state in memory is correct, and contracts depend on it, so leave the decision to stop to the
                // operator.
                tracing::error!(error = sentence(&error), "cannot compact the ledger: it is damaged");
            }
            Err(error) => {
                tracing::warn!(error = sentence(&error), "cannot compact the ledger; it keeps growing");
            }
        }
        Ok(())
    }

    /// Replaces the tables if they take too much room, or have rows to erase.
    fn check_tables(&mut self) {
        self.tidying.are_tables_checked = true;
        let expected = self.ledger.live_size().saturating_mul(TABLES_FACTOR);
        let allowed = expected + self.tidying.tables_excess + TABLES_SLACK;
        let Some(size) = self.store.with(|store| Ok(store.size())) else { return };
        if !self.tidying.are_tables_behind && !self.tidying.must_erase_tables && size <= allowed {
            return;
        }
        // The tables may be the only sign that the ledger is damaged, so they stay then.
        let Ok(rows) = self.ledger.read_rows() else { return };
        let Some(store) = self.store.take() else { return };
        self.pending_rows.clear();
        match store.refill(&rows, self.ledger.last_seq()) {
            Ok(store) => {
                self.tidying.are_tables_behind = false;
                self.tidying.must_erase_tables = false;
                self.tidying.tables_excess = store.size().saturating_sub(expected);
                self.monitor.applied(self.ledger.last_seq());
                self.store.reopen(store);
            }
            Err(error) => {
                tracing::error!(
                    error = sentence(&error),
                    "cannot update the database tables, which mirror the ledger, until the node is restarted"
                );
            }
        }
    }
}
