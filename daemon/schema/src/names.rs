//! The names by which users know nodes.

use std::collections::{BTreeMap, BTreeSet};

use kernel::NodeId;

use super::{ListedPartner, Partner};

/// Node ids are shortened to their end, since all of them start alike.
pub const END: usize = 8;

/// Returns the names by id: those of the `own` domain's nodes, and for a partner's supernodes that of the partner.
pub fn with_partners(mut own: BTreeMap<NodeId, String>, partners: Vec<ListedPartner>) -> BTreeMap<String, String> {
    for ListedPartner { partner: Partner { name, supernodes, .. }, .. } in partners {
        own.extend(supernodes.into_iter().map(|supernode| (supernode.node, name.clone())));
    }
    distinct(own.into_iter().map(|(node, name)| (node.to_string(), name)).collect())
}

/// Returns the last characters of a node's id.
pub fn end_of(id: &str) -> String {
    match id.chars().count().saturating_sub(END) {
        0 => id.to_owned(),
        skip => format!("…{}", id.chars().skip(skip).collect::<String>()),
    }
}

/// Adds the end of the id to names that several nodes have.
fn distinct(names: BTreeMap<String, String>) -> BTreeMap<String, String> {
    let mut seen = BTreeSet::new();
    let mut shared = BTreeSet::new();
    for name in names.values() {
        if !seen.insert(name.clone()) {
            shared.insert(name.clone());
        }
    }
    let shown = |(id, name): (String, String)| {
        let end = if shared.contains(&name) { format!(" {}", end_of(&id)) } else { String::new() };
        (id, format!("{name}{end}"))
    };
    names.into_iter().map(shown).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_names_have_the_end_of_the_id() {
        let names = [("12D3KooWaaaaaaa1", "box"), ("12D3KooWaaaaaaa2", "box"), ("12D3KooWaaaaaaa3", "edge")];
        let names = distinct(names.map(|(id, name)| (id.to_owned(), name.to_owned())).into());
        assert_eq!(names.into_values().collect::<Vec<_>>(), ["box …aaaaaaa1", "box …aaaaaaa2", "edge"]);
    }
}
