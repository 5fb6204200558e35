//! Shows the folders that this node keeps or has sent, and deletes them on request.

use std::collections::{BTreeMap, BTreeSet};

use agent::Command;
use blob_store::Store;
use kernel::{Digest, Time};
use library::{ATTEMPT_TIMEOUT, Folder, FolderCommand, Folders, Kept, Lodger};
use rear_proto::{
    library::{ItemName, JOB_INPUT},
    user::UserName,
};

use super::{STORE_TIMEOUT, space_of};
use crate::{Library, folders_in_use};

/// A folder that is kept on this machine, at its providers, or both.
#[derive(Debug, Clone)]
pub struct FolderView {
    /// For the owner, the name of a user's folder ends with `@USER`.
    pub name: String,
    pub item: ItemName,
    pub manifest: Digest,
    /// `None` for this node's own folders.
    pub lodger: Option<Lodger>,
    /// The disk space that it takes here.
    pub bytes: u64,
    pub used: Time,
    /// Whether a workload or an intent of this node refers to it.
    pub is_in_use: bool,
    /// The names of this node's intents that refer to any of its versions.
    pub used_by: BTreeSet<String>,
    /// The manifests of the versions that are here.
    versions: Vec<Digest>,
    /// Whether it has been deleted, but is still in use or at a provider.
    pub is_deleted: bool,
    /// The number of providers that may have a copy.
    pub copies: usize,
}

/// The result of a deletion.
#[derive(Debug, Clone, Copy, Default)]
pub struct Deleted {
    pub folders: usize,
    /// The number of these that stay on this machine until their workloads are gone.
    pub in_use: usize,
    /// The copies at providers that are gone, and those whose providers haven't responded.
    pub confirmed_copies: usize,
    pub pending_copies: usize,
}

impl Library {
    /// Returns all folders: first this node's own, then those of its borrowers.
    pub async fn folders(&self) -> Vec<FolderView> {
        self.folders_for(None).await
    }

    /// Returns the folders and the inputs of a user, or all folders for the owner.
    pub async fn folders_for(&self, user: Option<UserName>) -> Vec<FolderView> {
        let query = |managers: &agent::Managers, _| {
            let folders = managers.library.folders();
            let in_use: BTreeSet<_> = folders_in_use(managers).collect();
            (in_use, Vec::from_iter(folders.kept().cloned()), Vec::from_iter(folders.sent().cloned()))
        };
        let (in_use, kept, sent) = self.0.agent.read(query).await.unwrap_or_default();
        let mut own = BTreeMap::new();
        let mut lodged = Vec::new();
        for kept in kept {
            let lodger = kept.lodger();
            let Kept { folder, used, is_deleted, .. } = kept;
            let view =
                FolderView { lodger, is_deleted, versions: vec![folder.manifest], ..FolderView::new(&folder, used) };
            match lodger {
                Some(_) => lodged.push(view),
                None => drop(own.insert(folder.identity(), view)),
            }
        }
        // A job keeps its files until it is deleted, even if their record has been replaced or dropped.
        let query = move |managers: &agent::Managers, _| {
            let uses =
                managers.orchestrator.library_users().filter(|(intent, ..)| user.is_none() || intent.user == user);
            uses.filter_map(|(intent, time, used)| Some((intent.name.clone(), time, Folder::of(&used)?)))
                .collect::<Vec<_>>()
        };
        for (name, submitted, folder) in self.0.agent.read(query).await.unwrap_or_default() {
            if folder.is_local() || own.contains_key(&folder.identity()) {
                let view = own.entry(folder.identity()).or_insert_with(|| FolderView::new(&folder, submitted));
                view.used = view.used.max(submitted);
                view.used_by.insert(name);
                view.versions.push(folder.manifest);
            }
        }
        for sent in sent {
            let gone = FolderView { is_deleted: true, ..FolderView::new(&sent.folder, sent.used) };
            let view = own.entry(sent.folder.identity()).or_insert(gone);
            view.is_deleted &= sent.deletion.is_some();
            view.used = view.used.max(sent.used);
            view.copies += sent.offers.len();
        }

        lodged.sort_by(|one, other| one.name.cmp(&other.name));
        let all: Vec<_> = own.into_values().chain(lodged).collect();
        let mut all: Vec<_> = self
            .read_folders(move |folders| all.into_iter().filter_map(|view| view.shown_to(user, folders)).collect())
            .await;
        let store = self.0.store.clone();
        let measuring = move || {
            for view in &mut all {
                view.is_in_use =
                    view.versions.iter().any(|&manifest| in_use.contains(&Folder { manifest, ..view.folder() }));
                view.bytes = space_of(&store, view.versions.clone());
            }
            all
        };
        tokio::task::spawn_blocking(measuring).await.unwrap_or_default()
    }

    /// Deletes the folders that `is_meant` selects from this machine, and this node's own from its providers too.
    pub async fn delete_folders(&self, is_meant: impl Fn(&FolderView) -> bool) -> Deleted {
        let mut meant = self.folders().await;
        meant.retain(is_meant);
        self.delete_listed(meant).await
    }

    /// Does the same for folders from a list.
    pub async fn delete_listed(&self, meant: Vec<FolderView>) -> Deleted {
        self.change_folders(FolderCommand::Delete(meant.iter().map(|view| (view.folder(), view.lodger)).collect()))
            .await;
        self.remove_deleted_folders().await;

        let own: Vec<_> = meant.iter().filter(|view| view.lodger.is_none()).map(FolderView::folder).collect();
        let identities: BTreeSet<_> = own.iter().map(Folder::identity).collect();
        // Whatever becomes of this attempt, the manager makes further ones.
        let attempt = self.0.agent.command(Command::Folders(FolderCommand::AskProviders(own)));
        let _ = tokio::time::timeout(ATTEMPT_TIMEOUT.to_std() + STORE_TIMEOUT, attempt).await;
        let pending_copies = self
            .read_folders(move |folders| {
                let deleted = folders.sent().filter(|sent| sent.deletion.is_some());
                deleted
                    .filter(|sent| identities.contains(&sent.folder.identity()))
                    .map(|sent| sent.offers.len())
                    .sum::<usize>()
            })
            .await;
        let copies: usize = meant.iter().map(|view| view.copies).sum();
        Deleted {
            folders: meant.len(),
            in_use: meant.iter().filter(|view| view.is_in_use).count(),
            confirmed_copies: copies.saturating_sub(pending_copies),
            pending_copies,
        }
    }

    /// Removes the images and inputs that borrowers' ended workloads have left, without waiting for their hour to pass.
    pub async fn remove_leftovers(&self) {
        self.remove_unused(Store::make_room).await;
    }
}

impl FolderView {
    fn new(folder: &Folder, used: Time) -> Self {
        Self {
            name: folder.name().to_owned(),
            item: folder.item.clone(),
            manifest: folder.manifest,
            lodger: None,
            bytes: 0,
            used,
            is_in_use: false,
            used_by: BTreeSet::new(),
            versions: Vec::new(),
            is_deleted: false,
            copies: 0,
        }
    }

    /// Names it for a user or the owner. Returns `None` if that user may not see it.
    fn shown_to(mut self, user: Option<UserName>, folders: &Folders) -> Option<Self> {
        if self.lodger.is_some() {
            return user.is_none().then_some(self);
        }
        if let Some(user) = user.filter(|_| self.item.as_ref() != JOB_INPUT) {
            self.name = folders.name_for(user, &self.item)?.to_owned();
        } else if let Some(name) = folders.full_name(&self.folder()) {
            self.name = name;
        }
        Some(self)
    }

    fn folder(&self) -> Folder {
        Folder { item: self.item.clone(), manifest: self.manifest }
    }
}
