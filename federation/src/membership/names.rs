//! The names of this domain's nodes, for people. Each node sends its own name to members; nobody else learns it.

use std::collections::BTreeMap;

use kernel::NodeId;
use manager_messages::ToContract;
use rear_proto::membership::Role;

use super::OwnDomain;
use crate::{
    messages::{Context, Effect},
    record,
};

/// Maximum length of a node's name in bytes: the same as for one label of a host name.
const MAX_NAME: usize = 63;

impl OwnDomain {
    /// Sets this node's own name, unless the name is invalid. An empty name removes it. Returns whether it has changed.
    pub(crate) fn rename(&mut self, name: String) -> bool {
        let is_valid = name.is_empty() || is_node_name(&name);
        if !is_valid || self.name == name {
            return false;
        }
        self.name = name;
        true
    }

    /// Returns the name of this node or of a member.
    pub fn name(&self, node: &NodeId) -> Option<&str> {
        if *node == self.me && !self.name.is_empty() {
            return Some(&self.name);
        }
        self.names.get(node).map(String::as_str)
    }

    /// Returns this node's name, or its short id if it has none.
    pub fn display_name(&self) -> String {
        self.name(&self.me).map_or_else(|| self.me.short(), str::to_owned)
    }

    /// Returns the names of this node and of the known members that have one.
    pub fn names(&self) -> BTreeMap<NodeId, String> {
        let mut names = self.names.clone();
        if !self.name.is_empty() {
            names.insert(self.me, self.name.clone());
        }
        names
    }

    /// Records a member's name if it is valid, and passes it on to Contract if it is new. The names here are lost with their
    /// members, so usage reports need their own copy. Only a supernode stores them, to name a member that is away at its restart.
    pub(crate) fn learn_name(&mut self, cx: &mut Context<'_>, node: NodeId, name: &str) {
        if is_node_name(name) && self.name(&node) != Some(name) {
            self.names.insert(node, name.to_owned());
            if self.role == Role::Supernode {
                cx.emit(Effect::Keep(record::member_name(&node, Some(name))));
            }
            cx.emit(Effect::Contract(ToContract::Named { node, name: name.to_owned() }));
        }
    }
}

/// Returns whether a text can be the name of a node: letters, digits, `-`, `_` and `.`.
pub fn is_node_name(name: &str) -> bool {
    let has_valid_length = !name.is_empty() && name.len() <= MAX_NAME;
    has_valid_length && name.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter))
}
