//! Turns entries into an index, and into packs of the chunks that a base doesn't have anywhere. It reads each file once.

use std::{
    collections::BTreeMap,
    io::{self, Read},
};

use super::{
    Extent, Extents, Salt,
    changes::{BASE, Changes},
};
use crate::{
    ChunkDigest, Entry, Index,
    index::{chunk_lengths, digest_of, encode},
};

/// What has become of some content.
pub enum Packed {
    /// The next pack is complete.
    Pack(Vec<u8>),
    /// This many bytes don't need to be sent.
    Known(u64),
}

/// Takes the entries of a tree in the order of their paths. The same entries, base and salt always give the same packs.
pub struct PackWriter<'a> {
    base: &'a Index,
    salt: Salt,
    pack_size: usize,
    output: &'a mut dyn FnMut(Packed) -> io::Result<()>,
    index: Vec<u8>,
    extents: Extents,
    /// The pack and the offset of each chunk so far, as [`Changes`] counts them.
    places: BTreeMap<ChunkDigest, (u32, u64)>,
    pack: Vec<u8>,
    number: u32,
}

impl<'a> PackWriter<'a> {
    /// A pack ends with the chunk that brings it to `pack_size`.
    pub fn new(
        base: &'a Index,
        salt: Salt,
        pack_size: usize,
        output: &'a mut dyn FnMut(Packed) -> io::Result<()>,
    ) -> Self {
        let places = base.chunks().map(|(digest, range)| (*digest, (BASE, range.start))).collect();
        let extents = Extents::default();
        Self { base, salt, pack_size, output, index: Vec::new(), extents, places, pack: salt.into(), number: BASE + 1 }
    }

    /// Adds a folder or a link.
    pub fn add(&mut self, entry: &Entry) -> io::Result<()> {
        encode(entry, &[], &mut self.index)
    }

    /// Returns whether a file with these digests needn't be read.
    pub fn knows(&self, digests: &[ChunkDigest]) -> bool {
        digests.iter().all(|digest| self.places.contains_key(digest))
    }

    /// Adds a file that it [knows](Self::knows).
    pub fn add_known(&mut self, entry: &Entry, digests: &[ChunkDigest]) -> io::Result<()> {
        for (digest, length) in digests.iter().zip(chunk_lengths(entry.size)) {
            let &(pack, offset) = self.places.get(digest).ok_or(io::ErrorKind::InvalidInput)?;
            self.extents.push(Extent { pack, offset, length })?;
        }
        (self.output)(Packed::Known(entry.size))?;
        encode(entry, digests, &mut self.index)
    }

    /// Adds a file, and returns its digests.
    ///
    /// # Errors
    /// `UnexpectedEof` if the content is shorter than the entry says.
    pub fn add_file(&mut self, entry: &Entry, content: &mut dyn Read) -> io::Result<Vec<ChunkDigest>> {
        let mut digests = Vec::new();
        for length in chunk_lengths(entry.size) {
            let start = self.pack.len();
            self.pack.resize(start + length as usize, 0);
            content.read_exact(&mut self.pack[start..])?;
            let digest = digest_of(&self.pack[start..]);
            digests.push(digest);

            let here = (self.number, start as u64);
            let (pack, offset) = *self.places.entry(digest).or_insert(here);
            self.extents.push(Extent { pack, offset, length })?;
            if (pack, offset) != here {
                self.pack.truncate(start);
                (self.output)(Packed::Known(length))?;
            } else if self.pack.len() >= self.pack_size {
                self.end_pack()?;
            }
        }
        encode(entry, &digests, &mut self.index)?;
        Ok(digests)
    }

    /// Passes on the last pack.
    pub fn finish(mut self) -> io::Result<(Index, Changes)> {
        if self.pack.len() > self.salt.len() {
            self.end_pack()?;
        }
        let index = Index::decode(self.index)?;
        let changes = Changes::new(self.base, &index, self.extents);
        Ok((index, changes))
    }

    fn end_pack(&mut self) -> io::Result<()> {
        self.number += 1;
        let pack = std::mem::replace(&mut self.pack, self.salt.into());
        (self.output)(Packed::Pack(pack))
    }
}
