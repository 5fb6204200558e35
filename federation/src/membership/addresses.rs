//! The addresses that a supernode reveals to other domains.
//!
//! An operator can configure *outer* addresses for a supernode. Other domains then get only those, and its remaining,
//! *inner* addresses stay within the domain.
//!
//! The description of the domain goes to other domains, so it has the outer addresses, and members learn the inner ones
//! from HELLOs. Each supernode also tells members its outer addresses, since any issuer may sign the description.

use kernel::NodeId;
use rear_proto::{flavour::Party, membership::Role, message::Hello};

use super::OwnDomain;
use crate::peers::limit_addresses;

impl OwnDomain {
    /// Returns the configured outer addresses; none if other domains get all addresses.
    pub fn outer_addresses(&self) -> Vec<String> {
        limit_addresses(self.config.outer_addresses.clone())
    }

    /// Returns the addresses of this node that other domains get.
    pub(crate) fn addresses_for_others(&self) -> Vec<String> {
        if self.config.outer_addresses.is_empty() { self.addresses.clone() } else { self.outer_addresses() }
    }

    /// Learns from the HELLO of a certified member whether it is a supernode with outer addresses. Returns whether this
    /// changes what is known about that supernode.
    pub(crate) fn learn_outer_addresses(&mut self, from: NodeId, role: Role, hello: &Hello) -> bool {
        // A node reveals its addresses only once it knows that the receiver is a member. A HELLO without any addresses
        // therefore says nothing about outer ones.
        if role != Role::Supernode || hello.addresses.is_empty() {
            return false;
        }

        let outer = hello.outer_addresses.clone();
        self.outer.retain(|node, _| *node == from || self.members.contains(node));
        let previous = self.outer.insert(from, outer.clone());
        previous != Some(outer)
    }

    pub(crate) fn has_outer_addresses(&self, supernode: &NodeId) -> bool {
        self.outer.get(supernode).is_some_and(|outer| !outer.is_empty())
    }

    /// Returns the addresses of another supernode that other domains get: its outer addresses, or all its addresses if
    /// it has no outer ones. Returns `None` until the supernode has said which is the case.
    pub(crate) fn outer_addresses_of(&self, supernode: &NodeId) -> Option<Vec<String>> {
        let outer = self.outer.get(supernode)?;
        if !outer.is_empty() {
            return Some(outer.clone());
        }
        let member = self.members.get(supernode)?;
        Some(member.addresses.to_vec())
    }

    /// Returns the addresses of a supernode in the description of the domain.
    pub(crate) fn described_addresses(&self, supernode: &NodeId) -> Vec<String> {
        let described = self.trust.as_ref().and_then(|trust| trust.described());
        let party =
            described.and_then(|descriptor| descriptor.supernodes.iter().find(|party| party.node == *supernode));
        party.map(|party| party.addresses.clone()).unwrap_or_default()
    }

    /// Adds the inner addresses to a supernode that was taken from the description.
    ///
    /// If the supernode has said that it has no outer addresses, the description has all its addresses already.
    pub(crate) fn with_inner_addresses(&self, mut party: Party) -> Party {
        let is_fully_described = self.outer.get(&party.node).is_some_and(Vec::is_empty);
        if !is_fully_described {
            let known = self.known_addresses(&party.node);
            let inner: Vec<String> =
                known.iter().filter(|address| !party.addresses.contains(address)).cloned().collect();
            party.addresses.extend(inner);
        }
        Party { addresses: limit_addresses(party.addresses), ..party }
    }

    /// Returns a node's addresses in the member table, or else those that the issuer named when this node joined.
    fn known_addresses(&self, node: &NodeId) -> &[String] {
        if let Some(member) = self.members.get(node)
            && !member.addresses.is_empty()
        {
            return &member.addresses;
        }
        match self.bootstrap.iter().find(|peer| peer.node == *node) {
            Some(peer) => &peer.addresses,
            None => &[],
        }
    }

    /// Sets this node's own addresses. Returns whether they have changed.
    pub(crate) fn set_addresses(&mut self, addresses: Vec<String>) -> bool {
        let before = std::mem::replace(&mut self.addresses, limit_addresses(addresses));
        before != self.addresses
    }
}
