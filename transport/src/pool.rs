//! What the handles and the driver share about pools: the peers that may relay for each other, and the use of relays.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, AtomicUsize, Ordering},
};

use kernel::NodeId;
use parking_lot::Mutex;

/// How much this node relays for the other members of its pools.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RelayUse {
    /// Connections that pass this node now.
    pub connections: usize,
    /// Bytes that this node has passed on since its start, in both directions together.
    pub bytes: u64,
}

/// The state of this node's pools.
#[derive(Default)]
pub(crate) struct Pool {
    pub(crate) peers: Mutex<BTreeSet<NodeId>>,
    /// Peers without a direct connection, each with its relay.
    pub(crate) relayed: Mutex<BTreeMap<NodeId, NodeId>>,
    pub(crate) connections: AtomicUsize,
    pub(crate) bytes: AtomicU64,
}

impl Pool {
    pub(crate) fn relay_use(&self) -> RelayUse {
        RelayUse { connections: self.connections.load(Ordering::Relaxed), bytes: self.bytes.load(Ordering::Relaxed) }
    }
}
