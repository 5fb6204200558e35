//! Counts the files that travel, and refuses too many.

use std::{
    collections::BTreeMap,
    ffi::{OsStr, OsString},
    path::Path,
};

use anyhow::bail;

use super::rules::Purpose;

#[derive(Default)]
pub(super) struct Tally {
    total: usize,
    /// The number of files in each of the topmost folders.
    folders: BTreeMap<OsString, usize>,
}

impl Tally {
    /// Counts a file with this path below the working folder or the mount.
    pub(super) fn add(&mut self, name: &Path, purpose: Purpose) -> anyhow::Result<()> {
        let mut names = name.iter();
        let folder = names.next().filter(|_| names.next().is_some()).unwrap_or(OsStr::new("."));
        *self.folders.entry(folder.to_owned()).or_default() += 1;
        self.total += 1;

        let most = purpose.max_files();
        if self.total <= most {
            return Ok(());
        }
        let (what, remedy) = match purpose {
            Purpose::Input => ("the input", "send them with --mount"),
            Purpose::Mount | Purpose::Container | Purpose::Packages => ("the folder", "send its subfolders separately"),
        };
        let largest = self.folders.iter().max_by_key(|(_, files)| **files).map_or(folder, |(folder, _)| folder);
        bail!(
            "{what} has more than {most} files, most of them in {}: leave some out with .tomboloignore, or {remedy}",
            largest.display()
        )
    }
}
