//! Chooses the nodes that the transport keeps connected.
//!
//! Every node stays connected to its domain's supernodes and to other members. A supernode also stays connected to
//! partners' supernodes and to catalogues. Each of these groups has its own limit, so that none displaces another.

use std::collections::BTreeMap;

use kernel::{DomainKey, NodeId};
use rear_proto::{flavour::Party, membership::Role};

use super::Manager;
use crate::{
    membership::Member,
    messages::Context,
    peers::{ConnectionGroup, limit_addresses},
};

/// The most supernodes of one partner that are dialled. Any one of them is enough, but a few may be offline.
const MAX_DIALLED_SUPERNODES: usize = 8;

impl Manager {
    /// Keeps a connection to a node, within the limit of its group.
    pub(super) fn keep_connected(&mut self, cx: &mut Context<'_>, party: Party) {
        let Party { node, addresses } = party;
        if addresses.is_empty()
            || node == self.me
            || self.own_domain.is_blocked(&node)
            || self.own_domain.is_revoked(&node)
        {
            return;
        }
        let group = self.group_of(&node);
        self.peers.keep(cx, node, addresses, group);
    }

    /// Returns the group whose limit applies to the connection to a node.
    fn group_of(&self, node: &NodeId) -> ConnectionGroup {
        match self.own_domain.members().get(node).map(Member::role) {
            Some(Role::Supernode) => ConnectionGroup::OwnSupernode,
            Some(Role::Node | Role::Catalogue) => ConnectionGroup::Other,
            // The domain's description can list a supernode whose certificate this node hasn't seen yet.
            None if self.own_domain.trust().is_some_and(|trust| trust.lists_supernode(node)) => {
                ConnectionGroup::OwnSupernode
            }
            None if self.partners.may_know_addresses(&self.own_domain, node) => ConnectionGroup::Foreign,
            None => ConnectionGroup::Other,
        }
    }

    /// Keeps connections to the supernodes in the domain's description.
    pub(super) fn keep_supernodes(&mut self, cx: &mut Context<'_>) {
        let Some(descriptor) = self.own_domain.trust().and_then(|trust| trust.described()) else { return };
        for party in descriptor.supernodes.clone() {
            self.keep_connected(cx, self.own_domain.with_inner_addresses(party));
        }
    }

    /// Keeps connections to the catalogues in this supernode's configuration.
    pub(super) fn keep_catalogues(&mut self, cx: &mut Context<'_>) {
        if self.own_domain.role() != Role::Supernode {
            return;
        }

        // The configuration may list one catalogue at several addresses.
        let mut catalogues = BTreeMap::<NodeId, Vec<String>>::new();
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
        for party in self.partners.supernodes_of(&self.own_domain, domain, partner) {
            self.peers.release_foreign(&party.node);
        }
    }

    /// Keeps connections to a partner's supernodes.
    pub(super) fn keep_partner(&mut self, cx: &mut Context<'_>, domain: &DomainKey) {
        if self.own_domain.role() != Role::Supernode {
            return;
        }
        let Some(partner) = self.partners.get_live(domain) else { return };

        let mut supernodes = self.partners.supernodes_of(&self.own_domain, domain, partner);
        supernodes.retain(|party| !party.addresses.is_empty());
        // Supernodes with verified credentials come first.
        supernodes.sort_by_key(|party| !self.partners.foreign().contains_key(&party.node));
        for party in supernodes.into_iter().take(MAX_DIALLED_SUPERNODES) {
            self.keep_connected(cx, party);
        }
    }
}
