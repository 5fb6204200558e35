//! Guests: blobs that are here only for the workloads of other nodes. Without such a workload, they give way at once.

use std::{collections::BTreeSet, sync::Arc};

use kernel::Digest;

use crate::Store;

impl Store {
    /// Notes that blobs arrive for a workload of another node. Those that are here already don't become guests, and an upload or a
    /// [`touch`](Self::touch) ends that state. So does a restart.
    pub fn expect_guests(&self, digests: impl IntoIterator<Item = Digest>) {
        let mut state = self.state.lock();
        for digest in digests {
            if !state.blobs.contains_key(&digest) && !state.copies.contains_key(&digest) {
                state.guests.insert(digest);
            }
        }
    }

    /// Notes that a blob which the caller has just added is a guest.
    pub fn note_guest(&self, digest: Digest) {
        self.state.lock().guests.insert(digest);
    }

    /// Returns whether a blob is a guest.
    pub fn is_guest(&self, digest: Digest) -> bool {
        self.state.lock().guests.contains(&digest)
    }

    /// Returns the bytes that these blobs take or have reserved, together with the free ones of the quota and the disk. The digest
    /// of a manifest includes what has been unpacked for it.
    pub fn room_with(&self, digests: &BTreeSet<Digest>) -> u64 {
        let state = self.state.lock();
        let stored: u64 = digests.iter().filter_map(|digest| state.blobs.get(digest)).map(|blob| blob.size).sum();
        let trees = digests.iter().filter_map(|digest| state.trees.get(digest));
        let unpacked: u64 = trees.map(|tree| tree.other_bytes).sum();
        let copies = state.copies.values().map(|known| &known.transfer);
        let copies: Vec<_> = copies.filter(|copy| digests.contains(&copy.blob.digest)).map(Arc::clone).collect();
        let free = state.free();
        let free_on_disk = state.free_on_disk();
        drop(state);
        let reserved: u64 = copies.iter().map(|copy| copy.blob.size).sum();
        let written: u64 = copies.iter().map(|copy| copy.received()).sum();
        stored + unpacked + (free + reserved).min(free_on_disk.saturating_add(written))
    }
}
