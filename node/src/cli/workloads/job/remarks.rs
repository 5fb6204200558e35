//! Tells the user how their folders differ from what the tasks wrote.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use ignore::WalkBuilder;
use kernel::Time;

use super::{attributes::has_changed_since, claim, destinations::Destinations};
use crate::cli::cells::Cell as _;

/// The most files that a note names, so that it fits on a screen.
const NAMED: usize = 20;
/// The most files that are remembered as left out, or examined for their age. This bounds memory and time for huge folders.
const MAX_PATHS: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Remarks {
    /// The folders to which earlier results were moved, until the user is told.
    pub(super) aside: Vec<PathBuf>,
    /// The files that went beside others with their name.
    pub(super) beside: Vec<PathBuf>,
    /// The positions of the outputs that a successful task has written.
    pub(super) written: BTreeSet<usize>,
    pub(super) has_success: bool,
    /// Whether the file system has refused permissions or times.
    pub(super) lacks_attributes: bool,
    pub(super) left_out: BTreeSet<PathBuf>,
}

impl Remarks {
    /// Notes that a file or a folder isn't written. A folder stands for its contents.
    pub(super) fn leave_out(&mut self, path: &Path) {
        if self.left_out.len() < MAX_PATHS && !path.ancestors().any(|above| self.left_out.contains(above)) {
            self.left_out.insert(path.to_owned());
        }
    }

    /// Returns a sentence for each move since the last call.
    pub(super) fn take_moves(&mut self) -> Vec<String> {
        self.aside.drain(..).filter_map(|aside| list("moved earlier results to", [aside], 1)).collect()
    }

    pub(super) fn on_files(&self) -> Vec<String> {
        let notes = [
            list(
                "existing files with the same names were kept; the new files were saved beside them:",
                &self.beside,
                1,
            ),
            list("left out because of an unsafe name, file type or link target:", &self.left_out, NAMED),
            self.lacks_attributes.then(|| "could not set the permissions or timestamps of some files".to_owned()),
        ];
        notes.into_iter().flatten().collect()
    }

    /// Reports the outputs that no task has written, and files among the results that were there before the job `began`.
    pub(super) fn on_outputs(&self, destinations: &Destinations, began: Time) -> Vec<String> {
        let unwritten =
            destinations.outs().enumerate().filter(|(at, _)| self.has_success && !self.written.contains(at));
        let unwritten = unwritten.map(|(_, out)| if out.path == "." { "a file" } else { &out.path });
        let numbered = destinations.roots().into_iter().filter(|(_, is_numbered)| *is_numbered);
        let numbered =
            numbered.flat_map(|(root, _)| claim::numbers(&root).map(move |number| root.join(number.to_string())));
        let mut roots = destinations.merged().into_iter().chain(numbered).take(MAX_PATHS);
        let walk = roots.next().map(|first| {
            roots
                .fold(&mut WalkBuilder::new(first), |walk, root| walk.add(root))
                .standard_filters(false)
                .hidden(true)
                .build()
        });
        let files = walk.into_iter().flatten().flatten().take(MAX_PATHS);
        let older = files.filter(|entry| {
            !entry.path().is_dir() && entry.metadata().is_ok_and(|metadata| !has_changed_since(&metadata, began))
        });
        let older: BTreeSet<_> = older.map(ignore::DirEntry::into_path).collect();
        let notes = [
            list("no task has written", unwritten, NAMED),
            list("kept older files that are not from this run:", older, 3),
        ];
        notes.into_iter().flatten().collect()
    }
}

/// Returns a sentence that ends with up to `named` paths; `None` if there are none.
fn list(start: &str, paths: impl IntoIterator<Item = impl AsRef<Path>>, named: usize) -> Option<String> {
    let mut paths = paths.into_iter();
    let mut names: Vec<_> = paths.by_ref().take(named).map(|path| path.as_ref().to_string_lossy().cell()).collect();
    names.extend(Some(paths.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")));
    (!names.is_empty()).then(|| format!("{start} {}", names.join(", ")))
}
