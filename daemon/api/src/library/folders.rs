//! `/v1/library/folders`: the mounted folders that this node and its providers keep for later workloads.

use std::collections::{BTreeMap, BTreeSet};

use axum::Extension;
use blob_store::manifest::Attributes;
use daemon_http::{body::Json, problem::Problem};
use daemon_library::{FolderContents, FolderView, Lodger, PublishedFile};
use daemon_views::page::Page;
use kernel::{DomainKey, IntentId};
use rear_proto::library::ItemName;
use tokio::time::timeout;

use crate::{
    State,
    answer::Answer,
    callers::caller::Caller,
    lab::calling::{LIST_TIMEOUT, LabError, LabNode},
    schema::{
        DeleteFoldersBody, FolderBody, FolderParts, FoldersDeleted, KeptFolder, LibraryFile, LibraryRoom, RoomBody,
        Scope, StoredFolder, TreeBase, TreeBaseBody, TreeBody,
    },
};

const LIST_PATH: &str = "/v1/library/folders";
const DELETE_PATH: &str = "/v1/library/folders/delete";

pub(super) fn contents(FolderParts { files, archives, attributes }: FolderParts) -> FolderContents {
    let files = files.into_iter().map(|LibraryFile { name, digest }| PublishedFile { name, digest }).collect();
    let attributes = attributes.into_iter().map(|(name, file)| (name, Attributes::new(file.modified, file.mode)));
    FolderContents { files, archives, attributes: attributes.collect() }
}

pub(crate) async fn room(state: State, Json(body): Json<RoomBody>) -> Answer<LibraryRoom> {
    let library = state.library()?;
    let own = library.accessible(state.user(), body.digests.iter().copied().collect()).await?;
    // A client's first question has no digests, so its files may still turn out to be here already.
    let is_final = !body.digests.is_empty();
    let mut room = library.room(body.bytes, own).await?;
    // The part of a file that an interrupted upload has brought needs no further space.
    for &digest in &body.digests {
        let received = library.unfinished_bytes(state.user(), digest).await;
        room.available += received;
        room.later += received;
    }
    if let Some(user) = state.user() {
        room = library.room_in_share(user, body.digests.into_iter().collect(), room).await?;
    }
    if is_final && body.bytes > room.later {
        library.note_lack_of_room();
    }
    Ok(axum::Json(room))
}

pub(crate) async fn store(state: State, Json(body): Json<FolderBody>) -> Answer<StoredFolder> {
    let reference = state.library()?.store_folder(state.user(), &body.name, contents(body.parts)).await?;
    Ok(axum::Json(StoredFolder { reference: reference.to_string() }))
}

pub(crate) async fn tree_base(state: State, Json(body): Json<TreeBaseBody>) -> Answer<TreeBase> {
    Ok(axum::Json(state.library()?.tree_base(state.user(), &body).await?))
}

pub(crate) async fn store_tree(state: State, Json(body): Json<TreeBody>) -> Answer<StoredFolder> {
    let reference = state.library()?.store_tree(state.user(), body).await?;
    Ok(axum::Json(StoredFolder { reference: reference.to_string() }))
}

pub(crate) async fn list(state: State) -> Result<Page<Vec<KeptFolder>>, Problem> {
    let partners = state.0.agent.read(daemon_views::providers::partner_names).await?;
    let mut rows = Vec::new();
    for folder in state.library()?.folders_for(state.user()).await {
        rows.push(KeptFolder {
            borrower: borrower_of(&folder, &partners),
            lab: None,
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
    if let Some(lab) = LabNode::in_use(&state).await
        && let Ok(Ok(at_lab)) = timeout(LIST_TIMEOUT, lab.read::<Vec<KeptFolder>>(&state, LIST_PATH)).await
    {
        rows.extend(at_lab.into_iter().map(|folder| KeptFolder { lab: Some(lab.name.clone()), ..folder }));
    }
    Ok(Page::of(&rows))
}

pub(crate) async fn delete(
    state: State,
    Extension(caller): Extension<Caller>,
    Json(body): Json<DeleteFoldersBody>,
) -> Answer<FoldersDeleted> {
    if caller.user.is_none() && caller.scope != Scope::Admin {
        return Err(caller.forbidden("this call", Scope::Admin));
    }
    let DeleteFoldersBody { names, borrower, all, here } = body;
    if names.is_empty() && borrower.is_none() && !all {
        return Err(Problem::malformed("say which folders to delete, with `names`, `borrower` or `all`"));
    }
    let library = state.library()?;
    let partners = state.0.agent.read(daemon_views::providers::partner_names).await?;
    let mut known = library.folders_for(state.user()).await;
    if let Some(borrower) = &borrower {
        known.retain(|folder| borrower_of(folder, &partners).as_ref() == Some(borrower));
        if known.is_empty() {
            return Err(Problem::not_found(format!("'{borrower}' has no folders here: see `tombolo library folders`")));
        }
    }
    let lab = if here || borrower.is_some() { None } else { LabNode::in_use(&state).await };
    let at_lab = match &lab {
        Some(lab) => names_at(&state, lab).await?,
        None => None,
    };
    let is_at_lab = |name: &String| at_lab.as_ref().is_some_and(|at_lab| at_lab.contains(name));
    if let Some(name) = names.iter().find(|name| !is_at_lab(name) && known.iter().all(|folder| folder.name != **name)) {
        return Err(Problem::not_found(format!("there is no folder '{name}': see `tombolo library folders`")));
    }

    let is_everything = names.is_empty() && borrower.is_none();
    let names_at_lab: Vec<_> = names.iter().filter(|name| is_at_lab(name)).cloned().collect();
    let there: FoldersDeleted = match lab {
        Some(lab) if at_lab.is_some() && (is_everything || !names_at_lab.is_empty()) => {
            let body = DeleteFoldersBody { names: names_at_lab, all: is_everything, ..DeleteFoldersBody::default() };
            lab.post(&state, DELETE_PATH, &body).await?
        }
        Some(_) | None => FoldersDeleted::default(),
    };
    known.retain(|folder| names.is_empty() || names.contains(&folder.name));
    let deleted = library.delete_listed(known).await;
    if let Some(user) = state.user().filter(|_| is_everything) {
        library.remove_leftovers_of(user).await?;
    }
    Ok(axum::Json(FoldersDeleted {
        folders: deleted.folders + there.folders,
        in_use: deleted.in_use + there.in_use,
        deleted_copies: deleted.confirmed_copies + there.deleted_copies,
        pending_copies: deleted.pending_copies + there.pending_copies,
    }))
}

/// Returns the names of the user's folders at the lab's node; `None` if that accepts no calls from this member.
async fn names_at(state: &State, lab: &LabNode) -> Result<Option<BTreeSet<String>>, Problem> {
    match lab.read::<Vec<KeptFolder>>(state, LIST_PATH).await {
        Ok(folders) => Ok(Some(folders.into_iter().map(|folder| folder.name).collect())),
        Err(LabError::Refused(_)) => Ok(None),
        Err(LabError::Unreachable(detail)) => {
            Err(Problem::lab_unreachable(format!("{detail}; to leave out your folders there, pass --here")))
        }
    }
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
