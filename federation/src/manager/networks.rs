//! Access control for the networks of federations, in which the members' workloads reach each other by host name.
//!
//! Decides which nodes may use a network's names, and finds the next hops to the network's members:
//!
//! ```text
//!  node of a member ──► its supernode ──► supernode of another member ──► node that shares the name
//! ```
//! Each of the two supernodes checks access against the federation's decisions as it knows them. A supernode never
//! forwards from one partner to another.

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
        /// The last part of this domain's host names.
        own_suffix: String,
        /// The connected supernodes of the other members, by the last part of each member's host names.
        others: BTreeMap<String, Vec<NodeId>>,
    },
    /// A supernode of another member may use the names of this domain.
    Partner,
}

/// A node that may send requests about networks to this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkCaller {
    /// A node of this domain, including this node.
    OwnNode,
    /// A supernode of a partner.
    Partner,
}

impl Manager {
    /// Returns what kind of caller a node is, or `None` if the node may not send requests about any network.
    ///
    /// The node must have been authenticated by its connection.
    pub fn network_caller(&self, now: Time, from: &NodeId) -> Option<NetworkCaller> {
        if self.role_in_domain(now, from).is_some() {
            return Some(NetworkCaller::OwnNode);
        }
        let (caller, _) = view!(self).caller(now, from);
        let is_active_partner = matches!(caller, Caller::Partner { on: true, .. });
        if is_active_partner && !self.own_domain.is_blocked(from) { Some(NetworkCaller::Partner) } else { None }
    }

    /// Returns the access that a node has to the network `name`.
    ///
    /// The node must be this node, or have been authenticated by its connection.
    ///
    /// # Errors
    /// `NotFound` if a node of this domain asks for a network that the domain isn't a member of. All other nodes get
    /// `NotAMember`, whatever the reason.
    pub fn network_access(&self, now: Time, from: &NodeId, name: &str) -> Result<NetworkAccess, Refusal> {
        let governance = self.federations.governance().ok_or_else(not_a_member)?;
        if self.own_domain.is_blocked(from) {
            return Err(not_a_member());
        }
        let own_key = self.own_domain.key().ok_or_else(not_a_member)?;
        let caller = if *from == self.me {
            Caller::Member(self.own_domain.role())
        } else {
            let (caller, _) = view!(self).caller(now, from);
            caller
        };

        let own_network = governance.own_network(name);
        match caller {
            Caller::Member(_) => {
                let (federation, network) = own_network.ok_or_else(|| no_network(name))?;
                let own_suffix = federation.host_suffix(&own_key).ok_or_else(|| no_network(name))?;
                let mut others = BTreeMap::new();
                for member in &network.members {
                    if self.partners.get_live(member).is_some()
                        && let Some(suffix) = federation.host_suffix(member)
                    {
                        let supernodes = self.partners.connected_supernodes_of(&self.peers, member).collect();
                        others.insert(suffix, supernodes);
                    }
                }
                Ok(NetworkAccess::OwnNode { own_suffix, others })
            }
            Caller::Partner { domain, on: true } => {
                let is_in_network = own_network.is_some_and(|(_, network)| network.members.contains(&domain));
                if is_in_network { Ok(NetworkAccess::Partner) } else { Err(not_a_member()) }
            }
            Caller::Partner { on: false, .. } | Caller::Visitor { .. } | Caller::Stranger => Err(not_a_member()),
        }
    }

    /// Returns the role of a valid node of this domain, including this node, or `None` for any other node.
    ///
    /// Only the domain's own nodes may announce its host names, and only its supernodes may bring connections to them.
    pub fn role_in_domain(&self, now: Time, node: &NodeId) -> Option<Role> {
        if *node == self.me {
            return Some(self.own_domain.role());
        }
        let (caller, _) = view!(self).caller(now, node);
        match caller {
            Caller::Member(role) if !self.own_domain.is_blocked(node) => Some(role),
            Caller::Member(_) | Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => None,
        }
    }

    /// Returns the connected supernodes of all active partners.
    pub fn partner_supernodes(&self, now: Time) -> Vec<NodeId> {
        let mut supernodes = Vec::new();
        for (domain, _) in self.partners.live() {
            supernodes.extend(self.partners.connected_supernodes_of(&self.peers, domain));
        }
        supernodes.retain(|node| self.network_caller(now, node) == Some(NetworkCaller::Partner));
        supernodes
    }

    /// Returns the domain's supernodes that this node can use now, starting with this node if it is a supernode.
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
