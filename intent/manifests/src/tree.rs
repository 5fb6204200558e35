//! Reads manifests as trees, from YAML or JSON.

use intent::yaml::{self, Limits, Node, SyntaxError, Value};

/// Schemas of custom resources nest values about 40 deep. Few texts within the size limit have as many values without aliases.
const LIMITS: Limits = Limits { depth: 128, nodes: 1 << 20, documents: 4096, bytes: 4 * crate::MAX_TEXT };

/// Reads all documents of a text, without the empty ones.
pub(crate) fn read(text: &str) -> Result<Vec<Node>, SyntaxError> {
    // JSON may be indented with tabs, which YAML doesn't allow.
    if text.trim_start().starts_with('{') {
        let documents = serde_json::Deserializer::from_str(text).into_iter::<serde_json::Value>();
        if let Ok(documents) = documents.collect::<Result<Vec<_>, _>>() {
            return Ok(documents.into_iter().map(from_json).collect());
        }
    }
    let mut documents = yaml::read(text, LIMITS)?;
    documents.retain(|document| !matches!(document.value, Value::Null));
    Ok(documents)
}

/// Returns a JSON value as a tree without positions.
pub(crate) fn from_json(value: serde_json::Value) -> Node {
    let value = match value {
        serde_json::Value::Null => Value::Null,
        serde_json::Value::Bool(value) => Value::Bool { value, written: value.to_string() },
        serde_json::Value::Number(number) => Value::number(&number),
        serde_json::Value::String(text) => Value::Text { text, is_plain: false },
        serde_json::Value::Array(items) => Value::List(items.into_iter().map(from_json).collect()),
        serde_json::Value::Object(entries) => {
            Value::Map(entries.into_iter().map(|(key, value)| (key, from_json(value))).collect())
        }
    };
    value.into()
}

/// Removes white space from the texts of a map, since base64 is often wrapped.
pub(crate) fn unwrap_lines(node: &mut Node, key: &str) {
    let Value::Map(entries) = &mut node.value else { return };
    for (_, node) in entries.iter_mut().filter(|(name, _)| name == key) {
        let Value::Map(texts) = &mut node.value else { continue };
        for (_, node) in texts {
            if let Value::Text { text, .. } = &mut node.value {
                text.retain(|c| !c.is_ascii_whitespace());
            }
        }
    }
}
