//! A checkpoint as its differences from a *base*: the last one that the borrower has confirmed.
//!
//! ```text
//! delta   new chunks  changes  header as JSON  length of the changes: u64  length of the header: u64  MAGIC
//! ```
//! The chunks come first, so that the borrower can keep the whole file as a pack. Numbers are little-endian.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, BufWriter, Seek as _, Write as _},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use kernel::{Digest, Span};
use serde::{Deserialize, Serialize};
use tree::{Changes, ChunkDigest, Entry, HardLinks, Index, Kind, Listing, Places, Source, Stamp, chunk_ranges};

use crate::{
    archive::Hashing,
    clock,
    messages::{MAX_MESSAGE, Packed},
    parcel::Item,
};

/// The folder of a checkpoint with the task's outputs.
pub const OUTPUTS: &str = ".task-outputs";
/// The folder with the other files that it has created or edited in its working folder.
pub const SCRATCH: &str = ".task-scratch";
/// The folder with its standard output and error.
pub const STREAMS: &str = ".task-streams";
/// The file with what the other files don't show.
pub const MANIFEST: &str = ".task-changes";
/// The file that a borrower adds when it sends a checkpoint back, so that this is the base of the next one.
pub const INDEX: &str = ".task-index";

const MAGIC: [u8; 8] = *b"tombolo1";
/// The bytes after the header.
const TRAILER: u64 = 24;
/// Linux stamps files with a coarse clock, so a second change within so many milliseconds may leave the same stamp.
const TICK: i64 = 50;

/// What a checkpoint is, apart from its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    pub stage: Stage,
    /// Whether the task's next run starts from it without being asked to.
    pub resumes: bool,
    /// How long the run had lasted.
    pub duration: Span,
    /// The files that no result has.
    pub unique: Tally,
}

/// The moment that a checkpoint shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// Any moment, even in the middle of a write. It is only for the user to look at.
    Preview,
    Running,
    Interrupted,
    Failed,
    Succeeded,
}

/// Some files.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Tally {
    pub files: u64,
    pub bytes: u64,
    /// The first few.
    pub names: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub struct Header {
    /// The digest of the base's index.
    pub base: Digest,
    pub summary: Summary,
}

/// The digests of the files that have been read, so that unchanged ones aren't read again.
pub(crate) type Digests = BTreeMap<Stamp, Vec<ChunkDigest>>;

/// Writes a delta.
pub(crate) struct Writer<'a> {
    base: &'a Index,
    known: &'a Digests,
    /// The files that programs can change without altering their stamps, through `mmap`.
    open: &'a BTreeSet<PathBuf>,
    output: Hashing<BufWriter<&'a File>>,
    places: Places,
    listing: Listing,
    hard_links: HardLinks,
    digests: Digests,
    /// The files whose contents it has left out, with their offsets.
    pub(crate) gaps: Vec<(PathBuf, u64)>,
}

/// A delta that has been written.
pub(crate) struct Delta {
    pub(crate) packed: Packed,
    pub(crate) index: Index,
    pub(crate) digests: Digests,
}

impl Stage {
    pub const fn has_ended(self) -> bool {
        matches!(self, Self::Interrupted | Self::Failed | Self::Succeeded)
    }
}

impl Tally {
    /// The most names that it keeps.
    pub const NAMED: usize = 5;

    pub fn add(&mut self, name: &Path, size: u64) {
        self.files += 1;
        self.bytes = self.bytes.saturating_add(size);
        if self.names.len() < Self::NAMED {
            self.names.push(name.to_string_lossy().into_owned());
        }
    }
}

/// Reads the end of a delta; `None` if the file is something else.
pub fn read(file: &File) -> io::Result<Option<(Header, Changes)>> {
    let mut end = file.metadata()?.len();
    let mut take = |length: u64, limit: u64| {
        end = end.checked_sub(length).filter(|_| length <= limit).ok_or(io::ErrorKind::InvalidData)?;
        let mut bytes = vec![0; length as usize];
        file.read_exact_at(&mut bytes, end).map(|()| bytes)
    };
    let trailer = take(TRAILER, TRAILER)?;
    let ([changes, header, MAGIC], []) = trailer.as_chunks() else { return Ok(None) };
    let header = serde_json::from_slice(&take(u64::from_le_bytes(*header), MAX_MESSAGE.into())?)?;
    let changes = Changes::decode(take(u64::from_le_bytes(*changes), Changes::MAX_BYTES)?)?;
    Ok(Some((header, changes)))
}

impl<'a> Writer<'a> {
    pub(crate) fn new(file: &'a File, base: &'a Index, known: &'a Digests, open: &'a BTreeSet<PathBuf>) -> Self {
        Self {
            base,
            known,
            open,
            output: Hashing::new(BufWriter::with_capacity(256 << 10, file)),
            places: Places::of_base(base),
            listing: Listing::default(),
            hard_links: HardLinks::default(),
            digests: Digests::new(),
            gaps: Vec::new(),
        }
    }

    /// Adds a file, folder or link, unless it has disappeared. If most of a file is new and it `may_link`, it leaves a gap for it.
    pub(crate) fn add(&mut self, item: &Item, may_link: bool) -> io::Result<()> {
        match self.add_present(item, may_link) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            added => added.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", item.path.display()))),
        }
    }

    pub(crate) fn add_bytes(&mut self, name: &str, mut bytes: &[u8]) -> io::Result<()> {
        let mut entry = Entry { size: bytes.len() as u64, ..Entry::new(name, Kind::File) };
        entry.attributes.mode = Some(0o644);
        self.insert(&entry, &mut bytes).map(drop)
    }

    pub(crate) fn finish(mut self, summary: Summary) -> io::Result<Delta> {
        let index = self.listing.index()?;
        let changes = Changes::new(self.base, &index, self.places.extents_of(&index)?).encode();
        let header = serde_json::to_vec(&Header { base: self.base.digest(), summary })?;
        let lengths = [changes.len(), header.len()].map(|length| (length as u64).to_le_bytes());
        for part in [&changes, &header, lengths.as_flattened(), &MAGIC] {
            self.output.write_all(part)?;
        }
        Ok(Delta { packed: self.output.finish()?, index, digests: self.digests })
    }

    fn add_present(&mut self, item: &Item, may_link: bool) -> io::Result<()> {
        let (mut source, name) = Source::around(&item.path)?;
        let mut listed = source.find(name)?.ok_or(io::ErrorKind::NotFound)?;
        let mut file = None;
        if listed.entry.kind == Kind::File {
            let (opened, now) = source.read(name)?;
            file = Some(opened);
            listed = now;
        }
        listed.entry.path.clone_from(&item.name);
        self.hard_links.resolve(&mut listed);
        let Some(mut file) = file.filter(|_| listed.entry.kind == Kind::File) else {
            if listed.entry.kind == Kind::Folder {
                // Files must be able to be added or moved.
                listed.entry.attributes.mode = listed.entry.attributes.mode.map(|mode| mode | 0o700);
            }
            return self.insert(&listed.entry, &mut io::empty()).map(drop);
        };

        let (seconds, nanoseconds) = listed.stamp.changed;
        let age = clock::time().0.cast_signed() - (seconds * 1000 + nanoseconds / 1_000_000);
        let is_settled = age > TICK && !self.open.contains(&item.path);
        let mut known = self.known.get(&listed.stamp).cloned();
        if known.is_none() && may_link {
            known = Some(tree::digests_of(listed.entry.size, &mut file)?);
            file.rewind()?;
        }
        let lacking = known.iter().flatten().filter(|digest| !self.places.contains(digest));
        let lacking = BTreeSet::from_iter(lacking).len();
        let digests = match known {
            Some(digests) if lacking == 0 => digests,
            Some(digests) if may_link && lacking > digests.len() / 2 => {
                let start = self.output.size();
                for (digest, range) in digests.iter().zip(chunk_ranges(listed.entry.size)) {
                    self.places.insert(*digest, Changes::NEW_PACK, start + range.start);
                }
                self.gaps.push((item.path.clone(), start));
                self.output.skip(&mut file)?;
                digests
            }
            Some(_) | None => self.insert(&listed.entry, &mut file)?,
        };
        if is_settled {
            self.digests.insert(listed.stamp, digests.clone());
        }
        self.listing.insert_known(&listed.entry, digests);
        Ok(())
    }

    /// Reads an entry, writes its new chunks, and returns the digests of all of them.
    fn insert(&mut self, entry: &Entry, content: &mut dyn io::Read) -> io::Result<Vec<ChunkDigest>> {
        let mut digests = Vec::new();
        self.listing.insert(entry, content, &mut |digest, chunk| {
            digests.push(digest);
            if self.places.contains(&digest) {
                return Ok(());
            }
            self.places.insert(digest, Changes::NEW_PACK, self.output.size());
            self.output.write_all(chunk)
        })?;
        Ok(digests)
    }
}
