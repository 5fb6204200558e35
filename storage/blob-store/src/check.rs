//! Checks the files of blobs that may have changed since they arrived: after damage, a restore, or a version without seals.

use std::{
    fs, io,
    time::{Duration, UNIX_EPOCH},
};

use durable::{SmallFile, seal};
use kernel::Digest;

use crate::{Store, prefix::Prefix, state::State};

/// Size from which blobs are read one at a time, so that many readers of the same blob cause one check.
const LARGE: u64 = 16 << 20;

impl Store {
    /// Returns the digests of all blobs.
    pub fn digests(&self) -> Vec<Digest> {
        self.state.lock().blobs.keys().copied().collect()
    }

    /// Returns whether [`Self::check`] would read a blob.
    pub fn needs_check(&self, digest: Digest) -> bool {
        let mut state = self.state.lock();
        self.find(&mut state, digest).is_some() && !self.is_unchanged(&state, digest)
    }

    /// Returns whether the file of a blob is known to be the one that was checked.
    pub(crate) fn is_unchanged(&self, state: &State, digest: Digest) -> bool {
        let checked = state.blobs.get(&digest).and_then(|blob| blob.checked);
        let is_known = |file: fs::Metadata| {
            seal::is_sealed(&file, digest) || file.modified().is_ok_and(|modified| Some(modified) == checked)
        };
        fs::metadata(self.folders.blob(digest)).is_ok_and(is_known)
    }

    /// Reads a blob if its file may have changed, and removes it if it has: then it can come again.
    pub fn check(&self, digest: Digest) -> io::Result<()> {
        if !self.needs_check(digest) {
            return Ok(());
        }
        let is_large = self.size(digest).is_some_and(|size| size >= LARGE);
        let _turn = is_large.then(|| self.checking.lock());
        if self.needs_check(digest) { self.verify(digest) } else { Ok(()) }
    }

    /// Reads a blob even if its file seems unchanged, and removes it if it is damaged.
    pub fn verify(&self, digest: Digest) -> io::Result<()> {
        let path = self.folders.blob(digest);
        let read = fs::metadata(&path)?.modified()?;
        let file = fs::File::open(&path)?;
        let found = file.metadata()?;
        let is_whole = found.is_file() && Prefix::default().check(&file, found.len(), Some(digest))?.is_ok();
        let mut state = self.state.lock();
        // Otherwise it has got a seal or attributes, or has been replaced meanwhile.
        if fs::metadata(&path)?.modified()? != read {
            return Ok(());
        }
        if !is_whole {
            // Folders that have links to it recognise the damage by its time.
            let _ = file.set_modified(UNIX_EPOCH + Duration::from_nanos(1));
            self.discard(digest, "its content doesn't match its digest");
            state.forget(digest);
        } else if let Some(known) = state.blobs.get_mut(&digest) {
            known.checked = Some(read);
            if !known.has_attributes && !seal::is_sealed(&found, digest) {
                // Without a seal, the next start reads it again.
                let _ = seal::seal(&file, digest);
            }
        }
        Ok(())
    }

    /// Removes the file of a damaged blob.
    pub(crate) fn discard(&self, digest: Digest, problem: &str) {
        SmallFile::one_of(&self.folders.blobs, digest.to_string()).discard(problem);
    }
}
