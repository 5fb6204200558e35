//! Limits the uploads and downloads, and ends them when the server stops.
//!
//! They block their threads, so the runtime can't cancel them, and they would fail in any way if it ended first.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use tokio::{
    sync::{Notify, Semaphore},
    time::timeout,
};

/// The most uploads at once, and the most downloads. More would only share the same disk and network.
const AT_ONCE: u32 = 4;
/// Enough to remove their temporary files.
const STOP_GRACE: Duration = Duration::from_secs(5);

pub(crate) struct Transfers {
    pub(crate) uploads: Semaphore,
    pub(crate) downloads: Semaphore,
    /// Has one permit. The tasks of a scatter would otherwise all upload the same large input.
    pub(crate) mounting: Semaphore,
    pub(crate) is_stopping: AtomicBool,
    stop: Notify,
}

impl Transfers {
    pub(crate) fn new() -> Self {
        Self {
            uploads: Semaphore::new(AT_ONCE as usize),
            downloads: Semaphore::new(AT_ONCE as usize),
            mounting: Semaphore::new(1),
            is_stopping: AtomicBool::new(false),
            stop: Notify::new(),
        }
    }

    /// Waits until the server stops.
    pub(crate) async fn stopping(&self) {
        let notified = self.stop.notified();
        if !self.is_stopping.load(Ordering::SeqCst) {
            notified.await;
        }
    }

    /// Ends the transfers, and lets no more start.
    pub(crate) async fn stop(&self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        self.stop.notify_waiters();
        for turns in [&self.uploads, &self.downloads] {
            if let Ok(Ok(all)) = timeout(STOP_GRACE, turns.acquire_many(AT_ONCE)).await {
                all.forget();
            }
        }
    }
}
