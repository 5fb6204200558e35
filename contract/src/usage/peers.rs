//! The names of the nodes that occur in accounts. They are stored so that they outlast the removal of a partner or member.

use std::collections::BTreeMap;

use kernel::{DomainKey, NodeId};
use manager_messages::Partner;
use rear_proto::{Record, Row};
use serde::{Deserialize, Serialize};

use super::row::RowKey;

/// What was last known about a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The name of its domain if that is a partner, otherwise its own name.
    pub name: String,
    pub partner: Option<DomainKey>,
}

impl Record for Peer {}

#[derive(Debug, Default)]
pub(crate) struct Peers(BTreeMap<NodeId, Option<Peer>>);

impl Peers {
    pub(crate) fn get(&self, node: &NodeId) -> Option<&Peer> {
        self.0.get(node)?.as_ref()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.0.iter().filter_map(|(node, peer)| Some((node, peer.as_ref()?)))
    }

    /// Notes that a node occurs in an account.
    pub(crate) fn add(&mut self, node: NodeId) {
        self.0.entry(node).or_default();
    }

    /// Names a node if it occurs in an account; returns the row to store.
    pub(crate) fn name(&mut self, node: NodeId, name: &str, partner: Option<DomainKey>) -> Option<Row> {
        let known = self.0.get_mut(&node)?;
        let is_same = known.as_ref().is_some_and(|it| it.name == name && it.partner == partner);
        (!is_same).then(|| RowKey::Peer(node).put(known.insert(Peer { name: name.to_owned(), partner })))
    }

    pub(crate) fn name_supernodes(&mut self, partner: &Partner) -> impl Iterator<Item = Row> {
        partner.supernodes.iter().filter_map(|node| self.name(*node, &partner.name, Some(partner.domain.key)))
    }

    pub(crate) fn restore(&mut self, node: NodeId, peer: Peer) {
        self.0.insert(node, Some(peer));
    }
}
