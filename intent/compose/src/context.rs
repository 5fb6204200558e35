//! The state of one conversion: its machine, its messages, and the rule for files that leave the machine.

use std::{
    cell::{Cell, RefCell},
    path::{Path, PathBuf},
};

use manifests::{Note, shared::Report};
use rear_proto::pod::{MAX_BUNDLE, MAX_FILES};

use crate::{
    Sent,
    machine::{Found, Kind, Machine, Permitted},
};

/// The most bytes that variables, further files and references may add to a project. Each of them can multiply a text.
const MAX_GROWTH: usize = 128 << 20;

/// The most that a mount may have to travel inside its pod. Providers don't keep such files, which may hold secrets.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Small {
    pub(crate) files: usize,
    pub(crate) bytes: u64,
}

impl Small {
    /// Whatever a pod can take along, beside the [list of their owners](Machine::access_list).
    pub(crate) const USUAL: Self = Self { files: MAX_FILES - 1, bytes: MAX_BUNDLE as u64 };
    /// For applications whose mounts are too large for a pod together.
    pub(crate) const CROWDED: Self = Self { files: 32, bytes: 256 << 10 };
}

pub(crate) struct Context<'a> {
    pub(crate) machine: &'a dyn Machine,
    pub(crate) report: Report,
    pub(crate) sent: RefCell<Sent>,
    /// The project's folder, without links; `None` for a text that comes from no file.
    pub(crate) folder: Option<PathBuf>,
    pub(crate) is_from_options: bool,
    pub(crate) small: Small,
    /// Set if the mounts of a service are too large for its pod together.
    pub(crate) is_crowded: Cell<bool>,
    /// Files and folders elsewhere that may travel, without links.
    allowed: Vec<PathBuf>,
    home: Option<PathBuf>,
    growth: Cell<usize>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(machine: &'a dyn Machine, folder: Option<&Path>, allowed: &[PathBuf]) -> Self {
        let real = |path: &Path| machine.find(path).ok().flatten().map_or_else(|| path.to_owned(), |found| found.path);
        let folder = folder.map(real);
        let allowed = allowed.iter().map(|path| real(path)).collect();
        let home = machine.variable("HOME").map(|home| real(Path::new(&home)));
        Self {
            machine,
            home,
            report: Report::default(),
            sent: RefCell::default(),
            folder,
            is_from_options: false,
            small: Small::USUAL,
            is_crowded: Cell::new(false),
            allowed,
            growth: Cell::new(0),
        }
    }

    /// Reports an error that belongs to no value.
    pub(crate) fn refuse(&self, object: &str, text: impl Into<String>) {
        self.report.refuse(Note { object: object.to_owned(), path: String::new(), text: text.into() }, None);
    }

    pub(crate) fn note(&self, object: &str, text: impl Into<String>) {
        self.report.note(Note { object: object.to_owned(), path: String::new(), text: text.into() });
    }

    /// Counts added bytes against their limit.
    pub(crate) fn grow(&self, bytes: usize) -> Result<(), String> {
        self.growth.set(self.growth.get().saturating_add(bytes));
        if self.growth.get() <= MAX_GROWTH {
            return Ok(());
        }
        Err(format!(
            "the project grows by more than {} MiB when its variables, files and references are expanded: use fewer \
             of them",
            MAX_GROWTH >> 20
        ))
    }

    /// Returns whether a path without links lies in the project's folder.
    pub(crate) fn is_inside(&self, path: &Path) -> bool {
        self.folder.as_ref().is_some_and(|folder| path.starts_with(folder))
    }

    pub(crate) fn permitted(&self) -> Permitted {
        Permitted { project: self.folder.clone(), allowed: self.allowed.clone() }
    }

    /// Checks that the content at a path without links may go to providers.
    pub(crate) fn check_travel(&self, path: &Path) -> Result<(), String> {
        if (self.is_inside(path) && !self.is_hidden_in_home(path))
            || self.allowed.iter().any(|allowed| path.starts_with(allowed))
        {
            return Ok(());
        }
        let path = path.display();
        Err(format!("{path} is outside the project: to send it to providers, add '--allow {path}'"))
    }

    /// Checks that an allowed folder has no hidden files of the home folder below it, for readers that can't skip them.
    pub(crate) fn check_whole_folder(&self, folder: &Path) -> Result<(), String> {
        let home = self.home.as_ref().filter(|home| home.starts_with(folder));
        if home.is_none_or(|home| self.allowed.iter().any(|allowed| home.starts_with(allowed))) {
            return Ok(());
        }
        let folder = folder.display();
        Err(format!(
            "{folder} includes the hidden files in your home folder: use a subfolder, or add '--allow {folder}'"
        ))
    }

    /// Returns whether a path such as `~/.ssh` is in the project's folder only because that is the home folder, or above it.
    fn is_hidden_in_home(&self, path: &Path) -> bool {
        let first = self
            .home
            .as_ref()
            .filter(|home| self.is_inside(home))
            .and_then(|home| path.strip_prefix(home).ok()?.iter().next());
        first.is_some_and(|name| {
            name.as_encoded_bytes().starts_with(b".") && !name.as_encoded_bytes().starts_with(b".env")
        })
    }

    /// Returns a path as messages show it: relative, if it lies in the project's folder.
    pub(crate) fn shown(&self, path: &Path) -> String {
        let inner = self.folder.as_ref().and_then(|folder| path.strip_prefix(folder).ok());
        let shown = inner.unwrap_or(path).display().to_string();
        if shown.is_empty() { ".".to_owned() } else { shown }
    }

    pub(crate) fn unreadable(&self, path: &Path, why: &str) -> String {
        format!("cannot read {}: {why}", self.shown(path))
    }

    pub(crate) fn find(&self, path: &Path) -> Result<Option<Found>, String> {
        self.machine.find(path).map_err(|why| self.unreadable(path, &why))
    }

    /// Reads a text file whose values go to providers; `None` if there is none.
    pub(crate) fn travelling_text(&self, path: &Path) -> Result<Option<(PathBuf, String)>, String> {
        // Python's virtual environments are often folders named `.env`.
        let Some(Found { path, kind: Kind::File { .. } }) = self.find(path)? else { return Ok(None) };
        self.check_travel(&path)?;
        let text = self.machine.text(&path).map_err(|why| self.unreadable(&path, &why))?;
        self.grow(text.len())?;
        Ok(Some((path, text)))
    }
}
