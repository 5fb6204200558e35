//! A connection of quinn and its streams, as libp2p uses them.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, ready},
};

use futures::{
    AsyncRead, AsyncWrite, StreamExt as _,
    stream::{self, BoxStream},
};
use libp2p::{
    PeerId,
    core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent},
    tls,
};
use quinn::{
    Connecting, Connection, ConnectionError, RecvStream, SendStream, VarInt, rustls::pki_types::CertificateDer,
};

use crate::network::MAX_STREAMS;

/// The streams that a peer may open at first, and the factor by which that grows when half of them are open. quinn takes 90 bytes for each
/// that it allows, and a supernode has thousands of quiet connections.
pub(super) const FIRST_STREAMS: u32 = 64;
const GROWTH: usize = 8;
/// The bytes with which a peer names a protocol. libp2p's own protocols send no more on the streams that this side leaves first.
const NEGOTIATION: usize = 64;
/// The code of a regular end.
pub(super) const CLOSED: VarInt = VarInt::from_u32(0);

type Streams = BoxStream<'static, Result<(SendStream, RecvStream), ConnectionError>>;

struct Muxer {
    connection: Connection,
    accepted: Streams,
    /// Opens a stream only when it is polled.
    opened: Streams,
    /// The number of streams that the peer may have open.
    allowed: usize,
    /// The most of them that can be open.
    open: Arc<AtomicUsize>,
}

struct Stream {
    send: SendStream,
    receive: RecvStream,
    /// Counts the stream, if the peer has opened it.
    open: Option<Arc<AtomicUsize>>,
    received: usize,
    has_ended: bool,
}

impl Drop for Stream {
    /// The peer may keep a stream that it has not ended, and quinn doesn't tell for how long. So that one counts for ever.
    fn drop(&mut self) {
        if let Some(open) = self.open.as_ref().filter(|_| self.has_ended || self.received <= NEGOTIATION) {
            open.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Completes a handshake. TLS has then verified the peer's key.
pub(super) async fn establish(connecting: Connecting) -> io::Result<(PeerId, StreamMuxerBox)> {
    let connection = connecting.await?;
    let peer = peer_of(&connection).ok_or_else(|| io::Error::other("the peer has no libp2p certificate"))?;
    let accepted =
        stream::unfold(connection.clone(), async |connection| Some((connection.accept_bi().await, connection))).boxed();
    let opened =
        stream::unfold(connection.clone(), async |connection| Some((connection.open_bi().await, connection))).boxed();
    let muxer = Muxer { connection, accepted, opened, allowed: FIRST_STREAMS as usize, open: Arc::default() };
    Ok((peer, StreamMuxerBox::new(muxer)))
}

fn peer_of(connection: &Connection) -> Option<PeerId> {
    let chain = connection.peer_identity()?.downcast::<Vec<CertificateDer<'static>>>().ok()?;
    Some(tls::certificate::parse(chain.first()?).ok()?.peer_id())
}

fn poll_next(streams: &mut Streams, cx: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
    let next = streams.poll_next_unpin(cx).map(|next| next.unwrap_or(Err(ConnectionError::LocallyClosed)));
    next.map_ok(|(send, receive)| Stream { send, receive, open: None, received: 0, has_ended: false })
}

impl StreamMuxer for Muxer {
    type Substream = Stream;
    type Error = ConnectionError;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        let mut stream = ready!(poll_next(&mut self.accepted, cx))?;
        stream.open = Some(Arc::clone(&self.open));
        if self.open.fetch_add(1, Ordering::Relaxed) >= self.allowed / 2 && self.allowed < MAX_STREAMS {
            self.allowed = (self.allowed * GROWTH).min(MAX_STREAMS);
            self.connection.set_max_concurrent_bi_streams(u32::try_from(self.allowed).unwrap_or(u32::MAX).into());
        }
        Poll::Ready(Ok(stream))
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        poll_next(&mut self.opened, cx)
    }

    /// quinn's own task tells the peer.
    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        self.connection.close(CLOSED, &[]);
        Poll::Ready(Ok(()))
    }

    /// The only event would be a change of the peer's address.
    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        Poll::Pending
    }
}

impl AsyncRead for Stream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &mut [u8]) -> Poll<io::Result<usize>> {
        let read = ready!(self.receive.poll_read(cx, bytes));
        match read {
            Ok(count) if count > 0 || bytes.is_empty() => self.received = self.received.saturating_add(count),
            _ => self.has_ended = true,
        }
        Poll::Ready(read.map_err(io::Error::from))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.send).poll_write(cx, bytes).map_err(io::Error::from)
    }

    /// quinn sends as soon as it may.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Its only error is that the stream is closed already.
        let _ = self.send.finish();
        Poll::Ready(Ok(()))
    }
}
