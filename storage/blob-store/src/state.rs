//! The store's knowledge of its folder: blobs, transfers, trees, and the space that they take.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::Arc,
};

use kernel::{Digest, Span, Time};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{StoreError, UploadId, manifest::Attributes, pieces::Transfer, unfinished::Upload};

/// The time of the last use or progress. `None` stands for a time since the last cleaning, which replaces it by its
/// own: reads and writes have no time.
pub(crate) type LastUse = Option<Time>;

/// The contents of the folder. Locked for moments only: never while bytes of blobs are read or written.
#[derive(Default)]
pub(crate) struct State {
    /// The quota, in bytes.
    pub(crate) limit: u64,
    /// The free bytes of the disk that stay for others.
    pub(crate) floor: u64,
    /// A folder on that disk.
    pub(crate) disk: PathBuf,
    /// The bytes of blobs, transfers and trees.
    pub(crate) used: u64,
    pub(crate) blobs: BTreeMap<Digest, KnownBlob>,
    /// By their [names](crate::Store::copy_name).
    pub(crate) copies: BTreeMap<Digest, KnownCopy>,
    /// The names of the senders' finished copies.
    pub(crate) receipts: BTreeMap<Digest, LastUse>,
    pub(crate) uploads: BTreeMap<UploadId, KnownUpload>,
    pub(crate) trees: BTreeMap<Digest, Tree>,
    /// The blobs and copies that only workloads of other nodes have needed.
    pub(crate) guests: BTreeSet<Digest>,
    /// The number of [`Copy`](crate::Copy) values so far.
    pub(crate) claimants: u64,
}

pub(crate) struct KnownBlob {
    pub(crate) size: u64,
    pub(crate) last_use: LastUse,
    /// Whether it has lost its last revision since it was stored or touched. Otherwise it may belong to an upload whose other
    /// files still arrive. A restart sets it for all blobs, since clients then look for their files again.
    pub(crate) is_replaced: bool,
    /// The time of modification at which its content was found whole, if the file can't keep a seal.
    pub(crate) checked: Option<std::time::SystemTime>,
    /// Whether its file has the attributes of a packed folder instead of a seal.
    pub(crate) has_attributes: bool,
}

/// An unfinished copy. Its whole size counts.
pub(crate) struct KnownCopy {
    pub(crate) transfer: Arc<Transfer>,
    /// The number of callers that take part.
    pub(crate) callers: usize,
    pub(crate) last_progress: LastUse,
}

/// An unfinished upload.
pub(crate) struct KnownUpload {
    pub(crate) upload: Arc<Mutex<Upload>>,
    /// The bytes that count, including those that are being written.
    pub(crate) reserved: u64,
    pub(crate) last_progress: LastUse,
    /// The time of the last progress that is on the disk.
    pub(crate) noted: LastUse,
}

/// A folder of files in `files/`.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Tree {
    /// The blobs that are linked here, and take no further space.
    pub(crate) blobs: BTreeSet<Digest>,
    /// The size of the files that were unpacked, or whose blob is gone.
    pub(crate) other_bytes: u64,
    /// The attributes of its single files, by which a start recognises their blobs as unchanged.
    #[serde(default)]
    pub(crate) attributes: BTreeSet<(Digest, Attributes)>,
    /// The size of a tree's files if its packs are in this store. Only those count towards the quota.
    #[serde(default)]
    pub(crate) uncounted_bytes: u64,
    /// An earlier version, and the bytes of the files that both link. These only count there.
    #[serde(skip)]
    pub(crate) shared: Option<(Digest, u64)>,
}

impl Tree {
    pub(crate) fn shared_bytes(&self) -> u64 {
        self.shared.map_or(0, |(_, bytes)| bytes)
    }
}

impl KnownBlob {
    pub(crate) const fn new(size: u64, last_use: LastUse, is_replaced: bool) -> Self {
        Self { size, last_use, is_replaced, checked: None, has_attributes: false }
    }
}

impl State {
    /// Returns the bytes that are left of the quota.
    pub(crate) fn free(&self) -> u64 {
        self.limit.saturating_sub(self.used)
    }

    /// Returns the free bytes of the disk above its floor.
    pub(crate) fn free_on_disk(&self) -> u64 {
        // A failed measurement says nothing; a full disk then fails the write.
        let disk = rustix::fs::statvfs(&self.disk).map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        disk.saturating_sub(self.floor)
    }

    /// Counts `needed` more bytes, if they fit.
    pub(crate) fn reserve(&mut self, needed: u64) -> Result<(), StoreError> {
        let free = self.free();
        if needed > free {
            return Err(StoreError::Full { needed, free });
        }
        let free = self.free_on_disk();
        if needed > free {
            return Err(StoreError::DiskFull { needed, free });
        }
        self.used += needed;
        Ok(())
    }

    /// Counts `bytes` less.
    pub(crate) fn release(&mut self, bytes: u64) {
        self.used = self.used.saturating_sub(bytes);
    }

    /// Forgets a blob whose file is gone. Trees may still have its bytes.
    pub(crate) fn forget(&mut self, digest: Digest) {
        let Some(KnownBlob { size, .. }) = self.blobs.remove(&digest) else { return };
        let holders = self.trees.values_mut().filter_map(|tree| tree.blobs.remove(&digest).then_some(tree));
        // All links lead to the same bytes, so they count once.
        if let Some(tree) = holders.reduce(|first, _| first) {
            tree.other_bytes += size;
        } else {
            self.release(size);
        }
    }

    /// Forgets a folder, and returns it with the bytes that still count for it. Later versions take over the files that they share.
    pub(crate) fn forget_tree(&mut self, manifest: Digest) -> Option<Tree> {
        let mut gone = self.trees.remove(&manifest)?;
        let own = gone.other_bytes;
        for later in self.trees.values_mut() {
            let Some((_, shared)) = later.shared.take_if(|(base, _)| *base == manifest) else { continue };
            // Beyond its own bytes, they count for a still earlier version.
            let moved = if gone.shared.is_some() { shared.min(own) } else { shared };
            later.shared = gone.shared.map(|(earlier, _)| (earlier, shared - moved));
            later.other_bytes += moved;
            self.used += moved.saturating_sub(gone.other_bytes);
            gone.other_bytes = gone.other_bytes.saturating_sub(moved);
        }
        Some(gone)
    }

    /// Returns the blobs that are linked in trees.
    pub(crate) fn linked(&self) -> BTreeSet<Digest> {
        self.trees.values().flat_map(|tree| tree.blobs.iter().copied()).collect()
    }
}

/// Returns how long something has been idle, and notes that time.
pub(crate) fn idle(last: &mut LastUse, now: Time) -> Span {
    // After a correction of the clock, the noted time can be in the future.
    let noted = last.map_or(now, |last| last.min(now));
    *last = Some(noted);
    now.since(noted)
}
