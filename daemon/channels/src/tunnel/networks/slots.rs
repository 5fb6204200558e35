//! The slots of the connections that a supernode forwards. No peer gets all slots of a next hop.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use kernel::NodeId;
use parking_lot::Mutex;

use crate::tunnel::shares::{StreamShares, StreamSlot};

/// Counts the forwarded connections.
pub(super) struct ForwardingLimit {
    shares: Arc<StreamShares>,
    /// Each slot of a peer holds one reference.
    held: Mutex<BTreeMap<NodeId, Weak<()>>>,
}

/// The slot of one connection, until it is dropped.
pub(super) struct ForwardingPermit {
    _stream: StreamSlot,
    _held: Arc<()>,
}

impl ForwardingLimit {
    /// Allows `most` connections from and to each node.
    pub(super) fn new(most: usize) -> Self {
        Self { shares: StreamShares::new(most), held: Mutex::default() }
    }

    /// Takes a slot for a connection from a peer to the next hop; `None` if that is over the peer's share.
    pub(super) fn acquire(&self, peer: NodeId, next: NodeId) -> Option<ForwardingPermit> {
        let mut all = self.held.lock();
        let held = all.get(&peer).and_then(Weak::upgrade).unwrap_or_else(|| {
            let first = Arc::new(());
            all.retain(|_, held| held.strong_count() > 0);
            all.insert(peer, Arc::downgrade(&first));
            first
        });
        Some(ForwardingPermit {
            _stream: self.shares.acquire([peer, next], Arc::strong_count(&held) - 1)?,
            _held: held,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_member_takes_all_slots_of_a_sharing_node() {
        let slots = ForwardingLimit::new(128);
        let fill =
            |peer| -> Vec<_> { std::iter::from_fn(|| slots.acquire(NodeId([peer; 32]), NodeId([9; 32]))).collect() };
        let first = fill(1);
        assert_eq!((first.len(), fill(2).len()), (96, 24));
        drop(first);
        assert_eq!(fill(1).len(), 96, "ended connections must not count");
    }
}
