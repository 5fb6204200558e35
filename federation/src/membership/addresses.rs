//! Outer addresses: a supernode that has some tells other domains no others.
//!
//! The description of the domain goes to other domains, so it has the outer addresses, and members learn the inner ones from
//! HELLOs. Each supernode tells members its outer addresses, since any issuer may sign the description.

use kernel::NodeId;
use rear_proto::{
    extensions::{Extended as _, hello::OUTER_ADDRESSES},
    flavour::Party,
    membership::Role,
    message::Hello,
};

use super::OwnDomain;
use crate::peers::limit_addresses;

/// As many addresses as fit into [`OUTER_ADDRESSES`], even at the greatest length. All issuers must list the same ones.
const MAX_OUTER: usize = 15;

impl OwnDomain {
    /// Returns the configured outer addresses; none if other domains get all addresses.
    pub fn outer_addresses(&self) -> Vec<String> {
        limit_addresses(self.config.outer_addresses.clone()).into_iter().take(MAX_OUTER).collect()
    }

    /// Returns the addresses of this node that other domains get.
    pub(crate) fn addresses_for_others(&self) -> Vec<String> {
        if self.config.outer_addresses.is_empty() { self.addresses.clone() } else { self.outer_addresses() }
    }

    /// Adds the outer addresses to a HELLO for a member.
    pub(crate) fn add_outer_addresses(&self, hello: &mut Hello) {
        if !self.config.outer_addresses.is_empty() {
            hello.set(OUTER_ADDRESSES, &self.outer_addresses());
        }
    }

    /// Learns from the HELLO of a certified member whether it is a supernode with outer addresses. Returns whether that is new.
    pub(crate) fn learn_outer_addresses(&mut self, from: NodeId, role: Role, hello: &Hello) -> bool {
        // A node tells its addresses only once it knows the receiver as a member.
        if role != Role::Supernode || hello.addresses.is_empty() {
            return false;
        }
        let outer = limit_addresses(hello.get(OUTER_ADDRESSES).unwrap_or_default());
        self.outer.retain(|node, _| *node == from || self.members.contains(node));
        self.outer.insert(from, outer.clone()) != Some(outer)
    }

    pub(crate) fn has_outer_addresses(&self, supernode: &NodeId) -> bool {
        self.outer.get(supernode).is_some_and(|outer| !outer.is_empty())
    }

    /// Returns the addresses of another supernode that other domains get; `None` until it has said whether it has outer ones.
    pub(crate) fn outer_addresses_of(&self, supernode: &NodeId) -> Option<Vec<String>> {
        let outer = self.outer.get(supernode)?;
        if outer.is_empty() { Some(self.members.get(supernode)?.addresses.to_vec()) } else { Some(outer.clone()) }
    }

    /// Returns the addresses of a supernode in the description of the domain.
    pub(crate) fn described_addresses(&self, supernode: &NodeId) -> Vec<String> {
        let described = self.trust.as_ref().and_then(|trust| trust.described());
        let party =
            described.and_then(|descriptor| descriptor.supernodes.iter().find(|party| party.node == *supernode));
        party.map(|party| party.addresses.clone()).unwrap_or_default()
    }

    /// Adds the inner addresses to a supernode of the description, unless it has said that it has no outer ones.
    pub(crate) fn with_inner_addresses(&self, mut party: Party) -> Party {
        let outer = self.outer.get(&party.node);
        if outer.is_none_or(|outer| !outer.is_empty()) {
            let known = self.members.get(&party.node).map(|member| &member.addresses[..]).filter(|all| !all.is_empty());
            let named = || self.bootstrap.iter().find(|peer| peer.node == party.node).map(|peer| &peer.addresses[..]);
            let inner = known.or_else(named).unwrap_or_default().iter().filter(|one| !party.addresses.contains(one));
            let inner: Vec<String> = inner.cloned().collect();
            party.addresses.extend(inner);
        }
        Party { addresses: limit_addresses(party.addresses), ..party }
    }

    /// Sets this node's own addresses. Returns whether they have changed.
    pub(crate) fn set_addresses(&mut self, addresses: Vec<String>) -> bool {
        let before = std::mem::replace(&mut self.addresses, limit_addresses(addresses));
        before != self.addresses
    }
}
