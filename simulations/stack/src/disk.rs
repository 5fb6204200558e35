//! A simulated disk that loses unsynced data when its machine crashes. It persists across restarts of the node.

use std::{sync::Arc, time::Duration};

use agent::Output;
use kernel::Rng;
use ledger::{
    commit::{CommitEnded, CommitError, CommitLog, Health},
    row::{Row, Tables},
};
use parking_lot::Mutex;
use simulations::scenario::Range;
use tokio::sync::{Notify, mpsc, watch};

/// The number of batches that may wait for the disk before the agent has to pause, as in a daemon.
const QUEUE: usize = 4096;

/// The disk of a simulated machine.
pub(crate) struct Disk(Mutex<State>);

struct State {
    /// The synced data.
    rows: Tables,
    /// The batches that are being synced; a crash may keep all, some or none of them.
    syncing: Vec<Vec<Row>>,
    /// The duration of a sync.
    sync: Range<kernel::Span>,
    rng: Rng,
    was_wiped: bool,
    health: watch::Sender<Health>,
}

impl Disk {
    /// Creates a disk that contains these rows.
    pub(crate) fn new(rows: Vec<rear_proto::Row>, sync: Range<kernel::Span>, rng: Rng) -> Arc<Self> {
        let rows = rows.into_iter().map(Row::from).collect();
        let state =
            State { rows, syncing: Vec::new(), sync, rng, was_wiped: false, health: watch::Sender::new(Health::Ok) };
        Arc::new(Self(Mutex::new(state)))
    }

    /// Returns the synced data.
    pub(crate) fn rows(&self) -> Tables {
        self.0.lock().rows.clone()
    }

    /// Simulates a crash. A random number of the batches that are being synced are kept, in order and each as a whole,
    /// since the ledger cuts off torn frames. Batches that waited behind them are lost.
    pub(crate) fn crash(&self) {
        let mut state = self.0.lock();
        let unsynced = std::mem::take(&mut state.syncing);
        let survivors = state.rng.below(unsynced.len() as u64 + 1);
        for row in unsynced.into_iter().take(usize::try_from(survivors).unwrap_or(0)).flatten() {
            state.rows.apply(row);
        }
    }

    /// Replaces all data by these rows.
    pub(crate) fn wipe(&self, rows: Vec<rear_proto::Row>) {
        let mut state = self.0.lock();
        state.was_wiped = true;
        state.syncing.clear();
        state.rows = rows.into_iter().map(Row::from).collect();
    }

    /// Returns whether the disk has ever lost its data.
    pub(crate) fn was_wiped(&self) -> bool {
        self.0.lock().was_wiped
    }

    /// Sets whether the disk is too full for new promises.
    pub(crate) fn set_full(&self, full: bool) {
        let health = if full { Health::DiskFull { free: 0, floor: 1 } } else { Health::Ok };
        self.0.lock().health.send_replace(health);
    }

    /// Changes the duration of syncs.
    pub(crate) fn set_sync(&self, sync: Range<kernel::Span>) {
        self.0.lock().sync = sync;
    }

    /// Opens the disk for one run of the node. Call this on the simulated machine.
    pub(crate) fn open(self: &Arc<Self>) -> (Box<dyn CommitLog<Vec<Output>>>, mpsc::UnboundedReceiver<Vec<Output>>) {
        #[allow(clippy::disallowed_methods, reason = "its reader also submits, and `has_room` limits that")]
        let (released, durable) = mpsc::unbounded_channel();
        let queue = Arc::new(Queue::default());
        let writing = tokio::spawn(Arc::clone(self).write(Arc::clone(&queue), released));
        (Box::new(DiskWriter { disk: Arc::clone(self), queue, writing }), durable)
    }

    /// Writes and syncs all waiting batches together, repeatedly, until the node closes the disk.
    async fn write(self: Arc<Self>, queue: Arc<Queue>, released: mpsc::UnboundedSender<Vec<Output>>) {
        loop {
            let (group, closing) = queue.take();
            if group.is_empty() {
                if closing {
                    return;
                }
                queue.work.notified().await;
                continue;
            }
            // Batches at the front without rows need no sync, so release their outputs at once.
            let without_rows = group.iter().position(|(rows, _)| !rows.is_empty()).unwrap_or(group.len());
            let mut group = group;
            for (_, outputs) in group.drain(..without_rows) {
                let _ = released.send(outputs);
            }
            if !group.is_empty() {
                let duration = self.begin_sync(group.iter().map(|(rows, _)| rows.clone()).collect());
                tokio::time::sleep(duration).await;
                self.end_sync();
            }
            for (_, outputs) in group {
                // Sending fails only while the node is ending.
                let _ = released.send(outputs);
            }
            queue.done();
        }
    }

    fn begin_sync(&self, group: Vec<Vec<Row>>) -> Duration {
        let mut state = self.0.lock();
        state.syncing = group;
        let State { sync, rng, .. } = &mut *state;
        sync.draw(rng).to_std()
    }

    fn end_sync(&self) {
        let mut state = self.0.lock();
        for row in std::mem::take(&mut state.syncing).into_iter().flatten() {
            state.rows.apply(row);
        }
    }
}

/// A batch's rows, and the outputs to release once they are durable.
type Entry = (Vec<Row>, Vec<Output>);

/// The batches that wait to be written.
#[derive(Default)]
struct Queue {
    waiting: Mutex<Waiting>,
    work: Notify,
    capacity: Notify,
}

#[derive(Default)]
struct Waiting {
    entries: Vec<Entry>,
    writing: usize,
    closing: bool,
}

impl Queue {
    fn take(&self) -> (Vec<Entry>, bool) {
        let mut waiting = self.waiting.lock();
        waiting.writing = waiting.entries.len();
        (std::mem::take(&mut waiting.entries), waiting.closing)
    }

    fn done(&self) {
        self.waiting.lock().writing = 0;
        self.capacity.notify_waiters();
    }
}

/// The access of one run of the node to its disk.
struct DiskWriter {
    disk: Arc<Disk>,
    queue: Arc<Queue>,
    writing: tokio::task::JoinHandle<()>,
}

#[async_trait::async_trait]
impl CommitLog<Vec<Output>> for DiskWriter {
    fn submit(&self, rows: Vec<Row>, outputs: Vec<Output>) -> Result<(), CommitEnded> {
        self.queue.waiting.lock().entries.push((rows, outputs));
        self.queue.work.notify_one();
        Ok(())
    }

    fn has_capacity(&self) -> bool {
        let waiting = self.queue.waiting.lock();
        waiting.entries.len() + waiting.writing < QUEUE
    }

    async fn capacity(&self) {
        while !self.has_capacity() {
            let notified = self.queue.capacity.notified();
            if self.has_capacity() {
                return;
            }
            notified.await;
        }
    }

    fn health(&self) -> watch::Receiver<Health> {
        self.disk.0.lock().health.subscribe()
    }

    async fn close(self: Box<Self>) -> Result<(), CommitError> {
        self.queue.waiting.lock().closing = true;
        self.queue.work.notify_one();
        self.writing.await.map_err(|_| CommitError::Panicked)
    }
}
