//! A chain of relays on loopback without agents, with which benchmarks measure the tunnel itself. Only the feature `bench`
//! builds it.
#![allow(clippy::missing_panics_doc, clippy::expect_used, reason = "a failure here must end the benchmark")]

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use driver::Stream;
use kernel::{ContractId, Digest, NodeId};
use network::messages::{RelayRoute, Route};
use rear_proto::{
    Code, Refusal,
    fabric::{FabricRequestMessage, FabricResponse, FabricResponseMessage},
    flavour::Party,
    local::Side,
    tunnel::public,
};
use tokio::{
    io::{DuplexStream, duplex},
    sync::{Mutex as AsyncMutex, mpsc},
};
use tokio_util::task::TaskTracker;
use transport::{Config, Event, Handle};

use super::{
    Tunnels,
    environment::{Environment, TrafficReport},
    failure::Failure,
    limits::Timeouts,
    messages::RunNumber,
};

/// Buffer between the tunnel and the workload in each direction: about that of a socket.
const PIPE: usize = 256 * 1024;
/// Streams that may wait to be accepted.
const WAITING: usize = 16;
const SECRETS: [[u8; 32]; 2] = [[1; 32], [2; 32]];

/// A borrower, relays and a provider; the caller acts as the provider's workload.
pub struct Chain {
    /// The borrower first, the provider last.
    nodes: Vec<Node>,
    accepted: AsyncMutex<mpsc::Receiver<DuplexStream>>,
}

struct Node {
    tunnels: Tunnels,
    bare: Arc<BenchEnvironment>,
}

/// The surroundings of a node's tunnel.
struct BenchEnvironment {
    handle: OnceLock<Handle>,
    accepted: mpsc::Sender<DuplexStream>,
}

/// The id of the contract between a node and the next one.
const fn contract(at: usize) -> ContractId {
    // Zeros stand for no contract.
    ContractId([at as u8 + 1; 16])
}

const fn party(node: NodeId) -> Party {
    Party { node, addresses: Vec::new() }
}

impl Chain {
    /// Creates a chain over transports that listen on `listen`, such as `/ip4/127.0.0.1/tcp/0`.
    pub async fn over_loopback(relays: usize, listen: &str) -> Self {
        Self::over(relays, listen, str::to_owned).await
    }

    /// Does the same with nodes that reach each other at other addresses than their own.
    pub async fn over(relays: usize, listen: &str, reached_at: fn(&str) -> String) -> Self {
        let chain = Self::bare(relays);
        let mut handles = Vec::new();
        for (at, node) in chain.nodes.iter().enumerate() {
            let config = Config { listen: vec![listen.to_owned()], ..Config::new([100 + at as u8; 32]) };
            let (handle, mut events) = transport::start(config).await.expect("the transport must start");
            let tunnels = node.tunnels.clone();
            tokio::spawn(async move {
                while let Some(event) = events.next().await {
                    if let Event::Opened { peer, tunnel } = event {
                        tunnels.accept(peer, Box::new(tunnel));
                    }
                }
            });
            node.bare.handle.get_or_init(|| handle.clone());
            handles.push(handle);
        }
        for pair in handles.windows(2) {
            if let [one, other] = pair {
                one.know(other.id(), other.listening().await.iter().map(|address| reached_at(address)).collect());
            }
        }
        chain.route(&handles.iter().map(Handle::id).collect::<Vec<_>>());
        chain
    }

    /// Closes all connections.
    pub async fn stop(self) {
        for handle in self.nodes.iter().filter_map(|node| node.bare.handle.get()) {
            handle.clone().stop().await;
        }
    }

    fn bare(relays: usize) -> Self {
        let (accept, accepted) = mpsc::channel(WAITING);
        let node = |_| {
            let bare = Arc::new(BenchEnvironment { handle: OnceLock::new(), accepted: accept.clone() });
            let environment = Arc::clone(&bare) as Arc<dyn Environment>;
            Node { tunnels: Tunnels::over(environment, TaskTracker::new(), Timeouts::default()), bare }
        };
        Self { nodes: (0..relays + 2).map(node).collect(), accepted: AsyncMutex::new(accepted) }
    }

    fn route(&self, ids: &[NodeId]) {
        let [mine, theirs] = SECRETS;
        let streams = 64;
        let last = ids.len() - 1;
        for (at, Node { tunnels, .. }) in self.nodes.iter().enumerate() {
            let before = at.checked_sub(1).and_then(|at| ids.get(at)).copied().map(party);
            let after = ids.get(at + 1).copied().map(party);
            match (before, after) {
                (Some(buyer), Some(seller)) => {
                    tunnels.join(RelayRoute { front: contract(at - 1), buyer, back: contract(at), seller, streams });
                }
                (None, Some(peer)) => tunnels.install(Route {
                    contract: contract(0),
                    side: Side::Consumer,
                    peer,
                    secret: mine,
                    remote_key: public(&theirs),
                    streams,
                }),
                (Some(peer), None) => tunnels.install(Route {
                    contract: contract(last - 1),
                    side: Side::Provider,
                    peer,
                    secret: theirs,
                    remote_key: public(&mine),
                    streams,
                }),
                (None, None) => {}
            }
        }
    }

    /// Opens a connection, and returns the user's end and the workload's end.
    pub async fn connect(&self) -> (Box<dyn Stream>, DuplexStream) {
        let borrower = &self.nodes.first().expect("a consumer").tunnels;
        let user = borrower
            .open_port(orchestrator::intent::Protocol::Tcp, contract(0), "web", 80, Duration::ZERO)
            .await
            .expect("the connection must open");
        let workload = self.accepted.lock().await.recv().await.expect("the workload must accept the connection");
        (user, workload)
    }
}

#[async_trait::async_trait]
impl Environment for BenchEnvironment {
    fn run_number(&self) -> RunNumber {
        RunNumber(1)
    }

    fn authenticated_as(&self) -> Option<NodeId> {
        self.handle.get().map(Handle::id)
    }

    fn add_addresses(&self, _: &Party) {}

    async fn dial(&self, peer: &NodeId) -> Result<Box<dyn Stream>, Failure> {
        let handle = self.handle.get().ok_or_else(|| Failure::Unreachable("the chain is incomplete".into()))?;
        let stream = handle.open(*peer).await;
        Ok(Box::new(stream.map_err(|error| Failure::Unreachable(error.to_string()))?))
    }

    async fn handle_request(&self, _: ContractId, _: FabricRequestMessage) -> Result<FabricResponseMessage, Refusal> {
        Ok(FabricResponseMessage { answer: FabricResponse::Done, steps: Vec::new(), version: None })
    }

    async fn instance(&self, _: ContractId, workload: String) -> Result<String, Refusal> {
        Ok(workload)
    }

    async fn connect(&self, _: &str, _: u16) -> Result<Box<dyn Stream>, Refusal> {
        let (local, workload) = duplex(PIPE);
        self.accepted.send(workload).await.map_err(|_| Refusal::from(Code::Unavailable))?;
        Ok(Box::new(local))
    }

    fn largest_module(&self) -> u64 {
        0
    }

    fn has(&self, _: &Digest) -> bool {
        false
    }

    async fn load(&self, _: Digest) -> Result<Vec<u8>, Refusal> {
        Err(Code::NotFound.into())
    }

    async fn keep(&self, _: Digest, _: Vec<u8>) -> Result<(), Refusal> {
        Err(Code::Storage.into())
    }

    async fn answered(&self, _: u64, _: Result<FabricResponseMessage, Refusal>) {}

    async fn metered(&self, _: ContractId, _: TrafficReport) {}
}
