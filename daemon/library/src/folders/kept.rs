//! The folders that stay on this machine after their workloads have ended, and the order in which they give way.

use std::collections::BTreeSet;

use blob_store::Store;
use containers::{DiskFloor, DiskSpace};
use kernel::{Digest, DomainKey, FlavourId, Key, NodeId, Time};
use serde::{Deserialize, Serialize};

use super::{Folder, change, limit_number, sent::Terms};
use crate::{Library, hosted_manifests, wanted_manifests, with_contents};

/// Idle folders leave as much of the disk free as they take, up to this amount. That is room for a large image to arrive at once.
const MAX_HEADROOM: u64 = 20 << 30;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Kept {
    pub(super) folder: Folder,
    /// `None` for this node's own folders.
    pub(super) borrower: Option<Borrower>,
    /// The size of its blobs and of its unpacked files; 0 once they have given way.
    pub(super) bytes: u64,
    pub(super) used: Time,
    /// Set if it was deleted while a workload was using it.
    pub(super) is_deleted: bool,
}

/// The customer that has sent a folder, or has proved that it has the same one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Borrower {
    /// The same for all its contracts.
    pub(crate) id: Key,
    pub(crate) lodger: Lodger,
    /// The digest of the secret with which it deletes the folder.
    pub(super) lock: Digest,
    /// What this node returns to confirm that deletion.
    pub(super) receipts: BTreeSet<FlavourId>,
}

/// Whose folder it is, as far as this node's operator knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Lodger {
    Partner(DomainKey),
    /// The node that has bought the contract, if that wasn't for a partner of this domain.
    Node(NodeId),
}

impl Kept {
    /// The record of a borrower's folder outlasts its files, so that this node can still confirm a deletion.
    pub(super) const fn has_files(&self) -> bool {
        self.bytes > 0
    }
}

impl Borrower {
    pub(crate) fn new(id: Key, lodger: Lodger, terms: Terms) -> Self {
        Self { id, lodger, lock: terms.lock, receipts: BTreeSet::from([terms.receipt]) }
    }
}

fn key(folder: &Folder, customer: Option<Key>) -> Key {
    let customer = customer.map(|id| id.0).unwrap_or_default();
    Key::derive("kept folder", &[&customer, folder.identity().as_bytes()])
}

impl Library {
    /// Keeps a folder whose files are here, and counts this as a use. It replaces the owner's earlier version.
    pub(crate) async fn keep_folder(&self, folder: Folder, mut borrower: Option<Borrower>) {
        let store = self.0.store.clone();
        let manifest = folder.manifest;
        let bytes = tokio::task::spawn_blocking(move || space_of(&store, vec![manifest])).await.unwrap_or(0);
        let key = key(&folder, borrower.as_ref().map(|borrower| borrower.id));
        let used = self.0.clock.read();

        change(&self.0.folders.kept, |all| {
            // The borrower may have used another offer of this node before.
            if let Some(borrower) = &mut borrower
                && let Some(Kept { borrower: Some(earlier), .. }) = all.get(&key)
                && earlier.lock == borrower.lock
                && earlier.receipts.len() < rear_proto::limits::MAX_WORDS
            {
                borrower.receipts.extend(&earlier.receipts);
            }
            all.insert(key, Kept { folder, borrower, bytes, used, is_deleted: false });
            limit_number(all, |kept| kept.used);
        })
        .await;
    }

    /// Returns the manifest of the version of a folder that a customer is known to have.
    pub(crate) fn kept_version(&self, folder: &Folder, customer: Key) -> Option<Digest> {
        Some(self.0.folders.kept.get(&key(folder, Some(customer)))?.folder.manifest)
    }

    /// Returns the manifests that a workload or an intent of this node refers to.
    pub(super) async fn manifests_in_use(&self) -> Option<BTreeSet<Digest>> {
        let query =
            |managers: &agent::Managers, _| hosted_manifests(managers).chain(wanted_manifests(managers)).collect();
        self.0.agent.read(query).await.ok()
    }

    /// Returns the folders that no workload on this machine uses, starting with the one that was used longest ago.
    async fn idle_folders(&self) -> Vec<(Key, Kept)> {
        let query = |managers: &agent::Managers, _| hosted_manifests(managers).collect::<BTreeSet<_>>();
        let Ok(hosted) = self.0.agent.read(query).await else { return Vec::new() };
        let mut idle = Vec::from_iter(self.0.folders.kept.all());
        idle.retain(|(_, kept)| kept.has_files() && !hosted.contains(&kept.folder.manifest));
        idle.sort_by_key(|(_, kept)| kept.used);
        idle
    }

    /// Drops the idle folder that was used longest ago. Returns `false` if there is none.
    pub(crate) async fn drop_oldest_folder(&self) -> bool {
        let Some((key, kept)) = self.idle_folders().await.into_iter().next() else { return false };
        tracing::info!(folder = kept.folder.name(), "dropping a folder, because its space is needed");
        change(&self.0.folders.kept, |all| {
            let dropped = all.remove(&key).filter(|kept| kept.borrower.is_some() && !kept.is_deleted);
            all.extend(dropped.map(|kept| (key, Kept { bytes: 0, ..kept })));
        })
        .await;
        self.remove_unused(Store::drop_replaced).await;
        self.0.folders.kept.get(&key).is_none_or(|kept| !kept.has_files())
    }

    /// Returns the manifests and blobs that would give way to a new workload.
    pub(crate) async fn reclaimable_blobs(&self) -> BTreeSet<Digest> {
        let manifests = self.0.folders.kept_manifests();
        if manifests.is_empty() {
            return manifests;
        }
        let query = |managers: &agent::Managers, _| {
            (managers.library.blobs().collect::<BTreeSet<_>>(), wanted_manifests(managers).collect::<Vec<_>>())
        };
        let Ok((mut own, wanted)) = self.0.agent.read(query).await else { return BTreeSet::new() };
        let store = self.0.store.clone();
        let reading = move || {
            let mut blobs = BTreeSet::new();
            with_contents(&store, manifests.into_iter().collect(), &mut blobs);
            with_contents(&store, wanted, &mut own);
            &blobs - &own
        };
        tokio::task::spawn_blocking(reading).await.unwrap_or_default()
    }

    /// Drops idle folders while the disk is getting full. Workloads write to it without asking the library, so this must happen
    /// well before the engine's floor is reached.
    pub(super) async fn give_way_to_workloads(&self, floor: DiskFloor) {
        while self.is_disk_short(floor, self.0.folders.kept.all().values().map(|kept| kept.bytes).sum()) {
            let idle_bytes = self.idle_folders().await.iter().map(|(_, kept)| kept.bytes).sum();
            if !self.is_disk_short(floor, idle_bytes) || !self.drop_oldest_folder().await {
                return;
            }
        }
    }

    fn is_disk_short(&self, floor: DiskFloor, idle_bytes: u64) -> bool {
        let Some((free, size)) = self.0.store.disk() else { return false };
        idle_bytes > 0 && free < wanted_free_space(floor.bytes(DiskSpace { free, size }), idle_bytes)
    }

    /// Deletes the folders that `is_meant` selects, and returns them. Those that a workload is using stay until it has ended.
    pub(super) async fn delete_kept(&self, is_meant: impl Fn(&Kept) -> bool) -> Vec<Kept> {
        let mut deleted = Vec::new();
        change(&self.0.folders.kept, |all| {
            for kept in all.values_mut().filter(|kept| is_meant(kept)) {
                kept.is_deleted = true;
                deleted.push(kept.clone());
            }
        })
        .await;
        self.remove_deleted_folders().await;
        deleted
    }

    /// Lets the blobs of these manifests give way as soon as nothing refers to them.
    pub(crate) async fn note_replaceable(&self, manifests: Vec<Digest>) {
        let store = self.0.store.clone();
        let noting = move || {
            let mut blobs = BTreeSet::new();
            with_contents(&store, manifests, &mut blobs);
            store.note_replaced(&blobs);
        };
        let _ = tokio::task::spawn_blocking(noting).await;
    }

    /// Removes the files of the deleted folders that nothing uses any more.
    pub(super) async fn remove_deleted_folders(&self) {
        let mut deleted = self.0.folders.kept.all();
        deleted.retain(|_, kept| kept.is_deleted);
        if deleted.is_empty() {
            return;
        }
        let Some(in_use) = self.manifests_in_use().await else { return };
        deleted.retain(|_, kept| !in_use.contains(&kept.folder.manifest));
        if deleted.is_empty() {
            return;
        }

        self.note_replaceable(deleted.values().map(|kept| kept.folder.manifest).collect()).await;
        self.remove_unused(Store::drop_replaced).await;
        change(&self.0.folders.kept, |all| all.retain(|key, kept| !(kept.is_deleted && deleted.contains_key(key))))
            .await;
    }
}

/// Returns the space that the blobs and the unpacked files of some manifests take together.
pub(super) fn space_of(store: &Store, manifests: Vec<Digest>) -> u64 {
    let mut blobs = BTreeSet::new();
    let manifests = with_contents(store, manifests, &mut blobs);
    let unpacked = manifests.into_iter().filter_map(|manifest| store.unpacked_size(manifest));
    blobs.into_iter().filter_map(|digest| store.size(digest)).chain(unpacked).sum()
}

/// Returns the free space below which idle folders are dropped. The engine stops selling a little above its floor.
fn wanted_free_space(floor: u64, idle_bytes: u64) -> u64 {
    floor.saturating_add(floor / 2).saturating_add(idle_bytes.min(MAX_HEADROOM))
}
