//! Lets one task at a time copy a blob: the next one then finds it complete, or continues.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use kernel::Digest;
use tokio::sync::{Mutex as Lock, OwnedMutexGuard};

/// The blobs that are being copied.
#[derive(Default)]
pub(super) struct Turns(Mutex<BTreeMap<Digest, Weak<Lock<()>>>>);

impl Turns {
    /// Waits until nobody else copies a blob. The next task has to wait until the result is dropped.
    pub(super) async fn wait(&self, digest: Digest) -> OwnedMutexGuard<()> {
        let turn = {
            let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            known.retain(|_, turn| turn.strong_count() > 0);
            known.get(&digest).and_then(Weak::upgrade).unwrap_or_else(|| {
                let turn = Arc::default();
                known.insert(digest, Arc::downgrade(&turn));
                turn
            })
        };
        turn.lock_owned().await
    }
}
