//! The paths at which a job's results replace older files, as `tombolo job fetch` would in the user's folder.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use worker::sqlite;

/// What a job has written or deleted.
#[derive(Clone, Default)]
pub(crate) struct Replaced {
    /// Nothing that was at or below these paths stays.
    pub(super) trees: BTreeSet<PathBuf>,
    /// The other contents of these folders stay.
    pub(super) folders: BTreeSet<PathBuf>,
    /// The folders with a numbered folder for each task. An older job may have left more numbers there.
    pub(super) numbered: BTreeSet<PathBuf>,
}

impl Replaced {
    pub(super) fn insert(&mut self, path: PathBuf, is_folder: bool) {
        if is_folder {
            self.folders.insert(path);
        } else {
            self.trees.insert(path);
        }
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.trees.extend(other.trees);
        self.folders.extend(other.folders);
        self.numbered.extend(other.numbered);
    }

    /// Returns whether an older file, folder or link at this path is out of date.
    pub(crate) fn contains(&self, path: &Path) -> bool {
        // SQLite would apply an old journal to the new database.
        let is_journal = sqlite::split(path).is_some_and(|(database, _)| self.trees.contains(database));
        is_journal
            || self.folders.contains(path)
            || path.ancestors().any(|above| self.trees.contains(above) || self.is_task_folder(above))
    }

    /// Returns whether any file at, above or below a path has been written or deleted.
    pub(crate) fn touches(&self, path: &Path) -> bool {
        let below = self.trees.range(path.to_owned()..).next();
        below.is_some_and(|below| below.starts_with(path)) || path.ancestors().any(|above| self.trees.contains(above))
    }

    fn is_task_folder(&self, path: &Path) -> bool {
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_number = name.parse::<u32>().is_ok_and(|task| task.to_string() == name);
        is_number && path.parent().is_some_and(|folder| self.numbered.contains(folder))
    }
}
