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

/// The most bytes of a name: those of a part of a host's name.
const MAX_NAME: usize = 63;

impl OwnDomain {
    /// Sets this node's own name. Returns whether it has changed.
    pub(crate) fn rename(&mut self, name: String) -> bool {
        let is_new = self.name != name && (name.is_empty() || is_node_name(&name));
        if is_new {
            self.name = name;
        }
        is_new
    }

    /// Returns the name of this node or of a member.
    pub fn name(&self, node: &NodeId) -> Option<&str> {
        let own = Some(&self.name).filter(|name| *node == self.me && !name.is_empty());
        own.or_else(|| self.names.get(node)).map(String::as_str)
    }

    /// Returns this node's name, or its short id if it has none.
    pub fn display_name(&self) -> String {
        self.name(&self.me).map_or_else(|| self.me.short(), str::to_owned)
    }

    /// Returns the names of this node and of the known members that have one.
    pub fn names(&self) -> BTreeMap<NodeId, String> {
        let own = Some((self.me, self.name.clone())).filter(|(_, name)| !name.is_empty());
        self.names.clone().into_iter().chain(own).collect()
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

    /// Names are lost when this node stops, so usage reports need their own copy of each new one.
    fn note_name(&mut self, cx: &mut Context<'_>, node: NodeId, name: String) {
        if self.names.get(&node) != Some(&name) {
            self.names.insert(node, name.clone());
            cx.emit(Effect::Contract(ToContract::Named { node, name }));
        }
    }

    /// Adds the names of known members to a HELLO that contains these members.
    pub(super) fn add_known_names(&self, members: &[NodeId], hello: &mut Hello) {
        let names: Vec<_> = members.iter().map(|node| self.names.get(node).cloned().unwrap_or_default()).collect();
        if names.iter().any(|name| !name.is_empty()) {
            hello.set(KNOWN_NAMES, &names);
        }
    }

    /// Learns the names of members that another one knows. A connected member has told its name itself.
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
    let is_inner = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
    !name.is_empty() && name.len() <= MAX_NAME && name.chars().all(is_inner)
}
