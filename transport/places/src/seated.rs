//! A connection that holds a place.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::WaitForCancellationFutureOwned;

use crate::ListenerPlace;

/// A connection that reports its use to its place, and fails once it is displaced. That wakes only the task that polled it last.
#[derive(Debug)]
pub struct Seated<S> {
    stream: S,
    place: Arc<ListenerPlace>,
    displaced: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl<S: Unpin> Seated<S> {
    /// Joins a connection and its place.
    pub fn new(stream: S, place: impl Into<Arc<ListenerPlace>>) -> Self {
        let place = place.into();
        Self { stream, displaced: Box::pin(place.displaced()), place }
    }

    fn stream(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut S>> {
        if self.displaced.as_mut().poll(cx).is_ready() {
            return Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the connection was closed to make room for another client",
            ));
        }
        Ok(Pin::new(&mut self.stream))
    }

    fn carried(&self, bytes: usize) -> usize {
        if bytes > 0 {
            self.place.note_use();
        }
        bytes
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Seated<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(self.stream(cx)?.poll_read(cx, buf))?;
        self.carried(buf.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Seated<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.stream(cx)?.poll_write(cx, buf).map_ok(|bytes| self.carried(bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream(cx)?.poll_write_vectored(cx, bufs).map_ok(|bytes| self.carried(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
