//! The files of the mounted folders that stay for later workloads. The manager `library` decides which folders stay; this
//! measures them and the disk, and removes those that have to go.
//!
//! `listing.rs` shows the folders, and deletes some on request.

mod listing;

use std::{collections::BTreeSet, time::Duration};

use agent::{Command, Managers};
use blob_store::Store;
use containers::{DiskFloor, DiskSpace};
use kernel::{Digest, FlavourId, Key, OutgoingRequestId};
use library::{Borrower, Folder, FolderCommand, Folders, Kept};
use rear_proto::library::{FolderTerms, LibraryAnswer, LibraryRequest};

pub use self::listing::{Deleted, FolderView};
use crate::{Library, client::ask, copy::Source, folders_in_use, hosted_manifests, wanted_manifests, with_contents};

/// The time between two looks at the disk, the transfers and the deleted folders.
const WATCH_INTERVAL: Duration = Duration::from_secs(2);
/// How long a change waits for the ledger. On a full disk it can't be stored until the change itself has freed some space.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);
const TERMS_TIMEOUT: Duration = Duration::from_secs(10);
/// Idle folders leave as much of the disk free as they take, up to this amount. That is room for a large image to arrive at once.
const MAX_HEADROOM: u64 = 20 << 30;

impl Library {
    /// Looks after the folders for ever. `floor` is the free space that the container engine needs.
    pub async fn watch_folders(self, floor: DiskFloor) {
        loop {
            tokio::time::sleep(WATCH_INTERVAL).await;
            self.report_transfers().await;
            self.remove_deleted_folders().await;
            self.give_way_to_workloads(floor).await;
        }
    }

    /// Removes the files of deleted folders for the manager, which then confirms their deletion.
    pub async fn remove_folders(self, removal: OutgoingRequestId) {
        self.remove_deleted_folders().await;
        self.0.agent.report(Command::Folders(FolderCommand::FinishRemoval(removal))).await;
    }

    /// Reads the manager's records. The result is empty if the node is shutting down.
    pub(crate) async fn read_folders<T: Default + Send + 'static>(
        &self,
        query: impl FnOnce(&Folders) -> T + Send + 'static,
    ) -> T {
        self.0.agent.read(|managers, _| query(managers.library.folders())).await.unwrap_or_default()
    }

    /// Changes those records. They only describe a cache, so work goes ahead even if the ledger can't store the change yet.
    pub(crate) async fn change_folders(&self, command: FolderCommand) {
        self.0.agent.report(Command::Folders(command)).await;
        let _ = tokio::time::timeout(STORE_TIMEOUT, self.0.agent.flush()).await;
    }

    /// Keeps a folder whose files are here, and counts this as a use.
    pub(crate) async fn keep_folder(&self, folder: Folder, borrower: Option<Borrower>) {
        let store = self.0.store.clone();
        let manifest = folder.manifest;
        let bytes = tokio::task::spawn_blocking(move || space_of(&store, vec![manifest])).await.unwrap_or(0);
        self.change_folders(FolderCommand::Keep { folder, borrower, bytes }).await;
    }

    /// Notes that the provider of an offer gets a folder, and returns the terms for it.
    pub(crate) async fn note_sent(&self, folder: Folder, offer: FlavourId) -> Option<FolderTerms> {
        let manifest = self.manifest_of(&folder.item, folder.manifest).await;
        let bytes = manifest.map_or(0, |manifest| manifest.blobs().into_values().fold(0, u64::saturating_add));
        let secret = Digest(rand::random());
        self.change_folders(FolderCommand::Send { folder: folder.clone(), offer, bytes, secret }).await;
        self.read_folders(move |folders| folders.terms(&folder, offer)).await
    }

    async fn idle_folders(&self) -> Vec<(Key, Kept)> {
        let query = |managers: &Managers, _| managers.library.folders().idle(&hosted_manifests(managers).collect());
        self.0.agent.read(query).await.unwrap_or_default()
    }

    /// Drops the idle folder that was used longest ago. Returns `false` if there is none.
    pub(crate) async fn drop_oldest_folder(&self) -> bool {
        let Some((key, kept)) = self.idle_folders().await.into_iter().next() else { return false };
        tracing::info!(folder = kept.folder.name(), "dropping a folder, because its space is needed");
        self.change_folders(FolderCommand::Evict(key)).await;
        self.remove_unused(Store::drop_replaced).await;
        true
    }

    /// Returns the manifests and blobs that would give way to a new workload.
    pub(crate) async fn reclaimable_blobs(&self) -> BTreeSet<Digest> {
        let manifests: Vec<_> = self.read_folders(|folders| folders.kept_manifests().collect()).await;
        if manifests.is_empty() {
            return BTreeSet::new();
        }
        let query = |managers: &Managers, _| {
            (managers.library.blobs().collect::<BTreeSet<_>>(), wanted_manifests(managers).collect::<Vec<_>>())
        };
        let Ok((mut own, wanted)) = self.0.agent.read(query).await else { return BTreeSet::new() };
        let store = self.0.store.clone();
        let reading = move || {
            let mut blobs = BTreeSet::new();
            with_contents(&store, manifests, &mut blobs);
            with_contents(&store, wanted, &mut own);
            &blobs - &own
        };
        tokio::task::spawn_blocking(reading).await.unwrap_or_default()
    }

    /// Drops idle folders while the disk is getting full. Workloads write to it without asking the library, so this must happen
    /// well before the engine's floor is reached.
    async fn give_way_to_workloads(&self, floor: DiskFloor) {
        loop {
            let kept_bytes = self.read_folders(|folders| folders.kept().map(|kept| kept.bytes).sum()).await;
            if !self.is_disk_short(floor, kept_bytes) {
                return;
            }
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

    /// Lets the blobs of these manifests give way as soon as nothing refers to them.
    pub async fn note_replaceable(&self, manifests: Vec<Digest>) {
        self.0.store.note_replaced(&self.blobs_behind(manifests).await.unwrap_or_default());
    }

    /// Removes the files of the deleted folders that nothing uses any more.
    async fn remove_deleted_folders(&self) {
        let query = |managers: &Managers, _| managers.library.folders().removable(folders_in_use(managers));
        let removable = self.0.agent.read(query).await.unwrap_or_default();
        if removable.is_empty() {
            return;
        }
        let (keys, manifests) = removable.into_iter().unzip();
        self.note_replaceable(manifests).await;
        self.remove_unused(Store::drop_replaced).await;
        self.change_folders(FolderCommand::Removed(keys)).await;
        self.release_spare_blobs().await;
    }
}

/// Tells a borrower how many bytes of a manifest are about to be fetched. Returns the terms for keeping them, if it has any.
pub(crate) async fn ask_terms(borrower: &dyn Source, manifest: Digest, missing: u64) -> Option<FolderTerms> {
    let asking = async {
        let mut stream = borrower.open().await.ok()?;
        match ask(&mut stream, &LibraryRequest::Terms { manifest, missing }).await {
            Ok(LibraryAnswer::Terms(terms)) => Some(terms),
            Ok(_) | Err(_) => None,
        }
    };
    tokio::time::timeout(TERMS_TIMEOUT, asking).await.ok()?
}

/// Returns the space that the blobs and the unpacked files of some manifests take together.
fn space_of(store: &Store, manifests: Vec<Digest>) -> u64 {
    let mut blobs = BTreeSet::new();
    let manifests = with_contents(store, manifests, &mut blobs);
    let unpacked = manifests.into_iter().filter_map(|manifest| store.unpacked_size(manifest));
    blobs.into_iter().filter_map(|digest| store.size(digest)).chain(unpacked).sum()
}

/// Returns the free space below which idle folders are dropped. The engine stops selling a little above its floor.
fn wanted_free_space(floor: u64, idle_bytes: u64) -> u64 {
    floor.saturating_add(floor / 2).saturating_add(idle_bytes.min(MAX_HEADROOM))
}
