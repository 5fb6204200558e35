//! The connections that the transport keeps open, with a limit for each group of nodes.

use kernel::NodeId;
use rear_proto::{flavour::Party, limits::MAX_SUPERNODES, signed::alike};

use super::{Addresses, Peers};
use crate::messages::{Context, Effect};

/// A node that the transport keeps connected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KeptConnection {
    addresses: Addresses,
    group: ConnectionGroup,
}

/// A kind of node. Each kind has its own limit of kept connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectionGroup {
    /// The supernodes of this domain.
    OwnSupernode,
    /// Catalogues and partners' supernodes.
    Foreign,
    /// The other members of this domain.
    Other,
}

impl Peers {
    /// Tells the transport to keep a connection, unless its group is full.
    pub(crate) fn keep(&mut self, cx: &mut Context<'_>, node: NodeId, addresses: Vec<String>, group: ConnectionGroup) {
        let connection = KeptConnection { addresses: alike::list(addresses), group };
        let known = self.kept.get(&node);
        if known == Some(&connection) {
            return;
        }

        let limit = match connection.group {
            ConnectionGroup::OwnSupernode => MAX_SUPERNODES,
            ConnectionGroup::Foreign => self.config.keep_abroad,
            ConnectionGroup::Other => self.config.keep_connected,
        };
        let has_place = known.is_some_and(|known| known.group == group);
        if !has_place && self.kept.values().filter(|other| other.group == group).count() >= limit {
            return;
        }

        // The transport knows nothing of groups, so it is only told about new addresses.
        let has_same_addresses = known.is_some_and(|known| known.addresses == connection.addresses);
        let addresses = connection.addresses.to_vec();
        self.kept.insert(node, connection);
        if !has_same_addresses {
            cx.emit(Effect::KeepConnected(Party { node, addresses }));
        }
    }

    /// Frees a node's place among the kept connections.
    pub(crate) fn release(&mut self, node: &NodeId) {
        self.kept.remove(node);
    }

    /// Frees a node's place, if it has one as a node of another domain.
    pub(crate) fn release_foreign(&mut self, node: &NodeId) {
        if self.kept.get(node).is_some_and(|connection| connection.group == ConnectionGroup::Foreign) {
            self.kept.remove(node);
        }
    }
}
