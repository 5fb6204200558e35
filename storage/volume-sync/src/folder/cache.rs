//! Remembers the digests of large files that have not changed, so that a paused workload waits only for the others.
//!
//! An unchanged `ctime` alone proves little. Timestamps are coarse, so it must also be old. And a write to a mapped page updates it
//! only if the page was clean, so the file is flushed before it is hashed.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{File, Metadata},
    io,
    os::unix::fs::MetadataExt as _,
};

use super::{contents, walk::inode};
use crate::blocks::{CHUNK, Digests};

/// The magic numbers of ext4, XFS and Btrfs. Others, such as tmpfs, may not notice writes to mapped pages at all.
const FILE_SYSTEMS: [u32; 3] = [0xEF53, 0x5846_5342, 0x9123_683E];
/// 32 GiB of files, in about 80 MiB of memory.
const MAX_CHUNKS: usize = 1 << 17;

/// The inode of a file, its size and its `ctime`.
type Version = ((u64, u64), u64, i64, i64);

pub(super) struct Cache {
    settled_before: Option<i64>,
    flushed: BTreeSet<Version>,
    chunks: BTreeMap<(Version, u64), Digests>,
}

impl Cache {
    pub(super) const fn new(settled_before: Option<i64>) -> Self {
        Self { settled_before, flushed: BTreeSet::new(), chunks: BTreeMap::new() }
    }

    pub(super) fn digests(&mut self, file: &File, metadata: &Metadata, start: u64, length: u64) -> io::Result<Digests> {
        let version = (inode(metadata), metadata.len(), metadata.ctime(), metadata.ctime_nsec());
        if let Some(known) = self.chunks.get(&(version, start)) {
            return Ok(known.clone());
        }
        let is_cacheable = metadata.len() >= CHUNK
            && self.chunks.len() < MAX_CHUNKS
            && self.settled_before.is_some_and(|time| metadata.ctime() < time)
            && (self.flushed.contains(&version) || flush(file));
        let digests = contents::digests(file, start, length)?;
        if is_cacheable {
            self.flushed.insert(version);
            self.chunks.insert((version, start), digests.clone());
        }
        Ok(digests)
    }
}

/// Returns whether any later write will update the file's `ctime`.
fn flush(file: &File) -> bool {
    rustix::fs::fstatfs(file).is_ok_and(|system| FILE_SYSTEMS.contains(&(system.f_type as u32)))
        && file.sync_data().is_ok()
}
