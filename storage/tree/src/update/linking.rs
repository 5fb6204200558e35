//! Reuses the files of an earlier version under other paths, as hard links.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use rustix::fs::{AtFlags, linkat};

use crate::{
    Index, Kind, Root, Sink, Source,
    index::{Item, Place, pairs},
};

/// A temporary folder with the large files that have moved or been copied, whose old paths may be gone before they are needed.
pub(super) struct Stash<'a> {
    folder: &'a Path,
    /// Their new entries.
    files: BTreeSet<Place>,
}

impl<'a> Stash<'a> {
    pub(super) fn fill(from: &Path, folder: &'a Path, base: &Index, index: &Index) -> io::Result<Self> {
        let large = base.items().filter(|file| file.digests.len() > 1);
        let by_content: BTreeMap<_, _> = large.map(|file| (file.digests, file.path)).collect();
        fs::create_dir(folder)?;
        let mut stash = Self { folder, files: BTreeSet::new() };
        let mut from = Root::open(from)?;
        let mut to = Root::open(folder)?;
        for (old, new) in pairs(base, index) {
            if let Some(new) = new.filter(|new| old.is_none_or(|old| old.digests != new.digests))
                && let Some(source) = by_content.get(new.digests)
                // Otherwise the file is sent.
                && link(&mut from, source, &mut to, &name_of(&new)).is_ok()
            {
                stash.files.insert(new.place);
            }
        }
        Ok(stash)
    }

    /// Returns the file with the content of a new entry.
    pub(super) fn find(&self, new: &Item<'_>) -> Option<PathBuf> {
        self.files.contains(&new.place).then(|| self.folder.join(name_of(new)))
    }
}

impl Drop for Stash<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(self.folder);
    }
}

/// Fills an empty folder with the entries of another, whose files both then share.
pub fn link_files(from: &Path, to: &Path) -> io::Result<()> {
    let mut sink = Sink::readable(to)?;
    let walk = Source::open(from)?.walk(Path::new(""))?;
    let mut from = Root::open(from)?;
    let mut to = Root::open(to)?;
    for listed in walk {
        let entry = listed?.entry;
        match entry.kind {
            Kind::File => link(&mut from, &entry.path, &mut to, &entry.path)?,
            Kind::Folder | Kind::Symlink(_) => sink.create(&entry, io::empty())?,
            Kind::HardLink(_) | Kind::Special | Kind::Outside => {}
        }
    }
    sink.finish()
}

fn link(from: &mut Root, path: &Path, to: &mut Root, new_path: &Path) -> io::Result<()> {
    let (folder, name) = from.locate(path)?;
    let (new_folder, new_name) = to.locate(new_path)?;
    Ok(linkat(folder, name, new_folder, new_name, AtFlags::empty())?)
}

fn name_of(new: &Item<'_>) -> PathBuf {
    new.place.index.to_string().into()
}
