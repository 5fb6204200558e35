//! Chooses the files that fit into a limit.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use crate::{disk, listing::Listing};

/// About the bytes that a file takes besides its contents.
const OVERHEAD: u64 = 1 << 10;

/// Removes the files below `root` that can't be read or don't fit into the `room`, and returns their names.
pub(crate) fn keep_fitting(
    files: &mut Listing,
    root: &Path,
    room: &mut u64,
    is_input: impl Fn(&Path) -> bool,
) -> BTreeSet<PathBuf> {
    let mut left_out = BTreeSet::new();
    for name in ranked(files, is_input) {
        match room.checked_sub(files[name].size + OVERHEAD) {
            Some(left) if !disk::is_unreadable(&root.join(name)) => *room = left,
            Some(_) | None => drop(left_out.insert(name.clone())),
        }
    }
    files.retain(|name, _| !left_out.contains(name));
    left_out
}

/// Orders files by their claim to a place. Edited input comes first. Among the rest, the entries of each folder get equal shares,
/// so that neither a large download nor a data set of many small files crowds out a new script.
fn ranked(files: &Listing, is_input: impl Fn(&Path) -> bool) -> Vec<&PathBuf> {
    let mut entries = BTreeMap::<_, BTreeSet<_>>::new();
    for path in files.keys().flat_map(|name| name.ancestors()) {
        entries.entry(path.parent()).or_default().insert(path);
    }
    let mut names = Vec::from_iter(files.keys());
    names.sort_by_cached_key(|name| {
        let shares = name.ancestors().map(|path| entries[&path.parent()].len() as u64);
        (!is_input(name), shares.fold(files[*name].size + OVERHEAD, u64::saturating_mul))
    });
    names
}
