//! The streams of federations' networks: opens, encrypts and counts them as [`network::networks`] decides.
//!
//! | file | purpose |
//! |---|---|
//! | `using.rs` | names and connections for the workloads of this node's intents |
//! | `serving.rs` | the streams that other nodes open |
//! | `links.rs` | the two ends of a link between the providers of one intent |
//! | `paths.rs` | the providers' reports on these links |
//! | `gate.rs` | the check of a peer before its request is read |
//! | `slots.rs` | each peer's share of the connections that a supernode forwards |
//! | `revocable.rs` | a stream that fails when its workload has lost the right to it |

mod gate;
mod last_services;
mod links;
mod paths;
mod revocable;
mod serving;
mod slots;
mod using;

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use daemon_host::host::AgentHandle;
use driver::Stream;
use kernel::{ContractId, NodeId, Ticket};
use network::networks::{
    Action, Call, Hop, Input, Reply,
    wire::{MAX_REQUEST, MAX_RESPONSE, Response},
};
use parking_lot::Mutex;
use rear_proto::{Code, Refusal};
use tokio::{io::AsyncWriteExt as _, sync::watch, time::timeout};

pub(crate) use self::links::LinkError;
pub use self::paths::ReplicaPath;
use self::{gate::Gate, last_services::LastServices, paths::Reports, slots::ForwardingLimit};
use super::{
    Tunnels,
    failure::Failure,
    messages::{read, write},
    secure,
};

/// Takes the place of the contract in the header of a network's stream.
pub(super) const NO_CONTRACT: ContractId = ContractId([0; 16]);

/// Connections that a supernode forwards from and to one peer: a third of the peer's streams, so that contracts keep the rest.
const MAX_FORWARDED: usize = 1024;
/// Buffer of a stream from a supernode to itself: a few records.
const OWN_BUFFER: usize = 4 * secure::MAX_SEALED;

/// State that all streams of networks share.
pub(super) struct NetworkState {
    agent: AgentHandle,
    me: NodeId,
    gate: Gate,
    forwarded: ForwardingLimit,
    last_services: LastServices,
    reports: Reports,
    next_ticket: AtomicU64,
    callers: Mutex<BTreeMap<Ticket, watch::Sender<Option<Reply>>>>,
}

/// The executor of networks; cheap to clone.
#[derive(Clone)]
pub(super) struct Networks {
    tunnels: Tunnels,
    state: Arc<NetworkState>,
}

/// The manager's replies to a call. Dropping it ends the call.
struct Replies(watch::Receiver<Option<Reply>>);

impl Tunnels {
    /// Takes part in networks from now on.
    pub fn join_networks(&self, agent: AgentHandle, me: NodeId) {
        let _ = self.0.networks.set(Arc::new(NetworkState {
            agent,
            last_services: LastServices::default(),
            reports: Reports::default(),
            me,
            gate: Gate::new(),
            forwarded: ForwardingLimit::new(MAX_FORWARDED),
            next_ticket: AtomicU64::new(0),
            callers: Mutex::default(),
        }));
    }

    /// Starts an action of the Network Manager.
    pub fn perform_network_action(&self, action: Action) {
        let Ok(networks) = self.networks() else { return };
        match action {
            Action::Send(hop) => self.spawn(async move {
                let response = networks.send(&hop).await.map_or_else(Response::Refused, |(response, _)| response);
                networks.report(hop, response).await;
            }),
            Action::Reply(ticket, reply) => {
                if let Some(caller) = networks.state.callers.lock().get(&ticket) {
                    caller.send_replace(Some(reply));
                }
            }
            Action::Warn { network, refusal } => {
                tracing::warn!(network, %refusal, "cannot look up the host names that workloads use in a shared network");
            }
        }
    }

    pub(super) fn networks(&self) -> Result<Networks, Refusal> {
        let state = self.0.networks.get().ok_or_else(|| Refusal::from(Code::Unavailable))?;
        Ok(Networks { tunnels: self.clone(), state: Arc::clone(state) })
    }
}

impl Networks {
    fn call(&self, call: Call) -> Replies {
        let state = Arc::clone(&self.state);
        let stop = self.tunnels.0.stop.clone();
        let (caller, replies) = watch::channel(None);
        self.tunnels.0.tasks.spawn(async move {
            let ticket = Ticket(state.next_ticket.fetch_add(1, Ordering::Relaxed));
            state.callers.lock().insert(ticket, caller.clone());
            let calling = async {
                state.agent.send_network_input(Input::Call(ticket, call)).await;
                tokio::select! {
                    biased;
                    () = state.agent.closed() => {}
                    () = caller.closed() => state.agent.send_network_input(Input::Closed(ticket)).await,
                }
            };
            stop.run_until_cancelled(calling).await;
            state.callers.lock().remove(&ticket);
        });
        Replies(replies)
    }

    /// Sends a request on a new stream. Returns the response and the stream, unless the node refuses.
    async fn send(&self, hop: &Hop) -> Result<(Response, Box<dyn Stream>), Refusal> {
        let sent = timeout(hop.timeout.to_std(), self.exchange(hop)).await.unwrap_or(Err(Failure::Timeout));
        Ok(sent.inspect_err(|failure| tracing::debug!(to = %hop.to, %failure, "a request to another node in a federation's network failed"))?)
    }

    async fn exchange(&self, hop: &Hop) -> Result<(Response, Box<dyn Stream>), Failure> {
        let mut stream: Box<dyn Stream> = if hop.to == self.state.me {
            let (near, far) = tokio::io::duplex(OWN_BUFFER);
            self.tunnels.accept(hop.to, Box::new(far));
            Box::new(near)
        } else {
            self.tunnels.0.environment.dial(&hop.to).await?
        };
        stream.write_all(&secure::header(&NO_CONTRACT)).await?;
        write(&mut stream, &hop.request, MAX_REQUEST).await?;
        stream.flush().await?;
        match read(&mut stream, MAX_RESPONSE).await? {
            Response::Refused(refusal) => Err(Failure::Refused(refusal)),
            response @ (Response::Done | Response::Names(_) | Response::Linked { .. }) => Ok((response, stream)),
        }
    }

    async fn report(&self, hop: Hop, response: Response) {
        self.state.agent.send_network_input(Input::Response { task: hop.task, from: hop.to, response }).await;
    }
}

impl Replies {
    /// Waits for a new reply; it is a refusal when the node shuts down.
    async fn next(&mut self) -> Reply {
        let reply = self.0.changed().await.ok().and_then(|()| self.0.borrow_and_update().clone());
        reply.unwrap_or_else(|| Reply::Response(Response::Refused(Code::Unavailable.into())))
    }
}

/// Returns the failure that a reply means to a caller that expects another one, or none.
fn failure_of(reply: Reply) -> Failure {
    match reply {
        Reply::Response(Response::Refused(refusal)) => Failure::Refused(refusal),
        Reply::Response(_) | Reply::Dial(_) | Reply::Deliver { .. } | Reply::Accept { .. } | Reply::Paths(_) => {
            Failure::Unexpected
        }
    }
}
