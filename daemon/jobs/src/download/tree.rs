//! Writes a tar archive that people can unpack with any program, although providers have chosen its names.
//!
//! No name occurs twice, and each folder comes before its contents. Symbolic links come last, and the deepest of them first. So nothing is
//! unpacked through a link, even on a disk that takes two different names for the same.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    io::{self, Read, Write},
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use anyhow::ensure;
use kernel::{Digest, Time};
use layout::{MAX_NAMES, MIN_NAME, beside};
use tree::{Attributes, Entry, Kind};

use super::replaced::Replaced;

pub(super) struct Tree<'a> {
    output: &'a mut dyn Write,
    /// The time of items that have none.
    now: Time,
    items: BTreeMap<PathBuf, (Item, Attributes)>,
    /// The bytes of the names and targets in `items`.
    bytes: usize,
    /// The end of the name of an item that goes beside another.
    pub(super) suffix: String,
    /// The paths that the job has deleted. The paths of all items follow at the end.
    pub(super) replaced: Replaced,
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Item {
    Folder,
    /// A file without a digest differs from all others.
    File {
        size: u64,
        digest: Option<Digest>,
    },
    Symlink(PathBuf),
    /// Another name for the file at a path.
    HardLink(PathBuf),
}

impl<'a> Tree<'a> {
    pub(super) fn new(output: &'a mut dyn Write, now: Time) -> Self {
        Self { output, now, items: BTreeMap::new(), bytes: 0, suffix: String::new(), replaced: Replaced::default() }
    }

    /// Adds an item and the folders above it. Returns its path, which is beside the `wanted` one if something different has that.
    pub(super) fn add(
        &mut self,
        wanted: &Path,
        item: Item,
        attributes: Attributes,
        content: &mut dyn Read,
    ) -> anyhow::Result<PathBuf> {
        let mut path = PathBuf::new();
        // The folder into which the archive is unpacked needs no item.
        if wanted == path {
            return Ok(path);
        }
        for name in wanted.parent().into_iter().flatten() {
            path = self.put(&path.join(name), Item::Folder, Attributes::default(), &mut io::empty())?;
        }
        self.put(&path.join(wanted.file_name().unwrap_or_default()), item, attributes, content)
    }

    pub(super) fn add_text(&mut self, wanted: &Path, mut text: &[u8]) -> anyhow::Result<PathBuf> {
        let item = Item::File { size: text.len() as u64, digest: Some(Digest::of(text)) };
        self.add(wanted, item, Attributes::default(), &mut text)
    }

    fn put(
        &mut self,
        wanted: &Path,
        item: Item,
        attributes: Attributes,
        content: &mut dyn Read,
    ) -> anyhow::Result<PathBuf> {
        let mut path = wanted.to_owned();
        let mut conflicts = 0;
        while let Some((other, _)) = self.items.get(&path) {
            if self.is_same(other, &item) {
                return Ok(path);
            }
            conflicts += 1;
            path = beside(wanted, &self.suffix, conflicts);
        }

        let target = if let Item::Symlink(target) | Item::HardLink(target) = &item {
            target.as_os_str().as_bytes()
        } else {
            &[]
        };
        let texts = [path.as_os_str().as_bytes(), target].concat();
        // Other programs end a name at a zero byte, and would see a name that nobody has checked.
        ensure!(!texts.contains(&0), "a file has an invalid name");
        self.bytes += texts.len().max(MIN_NAME);
        ensure!(self.bytes <= MAX_NAMES, "there are too many files");
        if !matches!(item, Item::Symlink(_)) {
            entry(&path, &item, attributes, self.now).write_tar(content, self.output)?;
        }
        self.items.insert(path.clone(), (item, attributes));
        Ok(path)
    }

    fn is_same(&self, one: &Item, other: &Item) -> bool {
        let [one, other] = [one, other].map(|item| self.resolve(item));
        one == other && !matches!(one, Item::File { digest: None, .. })
    }

    /// Returns the file that a hard link names, and any other item itself.
    fn resolve<'b>(&'b self, mut item: &'b Item) -> &'b Item {
        while let Item::HardLink(first) = item
            && let Some((earlier, _)) = self.items.get(first)
        {
            item = earlier;
        }
        item
    }

    pub(super) fn finish(mut self) -> io::Result<Replaced> {
        let mut items = Vec::from_iter(&self.items);
        items.sort_by_cached_key(|(path, _)| Reverse(path.components().count()));
        for (path, (item, attributes)) in items {
            if matches!(item, Item::Symlink(_)) {
                entry(path, item, *attributes, self.now).write_tar(&mut io::empty(), self.output)?;
            }
        }
        archive::write_end(&mut self.output)?;
        for (path, (item, _)) in self.items {
            self.replaced.insert(path, item == Item::Folder);
        }
        Ok(self.replaced)
    }
}

fn entry(path: &Path, item: &Item, mut attributes: Attributes, now: Time) -> Entry {
    let (kind, size) = match item {
        Item::Folder => (Kind::Folder, 0),
        Item::File { size, .. } => (Kind::File, *size),
        Item::Symlink(target) => (Kind::Symlink(target.clone()), 0),
        Item::HardLink(first) => (Kind::HardLink(first.clone()), 0),
    };
    if kind == Kind::Folder {
        // The owner must be able to add the links.
        attributes.mode = attributes.mode.map(|mode| mode | 0o700);
    }
    attributes.modified.get_or_insert(((now.0 / 1000).cast_signed(), 0));
    Entry { size, attributes, ..Entry::new(path, kind) }
}
