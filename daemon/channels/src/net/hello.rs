//! Tracks which connected peers have sent HELLO.
//!
//! HELLO should come first on each connection. But a request that opens the connection goes first, since the sender's
//! agent learns of the connection only afterwards. So a request that was refused because its sender is no member is
//! retried once the sender's HELLO has arrived.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use kernel::NodeId;
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};

/// How long a request of an unknown peer waits for its HELLO, which follows a moment later; a lost packet delays it by
/// a round trip or two.
const HELLO_TIMEOUT: Duration = Duration::from_secs(1);

/// The connected peers, and whether each has sent HELLO.
#[derive(Debug, Clone, Default)]
pub(super) struct HelloTracker(Arc<Mutex<BTreeMap<NodeId, watch::Sender<bool>>>>);

impl HelloTracker {
    /// Records a new connection.
    pub(super) fn connected(&self, peer: NodeId) {
        self.0.lock().entry(peer).or_insert_with(|| watch::Sender::new(false));
    }

    /// Forgets a disconnected peer; [`wait`](Self::wait) returns `false` for it.
    pub(super) fn disconnected(&self, peer: &NodeId) {
        self.0.lock().remove(peer);
    }

    /// Records that the agent has processed a peer's HELLO.
    pub(super) fn hello_received(&self, peer: &NodeId) {
        if let Some(received) = self.0.lock().get(peer) {
            received.send_replace(true);
        }
    }

    /// Returns whether a peer is connected.
    pub(super) fn is_connected(&self, peer: &NodeId) -> bool {
        self.0.lock().contains_key(peer)
    }

    /// Returns whether a peer is connected but has not sent HELLO yet.
    pub(super) fn awaits_hello(&self, peer: &NodeId) -> bool {
        self.0.lock().get(peer).is_some_and(|received| !*received.borrow())
    }

    /// Waits a while for a peer's HELLO; returns whether it has arrived.
    pub(super) async fn wait(&self, peer: &NodeId) -> bool {
        self.wait_for(peer, HELLO_TIMEOUT).await
    }

    async fn wait_for(&self, peer: &NodeId, limit: Duration) -> bool {
        let Some(mut received) = self.0.lock().get(peer).map(watch::Sender::subscribe) else { return false };
        matches!(timeout(limit, received.wait_for(|received| *received)).await, Ok(Ok(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waiting_succeeds_only_with_a_timely_hello() {
        let hellos = HelloTracker::default();
        let peer = NodeId([1; 32]);
        assert!(!hellos.awaits_hello(&peer), "must not wait for a peer that is not connected");
        assert!(!hellos.wait(&peer).await, "must not wait for a peer that is not connected");
        hellos.connected(peer);
        assert!(hellos.awaits_hello(&peer), "must time out without a HELLO");
        assert!(!hellos.wait_for(&peer, Duration::ZERO).await, "must time out without a HELLO");
        let (arrived, ()) = tokio::join!(hellos.wait(&peer), async { hellos.hello_received(&peer) });
        assert!(arrived);
        assert!(!hellos.awaits_hello(&peer));
        assert!(hellos.wait(&peer).await);
        hellos.disconnected(&peer);
        hellos.connected(peer);
        let (arrived, ()) = tokio::join!(hellos.wait(&peer), async { hellos.disconnected(&peer) });
        assert!(!arrived, "must fail when the peer disconnects");
    }
}
