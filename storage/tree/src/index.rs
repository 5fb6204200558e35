//! Lists the entries of a tree in the order of their paths, with the BLAKE3 digest of each *chunk* of its files.
//!
//! The *content* of a tree is the bytes of all its files, in that order. An index stays in its stored form, so that it takes little
//! memory. Numbers are little-endian:
//!
//! ```text
//! entry   path length: u16  path  type: u8  mode: u16  seconds: i64  nanoseconds: u32  size: u64  digests, or a link's target
//! ```

mod outline;
mod scan;

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    io, iter,
    ops::Range,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

pub use self::outline::Outline;
use crate::{Attributes, Entry, Kind, MAX_DEPTH};

/// The shortest chunk. Its digest adds a two-thousandth to it.
const LEAST_CHUNK: u64 = 64 << 10;
/// Larger files get longer chunks, so that they have at most [`FEW_CHUNKS`], until a chunk has this size.
const MAX_CHUNK: u64 = 1 << 20;
const FEW_CHUNKS: u64 = 16_384;
/// The unit in which file systems usually give space to files and folders.
const DISK_BLOCK: u64 = 4096;
/// What an empty file or a link takes, for its inode and its name.
const LEAST_ENTRY: u64 = 512;

pub type ChunkDigest = [u8; 32];

/// A checked index: its paths are in order and stay inside, each folder is listed, and hard links name earlier files.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Index {
    bytes: Vec<u8>,
    entries: usize,
    chunks: usize,
    content: u64,
    space: u64,
}

/// An entry, with its place in the content and the digests of its chunks.
pub struct Located<'a> {
    pub entry: Entry,
    pub offset: u64,
    pub digests: &'a [ChunkDigest],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    File = 0,
    Folder = 1,
    Symlink = 2,
    HardLink = 3,
}

/// Where an entry starts, in its index and in the content.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub(crate) index: usize,
    pub(crate) content: u64,
}

/// An entry in an index.
#[derive(Clone, Copy)]
pub(crate) struct Item<'a> {
    pub(crate) place: Place,
    /// Its stored form.
    pub(crate) bytes: &'a [u8],
    pub(crate) path: &'a Path,
    pub(crate) kind: Type,
    mode: u16,
    pub(crate) modified: (i64, u32),
    /// Only files have a size and digests, and only links a target.
    pub(crate) size: u64,
    pub(crate) digests: &'a [ChunkDigest],
    pub(crate) target: &'a Path,
}

impl Index {
    /// The most bytes of an index, which its readers keep in memory. That is enough for a terabyte in files of any size.
    pub const MAX_BYTES: u64 = 768 << 20;
    /// The most hard links to one file, far below the limits of file systems.
    pub const MAX_LINKS: usize = 1000;

    /// Checks the stored form of an index.
    pub fn decode(bytes: Vec<u8>) -> io::Result<Self> {
        if bytes.len() as u64 > Self::MAX_BYTES {
            return Err(invalid("it has too many files, or they are too large"));
        }
        let mut index = Self { space: bytes.len() as u64, ..Self::default() };
        let mut folders = vec![Path::new("")];
        let mut previous = Path::new("");
        let mut links: BTreeMap<&Path, usize> = BTreeMap::new();
        let mut place = Place::default();
        while place.index < bytes.len() {
            let item =
                Item::read(&bytes, place).filter(Item::is_valid).ok_or_else(|| invalid("an entry is invalid"))?;
            let parent = folders.iter().rposition(|folder| Some(*folder) == item.path.parent());
            let parent = parent.filter(|_| previous < item.path).ok_or_else(|| invalid("an entry is out of order"))?;
            folders.truncate(parent + 1);
            match item.kind {
                Type::Folder => folders.push(item.path),
                Type::HardLink => *links.entry(item.target).or_default() += 1,
                Type::File | Type::Symlink => {}
            }
            index.entries += 1;
            index.chunks += item.digests.len();
            index.space += item.space();
            previous = item.path;
            place = item.end();
        }
        index.content = place.content;

        let files = items_from(&bytes, Place::default()).filter(|item| item.kind == Type::File);
        let linked = files.filter(|file| links.get(file.path).is_some_and(|count| *count <= Self::MAX_LINKS));
        if linked.take(links.len()).count() < links.len() {
            return Err(invalid("a hard link names no file, or one with too many names"));
        }
        Ok(Self { bytes, ..index })
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub const fn entry_count(&self) -> usize {
        self.entries
    }

    /// Returns its entries in order. A hard link has neither a size nor attributes.
    pub fn entries(&self) -> impl Iterator<Item = Entry> {
        self.items().map(|item| item.entry())
    }

    pub fn located(&self) -> impl Iterator<Item = Located<'_>> {
        self.items().map(|item| Located { entry: item.entry(), offset: item.place.content, digests: item.digests })
    }

    /// Returns what identifies this version.
    pub fn digest(&self) -> kernel::Digest {
        kernel::Digest(digest_of(&self.bytes))
    }

    /// Returns the length of its content.
    pub const fn content(&self) -> u64 {
        self.content
    }

    /// Returns about the disk space that its files take in a folder, together with the index itself.
    pub const fn space(&self) -> u64 {
        self.space
    }

    /// Returns the part of that space for the files that another version has unchanged.
    pub fn space_shared_with(&self, other: &Self) -> u64 {
        let same = pairs(other, self).filter_map(|(old, new)| new.filter(|new| old.is_some_and(|old| old == *new)));
        same.filter(|item| item.kind == Type::File).map(|file| file.space()).sum()
    }

    pub(crate) const fn chunk_count(&self) -> usize {
        self.chunks
    }

    /// Returns the digest of each chunk, and its range in the content.
    pub(crate) fn chunks(&self) -> impl Iterator<Item = (&ChunkDigest, Range<u64>)> {
        self.items().flat_map(|file| {
            let end = file.end().content;
            let size = chunk_size(file.size);
            let ranges =
                (file.place.content..end).step_by(size as usize).map(move |start| start..end.min(start + size));
            file.digests.iter().zip(ranges)
        })
    }

    pub(crate) fn items(&self) -> impl Iterator<Item = Item<'_>> {
        self.items_from(Place::default())
    }

    pub(crate) fn items_from(&self, place: Place) -> impl Iterator<Item = Item<'_>> {
        items_from(&self.bytes, place)
    }
}

impl<'a> Item<'a> {
    fn read(index: &'a [u8], place: Place) -> Option<Self> {
        let start = index.get(place.index..)?;
        let mut rest = start;
        let path_length = u16::from_le_bytes(take(&mut rest)?);
        let path = path_of(rest.split_off(..usize::from(path_length))?);
        let [code] = take(&mut rest)?;
        let kind = [Type::File, Type::Folder, Type::Symlink, Type::HardLink].get(usize::from(code)).copied()?;
        let mode = u16::from_le_bytes(take(&mut rest)?);
        let modified = (i64::from_le_bytes(take(&mut rest)?), u32::from_le_bytes(take(&mut rest)?));
        let length = u64::from_le_bytes(take(&mut rest)?);
        let (size, target_length) = if kind == Type::File { (length, 0) } else { (0, length) };
        let digest_bytes = size.div_ceil(chunk_size(size)) * size_of::<ChunkDigest>() as u64;
        let digests = rest.split_off(..usize::try_from(digest_bytes).ok()?)?.as_chunks().0;
        let target = path_of(rest.split_off(..usize::try_from(target_length).ok()?)?);
        let bytes = &start[..start.len() - rest.len()];
        Some(Self { place, bytes, path, kind, mode, modified, size, digests, target })
    }

    fn is_valid(&self) -> bool {
        let target = self.target.as_os_str().as_bytes();
        let has_valid_target = match self.kind {
            Type::File | Type::Folder => target.is_empty(),
            Type::Symlink => !target.is_empty() && !target.contains(&0),
            Type::HardLink => is_inside(self.target) && self.target < self.path,
        };
        has_valid_target && is_inside(self.path) && self.mode <= 0o777 && self.modified.1 < 1_000_000_000
    }

    pub(crate) const fn end(&self) -> Place {
        Place { index: self.place.index + self.bytes.len(), content: self.place.content + self.size }
    }

    fn space(&self) -> u64 {
        if self.kind == Type::Folder { DISK_BLOCK } else { self.size.next_multiple_of(DISK_BLOCK).max(LEAST_ENTRY) }
    }

    pub(crate) fn entry(&self) -> Entry {
        let kind = match self.kind {
            Type::File => Kind::File,
            Type::Folder => Kind::Folder,
            Type::Symlink => Kind::Symlink(self.target.to_owned()),
            Type::HardLink => Kind::HardLink(self.target.to_owned()),
        };
        let attributes = Attributes { mode: Some(self.mode.into()), modified: Some(self.modified), owner: None };
        Entry { size: self.size, attributes, ..Entry::new(self.path, kind) }
    }
}

/// Equal entries may be at different places.
impl PartialEq for Item<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

/// Returns the length of all chunks of a file but the last one.
pub(crate) fn chunk_size(file: u64) -> u64 {
    file.div_ceil(FEW_CHUNKS).next_power_of_two().clamp(LEAST_CHUNK, MAX_CHUNK)
}

pub(crate) fn chunk_lengths(file: u64) -> impl Iterator<Item = u64> {
    chunk_ranges(file).map(|range| range.end - range.start)
}

/// Returns where the chunks are in a file of this size.
pub fn chunk_ranges(file: u64) -> impl Iterator<Item = Range<u64>> {
    let chunk = chunk_size(file);
    (0..file).step_by(chunk as usize).map(move |start| start..file.min(start + chunk))
}

/// Reads a file of this size, and returns the digests of its chunks.
pub fn digests_of(file: u64, content: &mut dyn io::Read) -> io::Result<Vec<ChunkDigest>> {
    let mut digests = Vec::new();
    let mut chunk = Vec::new();
    for length in chunk_lengths(file) {
        chunk.resize(length as usize, 0);
        content.read_exact(&mut chunk)?;
        digests.push(digest_of(&chunk));
    }
    Ok(digests)
}

pub fn digest_of(bytes: &[u8]) -> ChunkDigest {
    blake3::hash(bytes).into()
}

/// Appends the stored form of an entry. A hard link has the attributes of its file, and a symbolic link has no permissions.
pub(crate) fn encode(entry: &Entry, digests: &[ChunkDigest], to: &mut Vec<u8>) -> io::Result<()> {
    let mode = entry.attributes.mode.unwrap_or(0) & 0o777;
    let modified = entry.attributes.modified.unwrap_or_default();
    let none = PathBuf::new();
    let (kind, mode, modified, target) = match &entry.kind {
        Kind::File => (Type::File, mode, modified, &none),
        Kind::Folder => (Type::Folder, mode, modified, &none),
        Kind::Symlink(target) => (Type::Symlink, 0, modified, target),
        Kind::HardLink(first) => (Type::HardLink, 0, (0, 0), first),
        Kind::Special | Kind::Outside => return Err(invalid("an entry is no file, folder or link")),
    };
    let path = entry.path.as_os_str().as_bytes();
    let target = target.as_os_str().as_bytes();
    let size = if kind == Type::File { entry.size } else { target.len() as u64 };
    to.extend(u16::try_from(path.len()).map_err(|_| invalid("a path is too long"))?.to_le_bytes());
    to.extend_from_slice(path);
    to.push(kind as u8);
    to.extend((mode as u16).to_le_bytes());
    to.extend(modified.0.to_le_bytes());
    to.extend(modified.1.to_le_bytes());
    to.extend(size.to_le_bytes());
    to.extend_from_slice(digests.as_flattened());
    to.extend_from_slice(target);
    Ok(())
}

/// Returns the old and the new entry for each path of two indexes.
pub(crate) fn pairs<'a>(old: &'a Index, new: &'a Index) -> impl Iterator<Item = (Option<Item<'a>>, Option<Item<'a>>)> {
    let mut old = old.items().peekable();
    let mut new = new.items().peekable();
    iter::from_fn(move || {
        let first = [old.peek(), new.peek()].into_iter().flatten().map(|item| item.path).min()?;
        Some((old.next_if(|item| item.path == first), new.next_if(|item| item.path == first)))
    })
}

/// Removes the first bytes of a slice, and returns them.
pub(crate) fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}

pub(crate) fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

fn items_from(index: &[u8], place: Place) -> impl Iterator<Item = Item<'_>> {
    iter::successors(Item::read(index, place), move |item| Item::read(index, item.end()))
}

fn path_of(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

/// Returns whether a path is below the top, and written in the only possible way.
fn is_inside(path: &Path) -> bool {
    let mut names = path.as_os_str().as_bytes().split(|byte| *byte == b'/').enumerate();
    names.all(|(depth, name)| depth <= MAX_DEPTH && !matches!(name, b"" | b"." | b"..") && !name.contains(&0))
}
