//! Dials peers and addresses, and handles failures.

use kernel::NodeId;
use libp2p::{
    Multiaddr,
    multiaddr::Protocol,
    swarm::{
        DialError as SwarmDialError,
        dial_opts::{DialOpts, PeerCondition},
    },
};

use super::{Dial, Driver};
use crate::{
    address_book::Source, event::Event, handle::DialError, id, listen::root, redial::Target, streams::OpenError,
};

/// Divisor for the share of probes among all open dials: after many nodes have moved, most probes fail only after a
/// long time.
const VISITS: u32 = 4;

impl Driver {
    /// Adds addresses of a peer to the address book. If the peer is wanted but not connected directly, dials the new ones
    /// immediately.
    pub(super) fn learn(&mut self, peer: NodeId, source: Source, addresses: Vec<Multiaddr>) {
        if peer == self.shared.id {
            return;
        }
        let new = self.book.add(peer, source, addresses);
        if new.is_empty() || self.is_direct(&peer) {
            return;
        }
        if source != Source::Announced && self.is_dialling(&peer) || self.is_connected(&peer) {
            // The open dial may take long to fail: QUIC gets no reply from a closed port.
            self.dial_at(
                Dial { address: None, peer: Some(peer), is_probe: false, response: None, addresses: Vec::new() },
                new,
            );
        } else {
            self.redials.retry_now(&Target::Peer(peer));
        }
    }

    /// Probes a connected peer at other reported addresses, to find out whether two nodes have its key.
    pub(super) fn probe_addresses(&mut self, peer: NodeId, addresses: Vec<Multiaddr>) {
        let most = (self.shared.config.limits.pending_out / VISITS).max(1) as usize;
        let under_way = self.dials.values().filter(|dial| dial.is_probe).count();
        if self.is_connected(&peer) && !self.is_blocked(&peer) {
            // Dial each address separately, since one dial to several addresses ends at the first that responds.
            for address in addresses.into_iter().take(most.saturating_sub(under_way)) {
                self.dial_at(
                    Dial { address: None, peer: Some(peer), is_probe: true, response: None, addresses: Vec::new() },
                    vec![address],
                );
            }
        }
    }

    /// Starts or stops keeping a connection with a peer.
    pub(super) fn keep(&mut self, peer: NodeId, keep: bool) {
        if keep {
            self.kept.insert(peer)
        } else {
            self.kept.remove(&peer)
        };
        self.update_keeping(peer);
    }

    /// Keeps a connection with a peer if the application wants that, or the two share a pool.
    pub(super) fn update_keeping(&mut self, peer: NodeId) {
        let keep = self.kept.contains(&peer) || self.relays.is_member(&peer);
        self.swarm.behaviour_mut().streams.keep(id::peer(&peer), keep);
        let target = Target::Peer(peer);
        if !keep {
            self.redials.forget(&target);
        } else if peer != self.shared.id {
            self.redials.add_target(target);
        }
    }

    /// Tries again to reach a target.
    pub(super) fn redial(&mut self, target: Target) {
        match target {
            Target::Peer(_) if self.is_copy() => {}
            Target::Peer(peer) if self.is_connected(&peer) || self.is_blocked(&peer) => {}
            Target::Peer(peer) => self.dial_peer(peer),
            Target::Address(address) => {
                // The original's former address may now belong to a peer that is already connected.
                let is_probe = self.former.contains(&address);
                self.dial(Dial { address: Some(address), peer: None, is_probe, response: None, addresses: Vec::new() });
            }
        }
    }

    /// Dials a peer at its known addresses, unless a dial is already open.
    pub(super) fn dial_peer(&mut self, peer: NodeId) {
        if !self.is_dialling(&peer) {
            self.dial(Dial { address: None, peer: Some(peer), is_probe: false, response: None, addresses: Vec::new() });
        }
    }

    pub(super) fn dial(&mut self, dial: Dial) {
        let addresses = match (&dial.address, dial.peer) {
            (Some(address), _) => vec![address.clone()],
            (None, Some(peer)) => self.book.of(&peer),
            (None, None) => return,
        };
        self.dial_at(dial, addresses);
    }

    /// Dials a peer at these addresses, or any peer at the first of them.
    fn dial_at(&mut self, mut dial: Dial, addresses: Vec<Multiaddr>) {
        dial.addresses.clone_from(&addresses);
        if let Some(peer) = dial.peer.filter(|_| !dial.is_probe) {
            self.introductions.plan(peer);
            self.relays.plan(peer);
        }
        // Use a new local port for TCP. If two nodes dialled each other from their listening ports at the same moment,
        // they would share one connection that each believes to have opened. `quic_port.rs` decides for QUIC.
        let options = match dial.peer {
            Some(peer) => DialOpts::peer_id(id::peer(&peer))
                .addresses(addresses)
                .condition(PeerCondition::Always)
                .allocate_new_port()
                .build(),
            None => {
                let Some(address) = addresses.into_iter().next() else { return };
                DialOpts::unknown_peer_id().address(address).allocate_new_port().build()
            }
        };
        let connection = options.connection_id();
        match self.swarm.dial(options) {
            Ok(()) => drop(self.dials.insert(connection, dial)),
            Err(error) => self.handle_dial_failed(dial, &error),
        }
    }

    pub(super) fn handle_dial_failed(&mut self, dial: Dial, error: &SwarmDialError) {
        if let Some(others) = at_others(&dial, error) {
            return self.dial_at(dial, others);
        }
        let reason = explain(error);
        tracing::debug!(peer = ?dial.peer, address = ?dial.address, %reason, "dial failed");
        let Dial { address, peer, response, .. } = dial;
        if let (Some(response), Some(address)) = (response, &address) {
            let failed = DialError::Unreachable { address: address.to_string(), reason: reason.clone() };
            let _ = response.send(Err(failed));
        }
        match (peer, address) {
            (Some(peer), _) => {
                if !self.fall_back_on_relays(peer, &reason) {
                    self.give_up(peer, reason);
                }
            }
            (None, Some(address)) if self.former.contains(&address) => {
                self.handle_original_probed(&address, matches!(error, SwarmDialError::LocalPeerId { .. }));
            }
            (None, Some(address)) => {
                let target = Target::Address(address);
                if matches!(error, SwarmDialError::LocalPeerId { .. }) {
                    self.has_dialled_itself = true;
                    self.redials.forget(&target);
                } else {
                    self.redials.failed(&target);
                }
            }
            (None, None) => {}
        }
    }

    /// Reports a peer as unreachable, unless another dial has succeeded or still may.
    pub(super) fn give_up(&mut self, peer: NodeId, reason: String) {
        if !self.is_connected(&peer) && !self.is_dialling(&peer) {
            self.fail_waiting(&peer, &OpenError::Unreachable { peer, reason });
            self.redials.failed(&Target::Peer(peer));
            self.outbox.send_event(Event::Unreachable { peer });
        }
    }

    pub(super) fn is_dialling(&self, peer: &NodeId) -> bool {
        self.dials.values().any(|dial| dial.peer.as_ref() == Some(peer))
    }
}

/// Returns the other addresses of a peer, if another node was the first to respond at one of them. That is common for loopback and
/// private addresses, which several machines have.
fn at_others(dial: &Dial, error: &SwarmDialError) -> Option<Vec<Multiaddr>> {
    let SwarmDialError::WrongPeerId { address: wrong, .. } = error else { return None };
    let others: Vec<_> =
        dial.addresses.iter().filter(|address| without_peer(address) != without_peer(wrong)).cloned().collect();
    (dial.peer.is_some() && others.len() < dial.addresses.len() && !others.is_empty()).then_some(others)
}

fn without_peer(address: &Multiaddr) -> Multiaddr {
    address.iter().filter(|part| !matches!(part, Protocol::P2p(_))).collect()
}

/// Explains briefly why a dial failed, for each address.
fn explain(error: &SwarmDialError) -> String {
    match error {
        SwarmDialError::NoAddresses => "no known address".to_owned(),
        SwarmDialError::LocalPeerId { address } => format!("{address} is this node itself"),
        SwarmDialError::WrongPeerId { obtained, address } => format!("{address} belongs to {obtained}"),
        SwarmDialError::Transport(failed) => {
            let each: Vec<_> = failed.iter().map(|(address, error)| format!("{address}: {}", root(error))).collect();
            each.join("; ")
        }
        SwarmDialError::Denied { .. } | SwarmDialError::DialPeerConditionFalse(_) | SwarmDialError::Aborted => {
            root(error)
        }
    }
}
