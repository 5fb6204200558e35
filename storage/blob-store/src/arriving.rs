//! Reads a blob from its start while it is being copied.
//!
//! The bytes are unverified until the end. A copy keeps its file when it becomes a blob, and never changes the bytes before its
//! first gap. So the reader has seen the blob's content if it has read the same file throughout. If another sender has stored the blob
//! first, the reader changes to that file once its own copy has been verified.

use std::{
    fs::File,
    io,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    sync::Arc,
};

use crate::{
    Blob, Store,
    pieces::{Stage, Transfer},
};

/// The maximum number of bytes per read.
const BLOCK: u64 = 1 << 20;

/// A reader of a blob that may be incomplete, or whose copy hasn't begun yet.
pub struct Arriving {
    store: Store,
    blob: Blob,
    origin: Option<Origin>,
    offset: u64,
}

/// The file that has the bytes of a blob.
struct Origin {
    file: File,
    /// `None` for a stored blob.
    copy: Option<Arc<Transfer>>,
}

impl Origin {
    fn is_verified(&self) -> bool {
        self.copy.as_ref().is_none_or(|copy| matches!(*copy.stage.read(), Stage::Stored))
    }
}

/// The result of a read.
#[derive(Debug, PartialEq, Eq)]
pub enum Arrived {
    /// The next bytes.
    Bytes(Vec<u8>),
    /// No new bytes are available yet.
    Nothing,
    /// All bytes have been read, and they match the digest.
    All,
}

impl Store {
    /// Returns a reader that follows the copy of a blob.
    pub fn arriving(&self, blob: Blob) -> Arriving {
        Arriving { store: self.clone(), blob, origin: None, offset: 0 }
    }
}

impl Arriving {
    /// Reads the next block. Fails if the copy has restarted, which invalidates the bytes read so far.
    pub fn read(&mut self) -> io::Result<Arrived> {
        let Some((origin, end)) = self.find()? else { return Ok(Arrived::Nothing) };
        if let Some(earlier) = &self.origin
            && earlier.file.metadata()?.ino() != origin.file.metadata()?.ino()
            && !earlier.is_verified()
        {
            return Err(io::Error::other("a file was damaged in transit, so it is being copied again"));
        }
        if self.offset >= end {
            return Ok(if origin.copy.is_none() { Arrived::All } else { Arrived::Nothing });
        }
        let mut block = vec![0; usize::try_from((end - self.offset).min(BLOCK)).unwrap_or_default()];
        self.origin.insert(origin).file.read_exact_at(&mut block, self.offset)?;
        self.offset += block.len() as u64;
        Ok(Arrived::Bytes(block))
    }

    /// Returns the blob's current file, and the number of bytes before its first gap.
    fn find(&self) -> io::Result<Option<(Origin, u64)>> {
        let Blob { digest, size } = self.blob;
        let may_know = self.store.may_know(&self.store.state.lock(), digest);
        if may_know && let Ok(file) = self.store.open_blob(digest) {
            return Ok((file.metadata()?.len() == size).then_some((Origin { file, copy: None }, size)));
        }
        let state = self.store.state.lock();
        let transfer = state.copies.get(&self.store.copy_name(digest)).map(|known| Arc::clone(&known.transfer));
        let Some(transfer) = transfer.filter(|transfer| transfer.blob == self.blob) else { return Ok(None) };
        // Under the lock, because finishing the copy renames the file. If that is missing, the copy fails and reports it.
        let file = File::open(&transfer.path).ok();
        drop(state);
        let end = transfer.pieces.lock().contiguous();
        Ok(file.map(|file| (Origin { file, copy: Some(transfer) }, end)))
    }
}
