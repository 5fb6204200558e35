//! The names of this domain's nodes, for people. Each node sends its own name to members; nobody else learns it.

use std::collections::BTreeMap;

use kernel::NodeId;
use manager_messages::ToContract;
use rear_proto::{
    extensions::{
        Extended as _,
        hello::{KNOWN_NAMES, NAME},
    },
    message::Hello,
};

use super::OwnDomain;
use crate::{
    messages::{Context, Effect},
    peers::Peers,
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

    /// Adds this node's name to a HELLO for a member.
    pub(crate) fn add_name(&self, hello: &mut Hello) {
        if !self.name.is_empty() {
            hello.set(NAME, &self.name);
        }
    }

    /// Learns the name of a member from its HELLO.
    pub(crate) fn learn_name(&mut self, cx: &mut Context<'_>, node: NodeId, hello: &Hello) {
        if let Some(name) = hello.get(NAME).filter(|name| is_node_name(name)) {
            self.note_name(cx, node, name);
        }
    }

    /// Records a member's name, and passes it on to Contract if it is new. The names here are lost when this node
    /// stops, so usage reports need their own copy.
    fn note_name(&mut self, cx: &mut Context<'_>, node: NodeId, name: String) {
        if self.names.get(&node) != Some(&name) {
            self.names.insert(node, name.clone());
            cx.emit(Effect::Contract(ToContract::Named { node, name }));
        }
    }

    /// Adds the names of `members` to a HELLO that introduces these members. The names are in the same order, with an
    /// empty one for a member whose name is unknown.
    pub(super) fn add_known_names(&self, members: &[NodeId], hello: &mut Hello) {
        let names: Vec<_> = members.iter().map(|node| self.names.get(node).cloned().unwrap_or_default()).collect();
        if names.iter().any(|name| !name.is_empty()) {
            hello.set(KNOWN_NAMES, &names);
        }
    }

    /// Learns the names of the `members` that another member introduces in its HELLO. Connected members are skipped,
    /// since they have reported their names themselves.
    pub(crate) fn learn_known_names(&mut self, cx: &mut Context<'_>, peers: &Peers, members: &[NodeId], hello: &Hello) {
        let Some(names) = hello.get(KNOWN_NAMES) else { return };
        for (node, name) in members.iter().zip(names) {
            if is_node_name(&name) && self.members.contains(node) && !peers.is_connected(node) {
                self.note_name(cx, *node, name);
            }
        }
    }
}

/// Returns whether a text can be the name of a node: letters, digits, `-`, `_` and `.`.
pub fn is_node_name(name: &str) -> bool {
    let has_valid_length = !name.is_empty() && name.len() <= MAX_NAME;
    has_valid_length && name.chars().all(|letter| letter.is_alphanumeric() || "-_.".contains(letter))
}
