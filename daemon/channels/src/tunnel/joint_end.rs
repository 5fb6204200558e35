//! Ends both directions of a relayed stream together.
//!
//! A client that leaves in the middle of a download also ends the direction to the workload. A relay that passed this on at once
//! could no longer reset the stream over TCP, and the workload would go on sending. So it waits a moment: then the other
//! direction has either failed, or goes on.

use std::{
    io,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Sleep, sleep},
};

/// How long the end of one direction waits for the other. Within this time, more data arrives even on a slow link, and can't be
/// passed on if the client has left. The ends of a stream notice the end of a direction by its final record, without delay.
const GRACE: Duration = Duration::from_secs(1);

/// A direction that has carried no more than this is not a download: the remote end may have refused the stream, and its
/// initiator must learn that at once.
const LITTLE: u64 = 1024;

/// One of two streams whose data is copied to the other.
pub(super) struct JointEnd<S> {
    stream: S,
    own: Arc<Direction>,
    other: Arc<Direction>,
    /// Runs from the end of the own direction.
    grace: Option<Pin<Box<Sleep>>>,
}

/// The data that is written to one of the streams.
#[derive(Default)]
struct Direction {
    bytes: AtomicU64,
    has_ended: AtomicBool,
}

/// Joins the ends of two streams.
pub(super) fn join<A, B>(one: A, other: B) -> (JointEnd<A>, JointEnd<B>) {
    let first = Arc::<Direction>::default();
    let second = Arc::<Direction>::default();
    let one = JointEnd { stream: one, own: Arc::clone(&first), other: Arc::clone(&second), grace: None };
    (one, JointEnd { stream: other, own: second, other: first, grace: None })
}

impl<S: AsyncRead + Unpin> AsyncRead for JointEnd<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for JointEnd<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        if let Poll::Ready(Ok(bytes)) = written {
            self.own.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, own, other, grace } = &mut *self;
        let grace = grace.get_or_insert_with(|| {
            own.has_ended.store(true, Ordering::Relaxed);
            if other.has_ended.load(Ordering::Relaxed) {
                // The same task closes the other stream, which need not wait any longer.
                cx.waker().wake_by_ref();
            }
            Box::pin(sleep(GRACE))
        });
        if !other.has_ended.load(Ordering::Relaxed) && other.bytes.load(Ordering::Relaxed) > LITTLE {
            ready!(grace.as_mut().poll(cx));
        }
        Pin::new(stream).poll_shutdown(cx)
    }
}
