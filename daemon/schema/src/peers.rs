//! `GET /v1/peers`: present and former connections to other nodes.

use kernel::{NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EnumValue, PathKind, PeerRealm};

/// A node to which this one is or was connected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Peer {
    /// The peer's node id.
    pub node: NodeId,
    /// The peer's name, if it belongs to this domain and has announced one.
    pub name: Option<String>,
    /// `node`, `supernode` or `catalogue`.
    pub role: EnumValue,
    /// The name of the peer's domain, if known.
    pub domain: Option<String>,
    /// `own` for a node in this domain, `partner` for a partner's node, or `catalogue` for a catalogue in another
    /// domain.
    pub realm: PeerRealm,
    /// The peer's addresses; empty if it only makes outgoing connections.
    pub addresses: Vec<String>,
    /// Whether the peer is connected.
    pub connected: bool,
    /// Seconds since the peer's last message.
    #[schemars(transform = crate::volatile::mark)]
    pub last_heard_s: Option<u64>,
    /// The time of the peer's last message, in milliseconds since 1970.
    #[schemars(transform = crate::volatile::mark)]
    pub last_heard_at: Option<Time>,
    /// The connection to the peer, if there is one.
    pub connection: Option<Connection>,
    /// Your name for the partner that relays the connection, if one does.
    pub through: Option<String>,
    /// The peer's version, if it can't work with this node's; left out otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_version: Option<super::OtherVersion>,
}

/// Whether another node can open connections to this one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reachability {
    /// The id of the other node.
    pub node: NodeId,
    /// The other node's name. For a partner's node, this is the name of the partner's domain.
    pub name: Option<String>,
    /// This node's addresses that the other node reached.
    pub reached: Vec<String>,
    /// This node's addresses that the other node couldn't reach.
    pub missed: Vec<String>,
}

/// A connection to another node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Connection {
    /// The address that was dialled, or from which the other node has connected.
    pub address: String,
    /// Whether this node opened the connection.
    pub dialled: bool,
    /// Whether the connection was established by NAT hole punching, with the help of a supernode.
    pub punched: bool,
    /// The member of a pool that relays the connection, if the two nodes can't connect directly.
    pub relay: Option<NodeId>,
}

impl Connection {
    /// Returns `relayed`, `punched` or `direct`.
    pub const fn path(&self) -> PathKind {
        match (self.relay, self.punched) {
            (Some(_), _) => PathKind::Relayed,
            (None, true) => PathKind::Punched,
            (None, false) => PathKind::Direct,
        }
    }
}
