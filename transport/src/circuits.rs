//! libp2p's relay, which only introduces two members: over a circuit through their supernode, DCUtR tells each the other's public
//! address, and both dial it at the same moment. A circuit carries no stream of Tombolo (`streams.rs`).

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use kernel::{NodeId, Reach};
use libp2p::{
    Multiaddr, PeerId, dcutr,
    multiaddr::Protocol,
    relay::{self, RateLimiter},
    swarm::{FromSwarm, NetworkBehaviour as _, behaviour::ExternalAddrConfirmed},
};
use parking_lot::Mutex;

use crate::{config::Limits, filtered::Filtered, id, listen, network::is_quic};

/// Time after which the members close a circuit. The slowest holes take less than two seconds.
pub(crate) const LIFETIME: Duration = Duration::from_secs(4);
/// Introductions that one node waits for at once.
pub(crate) const MAX_OWN: usize = 4;
/// Circuits from and to one member at a supernode. Those that have led to a hole stay for their lifetime, too.
const MAX_PER_MEMBER: usize = 64;
/// Circuits of all members at a supernode.
const MAX_ALL: usize = 512;
/// Bytes of one circuit. An introduction takes about 3 KiB.
const MAX_BYTES: u64 = 32 << 10;

/// The place of a node in this node's domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Membership {
    /// It may ask for introductions.
    Member,
    /// It also introduces others.
    Supernode,
}

/// The nodes that may use this node's relay; cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Members(Arc<Mutex<BTreeSet<PeerId>>>);

impl Members {
    pub(crate) fn set(&self, node: &NodeId, is_member: bool) {
        let peer = id::peer(node);
        if is_member {
            self.0.lock().insert(peer)
        } else {
            self.0.lock().remove(&peer)
        };
    }

    fn gate(&self) -> Vec<Box<dyn RateLimiter>> {
        let members = self.clone();
        vec![Box::new(move |peer, _: &Multiaddr, _| members.0.lock().contains(&peer))]
    }
}

/// Returns a relay for members. It stays off until the node turns out to be a supernode.
pub(crate) fn relay(me: PeerId, members: &Members, limits: &Limits) -> relay::Behaviour {
    let config = relay::Config {
        max_reservations: limits.connections as usize,
        max_reservations_per_peer: limits.connections_per_peer as usize,
        reservation_rate_limiters: members.gate(),
        max_circuits: MAX_ALL,
        max_circuits_per_peer: MAX_PER_MEMBER,
        max_circuit_duration: 2 * LIFETIME,
        max_circuit_bytes: MAX_BYTES,
        circuit_src_rate_limiters: members.gate(),
        ..relay::Config::default()
    };
    let mut relay = relay::Behaviour::new(me, config);
    relay.set_status(Some(relay::Status::Disable));
    // Clients refuse a reservation without an address.
    relay.on_swarm_event(FromSwarm::ExternalAddrConfirmed(ExternalAddrConfirmed { addr: &nowhere() }));
    relay
}

/// Returns DCUtR. It would take this node's addresses from any peer, so the driver names them; and dial any address of a member.
pub(crate) fn dcutr(me: PeerId, least: Reach) -> Filtered<dcutr::Behaviour> {
    Filtered::new(dcutr::Behaviour::new(me), |event| !matches!(event, FromSwarm::NewExternalAddrCandidate(_)))
        .dialling(move |address| can_be_punched(address, least))
}

/// Returns whether an address is one of QUIC, by number, with at least this reach.
pub(crate) fn can_be_punched(address: &Multiaddr, least: Reach) -> bool {
    is_quic(address) && listen::ip(address).is_some_and(|ip| Reach::of(ip) >= least)
}

/// Returns the address on which a node waits for circuits through a connected supernode.
pub(crate) fn through(supernode: &NodeId) -> Multiaddr {
    nowhere().with(Protocol::P2p(id::peer(supernode))).with(Protocol::P2pCircuit)
}

/// Stands for the address of a relay. libp2p would dial a real one by itself.
fn nowhere() -> Multiaddr {
    Protocol::Memory(0).into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_member_can_make_others_punch_only_public_addresses_of_quic() {
        for (address, is_so) in [
            ("/ip4/198.51.100.1/udp/1/quic-v1", true),
            ("/ip4/198.51.100.1/tcp/1", false),
            ("/ip4/192.168.1.1/udp/1/quic-v1", false),
            ("/dns/localhost/udp/1/quic-v1", false),
        ] {
            assert_eq!(can_be_punched(&address.parse().unwrap(), Reach::World), is_so, "{address}");
        }
    }

    #[test]
    fn a_circuit_is_no_address_of_a_node() {
        assert!(listen::parse("/ip4/198.51.100.1/tcp/1/p2p-circuit").is_err());
    }
}
