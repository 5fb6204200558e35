//! Requests to the libraries of partners.

use std::{io, time::Duration};

use daemon_host::compressed::{Compressed, Effort};
use kernel::NodeId;
use rear_proto::{
    Code, Refusal,
    library::{LibraryAnswer, LibraryRequest},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};
use transport::Tunnel;

use super::{Library, MAX_MESSAGE, receive, send};

/// Time limit for an answer.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// Bytes that any disk reads and any processor hashes in a second.
const SLOW_DISK: u64 = 16 << 20;

impl Library {
    /// Opens a stream to the library of another node.
    pub(super) async fn open(&self, node: NodeId) -> Result<Compressed<Tunnel>, Refusal> {
        let opened = self.0.transport.open_library(node).await;
        let stream = opened.map_err(|error| Refusal::new(Code::Unavailable, error.to_string()))?;
        Ok(Compressed::new(stream, Effort::QUICK))
    }
}

/// Returns how long the proof for a blob may take: the other side reads all of it.
pub(super) fn proof_timeout(size: u64) -> Duration {
    ANSWER_TIMEOUT + Duration::from_secs(size / SLOW_DISK)
}

/// Sends a request on a stream, and returns the answer.
pub(super) async fn ask(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &LibraryRequest,
) -> Result<LibraryAnswer, Refusal> {
    ask_within(ANSWER_TIMEOUT, stream, request).await
}

/// Sends a request whose answer may take longer.
pub(super) async fn ask_within(
    limit: Duration,
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &LibraryRequest,
) -> Result<LibraryAnswer, Refusal> {
    let exchange = async {
        send(stream, request).await?;
        receive(stream, MAX_MESSAGE).await?.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))
    };
    match timeout(limit, exchange).await {
        Ok(Ok(LibraryAnswer::Refused(refusal))) => Err(refusal),
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(broken(&error)),
        Err(_) => Err(Code::Timeout.into()),
    }
}

/// The refusal for a stream that broke.
pub(super) fn broken(error: &io::Error) -> Refusal {
    Refusal::new(Code::Unavailable, format!("the connection to the partner's library was lost: {error}"))
}
