//! The names that the nodes of a domain have announced to a supernode.

use std::collections::BTreeMap;

use kernel::{NodeId, Span, Time};

use super::wire::{Entry, MAX_DOMAIN_NAMES, MAX_NAMES};

/// Time between two announcements of a node. A restarted supernode knows all names again after it.
pub(super) const ANNOUNCE_INTERVAL: Span = Span::secs(5);
/// How long an announcement lasts: two may get lost.
const LIFETIME: Span = Span::secs(16);

/// The last announcement of each node: its end, and the names with their networks.
#[derive(Debug, Default)]
pub(super) struct Directory(BTreeMap<NodeId, (Time, Vec<(String, Entry)>)>);

impl Directory {
    /// Replaces the names of a node. Drops invalid ones, and those above the limit.
    pub(super) fn record(&mut self, now: Time, node: NodeId, mut names: Vec<(String, Entry)>) {
        names.retain(|(_, entry)| entry.is_valid(1));
        names.truncate(MAX_NAMES);
        self.0.insert(node, (now + LIFETIME, names));
        self.0.retain(|_, (ends, names)| is_valid(now, *ends) && !names.is_empty());
    }

    /// Returns the names in a network, each once.
    pub(super) fn names(&self, now: Time, network: &str) -> Vec<Entry> {
        each_once(self.entries(now, network).map(|(_, entry)| entry))
    }

    /// Returns the node that has announced a key.
    pub(super) fn node_of(&self, now: Time, network: &str, key: &[u8; 32]) -> Option<NodeId> {
        self.entries(now, network).find(|(_, entry)| entry.key == *key).map(|(node, _)| node)
    }

    fn entries(&self, now: Time, network: &str) -> impl Iterator<Item = (NodeId, &Entry)> {
        let valid = self.0.iter().filter(move |(_, (ends, _))| is_valid(now, *ends));
        valid.flat_map(move |(node, (_, names))| {
            names.iter().filter(move |(of, _)| of == network).map(move |(_, entry)| (*node, entry))
        })
    }
}

/// Returns each name of a domain once, up to the limit. If several nodes share a name, one with a ready port has it.
pub(super) fn each_once<'a>(entries: impl Iterator<Item = &'a Entry>) -> Vec<Entry> {
    let is_ready = |entry: &Entry| entry.ports.iter().any(|(_, is_ready)| *is_ready);
    let mut names = BTreeMap::new();
    for entry in entries {
        let known = names.entry(&entry.name).or_insert(entry);
        if !is_ready(known) && is_ready(entry) {
            *known = entry;
        }
    }
    names.into_values().take(MAX_DOMAIN_NAMES).cloned().collect()
}

/// Returns whether an announcement with this end counts. One from before the clock was set back must not last longer.
fn is_valid(now: Time, ends: Time) -> bool {
    now < ends && ends <= now + LIFETIME + LIFETIME
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trainer(key: u8, is_ready: bool) -> Vec<(String, Entry)> {
        vec![("lab".to_owned(), Entry { name: "trainer".to_owned(), ports: vec![(80, is_ready)], key: [key; 32] })]
    }

    #[test]
    fn name_leads_to_a_ready_node_until_its_announcement_ends() {
        let (mut directory, now) = (Directory::default(), Time(1000));
        let keys = |directory: &Directory, at, network| -> Vec<u8> {
            directory.names(at, network).iter().map(|entry| entry.key[0]).collect()
        };
        directory.record(now, NodeId([1; 32]), trainer(1, false));
        directory.record(now, NodeId([2; 32]), trainer(2, true));
        assert_eq!((keys(&directory, now, "lab"), keys(&directory, now, "other")), (vec![2], vec![]));
        assert_eq!(directory.node_of(now, "lab", &[2; 32]), Some(NodeId([2; 32])));
        assert_eq!(directory.node_of(now, "other", &[2; 32]), None);
        directory.record(now, NodeId([2; 32]), Vec::new());
        assert_eq!(keys(&directory, now, "lab"), [1]);
        assert!(keys(&directory, now + LIFETIME, "lab").is_empty());
    }
}
