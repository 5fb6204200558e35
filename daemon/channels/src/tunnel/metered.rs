//! The stream below the encryption: counts its traffic for the contract, and cuts it when the contract's virtual router
//! is removed.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use driver::Stream;
use rear_proto::local::Side;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::OwnedSemaphorePermit,
};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::meter::Meter;

/// One stream of a contract.
pub(super) struct MeteredStream {
    stream: Box<dyn Stream>,
    meter: Arc<Meter>,
    /// This node's role towards the other end of the stream: bytes that a borrower writes count as "up".
    side: Side,
    /// Completes when the router is removed or the remote end has restarted. One task must drive both directions, since
    /// this wakes only one.
    cut: Pin<Box<WaitForCancellationFutureOwned>>,
    permit: Option<Arc<OwnedSemaphorePermit>>,
    /// Whether it counts as an open stream of the contract.
    is_counted: bool,
}

impl MeteredStream {
    /// Wraps a stream that is counted for as long as it exists, and cut at `stop`. The permit is released with it.
    pub(super) fn new(
        meter: &Arc<Meter>,
        side: Side,
        stop: &CancellationToken,
        stream: Box<dyn Stream>,
        permit: Option<Arc<OwnedSemaphorePermit>>,
    ) -> Self {
        meter.opened();
        let cut = Box::pin(stop.clone().cancelled_owned());
        Self { stream, meter: Arc::clone(meter), side, cut, permit, is_counted: true }
    }

    /// Replaces the token that cuts the stream.
    pub(super) fn cut_at(&mut self, stop: CancellationToken) {
        self.cut = Box::pin(stop.cancelled_owned());
    }

    /// Stops to count the stream as open, until it is needed.
    pub(super) fn rest(&mut self) {
        if std::mem::take(&mut self.is_counted) {
            self.meter.closed();
        }
    }

    /// Counts the stream as open again. The permit is released with it.
    pub(super) fn resume(&mut self, permit: Option<Arc<OwnedSemaphorePermit>>) {
        self.permit = permit;
        if !std::mem::replace(&mut self.is_counted, true) {
            self.meter.opened();
        }
    }

    /// Counts received bytes.
    pub(super) fn has_read(&self, bytes: usize) {
        match self.side {
            Side::Consumer => self.meter.count(0, bytes as u64),
            Side::Provider => self.meter.count(bytes as u64, 0),
        }
    }

    fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        match self.cut.as_mut().poll(cx) {
            Poll::Ready(()) => {
                let why = "the remote end has restarted, or the contract has ended";
                Err(io::Error::new(io::ErrorKind::ConnectionAborted, why))
            }
            Poll::Pending => Ok(()),
        }
    }
}

impl Drop for MeteredStream {
    fn drop(&mut self) {
        self.rest();
    }
}

impl AsyncRead for MeteredStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.check(cx)?;
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        self.has_read(buf.filled().len() - before);
        read
    }
}

impl AsyncWrite for MeteredStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.check(cx)?;
        let written = Pin::new(&mut self.stream).poll_write(cx, buf);
        if let Poll::Ready(Ok(bytes)) = written {
            match self.side {
                Side::Consumer => self.meter.count(bytes as u64, 0),
                Side::Provider => self.meter.count(0, bytes as u64),
            }
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
