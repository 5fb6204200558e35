//! The addresses over which other nodes are connected.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use daemon_schema::Connection;
use kernel::NodeId;

/// The first connection with each peer; cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Connections(Arc<Mutex<BTreeMap<NodeId, Connection>>>);

impl Connections {
    pub fn opened(&self, peer: NodeId, connection: Connection) {
        self.all().insert(peer, connection);
    }

    /// Marks the connection with a peer as a hole through routers.
    pub fn punched(&self, peer: &NodeId) {
        self.all().entry(*peer).and_modify(|connection| connection.punched = true);
    }

    pub fn closed(&self, peer: &NodeId) {
        self.all().remove(peer);
    }

    /// Returns the connection with a peer.
    pub fn with(&self, peer: &NodeId) -> Option<Connection> {
        self.all().get(peer).cloned()
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<NodeId, Connection>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
