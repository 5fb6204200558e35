//! Copies of blobs whose digest and size are known: they arrive in pieces, from any offset and several at once.
//!
//! A piece counts as complete once its bytes and a note of it are on the disk. The SHA-256 follows the bytes up to the
//! first gap. A write that closes a gap hashes the bytes after it, which the system still has in memory.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use kernel::{Digest, Time};
use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};

use crate::{
    Blob, Piece, Store, StoreError,
    error::During as _,
    folders::PROGRESS,
    pieces::{Pieces, Stage, Transfer},
    state::{KnownCopy, LastUse},
};

/// One caller's part in the copy of a blob. All callers that copy the same blob from the same sender share its pieces.
///
/// Tasks can share this value in an [`Arc`]. When it is dropped, its claimed pieces become free for the others, and the
/// received bytes stay for a day.
pub struct Copy {
    store: Store,
    transfer: Arc<Transfer>,
    /// Distinguishes the claims of callers.
    claimant: u64,
}

/// The file beside a copy's bytes.
#[derive(Serialize, Deserialize)]
struct Saved {
    /// Without it, the name of the copy is the digest.
    digest: Option<Digest>,
    size: u64,
    piece: u64,
    front: u64,
    beyond: BTreeSet<u64>,
    last_progress: LastUse,
}

impl Store {
    /// Takes part in the copy of a blob, which begins or continues. Its whole size must fit into the quota. If the blob
    /// is here already, nothing is missing, and [`Copy::finish`] succeeds.
    pub fn begin_copy(&self, digest: Digest, size: u64, now: Time) -> Result<Copy, StoreError> {
        let mut state = self.state.lock();
        let other_size = |known| StoreError::OtherSize { digest, known, stated: size };
        state.claimants += 1;
        let claimant = state.claimants;
        let join = |transfer| Copy { store: self.clone(), transfer, claimant };
        let blob = Blob { digest, size };
        let name = self.copy_name(digest);
        let path = self.folders.copy(name);
        if self.may_know(&state, digest)
            && let Some(known) = self.find(&mut state, digest)
        {
            if known.size != size {
                return Err(other_size(known.size));
            }
            known.last_use = Some(now);
            self.note_receipt(&mut state, digest);
            let pieces = Pieces::new(size, self.piece, u64::MAX, BTreeSet::new());
            return Ok(join(Arc::new(Transfer::new(blob, name, path, Stage::Stored, pieces))));
        }
        if self.sender.is_some() {
            state.guests.insert(name);
        }
        if let Some(known) = state.copies.get_mut(&name) {
            let known_size = known.transfer.blob.size;
            if known.transfer.blob == blob {
                known.callers += 1;
                return Ok(join(Arc::clone(&known.transfer)));
            }
            if known.callers > 0 {
                return Err(other_size(known_size));
            }
            // An earlier source stated a wrong size, or this one does. The digest decides at the end.
            for path in [path.with_extension(PROGRESS), path.clone()] {
                durable::atomic::remove(&path)
                    .during("remove a partial copy of a blob that has the wrong size", &path)?;
            }
            state.copies.remove(&name);
            state.release(known_size);
        }
        state.reserve(size)?;
        let create = || {
            durable::atomic::remove(&path.with_extension(PROGRESS))?;
            File::create(&path)
        };
        if let Err(error) = create().during("begin the copy of a blob", &path) {
            state.release(size);
            return Err(error);
        }
        let pieces = Pieces::new(size, self.piece, 0, BTreeSet::new());
        let transfer = Arc::new(Transfer::new(blob, name, path, Stage::Running, pieces));
        let known = KnownCopy { transfer: Arc::clone(&transfer), callers: 1, last_progress: Some(now) };
        state.copies.insert(name, known);
        drop(state);
        self.note_copy(&transfer).inspect_err(|_| self.drop_copy(&transfer))?;
        Ok(join(transfer))
    }

    /// Returns how many bytes of a blob are here: all, those of its unfinished copy, or none.
    pub fn received(&self, digest: Digest) -> u64 {
        let mut state = self.state.lock();
        if self.may_know(&state, digest)
            && let Some(blob) = self.find(&mut state, digest)
        {
            return blob.size;
        }
        let name = self.copy_name(digest);
        let Some(transfer) = state.copies.get(&name).map(|known| Arc::clone(&known.transfer)) else { return 0 };
        drop(state);
        transfer.received()
    }

    /// Ends a copy without a blob.
    fn drop_copy(&self, transfer: &Arc<Transfer>) {
        let mut state = self.state.lock();
        if !state.copies.get(&transfer.name).is_some_and(|known| Arc::ptr_eq(&known.transfer, transfer)) {
            return;
        }
        // Under the lock, because the next copy of this blob uses the same names.
        let removed = [transfer.path.with_extension(PROGRESS), transfer.path.clone()].map(|path| {
            self.folders.take_out(&path).unwrap_or_else(|error| {
                tracing::warn!(%error, path = %path.display(), "cannot remove a failed copy");
                None
            })
        });
        state.copies.remove(&transfer.name);
        state.release(transfer.blob.size);
        drop(state);
        for path in removed.into_iter().flatten() {
            // The next start of the program removes the rest.
            if let Err(error) = durable::atomic::remove(&path) {
                tracing::warn!(%error, path = %path.display(), "cannot remove a failed copy");
            }
        }
    }

    /// Notes the progress of a copy, and its time, so that it also expires if the program restarts every day.
    pub(crate) fn note_copy(&self, transfer: &Transfer) -> Result<(), StoreError> {
        // A copy that is just ending needs no note.
        let stage = transfer.stage.try_read();
        if stage.is_some_and(|stage| matches!(*stage, Stage::Running)) { self.save_copy(transfer) } else { Ok(()) }
    }

    /// Notes the progress of a copy beside its file. Callers hold the lock on its stage, so that it can't end meanwhile.
    fn save_copy(&self, transfer: &Transfer) -> Result<(), StoreError> {
        let _saving = transfer.saving.lock();
        let last_progress = self.state.lock().copies.get(&transfer.name).and_then(|known| known.last_progress);
        let saved = {
            let pieces = transfer.pieces.lock();
            let (front, beyond) = pieces.complete();
            let size = transfer.blob.size;
            let piece = pieces.length();
            let beyond = beyond.clone();
            Saved { digest: Some(transfer.blob.digest), size, piece, front, beyond, last_progress }
        };
        let path = transfer.path.with_extension(PROGRESS);
        let write = || self.folders.replace(&path, &serde_json::to_vec(&saved)?);
        write().during("save the progress of a copy", &path)
    }
}

impl Copy {
    /// Returns the digest and the size of the blob.
    pub fn blob(&self) -> Blob {
        self.transfer.blob
    }

    /// Returns the number of bytes that are here.
    pub fn received(&self) -> u64 {
        self.transfer.received()
    }

    /// Claims up to `most` pieces that are missing and that nobody has claimed, in the order of their offsets. None
    /// means that the copy is complete, or that others are fetching the rest: [`Self::finish`] tells.
    pub fn missing(&self, most: u64) -> Vec<Piece> {
        self.transfer.pieces.lock().claim(most, self.claimant)
    }

    /// Writes bytes that continue a claimed piece, in blocks of any length. They may go on into the next piece, if that
    /// is claimed, too. With the last bytes of a piece, the call returns once the piece is safe on the disk.
    pub fn write(&self, mut offset: u64, mut bytes: &[u8]) -> Result<(), StoreError> {
        let written = {
            let stage = self.transfer.stage.read();
            if self.transfer.has_ended(&stage)? {
                // Another caller has completed the blob with its own bytes.
                return Ok(());
            }
            let mut write = || {
                while !bytes.is_empty() {
                    let room = self.transfer.pieces.lock().begin_write(offset, self.claimant)?;
                    let (block, rest) = bytes.split_at(usize::try_from(room).unwrap_or(usize::MAX).min(bytes.len()));
                    self.write_block(offset, block)?;
                    offset += block.len() as u64;
                    bytes = rest;
                }
                Ok(())
            };
            write()
        };
        written.map_err(|error| self.end_if_damaged(error))
    }

    /// Gives back a claimed piece after a failure. Its received bytes stay: the next claim returns the rest.
    pub fn release(&self, piece: Piece) {
        self.transfer.pieces.lock().release(piece.offset, self.claimant);
    }

    /// Ends the copy: checks the digest, and makes the content a blob. If the digest is another, the store removes the
    /// content, and all callers get this error. With [`StoreError::Incomplete`], the copy goes on.
    pub fn finish(&self) -> Result<Blob, StoreError> {
        let mut stage = self.transfer.stage.write();
        let Transfer { blob, name, path, .. } = &*self.transfer;
        let digest = blob.digest;
        let size = blob.size;
        if self.transfer.has_ended(&stage)? {
            return Ok(*blob);
        }
        let missing = self.transfer.pieces.lock().missing();
        if missing > 0 {
            return Err(StoreError::Incomplete { digest, missing });
        }
        let mut prefix = self.transfer.prefix.lock();
        let checked = File::open(path).and_then(|file| prefix.check(&file, size, Some(digest)));
        let checked = checked.during("check the copy of a blob", path);
        match checked {
            Ok(Ok(_)) => {}
            Ok(Err(found)) => {
                *stage = Stage::Refused(found);
                self.store.drop_copy(&self.transfer);
                return Err(StoreError::OtherContent { expected: digest, found });
            }
            Err(error) => {
                drop((prefix, stage));
                return Err(self.end_if_damaged(error));
            }
        }
        let mut state = self.store.state.lock();
        let removed = self.store.adopt(&mut state, path, *blob, None)?;
        state.copies.remove(name);
        self.store.note_receipt(&mut state, digest);
        *stage = Stage::Stored;
        // Under the lock, because the next copy of this blob uses the same name.
        let note = self.store.folders.take_out(&path.with_extension(PROGRESS)).unwrap_or_default();
        drop(state);
        self.store.settle(removed.into_iter().chain(note))?;
        Ok(*blob)
    }

    fn write_block(&self, offset: u64, block: &[u8]) -> Result<(), StoreError> {
        let Transfer { blob, name, path, pieces, .. } = &*self.transfer;
        let written = File::options().read(true).write(true).open(path).and_then(|file| {
            file.write_all_at(block, offset)?;
            Ok(file)
        });
        let length = if written.is_ok() { block.len() as u64 } else { 0 };
        let completed = pieces.lock().end_write(offset, length);
        let file = written.during("write to the copy of a blob", path)?;
        if let Some(known) = self.store.state.lock().copies.get_mut(name) {
            known.last_progress = None;
        }
        if let Some(piece) = completed {
            if let Err(error) = file.sync_data() {
                // Nobody knows which bytes are on the disk.
                tracing::warn!(%error, path = %path.display(), "cannot flush the copy of a blob to disk");
                return Err(StoreError::Damaged(blob.digest));
            }
            pieces.lock().finish(piece);
        }
        self.transfer.hash(&file, offset, block).during("check the copy of a blob", path)?;
        if completed.is_some() { self.store.save_copy(&self.transfer) } else { Ok(()) }
    }

    /// Ends the copy if its file is missing or too short, since it could never succeed.
    fn end_if_damaged(&self, error: StoreError) -> StoreError {
        let digest = self.transfer.blob.digest;
        let is_damaged = match &error {
            StoreError::Disk { source, .. } => {
                matches!(source.reason.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
            }
            error => matches!(error, StoreError::Damaged(_)),
        };
        if !is_damaged {
            return error;
        }
        let mut stage = self.transfer.stage.write();
        if matches!(*stage, Stage::Running) {
            *stage = Stage::Damaged;
            self.store.drop_copy(&self.transfer);
        }
        StoreError::Damaged(digest)
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        self.transfer.pieces.lock().release_all(self.claimant);
        let mut state = self.store.state.lock();
        let known = state.copies.get_mut(&self.transfer.name);
        if let Some(known) = known.filter(|known| Arc::ptr_eq(&known.transfer, &self.transfer)) {
            known.callers -= 1;
        }
    }
}

impl Transfer {
    fn new(blob: Blob, name: Digest, path: PathBuf, stage: Stage, pieces: Pieces) -> Self {
        let stage = RwLock::new(stage);
        let pieces = Mutex::new(pieces);
        Self { blob, name, path, stage, pieces, prefix: Mutex::default(), saving: Mutex::new(()) }
    }

    pub(crate) fn received(&self) -> u64 {
        self.blob.size - self.pieces.lock().missing()
    }

    /// Returns whether the blob is stored, or the error with which the copy ended.
    fn has_ended(&self, stage: &Stage) -> Result<bool, StoreError> {
        let expected = self.blob.digest;
        match stage {
            Stage::Running => Ok(false),
            Stage::Stored => Ok(true),
            Stage::Refused(found) => Err(StoreError::OtherContent { expected, found: *found }),
            Stage::Damaged => Err(StoreError::Damaged(expected)),
        }
    }

    /// Hashes received bytes up to the first gap, beginning with a block that was just written at `offset`.
    fn hash(&self, file: &File, offset: u64, block: &[u8]) -> io::Result<()> {
        // Another caller is hashing. It or a later one includes this block.
        let Some(mut prefix) = self.prefix.try_lock() else { return Ok(()) };
        if prefix.length() == offset {
            prefix.update(block);
        }
        loop {
            let end = self.pieces.lock().contiguous();
            if prefix.length() >= end {
                return Ok(());
            }
            prefix.read_until(file, end)?;
        }
    }
}

/// Reads the progress of a copy that an earlier run began; `None` if its file and the note don't fit together.
pub(crate) fn restore(path: &Path, name: Digest, length: u64) -> Option<KnownCopy> {
    let saved: Saved = serde_json::from_slice(&fs::read(path.with_extension(PROGRESS)).ok()?).ok()?;
    let Saved { digest, size, piece, front, beyond, last_progress } = saved;
    if piece == 0 {
        return None;
    }
    let pieces = Pieces::new(size, piece, front, beyond);
    if pieces.end() > length {
        return None;
    }
    let transfer =
        Transfer::new(Blob { digest: digest.unwrap_or(name), size }, name, path.to_owned(), Stage::Running, pieces);
    Some(KnownCopy { transfer: Arc::new(transfer), callers: 0, last_progress })
}

impl KnownCopy {
    /// Returns the size of the blob.
    pub(crate) fn size(&self) -> u64 {
        self.transfer.blob.size
    }
}
