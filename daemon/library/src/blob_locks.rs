//! Lets one task at a time copy a blob: the next one then finds it complete, or continues.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use kernel::Digest;
use parking_lot::Mutex;
use tokio::sync::{Mutex as Lock, OwnedMutexGuard};

/// The blobs that are being copied.
#[derive(Default)]
pub(super) struct BlobLocks(Mutex<BTreeMap<Digest, Weak<Lock<()>>>>);

impl BlobLocks {
    /// Waits until nobody else copies a blob. The next task has to wait until the result is dropped.
    pub(super) async fn wait(&self, digest: Digest) -> OwnedMutexGuard<()> {
        let lock = {
            let mut known = self.0.lock();
            known.retain(|_, lock| lock.strong_count() > 0);
            known.get(&digest).and_then(Weak::upgrade).unwrap_or_else(|| {
                let lock = Arc::default();
                known.insert(digest, Arc::downgrade(&lock));
                lock
            })
        };
        lock.lock_owned().await
    }
}
