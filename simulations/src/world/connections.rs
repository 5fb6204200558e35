//! Connections between nodes, as each side knows them.
//!
//! Each side knows a connection by its number. A message over another connection than the receiver knows is lost, so a
//! side that has not noticed the other's crash sends in vain until it does.

use agent::Event;
use kernel::{NodeId, Span, Time};
use rear_proto::flavour::Party;

use super::{ScheduledEvent, World};
use crate::{plan::NodeNo, scenario::LinkSpec};

/// The first and the longest back-off before dialling again in milliseconds, as in the transport.
const REDIAL: (u64, u64) = (500, 60_000);
/// The time after which an unused connection that no side wants to keep is closed.
const IDLE: Span = Span::secs(300);
/// The least and the most milliseconds until a side notices by its pings that the other is silent.
const LOSS_DETECTION_MS: (u64, u64) = (5_000, 45_000);

/// One side of a connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Connection {
    pub(crate) conn: u64,
    /// The time of the last message.
    pub(crate) used: Time,
}

/// A connection that opens now, unless one of the nodes has restarted since dialling.
#[derive(Debug)]
pub(crate) struct Connected {
    from: NodeNo,
    to: NodeNo,
    conn: u64,
    starts: (u32, u32),
    /// The round-trip time.
    round_trip: Span,
}

impl World {
    /// Returns the properties of the link between two nodes.
    pub(super) fn link_spec(&self, a: NodeNo, b: NodeNo) -> LinkSpec {
        let from = self.node(a);
        let to = self.node(b);
        let changed = from.link_spec.or(to.link_spec).map(|(_, link)| link);
        let usual = || if self.domain(a) == self.domain(b) { self.links.inside } else { self.links.between };
        changed.unwrap_or_else(usual)
    }

    /// Returns the connection from a node to another, dialling if necessary, and the additional delay of a message over
    /// it. `None` if dialling fails at once.
    pub(super) fn dial(&mut self, from: NodeNo, party: &Party) -> Option<(NodeNo, u64, Span)> {
        let to = self.index(&party.node)?;
        let now = self.now;
        if let Some(connection) = self.node_mut(from).running.peers.get_mut(&to) {
            connection.used = now;
            return Some((to, connection.conn, Span::ZERO));
        }
        let known = self
            .node(to)
            .addresses
            .iter()
            .any(|at| party.addresses.iter().any(|address| address.starts_with(at.as_str())));
        if from == to || !known {
            return None;
        }
        self.begin_dial(from, to)
    }

    fn begin_dial(&mut self, from: NodeNo, to: NodeNo) -> Option<(NodeNo, u64, Span)> {
        let under_way = self.node(from).running.dialling.get(&to).or_else(|| self.node(to).running.dialling.get(&from));
        if let Some(&(conn, at)) = under_way {
            return Some((to, conn, self.now.until(at)));
        }
        if self.is_cut(from, to) {
            // No error is reported; the request times out.
            return Some((to, 0, Span::ZERO));
        }
        if self.node(to).agent.is_none() || self.is_blocked(from, to) {
            return None;
        }
        self.last_conn += 1;
        let conn = self.last_conn;
        let round_trip = self.link_spec(from, to).latency.draw(&mut self.rng).max(Span::millis(1));
        let takes = round_trip.times(4);
        let at = self.now + takes;
        self.node_mut(from).running.dialling.insert(to, (conn, at));
        let starts = (self.node(from).starts, self.node(to).starts);
        self.queue.push(
            at,
            ScheduledEvent::Connected(Box::new(Connected { from, to, conn, starts, round_trip: round_trip.times(2) })),
        );
        Some((to, conn, takes))
    }

    pub(super) fn connected(&mut self, connected: Connected) {
        let Connected { from, to, conn, starts, round_trip } = connected;
        if self.node(from).starts == starts.0 {
            self.node_mut(from).dialled(to);
        }
        let is_valid = self.is_in_run(from, starts.0) && self.is_in_run(to, starts.1);
        if !is_valid || self.is_cut(from, to) || self.is_blocked(from, to) {
            return;
        }
        let connection = Connection { conn, used: self.now };
        for (at, of) in [(from, to), (to, from)] {
            let before = self.node_mut(at).running.peers.insert(of, connection);
            if before.is_some() {
                // Only the new connection shows that the old one is dead; for this side, the peer was never gone.
                self.fail_requests(at, of);
                continue;
            }
            let party = Party { node: self.node(of).id, addresses: self.node(of).addresses.clone() };
            self.handle_event(at, Event::PeerUp { party });
            self.send_event_after(round_trip, at, Event::RoundTrip { peer: self.id(of), span: round_trip });
        }
        if !self.is_wanted(from, to) {
            self.schedule_after(IDLE, ScheduledEvent::Idle { a: from, b: to, conn });
        }
    }

    fn is_wanted(&self, a: NodeNo, b: NodeNo) -> bool {
        self.node(a).running.wanted.contains_key(&b) || self.node(b).running.wanted.contains_key(&a)
    }

    /// Closes a connection if it has been idle for long enough.
    pub(super) fn close_if_idle(&mut self, a: NodeNo, b: NodeNo, conn: u64) {
        let used = |at: NodeNo, of| {
            let connection = self.node(at).running.peers.get(&of).filter(|connection| connection.conn == conn)?;
            Some(connection.used)
        };
        let (Some(one), Some(other)) = (used(a, b), used(b, a)) else { return };
        let idle_time = self.now.since(one.max(other));
        if self.is_wanted(a, b) {
            return;
        }
        if idle_time < IDLE {
            return self.schedule_after(IDLE.minus(idle_time), ScheduledEvent::Idle { a, b, conn });
        }
        self.connection_lost(a, b, conn);
    }

    /// Records that a node wants to stay connected to another.
    pub(super) fn keep_connected(&mut self, node: NodeNo, party: &Party) {
        let Some(to) = self.index(&party.node).filter(|to| *to != node && !party.addresses.is_empty()) else { return };
        let tries = self.node_mut(node).running.wanted.entry(to).or_insert(false);
        if !std::mem::replace(tries, true) {
            self.redial(node, to, 0);
        }
    }

    /// Dials a wanted peer, and retries with a growing back-off.
    pub(super) fn redial(&mut self, node: NodeNo, to: NodeNo, tries: u32) {
        if self.node(node).agent.is_none() || !self.node(node).running.wanted.contains_key(&to) {
            return;
        }
        if self.node(node).running.peers.contains_key(&to) {
            self.node_mut(node).running.wanted.insert(to, false);
            return;
        }
        if !self.node(to).addresses.is_empty() {
            self.begin_dial(node, to);
        }
        let pause = REDIAL.0.saturating_mul(1 << tries.min(16)).min(REDIAL.1);
        let pause = pause / 2 + self.rng.below(pause / 2 + 1);
        let run = self.node(node).starts;
        self.schedule_after(Span::millis(pause), ScheduledEvent::Redial { node, run, to, tries: tries + 1 });
    }

    /// Closes a dead connection at one side.
    pub(super) fn connection_lost(&mut self, at: NodeNo, of: NodeNo, conn: u64) {
        if self.node(at).running.peers.get(&of).is_none_or(|connection| connection.conn != conn) {
            return;
        }
        self.node_mut(at).running.peers.remove(&of);
        self.fail_requests(at, of);
        let node = self.node(of).id;
        self.handle_event(at, Event::PeerDown { node });
        if let Some(tries @ false) = self.node_mut(at).running.wanted.get_mut(&of) {
            *tries = true;
            self.redial(at, of, 0);
        }
        // The other side is told, or notices it later.
        if self.node(of).running.peers.get(&at).is_some_and(|connection| connection.conn == conn) {
            let delay = if self.is_cut(at, of) { self.notice_after() } else { Span::millis(1 + self.rng.below(50)) };
            self.schedule_after(delay, ScheduledEvent::Broken { at: of, of: at, conn });
        }
    }

    pub(super) fn notice_after(&mut self) -> Span {
        Span::millis(LOSS_DETECTION_MS.0 + self.rng.below(LOSS_DETECTION_MS.1 - LOSS_DETECTION_MS.0))
    }

    /// Fails the pending requests over a dead connection.
    fn fail_requests(&mut self, at: NodeNo, of: NodeNo) {
        let now = &self.node(at).running;
        let to_it = |open: &std::collections::BTreeMap<u64, NodeNo>, inside| {
            let of_it = open.iter().filter(|(_, to)| **to == of).map(|(request, _)| (*request, inside));
            of_it.collect::<Vec<_>>()
        };
        let failed = [to_it(&now.sent_requests, false), to_it(&now.sent_channel_requests, true)].concat();
        for (request, inside) in failed {
            let waiter = self.node(at).waiter(at, request);
            self.schedule_after(Span::millis(1), ScheduledEvent::Refused { waiter, inside });
        }
    }

    /// Breaks a node's connections: its peers notice it at once, or later.
    pub(super) fn break_connections(&mut self, node: NodeNo, is_noticed: bool) {
        let peers: Vec<_> =
            self.node(node).running.peers.iter().map(|(of, connection)| (*of, connection.conn)).collect();
        for (at, conn) in peers {
            let delay = if is_noticed { Span::millis(1 + self.rng.below(50)) } else { self.notice_after() };
            self.schedule_after(delay, ScheduledEvent::Broken { at, of: node, conn });
        }
    }

    fn is_blocked(&self, a: NodeNo, b: NodeNo) -> bool {
        self.node(a).running.blocked.contains(&b) || self.node(b).running.blocked.contains(&a)
    }

    /// Blocks another node, and closes the connection to it.
    pub(super) fn block(&mut self, node: NodeNo, other: &NodeId) {
        let Some(other) = self.index(other) else { return };
        let now = &mut self.node_mut(node).running;
        now.blocked.insert(other);
        now.wanted.remove(&other);
        if let Some(conn) = now.peers.get(&other).map(|connection| connection.conn) {
            self.connection_lost(node, other, conn);
        }
    }
}
