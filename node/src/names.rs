//! The names of this domain's nodes, for tables and stories.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::RwLock;

use crate::terminal;

/// Node ids are shortened to their end, since all of them start alike.
const END: usize = 8;

/// The names by id, as printed.
static NAMES: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

/// Sets the names by id.
pub(crate) fn set(names: BTreeMap<String, String>) {
    *NAMES.write() = distinct(names);
}

/// Returns the name of a node, if it has one.
pub(crate) fn of(id: &str) -> Option<String> {
    NAMES.read().get(id).cloned()
}

/// Replaces the ends of ids in a sentence of the daemon by names.
pub(crate) fn in_text(text: &str) -> String {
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

/// Returns the last characters of a node's id.
pub(crate) fn end_of(id: &str) -> String {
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
        (id, format!("{}{end}", terminal::escape_controls(&name)))
    };
    names.into_iter().map(shown).collect()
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

    #[test]
    fn equal_names_have_the_end_of_the_id() {
        let names = [("12D3KooWaaaaaaa1", "box"), ("12D3KooWaaaaaaa2", "box"), ("12D3KooWaaaaaaa3", "edge")];
        let names = distinct(names.map(|(id, name)| (id.to_owned(), name.to_owned())).into());
        assert_eq!(names.into_values().collect::<Vec<_>>(), ["box …aaaaaaa1", "box …aaaaaaa2", "edge"]);
    }
}
