//! Connects to the members of this node's pools: through another member as long as there is no direct way.
//!
//! ```text
//!  a dial has failed, or not succeeded after 500 ms ──► a round: asks the directly connected members in turn ──► relayed connection
//!  a peer has only relayed connections ──► now and then: a dial, and an introduction for hole punching ──► direct connection
//! ```
//! A node keeps a connection to every member, so it is connected to all that it can reach. Relays need no reservations.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::{pending, poll_fn},
    time::Duration,
};

use kernel::{Backoff, NodeId, Rng, Span};
use libp2p::swarm::{
    ConnectionId,
    dial_opts::{DialOpts, PeerCondition},
};
use tokio_util::time::{DelayQueue, delay_queue::Key};

use super::{Connection, Driver};
use crate::{
    id,
    relay::{Arrivals, Purpose, Route},
    relaying::Relaying,
};

/// Pauses before rounds; the first is the head start of a peer's own addresses.
const ROUND_BACKOFF: Backoff = Backoff { first: Span::millis(500), longest: Span::secs(8) };
/// Failed rounds after which only further dials cause new ones. Until then, the others may just not have heard of a new member.
const QUICK_ROUNDS: u32 = 6;
/// Pauses between attempts at a direct connection. They grow to over an hour: some pairs of routers never allow a hole.
const DIRECT_BACKOFF: Backoff = Backoff { first: Span::secs(5), longest: Span::secs(5120) };

/// The state of the connections to the members.
pub(super) struct Relays {
    pub(super) relaying: Relaying,
    pub(super) arrivals: Arrivals,
    members: BTreeMap<NodeId, Member>,
    timers: DelayQueue<NodeId>,
    chance: Rng,
}

#[derive(Default)]
struct Member {
    /// For the next round; or for the next attempt at a direct connection, while it is relayed.
    timer: Option<Key>,
    failures: u32,
    round: Option<Round>,
}

struct Round {
    dial: ConnectionId,
    /// The relays that have not been asked yet, the best last.
    untried: Vec<NodeId>,
    /// Why the dial of the peer's own addresses has failed, once it has.
    direct_failure: Option<String>,
}

impl Relays {
    pub(super) fn new(relaying: Relaying, arrivals: Arrivals, chance: Rng) -> Self {
        Self { relaying, arrivals, members: BTreeMap::new(), timers: DelayQueue::new(), chance }
    }

    pub(super) fn is_member(&self, peer: &NodeId) -> bool {
        self.members.contains_key(peer)
    }

    pub(super) async fn next_due(&mut self) -> NodeId {
        // The driver's loop calls this again after it has set a timer.
        let Some(due) = poll_fn(|cx| self.timers.poll_expired(cx)).await else { return pending().await };
        self.members.entry(*due.get_ref()).and_modify(|member| member.timer = None);
        due.into_inner()
    }

    /// Plans a round for a peer that this node begins to dial.
    pub(super) fn plan(&mut self, peer: NodeId) {
        if self.members.get(&peer).is_some_and(|member| member.timer.is_none()) {
            self.wait(peer, ROUND_BACKOFF.first);
        }
    }

    /// Sets a member's timer. The jitter makes it rare that both ends dial.
    fn wait(&mut self, peer: NodeId, pause: Span) {
        let Some(member) = self.members.get_mut(&peer) else { return };
        let pause = pause.to_std() + Duration::from_millis(self.chance.below(500)).min(pause.to_std());
        match &member.timer {
            Some(timer) => self.timers.reset(timer, pause),
            None => member.timer = Some(self.timers.insert(peer, pause)),
        }
    }

    /// Forgets a member's failures, and sets its timer.
    fn restart(&mut self, peer: NodeId, pause: Span) {
        self.members.entry(peer).and_modify(|member| member.failures = 0);
        self.wait(peer, pause);
    }
}

impl Driver {
    pub(super) fn set_pool_peers(&mut self, peers: &BTreeSet<NodeId>) {
        let gone: Vec<_> = self.relays.members.extract_if(.., |peer, _| !peers.contains(peer)).collect();
        for (peer, member) in gone {
            if let Some(timer) = member.timer {
                self.relays.timers.try_remove(&timer);
            }
            self.update_keeping(peer);
            if let Some(reason) = member.round.and_then(|round| round.direct_failure) {
                self.give_up(peer, reason);
            }
        }
        for peer in peers {
            self.relays.members.entry(*peer).or_default();
            self.update_keeping(*peer);
        }
        self.close_foreign_relays();
        self.offer_candidates();
        self.plan_rounds();
    }

    /// Closes the relayed connections whose peer or relay is no member.
    fn close_foreign_relays(&mut self) {
        for (connection, entry) in &self.connections {
            let pool = &self.shared.pool;
            if entry.relay.is_some_and(|relay| !pool.contains(&relay) || !pool.contains(&entry.peer)) {
                self.swarm.close_connection(*connection);
            }
        }
    }

    /// Plans rounds for all members without a connection, since there may be a new relay.
    fn plan_rounds(&mut self) {
        let missing: Vec<_> = self.relays.members.keys().filter(|peer| !self.is_connected(peer)).copied().collect();
        for peer in missing {
            // Frequent news must not put a round off for ever.
            if self.relays.members.get(&peer).is_some_and(|member| member.failures > 0) {
                self.relays.restart(peer, ROUND_BACKOFF.first);
            }
            self.relays.plan(peer);
        }
    }

    pub(super) fn is_direct(&self, peer: &NodeId) -> bool {
        self.connections.values().any(|connection| connection.peer == *peer && connection.relay.is_none())
    }

    /// Returns the relay of a peer that has no direct connection.
    pub(super) fn relay_of(&self, peer: &NodeId) -> Option<NodeId> {
        self.connections.values().rfind(|connection| connection.peer == *peer)?.relay.filter(|_| !self.is_direct(peer))
    }

    /// Chooses among a peer's connections that have just responded: a direct one, or else the one that the smaller key has dialled.
    /// Both ends must choose the same relayed one, since each closes the others.
    pub(super) fn choose_path(&mut self, peer: NodeId, responded: impl Iterator<Item = ConnectionId>) {
        let connections = responded.filter_map(|connection| self.connections.get_key_value(&connection));
        let rank = |entry: &Connection| (entry.relay.is_none(), entry.dialled == (self.shared.id < peer));
        let best = connections.filter(|(_, entry)| !entry.is_refused).max_by_key(|(id, entry)| (rank(entry), **id));
        if let Some((best, _)) = best {
            self.swarm.behaviour_mut().streams.prefer(&peer, *best);
        }
    }

    /// Handles a new connection.
    pub(super) fn path_opened(&mut self, peer: NodeId, is_relayed: bool, dialled: bool) {
        if let Some(member) = self.relays.members.get_mut(&peer) {
            member.round = None;
        }
        // One introduction is enough for both.
        self.path_changed(peer, if dialled { Span::ZERO } else { DIRECT_BACKOFF.first });
        if is_relayed {
            self.close_foreign_relays();
        } else if self.relays.is_member(&peer) {
            self.plan_rounds();
        }
    }

    /// Handles the end of a connection.
    pub(super) fn path_closed(&mut self, peer: NodeId) {
        self.path_changed(peer, DIRECT_BACKOFF.first);
    }

    fn path_changed(&mut self, peer: NodeId, until_direct: Span) {
        let relay = self.relay_of(&peer);
        let before = match relay {
            Some(relay) => self.shared.pool.relayed.lock().insert(peer, relay),
            None => self.shared.pool.relayed.lock().remove(&peer),
        };
        match (before, relay) {
            (None, Some(_)) => self.relays.restart(peer, until_direct),
            (Some(_), Some(_)) => {}
            (_, None) => self.relays.restart(peer, ROUND_BACKOFF.first),
        }
    }

    pub(super) fn handle_member_due(&mut self, peer: NodeId) {
        match self.relay_of(&peer) {
            Some(relay) => self.try_direct(peer, relay),
            None => self.begin_round(peer),
        }
    }

    /// Asks the relays for a peer whose own addresses have failed. Returns whether a round is under way.
    pub(super) fn fall_back_on_relays(&mut self, peer: NodeId, reason: &str) -> bool {
        self.begin_round(peer);
        let round = self.relays.members.get_mut(&peer).and_then(|member| member.round.as_mut());
        round.map(|round| round.direct_failure = Some(reason.to_owned())).is_some()
    }

    fn begin_round(&mut self, peer: NodeId) {
        let is_idle = self.relays.members.get(&peer).is_some_and(|member| member.round.is_none());
        if !is_idle || self.is_connected(&peer) || self.is_blocked(&peer) || self.is_copy() {
            return;
        }
        // Members that this node could dial come first, as the peer probably can too. Chance spreads the load among them.
        let mut ranks = BTreeMap::new();
        for Connection { peer: relay, dialled, .. } in
            self.connections.values().filter(|connection| connection.relay.is_none())
        {
            if self.relays.is_member(relay) && self.incompatible(relay).is_none() {
                ranks.entry(*relay).or_insert((false, self.relays.chance.number())).0 |= dialled;
            }
        }
        let mut untried: Vec<_> = ranks.keys().copied().collect();
        untried.sort_by_key(|relay| ranks.get(relay));
        self.ask_next_relay(peer, untried, None);
    }

    fn ask_next_relay(&mut self, peer: NodeId, mut untried: Vec<NodeId>, direct_failure: Option<String>) {
        while let Some(relay) = untried.pop() {
            if let Some(dial) = self.dial_through(Route { relay, purpose: Purpose::Traffic }, peer) {
                let round = Round { dial, untried, direct_failure };
                self.relays.members.entry(peer).and_modify(|member| member.round = Some(round));
                return;
            }
        }
        let Some(member) = self.relays.members.get_mut(&peer) else { return };
        member.failures = member.failures.saturating_add(1);
        if let failures @ ..QUICK_ROUNDS = member.failures {
            self.relays.wait(peer, ROUND_BACKOFF.wait(failures - 1));
        }
        if let Some(reason) = direct_failure {
            self.give_up(peer, format!("{reason}; no other member of the pool can relay the connection"));
        }
    }

    fn dial_through(&mut self, route: Route, peer: NodeId) -> Option<ConnectionId> {
        let options = DialOpts::peer_id(id::peer(&peer)).addresses(vec![route.to(&peer)]);
        let options = options.condition(PeerCondition::Always).build();
        let dial = options.connection_id();
        self.swarm.dial(options).ok().map(|()| dial)
    }

    /// Continues the round of attempts that a failed dial belongs to, if any.
    pub(super) fn relay_failed(&mut self, dial: ConnectionId) {
        let mut members = self.relays.members.iter_mut();
        let found = members.find_map(|(peer, member)| Some((*peer, member.round.take_if(|round| round.dial == dial)?)));
        if let Some((peer, round)) = found {
            self.ask_next_relay(peer, round.untried, round.direct_failure);
        }
    }

    /// Dials a relayed peer at its own addresses, and asks its relay for an introduction.
    fn try_direct(&mut self, peer: NodeId, relay: NodeId) {
        let Some(member) = self.relays.members.get_mut(&peer) else { return };
        let pause = DIRECT_BACKOFF.wait(member.failures);
        member.failures = member.failures.saturating_add(1);
        self.relays.wait(peer, pause);
        self.dial_peer(peer);
        if self.candidates().next().is_some() {
            self.dial_through(Route { relay, purpose: Purpose::Introduction }, peer);
        } else if self.lacks_quic(&relay) {
            self.dial_over_quic(relay);
        }
    }
}
