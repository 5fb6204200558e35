//! The addresses by which libp2p knows connections through a member of a pool. They never leave this node.
//!
//! DCUtR runs on each connection whose address contains `p2p-circuit`, and keeps it open. So only introductions have that part.

use kernel::NodeId;
use libp2p::{Multiaddr, core::ConnectedPoint, multiaddr::Protocol};

use crate::id;

/// What a connection through a relay is for. The numbers are those of the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It carries Tombolo's streams.
    Traffic = 0,
    /// It is a circuit for hole punching, like those through a supernode.
    Introduction = 1,
}

/// A way to a peer through a relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) relay: NodeId,
    pub(crate) purpose: Purpose,
}

impl Purpose {
    pub(crate) const fn from_number(number: u8) -> Option<Self> {
        match number {
            0 => Some(Self::Traffic),
            1 => Some(Self::Introduction),
            _ => None,
        }
    }
}

impl Route {
    /// Returns the route of an address; `None` for a direct one, and for a circuit through a supernode.
    pub(crate) fn of(address: &Multiaddr) -> Option<Self> {
        let mut parts = address.iter();
        let Protocol::P2p(relay) = parts.next()? else { return None };
        let purpose = if parts.next() == Some(Protocol::P2pCircuit) { Purpose::Introduction } else { Purpose::Traffic };
        Some(Self { relay: id::node(&relay)?, purpose })
    }

    /// Returns the relay of a connection.
    pub(crate) fn relay_of(endpoint: &ConnectedPoint) -> Option<NodeId> {
        Self::of(endpoint.get_remote_address()).map(|route| route.relay)
    }

    /// Returns the address of an inbound connection.
    pub(super) fn address(self) -> Multiaddr {
        let relay = Multiaddr::from(Protocol::P2p(id::peer(&self.relay)));
        match self.purpose {
            Purpose::Traffic => relay,
            Purpose::Introduction => relay.with(Protocol::P2pCircuit),
        }
    }

    /// Returns the address to dial.
    pub(crate) fn to(self, peer: &NodeId) -> Multiaddr {
        self.address().with(Protocol::P2p(id::peer(peer)))
    }

    /// Returns the address that the application sees. No function of the transport accepts it as that of a node.
    pub(crate) fn shown(relay: NodeId) -> Multiaddr {
        Self { relay, purpose: Purpose::Introduction }.address()
    }
}
