//! The caller's side of a request: sends one frame, and receives one frame or marker.

use std::pin::pin;

use futures::{
    AsyncReadExt as _, AsyncWriteExt as _,
    future::{Either, select},
};
use kernel::{NodeId, Span};

use crate::{
    config::Limits,
    frame::{self, FrameError, Marker, Reply},
    peer_stream::is_unsupported,
    streams::{OpenError, Outgoing},
};

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// Nothing was sent.
    #[error(transparent)]
    NotSent(#[from] OpenError),
    /// The deadline passed; the peer may have processed the request.
    #[error("{peer} did not respond within {deadline}")]
    Timeout {
        /// The peer.
        peer: NodeId,
        /// The deadline.
        deadline: Span,
    },
    /// The peer is overloaded, and has not processed the request.
    #[error("{peer} is overloaded; try again after {retry_after}")]
    Busy {
        /// The peer.
        peer: NodeId,
        /// Time to wait before a retry.
        retry_after: Span,
    },
    /// The peer has received the request, and reports that it sends no response.
    #[error("{0} received the request, but sent no response")]
    NoAnswer(NodeId),
    /// The request exceeds this node's limit or the peer's; it was not processed.
    #[error("a request of {size} bytes is over the limit of {limit}")]
    RequestTooLarge {
        /// Size of the body in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The response is not a supported frame, or exceeds this node's limit.
    #[error("cannot read the response of {peer}")]
    Unreadable {
        /// The peer.
        peer: NodeId,
        /// The problem.
        source: FrameError,
    },
    /// The stream or the connection broke; the peer may have processed the request.
    #[error("the connection to {0} was lost before the response arrived")]
    Closed(NodeId),
}

/// Checks the size of a request.
pub(crate) fn check_size(body: &[u8], limits: &Limits) -> Result<(), RequestError> {
    if body.len() > limits.request_bytes {
        return Err(RequestError::RequestTooLarge { size: body.len(), limit: limits.request_bytes });
    }
    Ok(())
}

/// Sends the request and receives the response. Dropping the future resets the stream.
pub(crate) async fn exchange(
    peer: NodeId,
    outgoing: Outgoing,
    body: Vec<u8>,
    limits: &Limits,
) -> Result<Vec<u8>, RequestError> {
    let Outgoing { stream, permit: _permit, .. } = outgoing;
    let (mut reader, mut writer) = stream.split();
    let writing = pin!(async {
        frame::write(&mut writer, &body).await?;
        writer.close().await
    });
    let reading = pin!(frame::read_reply(&mut reader, limits.answer_bytes));
    // Write and read concurrently: a peer may refuse without reading the rest of the request, and yamux then blocks the
    // writer forever.
    let response = match select(writing, reading).await {
        Either::Left((sent, reading)) => {
            if let Err(error) = sent {
                tracing::debug!(%peer, %error, "request was only partly sent");
            }
            reading.await
        }
        Either::Right((response, _)) => response,
    };
    match response {
        Ok(reply) => result_of(peer, body.len(), reply),
        Err(FrameError::Broken(error)) if is_unsupported(&error) => Err(OpenError::Unsupported(peer).into()),
        Err(FrameError::Broken(error)) => {
            tracing::debug!(%peer, %error, "request stream broke");
            Err(RequestError::Closed(peer))
        }
        Err(source) => Err(RequestError::Unreadable { peer, source }),
    }
}

/// Returns the result of a request of `size` bytes.
pub(crate) fn result_of(peer: NodeId, size: usize, reply: Reply) -> Result<Vec<u8>, RequestError> {
    match reply {
        Reply::Frame(answer) => Ok(answer),
        Reply::Marker(Marker::Busy(retry_after)) => Err(RequestError::Busy { peer, retry_after }),
        Reply::Marker(Marker::NoAnswer) => Err(RequestError::NoAnswer(peer)),
        Reply::Marker(Marker::TooLarge { limit }) => Err(RequestError::RequestTooLarge { size, limit }),
    }
}
