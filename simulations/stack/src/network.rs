//! The simulated network: TCP connections between the machines, with a trace of all reads and writes.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    pin::Pin,
    task::{Context, Poll},
};

use daemon::expose::{PortBinder, PortListener};
use driver::Stream;
use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use transport::{ByteStream, Carrier, Incoming};
use turmoil::net::{TcpListener, TcpStream};

use crate::trace::Trace;

/// The network as one machine sees it.
#[derive(Clone)]
pub(crate) struct Network {
    /// The machine's address.
    pub(crate) ip: IpAddr,
    /// Receives the events of all connections.
    pub(crate) trace: Trace,
}

impl Carrier for Network {
    fn listen(&self, at: SocketAddr) -> BoxFuture<'static, io::Result<(SocketAddr, Incoming)>> {
        let this = self.clone();
        async move {
            // Simulated machines have only one address each, and turmoil lets them listen only on the unspecified one.
            let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, at.port())).await?;
            let address = SocketAddr::new(this.ip, listener.local_addr()?.port());
            let incoming = stream::unfold((listener, this.trace), |(listener, trace)| async move {
                let connection = match listener.accept().await {
                    Ok((tcp, from)) => {
                        let stream: Box<dyn ByteStream> = Box::new(TracedStream::new(tcp, "in", from, trace.clone()));
                        Ok((stream, from))
                    }
                    Err(error) => Err(error),
                };
                Some((connection, (listener, trace)))
            });
            Ok((address, incoming.boxed()))
        }
        .boxed()
    }

    fn dial(&self, to: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn ByteStream>>> {
        let trace = self.trace.clone();
        async move {
            trace.note(format_args!("dial {to}"));
            let tcp = TcpStream::connect(to).await?;
            let stream: Box<dyn ByteStream> = Box::new(TracedStream::new(tcp, "out", to, trace));
            Ok(stream)
        }
        .boxed()
    }
}

/// A connection that traces the length of each read and write. It does not trace the bytes, since they are encrypted
/// with keys that differ between runs.
struct TracedStream {
    tcp: TcpStream,
    direction: &'static str,
    peer: SocketAddr,
    trace: Trace,
}

impl TracedStream {
    fn new(tcp: TcpStream, direction: &'static str, peer: SocketAddr, trace: Trace) -> Self {
        Self { tcp, direction, peer, trace }
    }
}

impl AsyncRead for TracedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.tcp).poll_read(cx, buf);
        if read.is_ready() {
            let length = buf.filled().len() - before;
            self.trace.note(format_args!("{} {} read {length}", self.direction, self.peer));
        }
        read
    }
}

impl AsyncWrite for TracedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.tcp).poll_write(cx, buf);
        if let Poll::Ready(Ok(length)) = &written {
            self.trace.note(format_args!("{} {} write {length}", self.direction, self.peer));
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(cx)
    }
}

/// The machine's local ports, which only the machine itself can reach.
pub(crate) struct Loopback;

#[async_trait::async_trait]
impl PortBinder for Loopback {
    async fn listen(&self, port: u16) -> io::Result<Box<dyn PortListener>> {
        Ok(Box::new(Port(TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?)))
    }
}

struct Port(TcpListener);

#[async_trait::async_trait]
impl PortListener for Port {
    fn address(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    async fn accept(&mut self) -> io::Result<Box<dyn Stream>> {
        Ok(Box::new(self.0.accept().await?.0))
    }
}
