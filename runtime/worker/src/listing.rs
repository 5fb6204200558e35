//! Lists files with the metadata that shows whether they have changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, Metadata},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

/// Files and folders by their relative paths.
pub(crate) type Listing = BTreeMap<PathBuf, Stamp>;

/// The metadata that shows a change. That of a folder doesn't depend on its contents.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(crate) struct Stamp {
    pub(crate) size: u64,
    pub(crate) mode: u32,
    pub(crate) owner: (u32, u32),
    /// `None` for a folder.
    pub(crate) modified: Option<(i64, i64)>,
    /// The time of the inode's last change, which shows a `cp -p`.
    pub(crate) changed: Option<(i64, i64)>,
}

impl Stamp {
    pub(crate) fn of(found: &Metadata) -> Self {
        let modified = (!found.is_dir()).then(|| (found.mtime(), found.mtime_nsec()));
        let changed = modified.map(|_| (found.ctime(), found.ctime_nsec()));
        Self {
            size: if found.is_file() { found.len() } else { 0 },
            mode: found.mode(),
            owner: (found.uid(), found.gid()),
            modified,
            changed,
        }
    }
}

/// Returns the parts that make up a whole folder.
pub(crate) fn everything() -> BTreeSet<PathBuf> {
    BTreeSet::from([PathBuf::new()])
}

/// Lists everything in a folder.
pub(crate) fn contents(folder: &Path) -> Listing {
    of_parts(folder, &everything(), &|_| false)
}

/// Returns the entries at and below some paths that a walk through the whole folder would find. It follows no links, and leaves out
/// the contents of skipped folders.
pub(crate) fn of_parts(root: &Path, parts: &BTreeSet<PathBuf>, is_skipped: &dyn Fn(&Path) -> bool) -> Listing {
    let is_entered = |folder: &Path| {
        let path = root.join(folder);
        folder.is_empty() || path.symlink_metadata().is_ok_and(|it| it.is_dir()) && !is_skipped(&path)
    };
    let mut entered = BTreeMap::new();
    let mut found = Vec::new();
    let mut previous = None;
    for part in parts {
        if previous.is_some_and(|previous| part.starts_with(previous)) {
            continue;
        }
        previous = Some(part);
        if part.is_empty() {
            find_inside(root, part, is_skipped, &mut found);
        } else if part.ancestors().skip(1).all(|above| *entered.entry(above).or_insert_with(|| is_entered(above)))
            && let Ok(metadata) = root.join(part).symlink_metadata()
        {
            find(root, part.clone(), &metadata, is_skipped, &mut found);
        }
    }
    Listing::from_iter(found)
}

/// Adds a file or a folder, and the contents of a folder unless they are skipped.
pub(crate) fn add(root: &Path, relative: &Path, is_skipped: &dyn Fn(&Path) -> bool, listing: &mut Listing) {
    let Ok(metadata) = root.join(relative).symlink_metadata() else { return };
    let mut found = Vec::new();
    find(root, relative.to_owned(), &metadata, is_skipped, &mut found);
    listing.extend(found);
}

/// Removes the entries at and below a path.
pub(crate) fn remove_below(listing: &mut Listing, part: &Path) {
    let count = listing.range(part.to_owned()..).take_while(|(name, _)| name.starts_with(part)).count();
    listing.extract_if(part.to_owned().., |_, _| true).take(count).for_each(drop);
}

fn find(
    root: &Path,
    name: PathBuf,
    metadata: &Metadata,
    is_skipped: &dyn Fn(&Path) -> bool,
    found: &mut Vec<(PathBuf, Stamp)>,
) {
    if metadata.is_dir() && !is_skipped(&root.join(&name)) {
        find_inside(root, &name, is_skipped, found);
    }
    found.push((name, Stamp::of(metadata)));
}

fn find_inside(root: &Path, folder: &Path, is_skipped: &dyn Fn(&Path) -> bool, found: &mut Vec<(PathBuf, Stamp)>) {
    for entry in fs::read_dir(root.join(folder)).into_iter().flatten().flatten() {
        if let Ok(metadata) = entry.metadata() {
            find(root, folder.join(entry.file_name()), &metadata, is_skipped, found);
        }
    }
}
