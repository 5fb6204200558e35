//! The executor of messages: sends the agent's requests to other nodes, and passes theirs to the agent.
//!
//! | file | purpose |
//! |---|---|
//! | `connections.rs` | the addresses over which other nodes are connected |
//! | `hello.rs` | tracks which connected peers have sent HELLO |
//! | `proxy.rs` | reads the proxy from the environment |
//! | `removal.rs` | notifies nodes that were removed from the domain |
//! | `listening.rs` | remembers the listen addresses, and checks whether others can reach them |
//! | `warnings.rs` | logs warnings about the node's state |

mod hello;
pub mod listening;
pub mod proxy;
mod removal;
pub mod warnings;

use std::sync::{Arc, OnceLock};

use agent::Event;
use daemon_host::{
    decode::{self, DecodePool},
    host::AgentHandle,
};
use daemon_library::{Library, Reader};
use daemon_schema::Connection;
use daemon_views::versions::OtherVersions;
use futures::future::BoxFuture;
use kernel::{NodeId, OutgoingRequestId, Span};
use rear_proto::{
    Code, Refusal, Request, RequestMessage, Response, ResponseMessage, flavour::Party, local::PathNews,
    membership::Role, signed::VerifiedCache, wire::codec,
};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use transport::{Handle, Membership, OpenError, Protocol, RequestError, Tunnel};

use self::{hello::HelloTracker, removal::RemovalNotices};
pub use daemon_views::connections::Connections;

/// Exchanges messages with other nodes for the agent.
#[derive(Clone)]
pub struct Net {
    handle: Handle,
    agent: AgentHandle,
    tasks: TaskTracker,
    dials: Arc<Semaphore>,
    tests: Arc<Semaphore>,
    decoder: DecodePool,
    hellos: HelloTracker,
    connections: Connections,
    removals: RemovalNotices,
    /// Takes the streams that other nodes open for the API, once that runs.
    api: Arc<OnceLock<mpsc::Sender<(NodeId, Tunnel)>>>,
    /// Whether to announce this node's addresses to others.
    announce: bool,
    /// Addresses to announce beside those on which it listens.
    external: watch::Receiver<Vec<String>>,
}

/// Nodes found on the local network that are dialled at once: any machine there can announce any number of them.
const MAX_DIALS: usize = 64;
/// Members whose addresses are tested at once; each test takes a socket for each address. The others wait.
const MAX_TESTS: usize = 8;
/// Streams that may wait for the API; further ones are reset.
const MAX_API_STREAMS: usize = 256;

/// Accepts the streams of one kind that other nodes open, such as those for a contract's channel.
pub trait TunnelAcceptor: Send + Sync + 'static {
    /// Serves one stream until it ends; the transport has authenticated `peer`.
    fn admit(&self, peer: NodeId, stream: Tunnel);
}

impl Net {
    /// Creates the executor on a running transport. Without `announce` it keeps this node's addresses to itself, since
    /// others can't reach them.
    pub fn new(
        handle: Handle,
        agent: AgentHandle,
        tasks: TaskTracker,
        decoder: DecodePool,
        announce: bool,
        external: watch::Receiver<Vec<String>>,
    ) -> Self {
        let dials = Arc::new(Semaphore::new(MAX_DIALS));
        Self {
            handle,
            agent,
            tasks,
            dials,
            tests: Arc::new(Semaphore::new(MAX_TESTS)),
            decoder,
            hellos: HelloTracker::default(),
            connections: Connections::default(),
            removals: RemovalNotices::default(),
            api: Arc::default(),
            announce,
            external,
        }
    }

    /// Opens a stream for calls to another node's API.
    ///
    /// # Errors
    /// If that node can't be reached.
    pub async fn open_api(&self, node: NodeId) -> Result<Tunnel, OpenError> {
        self.handle.open_api(node).await
    }

    /// Returns the streams that other nodes open for this node's API. Only the first caller gets any.
    pub fn api_streams(&self) -> mpsc::Receiver<(NodeId, Tunnel)> {
        let (sender, streams) = mpsc::channel(MAX_API_STREAMS);
        let _ = self.api.set(sender);
        streams
    }

    /// Returns the addresses over which other nodes are connected.
    pub fn connections(&self) -> Connections {
        self.connections.set_relays(self.handle.relayed_peers());
        self.connections.clone()
    }

    /// Returns the peers that count as unreachable because they speak another protocol.
    pub fn other_versions(&self) -> OtherVersions {
        daemon_library::other_versions(&self.handle)
    }

    /// Returns the number of connections that this node relays for its pools, and the bytes that it has relayed.
    pub fn relayed(&self) -> (usize, u64) {
        let used = self.handle.relay_use();
        (used.connections, used.bytes)
    }

    /// Returns whether this node announces its addresses.
    pub fn announces(&self) -> bool {
        self.announce
    }

    /// Returns those of this node's addresses at which a peer can open a new connection, and the others; `None` if the peer
    /// can't test that. If there are `outer` addresses, the peer gets only these.
    pub async fn test_addresses(&self, peer: NodeId, outer: Vec<String>) -> Option<(Vec<String>, Vec<String>)> {
        let all = if outer.is_empty() { self.addresses().await } else { outer };
        match self.handle.test_addresses(peer, &all).await {
            Ok(reached) => Some(all.into_iter().partition(|address| reached.contains(address))),
            Err(error) => {
                tracing::debug!(%peer, %error, "the peer did not test this node's addresses");
                None
            }
        }
    }

    /// Returns the addresses at which others may reach this node: first those for other networks.
    pub async fn addresses(&self) -> Vec<String> {
        let mut addresses = self.external.borrow().clone();
        let listening = [self.handle.mapped().await, self.handle.listening().await].concat();
        addresses.extend(listening.into_iter().filter(|address| !self.external.borrow().contains(address)));
        addresses
    }

    /// Sends a request, and passes the response or the failure to the agent.
    pub fn request(&self, request_id: OutgoingRequestId, to: Party, body: RequestMessage, deadline: Span) {
        let Self { handle, agent, decoder, hellos, removals, .. } = self.clone();
        if !to.addresses.is_empty() {
            // They may come from a record that is older than the node's last move.
            handle.add_old_addresses(to.node, to.addresses);
        }
        self.tasks.spawn(async move {
            let protocol = decode::protocol_of(&body.request);
            let name = body.request.name();
            let is_hello = matches!(body.request, Request::Hello(_));
            tracing::trace!(to = %to.node, message = name, "sending request");
            let answer = handle.request(to.node, protocol, codec::encode(&body), deadline).await;
            let response = match answer {
                Ok(bytes) => decoder.read_reply(handle.id(), to.node, bytes).await,
                Err(error) => Err(refusal_of(&error)),
            };
            if let Err(refusal) = &response {
                tracing::debug!(to = %to.node, message = name, %refusal, "request failed");
            }
            let is_identified =
                is_hello && response.as_ref().is_ok_and(|response| matches!(response.answer, Response::Hello(_)));
            // Fails only when the node is shutting down.
            let _ = agent.send_event(Event::Response { request_id, response: response.map(Box::new) }).await;
            if is_identified {
                hellos.hello_received(&to.node);
            }
            if is_hello {
                removals.hello_ended(&to.node);
            }
        });
    }

    /// Remembers a node's addresses and keeps a connection to it.
    pub fn keep_connected(&self, party: Party) {
        self.handle.know(party.node, party.addresses);
        self.handle.keep(party.node, true);
    }

    /// Checks whether a connected node also runs at other addresses, as a copy with the same key would.
    pub fn check_duplicate(&self, party: Party) {
        self.handle.probe_addresses(party.node, party.addresses);
    }

    /// Tests the addresses of a member, and tells the agent those that fail.
    pub fn test_member(&self, member: Party) -> BoxFuture<'static, ()> {
        let handle = self.handle.clone();
        let agent = self.agent.clone();
        let tests = Arc::clone(&self.tests);
        Box::pin(async move {
            let _permit = tests.acquire().await;
            let Party { node, addresses } = member;
            let failed = handle.failing_addresses(node, addresses).await;
            if !failed.is_empty() {
                tracing::debug!(%node, ?failed, "cannot connect to one or more of a member's addresses");
            }
            // Fails only when the node is shutting down.
            let _ = agent.send_event(Event::Path { node, news: PathNews::Tested { failed } }).await;
        })
    }

    /// Closes all connections to a node that was removed from the domain, once it has been notified.
    pub fn block(&self, node: NodeId) {
        self.handle.keep(node, false);
        self.removals.remove(&self.handle, node, self.hellos.is_connected(&node));
    }

    /// Sets whether a node is a member or belongs to a partner. Connections of unknown nodes can't displace those of
    /// trusted ones; the transport stops redialling a node that is no longer trusted.
    pub fn trust(&self, node: NodeId, trust: bool) {
        self.handle.trust(node, trust);
        if !trust {
            self.handle.keep(node, false);
        }
    }

    /// Sets the role of a node of this domain, also of this node; `None` if it has left.
    pub fn set_role(&self, node: NodeId, role: Option<Role>) {
        let membership = role.map(|role| match role {
            Role::Supernode => Membership::Supernode,
            Role::Node | Role::Catalogue => Membership::Member,
        });
        self.handle.set_membership(node, membership);
    }

    /// Sets the nodes that this one relays for, and may reach through a relay.
    pub fn set_pool_peers(&self, peers: std::collections::BTreeSet<NodeId>) {
        self.handle.set_pool_peers(peers);
    }

    /// Reports transport events to the agent, until the transport stops or `stop` is cancelled.
    pub async fn listen(
        self,
        mut events: transport::Events,
        tunnels: impl TunnelAcceptor,
        results: impl TunnelAcceptor,
        library: Option<Library>,
        stop: CancellationToken,
    ) {
        let mut external = self.external.clone();
        loop {
            let event = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                event = events.next() => event,
                Ok(()) = external.changed(), if self.announce => {
                    let _ = self.agent.send_event(Event::Addresses(self.addresses().await)).await;
                    continue;
                }
            };
            let sent = match event {
                None => return,
                Some(transport::Event::Listening { address }) => {
                    tracing::info!(%address, "listening");
                    if self.announce {
                        self.agent.send_event(Event::Addresses(self.addresses().await)).await
                    } else {
                        Ok(())
                    }
                }
                Some(transport::Event::Connected { peer, address, dialled }) => {
                    tracing::debug!(%peer, %address, dialled, "connected");
                    self.hellos.connected(peer);
                    self.connections
                        .opened(peer, Connection { address: address.clone(), dialled, punched: false, relay: None });
                    self.removals.connected(&self.handle, peer);
                    let news = PathNews::Connected { from: address.clone() };
                    let _ = self.agent.send_event(Event::Path { node: peer, news }).await;
                    // The source address of an incoming connection can't be dialled; that of an outgoing one can.
                    let addresses = if dialled { vec![address] } else { Vec::new() };
                    self.agent.send_event(Event::PeerUp { party: Party { node: peer, addresses } }).await
                }
                Some(transport::Event::Punched { peer }) => {
                    self.connections.punched(&peer);
                    self.agent.send_event(Event::Path { node: peer, news: PathNews::Punched }).await
                }
                Some(transport::Event::Disconnected { peer }) => {
                    tracing::debug!(%peer, "disconnected");
                    self.hellos.disconnected(&peer);
                    self.connections.closed(&peer);
                    let _ = self.agent.send_event(Event::Path { node: peer, news: PathNews::Disconnected }).await;
                    self.agent.send_event(Event::PeerDown { node: peer }).await
                }
                Some(transport::Event::Request { peer, protocol, body, answer }) => {
                    self.serve(peer, protocol, body, answer);
                    Ok(())
                }
                Some(transport::Event::Opened { peer, tunnel }) => {
                    tunnels.admit(peer, tunnel);
                    Ok(())
                }
                Some(transport::Event::OpenedResults { peer, stream }) => {
                    results.admit(peer, stream);
                    Ok(())
                }
                Some(transport::Event::OpenedApi { peer, stream }) => {
                    if let Some(api) = self.api.get() {
                        let _ = api.try_send((peer, stream));
                    }
                    Ok(())
                }
                Some(transport::Event::OpenedLibrary { peer, stream }) => {
                    if let Some(library) = library.clone() {
                        let hellos = self.hellos.clone();
                        self.tasks.spawn(async move {
                            // Without it, the node is a stranger.
                            if !hellos.awaits_hello(&peer) || hellos.wait(&peer).await {
                                library.serve(Reader::Node(peer), stream).await;
                            }
                        });
                    }
                    Ok(())
                }
                Some(transport::Event::RoundTrip { peer, span }) => {
                    self.agent.send_event(Event::RoundTrip { peer, span }).await
                }
                Some(transport::Event::Found { peer, addresses }) => {
                    self.dial_found(peer, addresses);
                    Ok(())
                }
                Some(transport::Event::DuplicatePeer { peer, kept, refused }) => {
                    // Strangers could otherwise fill the log, and only their own operators can mend it.
                    let is_member = self
                        .agent
                        .read(move |managers, now| managers.federation.own_domain().is_live(now, &peer))
                        .await;
                    if matches!(is_member, Ok(true)) {
                        tracing::warn!(
                            %peer, %kept, %refused,
                            "two nodes use the same key: the one that started later is refused. Stop one of the two \
                             nodes, or give one a new key by creating that node again with `tombolo init --join`"
                        );
                    }
                    Ok(())
                }
                Some(transport::Event::DuplicateSelf { by, refused, address }) => {
                    self.agent.send_event(Event::DuplicateKey { by, refused, address }).await
                }
                Some(transport::Event::Unreachable { peer }) => {
                    tracing::debug!(%peer, "unreachable");
                    self.agent.send_event(Event::Path { node: peer, news: PathNews::Unreachable }).await
                }
            };
            if sent.is_err() {
                return;
            }
        }
    }

    /// Connects to a node found on the local network; the HELLO that follows shows whether it belongs to us.
    fn dial_found(&self, peer: NodeId, addresses: Vec<String>) {
        let Ok(permit) = Arc::clone(&self.dials).try_acquire_owned() else {
            return tracing::debug!(%peer, "discovered too many nodes on the local network at once: ignoring this peer");
        };
        let handle = self.handle.clone();
        self.tasks.spawn(async move {
            let _permit = permit;
            for address in addresses {
                // Does nothing if the peer is connected already.
                match handle.dial(&format!("{address}/p2p/{peer}")).await {
                    Ok(_) => return,
                    Err(error) => tracing::trace!(%peer, %error, "cannot connect to a node found on the local network"),
                }
            }
        });
    }

    /// Serves one request in its own task: decoding and signature checks then use other cores than the agent's.
    fn serve(&self, peer: NodeId, protocol: Protocol, body: Vec<u8>, answer: transport::Responder) {
        let agent = self.agent.clone();
        let decoder = self.decoder.clone();
        let hellos = self.hellos.clone();
        self.tasks.spawn(async move {
            let response = match decoder.read_ask(peer, protocol, body).await {
                Ok(message) => {
                    tracing::trace!(from = %peer, message = message.request.name(), "received request");
                    forward_request(&agent, &hellos, peer, message).await
                }
                Err(refusal) => Err(refusal),
            };
            let response =
                response.unwrap_or_else(|refusal| ResponseMessage { answer: refusal.into(), steps: Vec::new() });
            if let Err(error) = answer.send(codec::encode(&response)) {
                tracing::debug!(to = %peer, %error, "cannot send response");
            }
        });
    }
}

/// Passes a peer's request to the agent. If the agent refuses it because the peer is no member, retries once the peer
/// has sent HELLO.
async fn forward_request(
    agent: &AgentHandle,
    hellos: &HelloTracker,
    peer: NodeId,
    message: RequestMessage,
) -> Result<ResponseMessage, Refusal> {
    if matches!(message.request, Request::Hello(_)) {
        let response = agent.request(peer, message).await;
        hellos.hello_received(&peer);
        return response;
    }
    let again = hellos.awaits_hello(&peer).then(|| message.clone());
    let response = agent.request(peer, message).await;
    let is_stranger = |response: &ResponseMessage| matches!(&response.answer, Response::Refused(why) if why.code() == Code::NotAMember);
    match again {
        Some(message) if response.as_ref().is_ok_and(is_stranger) && hellos.wait(&peer).await => {
            agent.request(peer, message).await
        }
        Some(_) | None => response,
    }
}

/// Converts a failed request into the refusal that the agent gets as its response.
fn refusal_of(error: &RequestError) -> Refusal {
    match error {
        RequestError::Timeout { .. } => Refusal::new(Code::Timeout, error.to_string()),
        RequestError::Busy { retry_after, .. } => {
            Refusal::new(Code::Overloaded, error.to_string()).retry_after(*retry_after)
        }
        RequestError::RequestTooLarge { .. } => Refusal::new(Code::TooLarge, error.to_string()),
        RequestError::Unreadable { .. } => Refusal::new(Code::Malformed, error.to_string()),
        RequestError::NotSent(_) => Refusal::new(Code::Unavailable, error.to_string()),
        // The peer may have acted on the request, so this counts as a timeout.
        RequestError::NoAnswer(_) | RequestError::Closed(_) => Refusal::new(Code::Timeout, error.to_string()),
    }
}

/// Sends one request without an agent, as joining a domain requires.
///
/// # Errors
/// The peer's refusal, or the reason why there was no response.
pub async fn ask_once(
    handle: &Handle,
    to: NodeId,
    request: Request,
    deadline: Span,
) -> Result<ResponseMessage, Refusal> {
    let protocol = decode::protocol_of(&request);
    let body = RequestMessage { request, tell: false };
    let bytes =
        handle.request(to, protocol, codec::encode(&body), deadline).await.map_err(|error| refusal_of(&error))?;
    decode::read_reply(&handle.id(), &to, &bytes, &VerifiedCache::default())
}
