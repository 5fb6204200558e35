//! Lists files with the metadata that shows whether they have changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use rustix::fs::FileType;
use tree::{Entry, Kind, Listed, Source};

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
    fn of(Listed { entry, stamp, .. }: &Listed) -> Self {
        let known = Self::of_kind(entry);
        Self {
            mode: known.mode | entry.attributes.mode.unwrap_or_default(),
            owner: entry.attributes.owner.unwrap_or_default(),
            modified: known.modified.and(Some(stamp.modified)),
            changed: known.modified.and(Some(stamp.changed)),
            ..known
        }
    }

    pub(crate) const fn is_file_or_link(&self) -> bool {
        matches!(FileType::from_raw_mode(self.mode), FileType::RegularFile | FileType::Symlink)
    }

    /// Returns a stamp with only the kind and the size of an entry.
    pub(crate) fn of_kind(entry: &Entry) -> Self {
        let kind = match entry.kind {
            Kind::File | Kind::HardLink(_) => FileType::RegularFile,
            Kind::Folder => FileType::Directory,
            Kind::Symlink(_) => FileType::Symlink,
            Kind::Special | Kind::Outside => FileType::Fifo,
        };
        let modified = (!kind.is_dir()).then_some((0, 0));
        Self { size: entry.size, mode: kind.as_raw_mode(), modified, ..Self::default() }
    }
}

pub(crate) fn stamp(path: &Path) -> Option<Stamp> {
    let (mut source, name) = Source::around(path).ok()?;
    source.find(name).ok()?.as_ref().map(Stamp::of)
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
    let Ok(source) = Source::open(root) else { return Listing::new() };
    let mut entered = BTreeMap::new();
    let mut found = Vec::new();
    let mut previous = None;
    for part in parts {
        if previous.is_some_and(|previous| part.starts_with(previous)) {
            continue;
        }
        previous = Some(part);
        let mut above = part.ancestors().skip(1).filter(|folder| !folder.is_empty());
        if above.all(|folder| *entered.entry(folder).or_insert_with(|| !is_skipped(&root.join(folder)))) {
            found.extend(walk(&source, part, &|folder| is_skipped(&root.join(folder))));
        }
    }
    Listing::from_iter(found)
}

/// Adds a file or a folder, and the contents of a folder unless they are skipped. Its path may lead through links.
pub(crate) fn add(root: &Path, relative: &Path, is_skipped: &dyn Fn(&Path) -> bool, listing: &mut Listing) {
    let Some((above, name)) = relative.parent().zip(relative.file_name()) else { return };
    let top = root.join(above);
    let Ok(source) = Source::open(&top) else { return };
    let found = walk(&source, name.as_ref(), &|folder| is_skipped(&top.join(folder)));
    listing.extend(found.into_iter().map(|(name, stamp)| (above.join(name), stamp)));
}

/// Returns whether a file is smaller than in a listing, as it is while a program overwrites it.
pub(crate) fn has_shrunk(earlier: &Listing, name: &Path, size: u64) -> bool {
    earlier.get(name).is_some_and(|old| size < old.size)
}

/// Returns the names at and below a path.
pub(crate) fn below<'a>(listing: &'a Listing, part: &'a Path) -> impl Iterator<Item = &'a PathBuf> {
    listing.range(part.to_owned()..).map(|(name, _)| name).take_while(move |name| name.starts_with(part))
}

/// Removes the entries at and below a path.
pub(crate) fn remove_below(listing: &mut Listing, part: &Path) {
    let count = below(listing, part).count();
    listing.extract_if(part.to_owned().., |_, _| true).take(count).for_each(drop);
}

/// Returns what it can read at and below a path, except for the top.
fn walk(source: &Source, start: &Path, is_skipped: &dyn Fn(&Path) -> bool) -> Vec<(PathBuf, Stamp)> {
    let mut found = Vec::new();
    let Ok(mut walk) = source.walk(start) else { return found };
    while let Some(next) = walk.next() {
        let Some(listed) = next.ok().filter(|listed| !listed.entry.path.is_empty()) else { continue };
        if listed.entry.kind == Kind::Folder && is_skipped(&listed.entry.path) {
            walk.skip_contents();
        }
        let stamp = Stamp::of(&listed);
        found.push((listed.entry.path, stamp));
    }
    found
}
