//! What the handles, the driver and its tasks share about pools: their other members, and the use of relays.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use kernel::NodeId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

/// Connections that a node relays at once. A pool of 32 labs has 465 pairs without its relay, and both ends of one may dial.
const MAX_RELAYED: usize = 1024;
/// Those of them that one peer has asked for: enough for a connection and an introduction to each member of two pools.
const MAX_RELAYED_PER_PEER: usize = 128;

/// How much this node relays for the other members of its pools.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RelayUse {
    /// Connections that pass this node now.
    pub connections: usize,
    /// Bytes that this node has passed on since its start, in both directions together.
    pub bytes: u64,
}

/// The state of this node's pools.
pub(crate) struct Pool {
    peers: Mutex<BTreeMap<NodeId, Member>>,
    /// Peers without a direct connection, each with its relay.
    pub(crate) relayed: Mutex<BTreeMap<NodeId, NodeId>>,
    places: Arc<Semaphore>,
    bytes: AtomicU64,
}

struct Member {
    places: Arc<Semaphore>,
    left: CancellationToken,
}

/// The place of one connection at this node's relay; free again when dropped.
pub(crate) struct Place {
    _permits: [OwnedSemaphorePermit; 2],
    left: [CancellationToken; 2],
}

/// Why a node takes no part in a relayed connection. The numbers are those of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the nodes are not in the same pool")]
    NoMember = 1,
    #[error("the relay has no direct connection to the peer")]
    NotConnected = 2,
    #[error("the relay is handling too many connections")]
    Full = 3,
    #[error("the peer doesn't accept this kind of connection")]
    Unsupported = 4,
}

impl Default for Pool {
    fn default() -> Self {
        let places = Arc::new(Semaphore::new(MAX_RELAYED));
        Self { peers: Mutex::default(), relayed: Mutex::default(), places, bytes: AtomicU64::new(0) }
    }
}

impl Pool {
    pub(crate) fn replace_peers(&self, new: &BTreeSet<NodeId>) {
        let mut peers = self.peers.lock();
        peers.extract_if(.., |peer, _| !new.contains(peer)).for_each(|(_, member)| member.left.cancel());
        for peer in new {
            peers.entry(*peer).or_insert_with(|| Member {
                places: Arc::new(Semaphore::new(MAX_RELAYED_PER_PEER)),
                left: CancellationToken::new(),
            });
        }
    }

    pub(crate) fn contains(&self, peer: &NodeId) -> bool {
        self.peers.lock().contains_key(peer)
    }

    /// Takes a place for a connection that one peer asks for.
    pub(crate) fn admit(&self, from: &NodeId, to: &NodeId) -> Result<Place, Refusal> {
        let peers = self.peers.lock();
        let (from, to) = peers.get(from).zip(peers.get(to)).filter(|_| from != to).ok_or(Refusal::NoMember)?;
        let take = |places: &Arc<Semaphore>| Arc::clone(places).try_acquire_owned().map_err(|_| Refusal::Full);
        Ok(Place { _permits: [take(&from.places)?, take(&self.places)?], left: [from.left.clone(), to.left.clone()] })
    }

    pub(crate) fn count_bytes(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub(crate) fn relay_use(&self) -> RelayUse {
        let connections = MAX_RELAYED - self.places.available_permits();
        RelayUse { connections, bytes: self.bytes.load(Ordering::Relaxed) }
    }
}

impl Place {
    /// Waits until one of the two ends has left the pool.
    pub(crate) async fn revoked(&self) {
        tokio::select! {
            biased;
            () = self.left[0].cancelled() => {}
            () = self.left[1].cancelled() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use futures::FutureExt as _;

    use super::*;

    const fn node(number: u8) -> NodeId {
        NodeId([number; 32])
    }

    fn pool(members: u8) -> Pool {
        let pool = Pool::default();
        pool.replace_peers(&(0..members).map(node).collect());
        pool
    }

    #[test]
    fn a_relay_refuses_connections_beyond_its_limits() {
        let pool = pool(32);
        let mut places = Vec::new();
        for from in (1..=MAX_RELAYED / MAX_RELAYED_PER_PEER).map(|number| node(number as u8)) {
            places.extend((0..MAX_RELAYED_PER_PEER).map(|_| pool.admit(&from, &node(0)).unwrap()));
            assert_eq!(pool.admit(&from, &node(0)).err(), Some(Refusal::Full));
        }
        assert_eq!(pool.relay_use().connections, MAX_RELAYED);
        assert_eq!(pool.admit(&node(31), &node(0)).err(), Some(Refusal::Full));
        places.pop();
        assert!(pool.admit(&node(31), &node(0)).is_ok());
    }

    #[test]
    fn a_place_needs_two_members_and_ends_when_either_leaves() {
        let pool = pool(3);
        for (from, to) in [(0, 3), (3, 0), (0, 0)] {
            assert_eq!(pool.admit(&node(from), &node(to)).err(), Some(Refusal::NoMember));
        }
        let places = [(0, 1), (0, 2), (2, 0)].map(|(from, to)| pool.admit(&node(from), &node(to)).unwrap());
        pool.replace_peers(&[node(0), node(1)].into());
        assert_eq!(places.each_ref().map(|place| place.revoked().now_or_never().is_some()), [false, true, true]);
    }
}
