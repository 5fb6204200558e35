//! Rights in the networks of federations: the nodes that may use a network's names, and the next hops to its members.
//!
//! ```text
//!  node of a member ──► its supernode ──► supernode of another member ──► node that shares the name
//! ```
//! Each of the two supernodes decides by its own decisions. None forwards from one partner to another.

use std::collections::BTreeMap;

use kernel::{NodeId, Time};
use rear_proto::{Code, Refusal, local::Caller, membership::Role};

use super::Manager;
use crate::{messages::not_a_member, view::view};

/// The parts of a network that a node may use through this supernode.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkAccess {
    /// A node of this domain may use the names of all members.
    OwnNode {
        /// The last part of this domain's names.
        own_suffix: String,
        /// The connected supernodes of the other members, by the last part of their names.
        others: BTreeMap<String, Vec<NodeId>>,
    },
    /// A supernode of another member may use the names of this domain.
    Partner,
}

/// A node that may send requests about networks to this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkCaller {
    /// A node of this domain, which may be this one.
    OwnNode,
    /// A supernode of a partner.
    Partner,
}

impl Manager {
    /// Returns the kind of a node, authenticated by its connection; `None` if it may send no request about any network.
    pub fn network_caller(&self, now: Time, from: &NodeId) -> Option<NetworkCaller> {
        if self.role_in_domain(now, from).is_some() {
            return Some(NetworkCaller::OwnNode);
        }
        let is_partner = matches!(view!(self).caller(now, from).0, Caller::Partner { on: true, .. });
        (is_partner && !self.own_domain.is_blocked(from)).then_some(NetworkCaller::Partner)
    }

    /// Returns the access of a node, authenticated by its connection, to a network. The node may be this one.
    ///
    /// # Errors
    /// For a node of this domain: `NotFound` if the domain is no member. For all others `NotAMember`, for every reason.
    pub fn network_access(&self, now: Time, from: &NodeId, name: &str) -> Result<NetworkAccess, Refusal> {
        let governance =
            self.federations.governance().filter(|_| !self.own_domain.is_blocked(from)).ok_or_else(not_a_member)?;
        let me = self.own_domain.key().ok_or_else(not_a_member)?;
        let caller =
            if *from == self.me { Caller::Member(self.own_domain.role()) } else { view!(self).caller(now, from).0 };
        let used = governance.own_network(name);
        match caller {
            Caller::Member(_) => {
                let (federation, network) = used.ok_or_else(|| no_network(name))?;
                let own_suffix = federation.host_suffix(&me).ok_or_else(|| no_network(name))?;
                let partners = network.members.iter().filter(|member| self.partners.get_live(member).is_some());
                let others = partners.filter_map(|member| {
                    Some((
                        federation.host_suffix(member)?,
                        self.partners.connected_supernodes_of(&self.peers, member).collect(),
                    ))
                });
                Ok(NetworkAccess::OwnNode { own_suffix, others: others.collect() })
            }
            Caller::Partner { domain, on: true } => {
                let is_common = used.is_some_and(|(_, network)| network.members.contains(&domain));
                is_common.then_some(NetworkAccess::Partner).ok_or_else(not_a_member)
            }
            Caller::Partner { on: false, .. } | Caller::Visitor { .. } | Caller::Stranger => Err(not_a_member()),
        }
    }

    /// Returns the role of a valid node of this domain, which may be this one; `None` for all other nodes. Only nodes of the
    /// domain announce its names, and only its supernodes bring connections to them.
    pub fn role_in_domain(&self, now: Time, node: &NodeId) -> Option<Role> {
        if *node == self.me {
            return Some(self.own_domain.role());
        }
        match view!(self).caller(now, node).0 {
            Caller::Member(role) => Some(role).filter(|_| !self.own_domain.is_blocked(node)),
            Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => None,
        }
    }

    /// Returns the domain's supernodes that this node can use now: itself first, if it is one.
    pub fn usable_supernodes(&self, now: Time) -> Vec<NodeId> {
        let nodes = std::iter::once(self.me).chain(self.peers.nodes());
        nodes.filter(|node| self.role_in_domain(now, node) == Some(Role::Supernode)).collect()
    }
}

fn no_network(name: &str) -> Refusal {
    let text = format!(
        "there is no network '{}' with this domain as a member: `tombolo federation show` lists the networks",
        name.escape_debug()
    );
    Refusal::new(Code::NotFound, text)
}
