//! Manifests. A revision leads to one, and clients read them unchanged.

use agent::Managers;
use axum::{
    body::to_bytes,
    extract::{Query, Request},
    http::{StatusCode, Uri, header},
    response::{IntoResponse as _, Response},
};
use blob_store::manifest::{MANIFEST, MAX_BYTES, Manifest, digest_text};
use kernel::{Digest, Time};
use library::Command;
use rear_proto::{
    Code, Refusal,
    library::{Blob, ItemName, MAX_BLOBS},
};
use serde::Deserialize;
use serde_json::json;

use super::{Answer, Failure, Library, path::Reference, reader::Reader, set};
use crate::{on_disk, refusal_of};

/// The field of a manifest that clients get as its type.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Typed {
    media_type: Option<String>,
}

/// Returns a manifest.
pub(super) async fn read(library: &Library, reader: Reader, item: ItemName, reference: Reference) -> Answer {
    let unknown = || Failure::new(StatusCode::NOT_FOUND, "MANIFEST_UNKNOWN", "the library has no such revision here");
    let digest = match reference {
        Reference::Digest(digest) if reader.may_read(library, item.clone(), digest).await => digest,
        Reference::Digest(_) => return Err(unknown()),
        Reference::Revision(revision) => {
            let query = move |managers: &Managers, _: Time| {
                reader.revisions(managers, &item).find(|(name, _)| **name == revision)?.1.manifest()
            };
            library.0.agent.read(query).await.ok().flatten().ok_or_else(unknown)?
        }
    };
    let bytes = library.manifest(digest).await.ok_or_else(unknown)?;
    let Typed { media_type } = serde_json::from_slice(&bytes).map_err(|_| unknown())?;
    let length = bytes.len();
    let mut response = Response::new(bytes.into());
    // Some clients need the length in the response to HEAD.
    response.headers_mut().insert(header::CONTENT_LENGTH, length.into());
    set(response.headers_mut(), "content-type", media_type.as_deref().unwrap_or(MANIFEST));
    set(response.headers_mut(), "docker-content-digest", &digest_text(digest));
    Ok(response)
}

/// Stores a manifest, and the draft that leads to it.
pub(super) async fn write(library: &Library, item: ItemName, reference: Reference, request: Request) -> Answer {
    let invalid = |text: String| Failure::new(StatusCode::BAD_REQUEST, "MANIFEST_INVALID", text);
    let bytes = to_bytes(request.into_body(), MAX_BYTES).await;
    let bytes = bytes.map_err(|_| invalid(format!("a manifest may have at most {MAX_BYTES} bytes")))?;
    let manifest = Manifest::parse(&bytes).map_err(|error| invalid(error.to_string()))?;
    let digest = Digest::of(&bytes);
    if let Reference::Digest(expected) = &reference
        && *expected != digest
    {
        return Err(Failure::new(StatusCode::BAD_REQUEST, "DIGEST_INVALID", "the manifest doesn't match its digest"));
    }
    let mut blobs = vec![Blob { digest, size: bytes.len() as u64 }];
    add_blobs(library, &manifest, &mut blobs).await?;
    // The images of an index are manifests that the client has pushed before, by their digests.
    for child in &manifest.manifests {
        let missing = || {
            let text = format!("push manifest {} first", digest_text(child.digest));
            Failure::new(StatusCode::NOT_FOUND, "MANIFEST_BLOB_UNKNOWN", text)
        };
        let bytes = library.manifest(child.digest).await.ok_or_else(missing)?;
        blobs.push(Blob { digest: child.digest, size: bytes.len() as u64 });
        let child = Manifest::parse(&bytes).map_err(|error| invalid(error.to_string()))?;
        if !child.manifests.is_empty() {
            return Err(invalid("an index may not list another index: list the images directly".to_owned()));
        }
        add_blobs(library, &child, &mut blobs).await?;
    }
    let mut seen = std::collections::BTreeSet::new();
    blobs.retain(|blob| seen.insert(blob.digest));
    if blobs.len() > MAX_BLOBS {
        return Err(invalid(format!("a revision may have at most {MAX_BLOBS} blobs")));
    }
    let store = library.store().clone();
    let now = library.now();
    on_disk(move || store.add(&bytes[..], now)).await?;
    let name = match reference {
        Reference::Revision(revision) => {
            let name = revision.to_string();
            library.store_draft(Command::Store { item: item.clone(), revision, blobs }).await?;
            name
        }
        Reference::Digest(digest) => digest_text(digest),
    };
    let mut response = StatusCode::CREATED.into_response();
    set(response.headers_mut(), "location", &format!("/v2/{item}/manifests/{name}"));
    set(response.headers_mut(), "docker-content-digest", &digest_text(digest));
    Ok(response)
}

/// Adds the blobs of a manifest, which must be here.
async fn add_blobs(library: &Library, manifest: &Manifest, blobs: &mut Vec<Blob>) -> Result<(), Failure> {
    for (digest, size) in manifest.blobs() {
        match library.store().touch(digest, library.now()) {
            Some(known) if known == size => blobs.push(Blob { digest, size }),
            Some(_) => return Err(Failure::from(refusal_of(&blob_store::StoreError::UnknownBlob(digest)))),
            None => {
                let text = format!("push blob {} first", digest_text(digest));
                return Err(Failure::new(StatusCode::NOT_FOUND, "MANIFEST_BLOB_UNKNOWN", text));
            }
        }
    }
    Ok(())
}

/// Returns the names of all items that have a revision.
pub(super) async fn items(library: &Library, reader: Reader) -> Answer {
    let query = move |managers: &Managers, _: Time| {
        let names = managers.library.items().map(|(name, _)| name);
        names
            .filter(|name| reader.revisions(managers, name).next().is_some())
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    let names: Vec<String> =
        library.0.agent.read(query).await.map_err(|_| Failure::from(Refusal::from(Code::Unavailable)))?;
    Ok(axum::Json(json!({"repositories": names})).into_response())
}

/// The part of a list that a client wants.
#[derive(Deserialize)]
struct PageQuery {
    /// The longest list.
    n: Option<usize>,
    /// The last name that it has.
    last: Option<String>,
}

/// Returns the revisions of an item, in the order of their names.
pub(super) async fn tags(library: &Library, reader: Reader, item: ItemName, uri: &Uri) -> Answer {
    let page = Query::<PageQuery>::try_from_uri(uri);
    let Query(PageQuery { n, last }) =
        page.map_err(|error| Failure::new(StatusCode::BAD_REQUEST, "PAGINATION_NUMBER_INVALID", error.to_string()))?;
    let name = item.to_string();
    let query = move |managers: &Managers, _: Time| {
        reader.revisions(managers, &item).map(|(revision, _)| revision.to_string()).collect::<Vec<_>>()
    };
    let tags = library.0.agent.read(query).await.ok().filter(|tags| !tags.is_empty());
    let unknown = || Failure::new(StatusCode::NOT_FOUND, "NAME_UNKNOWN", format!("the library has no item {name}"));
    let mut tags = tags.ok_or_else(unknown)?;
    tags.sort();
    tags.retain(|tag| last.as_ref().is_none_or(|last| tag > last));
    let most = n.unwrap_or(usize::MAX);
    let has_more = tags.len() > most;
    tags.truncate(most);
    let next = tags
        .last()
        .filter(|_| has_more)
        .map(|last| format!("</v2/{name}/tags/list?n={most}&last={last}>; rel=\"next\""));
    let mut response = axum::Json(json!({"name": name, "tags": tags})).into_response();
    if let Some(next) = next {
        set(response.headers_mut(), "link", &next);
    }
    Ok(response)
}
