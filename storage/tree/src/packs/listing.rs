//! Combines the files of stored trees and of archives into a new tree, which refers to their chunks wherever these already are.

use std::{
    collections::BTreeMap,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

use super::{Extent, Extents};
use crate::{
    Attributes, ChunkDigest, Entry, Index, Kind,
    index::{Type, chunk_lengths, digest_of, encode, invalid},
};

/// The entries of a tree, with the digests of their chunks. All names of a file share one node, so any of them can be removed.
#[derive(Clone, Default)]
pub struct Listing(BTreeMap<PathBuf, Arc<Node>>);

struct Node {
    kind: Kind,
    size: u64,
    attributes: Attributes,
    digests: Vec<ChunkDigest>,
}

/// The pack and the offset of some chunks.
#[derive(Default)]
pub struct Places(BTreeMap<ChunkDigest, (u32, u64)>);

impl Listing {
    pub fn of(index: &Index) -> Self {
        let mut listing = Self::default();
        for item in index.items() {
            let linked = listing.0.get(item.target).filter(|_| item.kind == Type::HardLink).cloned();
            let node = linked.unwrap_or_else(|| Node::new(&item.entry(), item.digests.to_vec()));
            listing.0.insert(item.path.to_owned(), node);
        }
        listing
    }

    /// Adds or replaces an entry, and passes each chunk of a file to `take`. Special files are left out.
    pub fn insert(
        &mut self,
        entry: &Entry,
        content: &mut dyn Read,
        take: &mut dyn FnMut(ChunkDigest, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let node = match &entry.kind {
            Kind::Special | Kind::Outside => return Ok(()),
            _ if entry.path.is_empty() => return Ok(()),
            Kind::Folder | Kind::Symlink(_) => Node::new(entry, Vec::new()),
            Kind::HardLink(first) => {
                let file = self.0.get(first).filter(|node| node.kind == Kind::File);
                Arc::clone(file.ok_or_else(|| invalid("a hard link names no earlier file"))?)
            }
            Kind::File => {
                let mut digests = Vec::new();
                let mut chunk = Vec::new();
                for length in chunk_lengths(entry.size) {
                    chunk.resize(length as usize, 0);
                    content.read_exact(&mut chunk)?;
                    let digest = digest_of(&chunk);
                    take(digest, &chunk)?;
                    digests.push(digest);
                }
                Node::new(entry, digests)
            }
        };
        self.0.insert(entry.path.clone(), node);
        Ok(())
    }

    /// Adds or replaces a file whose digests are known.
    pub fn insert_known(&mut self, entry: &Entry, digests: Vec<ChunkDigest>) {
        self.0.insert(entry.path.clone(), Node::new(entry, digests));
    }

    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.0.keys().map(PathBuf::as_path)
    }

    pub fn chunks(&self) -> impl Iterator<Item = &ChunkDigest> {
        self.0.values().flat_map(|node| &node.digests)
    }

    /// Returns the size of its files, counting each of their names.
    pub fn bytes(&self) -> u64 {
        self.0.values().map(|node| node.size).sum()
    }

    #[must_use]
    pub fn without(&self, is_left_out: impl Fn(&Path) -> bool) -> Self {
        let kept = self.0.iter().filter(|(path, _)| !is_left_out(path));
        Self(kept.map(|(path, node)| (path.clone(), Arc::clone(node))).collect())
    }

    /// Adds the entries of another listing, in place of those with the same paths.
    pub fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Moves all entries into a folder.
    #[must_use]
    pub fn below(self, folder: &Path) -> Self {
        let moved = self.0.into_iter().map(|(path, node)| (folder.join(path), node));
        Self(moved.chain([(folder.to_owned(), Node::folder(None))]).collect())
    }

    /// Returns its index, which also has the folders that it only implies.
    pub fn index(&self) -> io::Result<Index> {
        let mut index = Vec::new();
        let mut previous = Path::new("");
        // The first name of each node that has several, and the number of the others.
        let mut first_names = BTreeMap::new();
        for (path, node) in &self.0 {
            for folder in implied_folders(previous, path) {
                encode(&Node::folder(node.attributes.modified).entry(folder), &[], &mut index)?;
            }
            previous = path;
            match first_names.get_mut(&Arc::as_ptr(node)) {
                Some((first, others)) if *others < Index::MAX_LINKS => {
                    *others += 1;
                    encode(&Entry::new(path, Kind::HardLink(PathBuf::clone(first))), &[], &mut index)?;
                }
                Some(_) | None => {
                    if node.kind == Kind::File && Arc::strong_count(node) > 1 {
                        first_names.insert(Arc::as_ptr(node), (path.clone(), 0));
                    }
                    encode(&node.entry(path), &node.digests, &mut index)?;
                }
            }
        }
        Index::decode(index)
    }
}

impl Node {
    fn new(entry: &Entry, digests: Vec<ChunkDigest>) -> Arc<Self> {
        Arc::new(Self { kind: entry.kind.clone(), size: entry.size, attributes: entry.attributes, digests })
    }

    fn folder(modified: Option<(i64, u32)>) -> Arc<Self> {
        let attributes = Attributes { mode: Some(0o755), modified, owner: None };
        Arc::new(Self { kind: Kind::Folder, size: 0, attributes, digests: Vec::new() })
    }

    fn entry(&self, path: &Path) -> Entry {
        Entry { size: self.size, attributes: self.attributes, ..Entry::new(path, self.kind.clone()) }
    }
}

impl Places {
    /// Returns the chunks of a base, as [`super::Changes`] refer to them.
    pub fn of_base(base: &Index) -> Self {
        Self(base.chunks().map(|(digest, range)| (*digest, (super::changes::BASE, range.start))).collect())
    }

    /// Adds the chunks of a stored tree, whose packs are numbered from `first_pack` on.
    pub fn add_tree(&mut self, index: &Index, extents: &Extents, first_pack: u32) -> io::Result<()> {
        for (digest, range) in index.chunks() {
            if let Some(extent) = extents.locate(range.clone())?.find(|extent| extent.length == range.end - range.start)
            {
                self.insert(*digest, first_pack.saturating_add(extent.pack), extent.offset);
            }
        }
        Ok(())
    }

    /// A chunk keeps its first place.
    pub fn insert(&mut self, digest: ChunkDigest, pack: u32, offset: u64) {
        self.0.entry(digest).or_insert((pack, offset));
    }

    pub fn contains(&self, digest: &ChunkDigest) -> bool {
        self.0.contains_key(digest)
    }

    /// Returns where the content of a tree is.
    pub fn extents_of(&self, index: &Index) -> io::Result<Extents> {
        let mut extents = Extents::default();
        for (digest, range) in index.chunks() {
            let &(pack, offset) = self.0.get(digest).ok_or_else(super::outside)?;
            extents.push(Extent { pack, offset, length: range.end - range.start })?;
        }
        Ok(extents)
    }
}

/// Returns the folders above a path that don't come up to the `previous` one in a sorted listing, starting with the outermost.
pub fn implied_folders<'a>(previous: &Path, path: &'a Path) -> impl Iterator<Item = &'a Path> + use<'a> {
    let above = path.ancestors().skip(1).take_while(|folder| !previous.starts_with(folder));
    Vec::from_iter(above).into_iter().rev()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn listing(entries: &[(&str, Kind, &str)]) -> Listing {
        let mut listing = Listing::default();
        for (path, kind, text) in entries {
            let entry = Entry { size: text.len() as u64, ..Entry::new(path, kind.clone()) };
            listing.insert(&entry, &mut text.as_bytes(), &mut |_, _| Ok(())).unwrap();
        }
        listing
    }

    fn entries(listing: &Listing) -> Vec<(PathBuf, Kind, u64)> {
        listing.index().unwrap().entries().map(|entry| (entry.path, entry.kind, entry.size)).collect()
    }

    #[test]
    fn a_file_keeps_its_content_under_the_names_that_are_left() {
        let link = || Kind::HardLink("z".into());
        let all = listing(&[("z", Kind::File, "data"), ("b/c", link(), ""), ("d", link(), "")]);
        let reread = Listing::of(&all.index().unwrap());
        let expected =
            [("b".into(), Kind::Folder, 0), ("d".into(), Kind::File, 4), ("z".into(), Kind::HardLink("d".into()), 0)];
        assert_eq!(entries(&reread.without(|path| path.ends_with("c"))), expected);
    }

    #[test]
    fn equal_files_stay_separate_but_share_their_chunks() {
        let both = listing(&[("a", Kind::File, "data"), ("b", Kind::File, "data")]);
        assert_eq!(entries(&both), [("a".into(), Kind::File, 4), ("b".into(), Kind::File, 4)]);
        let mut places = Places::default();
        places.extents_of(&both.index().unwrap()).unwrap_err();
        places.insert(digest_of(b"data"), 7, 32);
        let extents = places.extents_of(&both.index().unwrap()).unwrap();
        assert_eq!(Vec::from_iter(extents.locate(0..8).unwrap()), [Extent { pack: 7, offset: 32, length: 4 }; 2]);
    }
}
