//! Coordinates the streams to a pod's volumes with each other, and with the pod's start and probes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use tokio::sync::{Mutex, Semaphore, watch};

/// The most streams to one pod. Each has a container, and broken ones take a minute to time out.
const MAX_STREAMS: usize = 8;

/// The locks that are in use, by the folders of their pods.
#[derive(Default)]
pub(crate) struct AccessLocks(parking_lot::Mutex<BTreeMap<PathBuf, Weak<PodLocks>>>);

pub(crate) struct PodLocks {
    /// Held while volumes are created, deleted, or marked as complete or incomplete.
    pub(crate) volumes: Arc<Mutex<()>>,
    pub(crate) streams: Arc<Semaphore>,
    pub(crate) is_paused: watch::Sender<bool>,
}

impl AccessLocks {
    pub(crate) fn of(&self, folder: &Path) -> Arc<PodLocks> {
        let mut all = self.0.lock();
        all.retain(|_, locks| locks.strong_count() > 0);
        all.get(folder).and_then(Weak::upgrade).unwrap_or_else(|| {
            let streams = Arc::new(Semaphore::new(MAX_STREAMS));
            let locks = Arc::new(PodLocks { volumes: Arc::default(), streams, is_paused: watch::Sender::new(false) });
            all.insert(folder.to_owned(), Arc::downgrade(&locks));
            locks
        })
    }
}
