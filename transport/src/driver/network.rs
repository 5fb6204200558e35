//! Handles the events of the swarm.

use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    sync::{Arc, atomic::Ordering},
};

use futures::future::Either;
use kernel::{NodeId, Reach, Span};
use libp2p::{
    Multiaddr, PeerId,
    core::ConnectedPoint,
    identify, mdns, ping, relay,
    swarm::{ConnectionId, ListenError, SwarmEvent},
};
use places::Origin;
use tokio_util::{compat::FuturesAsyncReadCompatExt as _, sync::CancellationToken};

use super::{Connection, Driver, Peer, check::Check, duplicate_self::duplicate_error, versions::Speaks};
use crate::{
    address_book::{self, Source},
    behaviour::BehaviourEvent,
    event::Event,
    id, listen, reach,
    redial::Target,
    relay::Route,
    serve,
    session::{self, Admission},
    streams::{Incoming, StreamKind},
    tunnel::Tunnel,
    version::Incompatible,
};

/// Concurrent refusals beyond which streams are reset without a reason.
const REFUSALS: usize = 1024;

impl Driver {
    pub(super) fn handle_swarm(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.handle_behaviour(event),
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => match id::node(&peer_id) {
                Some(peer) if endpoint.is_relayed() => self.introductions.circuit_opened(connection_id, peer),
                Some(peer) => self.handle_connected(peer, connection_id, &endpoint),
                None => {}
            },
            SwarmEvent::ConnectionClosed { peer_id, connection_id, endpoint, cause, .. } if !endpoint.is_relayed() => {
                tracing::debug!(peer = %peer_id, ?cause, "connection closed");
                self.handle_disconnected(&peer_id, connection_id);
            }
            SwarmEvent::OutgoingConnectionError { connection_id, error, .. } => {
                match self.dials.remove(&connection_id) {
                    Some(dial) => self.handle_dial_failed(dial, &error),
                    None => {
                        tracing::debug!(%error, "an attempt to connect to a peer through NAT (hole punching) or through a relay failed");
                        self.introductions.dial_failed(connection_id);
                        self.relay_failed(connection_id);
                    }
                }
            }
            SwarmEvent::IncomingConnectionError { send_back_addr, error: ListenError::LocalPeerId { .. }, .. } => {
                self.handle_own_key(&send_back_addr);
            }
            SwarmEvent::IncomingConnectionError { send_back_addr, error, .. } => {
                tracing::debug!(from = %send_back_addr, %error, "inbound connection failed");
            }
            SwarmEvent::NewListenAddr { address, .. } if listen::is_dialable(&address) => {
                self.router.search_soon();
                self.outbox.send_event(Event::Listening { address: address.to_string() });
            }
            SwarmEvent::ListenerClosed { listener_id, addresses, reason } if self.listeners.contains(&listener_id) => {
                tracing::warn!(?addresses, ?reason, "listener closed");
            }
            SwarmEvent::ListenerClosed { listener_id, reason, .. } => {
                tracing::debug!(?reason, "a relay no longer accepts connections on this node's behalf");
                self.introductions.listener_closed(listener_id);
            }
            SwarmEvent::ListenerError { error, .. } => tracing::warn!(%error, "listener error"),
            _ => {}
        }
    }

    fn handle_behaviour(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Streams((connection, incoming)) => {
                // A stream may overtake the identify message.
                self.note_protocol(incoming.peer, connection, None);
                if incoming.kind == StreamKind::Instance {
                    self.answer_instance_message(incoming);
                } else {
                    self.handle_stream(connection, incoming);
                }
            }
            BehaviourEvent::Ping(ping) => self.handle_ping(&ping),
            BehaviourEvent::Identify(identify::Event::Received { connection_id, peer_id, info }) => {
                let Some(peer) = id::node(&peer_id) else { return };
                let other = Incompatible::from_identify(&info.protocol_version, &info.agent_version);
                let is_compatible = other.is_none();
                self.note_protocol(peer, connection_id, other);
                if is_compatible {
                    self.handle_identified(connection_id, info);
                }
            }
            BehaviourEvent::Circuits(relay::client::Event::ReservationReqAccepted { relay_peer_id, .. }) => {
                id::node(&relay_peer_id).into_iter().for_each(|supernode| self.handle_reserved(&supernode));
            }
            BehaviourEvent::Relay(event) => tracing::debug!(?event, "relay"),
            BehaviourEvent::Upnp(event) => self.handle_mapping(event),
            BehaviourEvent::Identify(_) | BehaviourEvent::Circuits(_) | BehaviourEvent::Dcutr(_) => {}
            BehaviourEvent::Mdns(mdns::Event::Discovered(found)) => {
                // These claims come from the local network, so believe them like those of a peer seen there.
                let here = Multiaddr::from(Ipv4Addr::new(10, 0, 0, 0));
                let mut peers: BTreeMap<PeerId, Vec<Multiaddr>> = BTreeMap::new();
                for (peer, address) in found {
                    if let Ok((address, _)) = address_book::split(address)
                        && address_book::is_plausible(&address, &here)
                    {
                        peers.entry(peer).or_default().push(address);
                    }
                }
                for (peer, addresses) in peers {
                    self.handle_found(&peer, addresses);
                }
            }
            // An expired record says nothing about the peer, which may still be connected.
            BehaviourEvent::Mdns(mdns::Event::Expired(_)) => {}
            BehaviourEvent::Limits(never) | BehaviourEvent::Blocked(never) => match never {},
        }
    }

    /// Stores the address at which a peer sees this node. The application asks peers for everything else, and decides whether to
    /// believe it.
    fn handle_identified(&mut self, connection: ConnectionId, info: identify::Info) {
        if let Some(entry) = self.connections.get_mut(&connection).filter(|entry| entry.relay.is_none()) {
            self.is_seen_in_public |= listen::reach(&info.observed_addr) == Reach::World;
            entry.has_relay = info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
            entry.seen_at = Some(info.observed_addr);
            let peer = entry.peer;
            self.notice_move(connection);
            if self.introductions.is_supernode(&peer) || self.relays.is_member(&peer) {
                self.offer_candidates();
                self.reserve(peer);
            }
        }
    }

    /// Returns the number of connections with a peer, without circuits.
    pub(super) fn connections_with(&self, peer: &NodeId) -> u32 {
        self.connections.values().filter(|connection| connection.peer == *peer).map(|_| 1).sum()
    }

    fn handle_connected(&mut self, peer: NodeId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        if self.is_copy() {
            // This node is a copy, and could sell capacity to the peer that the original has already sold. Fail the
            // waiting streams, so that they don't cause further dials.
            self.fail_waiting(&peer, &duplicate_error(peer));
            let address = self.dials.remove(&connection).and_then(|dial| dial.address);
            self.swarm.close_connection(connection);
            if let Some(address) = address.filter(|address| self.former.contains(address)) {
                self.handle_original_probed(&address, false);
            }
            return;
        }
        let relay = Route::relay_of(endpoint);
        let mut address = relay.map_or_else(|| endpoint.get_remote_address().clone(), Route::shown);
        if let Ok((bare, Some(_))) = address_book::split(address.clone()) {
            address = bare;
        }
        let dialled = endpoint.is_dialer();
        let was_relayed = self.relay_of(&peer).is_some();
        let has_dialled_address = dialled && relay.is_none();
        let dial = self.dials.remove(&connection);
        let is_punched = dial.is_none()
            && relay.is_none()
            && (self.introductions.is_introducing(&peer) || dialled && !self.introductions.is_supernode(&peer));
        if relay.is_none() {
            self.introductions.connected(&peer);
        }
        let number = self.connections_with(&peer) + 1;
        // Don't remember a hole-punched address: the NAT mapping ends with this connection.
        if has_dialled_address && !is_punched {
            self.book.reached(peer, address.clone());
        }
        let timer = self.silences.insert(connection, self.shared.config.silence_timeout().to_std());
        let state = self.peers.entry(peer).or_insert_with(|| Peer::new(&self.shared.config.limits));
        let is_first = state.connections == 0;
        state.connections = number;
        state.is_hidden = self.shared.incompatible.borrow().contains_key(&peer);
        let is_hidden = state.is_hidden;
        state.is_trusted.store(self.trusted.contains(&peer), Ordering::Relaxed);
        // New streams use the newest connection.
        self.shared.sessions.forget(&peer);
        let entry = Connection {
            peer,
            dialled,
            is_trusted: Arc::clone(&state.is_trusted),
            timeout: Some(timer),
            address: address.clone(),
            relay,
            seen_at: None,
            has_relay: false,
            speaks: Speaks::Unknown,
            check: Check::FIRST,
            is_settled: is_first,
            has_answered: false,
            // A direct connection is never needless beside relayed ones.
            is_probe: !was_relayed && dial.as_ref().is_some_and(|dial| dial.is_probe),
            is_refused: false,
            refusal: CancellationToken::new(),
        };
        self.connections.insert(connection, entry);
        self.redials.reached(&Target::Peer(peer));
        self.path_opened(peer, relay.is_some(), dialled);
        self.make_room(peer);
        self.limit_untrusted();
        if !is_first {
            self.query_instances(peer);
        } else if !is_hidden {
            self.release_streams(peer);
            self.outbox.send_event(Event::Connected {
                peer,
                address: address.to_string(),
                dialled: has_dialled_address,
            });
        }
        if is_punched && !is_hidden && (is_first || was_relayed) {
            self.outbox.send_event(Event::Punched { peer });
        }
        if let Some(dial) = dial {
            if let Some(response) = dial.response {
                let _ = response.send(Ok(peer));
            }
            if let (None, Some(address)) = (dial.peer, dial.address) {
                if self.former.contains(&address) {
                    return self.handle_original_probed(&address, false);
                }
                if !self.redials.forget(&Target::Address(address)) {
                    return;
                }
                self.keep(peer, true);
                self.redials.reached(&Target::Peer(peer));
            }
        }
    }

    /// Closes the oldest connections of a peer that has more than half of its limit.
    ///
    /// A peer that was killed and restarted has old connections here that seem open until they have been silent for too
    /// long. They must not lock it out.
    fn make_room(&mut self, peer: NodeId) {
        let most = (self.shared.config.limits.connections_per_peer / 2).max(1) as usize;
        let of_peer: Vec<_> = self
            .connections
            .iter()
            .filter(|(_, entry)| entry.peer == peer)
            .map(|(connection, _)| *connection)
            .collect();
        for connection in &of_peer[..of_peer.len().saturating_sub(most)] {
            self.swarm.close_connection(*connection);
        }
    }

    /// Closes connections of untrusted peers if there are too many: the oldest of the address with the most. Keys are free, so a party
    /// with many keys must not lock out trusted peers, nor other untrusted ones, which may be new nodes.
    fn limit_untrusted(&mut self) {
        let is_untrusted = |entry: &Connection| !entry.dialled && !entry.is_trusted.load(Ordering::Relaxed);
        let mut newer = BTreeMap::<_, usize>::new();
        let untrusted =
            self.connections.iter().rev().filter(|(_, entry)| is_untrusted(entry)).map(|(connection, entry)| {
                let of_origin = newer.entry(listen::ip(&entry.address).map(Origin::of)).or_default();
                *of_origin += 1;
                (*of_origin, *connection)
            });
        let mut untrusted: Vec<_> = untrusted.collect();
        // The newest connection of each address comes first, then the second newest of each, and so on.
        untrusted.sort_by_key(|(of_origin, _)| *of_origin);
        for (_, connection) in untrusted.into_iter().skip(self.shared.config.limits.untrusted_connections()) {
            self.swarm.close_connection(connection);
        }
    }

    fn handle_disconnected(&mut self, peer_id: &PeerId, connection: ConnectionId) {
        if let Some(timer) = self.connections.remove(&connection).and_then(|entry| entry.timeout) {
            self.silences.try_remove(&timer);
        }
        let Some(peer) = id::node(peer_id) else { return };
        self.shared.sessions.forget(&peer);
        self.path_closed(peer);
        let left = self.connections_with(&peer);
        if left > 0 {
            if let Some(state) = self.peers.get_mut(&peer) {
                state.connections = left;
            }
            self.review_protocol(peer);
            if left == 1 {
                // No other connection is left to compare it with.
                self.release_streams(peer);
            }
            return;
        }
        let (waiting, is_hidden) =
            self.peers.remove(&peer).map(|state| (state.waiting, state.is_hidden)).unwrap_or_default();
        if !is_hidden {
            self.outbox.send_event(Event::Disconnected { peer });
        }
        self.redials.failed(&Target::Peer(peer));
        if !waiting.is_empty() {
            let state = self.peers.entry(peer).or_insert_with(|| Peer::new(&self.shared.config.limits));
            state.waiting = waiting;
            self.dial_peer(peer);
        }
    }

    fn handle_ping(&mut self, event: &ping::Event) {
        if !self.connections.contains_key(&event.connection) {
            return; // A circuit says nothing about the direct path.
        }
        match &event.result {
            Ok(round_trip) => {
                let silence_timeout = self.shared.config.silence_timeout().to_std();
                // If the timer has just expired, the connection is closing already.
                let timer = self.connections.get(&event.connection).and_then(|connection| connection.timeout.as_ref());
                if let Some(timer) = timer {
                    self.silences.reset(timer, silence_timeout);
                }
                if let Some(connection) = self.connections.get_mut(&event.connection) {
                    connection.check.responded(*round_trip);
                }
                if let Some(peer) = id::node(&event.peer)
                    && self.peers.get(&peer).is_some_and(|state| !state.is_hidden)
                {
                    self.requery(peer, event.connection);
                    let millis = round_trip.as_micros().div_ceil(1000);
                    let span = Span::millis(u64::try_from(millis).unwrap_or(u64::MAX));
                    let is_relayed =
                        self.connections.get(&event.connection).is_some_and(|connection| connection.relay.is_some());
                    if !is_relayed || !self.is_direct(&peer) {
                        self.outbox.try_send_event(Event::RoundTrip { peer, span });
                    }
                }
            }
            // Without pings, there is no way to tell whether the peer is alive.
            Err(ping::Failure::Unsupported) => {
                tracing::debug!(peer = %event.peer, "closing connection: the peer does not support pings");
                self.swarm.close_connection(event.connection);
            }
            // libp2p sends further pings, and the timer keeps running.
            Err(failure) => tracing::debug!(peer = %event.peer, %failure, "ping failed"),
        }
    }

    pub(super) fn handle_silence(&mut self, connection: ConnectionId) {
        tracing::debug!(%connection, "closing connection: no ping returned in time");
        if let Some(entry) = self.connections.get_mut(&connection) {
            entry.timeout = None;
        }
        self.swarm.close_connection(connection);
    }

    /// Handles the announcement of a peer on the local network.
    fn handle_found(&mut self, peer_id: &PeerId, addresses: Vec<Multiaddr>) {
        let Some(peer) = id::node(peer_id) else { return };
        if addresses.is_empty() {
            return;
        }
        let announced = addresses.iter().map(Multiaddr::to_string).collect();
        self.learn(peer, Source::Announced, addresses);
        self.outbox.try_send_event(Event::Found { peer, addresses: announced });
    }

    /// Accepts a stream that a peer has opened, or refuses it immediately.
    pub(super) fn handle_stream(&mut self, connection: ConnectionId, incoming: Incoming) {
        let Some(Incoming { peer, kind, stream, turns }) = self.admit(connection, incoming) else { return };
        let Some(state) = self.peers.get(&peer) else { return };
        match kind {
            StreamKind::Instance => {}
            StreamKind::Reach => {
                let permit = self.reach_tests.clone().try_acquire_owned();
                let address = self.connections.get(&connection).map(|entry| entry.address.clone());
                let (Ok(permit), Some(address), true) = (permit, address, self.trusted.contains(&peer)) else {
                    return tracing::debug!(%peer, "refused to test the peer's addresses");
                };
                let shared = self.shared.clone();
                self.serving.spawn(async move {
                    let _permit = permit;
                    reach::answer(stream, peer, address, &shared.config).await;
                });
            }
            StreamKind::Session => {
                let refusal = self.connections.get(&connection).map(|entry| entry.refusal.clone()).unwrap_or_default();
                let (Ok(permit), Some(queue)) = (state.sessions.clone().try_acquire_owned(), self.outbox.queue())
                else {
                    return tracing::debug!(%peer, "refused a session: too many are open");
                };
                let admission = Admission {
                    of_peer: Arc::clone(&state.requests),
                    of_trusted: Arc::clone(&self.requests),
                    of_others: Arc::clone(&self.untrusted_requests),
                    is_trusted: Arc::clone(&state.is_trusted),
                };
                let queue = queue.clone();
                let shared = self.shared.clone();
                self.sessions.spawn(async move {
                    let _permit = permit;
                    tokio::select! {
                        biased;
                        () = refusal.cancelled() => {}
                        () = session::serve(stream, peer, &admission, queue, &shared.config) => {}
                    }
                });
            }
            StreamKind::Relay if !self.shared.pool.contains(&peer) => {
                tracing::debug!(%peer, "refused to relay: the peer isn't in any of this node's pools");
            }
            StreamKind::Tunnel | StreamKind::Library | StreamKind::Results | StreamKind::Api | StreamKind::Relay => {
                // Dropping the tunnel resets it, which the peer notices immediately.
                let permit =
                    state.has_capacity(&self.shared.config.limits).then(|| state.tunnels.clone().try_acquire_owned());
                let Some(Ok(permit)) = permit else {
                    return tracing::debug!(%peer, "refused a tunnel: too many are open");
                };
                let tunnel = Tunnel::new(stream.compat(), permit, peer, turns, &self.shared.unread);
                if kind == StreamKind::Relay {
                    let serving = self.relays.relaying.clone().serve(peer, tunnel, self.relays.arrivals.clone());
                    self.sessions.spawn(async move { drop(serving.await) });
                } else if let Some(queue) = self.outbox.queue() {
                    let _ = queue.try_send(match kind {
                        StreamKind::Library => Event::OpenedLibrary { peer, stream: tunnel },
                        StreamKind::Results => Event::OpenedResults { peer, stream: tunnel },
                        StreamKind::Api => Event::OpenedApi { peer, stream: tunnel },
                        _ => Event::Opened { peer, tunnel },
                    });
                }
            }
            StreamKind::Request(protocol) => {
                let of_peer = state.requests.clone().try_acquire_owned();
                let all = if self.trusted.contains(&peer) { &self.requests } else { &self.untrusted_requests };
                let of_all = all.clone().try_acquire_owned();
                let shared = self.shared.clone();
                let serving = match (of_peer, of_all, self.outbox.queue()) {
                    (Ok(of_peer), Ok(of_all), Some(queue)) => {
                        let queue = queue.clone();
                        Either::Left(async move {
                            let permits = [of_peer, of_all];
                            serve::serve(stream, (peer, protocol), queue, &shared.config, permits).await;
                        })
                    }
                    _ if self.serving.len() >= REFUSALS + shared.config.limits.requests => return,
                    _ => Either::Right(async move { serve::refuse_busy(stream, &shared.config).await }),
                };
                self.serving.spawn(serving);
            }
        }
    }
}
