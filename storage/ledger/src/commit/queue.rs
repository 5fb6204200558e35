//! The queue between the agent and the committing thread. Its only lock is held for a push or a swap, never during disk
//! operations.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::sync::Notify;

use crate::row::Row;

/// Committing has ended, so the node can't promise anything any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the ledger is no longer accepting writes")]
pub struct CommitEnded;

/// A batch, and the output to release when it is durable.
pub(super) struct PendingBatch<T> {
    pub(super) rows: Vec<Row>,
    pub(super) output: T,
}

/// Work for the committing thread.
pub(super) enum Work<T> {
    /// All waiting batches.
    Group(Vec<PendingBatch<T>>),
    /// No batch arrived for a while.
    Idle,
    /// No more batches will arrive.
    Closed,
}

pub(super) struct Queue<T> {
    inner: Mutex<Inner<T>>,
    work: Condvar,
    capacity: Notify,
    bound: usize,
}

struct Inner<T> {
    waiting: Vec<PendingBatch<T>>,
    /// Number of batches that the committing thread has taken and not finished.
    taken: usize,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Open,
    /// Waiting batches are still committed.
    Closing,
    Ended,
}

impl<T> Queue<T> {
    pub(super) fn new(bound: usize) -> Self {
        let inner = Inner { waiting: Vec::new(), taken: 0, stage: Stage::Open };
        Self { inner: Mutex::new(inner), work: Condvar::new(), capacity: Notify::new(), bound }
    }

    pub(super) fn push(&self, entry: PendingBatch<T>) -> Result<(), CommitEnded> {
        let mut inner = self.inner.lock();
        if inner.stage != Stage::Open {
            return Err(CommitEnded);
        }
        inner.waiting.push(entry);
        drop(inner);
        self.work.notify_one();
        Ok(())
    }

    pub(super) fn has_capacity(&self) -> bool {
        let inner = self.inner.lock();
        // After the end, nobody should wait for room: the next push returns the error.
        inner.stage != Stage::Open || inner.waiting.len() + inner.taken < self.bound
    }

    pub(super) async fn capacity(&self) {
        loop {
            let notified = self.capacity.notified();
            if self.has_capacity() {
                return;
            }
            notified.await;
        }
    }

    /// Takes all waiting batches; if there are none, waits for at most `idle`.
    pub(super) fn take(&self, idle: Duration) -> Work<T> {
        let mut inner = self.inner.lock();
        self.work.wait_while_for(&mut inner, |inner| inner.waiting.is_empty() && inner.stage == Stage::Open, idle);
        match (inner.waiting.is_empty(), inner.stage) {
            (false, _) => {
                inner.taken = inner.waiting.len();
                Work::Group(std::mem::take(&mut inner.waiting))
            }
            (true, Stage::Open) => Work::Idle,
            (true, Stage::Closing | Stage::Ended) => Work::Closed,
        }
    }

    /// Waits for `span`, or until the queue is closed; returns whether it is still open.
    pub(super) fn wait_unless_closed(&self, span: Duration) -> bool {
        let mut inner = self.inner.lock();
        self.work.wait_while_for(&mut inner, |inner| inner.stage == Stage::Open, span);
        inner.stage == Stage::Open
    }

    /// Marks the taken batches as finished.
    pub(super) fn done(&self) {
        self.inner.lock().taken = 0;
        self.capacity.notify_waiters();
    }

    /// Rejects new batches.
    pub(super) fn close(&self) {
        let mut inner = self.inner.lock();
        if inner.stage == Stage::Open {
            inner.stage = Stage::Closing;
        }
        drop(inner);
        self.work.notify_one();
        self.capacity.notify_waiters();
    }

    /// Ends committing, and drops the waiting batches.
    pub(super) fn end(&self) {
        let mut inner = self.inner.lock();
        inner.stage = Stage::Ended;
        let dropped = std::mem::take(&mut inner.waiting);
        drop(inner);
        drop(dropped);
        self.capacity.notify_waiters();
    }
}
