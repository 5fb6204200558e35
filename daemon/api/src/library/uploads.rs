//! The handlers of uploads that can be resumed.

use axum::body::Body;
use daemon_http::body::{Json, Path, UrlQuery, parsed};
use futures::TryStreamExt as _;
use rear_proto::library::Blob;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    State,
    answer::Answer,
    schema::{UploadBody, UploadProgress},
};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct UploadQuery {
    /// The size of the whole file, in bytes.
    size: u64,
    /// The position in the file at which the body starts.
    offset: u64,
}

pub(crate) async fn begin(state: State, Json(UploadBody { digest, size }): Json<UploadBody>) -> Answer<UploadProgress> {
    let received = state.library()?.begin_upload(state.user(), Blob { digest, size }).await?;
    Ok(axum::Json(UploadProgress { received: received.unwrap_or(size), complete: received.is_none() }))
}

pub(crate) async fn resume(
    state: State,
    Path(digest): Path<String>,
    UrlQuery(UploadQuery { size, offset }): UrlQuery<UploadQuery>,
    body: Body,
) -> Answer<UploadProgress> {
    let blob = Blob { digest: parsed(&digest)?, size };
    let pieces = body.into_data_stream().map_err(std::io::Error::other);
    state.library()?.continue_upload(state.user(), blob, offset, pieces).await?;
    Ok(axum::Json(UploadProgress { received: size, complete: true }))
}
