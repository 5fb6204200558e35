//! State of committing for other threads: whether the node may make new promises, and statistics.

use std::error::Error;
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

use crate::causes::sentence;
use crate::ledger::Seq;

/// Whether the node may make new promises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Health {
    /// It may.
    Ok,
    /// The disk is nearly full: refuse requests that need new promises (`Storage`). Releases continue while they can be
    /// written.
    DiskFull {
        /// Free space in bytes.
        free: u64,
        /// Required free space in bytes.
        floor: u64,
    },
    /// Committing has failed for this reason, and the node must stop.
    Failed(String),
}

/// Statistics since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metrics {
    /// Number of durable batches.
    pub commits: u64,
    /// Number of syncs for them.
    pub syncs: u64,
    /// Largest number of batches that shared one sync.
    pub largest_group: u64,
    /// Bytes written to the ledger, without compactions.
    pub bytes: u64,
    /// Number of compactions.
    pub compactions: u64,
    /// Last durable batch; 0 before the first one since the start.
    pub durable: Seq,
    /// Last batch in the tables, which are updated in larger steps. Stays behind `durable` if they failed.
    pub applied: Seq,
}

impl Metrics {
    /// Returns the average number of batches for each sync.
    #[must_use]
    pub fn batches_per_sync(&self) -> f64 {
        if self.syncs == 0 { 0.0 } else { self.commits as f64 / self.syncs as f64 }
    }
}

/// Returns the free space in bytes for unprivileged users, on the disk of a directory.
///
/// # Errors
/// If the system call fails.
pub fn free_space(dir: &Path) -> io::Result<u64> {
    let stat = rustix::fs::statvfs(dir)?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// Shared state that the committing thread updates.
pub(super) struct Monitor {
    health: watch::Sender<Health>,
    commits: AtomicU64,
    syncs: AtomicU64,
    largest_group: AtomicU64,
    bytes: AtomicU64,
    compactions: AtomicU64,
    durable: AtomicU64,
    applied: AtomicU64,
    sync_timer: OnceLock<SyncTimer>,
}

/// Called when a sync begins; its result when that sync has ended. This crate reads no clock.
pub type SyncTimer = Box<dyn Fn() -> Box<dyn FnOnce()> + Send + Sync>;

impl Default for Monitor {
    fn default() -> Self {
        Self {
            health: watch::Sender::new(Health::Ok),
            commits: AtomicU64::default(),
            syncs: AtomicU64::default(),
            largest_group: AtomicU64::default(),
            bytes: AtomicU64::default(),
            compactions: AtomicU64::default(),
            durable: AtomicU64::default(),
            applied: AtomicU64::default(),
            sync_timer: OnceLock::new(),
        }
    }
}

impl Monitor {
    pub(super) fn time_syncs(&self, timer: SyncTimer) {
        // The node sets it once.
        let _ = self.sync_timer.set(timer);
    }

    /// Returns the function to call at the end of the sync that begins now.
    pub(super) fn sync_begins(&self) -> Box<dyn FnOnce()> {
        self.sync_timer.get().map_or_else(|| Box::new(|| {}) as Box<dyn FnOnce()>, |timer| timer())
    }

    pub(super) fn health(&self) -> watch::Receiver<Health> {
        self.health.subscribe()
    }

    pub(super) fn metrics(&self) -> Metrics {
        // Relaxed ordering suffices: each number is correct by itself, and nobody combines them.
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Metrics {
            commits: read(&self.commits),
            syncs: read(&self.syncs),
            largest_group: read(&self.largest_group),
            bytes: read(&self.bytes),
            compactions: read(&self.compactions),
            durable: Seq(read(&self.durable)),
            applied: Seq(read(&self.applied)),
        }
    }

    pub(super) fn committed(&self, batches: u64, bytes: u64, last: Seq) {
        self.commits.fetch_add(batches, Ordering::Relaxed);
        self.syncs.fetch_add(1, Ordering::Relaxed);
        self.largest_group.fetch_max(batches, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.durable.store(last.0, Ordering::Relaxed);
    }

    pub(super) fn applied(&self, seq: Seq) {
        self.applied.store(seq.0, Ordering::Relaxed);
    }

    pub(super) fn compacted(&self) {
        self.compactions.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn measured(&self, free: u64, floor: u64) {
        let found = if free < floor { Health::DiskFull { free, floor } } else { Health::Ok };
        let is_news = self.health.send_if_modified(|health| {
            let is_news = match (&health, &found) {
                (Health::Failed(_), _)
                | (Health::Ok, Health::Ok)
                | (Health::DiskFull { .. }, Health::DiskFull { .. }) => false,
                (Health::Ok | Health::DiskFull { .. }, _) => true,
            };
            if is_news {
                *health = found.clone();
            }
            is_news
        });
        match (is_news, &found) {
            (true, Health::DiskFull { .. }) => {
                tracing::warn!(free, floor, "the disk is nearly full; refusing reservations, purchases and renewals")
            }
            (true, _) => tracing::info!(free, "the disk has enough free space again"),
            (false, _) => {}
        }
    }

    /// Reports that a batch could not be written because the disk is full, even if the system reports free space: there
    /// may be a quota.
    pub(super) fn report_disk_full(&self, free: u64, floor: u64, error: &dyn Error) {
        let is_news = self.health.send_if_modified(|health| {
            let is_news = *health == Health::Ok;
            if is_news {
                *health = Health::DiskFull { free, floor };
            }
            is_news
        });
        let reason = sentence(error);
        if is_news {
            tracing::warn!(reason, free, "the disk is full; waiting for free space");
        } else {
            tracing::debug!(reason, free, "the disk is still full");
        }
    }

    pub(super) fn fail(&self, error: &dyn Error) {
        let reason = sentence(error);
        tracing::error!(reason, "cannot write to the ledger any more; the node must stop");
        self.health.send_replace(Health::Failed(reason));
    }
}
