//! Pushed blobs. Clients send a blob in one or several requests.

use std::collections::BTreeMap;

use axum::{
    extract::{Query, Request},
    http::{Method, StatusCode, Uri, header},
    response::{IntoResponse as _, Response},
};
use blob_store::{
    StoreError, UploadId,
    manifest::{digest_text, parse_digest},
};
use futures::StreamExt as _;
use kernel::Digest;
use rear_proto::library::ItemName;
use tokio::sync::mpsc;

use super::{Answer, Failure, Library, set};
use crate::on_disk;

/// Pieces of an upload that wait for the disk.
const PIECES: usize = 16;

/// Begins an upload, or finds that the blob is here already.
pub(super) async fn begin(library: &Library, item: ItemName, request: Request) -> Answer {
    let query = query(request.uri());
    if let Some(digest) = query.get("mount").and_then(|digest| parse_digest(digest))
        && library.store().touch(digest, library.now()).is_some()
    {
        return Ok(created(&item, digest));
    }
    let store = library.store().clone();
    let now = library.now();
    let id = on_disk(move || store.begin_upload(now)).await?;
    if query.contains_key("digest") {
        return proceed(library, item, id, request).await;
    }
    Ok(accepted(&item, id, 0))
}

/// Continues, ends, shows or cancels an upload.
pub(super) async fn proceed(library: &Library, item: ItemName, id: UploadId, request: Request) -> Answer {
    let store = library.store().clone();
    let now = library.now();
    let method = request.method().clone();
    match method {
        Method::GET => {
            let length = on_disk(move || store.length(id)).await?;
            let mut response = accepted(&item, id, length);
            *response.status_mut() = StatusCode::NO_CONTENT;
            Ok(response)
        }
        Method::DELETE => {
            on_disk(move || {
                store.cancel_upload(id);
                Ok(())
            })
            .await?;
            Ok(StatusCode::NO_CONTENT.into_response())
        }
        Method::PATCH => Ok(accepted(&item, id, append(library, id, request).await?)),
        Method::PUT | Method::POST => {
            let digest = query(request.uri()).get("digest").and_then(|digest| parse_digest(digest));
            let invalid =
                || Failure::new(StatusCode::BAD_REQUEST, "DIGEST_INVALID", "the digest is missing or invalid");
            let digest = digest.ok_or_else(invalid)?;
            append(library, id, request).await?;
            let finished = on_disk(move || store.finish_upload(id, digest, now)).await;
            finished.map_err(|refusal| Failure::new(StatusCode::BAD_REQUEST, "DIGEST_INVALID", refusal.text()))?;
            Ok(created(&item, digest))
        }
        _ => Err(Failure::new(StatusCode::METHOD_NOT_ALLOWED, "UNSUPPORTED", "uploads don't support this method")),
    }
}

/// Appends the body of a request; returns the new length of the upload.
async fn append(library: &Library, id: UploadId, request: Request) -> Result<u64, Failure> {
    let range = request.headers().get(header::CONTENT_RANGE).and_then(|range| range.to_str().ok());
    let offset = range.and_then(|range| range.trim_start_matches("bytes ").split_once('-')?.0.parse::<u64>().ok());
    let (pieces, mut received) = mpsc::channel::<axum::body::Bytes>(PIECES);
    let announced = request.headers().get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    // The request that ends an upload is usually empty.
    if announced != Some(0) {
        library.make_room(announced).await;
    }
    let store = library.store().clone();
    let now = library.now();
    let library = library.clone();
    let storing = on_disk(move || {
        let mut append_all = || {
            let needed = announced.unwrap_or(0);
            let free = store.free();
            if needed > free {
                return Err(StoreError::Full { needed, free });
            }
            let mut length = store.append(id, offset, &[], now)?;
            while let Some(piece) = library.next_piece(&mut received, axum::body::Bytes::len) {
                length = store.append(id, None, &piece, now)?;
            }
            Ok(length)
        };
        append_all().inspect_err(|error| {
            // Clients begin again after that, and the first part would take its space for a day.
            if error.is_full() {
                store.cancel_upload(id);
            }
        })
    });
    let sending = async move {
        let mut body = request.into_body().into_data_stream();
        while let Some(Ok(piece)) = body.next().await {
            // The store has stopped reading if there is no space.
            if pieces.send(piece).await.is_err() {
                return;
            }
        }
    };
    let (stored, ()) = tokio::join!(storing, sending);
    stored.map_err(|refusal| {
        let status = if refusal.code() == rear_proto::Code::Malformed {
            StatusCode::RANGE_NOT_SATISFIABLE
        } else {
            return refusal.into();
        };
        Failure::new(status, "BLOB_UPLOAD_INVALID", refusal.text())
    })
}

fn query(uri: &Uri) -> BTreeMap<String, String> {
    Query::try_from_uri(uri).map(|Query(query)| query).unwrap_or_default()
}

fn accepted(item: &ItemName, id: UploadId, length: u64) -> Response {
    let mut response = StatusCode::ACCEPTED.into_response();
    let headers = response.headers_mut();
    set(headers, "location", &format!("/v2/{item}/blobs/uploads/{id}"));
    set(headers, "range", &format!("0-{}", length.saturating_sub(1)));
    set(headers, "docker-upload-uuid", &id.to_string());
    response
}

fn created(item: &ItemName, digest: Digest) -> Response {
    let mut response = StatusCode::CREATED.into_response();
    set(response.headers_mut(), "location", &format!("/v2/{item}/blobs/{}", digest_text(digest)));
    set(response.headers_mut(), "docker-content-digest", &digest_text(digest));
    response
}
