//! Many streams over one connection, in both directions.

use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt as _, TokioAsyncReadCompatExt as _};
use tokio_util::task::AbortOnDropHandle;
pub(super) use yamux::Mode as Side;
use yamux::{Config, Connection, Stream};

/// One of the streams.
pub(super) type MuxStream = Compat<Stream>;
/// Most streams of a connection.
const MAX_STREAMS: usize = 8192;
/// Streams that may wait in each direction until they are opened or served.
const QUEUE: usize = 1024;

/// Opens streams. The other side has to answer each at once: the library opens no more while 256 wait for their first byte.
#[derive(Debug, Clone)]
pub(super) struct Opener(mpsc::Sender<oneshot::Sender<MuxStream>>);

impl Opener {
    pub(super) async fn open(&self) -> io::Result<MuxStream> {
        let (sender, stream) = oneshot::channel();
        self.0.send(sender).await.map_err(|_| io::ErrorKind::NotConnected)?;
        stream.await.map_err(|_| io::ErrorKind::NotConnected.into())
    }
}

/// A connection that carries streams. Dropping it ends all of them.
pub(super) struct Session {
    /// Opens streams.
    pub(super) opener: Opener,
    /// The streams that the other side opens.
    pub(super) arriving: mpsc::Receiver<MuxStream>,
    _driver: AbortOnDropHandle<()>,
}

/// Starts to carry streams over a connection.
pub(super) fn start<W>(wire: W, side: Side) -> Session
where
    W: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let mut config = Config::default();
    // The window of each stream grows with its speed.
    config.set_max_connection_receive_window(None);
    config.set_max_num_streams(MAX_STREAMS);
    let connection = Connection::new(wire.compat(), config, side);
    let (opener, requests) = mpsc::channel(QUEUE);
    let (sender, arriving) = mpsc::channel(QUEUE);
    let mut driver = Driver { connection, requests, request: None, arriving: sender };
    let driving = driver::tasks::spawn(async move { poll_fn(|context| driver.poll(context)).await });
    Session { opener: Opener(opener), arriving, _driver: AbortOnDropHandle::new(driving) }
}

struct Driver<W> {
    connection: Connection<W>,
    requests: mpsc::Receiver<oneshot::Sender<MuxStream>>,
    /// A request that waits for its stream.
    request: Option<oneshot::Sender<MuxStream>>,
    arriving: mpsc::Sender<MuxStream>,
}

impl<W: futures::AsyncRead + futures::AsyncWrite + Unpin> Driver<W> {
    /// Completes when the connection has ended.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        loop {
            if self.request.is_none() {
                match self.requests.poll_recv(context) {
                    Poll::Ready(Some(request)) => self.request = Some(request),
                    Poll::Ready(None) | Poll::Pending => {}
                }
            }
            if self.request.is_some() {
                match self.connection.poll_new_outbound(context) {
                    Poll::Ready(Ok(stream)) => {
                        // The caller may have stopped waiting.
                        let _ = self.request.take().map(|request| request.send(stream.compat()));
                        continue;
                    }
                    Poll::Ready(Err(_)) => return Poll::Ready(()),
                    Poll::Pending => {}
                }
            }
            match self.connection.poll_next_inbound(context) {
                // With a full queue, the other side gets a reset.
                Poll::Ready(Some(Ok(stream))) => drop(self.arriving.try_send(stream.compat())),
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => return Poll::Pending,
            }
        }
    }
}
