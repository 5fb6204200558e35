//! Remembers the digests of large files that have not changed, so that a paused workload waits only for the others.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io,
};

use system::files::{Stamp, has_reliable_times};

use crate::{
    blocks::{CHUNK, Digests},
    contents,
};

/// 32 GiB of files, in about 80 MiB of memory.
const MAX_CHUNKS: usize = 1 << 17;

pub(super) struct Cache {
    settled_before: Option<i64>,
    flushed: BTreeSet<Stamp>,
    chunks: BTreeMap<(Stamp, u64), Digests>,
}

impl Cache {
    pub(super) const fn new(settled_before: Option<i64>) -> Self {
        Self { settled_before, flushed: BTreeSet::new(), chunks: BTreeMap::new() }
    }

    /// Returns the digests of a chunk, and the chunk itself if it had to be read.
    pub(super) fn digests(
        &mut self,
        file: &File,
        stamp: Stamp,
        start: u64,
        length: u64,
    ) -> io::Result<(Digests, Option<Vec<u8>>)> {
        if let Some(known) = self.chunks.get(&(stamp, start)) {
            return Ok((known.clone(), None));
        }
        let is_cacheable = stamp.size >= CHUNK
            && self.chunks.len() < MAX_CHUNKS
            && self.settled_before.is_some_and(|time| stamp.changed.0 < time)
            && (self.flushed.contains(&stamp) || flush(file));
        let chunk = contents::chunk(file, start, length)?;
        let digests = Digests::of(&chunk);
        if is_cacheable {
            self.flushed.insert(stamp);
            self.chunks.insert((stamp, start), digests.clone());
        }
        Ok((digests, Some(chunk)))
    }
}

/// Returns whether any later write will update the file's `ctime`.
fn flush(file: &File) -> bool {
    has_reliable_times(file) && file.sync_data().is_ok()
}
