//! The open connections of one pod. A program may exit as soon as its last bytes are in a buffer, but the pod's contract, and with
//! it every tunnel, may end once the owner knows that. So the pod's end waits until its receivers have closed their connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proxying::IdleBudget;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::lifecycle::Lifecycle;
use crate::logs::Logs;

/// Connections to names that one pod may have open.
pub const MAX_CONNECTIONS: usize = 512;
/// The least time that receivers get after a pod has exited by itself. After a stop, somebody is waiting for its capacity.
const AFTER_EXIT: Duration = Duration::from_secs(30);
const AFTER_STOP: Duration = Duration::from_secs(1);
/// They get one more second for this many bytes. Nothing tells a slow receiver from one that never closes its connection.
const BYTES_PER_SECOND: u64 = 16 << 10;
/// More than the buffers on the way can hold for one connection.
const MAX_BUFFERED: u64 = 64 << 20;
/// How often the wait checks its limits.
const STEP: Duration = Duration::from_millis(250);

/// The connections of a pod; cheap to clone.
#[derive(Clone)]
pub struct Outgoing {
    /// Each connection holds one permit.
    pub slots: Arc<Semaphore>,
    /// The bytes that the pod has sent on them.
    sent: Arc<AtomicU64>,
    pub(crate) idle: IdleBudget,
}

/// The bytes that were sent on one connection, which count for its pod until this is dropped.
pub(crate) struct Sent<'a> {
    own: AtomicU64,
    all: &'a AtomicU64,
}

impl Default for Outgoing {
    fn default() -> Self {
        Self { slots: Arc::new(Semaphore::new(MAX_CONNECTIONS)), sent: Arc::default(), idle: IdleBudget::default() }
    }
}

impl Outgoing {
    pub(crate) fn counter(&self) -> Sent<'_> {
        Sent { own: AtomicU64::new(0), all: &self.sent }
    }

    /// Lets the receivers read what an ended pod has sent. A stop leaves them the part of its `grace` that it hasn't `used`.
    pub async fn drain(&self, lifecycle: &Lifecycle, grace: Duration, used: Duration, logs: &Logs) {
        let order = lifecycle.stop_order();
        if !self.until_closed(|| order.borrow().map(|ordered| ordered.min(grace).saturating_sub(used)), logs).await {
            logs.note(
                "a connection was still open when this pod ended, so the other end may be missing data: make the \
                 program wait for a response before it exits",
            );
        }
    }

    /// Returns whether all connections have closed in time.
    async fn until_closed(&self, grace: impl Fn() -> Option<Duration>, logs: &Logs) -> bool {
        let mut waited = Duration::ZERO;
        let mut is_stopped = false;
        while timeout(STEP, self.slots.acquire_many(MAX_CONNECTIONS as u32)).await.is_err() {
            if !is_stopped && grace().is_some() {
                (waited, is_stopped) = (Duration::ZERO, true);
            }
            waited += STEP;
            if waited > AFTER_EXIT {
                logs.note_once(
                    "the program has exited: waiting for the other end of a connection to read the remaining data and \
                     close the connection",
                );
            }
            let reading = Duration::from_secs(self.sent.load(Ordering::Relaxed).min(MAX_BUFFERED) / BYTES_PER_SECOND);
            if waited >= grace().map_or(AFTER_EXIT + reading, |grace| grace.min(AFTER_STOP + reading)) {
                return false;
            }
        }
        true
    }
}

impl Sent<'_> {
    pub(crate) fn add(&self, bytes: u64) {
        self.own.fetch_add(bytes, Ordering::Relaxed);
        self.all.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl Drop for Sent<'_> {
    fn drop(&mut self) {
        self.all.fetch_sub(*self.own.get_mut(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn receivers_get_more_time_for_more_data_but_never_more_than_the_grace_period() {
        for (bytes, grace, closes_after, is_complete) in [
            (100, None, 20, true),
            (100, None, 100, false),
            (2 << 20, None, 100, true),
            (u64::MAX, None, 86_400, false),
            (100, Some(10), 5, false),
            (2 << 20, Some(10), 5, true),
            (2 << 20, Some(10), 20, false),
        ] {
            let outgoing = Outgoing::default();
            let logs = Logs::new(1024, None);
            outgoing.counter().add(MAX_BUFFERED);
            let slot = outgoing.slots.try_acquire();
            let sent = outgoing.counter();
            sent.add(bytes);
            let mut draining = Box::pin(outgoing.until_closed(|| grace.map(Duration::from_secs), &logs));
            let early = timeout(Duration::from_secs(closes_after), &mut draining).await;
            drop(slot);
            let closed = if let Ok(closed) = early { closed } else { draining.await };
            assert_eq!(closed, is_complete, "{bytes} bytes, {grace:?}, {closes_after} s");
        }
    }
}
