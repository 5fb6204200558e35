//! The application's interface: sends requests, opens tunnels, dials, and sets which peers to know, keep, trust and
//! block.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
    time::Duration,
};

use futures::future::BoxFuture;
use kernel::{NodeId, Span};
use libp2p::Multiaddr;
use parking_lot::Mutex;
use tokio::{
    sync::{Notify, mpsc, oneshot, watch},
    time::timeout,
};
use tokio_util::{compat::FuturesAsyncReadCompatExt as _, sync::CancellationToken};

use crate::{
    address_book::Source,
    circuits::Membership,
    config::Config,
    listen::{self, StartError},
    pool::{Pool, RelayUse},
    reach,
    request::{self, RequestError},
    session::Sessions,
    streams::{OpenError, Outgoing, Protocol, StreamKind},
    tunnel::{Tunnel, Unread},
    version::Incompatible,
};

/// Maximum number of peers whose addresses wait for the driver; further ones are dropped.
const UNREAD: usize = 1024;

/// How long a request of an unsupported protocol waits for the peer's version, which arrives at about the same time.
const VERSION_TIMEOUT: Duration = Duration::from_secs(1);

/// Handle of a node's transport, usable from any task. The transport stops when the last handle is dropped.
#[derive(Clone)]
pub struct Handle {
    commands: mpsc::Sender<Command>,
    shared: Arc<Shared>,
}

/// Why dialling failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DialError {
    /// The text is not a valid address.
    #[error("'{address}' is not an address: {reason}")]
    Address {
        /// The text.
        address: String,
        /// The problem.
        reason: String,
    },
    /// No peer could be reached there, or a different one than named.
    #[error("cannot reach {address}: {reason}")]
    Unreachable {
        /// The address.
        address: String,
        /// The reason.
        reason: String,
    },
    /// This node's transport has stopped.
    #[error("the transport has stopped")]
    Stopped,
}

/// A command for the driver.
pub(crate) enum Command {
    Open { peer: NodeId, kind: StreamKind, response: oneshot::Sender<Result<Outgoing, OpenError>> },
    Dial { address: Multiaddr, peer: Option<NodeId>, response: oneshot::Sender<Result<NodeId, DialError>> },
    Listen { address: Multiaddr, response: oneshot::Sender<Result<(), StartError>> },
    Mapped { response: oneshot::Sender<Vec<String>> },
    Listening { response: oneshot::Sender<Vec<String>> },
}

/// State shared by the handles and the driver.
pub(crate) struct Shared {
    pub(crate) id: NodeId,
    pub(crate) config: Config,
    pub(crate) settings: PendingSettings,
    pub(crate) sessions: Sessions,
    pub(crate) unread: Unread,
    pub(crate) pool: Pool,
    pub(crate) incompatible: watch::Sender<BTreeMap<NodeId, Incompatible>>,
    pub(crate) stopping: CancellationToken,
    pub(crate) stopped: CancellationToken,
}

/// Settings that handles change without waiting, until the driver applies them. A new value replaces an unapplied old
/// one, so no queue is needed that could be full.
#[derive(Default)]
pub(crate) struct PendingSettings {
    settings: Mutex<Settings>,
    changed: Notify,
}

/// Settings that the driver has not applied yet.
#[derive(Default)]
pub(crate) struct Settings {
    /// Addresses of peers by source, newest last, without duplicates.
    pub(crate) addresses: BTreeMap<(NodeId, Source), Vec<Multiaddr>>,
    /// Connected peers to probe at their new addresses.
    pub(crate) probed: BTreeSet<NodeId>,
    pub(crate) blocked: BTreeMap<NodeId, bool>,
    pub(crate) kept: BTreeMap<NodeId, bool>,
    pub(crate) trusted: BTreeMap<NodeId, bool>,
    pub(crate) memberships: BTreeMap<NodeId, Option<Membership>>,
    pub(crate) pool_peers: Option<BTreeSet<NodeId>>,
    pub(crate) map_ports: Option<bool>,
}

impl PendingSettings {
    fn update(&self, change: impl FnOnce(&mut Settings)) {
        change(&mut self.settings.lock());
        self.changed.notify_one();
    }

    /// Takes the unapplied settings.
    pub(crate) fn take(&self) -> Settings {
        std::mem::take(&mut *self.settings.lock())
    }

    /// Waits for a change.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}

impl Handle {
    /// Creates the first handle; the driver receives its commands.
    pub(crate) const fn new(commands: mpsc::Sender<Command>, shared: Arc<Shared>) -> Self {
        Self { commands, shared }
    }

    /// Returns this node's id.
    pub fn id(&self) -> NodeId {
        self.shared.id
    }

    /// Sends a request to a peer, and waits for its response until the deadline. Dials the peer first if needed.
    ///
    /// Dropping the future cancels the request; the peer may process it nevertheless. The transport never retries it.
    ///
    /// # Errors
    /// After [`RequestError::NotSent`], `Busy` and `RequestTooLarge`, the peer has not processed the request; after all
    /// others, it may have.
    pub fn request(
        &self,
        to: NodeId,
        protocol: Protocol,
        body: Vec<u8>,
        deadline: Span,
    ) -> BoxFuture<'_, Result<Vec<u8>, RequestError>> {
        Box::pin(async move {
            let limits = &self.shared.config.limits;
            request::check_size(&body, limits)?;
            let asking = async {
                if let Some(result) = self.shared.sessions.request(to, protocol, &body, limits.outgoing_per_peer).await
                {
                    return result;
                }
                let outgoing = self.stream(to, StreamKind::Request(protocol)).await?;
                let response = match request::exchange(to, outgoing, body, limits).await {
                    Err(RequestError::NotSent(OpenError::Unsupported(_))) => {
                        return Err(self.why_unsupported(to).await.into());
                    }
                    result => result?,
                };
                if let Some(number) = self.shared.sessions.responded(to) {
                    self.open_session(to, number).await;
                }
                Ok(response)
            };
            timeout(deadline.to_std(), asking).await.unwrap_or(Err(RequestError::Timeout { peer: to, deadline }))
        })
    }

    /// Waits briefly for the version of a peer that has turned down the first stream of a connection.
    async fn why_unsupported(&self, peer: NodeId) -> OpenError {
        let mut incompatible = self.shared.incompatible.subscribe();
        let _ = timeout(VERSION_TIMEOUT, incompatible.wait_for(|all| all.contains_key(&peer))).await;
        let other = incompatible.borrow().get(&peer).cloned();
        other.map_or(OpenError::Unsupported(peer), |other| OpenError::Incompatible { peer, other })
    }

    /// Opens a tunnel to a peer. Dials the peer first if needed.
    ///
    /// # Errors
    /// The reason why no stream could be opened. If the peer has too many open tunnels, it resets this one afterwards.
    pub fn open(&self, to: NodeId) -> BoxFuture<'_, Result<Tunnel, OpenError>> {
        self.open_as(to, StreamKind::Tunnel)
    }

    /// Opens a stream to a peer's library, as [`open`](Self::open) opens a tunnel.
    ///
    /// # Errors
    /// Those of [`open`](Self::open).
    pub fn open_library(&self, to: NodeId) -> BoxFuture<'_, Result<Tunnel, OpenError>> {
        self.open_as(to, StreamKind::Library)
    }

    /// Opens a stream for the results of a job, as [`open`](Self::open) opens a tunnel.
    ///
    /// # Errors
    /// Those of [`open`](Self::open).
    pub fn open_results(&self, to: NodeId) -> BoxFuture<'_, Result<Tunnel, OpenError>> {
        self.open_as(to, StreamKind::Results)
    }

    /// Opens a stream for calls to a peer's API, as [`open`](Self::open) opens a tunnel.
    ///
    /// # Errors
    /// Those of [`open`](Self::open).
    pub fn open_api(&self, to: NodeId) -> BoxFuture<'_, Result<Tunnel, OpenError>> {
        self.open_as(to, StreamKind::Api)
    }

    fn open_as(&self, to: NodeId, kind: StreamKind) -> BoxFuture<'_, Result<Tunnel, OpenError>> {
        Box::pin(async move {
            let within = self.shared.config.connect_within.to_std();
            let Outgoing { stream, turns, permit } =
                timeout(within, self.stream(to, kind)).await.unwrap_or(Err(OpenError::Timeout(to)))?;
            Ok(Tunnel::new(stream.compat(), permit, to, turns, &self.shared.unread))
        })
    }

    /// Adds current addresses of a peer to the address book. Ignores invalid addresses, and those that end in another
    /// peer's id.
    pub fn know(&self, peer: NodeId, addresses: Vec<String>) {
        self.learn(peer, Source::Current, &addresses);
    }

    /// Adds addresses of a peer from an old record. The transport dials them too, but they never replace addresses from
    /// [`know`](Self::know).
    pub fn add_old_addresses(&self, peer: NodeId, addresses: Vec<String>) {
        self.learn(peer, Source::Recorded, &addresses);
    }

    /// Checks whether another node with a connected peer's key runs at these addresses, which some other node reported:
    /// it may be a copy. If the peer isn't connected, this only adds them as old ones.
    pub fn probe_addresses(&self, peer: NodeId, addresses: Vec<String>) {
        self.learn(peer, Source::Recorded, &addresses);
        self.shared.settings.update(|settings| {
            if settings.probed.len() < UNREAD {
                settings.probed.insert(peer);
            }
        });
    }

    fn learn(&self, peer: NodeId, source: Source, addresses: &[String]) {
        let capacity = self.shared.config.limits.known_addresses;
        let known = addresses.iter().filter_map(|text| match listen::parse_with_peer(text) {
            Ok((address, named)) if named.is_none_or(|named| named == peer) => Some(address),
            Ok(_) | Err(_) => {
                tracing::debug!(%peer, address = %text, "ignored an address that is invalid or belongs to another peer");
                None
            }
        });
        let known: Vec<_> = known.take(capacity).collect();
        self.shared.settings.update(|settings| {
            let place = (peer, source);
            if !known.is_empty() && (settings.addresses.len() < UNREAD || settings.addresses.contains_key(&place)) {
                let waiting = settings.addresses.entry(place).or_default();
                // Many requests to one peer may name the same addresses before the driver takes them.
                waiting.retain(|address| !known.contains(address));
                waiting.extend(known);
                waiting.drain(..waiting.len().saturating_sub(capacity));
            }
        });
    }

    /// Dials an address, with or without `/p2p/…` at its end, and returns the id of the peer there.
    ///
    /// If the address names a peer that is already connected, doesn't dial again.
    pub fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<NodeId, DialError>> {
        Box::pin(async move {
            let (parsed, peer) = listen::parse_with_peer(address).map_err(|error| DialError::Address {
                address: address.to_owned(),
                reason: match error {
                    StartError::Address { reason, .. } => reason,
                    other => other.to_string(),
                },
            })?;
            let (response, dialled) = oneshot::channel();
            self.command(Command::Dial { address: parsed, peer, response }).await.ok_or(DialError::Stopped)?;
            dialled.await.unwrap_or(Err(DialError::Stopped))
        })
    }

    /// Asks a peer to open new connections to these addresses of this node, and returns those that work. Peers do this only for
    /// nodes that they trust.
    ///
    /// # Errors
    /// The reason why the peer was not asked, or did not respond.
    pub fn test_addresses<'a>(
        &'a self,
        peer: NodeId,
        addresses: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<String>, OpenError>> {
        Box::pin(async move {
            let outgoing = self.stream(peer, StreamKind::Reach).await?;
            reach::ask(peer, outgoing, addresses).await
        })
    }

    /// Dials a peer's addresses as a node does that doesn't know it yet, and returns those that fail. The test has no effect on
    /// the connections with the peer. The caller must make sure that the peer may name these addresses.
    pub fn failing_addresses(&self, peer: NodeId, addresses: Vec<String>) -> BoxFuture<'_, Vec<String>> {
        Box::pin(reach::failing(peer, addresses, &self.shared.config))
    }

    /// Closes all connections with a peer, and refuses new ones in both directions.
    pub fn block(&self, peer: NodeId) {
        self.say_blocked(peer, true);
    }

    /// Lifts a block.
    pub fn unblock(&self, peer: NodeId) {
        self.say_blocked(peer, false);
    }

    /// Sets whether to dial a peer whenever it isn't connected, and to keep its idle connections open.
    pub fn keep(&self, peer: NodeId, keep: bool) {
        self.shared.settings.update(|settings| {
            settings.kept.insert(peer, keep);
        });
    }

    /// Sets whether a peer is trusted; the limits for untrusted peers don't apply to it then.
    pub fn trust(&self, peer: NodeId, trust: bool) {
        self.shared.settings.update(|settings| {
            settings.trusted.insert(peer, trust);
        });
    }

    /// Sets the place of a peer, or of this node, in this node's domain. Supernodes introduce members for hole punching.
    pub fn set_membership(&self, node: NodeId, membership: Option<Membership>) {
        self.shared.settings.update(|settings| {
            settings.memberships.insert(node, membership);
        });
    }

    /// Replaces the supernodes of other domains that share a pool with this node. The transport keeps a connection to each.
    /// If two of them can't dial each other, a third introduces them for hole punching, and relays their connection until a hole
    /// opens.
    pub fn set_pool_peers(&self, mut peers: BTreeSet<NodeId>) {
        peers.remove(&self.shared.id);
        self.shared.settings.update(|settings| {
            self.shared.pool.replace_peers(&peers);
            settings.pool_peers = Some(peers);
        });
    }

    /// Starts or stops asking the router to forward this node's ports. The router removes an existing mapping within an hour.
    pub fn set_port_mapping(&self, is_on: bool) {
        self.shared.settings.update(|settings| settings.map_ports = Some(is_on));
    }

    /// Returns the peers whose only connection passes a relay, each with that relay.
    pub fn relayed_peers(&self) -> BTreeMap<NodeId, NodeId> {
        self.shared.pool.relayed.lock().clone()
    }

    /// Returns the peers that spoke another protocol when they were last connected. They count as unreachable.
    pub fn incompatible_peers(&self) -> BTreeMap<NodeId, Incompatible> {
        self.shared.incompatible.borrow().clone()
    }

    /// Returns how much this node relays for others.
    pub fn relay_use(&self) -> RelayUse {
        self.shared.pool.relay_use()
    }

    /// Listens on a further address of the machine. [`Event::Listening`](crate::Event::Listening) follows.
    ///
    /// # Errors
    /// The reason why the address can't be used.
    pub async fn listen(&self, address: &str) -> Result<(), StartError> {
        let (response, result) = oneshot::channel();
        self.command(Command::Listen { address: listen::parse(address)?, response }).await;
        result.await.unwrap_or_else(|_| Err(StartError::Network(std::io::Error::other(OpenError::Stopped))))
    }

    /// Returns the addresses on which this node listens, without its peer id; empty once it has stopped.
    pub async fn listening(&self) -> Vec<String> {
        let (response, addresses) = oneshot::channel();
        match self.command(Command::Listening { response }).await {
            Some(()) => addresses.await.unwrap_or_default(),
            None => Vec::new(),
        }
    }

    /// Returns the public addresses that the router forwards to this node.
    pub async fn mapped(&self) -> Vec<String> {
        let (response, addresses) = oneshot::channel();
        self.command(Command::Mapped { response }).await;
        addresses.await.unwrap_or_default()
    }

    /// Closes all connections, and waits until everything has ended. Open requests fail, both here and at the peers.
    pub async fn stop(self) {
        self.shared.stopping.cancel();
        self.shared.stopped.cancelled().await;
    }

    fn say_blocked(&self, peer: NodeId, blocked: bool) {
        self.shared.settings.update(|settings| {
            settings.blocked.insert(peer, blocked);
        });
    }

    /// Opens a session in the background. Its task has no handle, so the transport can stop.
    async fn open_session(&self, peer: NodeId, number: u64) {
        let (response, opened) = oneshot::channel();
        if self.command(Command::Open { peer, kind: StreamKind::Session, response }).await.is_none() {
            return;
        }
        let shared = Arc::clone(&self.shared);
        tokio::spawn(async move {
            let running = async {
                let opened = opened.await.unwrap_or(Err(OpenError::Stopped));
                shared.sessions.run(peer, number, opened, &shared.config).await;
            };
            tokio::select! {
                biased;
                () = shared.stopping.cancelled() => {}
                () = running => {}
            }
        });
    }

    async fn stream(&self, peer: NodeId, kind: StreamKind) -> Result<Outgoing, OpenError> {
        let (response, opened) = oneshot::channel();
        self.command(Command::Open { peer, kind, response }).await.ok_or(OpenError::Stopped)?;
        match opened.await {
            Ok(opened) => opened,
            Err(_) if self.shared.stopping.is_cancelled() => Err(OpenError::Stopped),
            Err(_) => Err(OpenError::Closed(peer)),
        }
    }

    async fn command(&self, command: Command) -> Option<()> {
        self.commands.send(command).await.ok()
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Handle").field(&self.shared.id).finish()
    }
}
