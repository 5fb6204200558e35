//! Volatile fields: their values change with the time or with every message, such as ages. A watched table ignores them.

use std::collections::BTreeSet;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::Value;

/// The keyword in the schema of a volatile field.
const KEYWORD: &str = "x-volatile";

/// Marks a field as volatile, with `#[schemars(transform = crate::volatile::mark)]`.
pub(crate) fn mark(field: &mut Schema) {
    field.insert(KEYWORD.to_owned(), true.into());
}

/// Removes the mark, which is no part of the API.
pub fn unmark(field: &mut Schema) {
    field.remove(KEYWORD);
}

/// Returns the names of the volatile fields of a type, and of all types in it.
pub fn fields<T: JsonSchema>() -> BTreeSet<String> {
    marked(SchemaGenerator::default().into_root_schema_for::<T>().as_value())
}

fn marked(schema: &Value) -> BTreeSet<String> {
    let named = schema.as_object().into_iter().flatten();
    let own = named.clone().filter(|(_, part)| part[KEYWORD] == true).map(|(name, _)| name.clone());
    let parts = named.map(|(_, part)| part).chain(schema.as_array().into_iter().flatten());
    own.chain(parts.flat_map(marked)).collect()
}
