//! Group commit: one thread makes batches durable, releases the outputs that wait for them, and then updates the
//! tables.
//!
//! ```text
//! agent ── submit(rows, then) ──► queue ──► append all ─► one sync ──► then, then, then ──► host
//!                                                                 └──► store, compaction, free space
//! ```
//! Batches submitted during a sync share the next one. Outputs leave in the order of submission. If the disk is full,
//! the thread retries the append until there is space; everything waits meanwhile, and [`Health`] tells the node to
//! promise nothing new. If an append fails for another reason, or a sync fails, no more outputs leave. The agent's
//! state is then ahead of the disk, so the node must stop. This module makes no other decisions, and reads no clock.
//!
//! | file | purpose |
//! |---|---|
//! | `queue.rs` | the waiting batches |
//! | `health.rs` | whether the node may make new promises, and statistics |
//! | `tidy.rs` | when to compact the ledger, and to replace the tables |
//! | `commit_log.rs` | the trait through which the host uses all this |

mod commit_log;
mod health;
mod queue;
mod tidy;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::sync::{mpsc, watch};

pub use self::commit_log::CommitLog;
pub use self::health::{Health, Metrics, SyncTimer, free_space};
pub use self::queue::CommitEnded;

use self::health::Monitor;
use self::queue::{PendingBatch, Queue, Work};
use self::tidy::Tidying;
use crate::ledger::{AppendError, Ledger, Poisoned};
use crate::row::{Row, Table};
use crate::store::{SharedStore, Store};

/// Changed rows from which the tables are updated even though more batches are waiting.
const MAX_PENDING_ROWS: usize = 1024;

/// Settings for committing batches.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Number of waiting batches from which [`Committer::has_capacity`] returns `false`.
    pub queue: usize,
    /// Free disk space in bytes below which the node should make no new promises; leaves space to record releases.
    pub floor: u64,
    /// Idle time after which the thread measures free space and flushes the tables.
    pub idle: Duration,
    /// The tables whose deleted rows must soon leave the disk, even if they take no room worth freeing.
    pub erased_tables: &'static [Table],
}

impl Default for Settings {
    fn default() -> Self {
        // 4096 batches take some megabytes, and some tens of milliseconds to sync in large groups on a slow disk.
        Self { queue: 4096, floor: 64 * 1024 * 1024, idle: Duration::from_secs(1), erased_tables: &[] }
    }
}

/// Why nothing more can be committed.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    /// A batch could not be written. Unless the ledger is poisoned, it contains nothing of the batch.
    #[error("cannot write a batch of changes to the ledger")]
    Append(#[from] AppendError),
    /// It is unknown which batches are on the disk.
    #[error("the latest changes to the ledger may not have reached the disk")]
    Poisoned(#[from] Poisoned),
    /// The committing thread panicked because of a bug.
    #[error("the thread that writes the ledger panicked")]
    Panicked,
}

/// Accepts batches, and releases each one's output once it is durable.
pub struct Committer<T> {
    queue: Arc<Queue<T>>,
    monitor: Arc<Monitor>,
    store: SharedStore,
    thread: Option<JoinHandle<Result<(), CommitError>>>,
}

impl<T: Send + 'static> Committer<T> {
    /// Starts the committing thread. The tables must have caught up with the ledger; pass `None` if they could not.
    /// `dir` contains both, and the thread watches its free space.
    ///
    /// Outputs from the receiver may leave the node. The receiver ends when the committer was closed and all outputs
    /// were released, or when committing failed; [`Committer::health`] then has the reason. The channel is unbounded:
    /// its reader also submits the batches, and [`Committer::has_capacity`] limits those.
    ///
    /// # Errors
    /// If the thread can't be started.
    pub fn start(
        ledger: Ledger,
        store: impl Into<Option<Store>>,
        settings: Settings,
        dir: &Path,
    ) -> io::Result<(Self, mpsc::UnboundedReceiver<T>)> {
        let dir = dir.to_owned();
        Self::start_measuring(ledger, store, settings, Box::new(move || free_space(&dir)))
    }

    fn start_measuring(
        ledger: Ledger,
        store: impl Into<Option<Store>>,
        settings: Settings,
        free_space: FreeSpace,
    ) -> io::Result<(Self, mpsc::UnboundedReceiver<T>)> {
        #[allow(clippy::disallowed_methods, reason = "its reader also submits, and `has_capacity` limits that")]
        let (out, durable) = mpsc::unbounded_channel();
        let queue = Arc::new(Queue::new(settings.queue));
        let monitor = Arc::new(Monitor::default());
        let store = SharedStore::new(store.into());
        let mut worker = Worker {
            ledger,
            store: store.clone(),
            pending_rows: BTreeMap::new(),
            tidying: Tidying::default(),
            settings,
            free_space,
            out,
            queue: Arc::clone(&queue),
            monitor: Arc::clone(&monitor),
        };
        // Measure once before the first batch, so that a node that starts with a full disk promises nothing.
        worker.measure();
        let thread = thread::Builder::new().name("commit".to_owned()).spawn(move || {
            // Dropped before the worker and its sender, so that the health has the reason when the receiver ends.
            let end = EndOnDrop(Arc::clone(&worker.queue), Arc::clone(&worker.monitor));
            let result = worker.run();
            end.with(&result);
            drop(end);
            result
        })?;
        Ok((Self { queue, monitor, store, thread: Some(thread) }, durable))
    }

    /// Submits one batch without waiting. The receiver returns `then` when this batch and all before it are durable. A
    /// batch without rows keeps its place in the order, but causes no sync.
    ///
    /// Accepts batches even if the queue is full, since the agent's state has already changed. Check
    /// [`Committer::has_capacity`] before passing the agent its next event.
    ///
    /// # Errors
    /// If committing has ended. `then` is dropped, since it may never leave the node.
    pub fn submit(&self, rows: Vec<Row>, then: T) -> Result<(), CommitEnded> {
        self.queue.push(PendingBatch { rows, output: then })
    }

    /// Returns whether the agent may handle another event. If not, delay events, and keep reading the receiver.
    #[must_use]
    pub fn has_capacity(&self) -> bool {
        self.queue.has_capacity()
    }

    /// Returns when [`Committer::has_capacity`] is true or committing has ended. The future may be dropped at any time.
    pub async fn capacity(&self) {
        self.queue.capacity().await;
    }

    /// Returns whether the node may make new promises, as a channel that reports changes.
    #[must_use]
    pub fn health(&self) -> watch::Receiver<Health> {
        self.monitor.health()
    }

    /// Returns a handle to the tables, for their listings.
    #[must_use]
    pub fn store(&self) -> SharedStore {
        self.store.clone()
    }

    /// Returns statistics since the start.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        self.monitor.metrics()
    }

    /// Returns a function that returns these statistics, for other tasks.
    pub fn metrics_reader(&self) -> Arc<dyn Fn() -> Metrics + Send + Sync> {
        let monitor = Arc::clone(&self.monitor);
        Arc::new(move || monitor.metrics())
    }

    /// Calls `timer` for each sync from now on.
    pub fn time_syncs(&self, timer: SyncTimer) {
        self.monitor.time_syncs(timer);
    }

    /// Commits the waiting batches, flushes the tables, and closes both ledger and tables. Blocks until done.
    ///
    /// # Errors
    /// Why committing ended early.
    pub fn close(mut self) -> Result<(), CommitError> {
        self.queue.close();
        self.thread.take().map_or(Ok(()), |thread| thread.join().unwrap_or(Err(CommitError::Panicked)))
    }
}

impl<T> Drop for Committer<T> {
    fn drop(&mut self) {
        self.queue.close();
        if let Some(thread) = self.thread.take() {
            // The health has its result too.
            let _ = thread.join();
        }
    }
}

/// Returns the free space of the disk, in bytes.
type FreeSpace = Box<dyn FnMut() -> io::Result<u64> + Send>;

/// Marks the queue as ended when dropped, even after a panic.
struct EndOnDrop<T>(Arc<Queue<T>>, Arc<Monitor>);

impl<T> EndOnDrop<T> {
    fn with(&self, result: &Result<(), CommitError>) {
        if let Err(error) = result {
            self.1.fail(error);
        }
    }
}

impl<T> Drop for EndOnDrop<T> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.1.fail(&CommitError::Panicked);
        }
        self.0.end();
    }
}

/// State of the committing thread.
struct Worker<T> {
    ledger: Ledger,
    store: SharedStore,
    /// The latest rows that the tables lack. No output depends on the tables, so they are updated in larger steps.
    pending_rows: BTreeMap<(Table, Vec<u8>), Option<Vec<u8>>>,
    tidying: Tidying,
    settings: Settings,
    free_space: FreeSpace,
    out: mpsc::UnboundedSender<T>,
    queue: Arc<Queue<T>>,
    monitor: Arc<Monitor>,
}

impl<T> Drop for Worker<T> {
    fn drop(&mut self) {
        // Other handles may remain, but sled's lock must be free before the ledger releases the data directory.
        self.store.take();
    }
}

impl<T> Worker<T> {
    fn run(&mut self) -> Result<(), CommitError> {
        let mut is_flushed = true;
        loop {
            match self.queue.take(self.settings.idle) {
                Work::Group(group) => {
                    self.measure();
                    self.commit(group)?;
                    is_flushed = false;
                }
                Work::Idle => {
                    self.measure();
                    if !std::mem::replace(&mut is_flushed, true) {
                        self.update_idle_tables();
                    }
                    self.tidy_while_idle()?;
                }
                Work::Closed => {
                    self.apply_pending_rows();
                    self.store.with(Store::flush_lazily);
                    return Ok(());
                }
            }
        }
    }

    fn commit(&mut self, mut group: Vec<PendingBatch<T>>) -> Result<(), CommitError> {
        // First release the outputs that wait for no rows.
        let free = group.iter().position(|entry| !entry.rows.is_empty()).unwrap_or(group.len());
        group.drain(..free).for_each(|entry| self.release_output(entry.output));

        let batches = || group.iter().map(|entry| entry.rows.as_slice()).filter(|rows| !rows.is_empty());
        let count = batches().count();
        if count > 0 {
            let before = self.ledger.size();
            let mut waited = false;
            while let Err(error) = self.ledger.append(batches()) {
                self.wait_for_room(error)?;
                waited = true;
            }
            if waited {
                self.measure();
            }
            let sync_ended = self.monitor.sync_begins();
            self.ledger.sync()?;
            sync_ended();
            self.monitor.committed(count as u64, self.ledger.size() - before, self.ledger.last_seq());
        }
        for entry in group {
            self.release_output(entry.output);
            self.note_rows(entry.rows);
        }
        self.queue.done();
        if count > 0 {
            if self.pending_rows.len() >= MAX_PENDING_ROWS {
                self.apply_pending_rows();
            }
            self.tidy_while_busy()?;
        }
        Ok(())
    }

    fn update_idle_tables(&mut self) {
        if self.can_pending_rows_wait() {
            // The tables lag on purpose, which is no reason for an alert.
            self.monitor.applied(self.ledger.last_seq());
        } else {
            self.apply_pending_rows();
            self.store.with(Store::flush_lazily);
        }
    }

    fn apply_pending_rows(&mut self) {
        if self.tidying.are_tables_behind {
            return;
        }
        let rows = std::mem::take(&mut self.pending_rows);
        let rows: Vec<_> = rows.into_iter().map(|((table, key), value)| Row { table, key, value }).collect();
        let seq = self.ledger.last_seq();
        if self.store.with(|store| store.apply(seq, &rows)).is_some() {
            self.monitor.applied(seq);
        }
    }

    /// Handles an append that failed because the disk is full: reports it, and returns after a pause for a retry.
    ///
    /// # Errors
    /// The same error, if it has another cause or the committer is being closed.
    fn wait_for_room(&mut self, error: AppendError) -> Result<(), AppendError> {
        if !error.is_disk_full() {
            return Err(error);
        }
        let free = (self.free_space)().unwrap_or(0);
        self.monitor.report_disk_full(free, self.settings.floor, &error);
        if self.queue.wait_unless_closed(self.settings.idle) { Ok(()) } else { Err(error) }
    }

    fn release_output(&self, then: T) {
        // If nobody reads any more, the node is shutting down, and only the rows matter.
        let _ = self.out.send(then);
    }

    fn measure(&mut self) {
        match (self.free_space)() {
            Ok(free) => self.monitor.measured(free, self.settings.floor),
            // Keep the last state; if the disk is gone, the next append fails.
            Err(error) => tracing::warn!(%error, "cannot measure the free disk space"),
        }
    }
}
