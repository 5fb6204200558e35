//! A version of a tree whose packs are files on this machine.

use std::{
    fs::File,
    io::{self, Write},
    ops::Range,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use super::{Changes, Extent, Extents, Listing, Moving, Places, Salt, outside};
use crate::{
    Entry, Index, Located, chunk_ranges,
    index::{digest_of, invalid},
    tar_writer::padding,
};

/// The most bytes that are read at once.
const PIECE: u64 = 1 << 20;

#[derive(Default)]
pub struct Stored {
    pub index: Index,
    pub extents: Extents,
    pub packs: Vec<PathBuf>,
}

/// Keeps the last pack open, since the next extent is usually in it too.
struct Reader<'a> {
    tree: &'a Stored,
    open: Option<(u32, File)>,
    buffer: Vec<u8>,
}

impl Stored {
    /// Reads a tar archive, which becomes the only pack.
    pub fn of_tar(path: &Path) -> io::Result<Self> {
        let mut listing = Listing::default();
        let mut places = Places::default();
        archive::read_file(path, &mut |member, location| {
            let mut offset = location.offset;
            listing.insert(&Entry::from(&member), member.content, &mut |digest, chunk| {
                places.insert(digest, 0, offset);
                offset += chunk.len() as u64;
                Ok(())
            })
        })?;
        let index = listing.index()?;
        Ok(Self { extents: places.extents_of(&index)?, index, packs: vec![path.to_owned()] })
    }

    /// Returns the next version, whose new chunks are in `pack`. Call [`Self::check_pack`] unless its sender is trusted.
    pub fn changed(&self, changes: Changes, pack: &Path) -> io::Result<Self> {
        let (index, extents) = changes.apply(&self.index, &self.extents, self.packs.len() as u32)?;
        Ok(Self { index, extents, packs: self.packs.iter().cloned().chain([pack.to_owned()]).collect() })
    }

    /// Compares the chunks in one pack with their digests.
    pub fn check_pack(&self, path: &Path) -> io::Result<()> {
        let mut reader = Reader::new(self);
        let is_there = |extent: Extent| self.packs.get(extent.pack as usize).is_none_or(|pack| pack == path);
        for (digest, range) in self.index.chunks() {
            if self.extents.locate(range.clone())?.any(is_there) && digest_of(reader.read(range)?) != *digest {
                return Err(damaged());
            }
        }
        Ok(())
    }

    /// Stops using the packs that are mostly outdated, after copying the rest of them into files that `create` names.
    pub fn repack(&mut self, moving: Moving, create: &dyn Fn() -> PathBuf) -> io::Result<()> {
        let sizes = self.packs.iter().map(|pack| Ok(pack.metadata()?.len())).collect::<io::Result<Vec<_>>>()?;
        let repacking = self.extents.repack(&sizes, moving)?;
        let mut packs = Vec::from_iter(repacking.kept.iter().map(|number| self.packs[*number].clone()));
        let mut reader = Reader::new(self);
        for moved in repacking.moved {
            let path = create();
            let mut file = File::create_new(&path)?;
            file.write_all(&Salt::default())?;
            for Extent { pack, offset, length } in moved {
                for piece in pieces(offset..offset + length) {
                    reader.buffer.clear();
                    reader.append(Extent { pack, offset: piece.start, length: piece.end - piece.start })?;
                    file.write_all(&reader.buffer)?;
                }
            }
            file.sync_data()?;
            packs.push(path);
        }
        self.packs = packs;
        self.extents = repacking.extents;
        Ok(())
    }

    /// Copies a part of the content, without checking it.
    pub fn copy(&self, range: Range<u64>, to: &mut dyn Write) -> io::Result<()> {
        let mut reader = Reader::new(self);
        pieces(range).try_for_each(|piece| to.write_all(reader.read(piece)?))
    }

    /// Returns the number of bytes that [`Self::write_tar`] writes.
    pub fn tar_size(&self) -> io::Result<u64> {
        let size =
            |entry: Entry| Ok(entry.tar_headers(None)?.len() as u64 + entry.size.next_multiple_of(archive::BLOCK));
        self.index.entries().map(size).sum()
    }

    /// Writes all entries as tar, without an end marker.
    ///
    /// # Errors
    /// `InvalidData` if a chunk doesn't match its digest.
    pub fn write_tar(&self, to: &mut dyn Write) -> io::Result<()> {
        let mut reader = Reader::new(self);
        for Located { entry, offset, digests } in self.index.located() {
            to.write_all(&entry.tar_headers(None)?)?;
            for (range, digest) in chunk_ranges(entry.size).zip(digests) {
                let chunk = reader.read(offset + range.start..offset + range.end)?;
                if digest_of(chunk) != *digest {
                    return Err(damaged());
                }
                to.write_all(chunk)?;
            }
            to.write_all(padding(entry.size))?;
        }
        Ok(())
    }
}

impl<'a> Reader<'a> {
    const fn new(tree: &'a Stored) -> Self {
        Self { tree, open: None, buffer: Vec::new() }
    }

    fn read(&mut self, range: Range<u64>) -> io::Result<&[u8]> {
        self.buffer.clear();
        for extent in self.tree.extents.locate(range)? {
            self.append(extent).map_err(|error| match error.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof => damaged(),
                _ => error,
            })?;
        }
        Ok(&self.buffer)
    }

    fn append(&mut self, Extent { pack, offset, length }: Extent) -> io::Result<()> {
        let file = match self.open.take() {
            Some((number, file)) if number == pack => file,
            Some(_) | None => File::open(self.tree.packs.get(pack as usize).ok_or_else(outside)?)?,
        };
        let start = self.buffer.len();
        self.buffer.resize(start + length as usize, 0);
        file.read_exact_at(&mut self.buffer[start..], offset)?;
        self.open = Some((pack, file));
        Ok(())
    }
}

fn pieces(range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
    let end = range.end;
    range.step_by(PIECE as usize).map(move |start| start..end.min(start.saturating_add(PIECE)))
}

fn damaged() -> io::Error {
    invalid("its stored content is damaged")
}
