//! Writes a tar archive that people can unpack with any program, although providers have chosen its names.
//!
//! No name occurs twice, and each folder comes before its contents. Links come last, and the deepest of them first. So nothing is
//! unpacked through a link, even on a disk that takes two different names for the same.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    io::{self, Read, Write},
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use anyhow::ensure;
use archive::Attributes;
use kernel::{Digest, Time};
use layout::{MAX_NAMES, MIN_NAME, beside};
use tar::{Builder, EntryType, Header};

use super::replaced::Replaced;

pub(super) struct Tree<'a> {
    builder: Builder<&'a mut dyn Write>,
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
}

impl<'a> Tree<'a> {
    pub(super) fn new(output: &'a mut dyn Write, now: Time) -> Self {
        let builder = Builder::new(output);
        Self { builder, now, items: BTreeMap::new(), bytes: 0, suffix: String::new(), replaced: Replaced::default() }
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
            if *other == item && !matches!(item, Item::File { digest: None, .. }) {
                return Ok(path);
            }
            conflicts += 1;
            path = beside(wanted, &self.suffix, conflicts);
        }

        let target = if let Item::Symlink(target) = &item { target.as_os_str().as_bytes() } else { &[] };
        let texts = [path.as_os_str().as_bytes(), target].concat();
        // Other programs end a name at a zero byte, and would see a name that nobody has checked.
        ensure!(!texts.contains(&0), "a file has an invalid name");
        self.bytes += texts.len().max(MIN_NAME);
        ensure!(self.bytes <= MAX_NAMES, "there are too many files");
        if !matches!(item, Item::Symlink(_)) {
            self.builder.append_data(&mut header(&item, attributes, self.now), &path, content)?;
        }
        self.items.insert(path.clone(), (item, attributes));
        Ok(path)
    }

    pub(super) fn finish(mut self) -> io::Result<Replaced> {
        let mut items = Vec::from_iter(&self.items);
        items.sort_by_cached_key(|(path, _)| Reverse(path.components().count()));
        for (path, (item, attributes)) in items {
            if let Item::Symlink(target) = item {
                self.builder.append_link(&mut header(item, *attributes, self.now), path, target)?;
            }
        }
        self.builder.finish()?;
        for (path, (item, _)) in self.items {
            self.replaced.insert(path, item == Item::Folder);
        }
        Ok(self.replaced)
    }
}

fn header(item: &Item, Attributes { mode, modified }: Attributes, now: Time) -> Header {
    let (kind, size, mode) = match item {
        // The owner must be able to add the links.
        Item::Folder => (EntryType::Directory, 0, mode.unwrap_or(0o755) | 0o700),
        Item::File { size, .. } => (EntryType::Regular, *size, mode.unwrap_or(0o644)),
        Item::Symlink(_) => (EntryType::Symlink, 0, 0o777),
    };
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_size(size);
    header.set_mode(mode);
    header.set_mtime(modified.map_or(now.0 / 1000, |(seconds, _)| seconds.try_into().unwrap_or_default()));
    header
}
