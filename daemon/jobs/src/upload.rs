//! Stores what this node makes for a job in its library.

use std::io;

use anyhow::anyhow;
use daemon_library::Library;
use futures::{TryStreamExt as _, stream::BoxStream};
use rear_proto::{Refusal, library::Blob, user::UserName};
use tokio_util::bytes::Bytes;

/// Stores a blob, which counts towards the user's share.
pub(crate) async fn upload(
    library: &Library,
    user: Option<UserName>,
    pieces: BoxStream<'static, io::Result<Vec<u8>>>,
) -> anyhow::Result<Blob> {
    library.upload_for(user, pieces.map_ok(Bytes::from), None).await.map_err(refused)
}

pub(crate) fn refused(refusal: Refusal) -> anyhow::Error {
    anyhow!(refusal.text())
}
