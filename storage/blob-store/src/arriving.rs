//! Reads a blob from its start while it is being copied.
//!
//! The bytes are unverified until the end. A copy keeps its file when it becomes a blob, and never changes the bytes before its
//! first gap. So the reader has seen the blob's content if it has read the same file throughout.

use std::{
    fs::File,
    io,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    sync::Arc,
};

use crate::{Blob, Store};

/// The maximum number of bytes per read.
const BLOCK: u64 = 1 << 20;

/// A reader of a blob that may be incomplete, or whose copy hasn't begun yet.
pub struct Arriving {
    store: Store,
    blob: Blob,
    file: Option<File>,
    offset: u64,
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
        Arriving { store: self.clone(), blob, file: None, offset: 0 }
    }
}

impl Arriving {
    /// Reads the next block. Fails if the copy has restarted, which invalidates the bytes read so far.
    pub fn read(&mut self) -> io::Result<Arrived> {
        let Some((file, end, is_stored)) = self.find()? else { return Ok(Arrived::Nothing) };
        if let Some(earlier) = &self.file
            && earlier.metadata()?.ino() != file.metadata()?.ino()
        {
            return Err(io::Error::other("a file was damaged in transit, so it is being copied again"));
        }
        if self.offset >= end {
            return Ok(if is_stored { Arrived::All } else { Arrived::Nothing });
        }
        let mut block = vec![0; usize::try_from((end - self.offset).min(BLOCK)).unwrap_or_default()];
        self.file.insert(file).read_exact_at(&mut block, self.offset)?;
        self.offset += block.len() as u64;
        Ok(Arrived::Bytes(block))
    }

    /// Returns the blob's current file, the number of bytes before its first gap, and whether it has been verified.
    fn find(&self) -> io::Result<Option<(File, u64, bool)>> {
        let Blob { digest, size } = self.blob;
        if let Ok(file) = self.store.open_blob(digest) {
            return Ok((file.metadata()?.len() == size).then_some((file, size, true)));
        }
        let state = self.store.state.lock();
        let transfer = state.copies.get(&digest).map(|known| Arc::clone(&known.transfer));
        let Some(transfer) = transfer.filter(|transfer| transfer.blob == self.blob) else { return Ok(None) };
        // Under the lock, because finishing the copy renames the file. If that is missing, the copy fails and reports it.
        let file = File::open(&transfer.path).ok();
        drop(state);
        let end = transfer.pieces.lock().contiguous();
        Ok(file.map(|file| (file, end, false)))
    }
}
