//! Removes blobs that nothing names or uses, and transfers that have stopped.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc};

use kernel::{Digest, Span, Time};

use crate::{
    Store, StoreError, UploadId,
    error::During as _,
    folders::{Folders, PROGRESS},
    pieces::Transfer,
    state::{LastUse, State, idle},
};

/// How long an unused blob stays. A client that heard that the blob is here pushes its manifest within this time.
const BLOB_GRACE: Span = Span::secs(60 * 60);
/// The same if the library is nearly full, as after many pushes with the same tag.
const SHORT_GRACE: Span = Span::secs(60);
/// A store is nearly full if it has used this many times its free space: the rest is for uploads that grow as they arrive.
const NEARLY_FULL: u64 = 3;
/// How long a transfer without progress stays: a machine that is off at night can continue in the morning.
const TRANSFER_GRACE: Span = Span::secs(24 * 60 * 60);

/// The result of [`Store::clean`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Cleaned {
    /// The number of removed blobs.
    pub blobs: usize,
    /// The number of removed transfers.
    pub transfers: usize,
    /// The bytes that are free again.
    pub bytes: u64,
}

/// Files that have left their places, and the first failure.
struct Removal<'a> {
    folders: &'a Folders,
    taken: Vec<PathBuf>,
    failure: Result<(), StoreError>,
}

impl Removal<'_> {
    /// Takes a file out of its place, and returns whether that worked.
    fn take(&mut self, path: PathBuf) -> bool {
        match self.folders.take_out(&path).during("remove unused files of the library", &path) {
            Ok(taken) => {
                self.taken.extend(taken);
                true
            }
            Err(error) => {
                self.fail(error);
                false
            }
        }
    }

    fn take_transfer(&mut self, path: PathBuf) -> bool {
        self.take(path.with_extension(PROGRESS)) && self.take(path)
    }

    fn fail(&mut self, error: StoreError) {
        if self.failure.is_ok() {
            self.failure = Err(error);
        }
    }
}

impl Store {
    /// Removes blobs that are neither in `keep` nor linked in a tree, and that nobody has stored, opened or touched
    /// within the last hour. Removes transfers without progress for a day, and copies of blobs that are not in `keep` after an hour,
    /// unless a [`Copy`](crate::Copy) exists.
    ///
    /// While a transfer makes progress, the hour doesn't pass: nobody knows yet which blobs a pushed manifest will
    /// name. Uses before a restart, and those without a time, count as uses at the next cleaning. So call this
    /// regularly, such as every ten minutes. After a failure, the rest is cleaned nevertheless.
    pub fn clean(&self, now: Time, keep: &BTreeSet<Digest>) -> Result<Cleaned, StoreError> {
        self.clean_after(BLOB_GRACE, now, keep)
    }

    /// Does the same, but [replaced](Self::note_replaced) blobs only stay for a minute after their last use, and
    /// [guests](Self::expect_guests) not at all.
    ///
    /// # Errors
    /// After a failure, the rest is cleaned nevertheless.
    pub fn make_room(&self, now: Time, keep: &BTreeSet<Digest>) -> Result<Cleaned, StoreError> {
        self.clean_after(SHORT_GRACE, now, keep)
    }

    /// Does the same, but removes replaced blobs at once. This is the last resort, since a client may still be pulling them.
    ///
    /// # Errors
    /// After a failure, the rest is cleaned nevertheless.
    pub fn drop_replaced(&self, now: Time, keep: &BTreeSet<Digest>) -> Result<Cleaned, StoreError> {
        self.clean_after(Span::ZERO, now, keep)
    }

    /// Returns whether this many more bytes fit into the quota and on the disk.
    pub fn fits(&self, bytes: u64) -> bool {
        let state = self.state.lock();
        bytes <= state.free().min(state.free_on_disk())
    }

    /// Returns the bytes that would be free after [`Self::drop_replaced`] and the removal of all trees that aren't in `keep`.
    /// The blobs in `available` count as free, even if they must stay.
    pub fn free_without(&self, now: Time, keep: &BTreeSet<Digest>, available: &BTreeSet<Digest>) -> u64 {
        let capacity = self.capacity();
        let state = self.state.lock();
        let blobs = state.blobs.iter().filter(|(digest, known)| {
            let can_go = known.is_replaced || is_old(known.last_use, now) || state.guests.contains(digest);
            available.contains(digest) || can_go && !keep.contains(digest)
        });
        let trees = state.trees.iter().filter(|(manifest, _)| !keep.contains(manifest));
        let freed: u64 = blobs.map(|(_, known)| known.size).chain(trees.map(|(_, tree)| tree.other_bytes)).sum();
        capacity.saturating_sub(state.used.saturating_sub(freed))
    }

    /// Returns whether a blob stays even if nothing names it, because an upload may be about to do that.
    pub fn is_awaited(&self, digest: Digest, now: Time) -> bool {
        self.state.lock().blobs.get(&digest).is_some_and(|known| !known.is_replaced && !is_old(known.last_use, now))
    }

    /// Notes that these blobs belong to no unfinished upload, so that [`Self::make_room`] may remove them once nothing names them.
    pub fn note_replaced<'a>(&self, digests: impl IntoIterator<Item = &'a Digest>) {
        let mut state = self.state.lock();
        for digest in digests {
            if let Some(known) = state.blobs.get_mut(digest) {
                known.is_replaced = true;
            }
        }
    }

    /// Returns whether the quota or the disk is nearly full, or too small for a blob of this size. A blob of unknown size counts
    /// as large as the largest one here, whose next revision it may be.
    pub fn lacks_room_for(&self, size: Option<u64>) -> bool {
        let state = self.state.lock();
        let size = size.or_else(|| state.blobs.values().map(|known| known.size).max()).unwrap_or(0);
        state.free().min(state.free_on_disk()) < size.max(state.used / NEARLY_FULL)
    }

    fn clean_after(&self, grace: Span, now: Time, keep: &BTreeSet<Digest>) -> Result<Cleaned, StoreError> {
        let mut removal = Removal { folders: &self.folders, taken: Vec::new(), failure: Ok(()) };
        let mut state = self.state.lock();
        let used = state.used;
        let leaving = if grace < BLOB_GRACE { &state.guests - keep } else { BTreeSet::new() };
        let uploads = clean_uploads(&mut state, &mut removal, now);
        let copies = clean_copies(&mut state, &mut removal, now, keep, &leaving);
        clean_receipts(&mut state, &mut removal, now, keep, grace);
        let transfers = uploads.removed + copies.removed;
        let blobs =
            clean_blobs(&mut state, &mut removal, now, keep, grace, uploads.is_busy || copies.is_busy, &leaving);
        let State { guests, blobs: stored, copies: arriving, .. } = &mut *state;
        guests.retain(|guest| stored.contains_key(guest) || arriving.contains_key(guest) || keep.contains(guest));
        let cleaned = Cleaned { blobs, transfers, bytes: used.saturating_sub(state.used) };
        drop(state);

        for path in std::mem::take(&mut removal.taken) {
            if let Err(error) = durable::atomic::remove(&path).during("remove unused files of the library", &path) {
                removal.fail(error);
            }
        }
        let noted = uploads.noted.into_iter().map(|(id, last_progress)| self.note_upload(id, last_progress));
        for noted in noted.chain(copies.noted.iter().map(|transfer| self.note_copy(transfer))) {
            if let Err(error) = noted {
                removal.fail(error);
            }
        }
        removal.failure.map(|()| cleaned)
    }
}

fn is_old(last_use: LastUse, now: Time) -> bool {
    last_use.is_some_and(|last| now.since(last.min(now)) >= BLOB_GRACE)
}

/// The transfers of one kind.
struct Transfers<T> {
    removed: usize,
    /// Whether one of them made progress within the last hour.
    is_busy: bool,
    /// Those with progress since the last cleaning, whose time belongs on the disk.
    noted: Vec<T>,
}

fn clean_uploads(state: &mut State, removal: &mut Removal<'_>, now: Time) -> Transfers<(UploadId, LastUse)> {
    let mut result = Transfers { removed: 0, is_busy: false, noted: Vec::new() };
    let mut freed = 0;
    state.uploads.retain(|id, known| {
        let idle = idle(&mut known.last_progress, now);
        result.is_busy |= idle < BLOB_GRACE;
        if idle >= TRANSFER_GRACE && removal.take_transfer(removal.folders.upload(*id)) {
            freed += known.reserved;
            result.removed += 1;
            return false;
        }
        if known.noted != known.last_progress {
            known.noted = known.last_progress;
            result.noted.push((*id, known.last_progress));
        }
        true
    });
    state.release(freed);
    result
}

fn clean_copies(
    state: &mut State,
    removal: &mut Removal<'_>,
    now: Time,
    keep: &BTreeSet<Digest>,
    leaving: &BTreeSet<Digest>,
) -> Transfers<Arc<Transfer>> {
    let mut result = Transfers { removed: 0, is_busy: false, noted: Vec::new() };
    let mut freed = 0;
    state.copies.retain(|digest, known| {
        let is_new = known.last_progress.is_none();
        let idle = idle(&mut known.last_progress, now);
        result.is_busy |= idle < BLOB_GRACE;
        // No subscription and no workload needs the rest of other copies.
        let grace = if keep.contains(digest) { TRANSFER_GRACE } else { BLOB_GRACE };
        let has_ended = (idle >= grace || leaving.contains(digest)) && known.callers == 0;
        if has_ended && removal.take_transfer(removal.folders.copy(*digest)) {
            freed += known.size();
            result.removed += 1;
            return false;
        }
        result.noted.extend(is_new.then(|| Arc::clone(&known.transfer)));
        true
    });
    state.release(freed);
    result
}

/// Removes the receipts of blobs that would go as guests if nobody else had them.
fn clean_receipts(state: &mut State, removal: &mut Removal<'_>, now: Time, keep: &BTreeSet<Digest>, grace: Span) {
    state.receipts.retain(|name, last_use| {
        let is_recent = idle(last_use, now) < BLOB_GRACE;
        keep.contains(name) || (is_recent && grace == BLOB_GRACE) || !removal.take(removal.folders.receipt(*name))
    });
}

/// Removes unused blobs, and returns their number.
fn clean_blobs(
    state: &mut State,
    removal: &mut Removal<'_>,
    now: Time,
    keep: &BTreeSet<Digest>,
    grace: Span,
    is_busy: bool,
    leaving: &BTreeSet<Digest>,
) -> usize {
    let linked = state.linked();
    let mut unused = Vec::new();
    for (digest, known) in &mut state.blobs {
        let grace = if known.is_replaced { grace } else { BLOB_GRACE };
        if idle(&mut known.last_use, now) < grace && !leaving.contains(digest) {
            if is_busy {
                known.last_use = Some(now);
            }
        } else if !keep.contains(digest) && !linked.contains(digest) && removal.take(removal.folders.blob(*digest)) {
            unused.push(*digest);
        }
    }
    unused.iter().for_each(|digest| state.forget(*digest));
    unused.len()
}
