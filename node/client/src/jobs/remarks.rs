//! Tells the user how their folders differ from what the tasks wrote.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use ignore::WalkBuilder;
use layout::Destinations;

use crate::delivery::{NAMED, history::History, list, versions::numbers};

/// The most files that are remembered as left out, or examined for their age. This bounds memory and time for huge folders.
const MAX_PATHS: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Remarks {
    /// The folders to which earlier results were moved, until the user is told.
    pub(super) aside: Vec<PathBuf>,
    /// The positions of the outputs that a successful task has written.
    pub(super) written: BTreeSet<usize>,
    pub(super) has_success: bool,
    /// The entries that nobody has asked for, and special files.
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

    pub(super) fn on_files(&self) -> Option<String> {
        list("left out because they are special files, or not among the outputs:", &self.left_out, NAMED)
    }

    /// Reports the outputs that no task has written, and files among the results that were there before the job.
    pub(super) fn on_outputs(&self, destinations: &Destinations, history: &History) -> Vec<String> {
        let unwritten =
            destinations.outs().enumerate().filter(|(at, _)| self.has_success && !self.written.contains(at));
        let unwritten = unwritten.map(|(_, out)| if out.path == "." { "a file" } else { &out.path });
        let numbered = destinations.roots().into_iter().filter(|(_, is_numbered)| *is_numbered);
        let numbered = numbered.flat_map(|(root, _)| numbers(&root).map(move |number| root.join(number.to_string())));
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
            !entry.path().is_dir() && entry.metadata().is_ok_and(|metadata| history.is_older(&metadata))
        });
        let older: BTreeSet<_> = older.map(ignore::DirEntry::into_path).collect();
        let notes = [
            list("no task has written", unwritten, NAMED),
            list("kept older files that are not from this run:", older, 3),
        ];
        notes.into_iter().flatten().collect()
    }
}
