//! Lets peers with another protocol count as unreachable.
//!
//! The application hears that such a peer is disconnected, and streams to it fail at once. But its connections stay open: both
//! nodes would redial closed ones without a pause. They end when either node restarts to upgrade.

use kernel::NodeId;
use libp2p::swarm::ConnectionId;

use super::Driver;
use crate::{event::Event, streams::OpenError, version::Incompatible};

/// Number of incompatible peers to remember, unless more are connected.
const MAX_INCOMPATIBLE: usize = 1024;

/// The protocol at the other end of a connection.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Speaks {
    Unknown,
    Same,
    Other(Incompatible),
}

impl Speaks {
    pub(super) const fn other(&self) -> Option<&Incompatible> {
        match self {
            Self::Other(other) => Some(other),
            Self::Unknown | Self::Same => None,
        }
    }
}

impl Driver {
    /// Notes which protocol a peer speaks over a connection, or over a circuit.
    pub(super) fn note_protocol(&mut self, peer: NodeId, connection: ConnectionId, other: Option<Incompatible>) {
        let Some(entry) = self.connections.get_mut(&connection) else {
            if !self.is_connected(&peer) {
                self.record_protocol(peer, other);
            }
            return;
        };
        let speaks = other.map_or(Speaks::Same, Speaks::Other);
        if entry.speaks != speaks {
            if speaks != Speaks::Same {
                self.swarm.behaviour_mut().streams.exclude(&peer, connection);
            }
            entry.speaks = speaks;
            self.review_protocol(peer);
        }
    }

    /// Decides whether a connected peer is compatible. One connection is enough, since others may lead to a dead instance.
    pub(super) fn review_protocol(&mut self, peer: NodeId) {
        let Some(state) = self.peers.get_mut(&peer) else { return };
        let connections = || self.connections.values().rev().filter(|connection| connection.peer == peer);
        if let Some(connection) = connections().find(|connection| connection.speaks == Speaks::Same) {
            if std::mem::take(&mut state.is_hidden) {
                let is_queried = state.query.is_some();
                let dialled = connection.dialled && connection.relay.is_none();
                self.outbox.send_event(Event::Connected { peer, address: connection.address.to_string(), dialled });
                self.record_protocol(peer, None);
                if !is_queried {
                    self.release_streams(peer);
                }
            }
        } else if let Some(other) = connections().find_map(|connection| connection.speaks.other()).cloned() {
            let was_hidden = std::mem::replace(&mut state.is_hidden, true);
            self.record_protocol(peer, Some(other.clone()));
            if !was_hidden {
                self.outbox.send_event(Event::Disconnected { peer });
            }
            self.outbox.send_event(Event::Unreachable { peer });
            self.fail_waiting(&peer, &OpenError::Incompatible { peer, other });
        }
    }

    /// Returns what a peer runs, if it is connected, and only with another protocol.
    pub(super) fn incompatible(&self, peer: &NodeId) -> Option<Incompatible> {
        self.peers.get(peer).filter(|state| state.is_hidden)?;
        let others = self
            .connections
            .values()
            .filter(|connection| connection.peer == *peer)
            .map(|connection| connection.speaks.other());
        others.collect::<Option<Vec<_>>>()?.pop().cloned()
    }

    fn record_protocol(&mut self, peer: NodeId, other: Option<Incompatible>) {
        self.shared.incompatible.send_modify(|all| {
            let Some(other) = other else {
                all.remove(&peer);
                self.logged_versions.remove(&peer);
                return;
            };
            if all.len() >= MAX_INCOMPATIBLE && !all.contains_key(&peer) {
                // Keys are free, so strangers go first.
                let gone = all.keys().filter(|peer| self.peers.get(peer).is_none_or(|state| state.connections == 0));
                if let Some(dropped) = gone.min_by_key(|peer| self.trusted.contains(peer)).copied() {
                    all.remove(&dropped);
                    self.logged_versions.remove(&dropped);
                }
            }
            all.insert(peer, other);
        });
        self.log_version(peer);
    }

    /// Logs an incompatible peer once. Strangers could fill the log, so it must be trusted or kept.
    pub(super) fn log_version(&mut self, peer: NodeId) {
        if let Some(other) = self.shared.incompatible.borrow().get(&peer)
            && (self.trusted.contains(&peer) || self.kept.contains(&peer))
            && self.logged_versions.insert(peer)
        {
            tracing::warn!("the node {peer} {other}");
        }
    }
}
