//! Notifies nodes that were removed from the domain before it closes their connections.
//!
//! The notice is the agent's HELLO, which carries the domain's description. A node that was offline during its removal
//! may connect once more to receive that HELLO; then it is blocked for a while.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use kernel::NodeId;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use transport::Handle;

/// How long a removed node has to answer the HELLO that notifies it.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a removed node stays blocked before it may connect for another HELLO, in case it missed the last one.
const BLOCKED_FOR: Duration = Duration::from_secs(600);

/// The removed nodes, and those that are being notified.
#[derive(Debug, Clone, Default)]
pub(super) struct RemovalNotices(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    removed: BTreeSet<NodeId>,
    /// Signals the end of a pending HELLO to each of these nodes.
    pending: BTreeMap<NodeId, Arc<Notify>>,
}

impl RemovalNotices {
    /// Records that this node's HELLO to `to` was answered or has failed.
    pub(super) fn hello_ended(&self, to: &NodeId) {
        if let Some(pending) = self.0.lock().pending.get(to) {
            pending.notify_one();
        }
    }

    /// Blocks a removed node after its notice: now if it is connected, otherwise when it reconnects.
    pub(super) fn remove(&self, handle: &Handle, node: NodeId, is_connected: bool) {
        self.0.lock().removed.insert(node);
        if is_connected {
            self.notify_and_block(handle.clone(), node);
        }
    }

    /// Records a new connection; the agent is about to send HELLO on it.
    pub(super) fn connected(&self, handle: &Handle, node: NodeId) {
        if self.0.lock().removed.contains(&node) {
            self.notify_and_block(handle.clone(), node);
        }
    }

    fn notify_and_block(&self, handle: Handle, node: NodeId) {
        let pending = Arc::new(Notify::new());
        {
            let mut state = self.0.lock();
            if state.pending.contains_key(&node) {
                return;
            }
            state.pending.insert(node, Arc::clone(&pending));
        }
        let this = self.clone();
        // Not spawned on the node's own tracker: shutdown would wait for it.
        tokio::spawn(async move {
            let _ = timeout(NOTICE_TIMEOUT, pending.notified()).await;
            this.0.lock().pending.remove(&node);
            handle.block(node);
            sleep(BLOCKED_FOR).await;
            handle.unblock(node);
        });
    }
}
