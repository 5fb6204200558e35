//! Reads typed values from the YAML tree. Each value knows its path, for errors of one sentence.

use super::ParseError;
use crate::yaml::{Node, Value};

/// Maximum number of characters of a value that an error message quotes.
const MAX_SHOWN: usize = 64;

/// A value and its path in the tree.
pub(super) struct ValueReader<'a> {
    path: String,
    node: &'a Node,
}

/// A mapping and its path in the tree.
pub(super) struct MapReader<'a> {
    at: ValueReader<'a>,
    entries: &'a [(String, Node)],
}

/// Shortens and escapes untrusted text for an error message.
pub(super) fn excerpt(text: &str) -> String {
    let start: String = text.chars().take(MAX_SHOWN).collect();
    start.escape_debug().to_string()
}

impl<'a> ValueReader<'a> {
    pub(super) const fn root(node: &'a Node) -> Self {
        Self { path: String::new(), node }
    }

    /// Returns an error about this value.
    pub(super) fn fail(&self, why: impl Into<String>) -> ParseError {
        ParseError { path: self.path.clone(), at: self.node.at, why: why.into() }
    }

    /// Returns an error about a value below this one. If the text doesn't contain it, the error has the position of its
    /// nearest ancestor.
    pub(super) fn fail_at(&self, path: &str, why: String) -> ParseError {
        let mut node = self.node;
        for segment in path.split(['.', '[']) {
            let next = match &node.value {
                Value::Map(entries) => entries.iter().find(|(key, _)| key == segment).map(|(_, node)| node),
                Value::List(items) => segment.trim_end_matches(']').parse().ok().and_then(|at: usize| items.get(at)),
                Value::Null | Value::Bool { .. } | Value::Number { .. } | Value::Text { .. } => None,
            };
            match next {
                Some(next) => node = next,
                None => break,
            }
        }
        ParseError { path: path.to_owned(), at: node.at, why }
    }

    /// Describes this value, for the middle of a sentence.
    fn what(&self) -> String {
        match &self.node.value {
            Value::Null => "nothing".to_owned(),
            Value::Bool { written, .. } => format!("the boolean {}", excerpt(written)),
            Value::Number { written, .. } => format!("the number {}", excerpt(written)),
            Value::Text { text, .. } => format!("the string '{}'", excerpt(text)),
            Value::List(_) => "a list".to_owned(),
            Value::Map(_) => "a mapping".to_owned(),
        }
    }

    /// Reads a text. Numbers and booleans keep their spelling, so `1.10` stays `1.10`.
    pub(super) fn text(&self) -> Result<&'a str, ParseError> {
        match &self.node.value {
            Value::Text { text, .. } => Ok(text),
            Value::Number { written, .. } | Value::Bool { written, .. } => Ok(written),
            Value::Null | Value::List(_) | Value::Map(_) => {
                Err(self.fail(format!("expected a string, but found {}", self.what())))
            }
        }
    }

    /// Reads a text or a number as text.
    pub(super) fn scalar(&self) -> Result<&'a str, ParseError> {
        match &self.node.value {
            Value::Text { text, .. } | Value::Number { value: text, .. } => Ok(text),
            Value::Null | Value::Bool { .. } | Value::List(_) | Value::Map(_) => {
                Err(self.fail(format!("expected a number or a string, but found {}", self.what())))
            }
        }
    }

    pub(super) fn boolean(&self) -> Result<bool, ParseError> {
        let Value::Bool { value, .. } = &self.node.value else {
            return Err(self.fail(format!("expected true or false, but found {}", self.what())));
        };
        Ok(*value)
    }

    /// Reads an integer within bounds, with or without quotes.
    pub(super) fn whole(&self, least: u64, most: u64) -> Result<u64, ParseError> {
        let number = match &self.node.value {
            Value::Number { value: text, .. } | Value::Text { text, .. } => {
                text.parse().ok().filter(|number| (least..=most).contains(number))
            }
            Value::Null | Value::Bool { .. } | Value::List(_) | Value::Map(_) => None,
        };
        number.ok_or_else(|| {
            self.fail(format!("expected a whole number from {least} to {most}, but found {}", self.what()))
        })
    }

    pub(super) fn list(&self) -> Result<impl Iterator<Item = ValueReader<'a>> + use<'a>, ParseError> {
        match &self.node.value {
            Value::List(items) => {
                let path = self.path.clone();
                Ok(items.iter().enumerate().map(move |(at, node)| ValueReader { path: format!("{path}[{at}]"), node }))
            }
            Value::Null | Value::Bool { .. } | Value::Number { .. } | Value::Text { .. } | Value::Map(_) => {
                Err(self.fail(format!("expected a list, but found {}", self.what())))
            }
        }
    }

    /// Reads a mapping with any keys.
    pub(super) fn open(&self) -> Result<MapReader<'a>, ParseError> {
        match &self.node.value {
            Value::Map(entries) => {
                Ok(MapReader { at: ValueReader { path: self.path.clone(), node: self.node }, entries })
            }
            Value::Null | Value::Bool { .. } | Value::Number { .. } | Value::Text { .. } | Value::List(_) => {
                Err(self.fail(format!("expected a mapping of keys to values, but found {}", self.what())))
            }
        }
    }

    /// Reads a mapping with the `known` keys only.
    pub(super) fn map(&self, known: &[&str]) -> Result<MapReader<'a>, ParseError> {
        let map = self.open()?;
        for (key, at) in map.entries() {
            if !known.contains(&key) {
                let hint = match nearest(key, known) {
                    Some(nearest) => format!("did you mean '{nearest}'?"),
                    None => format!("expected one of {}", known.join(", ")),
                };
                // The value's path ends in the unknown key.
                return Err(at.fail(format!("the key '{}' is unknown: {hint}", excerpt(key))));
            }
        }
        Ok(map)
    }
}

impl<'a> MapReader<'a> {
    pub(super) fn entries(&self) -> impl Iterator<Item = (&'a str, ValueReader<'a>)> {
        self.entries.iter().map(|(key, node)| (key.as_str(), self.below(key, node)))
    }

    fn below(&self, key: &str, node: &'a Node) -> ValueReader<'a> {
        let path = &self.at.path;
        let key = excerpt(key);
        ValueReader { path: if path.is_empty() { key } else { format!("{path}.{key}") }, node }
    }

    /// Returns the value of a key, unless it is missing or null.
    pub(super) fn optional(&self, key: &str) -> Option<ValueReader<'a>> {
        let (name, node) = self.entries.iter().find(|(name, _)| name == key)?;
        (!matches!(node.value, Value::Null)).then(|| self.below(name, node))
    }

    /// Returns the value of a required key.
    pub(super) fn required(&self, key: &str) -> Result<ValueReader<'a>, ParseError> {
        self.optional(key).ok_or_else(|| self.at.fail(format!("'{key}' is missing")))
    }
}

/// Returns the known key most similar to this one, if any is similar enough.
fn nearest<'a>(key: &str, known: &[&'a str]) -> Option<&'a str> {
    let key: String = key.to_lowercase().chars().take(MAX_SHOWN).collect();
    let (distance, nearest) = known
        .iter()
        .map(|&name| (strsim::osa_distance(&key, &name.to_lowercase()), name))
        .min_by_key(|(distance, _)| *distance)?;
    // Tolerates errors in a third of the letters, and at least one.
    (distance <= (nearest.len() / 3).max(1)).then_some(nearest)
}
