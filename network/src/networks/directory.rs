//! The names that the nodes of a domain have announced to a supernode. The supernode uses them to list a network's
//! names, and to find the node that a connection must be passed on to.

use std::collections::BTreeMap;

use kernel::{NodeId, Span, Time};

use super::wire::{Entry, MAX_DOMAIN_NAMES, MAX_NAMES};

/// Time between two announcements of a node. A supernode that has restarted knows all names again after this time.
pub(super) const ANNOUNCE_INTERVAL: Span = Span::secs(5);
/// How long an announcement is valid. This is just over three intervals, so that two announcements in a row may get
/// lost.
const LIFETIME: Span = Span::secs(16);

/// The last announcement of each node: when it expires, and the names with their networks.
#[derive(Debug, Default)]
pub(super) struct Directory(BTreeMap<NodeId, (Time, Vec<(String, Entry)>)>);

impl Directory {
    /// Replaces the names of a node. Drops invalid names, and any names above the limit.
    pub(super) fn record(&mut self, now: Time, node: NodeId, mut names: Vec<(String, Entry)>) {
        // A node announces short names, which have one label.
        names.retain(|(_, entry)| entry.is_valid(1));
        names.truncate(MAX_NAMES);
        self.0.insert(node, (now + LIFETIME, names));

        // The directory has no timer, so expired announcements are removed here.
        self.0.retain(|_, (expires, names)| is_valid(now, *expires) && !names.is_empty());
    }

    /// Returns the names in a network, each once.
    pub(super) fn names(&self, now: Time, network: &str) -> Vec<Entry> {
        each_once(self.entries(now, network).map(|(_, entry)| entry))
    }

    /// Returns the node that has announced a key.
    pub(super) fn node_of(&self, now: Time, network: &str, key: &[u8; 32]) -> Option<NodeId> {
        self.entries(now, network).find(|(_, entry)| entry.key == *key).map(|(node, _)| node)
    }

    /// Returns the entry of a name.
    pub(super) fn entry(&self, now: Time, network: &str, name: &str) -> Option<Entry> {
        self.entries(now, network).find(|(_, entry)| entry.name == name).map(|(_, entry)| entry.clone())
    }

    /// Returns the valid entries of a network, each with the node that has announced it.
    fn entries(&self, now: Time, network: &str) -> impl Iterator<Item = (NodeId, &Entry)> {
        let valid = self.0.iter().filter(move |(_, (expires, _))| is_valid(now, *expires));
        valid.flat_map(move |(node, (_, names))| {
            let in_network = names.iter().filter(move |(entry_network, _)| entry_network == network);
            in_network.map(move |(_, entry)| (*node, entry))
        })
    }
}

/// Returns each name of a domain once, up to the limit. If several nodes share a name, the first entry with a ready
/// port wins, or else the first entry.
pub(super) fn each_once<'a>(entries: impl Iterator<Item = &'a Entry>) -> Vec<Entry> {
    let mut names = BTreeMap::new();
    for entry in entries {
        let known = names.entry(&entry.name).or_insert(entry);
        if !has_ready_port(known) && has_ready_port(entry) {
            *known = entry;
        }
    }
    names.into_values().take(MAX_DOMAIN_NAMES).cloned().collect()
}

fn has_ready_port(entry: &Entry) -> bool {
    entry.ports.iter().any(|(_, is_ready)| *is_ready)
}

/// Returns whether an announcement that expires at this time still counts.
fn is_valid(now: Time, expires: Time) -> bool {
    // An expiry too far ahead shows that the clock has been set back, which must not prolong the announcement.
    now < expires && expires <= now + LIFETIME + LIFETIME
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trainer(key: u8, is_ready: bool) -> Vec<(String, Entry)> {
        vec![("lab".to_owned(), Entry { name: "trainer".to_owned(), ports: vec![(80, is_ready)], key: [key; 32] })]
    }

    #[test]
    fn name_leads_to_a_ready_node_until_its_announcement_ends() {
        let mut directory = Directory::default();
        let now = Time(1000);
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
