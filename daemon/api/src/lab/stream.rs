//! The stream of one call to the lab's node. Its first byte says whether the rest is compressed.
//!
//! Calls that upgrade their connection aren't compressed. They carry terminals and the connections of users' programs, whose
//! compressed size could reveal a secret to somebody who chooses the text next to it.

use std::io;

use axum::http::{HeaderMap, header};
use daemon_host::compressed::{Compressed, Effort};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_util::either::Either;
use transport::Tunnel;

const PLAIN: u8 = 0;
const COMPRESSED: u8 = 1;

pub(super) type CallStream = Either<Tunnel, Compressed<Tunnel>>;

/// Prepares the member's end of a stream for a request with these headers.
pub(super) async fn start(mut tunnel: Tunnel, headers: &HeaderMap) -> io::Result<CallStream> {
    let kind = if headers.contains_key(header::UPGRADE) { PLAIN } else { COMPRESSED };
    tunnel.write_u8(kind).await?;
    of_kind(tunnel, kind)
}

/// Prepares the lab's end of a stream.
pub(super) async fn accept(mut tunnel: Tunnel) -> io::Result<CallStream> {
    let kind = tunnel.read_u8().await?;
    of_kind(tunnel, kind)
}

fn of_kind(tunnel: Tunnel, kind: u8) -> io::Result<CallStream> {
    match kind {
        PLAIN => Ok(Either::Left(tunnel)),
        COMPRESSED => Ok(Either::Right(Compressed::new(tunnel, Effort::THOROUGH))),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}
