//! Combines the behaviours that run on each connection.

#![expect(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events that can't occur")]

use libp2p::{
    allow_block_list::{self, BlockedPeers},
    connection_limits, dcutr, identify, mdns, ping, relay,
    swarm::{NetworkBehaviour, behaviour::toggle::Toggle},
    upnp,
};

use crate::{filtered::Filtered, streams};

/// Behaviours of a node. Those that can refuse connections come first, so that later ones never see refused
/// connections.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    /// Refuses connections over the limits.
    pub(crate) limits: connection_limits::Behaviour,
    /// Refuses blocked peers.
    pub(crate) blocked: allow_block_list::Behaviour<BlockedPeers>,
    /// Handles Tombolo's streams; refuses peers whose key is not ed25519.
    pub(crate) streams: streams::Behaviour,
    /// Measures round trips and detects dead connections.
    pub(crate) ping: ping::Behaviour,
    /// Tells peers the program's name and version and their own address, but no addresses of this node.
    pub(crate) identify: Filtered<identify::Behaviour>,
    /// Finds nodes on the local network.
    pub(crate) mdns: Toggle<mdns::tokio::Behaviour>,
    /// At a supernode, joins two members by a circuit.
    pub(crate) relay: Toggle<relay::Behaviour>,
    /// Opens and accepts circuits.
    pub(crate) circuits: Toggle<relay::client::Behaviour>,
    /// Punches a hole for each circuit.
    pub(crate) dcutr: Toggle<Filtered<dcutr::Behaviour>>,
    /// Asks the router to forward the ports of this node.
    pub(crate) upnp: Toggle<Filtered<upnp::tokio::Behaviour>>,
}
