//! Copies between two streams. It holds memory only while a writer waits: a node may have thousands of idle or stalled connections.

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of one read: the largest record of a contract's stream.
const PIECE: usize = 32 << 10;
/// Pieces after which the other direction and other tasks get a turn.
const PIECES_AT_ONCE: usize = 4;

/// Copies until both directions have ended, or one has failed. The end of a reader shuts its writer down.
///
/// # Errors
/// The first error of either stream.
pub async fn forward(
    one: &mut (impl AsyncRead + AsyncWrite + Unpin + ?Sized),
    other: &mut (impl AsyncRead + AsyncWrite + Unpin + ?Sized),
) -> io::Result<()> {
    let mut there = Direction::default();
    let mut back = Direction::default();
    poll_fn(|cx| {
        let ended = [there.poll(cx, one, other)?, back.poll(cx, other, one)?];
        if ended.iter().all(Poll::is_ready) { Poll::Ready(Ok(())) } else { Poll::Pending }
    })
    .await
}

#[derive(Default)]
struct Direction {
    /// The rest of a piece that the writer has not taken.
    held: Vec<u8>,
    is_unflushed: bool,
    is_read: bool,
    is_shut: bool,
}

impl Direction {
    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        from: &mut (impl AsyncRead + Unpin + ?Sized),
        to: &mut (impl AsyncWrite + Unpin + ?Sized),
    ) -> Poll<io::Result<()>> {
        let mut piece = [0; PIECE];
        let mut piece = ReadBuf::new(&mut piece);
        for _ in 0..PIECES_AT_ONCE {
            if !self.held.is_empty() {
                let written = write(cx, to, &self.held)?;
                self.held.drain(..written);
                if !self.held.is_empty() {
                    return Poll::Pending;
                }
                self.held = Vec::new();
            }
            if self.is_read {
                if !self.is_shut {
                    ready!(Pin::new(&mut *to).poll_flush(cx))?;
                    ready!(Pin::new(&mut *to).poll_shutdown(cx))?;
                    self.is_shut = true;
                }
                return Poll::Ready(Ok(()));
            }
            piece.clear();
            if Pin::new(&mut *from).poll_read(cx, &mut piece)?.is_pending() {
                if self.is_unflushed {
                    ready!(Pin::new(&mut *to).poll_flush(cx))?;
                    self.is_unflushed = false;
                }
                return Poll::Pending;
            }
            (self.is_read, self.is_unflushed) = (piece.filled().is_empty(), true);
            self.held = piece.filled()[write(cx, to, piece.filled())?..].to_vec();
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

/// Writes until the writer has to wait, and returns the number of bytes.
fn write(cx: &mut Context<'_>, to: &mut (impl AsyncWrite + Unpin + ?Sized), bytes: &[u8]) -> io::Result<usize> {
    let mut written = 0;
    while written < bytes.len() {
        match Pin::new(&mut *to).poll_write(cx, &bytes[written..])? {
            Poll::Ready(0) => return Err(io::ErrorKind::WriteZero.into()),
            Poll::Ready(more) => written += more,
            Poll::Pending => break,
        }
    }
    Ok(written)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufStream, duplex};

    use super::*;

    #[tokio::test]
    async fn each_direction_is_flushed_and_ends_by_itself() {
        let (mut client, mut one) = duplex(3 * PIECE);
        let (other, mut server) = duplex(1000);
        let copying = tokio::spawn(async move { forward(&mut one, &mut BufStream::new(other)).await });
        client.write_u8(7).await.unwrap();
        assert_eq!(server.read_u8().await.unwrap(), 7);
        let data = (0..1 << 20).map(|at| (at % 251) as u8).collect::<Vec<_>>();
        let mut read = Vec::new();
        let sending = async {
            client.write_all(&data).await?;
            client.shutdown().await
        };
        tokio::try_join!(sending, server.read_to_end(&mut read)).unwrap();
        assert!(read == data);
        server.write_u8(8).await.unwrap();
        drop(server);
        assert_eq!(client.read_u8().await.unwrap(), 8);
        copying.await.unwrap().unwrap();
    }
}
