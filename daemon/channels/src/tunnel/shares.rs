//! Shares the streams between two nodes among the contracts that are relayed over them. A peer accepts a limited number
//! of streams in all, and one contract must not use them all up.

use std::{collections::BTreeMap, sync::Arc};

use kernel::NodeId;
use parking_lot::Mutex;

/// A contract's streams with a peer may be at most this many times the free ones. So a single contract gets three
/// quarters of all streams, and any number of greedy contracts leave some for the next one.
const SHARE: usize = 3;

/// Counts the relayed streams with each peer.
#[derive(Debug)]
pub(super) struct StreamShares {
    /// Streams that a peer accepts from this node.
    most: usize,
    open: Mutex<BTreeMap<NodeId, usize>>,
}

/// The slot of one stream, which comes from one peer and goes on to another.
#[derive(Debug)]
pub(super) struct StreamSlot {
    shares: Arc<StreamShares>,
    peers: [NodeId; 2],
}

impl StreamShares {
    pub(super) fn new(most: usize) -> Arc<Self> {
        Arc::new(Self { most, open: Mutex::default() })
    }

    /// Takes a slot between two peers for a contract that has `has` slots already; `None` if that is over its share.
    pub(super) fn acquire(self: &Arc<Self>, peers: [NodeId; 2], has: usize) -> Option<StreamSlot> {
        let mut open = self.open.lock();
        let left = |peer| self.most.saturating_sub(open.get(peer).copied().unwrap_or(0));
        if peers.iter().any(|peer| has >= left(peer) * SHARE) {
            return None;
        }
        for peer in peers {
            *open.entry(peer).or_default() += 1;
        }
        Some(StreamSlot { shares: Arc::clone(self), peers })
    }
}

impl Drop for StreamSlot {
    fn drop(&mut self) {
        let mut open = self.shares.open.lock();
        for peer in self.peers {
            if let Some(count) = open.get_mut(&peer) {
                *count -= 1;
                if *count == 0 {
                    open.remove(&peer);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: NodeId = NodeId([1; 32]);
    const THERE: NodeId = NodeId([2; 32]);

    /// Takes as many slots as one contract gets.
    fn fill(shares: &Arc<StreamShares>, peers: [NodeId; 2]) -> Vec<StreamSlot> {
        let mut slots = Vec::new();
        while let Some(slot) = shares.acquire(peers, slots.len()) {
            slots.push(slot);
        }
        slots
    }

    #[test]
    fn no_contract_takes_all_streams_between_two_nodes() {
        let shares = StreamShares::new(128);
        let first = fill(&shares, [HERE, THERE]);
        assert_eq!(first.len(), 96, "a single contract must get three quarters of the streams");
        let second = fill(&shares, [HERE, THERE]);
        let third = fill(&shares, [NodeId([3; 32]), THERE]);
        assert!(second.len() >= 16, "{} {}", second.len(), third.len());
        assert!(third.len() >= 4, "{} {}", second.len(), third.len());
        drop(first);
        assert!(fill(&shares, [HERE, THERE]).len() > 32, "released streams must be available again");
        assert_eq!(
            fill(&shares, [NodeId([4; 32]), NodeId([5; 32])]).len(),
            96,
            "streams to other peers must not count"
        );
        drop((second, third));
        assert!(shares.open.lock().is_empty(), "peers without streams must be forgotten");
    }
}
