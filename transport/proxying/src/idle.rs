//! Gives up on an idle client after its server has stopped sending.
//!
//! TCP doesn't tell whether that server is still reading. Usually it has gone, and the client will only notice at its next request. But
//! a server such as `nc -l` may close its side at once, and then read from a client that often pauses.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::Semaphore,
    time::{Sleep, sleep},
};

/// Short enough that a new connection can wait for the slot of an idle one.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Ends the connection of a client that has disappeared.
const MAX_PAUSE: Duration = Duration::from_secs(300);
/// Few enough that a hundred pods can't fill their contract with dead connections.
const MAX_IDLE: usize = 8;

/// The half-closed connections that one pod or port may leave idle.
#[derive(Clone)]
pub struct IdleBudget(Arc<Semaphore>);

/// A client's stream. Once it has been shut down, reading fails if the client is idle for too long.
pub struct IdleLimit<S, F> {
    stream: S,
    may_wait: F,
    pause: Duration,
    /// Runs from the shutdown, and restarts whenever the client sends something.
    timer: Option<Pin<Box<Sleep>>>,
}

impl Default for IdleBudget {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_IDLE)))
    }
}

impl IdleBudget {
    /// Returns a check for [`IdleLimit::new`], which takes a part of the budget when it is first called.
    pub fn claim(&self) -> impl FnMut() -> bool + use<> {
        let budget = Arc::clone(&self.0);
        let mut permit = None;
        move || {
            permit = permit.take().or_else(|| Arc::clone(&budget).try_acquire_owned().ok());
            permit.is_some()
        }
    }
}

impl<S, F: FnMut() -> bool> IdleLimit<S, F> {
    /// While the client is idle, `may_wait` is asked regularly whether the connection can keep its slot.
    pub const fn new(stream: S, may_wait: F) -> Self {
        Self { stream, may_wait, pause: Duration::ZERO, timer: None }
    }
}

impl<S: AsyncRead + Unpin, F: FnMut() -> bool + Unpin> AsyncRead for IdleLimit<S, F> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, may_wait, pause, timer } = &mut *self;
        let read = Pin::new(stream).poll_read(cx, buf);
        let Some(timer) = timer else { return read };
        if read.is_ready() {
            *pause = Duration::ZERO;
            timer.set(sleep(CHECK_INTERVAL));
            return read;
        }
        loop {
            ready!(timer.as_mut().poll(cx));
            *pause += CHECK_INTERVAL;
            if *pause >= MAX_PAUSE || !may_wait() {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            timer.set(sleep(CHECK_INTERVAL));
        }
    }
}

impl<S: AsyncWrite + Unpin, F: Unpin> AsyncWrite for IdleLimit<S, F> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let shut = ready!(Pin::new(&mut self.stream).poll_shutdown(cx));
        // This poll registers the task with the timer, so that a read that is already waiting wakes up.
        let _ = self.timer.get_or_insert_with(|| Box::pin(sleep(CHECK_INTERVAL))).as_mut().poll(cx);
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
    async fn an_upload_may_pause_repeatedly_but_not_for_ever() -> io::Result<()> {
        let (mut client, stream) = duplex(16);
        let mut stream = IdleLimit::new(stream, IdleBudget::default().claim());
        stream.shutdown().await?;
        for byte in 0..3 {
            client.write_u8(byte).await?;
            assert_eq!(stream.read_u8().await?, byte);
            assert!(timeout(MAX_PAUSE / 2, stream.read_u8()).await.is_err());
        }
        let read = timeout(MAX_PAUSE, stream.read_u8()).await?;
        assert_eq!(read.map_err(|error| error.kind()), Err(io::ErrorKind::TimedOut));
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn idle_clients_beyond_the_budget_soon_lose_their_connections() -> io::Result<()> {
        let budget = IdleBudget::default();
        for _ in 0..2 {
            let mut open = Vec::new();
            while open.len() <= MAX_IDLE {
                let (client, stream) = duplex(16);
                let mut stream = IdleLimit::new(stream, budget.claim());
                stream.shutdown().await?;
                let is_waiting = timeout(CHECK_INTERVAL * 2, stream.read_u8()).await.is_err();
                assert_eq!(is_waiting, open.len() < MAX_IDLE);
                open.push((client, stream));
            }
        }
        Ok(())
    }
}
