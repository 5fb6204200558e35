//! The variables in whose values each task replaces placeholders.

use rear_proto::tasks::TEMPLATES_VARIABLE;

/// A variable that may have placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Template {
    pub name: String,
    /// Its value, with `{=}` in place of the empty objects of JSON.
    pub text: String,
}

impl Template {
    pub fn new(name: &str, value: &str) -> Self {
        let is_json = value.trim_start().starts_with('[') || value.contains("\":") || value.contains("':");
        let text = if is_json { escape_empty_objects(value) } else { value.to_owned() };
        Self { name: name.to_owned(), text }
    }

    /// Returns those of this process's variables that the job has named.
    pub(crate) fn inherited() -> Vec<Self> {
        let names = std::env::var(TEMPLATES_VARIABLE).unwrap_or_default();
        names.split('=').filter_map(|name| Some(Self::new(name, &std::env::var(name).ok()?))).collect()
    }
}

/// Escapes each `{}` outside the strings of a JSON text. The text need not be valid, since it may have placeholders.
fn escape_empty_objects(json: &str) -> String {
    let mut escaped = String::new();
    let mut is_in_string = false;
    let mut follows_backslash = false;
    for character in json.chars() {
        if character == '}' && !is_in_string && escaped.ends_with('{') && !escaped.ends_with("${") {
            escaped.push('=');
        }
        if character == '"' && !follows_backslash {
            is_in_string = !is_in_string;
        }
        follows_backslash = character == '\\' && !follows_backslash;
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::command::Task;

    #[test]
    fn placeholders_are_replaced_once_and_json_stays() {
        let task = Task { number: 7, values: vec![(Some("lr"), "{#} $(x)")] };
        for (value, expected) in [
            ("{lr}", "{#} $(x)"),
            ("run-{#}/{}", "run-7/{#} $(x)"),
            ("${lr} {=lr} {=} {other}", "${lr} {lr} {} {other}"),
            (r#"{"a": {}, "b": [{}], "seed":{#}}"#, r#"{"a": {}, "b": [{}], "seed":7}"#),
            (r#"{"a\"": "{}"}"#, r#"{"a\"": "{#} $(x)"}"#),
            ("[{}, {}]", "[{}, {}]"),
        ] {
            let invocation = task.invocation(&["x".to_owned()], &[Template::new("V", value)]).unwrap();
            assert_eq!(invocation.variables, [("V".to_owned(), expected.to_owned())]);
        }
    }

    #[test]
    fn values_are_only_appended_if_no_variable_has_them() {
        let task = Task { number: 7, values: vec![(Some("lr"), "0.1")] };
        let words = |value| task.invocation(&["x".to_owned()], &[Template::new("V", value)]).unwrap().words;
        assert_eq!(words("{lr}"), ["x"]);
        assert_eq!(words("{#}"), ["x", "0.1"]);
    }
}
