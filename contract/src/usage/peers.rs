//! The names of the nodes that occur in accounts. They are stored, so that they are still known after a partner or a
//! member has been removed.

use std::collections::BTreeMap;

use kernel::{DomainKey, NodeId};
use manager_messages::Partner;
use rear_proto::{Record, Row};
use serde::{Deserialize, Serialize};

use super::row::RowKey;

/// What was last known about a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The name of the node's domain if that is a partner, otherwise the node's own name.
    pub name: String,
    /// The key of the node's domain, if that is a partner.
    pub partner: Option<DomainKey>,
}

impl Record for Peer {}

/// The nodes that occur in accounts, with `None` for a node whose name isn't known yet.
#[derive(Debug, Default)]
pub(crate) struct Peers(BTreeMap<NodeId, Option<Peer>>);

impl Peers {
    pub(crate) fn get(&self, node: &NodeId) -> Option<&Peer> {
        self.0.get(node)?.as_ref()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.0.iter().filter_map(|(node, peer)| peer.as_ref().map(|peer| (node, peer)))
    }

    /// Notes that a node occurs in an account.
    pub(crate) fn add(&mut self, node: NodeId) {
        self.0.entry(node).or_default();
    }

    /// Names a node if it occurs in an account. Returns the row to store, if anything has changed.
    pub(crate) fn name(&mut self, node: NodeId, name: &str, partner: Option<DomainKey>) -> Option<Row> {
        let known = self.0.get_mut(&node)?;
        let is_unchanged = known.as_ref().is_some_and(|peer| peer.name == name && peer.partner == partner);
        if is_unchanged {
            return None;
        }

        let peer = known.insert(Peer { name: name.to_owned(), partner });
        Some(RowKey::Peer(node).put(peer))
    }

    /// Gives a partner's name to those of its supernodes that occur in accounts; returns the rows to store.
    pub(crate) fn name_supernodes(&mut self, partner: &Partner) -> Vec<Row> {
        let mut rows = Vec::new();
        for node in &partner.supernodes {
            if let Some(row) = self.name(*node, &partner.name, Some(partner.domain.key)) {
                rows.push(row);
            }
        }
        rows
    }

    pub(crate) fn restore(&mut self, node: NodeId, peer: Peer) {
        self.0.insert(node, Some(peer));
    }
}
