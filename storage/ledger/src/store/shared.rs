//! The tables of a running node, which several threads use, and which may be closed at any time.

use std::sync::Arc;

use parking_lot::RwLock;

use super::{Store, StoreError};
use crate::causes::sentence;

/// A handle to the tables. They are closed after an error, while they are being replaced, and when committing has ended.
#[derive(Clone, Debug)]
pub struct SharedStore(Arc<RwLock<Option<Store>>>);

impl SharedStore {
    pub(crate) fn new(store: Option<Store>) -> Self {
        Self(Arc::new(RwLock::new(store)))
    }

    /// Runs an operation, which may block on the disk. Returns `None` if the tables are closed, or if it fails. That closes them:
    /// no output depends on them, and they catch up at the next start.
    pub fn with<T>(&self, operation: impl FnOnce(&Store) -> Result<T, StoreError>) -> Option<T> {
        let result = operation(self.0.read().as_ref()?);
        if let Err(error) = &result {
            tracing::error!(
                error = sentence(error),
                "cannot update the database tables, which mirror the ledger, until the node is restarted"
            );
            self.take();
        }
        result.ok()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.0.read().is_some()
    }

    /// Waits for running operations, and closes the tables for everybody but the caller.
    pub(crate) fn take(&self) -> Option<Store> {
        self.0.write().take()
    }

    pub(crate) fn reopen(&self, store: Store) {
        *self.0.write() = Some(store);
    }
}
