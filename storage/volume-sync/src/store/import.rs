//! Turns an untrusted tar archive into a snapshot.
//!
//! An archive may list a path several times, and then its last entry counts. So the data is stored while the archive is read, but the
//! pieces that describe it wait in a temporary file until the end.

use std::{
    cell::Cell,
    collections::{BTreeMap, VecDeque},
    fs::File,
    io::{self, BufReader, BufWriter, Read, Seek as _},
    ops::Range,
    os::unix::ffi::OsStrExt as _,
    panic::resume_unwind,
    path::{Path, PathBuf},
    sync::mpsc,
    thread,
};

use archive::{Entry, Special, Unreadable};
use serde_bytes::ByteBuf;

use super::{chunks::Chunks, compression, sink::StoreSink};
use crate::{
    Error, Summary, VolumeId,
    blocks::{Blocks, CHUNK, Digests, digest, padded},
    frames,
    outline::{MAX_FILES, Outline},
    piece::{Attributes, Kind, Piece, RelativePath, Span},
    server::Sink as _,
};

/// The mode of folders that the archive only implies.
const FOLDER_MODE: u32 = 0o755;
const INVALID: &str = "is invalid, or conflicts with an earlier entry";
/// The most chunks that wait to be stored: 16 MiB.
const UNSTORED_CHUNKS: usize = 64;

/// Takes the chunks to store, with their digests.
type ToStore = mpsc::SyncSender<(Digests, Vec<u8>)>;

/// Follows the offset in an archive, if that is known.
struct Tracked<'a>(&'a mut dyn Read, &'a Cell<Option<u64>>);

/// The entries that have been read.
struct Entries {
    chunks: Chunks,
    /// All pieces, each with the number of its entry.
    pieces: BufWriter<File>,
    piece_count: u64,
    entry_count: u64,
    /// The number of the last entry for each path, by the path's digest.
    latest: BTreeMap<[u8; 12], u64>,
    /// The entry that each hard link refers to, by the link's number.
    hard_link_targets: BTreeMap<u64, u64>,
}

/// The snapshot that is being written.
struct Tree {
    sink: StoreSink,
    outline: Outline,
}

pub(super) fn read(chunks: Chunks, snapshot: PathBuf, input: &mut dyn Read, strip: usize) -> Result<Summary, Error> {
    let mut entries = Entries::new(chunks.clone())?;
    // Compressing and storing the chunks takes longer than reading and hashing them, so it gets its own thread.
    let common = thread::scope(|scope| {
        let (to_store, unstored): (ToStore, _) = mpsc::sync_channel(UNSTORED_CHUNKS);
        let storing = thread::Builder::new().spawn_scoped(scope, || {
            unstored.into_iter().try_for_each(|(digests, chunk)| store(&chunks, &digests, &chunk))
        })?;
        let common = entries.read(input, strip, to_store);
        storing.join().unwrap_or_else(|panic| resume_unwind(panic)).and(common)
    })?;

    let mut tree = Tree { sink: StoreSink::new(chunks, snapshot), outline: Outline::default() };
    tree.sink.prepare(vec![(VolumeId::ONLY, 0)])?;
    tree.sink.start_pass(VolumeId::ONLY)?;
    entries.replay(&mut tree)?;
    if common.parent().is_some() && tree.outline.is_folder(&common) == Some(true) {
        tree.outline.summary.top_folder = Some(common.display().to_string());
    }
    tree.sink.end_pass()?;
    tree.sink.commit()?;
    tree.outline.finish()
}

fn store(chunks: &Chunks, digests: &Digests, chunk: &[u8]) -> Result<(), Error> {
    if chunks.has(digests.id()) { Ok(()) } else { chunks.add(Blocks::of(digests, chunk)?, None) }
}

impl Read for Tracked<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.update(|offset| Some(offset? + count as u64));
        Ok(count)
    }
}

impl Entries {
    fn new(chunks: Chunks) -> Result<Self, Error> {
        let pieces = BufWriter::new(tempfile::tempfile_in(&chunks.folder)?);
        Ok(Self {
            chunks,
            pieces,
            piece_count: 0,
            entry_count: 0,
            latest: BTreeMap::new(),
            hard_link_targets: BTreeMap::new(),
        })
    }

    /// Reads a whole archive. Returns the first part that all of its paths have, or else the empty path.
    fn read(&mut self, input: &mut dyn Read, strip: usize, to_store: ToStore) -> Result<PathBuf, Error> {
        let (mut input, offset) = compression::open(input)?;
        let offset = Cell::new(offset);
        let mut common: Option<PathBuf> = None;
        archive::read_exactly(Tracked(&mut input, &offset), |mut entry| {
            if entry.details.special == Some(Special::Comment) || strip > 0 && !shorten(&mut entry, strip)? {
                return Ok(());
            }
            let top: PathBuf = entry.path.components().take(1).collect();
            common = Some(if common.as_ref().is_none_or(|known| *known == top) { top } else { PathBuf::new() });
            match self.add(&mut entry, &offset, &to_store) {
                Err(Error::Protocol) => Err(refusal(&entry.path, INVALID)),
                result => result,
            }
        })?;
        // A header that was overwritten with zeros looks like the end marker. The checksum of the compression also comes last.
        if compression::skip_zeros(&mut input).map_err(Unreadable::Input)? {
            return Err(Unreadable::Invalid.into());
        }
        common.ok_or_else(|| Error::Archive("the archive is empty".to_owned()))
    }

    fn add(&mut self, entry: &mut Entry<'_>, offset: &Cell<Option<u64>>, to_store: &ToStore) -> Result<(), Error> {
        check_readable(entry)?;
        let kind = match &entry.kind {
            archive::Kind::Outside => return Err(refusal(&entry.path, "points outside the volume")),
            // GNU tar writes this for a file that it has already packed.
            archive::Kind::HardLink(target) if *target == entry.path => return Ok(()),
            archive::Kind::HardLink(target) => Kind::HardLink(RelativePath::new(target)?),
            archive::Kind::File => Kind::File(hole(entry.size, 0..entry.size)),
            archive::Kind::Folder => Kind::Folder,
            archive::Kind::Symlink(target) => Kind::Symlink(ByteBuf::from(target.as_os_str().as_bytes())),
            archive::Kind::Special => Kind::Special,
        };
        let attributes = attributes(entry).ok_or(Error::Protocol)?;
        let piece = Piece { path: RelativePath::new(&entry.path)?, attributes, kind };
        piece.check()?;
        self.entry_count += 1;
        if let Kind::HardLink(target) = &piece.kind {
            let target = *self.latest.get(&key(target)).ok_or(Error::Protocol)?;
            let file = self.hard_link_targets.get(&target).copied().unwrap_or(target);
            self.hard_link_targets.insert(self.entry_count, file);
        }
        self.latest.insert(key(&piece.path), self.entry_count);
        if self.latest.len().max(self.hard_link_targets.len()) as u64 > MAX_FILES {
            return Err(Error::TooManyFiles);
        }
        if entry.size > 0 { self.add_file(&piece, entry, offset, to_store) } else { self.push(&piece) }
    }

    /// Stores the chunks of a file that have data, and describes the rest as holes.
    fn add_file(
        &mut self,
        file: &Piece,
        entry: &mut Entry<'_>,
        offset: &Cell<Option<u64>>,
        to_store: &ToStore,
    ) -> Result<(), Error> {
        let file_size = entry.size;
        let part = |span| Piece { kind: Kind::File(span), ..file.clone() };
        let mut extents = VecDeque::from(std::mem::take(&mut entry.extents));
        let mut described = 0;
        while let Some(next) = extents.front() {
            let start = next.start / CHUNK * CHUNK;
            let end = file_size.min(start + CHUNK);
            let before = offset.get();
            let chunk = read_chunk(entry.content, &mut extents, start..end)?;
            let span = Span { file_size, start, end, digests: Digests::of(&chunk) };
            if span.is_zero() {
                continue;
            }
            let in_one_piece = before.filter(|before| offset.get() == Some(before + span.length()));
            match self.chunks.archive.as_ref().zip(in_one_piece) {
                Some((archive, offset)) => archive.insert(span.digests.id(), offset, &chunk),
                // If the other thread has failed, its error replaces this one.
                None => to_store.send((span.digests.clone(), chunk)).or(Err(Error::Disconnected))?,
            }
            if described < start {
                self.push(&part(hole(file_size, described..start)))?;
            }
            self.push(&part(span))?;
            described = end;
        }
        if described < file_size {
            self.push(&part(hole(file_size, described..file_size)))?;
        }
        Ok(())
    }

    fn push(&mut self, piece: &Piece) -> Result<(), Error> {
        self.chunks.check_space()?;
        self.piece_count += 1;
        Ok(frames::write(&mut self.pieces, &(self.entry_count, piece))?)
    }

    /// Adds the pieces to the tree, unless a later entry has replaced them.
    fn replay(&mut self, tree: &mut Tree) -> Result<(), Error> {
        // A file with hard links is written under the first of its names that stays, and the other names link to that.
        let mut first_names = BTreeMap::new();
        self.for_each_piece(|entries, number, piece| {
            if let Some(file) = entries.hard_link_targets.get(&number)
                && entries.is_latest(number, &piece)
            {
                first_names.entry(*file).or_insert(piece.path);
            }
            Ok(())
        })?;
        self.for_each_piece(|entries, number, mut piece| {
            let is_latest = entries.is_latest(number, &piece);
            if let Some(file) = entries.hard_link_targets.get(&number) {
                match first_names.get(file) {
                    Some(first) if is_latest && *first != piece.path => piece.kind = Kind::HardLink(first.clone()),
                    _ => return Ok(()),
                }
            } else {
                match first_names.get_mut(&number) {
                    Some(first) if is_latest => first.clone_from(&piece.path),
                    Some(first) => piece.path = first.clone(),
                    None if is_latest => {}
                    None => return Ok(()),
                }
            }
            match tree.add(&piece) {
                Err(Error::Protocol) => Err(refusal(&piece.path, INVALID)),
                result => result,
            }
        })
    }

    fn is_latest(&self, number: u64, piece: &Piece) -> bool {
        self.latest.get(&key(&piece.path)) == Some(&number)
    }

    fn for_each_piece(&mut self, mut take: impl FnMut(&Self, u64, Piece) -> Result<(), Error>) -> Result<(), Error> {
        self.pieces.rewind()?;
        let mut input = BufReader::new(self.pieces.get_ref());
        for _ in 0..self.piece_count {
            let (number, piece) = frames::read(&mut input)?;
            take(self, number, piece)?;
        }
        Ok(())
    }
}

fn key(path: &Path) -> [u8; 12] {
    digest(path.as_os_str().as_bytes())
}

impl Tree {
    /// Adds a piece, after any folders above it that the archive hasn't described yet.
    fn add(&mut self, piece: &Piece) -> Result<(), Error> {
        let above = piece.path.ancestors().skip(1);
        let implied: Vec<_> = above.take_while(|folder| self.outline.is_folder(folder).is_none()).collect();
        for folder in implied.into_iter().rev() {
            let attributes =
                Attributes { mode: FOLDER_MODE, extended: Vec::new(), is_partial: false, ..piece.attributes };
            self.offer(&Piece { path: RelativePath::new(folder)?, attributes, kind: Kind::Folder })?;
        }
        self.offer(piece)
    }

    fn offer(&mut self, piece: &Piece) -> Result<(), Error> {
        self.outline.add(piece)?;
        // The store already has the data.
        self.sink.offer(piece).map(drop)
    }
}

fn check_readable(entry: &Entry<'_>) -> Result<(), Error> {
    let problem = match entry.details.special {
        Some(Special::Sparse) => "is in an old format for sparse files: create the archive without --sparse-version",
        Some(Special::Unknown) => "has an unknown type",
        _ if entry.details.lacks_files => {
            "lacks some of its files, because the archive is incremental: unpack it and those before it with `tar -xG`, \
             and import that folder"
        }
        Some(Special::DeviceOrPipe | Special::Comment) | None => return Ok(()),
    };
    Err(refusal(&entry.path, problem))
}

fn hole(file_size: u64, range: Range<u64>) -> Span {
    Span { file_size, start: range.start, end: range.end, digests: Digests::default() }
}

/// Reads a range of a file, and removes what it has read from the extents.
fn read_chunk(
    content: &mut dyn Read,
    extents: &mut VecDeque<Range<u64>>,
    range: Range<u64>,
) -> Result<Vec<u8>, Unreadable> {
    let mut chunk = padded(range.end - range.start);
    while let Some(extent) = extents.front_mut()
        && extent.start < range.end
    {
        let end = extent.end.min(range.end);
        let part = &mut chunk[(extent.start - range.start) as usize..(end - range.start) as usize];
        content.read_exact(part).map_err(|error| error.downcast().unwrap_or(Unreadable::Truncated))?;
        extent.start = end;
        if extent.is_empty() {
            extents.pop_front();
        }
    }
    Ok(chunk)
}

/// Removes the first parts of an entry's paths; returns `false` for a folder above the new root.
fn shorten(entry: &mut Entry<'_>, parts: usize) -> Result<bool, Error> {
    let shorten = |path: &mut PathBuf| *path = path.components().skip(parts).collect();
    let depth = entry.path.components().count();
    match &mut entry.kind {
        archive::Kind::Folder if depth < parts => return Ok(false),
        archive::Kind::Folder | archive::Kind::Special => {}
        _ if depth <= parts => {
            return Err(refusal(&entry.path, "has fewer leading folders than --strip-components removes"));
        }
        archive::Kind::HardLink(target) => shorten(target),
        archive::Kind::File | archive::Kind::Symlink(_) | archive::Kind::Outside => {}
    }
    shorten(&mut entry.path);
    Ok(true)
}

fn attributes(entry: &Entry<'_>) -> Option<Attributes> {
    let details = &entry.details;
    let plain = tree::Attributes {
        mode: Some(entry.mode? | details.special_bits),
        modified: Some(details.modified.unwrap_or((entry.modified.unwrap_or_default(), 0))),
        owner: Some((details.user.try_into().ok()?, details.group.try_into().ok()?)),
    };
    let mut extended = tree::Extended { values: Vec::new(), is_partial: details.is_partial };
    for (name, value) in &details.extended {
        extended.add(name, Some(value));
    }
    Some(Attributes::new(plain, extended))
}

fn refusal(path: &Path, problem: &str) -> Error {
    let shown = if path.is_empty() { Path::new(".") } else { path };
    Error::Archive(format!("'{}' in the archive {problem}", shown.display()))
}
