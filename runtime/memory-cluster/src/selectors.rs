//! Selectors of labels and of fields.

use std::collections::BTreeMap;

use serde_json::Value;

/// The selectors of a request, and its other parameters.
pub(crate) type Query = BTreeMap<String, String>;

/// Returns whether the selectors of a request select an object.
pub(crate) fn is_selected(object: &Value, query: &Query) -> bool {
    let rules = |name: &str| rules(query.get(name).map(String::as_str).unwrap_or_default());
    let label = |key: &str| object["metadata"]["labels"][key].as_str();
    let field = |key: &str| {
        Some(object.pointer(&format!("/{}", key.replace('.', "/"))).and_then(Value::as_str).unwrap_or_default())
    };
    rules("labelSelector").all(|rule| holds(rule, label)) && rules("fieldSelector").all(|rule| holds(rule, field))
}

/// Splits a selector at the commas outside of its sets.
fn rules(selector: &str) -> impl Iterator<Item = &str> {
    let mut is_in_set = false;
    let is_end = move |letter: char| {
        is_in_set = letter == '(' || (is_in_set && letter != ')');
        letter == ',' && !is_in_set
    };
    selector.split(is_end).filter(|rule| !rule.is_empty())
}

fn holds<'a>(rule: &str, value_of: impl Fn(&str) -> Option<&'a str>) -> bool {
    if let Some((key, set)) = rule.split_once(" in (") {
        set.trim_end_matches(')').split(',').any(|value| value_of(key) == Some(value))
    } else if let Some((key, value)) = rule.split_once("!=") {
        value_of(key) != Some(value)
    } else if let Some((key, value)) = rule.split_once('=') {
        value_of(key) == Some(value)
    } else {
        value_of(rule).is_some()
    }
}
