//! Replaces secrets with markers such as `<hidden:TOKEN>`, in text that users pass on, and puts them back.

use std::collections::BTreeMap;

use daemon_schema::{JobRecord, ValueList};
use kernel::Digest;
use serde_json::Value;

use super::{
    secret_names::is_secret,
    secrets::{Found, in_argument, in_text, is_reference},
};

/// Starts a marker. The secret's name and `>` follow.
const MARKER: &str = "<hidden:";
/// What some stored records have in place of the login in a URL. It has no name, and no digest.
pub const UNNAMED_LOGIN: &str = "://***@";
/// The hexadecimal digits of a value's digest. They show a change 65,535 times out of 65,536, but can't confirm a guessed
/// password, since as many wrong guesses have the same digest.
const DIGEST_DIGITS: usize = 4;

/// Hides secrets, and gives equal ones the same name.
#[derive(Default)]
pub struct Redaction {
    /// The name of each secret.
    names: BTreeMap<String, String>,
    /// How often each name has been used.
    counts: BTreeMap<String, u32>,
    /// The references that stand where a secret is expected, such as `{t}` in `--token {t}`.
    references: Vec<String>,
}

/// Returns the digest by which a value that may be secret is compared.
pub fn value_digest(value: &str, salt: &str) -> String {
    let digest = Digest::of(format!("{salt}\0{value}").as_bytes()).to_string();
    format!("short:{digest:.DIGEST_DIGITS$}")
}

/// Returns the names of the markers in a text.
pub fn hidden_names(text: &str) -> impl Iterator<Item = &str> {
    let names = text.split(MARKER).skip(1).filter_map(|rest| Some(rest.split_once('>')?.0));
    names.filter(|name| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
}

/// Hides the secrets of a record, and adds their digests. Markers that it has already stay as they are.
pub fn redact(record: &mut JobRecord) {
    let mut redaction = Redaction::default();
    // `job rerun` takes variables and secrets with the same option, so their names must differ.
    let variables = record.status.origin.iter().flat_map(|origin| &origin.variables);
    redaction.counts.extend(variables.map(|name| (name.clone(), 1)));

    if let Some(workload) = record.spec.pointer_mut("/workloads/0") {
        let is_pod = workload.get("wasm").is_none();
        let mut earlier = Vec::new();
        for field in ["command", "args"] {
            for word in texts(workload.get_mut(field)) {
                let found = in_argument(&earlier, word);
                earlier.push(word.clone());
                *word = redaction.replace(word, found, is_pod);
            }
        }
        for script in texts(workload.get_mut("setup")) {
            *script = redaction.text(script);
        }
    }
    let name = record.metadata.get_mut("name").filter(|name| redaction.is_in_name(name));
    if let Some(name) = name {
        "job".clone_into(name);
        if let Some(name) = record.spec.pointer_mut("/workloads/0/name") {
            *name = "job".into();
        }
    }
    for ValueList { name, values, .. } in &mut record.status.values {
        for value in values {
            *value = redaction.list_value(name.as_deref().unwrap_or_default(), value);
        }
    }
    let sources = record.status.origin.iter_mut().flat_map(|origin| &mut origin.each);
    for source in sources.chain(texts(record.spec.pointer_mut("/workloads/0/tasks/each"))) {
        if let Some((name, values)) = source.split_once('=') {
            let values: Vec<_> = values.split(',').map(|value| redaction.list_value(name, value)).collect();
            *source = format!("{name}={}", values.join(","));
        }
    }

    let salt = record.status.id.to_string();
    let digests = redaction.names.into_iter().map(|(secret, name)| (name, value_digest(&secret, &salt)));
    record.status.hidden.extend(digests);
}

/// Replaces the markers of a record with these secrets, by their names.
pub fn restore(record: &mut JobRecord, secrets: &BTreeMap<String, String>) {
    let is_pod = record.spec.pointer("/workloads/0/wasm").is_none();
    for (field, is_escaped) in [("command", is_pod), ("args", is_pod), ("setup", false), ("tasks/each", false)] {
        for text in texts(record.spec.pointer_mut(&format!("/workloads/0/{field}"))) {
            *text = restored(text, secrets, is_escaped);
        }
    }
    let values = record.status.values.iter_mut().flat_map(|list| &mut list.values);
    for text in values.chain(record.status.origin.iter_mut().flat_map(|origin| &mut origin.each)) {
        *text = restored(text, secrets, false);
    }
}

impl Redaction {
    /// Returns a script, or a line of a log, without its secrets.
    pub fn text(&mut self, text: &str) -> String {
        self.replace(text, in_text(text), false)
    }

    /// Returns a program and its arguments without their secrets.
    pub fn command(&mut self, words: &[String]) -> Vec<String> {
        words.iter().enumerate().map(|(at, word)| self.replace(word, in_argument(&words[..at], word), false)).collect()
    }

    /// Returns a value of the list with this name, which may be empty, without its secrets.
    fn list_value(&mut self, name: &str, value: &str) -> String {
        let placeholder = format!("{{{name}}}");
        let is_used_as_secret =
            self.references.iter().any(|reference| reference.contains(&placeholder) || reference.contains("{}"));
        if is_used_as_secret || is_secret(name, value) {
            self.marker(name, value).unwrap_or_else(|| value.to_owned())
        } else {
            self.text(value)
        }
    }

    /// If the text `is_escaped`, as the command of a pod is, it has `$$` for each `$`.
    fn replace(&mut self, text: &str, found: Vec<Found>, is_escaped: bool) -> String {
        let mut result = String::new();
        let mut done = 0;
        for Found { name, range } in found {
            if range.start < done {
                continue;
            }
            let value = &text[range.clone()];
            if is_reference(value) {
                self.references.push(value.to_owned());
                continue;
            }
            let secret = if is_escaped { value.replace("$$", "$") } else { value.to_owned() };
            if let Some(marker) = self.marker(&name, &secret) {
                result.extend([&text[done..range.start], marker.as_str()]);
                done = range.end;
            }
        }
        result + &text[done..]
    }

    /// Returns the marker for a secret, unless there is nothing to hide. Its name is fit for a variable.
    fn marker(&mut self, name: &str, secret: &str) -> Option<String> {
        if secret.trim_matches('*').is_empty() || secret.starts_with(MARKER) {
            return None;
        }
        let name = self.names.entry(secret.to_owned()).or_insert_with(|| {
            let name = joined(name, "_").to_uppercase();
            let name = if name.len() < 2 { "SECRET".to_owned() } else { name };
            let count = self.counts.entry(name.clone()).or_default();
            *count += 1;
            // No other name has two underscores in a row.
            if *count == 1 { name } else { format!("{name}__{count}") }
        });
        Some(format!("{MARKER}{name}>"))
    }

    /// Returns whether a job is named after an assignment of a secret, as in `pgpassword-tulip-1`.
    fn is_in_name(&self, job: &str) -> bool {
        self.names.iter().any(|(secret, name)| {
            let start: String = secret.chars().take(3).collect();
            joined(job, "-").starts_with(&joined(&format!("{name}={start}"), "-").to_lowercase())
        })
    }
}

/// Joins the letters and digits of a text's words.
fn joined(text: &str, separator: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(separator)
}

/// Returns the text, or the list of texts, in a field.
fn texts(field: Option<&mut Value>) -> Vec<&mut String> {
    match field {
        Some(Value::String(text)) => vec![text],
        Some(Value::Array(items)) => items.iter_mut().flat_map(|item| texts(Some(item))).collect(),
        _ => Vec::new(),
    }
}

fn restored(text: &str, secrets: &BTreeMap<String, String>, is_escaped: bool) -> String {
    let mut parts = text.split(MARKER);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once('>').and_then(|(name, rest)| Some((secrets.get(name)?, rest))) {
            Some((secret, rest)) if is_escaped => result.extend([secret.replace('$', "$$").as_str(), rest]),
            Some((secret, rest)) => result.extend([secret.as_str(), rest]),
            None => result.extend([MARKER, part]),
        }
    }
    result
}

#[cfg(test)]
mod tests;
