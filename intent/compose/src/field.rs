//! Reads typed values from the tree, and reports mistakes with their service, key, file and line.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use manifests::{Note, shared::nearest};

use crate::{
    context::Context,
    tree::{Item, Rule, Value},
    variables::{Filled, Use},
};

/// The most unknown keys of a mapping that get an error: the search for a suggestion takes a while.
const MAX_UNKNOWN: usize = 16;

/// A value with its place. A reader that returns `None` has reported the reason.
#[derive(Clone)]
pub(crate) struct Field<'a> {
    pub(crate) cx: &'a Context<'a>,
    pub(crate) item: &'a Item,
    /// The start of its messages, such as the name of its service.
    owner: &'a str,
    path: String,
}

impl<'a> Field<'a> {
    pub(crate) const fn new(cx: &'a Context<'a>, owner: &'a str, item: &'a Item) -> Self {
        Self { cx, item, owner, path: String::new() }
    }

    pub(crate) fn below(&self, key: &str, item: &'a Item) -> Self {
        let path = if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) };
        Self { item, path, ..*self }
    }

    fn remark(&self, text: String) -> Note {
        Note { object: self.owner.to_owned(), path: self.path.clone(), text }
    }

    pub(crate) fn refuse(&self, text: impl Into<String>) {
        if self.cx.is_from_options {
            return self.cx.report.refuse(self.remark(text.into()), None);
        }
        let file = &self.item.origin.name;
        let place = self.item.line.map_or_else(|| file.clone(), |line| format!("{file}, line {line}"));
        self.cx.report.refuse(self.remark(text.into()), Some(place));
    }

    pub(crate) fn note(&self, text: impl Into<String>) {
        self.cx.report.note(self.remark(text.into()));
    }

    /// Refuses something that the other services can do without, and says how to leave its service out.
    pub(crate) fn refuse_service(&self, service: &str, text: &str) {
        // The container of a command's options has no neighbours.
        if self.cx.is_from_options {
            self.refuse(text);
        } else {
            self.refuse(format!("{text}, or add '--without {service}'"));
        }
    }

    /// Returns the value of a result, or reports its error.
    pub(crate) fn ok<T>(&self, result: Result<T, impl Into<String>>) -> Option<T> {
        result.map_err(|why| self.refuse(why)).ok()
    }

    fn expected(&self, wanted: &str) {
        let found = match &self.item.value {
            Value::Invalid(why) => return self.refuse(why),
            Value::Null => "nothing".to_owned(),
            Value::Text(filled) => format!("'{}'", filled.text.chars().take(64).collect::<String>()),
            Value::List(_) => "a list".to_owned(),
            Value::Map(_) => "a mapping".to_owned(),
        };
        self.refuse(format!("expected {wanted}, but found {found}"));
    }

    /// Returns the value of a key, unless it is missing or null.
    pub(crate) fn get(&self, key: &str) -> Option<Self> {
        Some(self.below(key, self.item.get(key)?))
    }

    /// Returns the value at a path of keys.
    pub(crate) fn at(&self, keys: &[&str]) -> Option<Self> {
        keys.iter().try_fold(self.clone(), |field, key| field.get(key))
    }

    pub(crate) fn required(&self, key: &str) -> Option<Self> {
        self.ok(self.get(key).ok_or_else(|| format!("'{key}' is missing: add it")))
    }

    pub(crate) const fn is_map(&self) -> bool {
        matches!(self.item.value, Value::Map(_))
    }

    pub(crate) const fn is_list(&self) -> bool {
        matches!(self.item.value, Value::List(_))
    }

    /// Counts a visit of this value against the project's limit: each reference to a list reads it again.
    fn count(&self) -> bool {
        self.cx.grow(size_of::<Self>() + self.path.len()).map_err(|why| self.cx.refuse("application", why)).is_ok()
    }

    pub(crate) fn entries(&self) -> Vec<(&'a str, Self)> {
        match &self.item.value {
            Value::Map(entries) => {
                let kept = entries.iter().filter(|(_, item)| item.rule != Rule::Reset);
                let fields = kept.map(|(key, item)| (key.as_str(), self.below(key, item)));
                return fields.take_while(|(_, field)| field.count()).collect();
            }
            Value::Null => {}
            Value::Text(_) | Value::Invalid(_) | Value::List(_) => self.expected("a mapping"),
        }
        Vec::new()
    }

    pub(crate) fn items(&self) -> Vec<Self> {
        match &self.item.value {
            Value::List(items) => {
                let kept = items.iter().enumerate().filter(|(_, item)| item.rule != Rule::Reset);
                let fields = kept.map(|(at, item)| Self { item, path: format!("{}[{at}]", self.path), ..*self });
                return fields.take_while(Self::count).collect();
            }
            Value::Null => {}
            Value::Text(_) | Value::Invalid(_) | Value::Map(_) => self.expected("a list"),
        }
        Vec::new()
    }

    /// Returns the entries of the mapping under a key.
    pub(crate) fn map(&self, key: &str) -> Vec<(&'a str, Self)> {
        self.get(key).map(|field| field.entries()).unwrap_or_default()
    }

    /// Returns the items of the list under a key.
    pub(crate) fn list(&self, key: &str) -> Vec<Self> {
        self.get(key).map(|field| field.items()).unwrap_or_default()
    }

    pub(crate) fn texts(&self, key: &str) -> Vec<String> {
        self.list(key).iter().filter_map(Self::text).map(str::to_owned).collect()
    }

    pub(crate) fn filled(&self) -> Option<&'a Filled> {
        let Value::Text(filled) = &self.item.value else {
            self.expected("a text");
            return None;
        };
        Some(filled)
    }

    pub(crate) fn text(&self) -> Option<&'a str> {
        self.filled().map(|filled| filled.text.as_str())
    }

    /// Returns the text under a key, unless it is missing or empty, as after `${NAME:-}`.
    pub(crate) fn word(&self, key: &str) -> Option<&'a str> {
        self.get(key)?.text().filter(|text| !text.is_empty())
    }

    /// Reads a scalar; `wanted` describes the valid ones.
    pub(crate) fn parse<T>(&self, wanted: &str, parse: impl FnOnce(&'a str) -> Option<T>) -> Option<T> {
        let parsed = self.item.text().and_then(|text| parse(text.trim()));
        if parsed.is_none() {
            self.expected(wanted);
        }
        parsed
    }

    pub(crate) fn number(&self) -> Option<u32> {
        self.parse("a whole number", |text| text.parse().ok())
    }

    pub(crate) fn flag(&self, key: &str) -> Option<bool> {
        self.get(key)?.parse("true or false", |text| match &*text.to_lowercase() {
            "true" | "yes" | "y" | "on" => Some(true),
            "false" | "no" | "n" | "off" => Some(false),
            _ => None,
        })
    }

    pub(crate) fn is_set(&self, key: &str) -> bool {
        self.flag(key) == Some(true)
    }

    /// Refuses the keys of a mapping that are not among the words of `known`.
    pub(crate) fn check_keys(&self, known: &str) {
        let known: Vec<_> = known.split_whitespace().collect();
        let unknown = self.entries().into_iter().filter(|(key, _)| !key.starts_with("x-") && !known.contains(key));
        for (key, field) in unknown.take(MAX_UNKNOWN) {
            match nearest(key, &known) {
                Some(nearest) => field.refuse(format!("there is no such key: did you mean '{nearest}'?")),
                None => field.refuse("there is no such key: remove it"),
            }
        }
    }

    /// Returns the absolute form of a path that this value contains.
    pub(crate) fn path(&self, written: &str) -> Option<PathBuf> {
        let Some(folder) = &self.item.origin.folder else {
            self.refuse(format!(
                "{written} is a local path, but the compose file was submitted without its folder: run \
                 'tombolo submit FOLDER'"
            ));
            return None;
        };
        let written = written.replace('\\', "/");
        let Ok(in_home) = Path::new(&written).strip_prefix("~") else { return Some(folder.join(written)) };
        let home = self.ok(self.cx.machine.variable("HOME").ok_or("'~' needs the variable HOME: set it"))?;
        Some(folder.join(home).join(in_home))
    }

    /// Reports the failed interpolations below this value, and records the variables of the others.
    pub(crate) fn check_variables(&self) {
        match &self.item.value {
            Value::Null => {}
            Value::Text(filled) => self.record(&filled.uses),
            Value::Invalid(why) => self.refuse(why),
            Value::List(_) => self.items().iter().for_each(Self::check_variables),
            Value::Map(_) => self.entries().iter().for_each(|(_, field)| field.check_variables()),
        }
    }

    /// Records the sources of a value that goes to providers.
    pub(crate) fn record(&self, uses: &BTreeSet<Use>) {
        let mut sent = self.cx.sent.borrow_mut();
        for used in uses {
            match used {
                Use::Shell(name) => drop(sent.variables.insert(name.clone())),
                Use::File(path, size) => drop(sent.files.insert(self.cx.shown(path), *size)),
                Use::Missing(name) => self.cx.note(name, "the variable is not set, so it defaults to an empty string"),
            }
        }
    }
}
