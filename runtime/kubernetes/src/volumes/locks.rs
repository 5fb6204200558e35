//! Coordinates the streams to a workload's volumes with each other, and with the start of its pod.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};

use tokio::sync::{Mutex, Semaphore, watch};

/// The most streams to one workload. Each has a pod, and broken ones take a minute to time out.
const MAX_STREAMS: usize = 8;

#[derive(Default)]
pub(crate) struct VolumeLocks {
    /// Those that are in use, by the ids of their workloads.
    all: parking_lot::Mutex<BTreeMap<String, Weak<Locks>>>,
    random: RandomState,
}

pub(crate) struct Locks {
    /// Held while claims or their annotations change, and from the check of the claims until the pod exists.
    pub(crate) claims: Arc<Mutex<()>>,
    /// Counts the workload's pods. Only this node creates them.
    pub(crate) pods: AtomicU64,
    /// Counts the streams that have begun to change volumes.
    pub(super) streams_that_write: AtomicU64,
    pub(super) streams: Arc<Semaphore>,
    /// Has a receiver for each helper whose machine may still have the claims mounted.
    pub(super) mounts: watch::Sender<()>,
}

impl VolumeLocks {
    /// Returns a number that differs between the runs of the node. The locks say nothing about the helpers of another run.
    pub(super) fn run(&self) -> u64 {
        self.random.hash_one(()) >> 32
    }

    pub(crate) fn of(&self, id: &str) -> Arc<Locks> {
        let mut all = self.all.lock();
        all.retain(|_, locks| locks.strong_count() > 0);
        all.get(id).and_then(Weak::upgrade).unwrap_or_else(|| {
            let streams = Arc::new(Semaphore::new(MAX_STREAMS));
            let locks = Arc::new(Locks {
                claims: Arc::default(),
                pods: 0.into(),
                streams_that_write: 0.into(),
                streams,
                mounts: watch::Sender::new(()),
            });
            all.insert(id.to_owned(), Arc::downgrade(&locks));
            locks
        })
    }
}
