//! The differences of a tree from a *base*: an earlier version that the receiver has.
//!
//! ```text
//! changes   outline length: u64  outline  extents length: u64  extents  the pages that the base lacks
//! ```
//! In these extents, pack 0 stands for the content of the base, and the new packs follow it.

use std::io;

use super::{Extent, Extents, outside};
use crate::{
    Index, Outline,
    index::{invalid, take},
};

pub(super) const BASE: u32 = 0;

pub struct Changes {
    outline: Outline,
    extents: Extents,
    pages: Vec<u8>,
}

impl Changes {
    /// The most bytes of the changes to any tree. An extent is shorter than the digest of its first chunk.
    pub const MAX_BYTES: u64 = 2 * Index::MAX_BYTES;

    /// The number of the first new pack in the extents.
    pub const NEW_PACK: u32 = BASE + 1;

    pub fn new(base: &Index, index: &Index, extents: Extents) -> Self {
        let outline = Outline::of(index);
        let missing = outline.missing(base).into_iter();
        let pages: Vec<_> = missing.map(|range| &index.as_bytes()[range.start as usize..range.end as usize]).collect();
        Self { outline, extents, pages: pages.concat() }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for section in [self.outline.encode(), self.extents.encode()] {
            bytes.extend((section.len() as u64).to_le_bytes());
            bytes.extend(section);
        }
        bytes.extend_from_slice(&self.pages);
        bytes
    }

    pub fn decode(mut bytes: Vec<u8>) -> io::Result<Self> {
        let mut rest = bytes.as_slice();
        let outline = Outline::decode(read_section(&mut rest)?)?;
        let extents = Extents::decode(read_section(&mut rest)?)?;
        let start = bytes.len() - rest.len();
        bytes.drain(..start);
        Ok(Self { outline, extents, pages: bytes })
    }

    /// Returns the new version. In its extents, the new packs follow the `base_packs` of the base.
    pub fn apply(self, base: &Index, base_extents: &Extents, base_packs: u32) -> io::Result<(Index, Extents)> {
        let index = self.outline.assemble(base, self.pages)?;
        let mut extents = Extents::default();
        for (_, extent) in self.extents.0 {
            if extent.pack == BASE {
                base_extents.locate(extent.offset..extent.end())?.try_for_each(|old| extents.push(old))?;
            } else {
                let pack = base_packs.checked_add(extent.pack - 1).ok_or_else(outside)?;
                extents.push(Extent { pack, ..extent })?;
            }
            // No chunk is ever divided, so a short message can't fill the memory.
            if extents.0.len() > index.chunk_count() {
                return Err(outside());
            }
        }
        if extents.content() == index.content() { Ok((index, extents)) } else { Err(outside()) }
    }
}

fn read_section<'a>(bytes: &mut &'a [u8]) -> io::Result<&'a [u8]> {
    let length = take(bytes).and_then(|length| usize::try_from(u64::from_le_bytes(length)).ok());
    length.and_then(|length| bytes.split_off(..length)).ok_or_else(|| invalid("its changes are incomplete"))
}
