//! The folders that stay on this machine after their workloads have ended, and the order in which they give way.

use std::collections::BTreeSet;

use kernel::{Digest, FlavourId, Key, Time};
use rear_proto::limits::MAX_WORDS;
use serde::{Deserialize, Serialize};

use super::{Borrower, Folder, Folders, Lodger};
use crate::messages::Context;

/// A folder on this machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    pub folder: Folder,
    /// `None` for this node's own folders.
    pub borrower: Option<Borrower>,
    /// The size of its blobs and of its unpacked files; 0 once they are gone.
    pub bytes: u64,
    pub used: Time,
    /// Set from its deletion until its files are gone. They stay while a workload is using them.
    pub is_deleted: bool,
}

impl Kept {
    /// The record of a borrower's folder outlasts its files, so that this node can still confirm a deletion.
    pub const fn has_files(&self) -> bool {
        self.bytes > 0
    }

    /// Returns whose folder it is; `None` for this node's own.
    pub fn lodger(&self) -> Option<Lodger> {
        Some(self.borrower.as_ref()?.lodger)
    }
}

fn key(folder: &Folder, borrower: Option<Key>) -> Key {
    let borrower = borrower.map(|id| id.0).unwrap_or_default();
    Key::derive("kept folder", &[&borrower, folder.identity().as_bytes()])
}

impl Folders {
    /// Returns the folders whose files are here.
    pub fn kept(&self) -> impl Iterator<Item = &Kept> {
        self.kept.all.values().filter(|kept| kept.has_files())
    }

    /// Returns the manifests that cleaning must spare.
    pub fn kept_manifests(&self) -> impl Iterator<Item = Digest> {
        self.kept().filter(|kept| !kept.is_deleted).map(|kept| kept.folder.manifest)
    }

    /// Returns the manifest of the version of a folder that a borrower is known to have.
    pub fn kept_version(&self, folder: &Folder, borrower: Key) -> Option<Digest> {
        Some(self.kept.all.get(&key(folder, Some(borrower)))?.folder.manifest)
    }

    /// Returns the folders that no workload on this machine uses, in the order in which they give way.
    pub fn idle(&self, hosted: &BTreeSet<Digest>) -> Vec<(Key, Kept)> {
        let idle = self.kept.all.iter().filter(|(_, kept)| kept.has_files() && !hosted.contains(&kept.folder.manifest));
        let mut idle: Vec<_> = idle.map(|(key, kept)| (*key, kept.clone())).collect();
        idle.sort_by_key(|(_, kept)| kept.used);
        idle
    }

    /// Returns the deleted folders that nothing uses any more, with their manifests. `in_use` is only read if there are any.
    pub fn removable(&self, in_use: impl Iterator<Item = Folder>) -> Vec<(Key, Digest)> {
        let mut deleted: Vec<_> = self.kept.all.iter().filter(|(_, kept)| kept.is_deleted).collect();
        if !deleted.is_empty() {
            let in_use: BTreeSet<_> = in_use.collect();
            deleted.retain(|(_, kept)| !in_use.contains(&kept.folder));
        }
        deleted.into_iter().map(|(key, kept)| (*key, kept.folder.manifest)).collect()
    }

    pub(super) fn keep(&mut self, cx: &mut Context<'_>, folder: Folder, mut borrower: Option<Borrower>, bytes: u64) {
        let key = key(&folder, borrower.as_ref().map(|borrower| borrower.id));
        // The borrower may have used another offer of this node before.
        if let Some(borrower) = &mut borrower
            && let Some(Kept { borrower: Some(earlier), .. }) = self.kept.all.get(&key)
            && earlier.lock == borrower.lock
            && earlier.receipts.len() < MAX_WORDS
        {
            borrower.receipts.extend(&earlier.receipts);
        }
        let used = cx.now;
        self.kept.put(cx, key, Kept { folder, borrower, bytes, used, is_deleted: false });
        self.kept.limit_number(cx, |kept| (kept.has_files(), kept.used));
    }

    /// Stops sparing a folder's files.
    pub(crate) fn drop_files(&mut self, cx: &mut Context<'_>, key: Key) {
        match self.kept.all.get(&key).cloned() {
            Some(kept) if kept.borrower.is_some() => {
                self.kept.put(cx, key, Kept { bytes: 0, is_deleted: false, ..kept })
            }
            Some(_) => self.kept.remove(cx, key),
            None => {}
        }
    }

    pub(super) fn note_removed(&mut self, cx: &mut Context<'_>, keys: Vec<Key>) {
        for key in keys {
            // A workload may have mounted the folder again since.
            if self.kept.all.get(&key).is_some_and(|kept| kept.is_deleted) {
                self.drop_files(cx, key);
            }
        }
    }

    pub(super) fn delete_kept(&mut self, cx: &mut Context<'_>, is_meant: impl Fn(&Kept) -> bool) {
        self.kept.change(cx, is_meant, |kept| kept.is_deleted = true);
    }

    /// Deletes the folders whose lock a secret opens, and returns their receipts.
    pub(super) fn delete_locked(&mut self, cx: &mut Context<'_>, secret: Digest) -> BTreeSet<FlavourId> {
        let lock = Digest::of(&secret.0);
        self.delete_kept(cx, |kept| kept.borrower.as_ref().is_some_and(|borrower| borrower.lock == lock));
        let borrowers = self.kept.all.values().filter_map(|kept| kept.borrower.as_ref());
        borrowers.filter(|borrower| borrower.lock == lock).flat_map(|borrower| &borrower.receipts).copied().collect()
    }
}
