//! The library as a Hugging Face hub: the reading calls of `hf download`, transformers and vLLM, at the registry's port.
//!
//! | file | purpose |
//! |---|---|
//! | `hub/call.rs` | the call that a path names |
//! | `hub/failure.rs` | errors, as the clients recognise them |
//! | `hub/snapshot.rs` | the files of a revision, as the clients list them |

mod call;
mod failure;
mod snapshot;

use std::time::Duration;

use agent::Managers;
use axum::{
    Json,
    body::to_bytes,
    extract::Request,
    http::{HeaderMap, Method, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use kernel::Time;
use library::{NEWEST, State, subject};
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, Reference},
};
use serde_json::{Value, json};
use tokio::{io::AsyncReadExt as _, time::timeout};

use self::{
    call::{Action, Call},
    failure::{Failure, Missing},
    snapshot::{Snapshot, commit},
};
use super::{Library, Login, USER, send_file, set};

/// How long a client waits for a file that another node has. Clients give up after ten seconds, without our explanation.
const COPY_TIMEOUT: Duration = Duration::from_secs(8);
/// The most bytes of a list of paths: all names of a revision fit.
const MAX_PATHS: usize = 1 << 20;
/// The file whose first lines describe a model, and the bytes of it that are read.
const CARD: &str = "README.md";
const MAX_CARD: u64 = 64 << 10;

/// Returns whether a path is for the hub rather than for the registry.
pub(super) fn has(path: &str) -> bool {
    !path.starts_with("/v2/") && (path.starts_with("/api/") || path.contains("/resolve/"))
}

/// Answers a client of the hub.
pub(super) async fn respond(library: &Library, login: &Login, request: Request) -> Response {
    let sent =
        request.headers().get(header::AUTHORIZATION).and_then(|header| header.as_bytes().strip_prefix(b"Bearer "));
    let is_sent = |token: &str| daemon_http::secrets::same(sent.unwrap_or_default(), token.as_bytes());
    if !is_sent(&login.hub_token()) && !is_sent(&login.token) {
        let text = "the token is missing or wrong: set HF_TOKEN to the token that `tombolo library login --hub` prints";
        return Failure::new(StatusCode::UNAUTHORIZED, text).into_response();
    }
    answer(library, request).await.unwrap_or_else(Failure::into_response)
}

async fn answer(library: &Library, request: Request) -> Result<Response, Failure> {
    let call = Call::of(request.uri());
    let is_read = match *request.method() {
        Method::GET | Method::HEAD => true,
        Method::POST => matches!(call, Some(Call::Model { action: Action::PathsInfo, .. })),
        _ => false,
    };
    if !is_read {
        let text = "the library's Hugging Face API is read-only: store models with `tombolo library publish`";
        return Err(Failure::new(StatusCode::FORBIDDEN, text));
    }
    let (id, revision, action) = match call {
        Some(Call::Model { id, revision, action }) => (id, revision, action),
        Some(Call::WhoAmI) => {
            let auth = json!({"type": "access_token", "accessToken": {"displayName": USER, "role": "read"}});
            return Ok(Json(json!({"type": "user", "name": USER, "orgs": [], "auth": auth})).into_response());
        }
        None => {
            let text = "the library's Hugging Face API doesn't support this call: it only serves models, one for each \
                 item in `tombolo library list`";
            return Err(Failure::new(StatusCode::NOT_FOUND, text));
        }
    };
    let item = call::item(&id).map_err(|refusal| Failure::missing(Missing::Repository, &refusal.text()))?;
    let snapshot = find(library, item, &revision).await?;
    let body = match action {
        Action::Info => Ok(snapshot.info(&id, &card(library, &snapshot).await.unwrap_or_default())),
        Action::Tree { folder, is_recursive } => {
            snapshot.tree(&folder, is_recursive).ok_or_else(|| no_entry(&snapshot, "folder", &folder))
        }
        Action::PathsInfo => paths_info(&snapshot, request).await,
        Action::Commits => Ok(snapshot.commits()),
        Action::Refs => refs(library, &snapshot).await,
        Action::File(name) => {
            let (head, _) = request.into_parts();
            let response = file(library, &snapshot, &name, &head.method, &head.headers).await;
            // Clients note for each commit which files it lacks, and need that when they are offline.
            let mut response = response.unwrap_or_else(Failure::into_response);
            set(response.headers_mut(), "x-repo-commit", &snapshot.commit);
            return Ok(response);
        }
    };
    Ok(Json(body?).into_response())
}

/// Finds a revision in this node's library, or in that of a supernode.
async fn find(library: &Library, item: ItemName, revision: &str) -> Result<Snapshot, Failure> {
    let locate = async |revision: &str| {
        let target = call::target(revision).map_err(|refusal| Refusal::new(Code::NotFound, refusal.text()))?;
        library.locate(&Reference { item: item.clone(), target }).await
    };
    let digest = match locate(revision).await {
        Ok(digest) => digest,
        Err(refusal) if matches!(refusal.code(), Code::NotFound | Code::Closed) => {
            // Every item has a newest revision, even if that is withdrawn.
            let is_unknown = locate(NEWEST).await.is_err_and(|refusal| refusal.code() == Code::NotFound);
            let missing = if is_unknown { Missing::Repository } else { Missing::Revision };
            return Err(Failure::missing(missing, &refusal.text()));
        }
        Err(refusal) => return Err(refusal.into()),
    };
    let manifest = library.manifest_of(&item, digest).await?;
    Snapshot::new(item, revision, digest, &manifest).map_err(|text| Failure::missing(Missing::Revision, &text))
}

/// Returns a file, or the part that the client lacks. Its size and its hash are known before it is on this machine.
async fn file(
    library: &Library,
    snapshot: &Snapshot,
    name: &str,
    method: &Method,
    headers: &HeaderMap,
) -> Result<Response, Failure> {
    let blob = snapshot.file(name).ok_or_else(|| no_entry(snapshot, "file", name))?;
    let mut response = if method == Method::HEAD {
        let size = [(header::CONTENT_LENGTH, blob.size.to_string()), (header::ACCEPT_RANGES, "bytes".to_owned())];
        size.into_response()
    } else {
        bring(library, snapshot, name, blob).await?;
        send_file(library, blob.digest, headers).await.ok_or_else(|| Refusal::from(Code::Unavailable))?
    };
    set(response.headers_mut(), "etag", &format!("\"{}\"", blob.digest));
    Ok(response)
}

/// Copies a file to this machine, unless it is here. A long copy continues after the answer.
async fn bring(library: &Library, snapshot: &Snapshot, name: &str, blob: Blob) -> Result<(), Failure> {
    let Snapshot { item, commit, .. } = snapshot;
    let text = match timeout(COPY_TIMEOUT, library.bring(item, blob)).await {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(refusal)) => format!("the library cannot copy {name} to this machine: {}", refusal.text()),
        Err(_) => {
            library.bring_later(item.clone(), blob);
            let command =
                format!("tombolo library fetch {item}:{}", commit.get(..library::COMMIT_DIGITS).unwrap_or(NEWEST));
            format!("the library is still copying {name} to this machine: run `{command}`, and then try again")
        }
    };
    Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, &text))
}

/// Returns the beginning of a model's description.
async fn card(library: &Library, snapshot: &Snapshot) -> Option<String> {
    let blob = snapshot.file(CARD)?;
    library.check_blob(blob.digest).await;
    bring(library, snapshot, CARD, blob).await.ok()?;
    let file = tokio::fs::File::from_std(library.store().open_blob(blob.digest).ok()?);
    let mut bytes = Vec::new();
    file.take(MAX_CARD).read_to_end(&mut bytes).await.ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the files and folders that a form names.
async fn paths_info(snapshot: &Snapshot, request: Request) -> Result<Value, Failure> {
    let form = to_bytes(request.into_body(), MAX_PATHS).await.map_err(|_| {
        let text = format!("a list of paths may have at most {MAX_PATHS} bytes: ask for fewer at once");
        Failure::new(StatusCode::PAYLOAD_TOO_LARGE, &text)
    })?;
    let paths = form_urlencoded::parse(&form).filter(|(field, _)| field == "paths");
    Ok(snapshot.entries_at(&paths.map(|(_, path)| path.into_owned()).collect()))
}

/// Returns the newest revision as the only branch, and the revisions in this node's library as tags.
async fn refs(library: &Library, snapshot: &Snapshot) -> Result<Value, Failure> {
    let entry = |kind: &str, name: &str, commit: &str| json!({"name": name, "ref": format!("refs/{kind}/{name}"), "targetCommit": commit});
    let item = snapshot.item.clone();
    let query = move |managers: &Managers, _: Time| {
        let all = managers.library.item(&item).into_iter().flat_map(|item| &item.revisions);
        let usable = all.filter(|(name, revision)| {
            subject(name).is_none() && matches!(revision.state, State::Draft | State::Released(_))
        });
        usable.filter_map(|(name, revision)| Some((name.clone(), revision.manifest()?))).collect::<Vec<_>>()
    };
    let tags = library.0.agent.read(query).await.map_err(|_| Refusal::from(Code::Unavailable))?;
    let tags: Vec<_> = tags.iter().map(|(name, digest)| entry("tags", name.as_ref(), &commit(*digest))).collect();
    let branches = [entry("heads", NEWEST, &snapshot.commit)];
    Ok(json!({"branches": branches, "tags": tags, "converts": [], "pullRequests": []}))
}

fn no_entry(snapshot: &Snapshot, kind: &str, name: &str) -> Failure {
    Failure::missing(Missing::Entry, &format!("this revision of {} has no {kind} '{name}'", snapshot.item))
}
