//! The addresses over which other nodes are connected.

use std::{collections::BTreeMap, sync::Arc};

use daemon_schema::Connection;
use kernel::NodeId;
use parking_lot::Mutex;

/// The first connection with each peer; cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Connections(Arc<Mutex<BTreeMap<NodeId, Connection>>>);

impl Connections {
    pub fn opened(&self, peer: NodeId, connection: Connection) {
        self.0.lock().insert(peer, connection);
    }

    /// Marks the connection with a peer as a hole through routers.
    pub fn punched(&self, peer: &NodeId) {
        self.0.lock().entry(*peer).and_modify(|connection| connection.punched = true);
    }

    /// Notes which connections pass a relay now.
    pub fn set_relays(&self, relays: BTreeMap<NodeId, NodeId>) {
        self.0.lock().iter_mut().for_each(|(peer, connection)| connection.relay = relays.get(peer).copied());
    }

    pub fn closed(&self, peer: &NodeId) {
        self.0.lock().remove(peer);
    }

    /// Returns the connection with a peer.
    pub fn with(&self, peer: &NodeId) -> Option<Connection> {
        self.0.lock().get(peer).cloned()
    }
}
