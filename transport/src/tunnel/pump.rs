//! Moves the bytes between a tunnel and the stream below.
//!
//! The tunnel's task reads that stream. Its reader and its writer send directly, which saves a change of tasks. They poll with the
//! task's waker, since a stream keeps only one for each direction: the task goes on where they had to stop.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, Waker},
    time::Duration,
};

use tokio::{
    io::{AsyncRead as _, ReadBuf},
    sync::OwnedSemaphorePermit,
    time::{Sleep, sleep},
};

use super::{Group, inbound::Inbound, outbound::Outbound};
use crate::carrier::ByteStream;

/// How long a dropped tunnel goes on: it sends its last data, and after a shutdown discards that of the peer.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The size of one read from the stream below.
const READ: usize = 32 << 10;
/// Reads after which the task lets others run.
const READS_AT_ONCE: usize = 8;

/// The state of a tunnel.
pub(super) struct Pump {
    /// `None` after a reset.
    stream: Option<(Box<dyn ByteStream>, OwnedSemaphorePermit)>,
    inbound: Inbound,
    outbound: Outbound,
    /// Whether the stream below has no more bytes.
    is_exhausted: bool,
    is_abandoned: bool,
    drain: Option<Pin<Box<Sleep>>>,
    task: Waker,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pump {
    pub(super) fn new(
        stream: Box<dyn ByteStream>,
        permit: OwnedSemaphorePermit,
        inbound: Inbound,
        outbound: Outbound,
    ) -> Self {
        Self {
            stream: Some((stream, permit)),
            inbound,
            outbound,
            is_exhausted: false,
            is_abandoned: false,
            drain: None,
            // The task polls everything when it starts.
            task: Waker::noop().clone(),
            reader: None,
            writer: None,
        }
    }

    pub(super) const fn join(&mut self, group: Group) {
        self.outbound.join(group);
        self.inbound.window.join(group);
    }

    /// Does the work of the task, which ends with the stream below.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.task.clone_from(cx.waker());
        // A first write must not wait for the confirmation of the protocol.
        self.send();
        if let Err(error) = self.receive(cx) {
            tracing::debug!(%error, "reset a tunnel");
            self.outbound.fail(io::ErrorKind::ConnectionReset);
            self.inbound.end(Some(error));
            self.stream = None;
        }
        self.send();
        if self.is_abandoned
            && (self.is_done()
                || self.drain.get_or_insert_with(|| Box::pin(sleep(DRAIN_TIMEOUT))).as_mut().poll(cx).is_ready())
        {
            self.stream = None;
        }
        if !self.inbound.is_empty() || self.inbound.has_ended {
            self.reader.take().into_iter().for_each(Waker::wake);
        }
        self.writer.take().into_iter().for_each(Waker::wake);
        if self.stream.is_some() { Poll::Pending } else { Poll::Ready(()) }
    }

    /// Empties the stream below. Fails if the tunnel must be reset.
    fn receive(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let Some((stream, _)) = self.stream.as_mut().filter(|_| !self.is_exhausted) else { return Ok(()) };
        let mut bytes = [0; READ];
        for _ in 0..READS_AT_ONCE {
            if self.is_abandoned {
                self.outbound.grant(self.inbound.discard());
            }
            let mut buf = ReadBuf::new(&mut bytes);
            match Pin::new(&mut *stream).poll_read(cx, &mut buf) {
                Poll::Ready(Ok(())) if !buf.filled().is_empty() => {
                    self.inbound.receive(buf.filled(), &mut self.outbound)?
                }
                Poll::Ready(ended) => {
                    // The peer has left, and sends no more credit.
                    self.outbound.fail(io::ErrorKind::BrokenPipe);
                    self.inbound.end(ended.err());
                    self.is_exhausted = true;
                    return Ok(());
                }
                Poll::Pending => return Ok(()),
            }
        }
        cx.waker().wake_by_ref();
        Ok(())
    }

    fn send(&mut self) {
        if let Some((stream, _)) = &mut self.stream {
            self.outbound.send(&mut **stream, self.inbound.has_ended, &mut Context::from_waker(&self.task));
        }
    }

    /// Returns whether a dropped tunnel has nothing left to do. Yamux can't reset a stream after a shutdown, so the peer's writer
    /// would wait for ever without the drain.
    fn is_done(&self) -> bool {
        self.outbound.is_sent() && (self.outbound.is_open() || self.inbound.has_ended)
    }

    /// Notes that the tunnel was dropped.
    pub(super) fn abandon(&mut self) {
        self.is_abandoned = true;
        if self.is_done() {
            self.stream = None;
        }
        self.task.wake_by_ref();
    }

    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.inbound.is_empty() {
            if self.inbound.has_ended {
                return Poll::Ready(self.inbound.outcome());
            }
            self.inbound.window.note_wait();
            self.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let granted = self.inbound.read(buf);
        if granted > 0 {
            self.outbound.grant(granted);
            self.send();
            // This may also have sent the data that the writer waits for.
            self.writer.take().into_iter().for_each(Waker::wake);
        }
        Poll::Ready(Ok(()))
    }

    pub(super) fn poll_write(&mut self, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.outbound.grant(self.inbound.window.open());
        let Some(written) = self.outbound.write(data)? else {
            self.writer = Some(cx.waker().clone());
            return Poll::Pending;
        };
        self.send();
        Poll::Ready(Ok(written))
    }

    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.outbound.is_sent() {
            return Poll::Ready(self.outbound.outcome());
        }
        self.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    pub(super) fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outbound.end();
        self.send();
        self.poll_flush(cx)
    }
}
