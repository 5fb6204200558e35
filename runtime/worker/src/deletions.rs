//! Decides whether a task that has deleted or moved input files can resume from a checkpoint.
//!
//! A resumed task gets a fresh copy of its input. That suits a task that unpacks an archive and removes it, because the checkpoint
//! lacks the unpacked files. It doesn't suit a task that deletes each file that it has processed, which would process them twice.
//! Repeating the deletions would not help the second kind either, since the files that it made from them may be missing too.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::folder::Listing;

/// The input files that a task has deleted or moved, as its checkpoints record them.
#[derive(Default, Clone, Serialize, Deserialize)]
pub(crate) struct Deletions {
    /// Files that were gone at the task's first checkpoint.
    preparation: BTreeSet<OsString>,
    /// Files whose absence may be the task's record of its progress.
    progress: BTreeSet<OsString>,
    /// The contents of the first checkpoint. `None` after the task has resumed.
    #[serde(skip)]
    first: Option<Listing>,
}

impl Deletions {
    pub(crate) fn at_first_checkpoint(saved: &Listing, deleted: &[PathBuf]) -> Self {
        let preparation = deleted.iter().map(OsString::from).collect();
        Self { preparation, progress: BTreeSet::new(), first: Some(saved.clone()) }
    }

    pub(crate) fn update(&mut self, saved: &Listing, deleted: &[PathBuf], has_outputs: bool) {
        // Only a second checkpoint shows whether the task keeps deleting files as it produces outputs.
        let is_unclear = has_outputs && self.first.as_ref() == Some(saved);
        let deleted = deleted.iter().map(OsString::from);
        self.progress = deleted.filter(|name| is_unclear || !self.preparation.contains(name)).collect();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.preparation.is_empty() && self.progress.is_empty()
    }

    /// Returns the files in a working folder that the task would process twice if it resumed there.
    pub(crate) fn obstacles(&self, work: &Path) -> Vec<PathBuf> {
        present(&self.progress, work)
    }

    /// Returns the files in a working folder that the task had deleted before its first checkpoint.
    pub(crate) fn restored(&self, work: &Path) -> Vec<PathBuf> {
        present(&self.preparation, work)
    }
}

fn present(names: &BTreeSet<OsString>, work: &Path) -> Vec<PathBuf> {
    names.iter().map(PathBuf::from).filter(|name| work.join(name).symlink_metadata().is_ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folder::Stamp;

    #[test]
    fn only_deletions_that_may_record_progress_prevent_resuming() {
        let work = tempfile::tempdir().unwrap();
        let files = ["data.zip", "item"].map(PathBuf::from);
        files.iter().for_each(|name| std::fs::write(work.path().join(name), "").unwrap());
        let saved = |size| Listing::from([("state".into(), Stamp { size, ..Stamp::default() })]);
        let mut deletions = Deletions::at_first_checkpoint(&saved(1), &files[..1]);
        let mut obstacles = |size, deleted: usize, has_outputs| {
            deletions.update(&saved(size), &files[..deleted], has_outputs);
            deletions.obstacles(work.path())
        };
        assert!(obstacles(1, 1, false).is_empty());
        assert_eq!(obstacles(1, 1, true), files[..1]);
        assert!(obstacles(2, 1, true).is_empty());
        assert_eq!(obstacles(3, 2, true), files[1..]);
        // In a shared folder, the file stays deleted.
        std::fs::remove_file(work.path().join("item")).unwrap();
        assert!(obstacles(3, 2, true).is_empty());
    }
}
