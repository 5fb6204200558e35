//! Senders: parties who must not learn from a copy which blobs others have sent.
//!
//! Each sender has copies of its own, so it sends all of a blob that it hasn't sent before. A finished copy leaves a *receipt*. That
//! only stays while the blob would stay for this sender alone, or sending a blob a second time would reveal that somebody keeps it.

use std::fs::File;

use kernel::{Digest, Key};

use crate::{Store, state::State};

impl Store {
    /// Returns the same store, but its copies, [`Self::received`] and [`Self::arriving`] only know what this sender has sent.
    #[must_use]
    pub fn for_sender(&self, sender: Option<Key>) -> Self {
        Self { sender, ..self.clone() }
    }

    /// Returns the name of the sender's copy of a blob, and of its receipt. Cleaning spares both if it is told to keep this name.
    pub fn copy_name(&self, digest: Digest) -> Digest {
        self.sender.map_or(digest, |sender| Digest::derive("copy of a sender", &[sender.as_bytes(), &digest.0]))
    }

    /// Returns whether the sender may know that a blob is here.
    pub(crate) fn may_know(&self, state: &State, digest: Digest) -> bool {
        self.sender.is_none() || state.receipts.contains_key(&self.copy_name(digest))
    }

    /// Notes that the sender has a blob, and has just used it. A receipt that a crash loses only costs another copy.
    pub(crate) fn note_receipt(&self, state: &mut State, digest: Digest) {
        if self.sender.is_none() {
            return;
        }
        let name = self.copy_name(digest);
        let earlier = state.receipts.insert(name, None);
        if earlier.is_none()
            && let Err(error) = File::create(self.folders.receipt(name))
        {
            tracing::warn!(%error, %digest, "cannot note who has sent a blob");
        }
    }
}
