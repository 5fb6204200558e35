//! Hole punching: asks a supernode to introduce a peer that doesn't respond at its addresses.
//!
//! ```text
//!  a supernode sees this node at a public address of QUIC ──► reservation at its relay
//!  a dial has not succeeded after 500 ms ──► circuit through that relay ──► DCUtR ──► direct connection
//! ```
//! Circuits are no connections for the rest of the driver, and the application never learns of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::{pending, poll_fn},
    time::Duration,
};

use kernel::{Backoff, NodeId, Reach, Rng, Span};
use libp2p::{
    Multiaddr,
    core::transport::ListenerId,
    multiaddr::Protocol,
    relay,
    swarm::{
        ConnectionId, FromSwarm, NetworkBehaviour as _,
        behaviour::NewExternalAddrCandidate,
        dial_opts::{DialOpts, PeerCondition},
    },
};
use tokio_util::time::DelayQueue;

use super::{Connection, Driver};
use crate::{
    circuits::{self, Members, Membership},
    id, listen,
    network::is_quic,
};

/// The head start of a peer's own addresses.
const DIRECT_FIRST: Duration = Duration::from_millis(500);
/// The most milliseconds that are added to it at random: a relay passes on only ten circuits to one member at once.
const JITTER: u64 = 500;
/// Pauses before the dials of QUIC to a supernode that is connected by TCP. They grow long, since a firewall may drop all UDP.
const QUIC_BACKOFF: Backoff = Backoff { first: Span::secs(5), longest: Span::secs(2560) };
/// Pauses after refused reservations. The first is short: the supernode may not have read this node's certificate yet.
const RESERVATION_BACKOFF: Backoff = Backoff { first: Span::millis(100), longest: Span::millis(51_200) };
/// Pauses after introductions that led to no connection. They grow to over an hour: some pairs of routers never allow a hole.
const HOLE_BACKOFF: Backoff = Backoff { first: Span::secs(10), longest: Span::secs(5120) };

/// The state of hole punching.
pub(super) struct Introductions {
    members: Members,
    supernodes: BTreeMap<NodeId, Reservation>,
    circuits: BTreeMap<ConnectionId, Circuit>,
    /// Peers with which introductions have led to no connection.
    failures: BTreeMap<NodeId, Failures>,
    /// Peers with a timer [`Due::Introduction`].
    planned: BTreeSet<NodeId>,
    /// Peers whose connections ended with this node's former address.
    lost: BTreeSet<NodeId>,
    /// Number of circuits that this node has asked for; the supernodes take turns.
    turn: usize,
    timers: DelayQueue<Due>,
    chance: Rng,
}

/// This node's place at the relay of a supernode.
#[derive(Default)]
struct Reservation {
    listener: Option<ListenerId>,
    is_accepted: bool,
    refusals: u32,
    /// Dials of QUIC beside a connection of TCP, and whether another has a timer.
    quic_dials: u32,
    is_quic_planned: bool,
}

struct Circuit {
    peer: NodeId,
    /// Whether this node has asked for it.
    is_own: bool,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Asked,
    /// It has reached the peer.
    Open,
    /// A direct connection has opened since.
    Done,
}

struct Failures {
    count: u32,
    is_paused: bool,
}

/// The work of a timer.
pub(super) enum Due {
    Reservation(NodeId),
    Quic(NodeId),
    Introduction(NodeId),
    End(ConnectionId),
    PauseEnd(NodeId),
}

impl Introductions {
    pub(super) fn new(members: Members, chance: Rng) -> Self {
        Self {
            members,
            supernodes: BTreeMap::new(),
            circuits: BTreeMap::new(),
            failures: BTreeMap::new(),
            planned: BTreeSet::new(),
            lost: BTreeSet::new(),
            turn: 0,
            timers: DelayQueue::new(),
            chance,
        }
    }

    pub(super) async fn next_due(&mut self) -> Due {
        match poll_fn(|cx| self.timers.poll_expired(cx)).await {
            Some(due) => due.into_inner(),
            // The driver's loop calls this again after it has set a timer.
            None => pending().await,
        }
    }

    pub(super) fn has_supernodes(&self) -> bool {
        !self.supernodes.is_empty()
    }

    pub(super) fn is_supernode(&self, peer: &NodeId) -> bool {
        self.supernodes.contains_key(peer)
    }

    pub(super) fn is_introducing(&self, peer: &NodeId) -> bool {
        self.circuits.values().any(|circuit| circuit.peer == *peer && circuit.stage == Stage::Open)
    }

    pub(super) fn connected(&mut self, peer: &NodeId) {
        self.failures.remove(peer);
        self.lost.remove(peer);
        self.circuits
            .values_mut()
            .filter(|circuit| circuit.peer == *peer)
            .for_each(|circuit| circuit.stage = Stage::Done);
    }

    /// Forgets all failures, since the node may be behind another router now.
    pub(super) fn moved(&mut self, lost: BTreeSet<NodeId>) {
        self.failures.clear();
        self.lost = lost;
    }

    /// Plans an introduction for a peer that this node begins to dial.
    pub(super) fn plan(&mut self, peer: NodeId) {
        let jitter = Duration::from_millis(self.chance.below(JITTER));
        self.plan_after(peer, DIRECT_FIRST + jitter);
    }

    fn plan_after(&mut self, peer: NodeId, pause: Duration) {
        if self.supernodes.values().any(|supernode| supernode.is_accepted) && self.planned.insert(peer) {
            self.timers.insert(Due::Introduction(peer), pause);
        }
    }

    fn add_circuit(&mut self, connection: ConnectionId, circuit: Circuit) {
        self.circuits.insert(connection, circuit);
        self.timers.insert(Due::End(connection), circuits::LIFETIME);
    }

    pub(super) fn circuit_opened(&mut self, connection: ConnectionId, peer: NodeId) {
        match self.circuits.get_mut(&connection) {
            Some(circuit) if circuit.stage == Stage::Asked => circuit.stage = Stage::Open,
            Some(_) => {}
            None => self.add_circuit(connection, Circuit { peer, is_own: false, stage: Stage::Open }),
        }
    }

    /// Forgets a circuit that the supernode has refused, usually because the peer is not connected there.
    pub(super) fn dial_failed(&mut self, connection: ConnectionId) {
        self.circuits.remove(&connection);
    }

    /// Plans a new reservation after one was refused, or has ended with its connection.
    pub(super) fn listener_closed(&mut self, listener: ListenerId) {
        let Some((supernode, old)) = self.supernodes.iter_mut().find(|(_, state)| state.listener == Some(listener))
        else {
            return;
        };
        self.timers.insert(Due::Reservation(*supernode), RESERVATION_BACKOFF.wait(old.refusals).to_std());
        (old.listener, old.is_accepted, old.refusals) = (None, false, old.refusals.saturating_add(1));
    }
}

impl Driver {
    pub(super) fn set_membership(&mut self, node: NodeId, membership: Option<Membership>) {
        let is_supernode = membership == Some(Membership::Supernode);
        if node == self.shared.id {
            let status = if is_supernode { relay::Status::Enable } else { relay::Status::Disable };
            self.swarm.behaviour_mut().relay.as_mut().into_iter().for_each(|relay| relay.set_status(Some(status)));
            return;
        }
        self.introductions.members.set(&node, membership.is_some());
        if is_supernode {
            self.introductions.supernodes.entry(node).or_default();
            self.reserve(node);
        } else {
            // Its reservation ends with the connection: libp2p panics if a listener closes while the relay responds.
            self.introductions.supernodes.remove(&node);
        }
    }

    /// Returns whether a supernode can tell others over this connection how to dial this node.
    fn can_introduce(&self, connection: &Connection) -> bool {
        let (Some(least), Some(seen)) = (self.shared.config.hole_punching, &connection.seen_at) else { return false };
        self.offers_relay(connection) && circuits::can_be_punched(seen, least)
    }

    fn offers_relay(&self, connection: &Connection) -> bool {
        connection.relay.is_none() && (connection.has_relay || self.relays.is_member(&connection.peer))
    }

    /// Asks a supernode to pass on circuits of other members, if that can lead to holes.
    pub(super) fn reserve(&mut self, supernode: NodeId) {
        let is_wanted =
            self.introductions.supernodes.get(&supernode).is_some_and(|supernode| supernode.listener.is_none());
        if is_wanted
            && self
                .connections
                .values()
                .any(|connection| connection.peer == supernode && self.can_introduce(connection))
        {
            let listener = self.swarm.listen_on(circuits::through(&supernode)).ok();
            self.introductions.supernodes.entry(supernode).or_default().listener = listener;
        }
        let lacks_quic = self.lacks_quic(&supernode);
        if let Some(state) = self
            .introductions
            .supernodes
            .get_mut(&supernode)
            .filter(|supernode| lacks_quic && !supernode.is_quic_planned)
        {
            state.is_quic_planned = true;
            self.introductions.timers.insert(Due::Quic(supernode), QUIC_BACKOFF.wait(state.quic_dials).to_std());
        }
    }

    /// Returns whether a supernode with a relay is connected over the internet, but only by TCP: one lost packet lets TCP win a dial.
    pub(super) fn lacks_quic(&self, supernode: &NodeId) -> bool {
        let connections = || self.connections.values().filter(|connection| connection.peer == *supernode);
        let is_distant = |connection: &Connection| {
            self.offers_relay(connection) && listen::reach(&connection.address) == Reach::World
        };
        self.shared.config.hole_punching.is_some()
            && connections().any(is_distant)
            && !connections().any(|connection| is_quic(&connection.address))
    }

    fn dial_quic(&mut self, supernode: NodeId) {
        let lacks_quic = self.lacks_quic(&supernode);
        let Some(state) = self.introductions.supernodes.get_mut(&supernode) else { return };
        (state.is_quic_planned, state.quic_dials) =
            (false, if lacks_quic { state.quic_dials.saturating_add(1) } else { 0 });
        if lacks_quic {
            self.dial_over_quic(supernode);
            self.reserve(supernode);
        }
    }

    pub(super) fn dial_over_quic(&mut self, supernode: NodeId) {
        let mut addresses = self.book.of(&supernode);
        addresses.retain(|address| is_quic(address) && listen::reach(address) == Reach::World);
        // Not among `dials`: where UDP is blocked, it would hold up a redial until its timeout.
        let options = DialOpts::peer_id(id::peer(&supernode)).addresses(addresses).condition(PeerCondition::Always);
        let _ = self.swarm.dial(options.allocate_new_port().build());
    }

    /// Catches up on the introductions that were impossible without a reservation.
    pub(super) fn handle_reserved(&mut self, supernode: &NodeId) {
        let Some(reservation) = self.introductions.supernodes.get_mut(supernode) else { return };
        (reservation.is_accepted, reservation.refusals) = (true, 0);
        self.offer_candidates();
        for peer in std::mem::take(&mut self.introductions.lost) {
            self.introductions.plan_after(peer, Duration::ZERO);
        }
        let dialled = self.dials.values().filter_map(|dial| dial.peer);
        for peer in self.redials.peers().chain(dialled).collect::<Vec<_>>() {
            self.introductions.plan(peer);
        }
    }

    /// Returns the addresses at which supernodes and the members of its pools see this node, if others can punch holes there.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &Multiaddr> {
        let is_believed = |peer| self.introductions.is_supernode(peer) || self.relays.is_member(peer);
        let fitting = self
            .connections
            .values()
            .filter(move |connection| is_believed(&connection.peer) && self.can_introduce(connection));
        fitting.filter_map(|connection| connection.seen_at.as_ref())
    }

    /// Tells DCUtR this node's public addresses. Identify would replace their ports by the listening ones,
    /// which is wrong behind routers that change ports.
    pub(super) fn offer_candidates(&mut self) {
        for seen in self.candidates().cloned().collect::<Vec<_>>() {
            let candidate = FromSwarm::NewExternalAddrCandidate(NewExternalAddrCandidate { addr: &seen });
            self.swarm
                .behaviour_mut()
                .dcutr
                .as_mut()
                .into_iter()
                .for_each(|dcutr| dcutr.inner.on_swarm_event(candidate));
        }
    }

    pub(super) fn handle_due(&mut self, due: Due) {
        match due {
            Due::Reservation(supernode) => self.reserve(supernode),
            Due::Quic(supernode) => self.dial_quic(supernode),
            Due::Introduction(peer) => self.ask_for_introduction(peer),
            Due::End(connection) => self.end_circuit(connection),
            Due::PauseEnd(peer) => {
                if let Some(failures) = self.introductions.failures.get_mut(&peer) {
                    failures.is_paused = false;
                }
            }
        }
    }

    fn ask_for_introduction(&mut self, peer: NodeId) {
        let is_needless = self.is_connected(&peer) || self.is_blocked(&peer) || self.is_copy();
        let state = &mut self.introductions;
        state.planned.remove(&peer);
        let is_paused = state.failures.get(&peer).is_some_and(|failure| failure.is_paused);
        let relays = state.supernodes.iter().filter(|(node, supernode)| supernode.is_accepted && **node != peer);
        let relays: Vec<_> = relays.map(|(node, _)| *node).collect();
        let is_under_way = state.circuits.values().any(|circuit| circuit.peer == peer && circuit.stage != Stage::Done);
        if is_needless || is_paused || relays.is_empty() || is_under_way {
            return;
        }
        if state.circuits.values().filter(|circuit| circuit.is_own && circuit.stage != Stage::Done).count()
            >= circuits::MAX_OWN
        {
            return state.plan(peer);
        }
        state.turn += 1;
        // libp2p uses the first that leads to the peer, which may be connected to only one of them.
        let addresses = relays.iter().cycle().skip(state.turn % relays.len()).take(relays.len().min(2));
        let addresses = addresses.map(|relay| circuits::through(relay).with(Protocol::P2p(id::peer(&peer)))).collect();
        let options = DialOpts::peer_id(id::peer(&peer)).addresses(addresses).condition(PeerCondition::Always).build();
        state.add_circuit(options.connection_id(), Circuit { peer, is_own: true, stage: Stage::Asked });
        if let Err(error) = self.swarm.dial(options) {
            tracing::debug!(%peer, %error, "cannot ask for an introduction");
        }
    }

    fn end_circuit(&mut self, connection: ConnectionId) {
        let Some(Circuit { peer, stage, .. }) = self.introductions.circuits.remove(&connection) else { return };
        self.swarm.close_connection(connection);
        // Both may have asked at once, and the peer can ask at any time.
        let is_paused = self.introductions.failures.get(&peer).is_some_and(|failure| failure.is_paused);
        if stage == Stage::Open && !is_paused && !self.is_connected(&peer) {
            tracing::debug!(%peer, "cannot connect directly through NAT (hole punching failed), so traffic goes \
                through a supernode");
            let failures = &mut self.introductions.failures;
            if failures.len() >= self.shared.config.limits.known_peers {
                failures.pop_first();
            }
            let count = failures.get(&peer).map_or(0, |failure| failure.count.saturating_add(1));
            failures.insert(peer, Failures { count, is_paused: true });
            self.introductions.timers.insert(Due::PauseEnd(peer), HOLE_BACKOFF.wait(count).to_std());
        }
    }
}
