//! The names of this domain's nodes, for people. Each node sends its own name to members; nobody else learns it.

use std::collections::BTreeMap;

use kernel::NodeId;
use rear_proto::{Extensions, wire::codec};

use super::Manager;
use crate::messages::Context;

/// HELLO extension: the sender's name.
const NAME: u16 = 8;
/// HELLO extension beside the known members: their names in the same order, empty for those without one.
const KNOWN_NAMES: u16 = 9;
/// The most bytes of a name: those of a part of a host's name.
const MAX_NAME: usize = 63;

/// Returns whether a text can be the name of a node: letters, digits, `-`, `_` and `.`.
pub fn is_node_name(name: &str) -> bool {
    let is_inner = |letter: char| letter.is_alphanumeric() || "-_.".contains(letter);
    !name.is_empty() && name.len() <= MAX_NAME && name.chars().all(is_inner)
}

impl Manager {
    /// Sets this node's own name, and tells the members.
    pub(super) fn rename(&mut self, cx: &mut Context<'_>, name: String) {
        if self.name != name && (name.is_empty() || is_node_name(&name)) {
            self.name = name;
            self.send_news(cx);
        }
    }

    /// Returns the name of this node or of a member.
    pub fn name(&self, node: &NodeId) -> Option<&str> {
        let own = Some(&self.name).filter(|name| *node == self.me && !name.is_empty());
        own.or_else(|| self.names.get(node)).map(String::as_str)
    }

    /// Returns the names of this node and of the known members that have one.
    pub fn names(&self) -> BTreeMap<NodeId, String> {
        let own = Some((self.me, self.name.clone())).filter(|(_, name)| !name.is_empty());
        self.names.clone().into_iter().chain(own).collect()
    }

    /// Adds this node's name to a HELLO for a member.
    pub(super) fn add_name(&self, extensions: &mut Extensions) {
        if !self.name.is_empty() {
            extensions.insert(NAME, self.name.clone().into_bytes());
        }
    }

    /// Learns the name of a member from its HELLO.
    pub(super) fn learn_name(&mut self, node: NodeId, extensions: &Extensions) {
        let name = extensions.get(&NAME).and_then(|bytes| String::from_utf8(bytes.clone()).ok());
        if let Some(name) = name.filter(|name| is_node_name(name)) {
            self.names.insert(node, name);
        }
    }

    /// Adds the names of known members to a HELLO that contains these members.
    pub(super) fn add_known_names(&self, members: &[NodeId], extensions: &mut Extensions) {
        let names: Vec<_> = members.iter().map(|node| self.names.get(node).map_or("", String::as_str)).collect();
        if names.iter().any(|name| !name.is_empty()) {
            extensions.insert(KNOWN_NAMES, codec::encode(&names));
        }
    }

    /// Learns the names of members that another one knows. A connected member has told its name itself.
    pub(super) fn learn_known_names(&mut self, members: &[NodeId], extensions: &Extensions) {
        let Some(Ok(names)) = extensions.get(&KNOWN_NAMES).map(|bytes| codec::decode::<Vec<String>>(bytes)) else {
            return;
        };
        for (node, name) in members.iter().zip(names) {
            if is_node_name(&name) && self.members.contains(node) && !self.peers.contains_key(node) {
                self.names.insert(*node, name);
            }
        }
    }
}
