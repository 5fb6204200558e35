//! The check of a peer before this node reads its request.
//!
//! Anybody can open streams. So peers that have never passed take turns to ask the agent, and a refusal holds until the agent's
//! tables change.

use std::collections::BTreeSet;

use federation::NetworkCaller;
use kernel::NodeId;
use network::networks::wire::{MAX_PARTNER_REQUEST, MAX_REQUEST, Request};
use parking_lot::Mutex;
use rear_proto::Code;
use tokio::{io::AsyncRead, sync::Semaphore};

use crate::tunnel::{failure::Failure, messages::read};

/// Maximum number of remembered peers of each kind: more than a large domain has. When it is reached, the gate forgets them,
/// and they take a turn again.
const MAX_PEERS: usize = 16 << 10;

/// Lets the requests of own nodes and of partners pass.
pub(super) struct Gate {
    peers: Mutex<Peers>,
    turn: Semaphore,
}

#[derive(Default)]
struct Peers {
    /// They have passed their last check, and don't wait behind strangers.
    passed: BTreeSet<NodeId>,
    refused: BTreeSet<NodeId>,
    /// The version of the tables for which `refused` holds.
    version: u64,
}

impl Gate {
    pub(super) fn new() -> Self {
        Self { peers: Mutex::default(), turn: Semaphore::new(1) }
    }

    /// Reads the request of a peer, unless it is a stranger. `asking` asks the agent, whose tables have at least this `version`.
    pub(super) async fn read_request(
        &self,
        peer: NodeId,
        version: u64,
        asking: impl Future<Output = Option<NetworkCaller>>,
        stream: &mut (impl AsyncRead + Unpin),
    ) -> Result<Request, Failure> {
        let limit = match self.check(peer, version, asking).await {
            Some(NetworkCaller::OwnNode) => MAX_REQUEST,
            Some(NetworkCaller::Partner) => MAX_PARTNER_REQUEST,
            None => return Err(Failure::Refused(Code::NotAMember.into())),
        };
        read(stream, limit).await
    }

    async fn check(
        &self,
        peer: NodeId,
        version: u64,
        asking: impl Future<Output = Option<NetworkCaller>>,
    ) -> Option<NetworkCaller> {
        let is_refused = || self.peers.lock().is_refused(&peer, version);
        if is_refused() {
            return None;
        }
        let has_passed = self.peers.lock().passed.contains(&peer);
        let _turn = if has_passed { None } else { Some(self.turn.acquire().await.ok()?) };
        // Another stream of the peer may have had its turn in the meantime.
        if is_refused() {
            return None;
        }
        let caller = asking.await;
        self.peers.lock().record(peer, version, caller.is_some());
        caller
    }
}

impl Peers {
    fn is_refused(&self, peer: &NodeId, version: u64) -> bool {
        version <= self.version && self.refused.contains(peer)
    }

    fn record(&mut self, peer: NodeId, version: u64, has_passed: bool) {
        if version > self.version {
            self.refused.clear();
            self.version = version;
        }
        self.passed.remove(&peer);
        // A refusal by earlier tables may be outdated.
        if has_passed || version == self.version {
            let peers = if has_passed { &mut self.passed } else { &mut self.refused };
            if peers.len() >= MAX_PEERS {
                peers.clear();
            }
            peers.insert(peer);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{cell::Cell, future::pending};

    use futures::FutureExt as _;
    use network::networks::wire::Entry;

    use super::*;
    use crate::tunnel::messages::write;

    const PEER: NodeId = NodeId([1; 32]);

    async fn announcement(names: usize) -> Vec<u8> {
        let entry = Entry { name: "trainer".to_owned(), ports: vec![(80, true)], key: [7; 32] };
        let body = Request::Announce(vec![("lab".to_owned(), entry); names]);
        let mut bytes = Vec::new();
        write(&mut bytes, &body, MAX_REQUEST).await.unwrap();
        bytes
    }

    #[tokio::test]
    async fn streams_of_a_stranger_stay_unread_and_cause_one_question_until_the_tables_change() {
        let gate = Gate::new();
        let bytes = announcement(1).await;
        let questions = Cell::new(0);
        for _ in 0..100 {
            let asking = async {
                questions.set(questions.get() + 1);
                None
            };
            let mut stream = bytes.as_slice();
            assert!(gate.read_request(PEER, 1, asking, &mut stream).await.is_err());
            assert_eq!(stream.len(), bytes.len());
        }
        assert_eq!(questions.get(), 1);
        let joined = async { Some(NetworkCaller::OwnNode) };
        gate.read_request(PEER, 2, joined, &mut bytes.as_slice()).await.unwrap();
    }

    #[tokio::test]
    async fn only_nodes_of_the_domain_may_send_large_requests() {
        let gate = Gate::new();
        let small = announcement(1).await;
        let large = announcement(256).await;
        let send =
            async |caller, mut bytes: &[u8]| gate.read_request(PEER, 1, async { Some(caller) }, &mut bytes).await;
        send(NetworkCaller::OwnNode, &large).await.unwrap();
        send(NetworkCaller::Partner, &small).await.unwrap();
        assert!(matches!(send(NetworkCaller::Partner, &large).await, Err(Failure::TooLarge { .. })));
    }

    #[tokio::test]
    async fn strangers_take_turns_and_delay_no_known_peer() {
        let gate = Gate::new();
        let partner = || async { Some(NetworkCaller::Partner) };
        gate.check(PEER, 1, partner()).await.unwrap();
        let mut first = Box::pin(gate.check(NodeId([2; 32]), 1, pending()));
        assert_eq!(first.as_mut().now_or_never(), None);
        assert_eq!(gate.check(NodeId([3; 32]), 1, async { None }).now_or_never(), None);
        assert_eq!(gate.check(PEER, 1, partner()).now_or_never(), Some(Some(NetworkCaller::Partner)));
    }
}
