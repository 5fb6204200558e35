//! Divides an index into *pages*, so that a receiver who has another version only needs those that differ.
//!
//! The paths decide where a page ends, so adding or removing an entry leaves the other pages as they are.
//!
//! ```text
//! outline   (length: u32  BLAKE3 digest) for each page
//! ```

use std::{collections::BTreeMap, io, ops::Range, os::unix::ffi::OsStrExt as _};

use super::{ChunkDigest, Index, digest_of, invalid, take};

/// A page of this size may end. One path in 256 then ends it, which gives a tree of 100,000 files an outline as long as a page.
const LEAST_PAGE: usize = 4 << 10;
/// A page of this size ends, since it has the many digests of a large file.
const FULL_PAGE: usize = 64 << 10;

/// The lengths and digests of an index's pages.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Outline(Vec<Page>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Page {
    length: u32,
    digest: ChunkDigest,
}

impl Outline {
    /// The most bytes of an outline, for the longest index in the shortest pages.
    pub const MAX_BYTES: u64 = (Index::MAX_BYTES / LEAST_PAGE as u64 + 1) * size_of::<Page>() as u64;

    pub fn of(index: &Index) -> Self {
        Self(pages(index).map(|(page, _)| page).collect())
    }

    pub fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|page| page.length.to_le_bytes().into_iter().chain(page.digest)).collect()
    }

    pub fn decode(mut bytes: &[u8]) -> io::Result<Self> {
        let mut outline = Self::default();
        while !bytes.is_empty() {
            let (length, digest) = take(&mut bytes).zip(take(&mut bytes)).ok_or_else(wrong_outline)?;
            outline.0.push(Page { length: u32::from_le_bytes(length), digest });
        }
        if outline.index_bytes() > Index::MAX_BYTES { Err(wrong_outline()) } else { Ok(outline) }
    }

    /// Returns the length of its index.
    pub fn index_bytes(&self) -> u64 {
        self.0.iter().map(|page| u64::from(page.length)).sum()
    }

    /// Returns the parts of its index that `base` doesn't have.
    pub fn missing(&self, base: &Index) -> Vec<Range<u64>> {
        let known: BTreeMap<_, _> = pages(base).collect();
        let mut missing: Vec<Range<u64>> = Vec::new();
        let mut start = 0;
        for page in &self.0 {
            let end = start + u64::from(page.length);
            match missing.last_mut() {
                _ if known.contains_key(page) => {}
                Some(last) if last.end == start => last.end = end,
                Some(_) | None => missing.push(start..end),
            }
            start = end;
        }
        missing
    }

    /// Builds its index from `base`, and the bytes of the [missing](Self::missing) parts.
    pub fn assemble(&self, base: &Index, mut missing: Vec<u8>) -> io::Result<Index> {
        let known: BTreeMap<_, _> = pages(base).collect();
        // The index grows from its end in the same buffer, so that a large one isn't in memory twice.
        let mut unplaced = missing.len();
        let mut end = self.index_bytes() as usize;
        if unplaced > end {
            return Err(wrong_outline());
        }
        missing.resize(end, 0);
        let mut bytes = missing;
        for page in self.0.iter().rev() {
            let start = end - page.length as usize;
            if let Some(known) = known.get(page) {
                bytes[start..end].copy_from_slice(known);
            } else {
                let source = unplaced.checked_sub(page.length as usize).ok_or_else(wrong_outline)?;
                bytes.copy_within(source..unplaced, start);
                unplaced = source;
                if digest_of(&bytes[start..end]) != page.digest {
                    return Err(wrong_outline());
                }
            }
            end = start;
        }
        Index::decode(bytes)
    }
}

fn pages(index: &Index) -> impl Iterator<Item = (Page, &[u8])> {
    let mut start = 0;
    index.items().filter_map(move |item| {
        let end = item.end().index;
        let bytes = &index.bytes[start..end];
        let is_last = end == index.bytes.len();
        let is_boundary = bytes.len() >= LEAST_PAGE && digest_of(item.path.as_os_str().as_bytes())[0] == 0;
        if !is_last && !is_boundary && bytes.len() < FULL_PAGE {
            return None;
        }
        start = end;
        Some((Page { length: bytes.len() as u32, digest: digest_of(bytes) }, bytes))
    })
}

fn wrong_outline() -> io::Error {
    invalid("its index doesn't match its outline")
}
