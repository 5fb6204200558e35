//! The names of federations' networks, and the connections to them.
//!
//! ```text
//!  node of a worker          its supernode          supernode of alpha          node of the trainer
//!                                                           │ ◄──── Announce ──────── │
//!        │ ─────── List ───────► │ ─────── List ──────────► │                         │
//!        │ ────── Connect ─────► │ ────── Connect ────────► │ ────── Deliver ───────► │ ──► a replica
//!        │ ◄═════════════════════════ Noise, between the two ends ══════════════════► │
//! ```
//! The ends are the nodes of the two intents; their workloads run anywhere, under contracts. The streams between the ends have no
//! contract. The Federation Manager decides about each of them, and nothing here is stored.
//!
//! | file | purpose |
//! |---|---|
//! | `messages.rs` | requests and responses, and their limits |
//! | `using.rs` | at the node of a workload with `networks`: follows the names, and opens connections |
//! | `sharing.rs` | at the node of a workload with `share`: announces its names, and accepts connections |
//! | `supernode.rs`, `directory.rs` | at a supernode: lists names and forwards connections; the announced names |
//! | `members.rs`, `slots.rs` | at a supernode: the last names of other members; each peer's share of the connections |
//! | `gate.rs` | the check of a peer before its request is read |
//! | `revocable.rs` | a stream that fails when its workload has lost the right to it |

mod directory;
mod gate;
mod members;
mod messages;
mod revocable;
mod sharing;
mod slots;
mod supernode;
mod using;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use agent::Managers;
use daemon_host::host::AgentHandle;
use futures::{FutureExt as _, future::BoxFuture};
use kernel::{ContractId, NodeId, Time};
use rear_proto::{Code, Extensions, Refusal};
use runtime::Stream;
use tokio::{io::AsyncWriteExt as _, sync::watch, time::timeout};
use zeroize::Zeroizing;

use self::{
    directory::Directory,
    gate::Gate,
    members::MemberNames,
    messages::{Envelope, MAX_REQUEST, MAX_RESPONSE, Request, Response},
    slots::Slots,
};
use super::{
    Tunnels,
    failure::Failure,
    limits::TRANSFER_TIMEOUT,
    messages::{read, write},
    secure,
};

/// Takes the place of the contract in the header of a network's stream. Earlier versions know no such contract, and close the
/// stream.
pub(super) const NO_CONTRACT: ContractId = ContractId([0; 16]);

/// Connections that a supernode forwards from and to one peer: a third of the peer's streams, so that contracts keep the rest.
const MAX_FORWARDED: usize = 1024;
/// Time between two checks of an open connection: it ends this soon after a domain or a workload has left the network.
const RIGHTS_INTERVAL: Duration = Duration::from_secs(5);
/// Buffer of a stream from a supernode to itself: a few records.
const OWN_BUFFER: usize = 4 * secure::MAX_SEALED;

/// This node's part in networks.
pub(super) struct NetworkState {
    agent: AgentHandle,
    me: NodeId,
    /// The keys of the shared names derive from it. It is new in each run.
    secret: Zeroizing<[u8; 32]>,
    directory: Mutex<Directory>,
    members: Mutex<MemberNames>,
    gate: Gate,
    forwarded: Slots,
    /// The ports that this node's intents share now, each after its network and its name.
    shared: watch::Sender<BTreeSet<(String, String, u16)>>,
    /// The networks that workloads of this node's intents use now.
    followed: Mutex<BTreeMap<String, using::Followed>>,
}

/// The executor of networks; cheap to clone.
#[derive(Clone)]
pub(super) struct Networks {
    tunnels: Tunnels,
    state: Arc<NetworkState>,
}

impl Tunnels {
    /// Takes part in networks from now on. The returned task announces this node's shared names until the node stops.
    pub fn join_networks(&self, agent: AgentHandle, me: NodeId) -> BoxFuture<'static, ()> {
        let state = self.0.networks.get_or_init(|| {
            Arc::new(NetworkState {
                agent,
                me,
                secret: Zeroizing::new(rand::random()),
                directory: Mutex::default(),
                members: Mutex::default(),
                gate: Gate::new(),
                forwarded: Slots::new(MAX_FORWARDED),
                shared: watch::Sender::default(),
                followed: Mutex::default(),
            })
        });
        Networks { tunnels: self.clone(), state: Arc::clone(state) }.announce().boxed()
    }

    pub(super) fn networks(&self) -> Result<Networks, Refusal> {
        let state = self.0.networks.get().ok_or_else(|| Refusal::from(Code::Unavailable))?;
        Ok(Networks { tunnels: self.clone(), state: Arc::clone(state) })
    }
}

impl Networks {
    /// Serves a stream after its header; the transport has authenticated `peer`. Closes that of a stranger unread.
    pub(super) fn serve(self, peer: NodeId, mut stream: Box<dyn Stream>) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let asking = self.query(move |managers, now| managers.federation.network_caller(now, &peer));
            let asking = asking.map(|caller| caller.ok().flatten());
            let reading = self.state.gate.read_request(peer, self.state.agent.changes(), asking, &mut stream);
            let response = match timeout(self.tunnels.0.timeouts.opening, reading).await?? {
                Request::Announce(names) => self.record(peer, names).await.map(|()| Response::Done),
                Request::List { network } => self.list(peer, network).await.map(Response::Names),
                Request::Connect(connection) => return self.forward(peer, connection, stream).await,
                Request::Deliver(connection) => return self.deliver(peer, connection, stream).await,
            };
            finish(&mut stream, response.unwrap_or_else(Response::Refused)).await
        })
    }

    /// Sends a request to the first of these nodes that accepts it, each within `limit`. Returns the response and the stream.
    ///
    /// # Errors
    /// The failure of the last node.
    async fn ask_any(
        &self,
        nodes: &[NodeId],
        request: &Request,
        limit: Duration,
    ) -> Result<(Response, Box<dyn Stream>), Refusal> {
        let mut result = Err(Refusal::new(Code::Unavailable, "no supernode of the domain is connected"));
        for node in nodes {
            result =
                timeout(limit, self.ask(*node, request)).await.unwrap_or(Err(Failure::Timeout)).map_err(Into::into);
            if result.is_ok() {
                break;
            }
        }
        result
    }

    async fn ask(&self, node: NodeId, request: &Request) -> Result<(Response, Box<dyn Stream>), Failure> {
        let mut stream: Box<dyn Stream> = if node == self.state.me {
            let (near, far) = tokio::io::duplex(OWN_BUFFER);
            self.tunnels.accept(node, Box::new(far));
            Box::new(near)
        } else {
            self.tunnels.0.environment.dial(&node).await?
        };
        stream.write_all(&secure::header(&NO_CONTRACT)).await?;
        write(&mut stream, &Envelope { body: request, extensions: Extensions::new() }, MAX_REQUEST).await?;
        stream.flush().await?;
        match read::<Envelope<Response>>(&mut stream, MAX_RESPONSE).await?.body {
            Response::Refused(refusal) => Err(Failure::Refused(refusal)),
            response @ (Response::Done | Response::Names(_)) => Ok((response, stream)),
        }
    }

    async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Managers, Time) -> T + Send + 'static,
    ) -> Result<T, Refusal> {
        self.state.agent.read(query).await.map_err(|_| Refusal::from(Code::Unavailable))
    }

    async fn supernodes(&self) -> Result<Vec<NodeId>, Refusal> {
        self.query(|managers, now| managers.federation.usable_supernodes(now)).await
    }
}

/// Sends a response at once.
async fn respond(stream: &mut Box<dyn Stream>, response: Response) -> Result<(), Failure> {
    let sending = async {
        write(stream, &Envelope { body: response, extensions: Extensions::new() }, MAX_RESPONSE).await?;
        Ok::<_, Failure>(stream.flush().await?)
    };
    timeout(TRANSFER_TIMEOUT, sending).await?
}

/// Sends a response, and ends the stream.
async fn finish(stream: &mut Box<dyn Stream>, response: Response) -> Result<(), Failure> {
    respond(stream, response).await?;
    Ok(timeout(TRANSFER_TIMEOUT, stream.shutdown()).await??)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The refusal for a name or a port that nobody shares.
fn not_shared(name: &str, port: u16) -> Refusal {
    Refusal::new(Code::NotFound, format!("nobody shares port {port} of '{}' in the network", name.escape_debug()))
}
