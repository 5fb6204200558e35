//! The host's interface for making batches durable.

use tokio::sync::watch;

use super::{CommitEnded, CommitError, Committer, Health};
use crate::row::Row;

/// Makes batches durable in the order of submission, and releases each one's output afterwards.
///
/// A separate receiver returns the outputs, and ends together with this.
#[async_trait::async_trait]
pub trait CommitLog<T>: Send + Sync + 'static {
    /// Submits one batch without waiting. The receiver returns `then` when this batch and all before it are durable.
    ///
    /// # Errors
    /// If committing has ended. `then` is dropped, since it may never leave the node.
    fn submit(&self, rows: Vec<Row>, then: T) -> Result<(), CommitEnded>;

    /// Returns whether the agent may handle another event.
    fn has_capacity(&self) -> bool;

    /// Returns when there is room, or committing has ended. The future may be dropped at any time.
    async fn capacity(&self);

    /// Returns whether the node may make new promises, as a channel that reports changes.
    fn health(&self) -> watch::Receiver<Health>;

    /// Commits the waiting batches, and ends.
    ///
    /// # Errors
    /// Why committing ended early.
    async fn close(self: Box<Self>) -> Result<(), CommitError>;
}

#[async_trait::async_trait]
impl<T: Send + 'static> CommitLog<T> for Committer<T> {
    fn submit(&self, rows: Vec<Row>, then: T) -> Result<(), CommitEnded> {
        Self::submit(self, rows, then)
    }

    fn has_capacity(&self) -> bool {
        Self::has_capacity(self)
    }

    async fn capacity(&self) {
        Self::capacity(self).await;
    }

    fn health(&self) -> watch::Receiver<Health> {
        Self::health(self)
    }

    async fn close(self: Box<Self>) -> Result<(), CommitError> {
        // This blocks on the disk.
        let closing = tokio::task::spawn_blocking(move || Self::close(*self));
        closing.await.unwrap_or(Err(CommitError::Panicked))
    }
}
