//! Collects the notes and the errors of a conversion, each with its object, path and position.

use std::{cell::RefCell, fmt, rc::Rc};

use intent::yaml::Node;

/// The most names of objects that a merged note lists.
const MAX_NAMES: usize = 4;

/// The most errors, and the most notes. Nobody reads more, and each is compared with the others.
const MAX_ENTRIES: usize = 1000;

/// A remark about one field or object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    /// Kind and name of the object (`Ingress shop`), or the name of the source.
    pub object: String,
    /// Path in the object (`spec.template.spec.tolerations`); empty for the whole object.
    pub path: String,
    /// The remark: one sentence.
    pub text: String,
}

/// Everything in the manifests that cannot run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidManifests(pub Vec<Note>);

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { object, path, text } = self;
        if path.is_empty() { write!(f, "{object}: {text}") } else { write!(f, "{object}: {path}: {text}") }
    }
}

impl fmt::Display for InvalidManifests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, note) in self.0.iter().enumerate() {
            write!(f, "{}{note}", if at == 0 { "" } else { "\n" })?;
        }
        Ok(())
    }
}

impl std::error::Error for InvalidManifests {}

/// The notes and errors so far.
#[derive(Debug, Default)]
pub struct Report {
    notes: RefCell<Vec<Entry>>,
    errors: RefCell<Vec<Entry>>,
    /// The notes on suspended workloads, which are errors if there is no other workload.
    suspended: RefCell<Vec<Entry>>,
}

#[derive(Debug, PartialEq, Eq)]
struct Entry {
    kind: String,
    name: String,
    path: String,
    text: String,
    /// Source and line.
    place: Option<String>,
    /// Whether other objects can have the same problem, which then is one.
    is_shared: bool,
}

impl From<Note> for Entry {
    fn from(Note { object, path, text }: Note) -> Self {
        Self { kind: String::new(), name: object, path, text, place: None, is_shared: false }
    }
}

/// An object in its source.
#[derive(Debug)]
struct Origin {
    kind: String,
    name: String,
    source: String,
    node: Node,
}

/// A field of an object, to which notes and errors refer.
#[derive(Debug, Clone)]
pub(crate) struct At {
    origin: Rc<Origin>,
    path: String,
    report: Rc<Report>,
}

impl At {
    /// Returns the place of a whole object.
    pub(crate) fn object(report: &Rc<Report>, source: &str, kind: &str, name: &str, node: Node) -> Self {
        let origin = Origin { kind: kind.to_owned(), name: name.to_owned(), source: source.to_owned(), node };
        Self { origin: Rc::new(origin), path: String::new(), report: Rc::clone(report) }
    }

    /// Returns the object's content.
    pub(crate) fn node(&self) -> &Node {
        &self.origin.node
    }

    /// Returns the object's kind, as in the manifest.
    pub(crate) fn kind(&self) -> &str {
        &self.origin.kind
    }

    /// Returns the name of the object's source.
    pub(crate) fn source(&self) -> &str {
        &self.origin.source
    }

    /// Returns a field of this field.
    pub(crate) fn field(&self, name: &str) -> Self {
        let path = if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) };
        Self { path, ..self.clone() }
    }

    /// Returns an item of this list.
    pub(crate) fn item(&self, index: usize) -> Self {
        Self { path: format!("{}[{index}]", self.path), ..self.clone() }
    }

    /// Reports an error: the reason, and the remedy if there is one.
    pub(crate) fn refuse(&self, text: impl Into<String>) {
        self.add_error(text.into(), false);
    }

    /// Reports that a part of the application is missing. If several objects need it, this is one error.
    pub(crate) fn miss(&self, text: impl Into<String>) {
        self.add_error(text.into(), true);
    }

    fn add_error(&self, text: String, is_shared: bool) {
        if self.report.errors.borrow().len() >= MAX_ENTRIES {
            return;
        }
        let source = &self.origin.source;
        let place = match (source.as_str(), self.origin.node.position(&self.path).map(|(line, _)| line)) {
            ("", None) => None,
            ("", Some(line)) => Some(format!("line {line}")),
            (source, None) => Some(source.to_owned()),
            (source, Some(line)) => Some(format!("{source}, line {line}")),
        };
        let entry = Entry { place, is_shared, ..self.entry(text) };
        add(&mut self.report.errors.borrow_mut(), entry);
    }

    /// Adds a note.
    pub(crate) fn note(&self, text: impl Into<String>) {
        let entry = self.entry(text.into());
        add(&mut self.report.notes.borrow_mut(), entry);
    }

    /// Adds the note that a workload is suspended.
    pub(crate) fn suspend(&self, text: &str) {
        self.note(text);
        add(&mut self.report.suspended.borrow_mut(), self.entry(text.to_owned()));
    }

    /// Reports an error in a field if `wrong`.
    pub(crate) fn refuse_if(&self, wrong: bool, field: &str, text: &str) {
        if wrong {
            self.field(field).refuse(text);
        }
    }

    /// Adds a note on a field if `applies`.
    pub(crate) fn note_if(&self, applies: bool, field: &str, text: &str) {
        if applies {
            self.field(field).note(text);
        }
    }

    fn entry(&self, text: String) -> Entry {
        let Origin { kind, name, .. } = &*self.origin;
        Entry { kind: kind.clone(), name: name.clone(), path: self.path.clone(), text, place: None, is_shared: false }
    }
}

impl Report {
    /// Adds an error, with the source and the line of its cause.
    pub fn refuse(&self, error: Note, place: Option<String>) {
        add(&mut self.errors.borrow_mut(), Entry { place, ..error.into() });
    }

    /// Adds a note.
    pub fn note(&self, note: Note) {
        add(&mut self.notes.borrow_mut(), note.into());
    }

    /// Reports each suspended workload as an error.
    pub(crate) fn refuse_suspended(&self) {
        self.errors.borrow_mut().extend(self.suspended.take());
    }

    /// Returns whether there are errors.
    pub fn has_errors(&self) -> bool {
        !self.errors.borrow().is_empty()
    }

    /// Returns all errors.
    pub fn errors(&self) -> InvalidManifests {
        let errors = self.errors.borrow();
        let merged = merge(&errors, |one, other| one.is_shared && one.text == other.text);
        let located = merged.into_iter().map(|(entry, mut note)| {
            if let Some(place) = &entry.place {
                note.text = format!("{} ({place})", note.text);
            }
            note
        });
        InvalidManifests(located.collect())
    }

    /// Returns all notes. Equal ones on several objects become one that lists their names.
    pub fn notes(&self) -> Vec<Note> {
        let notes = self.notes.borrow();
        merge(&notes, |one, other| (&one.kind, &one.path, &one.text) == (&other.kind, &other.path, &other.text))
            .into_iter()
            .map(|(_, note)| note)
            .collect()
    }
}

/// Adds an entry unless it is there: the replicas of a StatefulSet are converted one by one.
fn add(entries: &mut Vec<Entry>, entry: Entry) {
    if entries.len() < MAX_ENTRIES && !entries.contains(&entry) {
        entries.push(entry);
    }
}

/// Merges entries that are the same, and returns each with its first entry.
fn merge(entries: &[Entry], is_same: impl Fn(&Entry, &Entry) -> bool) -> Vec<(&Entry, Note)> {
    let mut merged: Vec<(&Entry, Vec<String>)> = Vec::new();
    for entry in entries {
        match merged.iter_mut().find(|(first, _)| is_same(first, entry)) {
            Some((first, names)) => {
                let is_same_kind = first.kind == entry.kind;
                let name = if is_same_kind { entry.name.clone() } else { format!("{} {}", entry.kind, entry.name) };
                if !names.contains(&name) {
                    names.push(name);
                }
            }
            None => merged.push((entry, vec![entry.name.clone()])),
        }
    }
    let notes = merged.into_iter().map(|(entry, names)| {
        let listed = names.iter().take(MAX_NAMES).cloned().collect::<Vec<_>>().join(", ");
        let more = names.len().saturating_sub(MAX_NAMES);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let object = format!("{} {listed}{more}", entry.kind).trim().to_owned();
        (entry, Note { object, path: entry.path.clone(), text: entry.text.clone() })
    });
    notes.collect()
}
