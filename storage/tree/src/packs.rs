//! Says where the content of a stored tree is.
//!
//! A *pack* is a salt, followed by chunks without any framing. A new version adds packs with its new chunks, and refers to the earlier
//! packs for the others. The salt keeps anybody who sees the digest of a pack from testing guesses about it.
//!
//! ```text
//! extents   (pack: u32  offset: u64  length: u64) for each run of the content, little-endian
//! ```

mod changes;
mod listing;
mod stored;
mod writer;

use std::{collections::BTreeMap, io, ops::Range};

pub use self::{
    changes::Changes,
    listing::{Listing, Places, implied_folders},
    stored::Stored,
    writer::{PackWriter, Packed},
};
use crate::index::{invalid, take};

/// A pack below this size is small, or below the share of all packs that [`MAX_LARGE_PACKS`] leaves.
const SMALL_PACK: u64 = 1 << 20;
/// Half of what fits into a manifest.
const MAX_LARGE_PACKS: u64 = 12_000;
/// Each version adds a small pack. This many are joined.
const MAX_SMALL_PACKS: usize = 64;
/// A new pack for moved content ends at this size, so that moving it again takes no longer.
const MOVED_PACK: u64 = 16 << 20;

pub type Salt = [u8; 32];

/// Some bytes of a pack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Extent {
    pub pack: u32,
    pub offset: u64,
    pub length: u64,
}

/// The extents that make up some content, each with its offset there.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Extents(Vec<(u64, Extent)>);

/// The packs whose content moves to new ones. Small packs are also joined, if there are many.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moving {
    Nothing,
    /// Those that are less than half used.
    Sparse,
    /// Those with any unused content.
    Unused,
}

/// The packs that a tree should have.
pub struct Repacking {
    /// The numbers of those that stay.
    pub kept: Vec<usize>,
    /// What follows the salt in each further pack.
    pub moved: Vec<Vec<Extent>>,
    /// The content in these packs.
    pub extents: Extents,
}

impl Extent {
    const fn end(self) -> u64 {
        self.offset + self.length
    }
}

impl Extents {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (_, Extent { pack, offset, length }) in &self.0 {
            bytes.extend(pack.to_le_bytes());
            bytes.extend(offset.to_le_bytes());
            bytes.extend(length.to_le_bytes());
        }
        bytes
    }

    pub fn decode(mut bytes: &[u8]) -> io::Result<Self> {
        let mut extents = Self::default();
        while !bytes.is_empty() {
            extents.push(read_extent(&mut bytes).ok_or_else(outside)?)?;
        }
        Ok(extents)
    }

    /// Returns the extents with a range of the content.
    pub fn locate(&self, range: Range<u64>) -> io::Result<impl Iterator<Item = Extent>> {
        if range.is_empty() || range.end > self.content() {
            return Err(outside());
        }
        let first = self.0.partition_point(|(start, extent)| start + extent.length <= range.start);
        let overlapping = self.0[first..].iter().take_while(move |(start, _)| *start < range.end);
        Ok(overlapping.map(move |(start, extent)| {
            let skipped = range.start.saturating_sub(*start);
            let length = extent.length.min(range.end - start) - skipped;
            Extent { pack: extent.pack, offset: extent.offset + skipped, length }
        }))
    }

    /// Drops the unused ones among packs of these sizes, and empties some others.
    pub fn repack(&self, sizes: &[u64], moving: Moving) -> io::Result<Repacking> {
        let runs = self.runs();
        let mut used = vec![0; sizes.len()];
        for run in &runs {
            sizes.get(run.pack as usize).filter(|size| run.end() <= **size).ok_or_else(outside)?;
            used[run.pack as usize] += run.length;
        }
        let small = SMALL_PACK.max(sizes.iter().sum::<u64>() / MAX_LARGE_PACKS);
        let has_many_small = sizes.iter().filter(|size| **size < small).count() > MAX_SMALL_PACKS;
        let mut kept = Vec::new();
        for (pack, size) in sizes.iter().enumerate() {
            let content = size.saturating_sub(size_of::<Salt>() as u64);
            let is_joined = has_many_small && *size < small;
            let is_moved = match moving {
                Moving::Nothing => false,
                Moving::Sparse => is_joined || used[pack] < content / 2,
                Moving::Unused => is_joined || used[pack] < content,
            };
            if used[pack] > 0 && !is_moved {
                kept.push(pack);
            }
        }

        let moved: Vec<_> = runs.into_iter().filter(|run| kept.binary_search(&(run.pack as usize)).is_err()).collect();
        let mut new_packs: Vec<Vec<Extent>> = Vec::new();
        let mut new_places = Vec::new();
        let mut end = u64::MAX;
        for run in &moved {
            if end >= MOVED_PACK.max(small) {
                new_packs.push(Vec::new());
                end = size_of::<Salt>() as u64;
            }
            let number = new_packs.len() - 1;
            new_packs[number].push(*run);
            new_places.push((kept.len() + number, end));
            end += run.length;
        }
        let mut extents = Self::default();
        for &(_, extent) in &self.0 {
            let (pack, offset) = match kept.binary_search(&(extent.pack as usize)) {
                Ok(pack) => (pack, extent.offset),
                Err(_) => {
                    let run = moved.partition_point(|run| (run.pack, run.end()) <= (extent.pack, extent.offset));
                    let (pack, offset) = new_places[run];
                    (pack, offset + (extent.offset - moved[run].offset))
                }
            };
            extents.push(Extent { pack: pack as u32, offset, length: extent.length })?;
        }
        Ok(Repacking { kept, moved: new_packs, extents })
    }

    /// Numbers the packs in the order of their first use, so that this doesn't depend on a tree's history. Returns their old numbers.
    pub fn renumber(&mut self) -> Vec<usize> {
        let mut order = Vec::new();
        let mut numbers = BTreeMap::new();
        for (_, extent) in &mut self.0 {
            extent.pack = *numbers.entry(extent.pack).or_insert_with(|| {
                order.push(extent.pack as usize);
                order.len() as u32 - 1
            });
        }
        order
    }

    /// Returns the used parts of the packs, in order, and each only once.
    fn runs(&self) -> Vec<Extent> {
        let mut runs: Vec<_> = self.0.iter().map(|(_, extent)| *extent).collect();
        runs.sort_unstable();
        runs.dedup_by(|next, run| {
            let touches = next.pack == run.pack && next.offset <= run.end();
            if touches {
                run.length = run.end().max(next.end()) - run.offset;
            }
            touches
        });
        runs
    }

    fn content(&self) -> u64 {
        self.0.last().map_or(0, |(start, extent)| start + extent.length)
    }

    fn push(&mut self, next: Extent) -> io::Result<()> {
        let start = self.content();
        if next.length == 0 || start.max(next.offset).checked_add(next.length).is_none() {
            return Err(outside());
        }
        match self.0.last_mut() {
            Some((_, last)) if last.pack == next.pack && last.end() == next.offset => last.length += next.length,
            Some(_) | None => self.0.push((start, next)),
        }
        Ok(())
    }
}

fn read_extent(bytes: &mut &[u8]) -> Option<Extent> {
    let pack = u32::from_le_bytes(take(bytes)?);
    Some(Extent { pack, offset: u64::from_le_bytes(take(bytes)?), length: u64::from_le_bytes(take(bytes)?) })
}

fn outside() -> io::Error {
    invalid("its packs don't have its content")
}
