//! The names of this domain's nodes, for tables and stories.

use std::collections::BTreeMap;

use daemon_schema::names::END;
use parking_lot::RwLock;

use crate::text::{Cell, escape_controls};

pub use daemon_schema::names::end_of;

/// The names by id, as printed.
static NAMES: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

/// Sets the names by id.
pub fn set(names: BTreeMap<String, String>) {
    *NAMES.write() = names.into_iter().map(|(id, name)| (id, escape_controls(&name))).collect();
}

/// Returns the name of a node, if it has one.
pub fn of(id: &str) -> Option<String> {
    NAMES.read().get(id).cloned()
}

/// Replaces the ends of ids in a sentence of the daemon by names.
pub fn in_text(text: &str) -> String {
    with_names(text, &NAMES.read())
}

fn with_names(text: &str, names: &BTreeMap<String, String>) -> String {
    let word = |word: &str| {
        let id = word.trim_end_matches([':', ',', ';', '.', ')']);
        let is_end = id.len() == END && id.chars().all(|letter| letter.is_ascii_alphanumeric());
        let name = names.iter().find(|(known, _)| is_end && known.ends_with(id)).map(|(_, name)| name);
        name.map_or_else(|| word.to_owned(), |name| format!("{name}{}", &word[id.len()..]))
    };
    text.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// Returns the name of a node, or the last characters of its id if it has none.
pub fn short_node_id(node: &(impl Cell + ?Sized)) -> String {
    let id = node.cell();
    of(&id).unwrap_or_else(|| end_of(&id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_of_ids_in_sentences_become_names() {
        let names = [("12D3KooWaaaabbbbcccc".to_owned(), "edge".to_owned())].into();
        let text = with_names("refused: bbbbcccc: its disk is full; dddddddd", &names);
        assert_eq!(text, "refused: edge: its disk is full; dddddddd");
    }
}
