//! Kept connections: every node stays connected to its domain's supernodes and to other members, and a supernode also
//! to partners' supernodes and catalogues. Each group has its own limit, so none displaces another.

use kernel::{DomainKey, NodeId};
use rear_proto::{flavour::Party, limits::MAX_SUPERNODES, membership::Role, signed::alike};

use super::{Manager, peer::limit_addresses};
use crate::{
    member_table::{Addresses, Member},
    messages::{Context, Effect},
};

/// Maximum number of supernodes of one partner to dial by its description: any of them will do, and a few may be off.
const MAX_DIALLED_SUPERNODES: usize = 8;

/// A node that the transport keeps connected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KeptConnection {
    addresses: Addresses,
    group: ConnectionGroup,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ConnectionGroup {
    OwnSupernode,
    Foreign,
    Other,
}

impl Manager {
    /// Returns whether a node is connected, and the other managers know of it.
    pub(super) fn is_announced(&self, node: &NodeId) -> bool {
        self.peers.get(node).is_some_and(|peer| peer.announced.is_some())
    }

    /// Returns the connected nodes that the other managers know of.
    pub(super) fn announced_peers(&self) -> impl Iterator<Item = NodeId> {
        self.peers.iter().filter(|(_, peer)| peer.announced.is_some()).map(|(node, _)| *node)
    }

    /// Keeps a connection to a node, within the limit of its group.
    pub(super) fn keep_connected(&mut self, cx: &mut Context<'_>, party: Party) {
        let Party { node, addresses } = party;
        if addresses.is_empty() || node == self.me || self.is_blocked(&node) || self.is_revoked(&node) {
            return;
        }
        let connection = KeptConnection { addresses: alike::list(addresses), group: self.group_of(&node) };
        let known = self.kept.get(&node);
        if known == Some(&connection) {
            return;
        }
        let limit = match connection.group {
            ConnectionGroup::OwnSupernode => MAX_SUPERNODES,
            ConnectionGroup::Foreign => self.config.keep_abroad,
            ConnectionGroup::Other => self.config.keep_connected,
        };
        let has_capacity = known.is_some_and(|known| known.group == connection.group)
            || self.kept.values().filter(|other| other.group == connection.group).count() < limit;
        if !has_capacity {
            return;
        }
        let has_same_addresses = known.is_some_and(|known| known.addresses == connection.addresses);
        let addresses = connection.addresses.to_vec();
        self.kept.insert(node, connection);
        if !has_same_addresses {
            cx.emit(Effect::KeepConnected(Party { node, addresses }));
        }
    }

    fn group_of(&self, node: &NodeId) -> ConnectionGroup {
        let is_described = || self.trust.as_ref().is_some_and(|trust| trust.lists_supernode(node));
        match self.members.get(node).map(Member::role) {
            Some(Role::Supernode) => ConnectionGroup::OwnSupernode,
            Some(Role::Node | Role::Catalogue) => ConnectionGroup::Other,
            None if is_described() => ConnectionGroup::OwnSupernode,
            None if self.may_know_addresses(node) => ConnectionGroup::Foreign,
            None => ConnectionGroup::Other,
        }
    }

    /// Keeps connections to the supernodes in the domain's description.
    pub(super) fn keep_supernodes(&mut self, cx: &mut Context<'_>) {
        let Some(descriptor) = self.trust.as_ref().and_then(|trust| trust.described()) else { return };
        for party in descriptor.supernodes.clone() {
            self.keep_connected(cx, self.with_inner_addresses(party));
        }
    }

    /// Keeps connections to the catalogues in this supernode's configuration.
    pub(super) fn keep_catalogues(&mut self, cx: &mut Context<'_>) {
        if self.role != Role::Supernode {
            return;
        }
        let mut catalogues = std::collections::BTreeMap::<NodeId, Vec<String>>::new();
        for catalogue in &self.config.catalogues {
            catalogues.entry(catalogue.node).or_default().push(catalogue.address.clone());
        }
        for (node, addresses) in catalogues {
            self.keep_connected(cx, Party { node, addresses: limit_addresses(addresses) });
        }
    }

    /// Forgets the kept connections to a former partner's supernodes.
    pub(super) fn forget_partner_connections(&mut self, domain: &DomainKey) {
        let Some(partner) = self.partners.get(domain) else { return };
        for party in self.supernodes_of(domain, partner) {
            if self.kept.get(&party.node).is_some_and(|connection| connection.group == ConnectionGroup::Foreign) {
                self.kept.remove(&party.node);
            }
        }
    }

    /// Keeps connections to a partner's supernodes.
    pub(super) fn keep_partner(&mut self, cx: &mut Context<'_>, domain: &DomainKey) {
        if self.role != Role::Supernode {
            return;
        }
        let Some(partner) = self.partners.get_live(domain) else { return };
        let mut supernodes = self.supernodes_of(domain, partner);
        supernodes.retain(|party| !party.addresses.is_empty());
        // Supernodes with verified credentials come first.
        supernodes.sort_by_key(|party| !self.foreign.contains_key(&party.node));
        for party in supernodes.into_iter().take(MAX_DIALLED_SUPERNODES) {
            self.keep_connected(cx, party);
        }
    }
}
