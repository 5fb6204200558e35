//! A stream that fails once its user has lost the right to it.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use futures::{
    FutureExt as _,
    future::{BoxFuture, FusedFuture as _, Shared},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

type Revoked = Shared<BoxFuture<'static, ()>>;

/// A stream whose operations fail after a future has completed, also those that wait.
pub(super) struct Revocable<S> {
    stream: S,
    /// One for each direction, since different tasks may wait for them.
    reading: Revoked,
    writing: Revoked,
}

impl<S> Revocable<S> {
    pub(super) fn new(stream: S, revoked: BoxFuture<'static, ()>) -> Self {
        let revoked = revoked.shared();
        Self { stream, reading: revoked.clone(), writing: revoked }
    }
}

fn check(revoked: &mut Revoked, cx: &mut Context<'_>) -> io::Result<()> {
    if revoked.is_terminated() || revoked.poll_unpin(cx).is_ready() {
        return Err(io::Error::new(io::ErrorKind::ConnectionReset, "the workload may no longer use this connection"));
    }
    Ok(())
}

impl<S: AsyncRead + Unpin> AsyncRead for Revocable<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        check(&mut self.reading, cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Revocable<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        check(&mut self.writing, cx)?;
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        check(&mut self.writing, cx)?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        check(&mut self.writing, cx)?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _, duplex},
        sync::oneshot,
    };

    use super::*;

    #[tokio::test]
    async fn revocation_fails_a_waiting_read_and_all_later_operations() {
        let (near, mut far) = duplex(8);
        let (revoke, revoked) = oneshot::channel::<()>();
        let mut stream = Revocable::new(near, revoked.map(drop).boxed());
        stream.write_u8(7).await.unwrap();
        assert_eq!(far.read_u8().await.unwrap(), 7);
        let (read, ()) = tokio::join!(stream.read_u8(), async { drop(revoke) });
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
        assert!(stream.read_u8().await.is_err());
        assert!(stream.write_u8(7).await.is_err());
        assert!(stream.flush().await.is_err());
    }
}
