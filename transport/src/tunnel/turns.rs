//! Lets the tunnels of one group take turns at sending over a connection of QUIC.
//!
//! A busy connection gives its free room to any of the streams that wait, and wakes the tasks of all of them. With hundreds of such
//! streams, a request of another contract would wait for seconds. So only a few tunnels of each group wait there, and the others here.
//!
//! Yamux serves its streams in turn by itself. There, a tunnel would also keep its turn while only its own window is full.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    task::{Context, Poll, ready},
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::PollSemaphore;

use super::Group;

/// Tunnels of one group that may wait for the stream below at a time.
pub(super) const SENDERS: usize = 4;
/// Fewer bytes need no turn, so that handshakes and small requests don't wait behind the other tunnels of their group.
const LEAST_BULK: usize = 2048;

/// The queues of one connection's groups.
#[derive(Debug, Default)]
pub(crate) struct SendQueues(Mutex<BTreeMap<Group, Weak<Semaphore>>>);

/// The place of one tunnel in the queue of its group.
pub(super) struct SendTurn {
    turns: Arc<SendQueues>,
    pub(super) group: Group,
    queue: Option<PollSemaphore>,
    permit: Option<OwnedSemaphorePermit>,
}

impl SendQueues {
    fn queue(&self, group: Group) -> Arc<Semaphore> {
        let mut queues = self.0.lock();
        queues.get(&group).and_then(Weak::upgrade).unwrap_or_else(|| {
            queues.retain(|_, queue| queue.strong_count() > 0);
            let queue = Arc::new(Semaphore::new(SENDERS));
            queues.insert(group, Arc::downgrade(&queue));
            queue
        })
    }
}

impl SendTurn {
    pub(super) fn new(turns: Arc<SendQueues>) -> Self {
        Self { turns, group: Group::default(), queue: None, permit: None }
    }

    /// Waits until the tunnel may pass so many bytes to the stream below.
    pub(super) fn poll_take(&mut self, bytes: usize, cx: &mut Context<'_>) -> Poll<()> {
        if bytes >= LEAST_BULK && self.permit.is_none() {
            let queue = self.queue.get_or_insert_with(|| PollSemaphore::new(self.turns.queue(self.group)));
            self.permit = ready!(queue.poll_acquire(cx));
        }
        Poll::Ready(())
    }

    /// Passes the turn on.
    pub(super) fn end(&mut self) {
        self.permit = None;
    }

    /// Passes the turn on, also one for which the tunnel still waits.
    pub(super) fn leave(&mut self) {
        (self.permit, self.queue) = (None, None);
    }
}
