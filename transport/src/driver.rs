//! The task that owns the swarm: handles commands, polls the network, and sends events. It never waits for anything
//! else.

mod check;
mod dialling;
mod duplicate_self;
mod instances;
mod introductions;
mod moves;
mod network;
mod relays;
mod router;
mod versions;

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt as _, StreamExt as _};
use kernel::{Backoff, NodeId, Rng};
use libp2p::{
    Multiaddr, PeerId, Swarm,
    core::transport::ListenerId,
    swarm::{ConnectionId, SwarmEvent},
};
use tokio::{
    sync::{Semaphore, mpsc, oneshot},
    task::JoinSet,
    time::{Interval, MissedTickBehavior, interval, timeout},
};
use tokio_util::{
    sync::CancellationToken,
    time::{DelayQueue, delay_queue::Key},
};

use crate::{
    address_book::{AddressBook, Source},
    behaviour::Behaviour,
    circuits::Members,
    config::Limits,
    event::Outbox,
    handle::{Command, DialError, Settings, Shared},
    id,
    listen::{self, StartError},
    node_instance::NodeInstance,
    reach,
    redial::{RedialSchedule, Target},
    relay::Arrivals,
    relaying::Relaying,
    streams::{Incoming, OpenError, OpenRequest, Outgoing, StreamKind},
    swarm::TUNNELS_PER_PEER,
};

use check::Check;
use duplicate_self::Original;
use instances::QueryResult;
use introductions::Introductions;
use relays::Relays;
use versions::Speaks;

/// How long the start waits for listeners to report their addresses; an interface may be slow to come up.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for connections to close cleanly when stopping.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of open queries about instances of peers, and of results that wait for the driver.
const MAX_QUERIES: usize = 256;

/// State of the transport.
pub(crate) struct Driver {
    swarm: Swarm<Behaviour>,
    commands: mpsc::Receiver<Command>,
    outbox: Outbox,
    shared: Arc<Shared>,
    book: AddressBook,
    /// Peers that are connected or have waiting streams.
    peers: BTreeMap<NodeId, Peer>,
    /// Open dials.
    dials: BTreeMap<ConnectionId, Dial>,
    /// Kept peers, and bootstrap addresses not reached yet.
    redials: RedialSchedule,
    /// Peers that the application wants to keep.
    kept: BTreeSet<NodeId>,
    /// Peers that the application trusts; untrusted ones can't displace them.
    trusted: BTreeSet<NodeId>,
    /// Open connections.
    connections: BTreeMap<ConnectionId, Connection>,
    /// Timers after which silent connections count as dead.
    silences: DelayQueue<ConnectionId>,
    listeners: Vec<ListenerId>,
    /// Limits concurrent inbound requests of all trusted peers.
    requests: Arc<Semaphore>,
    /// The same for all untrusted peers: a party with many keys must not lock out trusted ones.
    untrusted_requests: Arc<Semaphore>,
    /// Tasks that handle inbound requests; they end with the driver.
    serving: JoinSet<()>,
    /// Tasks that serve sessions or relay connections; they end with the driver, too.
    sessions: JoinSet<()>,
    /// Results of queries about instances of peers.
    query_results: (mpsc::Sender<QueryResult>, mpsc::Receiver<QueryResult>),
    /// Limits the tests of peers' addresses.
    reach_tests: Arc<Semaphore>,
    /// Limits open queries about instances.
    open_queries: Arc<Semaphore>,
    /// Number of the latest query for all instances of a peer.
    last_query: u64,
    /// Peers with duplicate instances, and the last refused instance of each.
    duplicates: BTreeMap<NodeId, NodeInstance>,
    /// Incompatible peers that the log has named.
    logged_versions: BTreeSet<NodeId>,
    /// Whether a peer refused this instance in favour of an older one with the same key.
    was_refused: bool,
    /// Addresses on which this node listened before, but not now.
    former: BTreeSet<Multiaddr>,
    /// An older node with the same key that runs at one of these addresses.
    original: Option<Original>,
    /// Whether this node has dialled itself, because its bootstrap addresses include its own.
    has_dialled_itself: bool,
    introductions: Introductions,
    relays: Relays,
    /// Whether any peer has seen this node at a public address.
    is_seen_in_public: bool,
    /// Ticks for the checks in `moves.rs`.
    checks: Interval,
    router: router::Router,
}

/// State of a peer that is connected or has waiting streams.
struct Peer {
    connections: u32,
    /// Whether it counts as disconnected, because it spoke another protocol last.
    is_hidden: bool,
    /// Streams to open once there is a connection to a known instance.
    waiting: Vec<OpenRequest>,
    /// Streams that the peer opened over a connection whose instance is not known yet.
    held: Vec<(ConnectionId, Incoming)>,
    /// Number of the query that these streams wait for.
    query: Option<u64>,
    requests: Arc<Semaphore>,
    /// Limits the sessions that the peer may open.
    sessions: Arc<Semaphore>,
    is_trusted: Arc<AtomicBool>,
    tunnels: Arc<Semaphore>,
    outgoing: Arc<Semaphore>,
    outgoing_tunnels: Arc<Semaphore>,
    outgoing_sessions: Arc<Semaphore>,
    /// Limits the peer's concurrent messages about instances.
    instance_messages: Arc<Semaphore>,
}

impl Peer {
    /// Returns whether another tunnel fits, over QUIC and over TCP. Requests always have room.
    fn has_capacity(&self, limits: &Limits) -> bool {
        let open = |tunnels: &Semaphore| limits.tunnels_per_peer.saturating_sub(tunnels.available_permits());
        open(&self.tunnels) + open(&self.outgoing_tunnels) < TUNNELS_PER_PEER
    }

    fn new(limits: &Limits) -> Self {
        Self {
            connections: 0,
            is_hidden: false,
            waiting: Vec::new(),
            held: Vec::new(),
            query: None,
            requests: Arc::new(Semaphore::new(limits.requests_per_peer)),
            sessions: Arc::new(Semaphore::new(limits.connections_per_peer as usize)),
            is_trusted: Arc::default(),
            tunnels: Arc::new(Semaphore::new(limits.tunnels_per_peer)),
            outgoing: Arc::new(Semaphore::new(limits.outgoing_per_peer)),
            outgoing_tunnels: Arc::new(Semaphore::new(limits.tunnels_per_peer)),
            outgoing_sessions: Arc::new(Semaphore::new(limits.connections_per_peer as usize)),
            instance_messages: Arc::new(Semaphore::new(instances::MAX_MESSAGES_PER_PEER)),
        }
    }
}

struct Connection {
    peer: NodeId,
    /// Whether this node dialled.
    dialled: bool,
    /// Shared with its [`Peer`]. Each new connection looks at all others, which would be slow with a lookup for each.
    is_trusted: Arc<AtomicBool>,
    /// Timer after which the connection counts as dead; each returned ping resets it. `None` once it has expired, since
    /// the queue then reuses its key.
    timeout: Option<Key>,
    address: Multiaddr,
    /// The member of a pool through which it passes.
    relay: Option<NodeId>,
    /// The address of this node, as the peer reports it.
    seen_at: Option<Multiaddr>,
    /// Whether the peer offers a relay.
    has_relay: bool,
    speaks: Speaks,
    check: Check,
    /// Whether its streams may be handled.
    is_settled: bool,
    /// Whether the peer has answered a query over it, even if it doesn't know the protocol.
    has_answered: bool,
    /// Whether it was only opened as a probe, to find out which instance is there.
    is_probe: bool,
    /// Whether the instance at its other end was refused in favour of an older one.
    is_refused: bool,
    /// Ends the sessions of a refused instance.
    refusal: CancellationToken,
}

/// An open dial: to an address, to a peer at its known addresses, or both.
struct Dial {
    address: Option<Multiaddr>,
    peer: Option<NodeId>,
    /// Whether this is only a probe.
    is_probe: bool,
    response: Option<oneshot::Sender<Result<NodeId, DialError>>>,
    /// All addresses that are tried.
    addresses: Vec<Multiaddr>,
}

impl Driver {
    pub(crate) fn new(
        swarm: Swarm<Behaviour>,
        commands: mpsc::Receiver<Command>,
        outbox: Outbox,
        members: Members,
        relaying: Relaying,
        arrivals: Arrivals,
    ) -> Self {
        let shared = relaying.shared.clone();
        let config = &shared.config;
        let mut checks = interval(moves::CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            book: AddressBook::new(config.limits.known_peers, config.limits.known_addresses),
            redials: RedialSchedule::new(
                Backoff { first: config.redial_first, longest: config.redial_most },
                Rng::from_number(config.chance),
            ),
            requests: Arc::new(Semaphore::new(config.limits.requests - config.limits.untrusted_requests())),
            untrusted_requests: Arc::new(Semaphore::new(config.limits.untrusted_requests())),
            introductions: Introductions::new(members, Rng::from_number(!config.chance)),
            relays: Relays::new(relaying, arrivals, Rng::from_number(config.chance.wrapping_add(1))),
            swarm,
            commands,
            outbox,
            shared,
            peers: BTreeMap::new(),
            dials: BTreeMap::new(),
            kept: BTreeSet::new(),
            trusted: BTreeSet::new(),
            connections: BTreeMap::new(),
            silences: DelayQueue::new(),
            listeners: Vec::new(),
            serving: JoinSet::new(),
            sessions: JoinSet::new(),
            query_results: mpsc::channel(MAX_QUERIES),
            reach_tests: Arc::new(Semaphore::new(reach::MAX_TESTS)),
            open_queries: Arc::new(Semaphore::new(MAX_QUERIES)),
            last_query: 0,
            duplicates: BTreeMap::new(),
            logged_versions: BTreeSet::new(),
            was_refused: false,
            former: BTreeSet::new(),
            original: None,
            has_dialled_itself: false,
            is_seen_in_public: false,
            checks,
            router: router::Router::new(),
        }
    }

    /// Listens on the addresses, probing each one first, and waits until each listener has reported its addresses.
    ///
    /// If there are other addresses, `/ip6/::` may fail, since the machine may not have IPv6.
    pub(crate) async fn listen(
        &mut self,
        addresses: Vec<Multiaddr>,
        listened: &[Multiaddr],
        probe: impl Fn(&Multiaddr) -> Result<(), StartError>,
    ) -> Result<(), StartError> {
        let is_optional = addresses.iter().any(|address| !listen::is_all_of_ip6(address));
        let mut starting = Vec::new();
        for address in addresses {
            let may_lack = is_optional && listen::is_all_of_ip6(&address);
            match self.listen_on(&address, listened, &probe) {
                Ok(listener) => {
                    self.listeners.push(listener);
                    if !may_lack || listen::has_ip6() {
                        starting.push((listener, address));
                    }
                }
                Err(error @ StartError::Listen { .. }) if may_lack => {
                    tracing::info!(%error, "cannot listen on IPv6; listening on IPv4 only");
                }
                Err(error) => return Err(error),
            }
        }
        match timeout(LISTEN_TIMEOUT, self.until_listening(starting)).await {
            Ok(listening) => listening,
            Err(_) => {
                tracing::warn!("some listeners have no address yet");
                Ok(())
            }
        }
    }

    fn listen_on(
        &mut self,
        address: &Multiaddr,
        listened: &[Multiaddr],
        probe: impl Fn(&Multiaddr) -> Result<(), StartError>,
    ) -> Result<ListenerId, StartError> {
        let former = listen::as_before(address, listened);
        for before in &former {
            if probe(before).is_ok()
                && let Ok(listener) = self.swarm.listen_on(before.clone())
            {
                return Ok(listener);
            }
        }
        probe(address)?;
        if let Some(before) = former.first() {
            tracing::warn!(
                "another program is using {before}, this node's previous address: this node now listens on another \
                 port, and will announce the new port to every reachable node. To use a fixed port, set it in `listen`"
            );
        }
        self.swarm.listen_on(address.clone()).map_err(|error| listen::refused(address, &error))
    }

    async fn until_listening(&mut self, mut starting: Vec<(ListenerId, Multiaddr)>) -> Result<(), StartError> {
        while !starting.is_empty() {
            let event = self.swarm.select_next_some().await;
            match &event {
                SwarmEvent::NewListenAddr { listener_id, .. } => starting.retain(|(id, _)| id != listener_id),
                SwarmEvent::ListenerClosed { listener_id, reason: Err(error), .. } => {
                    if let Some((_, address)) = starting.iter().find(|(id, _)| id == listener_id) {
                        let address = address.to_string();
                        let reason = listen::root(error);
                        return Err(StartError::Listen { address, reason });
                    }
                }
                _ => {}
            }
            self.handle_swarm(event);
        }
        // A listener on all interfaces reports its addresses one after the other, without a pause.
        while let Some(event) = self.swarm.select_next_some().now_or_never() {
            self.handle_swarm(event);
        }
        Ok(())
    }

    /// Dials the bootstrap addresses until reached, and keeps the peers there.
    pub(crate) fn bootstrap(&mut self, addresses: Vec<(Multiaddr, Option<NodeId>)>) {
        for (address, peer) in addresses {
            match peer {
                Some(peer) => {
                    self.book.add(peer, Source::Current, [address]);
                    self.keep(peer, true);
                }
                None => self.redials.add_target(Target::Address(address)),
            }
        }
    }

    /// Runs until stopped, or until the last handle is dropped.
    pub(crate) async fn run(mut self) {
        let shared = self.shared.clone();
        let _stopped = shared.stopped.clone().drop_guard();
        // The first search is under way, and covers the addresses so far.
        self.router.postpone();
        loop {
            let may_move = self.may_move();
            let maps_ports = self.swarm.behaviour().upnp.is_enabled();
            // The order is fixed, but no queue can starve the others: tokio's budget makes each one yield after a
            // while.
            tokio::select! {
                biased;
                () = shared.stopping.cancelled() => break,
                () = self.outbox.flush_one() => {}
                Some(_) = self.serving.join_next() => {}
                Some(_) = self.sessions.join_next() => {}
                Some(silent) = poll_fn(|cx| self.silences.poll_expired(cx)) => self.handle_silence(silent.into_inner()),
                target = self.redials.next_due() => self.redial(target),
                due = self.introductions.next_due() => self.handle_due(due),
                peer = self.relays.next_due() => self.handle_member_due(peer),
                _ = self.checks.tick(), if may_move => self.check_connections(),
                () = &mut self.router.next_search, if maps_ports => self.search_router(),
                Some(result) = self.query_results.1.recv() => self.handle_query_result(result),
                () = shared.settings.changed() => self.apply_settings(),
                command = self.commands.recv() => match command {
                    Some(command) => self.handle_command(command),
                    None => break,
                },
                event = self.swarm.select_next_some() => self.handle_swarm(event),
            }
        }
        self.close().await;
    }

    async fn close(mut self) {
        self.commands.close();
        self.serving.shutdown().await;
        self.sessions.shutdown().await;
        for listener in std::mem::take(&mut self.listeners) {
            self.swarm.remove_listener(listener);
        }
        let connected: Vec<PeerId> = self.swarm.connected_peers().copied().collect();
        for peer in connected {
            let _ = self.swarm.disconnect_peer_id(peer);
        }
        let closing = async {
            while self.swarm.connected_peers().next().is_some() {
                // A connection may just have been opening.
                if let SwarmEvent::ConnectionEstablished { connection_id, .. } = self.swarm.select_next_some().await {
                    self.swarm.close_connection(connection_id);
                }
            }
        };
        if timeout(CLOSE_TIMEOUT, closing).await.is_err() {
            tracing::debug!("some connections did not close in time");
        }
    }

    fn handle_command(&mut self, command: Command) {
        // Callers expect that `know` takes effect before a subsequent request.
        self.apply_settings();
        match command {
            Command::Open { peer, kind, response } => self.open(peer, kind, response),
            Command::Dial { peer: Some(peer), response, .. } if self.is_connected(&peer) => {
                drop(response.send(Ok(peer)))
            }
            Command::Dial { address, peer, response } => {
                self.dial(Dial {
                    address: Some(address),
                    peer,
                    is_probe: false,
                    response: Some(response),
                    addresses: Vec::new(),
                });
            }
            Command::Listen { address, response } => {
                let listener = self.listen_on(&address, &[], listen::probe);
                let _ = response.send(listener.map(|listener| self.listeners.push(listener)));
            }
            Command::Mapped { response } => drop(response.send(self.router.mapped())),
            Command::Listening { response } => {
                let mut addresses: Vec<&Multiaddr> =
                    self.swarm.listeners().filter(|address| listen::is_dialable(address)).collect();
                // libp2p returns them in no particular order; sort them, so that callers can compare them.
                addresses.sort_by_cached_key(|address| listen::order(address));
                let _ = response.send(addresses.into_iter().map(Multiaddr::to_string).collect());
            }
        }
    }

    fn apply_settings(&mut self) {
        let Settings { addresses, probed, blocked, kept, trusted, memberships, pool_peers, map_ports } =
            self.shared.settings.take();
        for ((peer, source), addresses) in addresses {
            let elsewhere = (source == Source::Recorded && probed.contains(&peer)).then(|| addresses.clone());
            self.learn(peer, source, addresses);
            if let Some(addresses) = elsewhere {
                self.probe_addresses(peer, addresses);
            }
        }
        for (peer, block) in blocked {
            if block {
                self.swarm.behaviour_mut().blocked.block_peer(id::peer(&peer));
                self.fail_waiting(&peer, &OpenError::Blocked(peer));
            } else if self.swarm.behaviour_mut().blocked.unblock_peer(id::peer(&peer)) {
                self.redials.retry_now(&Target::Peer(peer));
            }
        }
        for (peer, keep) in kept {
            self.keep(peer, keep);
            self.log_version(peer);
        }
        for (node, membership) in memberships {
            self.set_membership(node, membership);
        }
        if let Some(peers) = pool_peers {
            self.set_pool_peers(&peers);
        }
        if let Some(is_on) = map_ports {
            self.set_port_mapping(is_on);
        }
        for (peer, trust) in trusted {
            if trust {
                self.trusted.insert(peer)
            } else {
                self.trusted.remove(&peer)
            };
            if let Some(state) = self.peers.get(&peer) {
                state.is_trusted.store(trust, Ordering::Relaxed);
            }
            self.log_version(peer);
        }
    }

    /// Opens a stream, immediately or once there is a connection.
    fn open(&mut self, peer: NodeId, kind: StreamKind, response: oneshot::Sender<Result<Outgoing, OpenError>>) {
        let error = if peer == self.shared.id {
            OpenError::Unreachable { peer, reason: "it is this node itself".to_owned() }
        } else if self.is_copy() {
            duplicate_self::duplicate_error(peer)
        } else if self.is_blocked(&peer) {
            OpenError::Blocked(peer)
        } else if let Some(other) = self.incompatible(&peer) {
            OpenError::Incompatible { peer, other }
        } else if kind == StreamKind::Relay && !self.is_direct(&peer) {
            OpenError::Unreachable { peer, reason: "there is no direct connection".to_owned() }
        } else {
            let state = self.peers.entry(peer).or_insert_with(|| Peer::new(&self.shared.config.limits));
            let permits = match kind {
                StreamKind::Tunnel
                | StreamKind::Library
                | StreamKind::Results
                | StreamKind::Api
                | StreamKind::Relay
                    if state.has_capacity(&self.shared.config.limits) =>
                {
                    Some(&state.outgoing_tunnels)
                }
                StreamKind::Tunnel
                | StreamKind::Library
                | StreamKind::Results
                | StreamKind::Api
                | StreamKind::Relay => None,
                StreamKind::Request(_) | StreamKind::Instance | StreamKind::Reach => Some(&state.outgoing),
                StreamKind::Session => Some(&state.outgoing_sessions),
            };
            match permits.and_then(|permits| permits.clone().try_acquire_owned().ok()) {
                Some(permit) => {
                    let opening = OpenRequest { peer, kind, permit, response };
                    if state.connections > 0 && state.query.is_none() && !state.is_hidden {
                        self.swarm.behaviour_mut().streams.open(opening);
                        return;
                    }
                    state.waiting.retain(|waiting| !waiting.response.is_closed());
                    state.waiting.push(opening);
                    if state.connections == 0 {
                        self.dial_peer(peer);
                    }
                    return;
                }
                None => OpenError::Busy(peer),
            }
        };
        let _ = response.send(Err(error));
    }

    fn fail_waiting(&mut self, peer: &NodeId, error: &OpenError) {
        if let Some(state) = self.peers.get_mut(peer) {
            for waiting in state.waiting.drain(..) {
                let _ = waiting.response.send(Err(error.clone()));
            }
            if state.connections == 0 {
                self.peers.remove(peer);
            }
        }
    }

    fn is_connected(&self, peer: &NodeId) -> bool {
        self.peers.get(peer).is_some_and(|state| state.connections > 0)
    }

    fn is_blocked(&self, peer: &NodeId) -> bool {
        self.swarm.behaviour().blocked.blocked_peers().contains(&id::peer(peer))
    }
}
