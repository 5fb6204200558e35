//! YAML as a tree that keeps the position and the spelling of each value.

use std::{fmt, ops::Range};

use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, SeqAccess, Visitor},
};
use serde_saphyr::{DuplicateKeyPolicy, Error, Location, Spanned, Tagged, UserMessageFormatter, budget::BudgetBreach};

/// A value with its position.
#[derive(Debug, Clone)]
pub struct Node {
    pub value: Value,
    /// Line and column, from 1, if known.
    pub at: Option<(u64, u64)>,
    /// Its tag, such as `!reset`.
    pub tag: Option<Box<str>>,
    /// Byte range in the text, if known.
    bytes: Option<Range<usize>>,
}

/// A value, with its spelling in the text.
#[derive(Debug, Clone)]
pub enum Value {
    /// Nothing.
    Null,
    /// A boolean of YAML 1.2: `yes` and `on` are texts.
    Bool {
        value: bool,
        /// Its spelling.
        written: String,
    },
    /// A number.
    Number {
        /// Shortest text of its value.
        value: String,
        /// Its spelling, such as `1.10`.
        written: String,
    },
    /// A text.
    Text {
        text: String,
        /// Whether it has no quotes.
        is_plain: bool,
    },
    /// A list.
    List(Vec<Node>),
    /// Fields in the order of the text.
    Map(Vec<(String, Node)>),
}

/// Limits on a text, after all aliases are expanded.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Deepest nesting of values.
    pub depth: usize,
    /// Maximum number of values.
    pub nodes: usize,
    /// Maximum number of documents.
    pub documents: usize,
    /// Maximum size of all texts, in bytes.
    pub bytes: usize,
}

/// Why a text is no YAML.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyntaxError {
    /// Line and column, from 1, if known.
    pub at: Option<(u64, u64)>,
    /// The reason.
    pub why: String,
}

// Equal values at different positions are equal.
impl PartialEq for Node {
    fn eq(&self, other: &Self) -> bool {
        match (&self.value, &other.value) {
            (Value::Null, Value::Null) => true,
            (Value::Bool { value: one, .. }, Value::Bool { value: two, .. }) => one == two,
            (Value::Number { written: one, .. }, Value::Number { written: two, .. }) => one == two,
            (Value::Text { text: one, .. }, Value::Text { text: two, .. }) => one == two,
            (Value::List(one), Value::List(two)) => one == two,
            (Value::Map(one), Value::Map(two)) => one == two,
            (
                Value::Null
                | Value::Bool { .. }
                | Value::Number { .. }
                | Value::Text { .. }
                | Value::List(_)
                | Value::Map(_),
                _,
            ) => false,
        }
    }
}

impl Value {
    /// Returns a number that is written like this.
    pub fn number(value: &impl ToString) -> Self {
        Self::Number { value: value.to_string(), written: value.to_string() }
    }

    /// Returns a text in quotes.
    pub fn text(text: &str) -> Self {
        Self::Text { text: text.to_owned(), is_plain: false }
    }
}

impl From<Value> for Node {
    fn from(value: Value) -> Self {
        Self { value, at: None, tag: None, bytes: None }
    }
}

impl Node {
    /// Returns an empty value at a position.
    pub const fn empty(at: Option<(u64, u64)>) -> Self {
        Self { value: Value::Null, at, tag: None, bytes: None }
    }

    /// Returns the value of a key, if this is a map that has it.
    pub fn get(&self, key: &str) -> Option<&Self> {
        let Value::Map(entries) = &self.value else { return None };
        entries.iter().find(|(name, _)| name == key).map(|(_, node)| node)
    }

    /// Returns the text of a key, if there is one.
    pub fn text(&self, key: &str) -> Option<&str> {
        let Value::Text { text, .. } = &self.get(key)?.value else { return None };
        Some(text)
    }

    /// Removes a key of a map.
    pub fn remove(&mut self, key: &str) {
        if let Value::Map(entries) = &mut self.value {
            entries.retain(|(name, _)| name != key);
        }
    }

    /// Returns the position of the value at a path, or of its nearest existing parent.
    pub fn position(&self, path: &str) -> Option<(u64, u64)> {
        let path = path.trim_start_matches('.');
        let next = match &self.value {
            Value::List(items) => path.strip_prefix('[').and_then(|path| {
                let (index, rest) = path.split_once(']')?;
                items.get(index.parse::<usize>().ok()?).map(|node| (node, rest))
            }),
            Value::Map(entries) => entries.iter().find_map(|(key, node)| {
                let rest = path.strip_prefix(key.as_str())?;
                (!key.is_empty() && (rest.is_empty() || rest.starts_with(['.', '[']))).then_some((node, rest))
            }),
            Value::Null | Value::Bool { .. } | Value::Number { .. } | Value::Text { .. } => None,
        };
        next.and_then(|(node, rest)| node.position(rest)).or(self.at)
    }

    /// Copies the spelling of values from the text: the parser returns only their meaning.
    fn restore_spelling(&mut self, source: &str) {
        let Self { value, bytes, .. } = self;
        let source_text = bytes.clone().and_then(|bytes| source.get(bytes)).unwrap_or_default().trim();
        match value {
            Value::Number { written, .. } | Value::Bool { written, .. } => {
                // Tagged values and aliases are spelled differently from their value.
                if source_text.starts_with(|c: char| c.is_ascii_alphanumeric() || "+-.".contains(c)) {
                    source_text.clone_into(written);
                }
            }
            Value::Text { text, is_plain } => *is_plain = source_text == text,
            Value::List(items) => items.iter_mut().for_each(|item| item.restore_spelling(source)),
            Value::Map(entries) => entries.iter_mut().for_each(|(_, node)| node.restore_spelling(source)),
            Value::Null => {}
        }
    }
}

/// Reads all documents of a text.
///
/// # Errors
/// The first mistake, or the limit that the text exceeds.
pub fn read(text: &str, limits: Limits) -> Result<Vec<Node>, SyntaxError> {
    let options = serde_saphyr::options! {
        with_snippet: false,
        duplicate_keys: DuplicateKeyPolicy::Error,
        // YAML 1.2: `NO` and `on` are texts, not booleans.
        strict_booleans: true,
        budget: serde_saphyr::budget! {
            max_depth: limits.depth,
            max_nodes: limits.nodes,
            max_events: limits.nodes.saturating_mul(4),
            max_documents: limits.documents,
            max_total_scalar_bytes: limits.bytes,
        },
    };
    let read = serde_saphyr::from_multiple_with_options(text, options);
    let mut documents: Vec<Node> = read.map_err(|error| {
        if let Error::Budget { breach: BudgetBreach::Documents { .. }, location } = error.without_snippet() {
            let why = format!("a file can have at most {} documents: split it into several files", limits.documents);
            return SyntaxError { at: position(*location), why };
        }
        let why = error.render_with_formatter(&UserMessageFormatter);
        let why = why.lines().next().unwrap_or("invalid YAML").trim_end_matches('.');
        // The error has the position separately.
        let why = why.rfind(" at line ").map_or(why, |at| &why[..at]);
        let mut why = why.to_owned();
        // Such a space is invisible, and the parser often fails only on a later line.
        if let Some(index) = text.lines().position(has_misplaced_no_break_space) {
            why += &format!("; line {} has a no-break space: replace it with an ordinary space", index + 1);
        }
        SyntaxError { at: error.location().and_then(position), why }
    })?;
    documents.iter_mut().for_each(|document| document.restore_spelling(text));
    Ok(documents)
}

fn has_misplaced_no_break_space(line: &str) -> bool {
    line.trim_start_matches(' ').starts_with('\u{a0}') || line.contains(":\u{a0}")
}

fn position(location: Location) -> Option<(u64, u64)> {
    (location != Location::UNKNOWN).then(|| (location.line(), location.column()))
}

/// Returns the byte range of a value in the text.
fn bytes(location: Location) -> Option<Range<usize>> {
    let span = location.span();
    let start = usize::try_from(span.byte_offset()?).ok()?;
    Some(start..start.checked_add(usize::try_from(span.byte_len()?).ok()?)?)
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Spanned { value: Tagged(value, tag), referenced, defined } = Spanned::deserialize(deserializer)?;
        Ok(Self { value, at: position(referenced), tag: tag.map(String::into_boxed_str), bytes: bytes(defined) })
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AnyValue)
    }
}

struct AnyValue;

impl<'de> Visitor<'de> for AnyValue {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool { value, written: value.to_string() })
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::number(&value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::number(&value))
    }

    fn visit_i128<E>(self, value: i128) -> Result<Value, E> {
        Ok(Value::number(&value))
    }

    fn visit_u128<E>(self, value: u128) -> Result<Value, E> {
        Ok(Value::number(&value))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(Value::number(&value))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(Value::text(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let mut nodes = Vec::new();
        while let Some(node) = list.next_element()? {
            nodes.push(node);
        }
        Ok(Value::List(nodes))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let mut entries = Vec::new();
        while let Some(key) = map.next_key::<String>()? {
            // Web pages indent with this character. YAML would take it for a part of the key, and lose the nesting.
            if key.starts_with('\u{a0}') {
                return Err(serde::de::Error::custom("a key starts with a no-break space"));
            }
            entries.push((key, map.next_value()?));
        }
        Ok(Value::Map(entries))
    }
}
