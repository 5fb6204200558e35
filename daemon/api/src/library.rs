//! The library: the handlers, and their JSON.

pub(crate) mod folders;
pub(crate) mod uploads;

use std::collections::BTreeMap;

use agent::Managers;
use axum::body::{Body, HttpBody as _};
use blob_store::manifest::Part;
use daemon_http::{
    body::{Json, Path, parsed},
    problem::Problem,
};
use daemon_library::{Login, NewRevision};
use daemon_views::page::{Page, deferred};
use futures::TryStreamExt as _;
use kernel::{Digest, DomainKey, Span, Time};
use library::{Command, Criteria, State as RevisionState, SubscriptionId, subject};
use orchestrator::local_images::IMPORTED;
use rear_proto::{
    Refusal,
    library::{ItemName, RevisionName},
};

use super::{
    State,
    answer::Answer,
    callers::ownership,
    schema::{
        CheckRevisionBody, Done, Fetched, FolderParts, FollowLibraryBody, ImportBody, LibraryFile, LibraryLogin,
        LibrarySubscription, PublishBody, Revision, RevisionBody, ShareItemBody, SubscriptionChanged, Uploaded,
    },
    supernode,
    tables::resolve,
};

/// The answer to a command that has no other result.
const DONE: Done = Done { done: true, reason: None, note: None };
/// The shortest time between two requests to a partner.
const SHORTEST: Span = Span::secs(1);
/// How long one request copies files.
const FETCH_TIME: std::time::Duration = std::time::Duration::from_secs(20);

pub(crate) async fn list(state: State) -> Result<Page<Vec<Revision>>, Problem> {
    let library = state.library()?.clone();
    let read = move |managers: &Managers, now: Time| {
        let names = daemon_views::providers::partner_names(managers, now);
        let items: Vec<_> = managers.library.items().map(|(name, item)| (name.clone(), item.clone())).collect();
        deferred(move || {
            let name = |domain: &DomainKey| names.get(domain).cloned().unwrap_or_else(|| domain.to_string());
            let rows = items.iter().flat_map(|(item_name, item)| {
                let shares = item.shares.iter().filter(|(_, share)| share.is_active);
                let shared_with: Vec<_> = shares.map(|(partner, _)| name(partner)).collect();
                // Signatures and the like belong to the revision of their manifest.
                let revisions = item.revisions.iter();
                let revisions = revisions.filter(|(name, revision)| revision.exists() && subject(name).is_none());
                let library = &library;
                let name = &name;
                revisions.map(move |(revision_name, revision)| {
                    let release = revision.release().and_then(|release| release.claimed());
                    let (state, reason) = match &revision.state {
                        RevisionState::Draft | RevisionState::Removed => ("Draft", None),
                        RevisionState::Released(_) => ("Released", None),
                        RevisionState::Withdrawn { reason, .. } => ("Withdrawn", Some(reason.clone())),
                    };
                    Revision {
                        item: item_name.to_string(),
                        revision: revision_name.to_string(),
                        state: state.into(),
                        reason,
                        bytes: revision.size(),
                        present_bytes: library.stored_bytes(&revision.blobs),
                        digest: revision.manifest(),
                        from: revision.from.as_ref().map(name),
                        licence: release.map(|release| release.licence.clone()),
                        description: release.map(|release| release.description.clone()),
                        shared_with: shared_with.clone(),
                    }
                })
            });
            rows.collect::<Vec<_>>()
        })
    };
    Ok(state.0.reader.table("library", read).await?)
}

/// Returns where container tools find the library, and how they log in.
pub(crate) async fn login(state: State) -> Answer<LibraryLogin> {
    let login = state
        .library()?
        .login()
        .ok_or_else(|| Problem::not_found("the library's container registry hasn't started yet"))?;
    let hub_token = login.hub_token();
    let Login { address, user, token } = login.clone();
    Ok(axum::Json(LibraryLogin { registry: address.to_string(), user: user.to_owned(), token, hub_token }))
}

/// Stores the bytes of a file.
pub(crate) async fn upload(state: State, body: Body) -> Answer<Uploaded> {
    let size = body.size_hint().exact();
    let stored =
        state.library()?.upload_for(state.user(), body.into_data_stream().map_err(std::io::Error::other), size).await?;
    Ok(axum::Json(Uploaded { digest: stored.digest, size: usize::try_from(stored.size).unwrap_or(usize::MAX) }))
}

/// Returns the bytes of a file.
pub(crate) async fn download(state: State, Path(digest): Path<String>) -> Result<Body, Problem> {
    let digest = parsed::<Digest>(&digest)?;
    let missing = || Problem::not_found(format!("the file {digest} is not on this machine"));
    state.library()?.check_blob(digest).await;
    // A client that finds a file doesn't upload it.
    state.library()?.touch_for(state.user(), digest).await.ok_or_else(missing)?;
    let file = state.library()?.store().open_blob(digest).map_err(|_| missing())?;
    Ok(Body::from_stream(tokio_util::io::ReaderStream::with_capacity(tokio::fs::File::from_std(file), 256 << 10)))
}

pub(crate) async fn publish(state: State, Json(body): Json<PublishBody>) -> Answer<Done> {
    let PublishBody { item, revision, files, archives, attributes } = body;
    let (item, revision) = named(&item, &revision)?;
    let contents = folders::contents(FolderParts { files, archives, attributes });
    state.library()?.publish(NewRevision { item, revision, contents }).await?;
    Ok(axum::Json(DONE))
}

pub(crate) async fn import(state: State, Json(body): Json<ImportBody>) -> Answer<Done> {
    // Intents refer to these images by digest, so replacing one doesn't affect other users.
    if !body.item.starts_with(IMPORTED) {
        ownership::deny_to_users(&state, "publish in the library")?;
    }
    let (item, revision) = named(&body.item, &body.revision)?;
    state.library()?.check_manifest(state.user(), body.manifest).await?;
    state.library()?.import(item, revision, body.manifest).await?;
    Ok(axum::Json(DONE))
}

/// Checks the names of a draft before its files are uploaded.
pub(crate) async fn check(state: State, Json(body): Json<CheckRevisionBody>) -> Answer<Done> {
    let (item, revision) = named(&body.item, &body.revision)?;
    state.library()?.check(item, revision, body.files).await?;
    Ok(axum::Json(DONE))
}

/// Returns the files of a revision.
pub(crate) async fn files(state: State, body: Json<RevisionBody>) -> Answer<Vec<LibraryFile>> {
    let axum::Json(FolderParts { files, archives, .. }) = parts(state, body).await?;
    if !archives.is_empty() {
        return Err(Problem::malformed("the revision's files are packed in archives: use `/v1/library/parts`"));
    }
    Ok(axum::Json(files))
}

/// Returns the files and archives of a revision.
pub(crate) async fn parts(state: State, Json(body): Json<RevisionBody>) -> Answer<FolderParts> {
    let (item, revision) = named(&body.item, &body.revision)?;
    let manifest = state.library()?.contents(&item, revision).await?;
    let mut parts = FolderParts::default();
    for (name, digest) in manifest.files() {
        parts.files.push(LibraryFile { name: name.to_string(), digest });
    }
    for part in manifest.parts {
        match part {
            Part::File(name, blob, _) => parts.files.push(LibraryFile { name: name.to_string(), digest: blob.digest }),
            Part::Archive(blob) => parts.archives.push(blob.digest),
        }
    }
    Ok(axum::Json(parts))
}

/// Copies the missing files of a revision to this machine, for a limited time.
pub(crate) async fn fetch(state: State, Json(body): Json<RevisionBody>) -> Answer<Fetched> {
    let (item, revision) = named(&body.item, &body.revision)?;
    let (bytes, present_bytes) = state.library()?.fetch(&item, revision.clone(), FETCH_TIME).await?;
    state.library()?.give_revision(state.user(), &item, revision).await?;
    Ok(axum::Json(Fetched { bytes, present_bytes }))
}

pub(crate) async fn release(state: State, Json(body): Json<RevisionBody>) -> Answer<Done> {
    let (item, revision) = named(&body.item, &body.revision)?;
    let licence = body.licence.filter(|licence| !licence.trim().is_empty()).ok_or_else(|| {
        Problem::malformed(
            "a release needs a licence, such as Apache-2.0; use LicenseRef-Proprietary if the release is for partners \
             only",
        )
    })?;
    let description = body.description.unwrap_or_default();
    change(&state, Command::Release { item, revision, licence, description }).await
}

pub(crate) async fn withdraw(state: State, Json(body): Json<RevisionBody>) -> Answer<Done> {
    let (item, revision) = named(&body.item, &body.revision)?;
    change(&state, Command::Withdraw { item, revision, reason: body.reason.unwrap_or_default() }).await
}

pub(crate) async fn remove(state: State, Json(body): Json<RevisionBody>) -> Answer<Done> {
    let (item, revision) = named(&body.item, &body.revision)?;
    let manifest = {
        let item = item.clone();
        let revision = revision.clone();
        state.0.agent.read(move |managers, _| managers.library.revision(&item, &revision)?.manifest()).await?
    };
    let done = change(&state, Command::Remove { item: item.clone(), revision }).await?;
    let deleted = state
        .library()?
        .delete_folders(|folder| folder.lodger.is_none() && folder.item == item && Some(folder.manifest) == manifest)
        .await;
    if deleted.pending_copies == 0 {
        return Ok(done);
    }
    let note = "not all providers have confirmed that they have deleted their copies, so this node will ask them again";
    Ok(axum::Json(Done { note: Some(note.to_owned()), ..DONE }))
}

pub(crate) async fn share(state: State, Json(body): Json<ShareItemBody>) -> Answer<Done> {
    if !state.0.agent.read(|managers, _| supernode::is_supernode(managers)).await? {
        let place = state.0.agent.read(|managers, _| supernode::place(managers)).await?;
        return Err(Problem::malformed(format!(
            "partners can only read the library of a supernode: publish and share the item {place}. Your own \
             workloads can use it at any lab without that"
        )));
    }
    let partner = partner(&state, &body.partner).await?;
    let item = body.item.parse::<ItemName>()?;
    change(&state, Command::Share { item, partner, may_pass_on: body.may_pass_on }).await
}

pub(crate) async fn unshare(state: State, Json(body): Json<ShareItemBody>) -> Answer<Done> {
    let partner = partner(&state, &body.partner).await?;
    change(&state, Command::Unshare { item: body.item.parse::<ItemName>()?, partner }).await
}

pub(crate) async fn subscriptions(state: State) -> Result<Page<Vec<LibrarySubscription>>, Problem> {
    let read = |managers: &Managers, now: Time| {
        let names = daemon_views::providers::partner_names(managers, now);
        let rows: Vec<_> =
            managers.library.subscriptions().map(|(id, subscription)| shown(&names, now, id, subscription)).collect();
        daemon_views::page::small(rows)
    };
    Ok(state.0.reader.table("library-subscriptions", read).await?)
}

fn shown(
    names: &BTreeMap<DomainKey, String>,
    now: Time,
    id: SubscriptionId,
    subscription: &library::Subscription,
) -> LibrarySubscription {
    LibrarySubscription {
        id: id.0,
        partner: names.get(&subscription.partner).cloned().unwrap_or_else(|| subscription.partner.to_string()),
        pattern: subscription.pattern.clone(),
        licences: subscription.criteria.licences.clone(),
        kinds: subscription.criteria.kinds.iter().map(|kind| kind.name().to_owned()).collect(),
        with_file: subscription.criteria.with_file.clone(),
        max_bytes: subscription.criteria.max_bytes,
        interval: subscription.every.to_string(),
        files: subscription.copies_files,
        keep: subscription.keep,
        asked_s_ago: subscription.asked.map(|at| now.since(at).as_secs()),
        asked_at: subscription.asked,
        failure: subscription.failure.clone(),
    }
}

pub(crate) async fn subscribe(state: State, Json(body): Json<FollowLibraryBody>) -> Answer<SubscriptionChanged> {
    let partner = partner(&state, &body.partner).await?;
    let every = body.interval.as_deref().map(parsed::<Span>).transpose()?.unwrap_or(library::DEFAULT_INTERVAL);
    if every < SHORTEST {
        return Err(Problem::malformed("the interval must be at least 1s"));
    }
    let pattern = body.pattern.unwrap_or_else(|| "*".to_owned());
    if pattern.trim().is_empty() {
        return Err(Problem::malformed("the pattern is empty, and would select nothing: use `*` to select all items"));
    }
    let copies_files = body.files;
    let keep = body.keep.unwrap_or(2).max(1);
    let kinds = body.kinds.iter().map(|kind| kind.parse()).collect::<Result<_, Refusal>>()?;
    let criteria = Criteria { licences: body.licences, kinds, with_file: body.with_file, max_bytes: body.max_bytes };
    let command = Command::Subscribe { partner, pattern, criteria: Box::new(criteria), every, copies_files, keep };
    let id = state.library()?.change(command).await?.map_or(0, |id| id.0);
    Ok(axum::Json(SubscriptionChanged { id }))
}

pub(crate) async fn unsubscribe(state: State, Path(id): Path<u64>) -> Answer<SubscriptionChanged> {
    state.library()?.change(Command::Unsubscribe(SubscriptionId(id))).await?;
    Ok(axum::Json(SubscriptionChanged { id }))
}

/// Asks the partner of a subscription soon, regardless of the interval.
pub(crate) async fn ask(state: State, Path(id): Path<u64>) -> Answer<SubscriptionChanged> {
    state.library()?.change(Command::Ask(SubscriptionId(id))).await?;
    Ok(axum::Json(SubscriptionChanged { id }))
}

async fn change(state: &State, command: Command) -> Answer<Done> {
    state.library()?.change(command).await?;
    Ok(axum::Json(DONE))
}

async fn partner(state: &State, name: &str) -> Result<DomainKey, Problem> {
    let partner = resolve::any_partner(state, name).await?;
    partner.ok_or_else(|| Problem::not_found(format!("there is no partner '{name}'")))
}

fn named(item: &str, revision: &str) -> Result<(ItemName, RevisionName), Refusal> {
    Ok((item.parse()?, revision.parse()?))
}
