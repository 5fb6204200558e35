//! The store: its blobs, and the space that is left.

use std::{
    fs::{self, File, Permissions},
    io::{self, Read},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread,
};

use kernel::{Digest, Key, Time};
use parking_lot::Mutex;

use crate::{
    Blob, StoreError,
    error::During as _,
    folders::{self, Folders},
    state::{KnownBlob, LastUse, State},
    unfinished::UploadId,
};

/// Bytes that [`Store::add`] reads at once.
const BLOCK: usize = 256 << 10;
/// Enough to keep the hashing thread busy while the file is synced.
const UNHASHED_BLOCKS: usize = 24;
/// Everybody may read a blob, because workloads run as other users. Nobody may change it.
pub(crate) const READ_ONLY: u32 = 0o444;

/// The limits of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The quota for blobs, unfinished transfers and trees, in bytes.
    pub bytes: u64,
    /// The free bytes of the disk that stay for others.
    pub floor: u64,
}

/// The blobs of one folder. Clones share it.
#[derive(Clone)]
pub struct Store {
    pub(crate) folders: Arc<Folders>,
    pub(crate) state: Arc<Mutex<State>>,
    /// Bytes in a piece of a new copy, and between two syncs of an upload.
    pub(crate) piece: u64,
    /// Held while a large blob is checked.
    pub(crate) checking: Arc<Mutex<()>>,
    /// See [`Self::for_sender`].
    pub(crate) sender: Option<Key>,
}

impl Store {
    /// Returns the size of a blob, or `None` if it isn't here.
    pub fn size(&self, digest: Digest) -> Option<u64> {
        self.find(&mut self.state.lock(), digest).map(|blob| blob.size)
    }

    /// Protects a blob from [`Self::clean`] and [`Self::make_room`] for an hour, and returns its size; `None` if it isn't here.
    /// For each answer that says that the blob is here: the receiver won't send it again.
    pub fn touch(&self, digest: Digest, now: Time) -> Option<u64> {
        let mut state = self.state.lock();
        state.guests.remove(&digest);
        let blob = self.find(&mut state, digest)?;
        (blob.last_use, blob.is_replaced) = (Some(now), false);
        Some(blob.size)
    }

    /// Opens a blob for reading, and protects it from [`Self::clean`] for an hour. The file stays readable even if the
    /// blob is removed. A missing or damaged blob is an error of the kind `NotFound`.
    pub fn open_blob(&self, digest: Digest) -> io::Result<File> {
        self.check(digest)?;
        let mut state = self.state.lock();
        let missing = || io::Error::new(io::ErrorKind::NotFound, StoreError::UnknownBlob(digest));
        self.find(&mut state, digest).ok_or_else(missing)?.last_use = None;
        File::open(self.folders.blob(digest))
    }

    /// Returns the file of a blob, and protects it from [`Self::clean`] for an hour; `None` if it isn't here. Nobody may change it.
    pub fn file(&self, digest: Digest) -> Option<PathBuf> {
        self.check(digest).ok()?;
        self.find(&mut self.state.lock(), digest)?.last_use = None;
        Some(self.folders.blob(digest))
    }

    /// Returns the bytes that blobs, unfinished transfers and trees take of the quota.
    pub fn used(&self) -> u64 {
        self.state.lock().used
    }

    /// Returns the bytes that are left of the quota. The disk may have less.
    pub fn free(&self) -> u64 {
        self.state.lock().free()
    }

    /// Returns the most bytes that it can hold: its quota, or less if its disk is too full for that.
    pub fn capacity(&self) -> u64 {
        let state = self.state.lock();
        state.limit.min(state.used.saturating_add(state.free_on_disk()))
    }

    /// Returns the free bytes and the size of the store's disk, if they can be measured.
    pub fn disk(&self) -> Option<(u64, u64)> {
        let disk = rustix::fs::statvfs(&self.folders.blobs).ok()?;
        Some((disk.f_bavail.saturating_mul(disk.f_frsize), disk.f_blocks.saturating_mul(disk.f_frsize)))
    }

    /// Stores the content of a reader, such as a local file or the bytes of a manifest.
    pub fn add(&self, content: impl Read, now: Time) -> Result<Blob, StoreError> {
        let id = self.begin_upload(now)?;
        // Reading can take hours, so `now` says nothing about the later bytes.
        self.append_all(id, content)
            .and_then(|()| self.end_upload(id, None, None))
            .inspect_err(|_| self.cancel_upload(id))
    }

    /// Fills a new upload. A second thread hashes it, which can take as long as writing it.
    fn append_all(&self, id: UploadId, mut content: impl Read) -> Result<(), StoreError> {
        let upload = self.upload(id)?;
        let mut prefix = upload.lock().prefix.take().unwrap_or_default();
        thread::scope(|scope| {
            let (written, unhashed) = mpsc::sync_channel::<Vec<u8>>(UNHASHED_BLOCKS);
            // If the thread can't start, the file is hashed when the upload ends.
            let _ = thread::Builder::new()
                .spawn_scoped(scope, || unhashed.into_iter().for_each(|block| prefix.update(&block)));
            let mut block = vec![0; BLOCK];
            loop {
                match content.read(&mut block) {
                    Ok(0) => return Ok(()),
                    Ok(length) => {
                        self.append_at(id, None, &block[..length], None)?;
                        let _ = written.send(block[..length].to_vec());
                    }
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                    Err(error) => return Err(StoreError::Source(error)),
                }
            }
        })?;
        upload.lock().prefix = Some(prefix);
        Ok(())
    }

    /// Looks a blob up. Somebody may have deleted or shortened its file: then the store forgets it, so that it can come
    /// again.
    pub(crate) fn find<'a>(&self, state: &'a mut State, digest: Digest) -> Option<&'a mut KnownBlob> {
        let size = state.blobs.get(&digest)?.size;
        let path = self.folders.blob(digest);
        let is_damaged = match fs::metadata(&path) {
            Ok(metadata) => metadata.len() != size,
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        if is_damaged {
            self.discard(digest, "the blob's file was deleted or resized by another program");
            state.forget(digest);
        }
        state.blobs.get_mut(&digest)
    }

    /// Makes a checked and synced file a blob. Its size counts already. Returns a file to remove, if the blob was here.
    pub(crate) fn adopt(
        &self,
        state: &mut State,
        path: &Path,
        blob: Blob,
        last_use: LastUse,
    ) -> Result<Option<PathBuf>, StoreError> {
        let Blob { digest, size } = blob;
        // A file that may be damaged gives way to the new one.
        if self.find(state, digest).is_some() && !self.is_unchanged(state, digest) {
            state.forget(digest);
        }
        if let Some(known) = state.blobs.get_mut(&digest) {
            (known.last_use, known.is_replaced) = (last_use, false);
            let removed = self.folders.take_out(path).during("remove a second copy of a blob", path)?;
            state.release(size);
            return Ok(removed);
        }
        let move_file = || {
            fs::set_permissions(path, Permissions::from_mode(READ_ONLY))?;
            // Without a seal, its first reader checks it.
            let _ = File::open(path).and_then(|file| durable::seal::seal(&file, digest));
            fs::rename(path, self.folders.blob(digest))
        };
        move_file().during("store a finished blob", path)?;
        state.blobs.insert(digest, KnownBlob::new(size, last_use, false));
        Ok(None)
    }

    /// Completes [`Self::adopt`] without the lock: syncs the folder, and removes files that nobody needs.
    pub(crate) fn settle(&self, removed: impl IntoIterator<Item = PathBuf>) -> Result<(), StoreError> {
        for path in removed {
            durable::atomic::remove(&path).during("remove a file", &path)?;
        }
        folders::sync_folder(&self.folders.blobs).during("store a finished blob", &self.folders.blobs)
    }
}
