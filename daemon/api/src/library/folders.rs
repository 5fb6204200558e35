//! `/v1/library/folders`: the mounted folders that this node and its providers keep for later workloads.

use std::collections::{BTreeMap, BTreeSet};

use blob_store::manifest::Attributes;
use daemon_http::{body::Json, problem::Problem};
use daemon_library::{FolderContents, FolderView, Lodger, PublishedFile};
use daemon_views::page::Page;
use kernel::{DomainKey, IntentId};
use rear_proto::library::ItemName;

use crate::{
    State,
    answer::Answer,
    schema::{
        DeleteFoldersBody, FolderBody, FolderParts, FoldersDeleted, KeptFolder, LibraryFile, LibraryRoom, RoomBody,
        StoredFolder,
    },
};

pub(super) fn contents(FolderParts { files, archives, attributes }: FolderParts) -> FolderContents {
    let files = files.into_iter().map(|LibraryFile { name, digest }| PublishedFile { name, digest }).collect();
    let attributes = attributes.into_iter().map(|(name, file)| (name, Attributes::new(file.modified, file.mode)));
    FolderContents { files, archives, attributes: attributes.collect() }
}

pub(crate) async fn room(state: State, Json(body): Json<RoomBody>) -> Answer<LibraryRoom> {
    let library = state.library()?;
    let mut room = library.room(body.bytes, body.digests.iter().copied().collect()).await?;
    // The part of a file that an interrupted upload has brought needs no further space.
    for digest in body.digests {
        let received = library.unfinished_bytes(state.user(), digest).await;
        room.available += received;
        room.later += received;
    }
    Ok(axum::Json(room))
}

pub(crate) async fn store(state: State, Json(body): Json<FolderBody>) -> Answer<StoredFolder> {
    let reference = state.library()?.store_folder(&body.name, contents(body.parts)).await?;
    Ok(axum::Json(StoredFolder { reference: reference.to_string() }))
}

pub(crate) async fn list(state: State) -> Result<Page<Vec<KeptFolder>>, Problem> {
    let partners = state.0.agent.read(daemon_views::providers::partner_names).await?;
    let mut rows = Vec::new();
    for folder in state.library()?.folders().await {
        rows.push(KeptFolder {
            borrower: borrower_of(&folder, &partners),
            name: folder.name,
            digest: folder.manifest,
            bytes: folder.bytes,
            copies: folder.copies,
            used_at: folder.used,
            in_use: folder.is_in_use,
            used_by: folder.used_by.into_iter().collect(),
            deleted: folder.is_deleted,
        });
    }
    Ok(Page::of(&rows))
}

pub(crate) async fn delete(state: State, Json(body): Json<DeleteFoldersBody>) -> Answer<FoldersDeleted> {
    let DeleteFoldersBody { names, borrower, all } = body;
    if names.is_empty() && borrower.is_none() && !all {
        return Err(Problem::malformed("say which folders to delete, with `names`, `borrower` or `all`"));
    }
    let library = state.library()?;
    let partners = state.0.agent.read(daemon_views::providers::partner_names).await?;
    let mut known = library.folders().await;
    if let Some(borrower) = &borrower {
        known.retain(|folder| borrower_of(folder, &partners).as_ref() == Some(borrower));
        if known.is_empty() {
            return Err(Problem::not_found(format!("'{borrower}' has no folders here: see `tombolo library folders`")));
        }
    }
    if let Some(name) = names.iter().find(|name| known.iter().all(|folder| folder.name != **name)) {
        return Err(Problem::not_found(format!("there is no folder '{name}': see `tombolo library folders`")));
    }

    let deleted = library
        .delete_folders(|folder| {
            let has_borrower = borrower.is_none() || borrower_of(folder, &partners) == borrower;
            has_borrower && (names.is_empty() || names.contains(&folder.name))
        })
        .await;
    Ok(axum::Json(FoldersDeleted {
        folders: deleted.folders,
        in_use: deleted.in_use,
        deleted_copies: deleted.confirmed_copies,
        pending_copies: deleted.pending_copies,
    }))
}

/// Returns the local folders that an intent mounts.
pub(crate) async fn of_intent(state: &State, id: IntentId) -> Result<BTreeSet<ItemName>, Problem> {
    let references = state.0.agent.read(move |managers, _| managers.orchestrator.library_references_of(&id)).await?;
    Ok(references.into_iter().map(|reference| reference.item).filter(|item| item.local_folder().is_some()).collect())
}

/// Deletes some of this node's own folders, here and at providers.
pub(crate) async fn delete_own(state: &State, items: &BTreeSet<ItemName>) {
    if let Some(library) = state.0.library.as_ref().filter(|_| !items.is_empty()) {
        library.delete_folders(|folder| folder.lodger.is_none() && items.contains(&folder.item)).await;
    }
}

/// Returns whether a folder belongs to the domain that has one of these keys.
pub(crate) fn belongs_to(folder: &FolderView, keys: &BTreeSet<DomainKey>) -> bool {
    matches!(folder.lodger, Some(Lodger::Partner(domain)) if keys.contains(&domain))
}

fn borrower_of(folder: &FolderView, partners: &BTreeMap<DomainKey, String>) -> Option<String> {
    Some(match folder.lodger? {
        Lodger::Partner(domain) => partners.get(&domain).cloned().unwrap_or_else(|| domain.to_string()),
        Lodger::Node(node) => node.to_string(),
    })
}
