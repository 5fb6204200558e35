//! Gives up on an idle client after its server has stopped sending. TCP doesn't tell whether that server is still reading.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

/// The limit once the client has had a response. Many clients notice a closed connection only at their next request, and must not
/// occupy a slot until then.
const AFTER_RESPONSE: Duration = Duration::from_secs(2);
/// The limit otherwise: a server such as `nc -l` may close its side at once, and then read from a client that often pauses.
const DURING_UPLOAD: Duration = Duration::from_secs(300);

/// A client's stream. Once it has been shut down, reading fails if the client is idle for too long.
pub struct IdleLimit<S> {
    stream: S,
    limit: Duration,
    /// Runs from the shutdown, and restarts whenever the client sends something.
    timer: Option<Pin<Box<Sleep>>>,
}

impl<S> IdleLimit<S> {
    pub const fn new(stream: S) -> Self {
        Self { stream, limit: DURING_UPLOAD, timer: None }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for IdleLimit<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, limit, timer } = &mut *self;
        let read = Pin::new(stream).poll_read(cx, buf);
        if read.is_ready() {
            *limit = DURING_UPLOAD;
        }
        match timer {
            Some(timer) if read.is_pending() => timer.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into())),
            Some(timer) => {
                timer.set(sleep(*limit));
                read
            }
            None => read,
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for IdleLimit<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.limit = AFTER_RESPONSE;
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, limit, timer } = &mut *self;
        let shut = ready!(Pin::new(stream).poll_shutdown(cx));
        // This poll registers the task with the timer, so that a read that is already waiting wakes up.
        let _ = timer.get_or_insert_with(|| Box::pin(sleep(*limit))).as_mut().poll(cx);
        Poll::Ready(shut)
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _, duplex},
        time::timeout,
    };

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_upload_may_pause_for_longer_than_a_client_that_has_had_its_response() -> io::Result<()> {
        for (response, upload, limit) in
            [("bye", "", AFTER_RESPONSE), ("", "", DURING_UPLOAD), ("go", "abc", DURING_UPLOAD)]
        {
            let (mut client, stream) = duplex(16);
            let mut stream = IdleLimit::new(stream);
            stream.write_all(response.as_bytes()).await?;
            stream.shutdown().await?;
            for byte in upload.bytes() {
                client.write_u8(byte).await?;
                assert_eq!(stream.read_u8().await?, byte);
                assert!(timeout(limit / 3, stream.read_u8()).await.is_err());
            }
            assert!(timeout(limit / 2, stream.read_u8()).await.is_err());
            let read = timeout(limit, stream.read_u8()).await?;
            assert_eq!(read.map_err(|error| error.kind()), Err(io::ErrorKind::TimedOut));
        }
        Ok(())
    }
}
