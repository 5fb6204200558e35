//! Tombolo's streams as a libp2p behaviour: opens streams on request, and passes on those that peers open.
//!
//! It neither reads nor writes them. libp2p's own behaviours don't fit. `request-response` can't cancel requests,
//! doesn't let the caller choose the protocol, and silently drops messages over the limit. `stream` loses one of two
//! streams that arrive at the same time, and keeps an entry for every past connection forever.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    convert::Infallible,
    fmt,
    future::{Ready, ready},
    sync::Arc,
    task::{Context, Poll},
};

use kernel::NodeId;
use libp2p::{
    InboundUpgrade, Multiaddr, OutboundUpgrade, PeerId, Stream,
    core::{Endpoint, transport::PortUse, upgrade::UpgradeInfo},
    swarm::{
        ConnectionClosed, ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
        NetworkBehaviour, NotifyHandler, StreamUpgradeError, SubstreamProtocol, THandlerInEvent, THandlerOutEvent,
        ToSwarm,
        behaviour::ConnectionEstablished,
        handler::{ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound},
    },
};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::{
    id, listen,
    network::is_quic,
    peer_stream::PeerStream,
    relay::Route,
    tunnel::SendQueues,
    version::{Incompatible, protocol},
};

/// Maximum number of inbound streams of one connection that wait for the driver; further ones are reset.
const WAITING: usize = 64;

/// A protocol for requests and responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    /// Between the nodes of a domain, and between supernodes.
    Rear,
    /// Between domains.
    Federation,
}

impl Protocol {
    /// Returns the name for libp2p's negotiation.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rear => protocol!("rear"),
            Self::Federation => protocol!("federation"),
        }
    }
}

/// Why a stream could not be opened. Nothing was sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// There is no connection, and dialling failed.
    #[error("cannot reach {peer}: {reason}")]
    Unreachable {
        /// The peer.
        peer: NodeId,
        /// The attempts and their results.
        reason: String,
    },
    /// This node has blocked the peer.
    #[error("{0} is blocked")]
    Blocked(NodeId),
    /// Too many streams to this peer are open or waiting.
    #[error("too many streams to {0} are open")]
    Busy(NodeId),
    /// The peer speaks another protocol of Tombolo.
    #[error("{peer} {other}")]
    Incompatible {
        /// The peer.
        peer: NodeId,
        /// What it runs.
        other: Incompatible,
    },
    /// The peer doesn't accept this kind of stream.
    #[error("{0} does not support this protocol")]
    Unsupported(NodeId),
    /// Opening took too long.
    #[error("timed out opening a stream to {0}")]
    Timeout(NodeId),
    /// The connection broke in the meantime.
    #[error("the connection to {0} was lost")]
    Closed(NodeId),
    /// This node's transport has stopped.
    #[error("the transport has stopped")]
    Stopped,
}

/// Purpose of a stream, which determines its protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamKind {
    Request(Protocol),
    /// Many requests.
    Session,
    Tunnel,
    /// Requests to a library, and the pieces of its blobs.
    Library,
    /// Results of jobs that have outlasted their provider.
    Results,
    /// Calls of a member to the API of its lab's node.
    Api,
    Instance,
    /// A test of the peer's addresses.
    Reach,
    /// One half of a relayed connection.
    Relay,
}

impl StreamKind {
    const ALL: [Self; 10] = [
        Self::Request(Protocol::Rear),
        Self::Request(Protocol::Federation),
        Self::Session,
        Self::Tunnel,
        Self::Library,
        Self::Results,
        Self::Api,
        Self::Instance,
        Self::Reach,
        Self::Relay,
    ];

    /// Returns whether a relayed connection can't carry it. A test of addresses must see where the peer is.
    const fn needs_direct(self) -> bool {
        matches!(self, Self::Reach | Self::Relay)
    }
}

impl AsRef<str> for StreamKind {
    fn as_ref(&self) -> &str {
        match self {
            Self::Request(protocol) => protocol.name(),
            Self::Session => protocol!("requests"),
            Self::Tunnel => protocol!("tunnel"),
            Self::Library => protocol!("library"),
            Self::Results => protocol!("results"),
            Self::Api => protocol!("api"),
            Self::Instance => protocol!("life"),
            Self::Reach => protocol!("reach"),
            Self::Relay => protocol!("relay"),
        }
    }
}

/// A stream that this node has opened. Holds its permit until dropped.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(crate) stream: PeerStream,
    /// The queues of its connection, if that needs them.
    pub(crate) turns: Option<Arc<SendQueues>>,
    pub(crate) permit: OwnedSemaphorePermit,
}

/// A request to open a stream.
#[derive(Debug)]
pub(crate) struct OpenRequest {
    pub(crate) peer: NodeId,
    pub(crate) kind: StreamKind,
    pub(crate) permit: OwnedSemaphorePermit,
    pub(crate) response: oneshot::Sender<Result<Outgoing, OpenError>>,
}

/// A stream that a peer has opened.
#[derive(Debug)]
pub(crate) struct Incoming {
    pub(crate) peer: NodeId,
    pub(crate) kind: StreamKind,
    pub(crate) stream: PeerStream,
    /// The queues of its connection, if that needs them.
    pub(crate) turns: Option<Arc<SendQueues>>,
}

/// A message from the behaviour to the handler of one connection.
#[derive(Debug)]
pub(crate) enum HandlerCommand {
    Open(OpenRequest),
    Keep(bool),
}

/// Opens and accepts streams, and tracks the connections of each peer, oldest first.
#[derive(Default)]
pub(crate) struct Behaviour {
    connections: BTreeMap<PeerId, Vec<ConnectionId>>,
    relayed: BTreeSet<ConnectionId>,
    kept: BTreeSet<PeerId>,
    queue: VecDeque<ToSwarm<(ConnectionId, Incoming), HandlerCommand>>,
}

impl Behaviour {
    /// Opens a stream over the newest connection, since older ones may be dead without having closed.
    pub(crate) fn open(&mut self, opening: OpenRequest) {
        let peer = id::peer(&opening.peer);
        match self.connections.get(&peer).and_then(|connections| connections.last()) {
            Some(connection) => self.order(peer, *connection, HandlerCommand::Open(opening)),
            None => {
                let closed = OpenError::Closed(opening.peer);
                let _ = opening.response.send(Err(closed));
            }
        }
    }

    /// Opens a stream over this connection only.
    pub(crate) fn open_over(&mut self, connection: ConnectionId, opening: OpenRequest) {
        self.order(id::peer(&opening.peer), connection, HandlerCommand::Open(opening));
    }

    /// Excludes a connection from [`open`](Self::open); [`open_over`](Self::open_over) can still use it.
    pub(crate) fn exclude(&mut self, peer: &NodeId, connection: ConnectionId) {
        if let Some(connections) = self.connections.get_mut(&id::peer(peer)) {
            connections.retain(|known| *known != connection);
        }
    }

    /// Lets a connection count as newer than the peer's other relayed ones.
    pub(crate) fn prefer(&mut self, peer: &NodeId, best: ConnectionId) {
        let peer = id::peer(peer);
        if let Some(connections) = self.connections.get_mut(&peer).filter(|known| known.contains(&best)) {
            connections.sort_by_key(|connection| *connection == best || !self.relayed.contains(connection));
            self.update_relayed(peer);
        }
    }

    /// Keeps a relayed connection open only while new streams take it.
    fn update_relayed(&mut self, peer: PeerId) {
        let mut connections = self.connections.get(&peer).cloned().unwrap_or_default();
        let kept = connections.last().copied().filter(|_| self.kept.contains(&peer));
        connections.retain(|connection| self.relayed.contains(connection));
        for connection in connections {
            self.order(peer, connection, HandlerCommand::Keep(kept == Some(connection)));
        }
    }

    /// Sets whether a peer's idle connections stay open.
    pub(crate) fn keep(&mut self, peer: PeerId, keep: bool) {
        let changed = if keep { self.kept.insert(peer) } else { self.kept.remove(&peer) };
        if changed {
            for connection in self.connections.get(&peer).cloned().unwrap_or_default() {
                self.order(peer, connection, HandlerCommand::Keep(keep));
            }
            self.update_relayed(peer);
        }
    }

    fn order(&mut self, peer_id: PeerId, connection: ConnectionId, event: HandlerCommand) {
        self.queue.push_back(ToSwarm::NotifyHandler { peer_id, handler: NotifyHandler::One(connection), event });
    }

    fn handler(&self, peer: &PeerId, address: &Multiaddr) -> Result<Handler, ConnectionDenied> {
        let node = id::node(peer).ok_or_else(|| ConnectionDenied::new("the peer's key is not ed25519"))?;
        let is_circuit = listen::is_circuit(address);
        Ok(Handler {
            peer: node,
            is_circuit,
            is_relayed: Route::of(address).is_some(),
            turns: is_quic(address).then(Arc::default),
            kept: !is_circuit && self.kept.contains(peer),
            orders: VecDeque::new(),
            incoming: VecDeque::new(),
        })
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = (ConnectionId, Incoming);

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<Handler, ConnectionDenied> {
        self.handler(&peer, local)
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        remote: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<Handler, ConnectionDenied> {
        self.handler(&peer, remote)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(ConnectionEstablished { peer_id, connection_id, endpoint, .. })
                if !endpoint.is_relayed() =>
            {
                self.connections.entry(peer_id).or_default().push(connection_id);
                self.relayed.extend(Route::relay_of(endpoint).map(|_| connection_id));
                self.update_relayed(peer_id);
            }
            FromSwarm::ConnectionClosed(ConnectionClosed { peer_id, connection_id, .. }) => {
                if let Some(connections) = self.connections.get_mut(&peer_id) {
                    connections.retain(|connection| *connection != connection_id);
                    if connections.is_empty() {
                        self.connections.remove(&peer_id);
                    }
                }
                self.relayed.remove(&connection_id);
                self.update_relayed(peer_id);
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, connection: ConnectionId, event: THandlerOutEvent<Self>) {
        self.queue.push_back(ToSwarm::GenerateEvent((connection, event)));
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        // The driver polls the swarm after each call, so no waker is needed.
        self.queue.pop_front().map_or(Poll::Pending, Poll::Ready)
    }
}

/// The part of the behaviour that handles one connection.
pub(crate) struct Handler {
    peer: NodeId,
    /// A circuit through a relay accepts no streams, and the behaviour opens none over it.
    is_circuit: bool,
    is_relayed: bool,
    turns: Option<Arc<SendQueues>>,
    kept: bool,
    orders: VecDeque<OpenRequest>,
    incoming: VecDeque<Incoming>,
}

impl ConnectionHandler for Handler {
    type FromBehaviour = HandlerCommand;
    type ToBehaviour = Incoming;
    type InboundProtocol = StreamProtocols;
    type OutboundProtocol = StreamProtocols;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = OpenRequest;

    fn listen_protocol(&self) -> SubstreamProtocol<StreamProtocols> {
        let kinds = StreamKind::ALL.into_iter().filter(|_| !self.is_circuit);
        let kinds = kinds.filter(|kind| !(self.is_relayed && kind.needs_direct()));
        SubstreamProtocol::new(StreamProtocols(kinds.collect()), ())
    }

    fn connection_keep_alive(&self) -> bool {
        self.kept
    }

    fn on_behaviour_event(&mut self, order: HandlerCommand) {
        match order {
            HandlerCommand::Open(opening) => self.orders.push_back(opening),
            HandlerCommand::Keep(keep) => self.kept = keep,
        }
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ConnectionHandlerEvent<StreamProtocols, OpenRequest, Incoming>> {
        if let Some(incoming) = self.incoming.pop_front() {
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(incoming));
        }
        while let Some(opening) = self.orders.pop_front() {
            if !opening.response.is_closed() {
                let protocol = SubstreamProtocol::new(StreamProtocols(vec![opening.kind]), opening);
                return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
            }
        }
        Poll::Pending
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, StreamProtocols, StreamProtocols, (), OpenRequest>) {
        match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound { protocol, .. }) => {
                let (stream, kind) = protocol;
                let turns = self.turns.clone();
                if self.incoming.len() < WAITING {
                    self.incoming.push_back(Incoming { peer: self.peer, kind, stream: stream.into(), turns });
                }
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound { protocol, info }) => {
                let stream = protocol.0.into();
                let turns = self.turns.clone();
                let _ = info.response.send(Ok(Outgoing { stream, turns, permit: info.permit }));
            }
            ConnectionEvent::DialUpgradeError(DialUpgradeError { info, error }) => {
                let error = match error {
                    StreamUpgradeError::Timeout => OpenError::Timeout(self.peer),
                    StreamUpgradeError::NegotiationFailed => OpenError::Unsupported(self.peer),
                    StreamUpgradeError::Io(_) => OpenError::Closed(self.peer),
                    StreamUpgradeError::Apply(never) => match never {},
                };
                let _ = info.response.send(Err(error));
            }
            _ => {}
        }
    }
}

/// Protocols to offer in the negotiation of a stream.
#[derive(Debug)]
pub(crate) struct StreamProtocols(Vec<StreamKind>);

impl UpgradeInfo for StreamProtocols {
    type Info = StreamKind;
    type InfoIter = std::vec::IntoIter<StreamKind>;

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.clone().into_iter()
    }
}

impl InboundUpgrade<Stream> for StreamProtocols {
    type Output = (Stream, StreamKind);
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Infallible>>;

    fn upgrade_inbound(self, stream: Stream, kind: StreamKind) -> Self::Future {
        ready(Ok((stream, kind)))
    }
}

impl OutboundUpgrade<Stream> for StreamProtocols {
    type Output = (Stream, StreamKind);
    type Error = Infallible;
    type Future = Ready<Result<Self::Output, Infallible>>;

    fn upgrade_outbound(self, stream: Stream, kind: StreamKind) -> Self::Future {
        ready(Ok((stream, kind)))
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
