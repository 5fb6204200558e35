//! Limits on the API's connections: their number, and how long they may stay idle.
//!
//! The limits apply before a client has shown its token. Otherwise a program on this machine without a token could use
//! up the daemon's open files, and with them its connections to other nodes.

use std::{
    io::{self, IoSlice},
    net::SocketAddr,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use axum::serve::Listener;
use places::{ListenerPlaces, Patience, Seated};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    time::Sleep,
};

/// Maximum number of open connections.
const CONNECTIONS: usize = 256;
/// When a connection gives way to a newcomer, if all places are taken. A client speaks at once, and the daemon within 30 s.
const PATIENCE: Patience = Patience { first: Duration::from_secs(1), later: Duration::from_secs(35) };
/// How long a connection may stay open without a byte from the daemon. A longer silence means that the client sends no
/// request or reads no response: the daemon delays responses by 30 s at most, and its event streams send more often.
const IDLE_TIMEOUT: Duration = Duration::from_secs(120);
/// Received bytes that count like a sent one, because large uploads take longer than that. No other request is as long.
const UPLOAD: usize = 1 << 20;

/// A listener that limits its connections.
pub struct Bounded {
    listener: TcpListener,
    places: ListenerPlaces,
    idle_timeout: Duration,
}

impl Bounded {
    pub fn new(listener: TcpListener) -> Self {
        Self::with(listener, CONNECTIONS, IDLE_TIMEOUT)
    }

    pub(crate) fn with(listener: TcpListener, connections: usize, idle_timeout: Duration) -> Self {
        Self { listener, places: ListenerPlaces::new(connections, PATIENCE), idle_timeout }
    }
}

impl Listener for Bounded {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            let (stream, peer) = Listener::accept(&mut self.listener).await;
            let Some(place) = self.places.enter(peer.ip()).await else { continue };
            let stream = Seated::new(stream, place);
            let idle_timeout = self.idle_timeout;
            let idle = Box::pin(tokio::time::sleep(idle_timeout));
            return (Connection { stream, idle, idle_timeout, received: 0, is_ending: false }, peer);
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// A connection that ends when nothing was written to it for too long, except during an upload.
pub struct Connection {
    stream: Seated<TcpStream>,
    idle: Pin<Box<Sleep>>,
    idle_timeout: Duration,
    /// The number of bytes since the timer has started.
    received: usize,
    /// Whether nothing restarts the timer any more.
    is_ending: bool,
}

impl Connection {
    /// Ends the connection after this time, even if it is in use.
    pub(crate) fn end_after(&mut self, time: Duration) {
        self.idle.as_mut().set(tokio::time::sleep(time));
        self.is_ending = true;
    }

    /// Turns a pending operation into an error once the connection has timed out.
    fn or_timed_out<T>(&mut self, cx: &mut Context<'_>, polled: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if polled.is_pending() && self.idle.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        polled
    }

    fn restart_timer(&mut self, cx: &mut Context<'_>, polled: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if !self.is_ending && matches!(polled, Poll::Ready(Ok(1..))) {
            let idle_timeout = self.idle_timeout;
            self.idle.as_mut().set(tokio::time::sleep(idle_timeout));
            self.received = 0;
        }
        self.or_timed_out(cx, polled)
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.is_ending && self.idle.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
        self.received += buf.filled().len() - before;
        if self.received >= UPLOAD {
            let received = self.received;
            return self.restart_timer(cx, polled.map_ok(|()| received)).map_ok(drop);
        }
        self.or_timed_out(cx, polled)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write(cx, buf);
        self.restart_timer(cx, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.stream).poll_write_vectored(cx, bufs);
        self.restart_timer(cx, polled)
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

/// Listens at an address. `[::]` means all addresses, also on a machine without IPv6.
pub async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let listening = TcpListener::bind(address).await;
    match listening {
        Err(error) if address.ip() == std::net::Ipv6Addr::UNSPECIFIED && error.kind() != io::ErrorKind::AddrInUse => {
            let of_ipv4 = TcpListener::bind((std::net::Ipv4Addr::UNSPECIFIED, address.port())).await;
            of_ipv4.map_err(|_| error)
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Fails a test that would hang.
    async fn soon<T>(what: impl Future<Output = T>) -> T {
        tokio::time::timeout(Duration::from_secs(30), what).await.unwrap()
    }

    async fn bounded(connections: usize, idle_timeout: Duration) -> (Bounded, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (Bounded::with(listener, connections, idle_timeout), address)
    }

    #[tokio::test]
    async fn a_connection_without_a_request_gives_way_to_one_over_the_limit() {
        let (mut listener, address) = bounded(2, IDLE_TIMEOUT).await;
        let _clients = [(); 3].map(|()| std::net::TcpStream::connect(address).unwrap());
        let (mut used, _) = soon(listener.accept()).await;
        let (mut mute, _) = soon(listener.accept()).await;
        used.write_all(b"response").await.unwrap();
        let _third = soon(listener.accept()).await;
        assert_eq!(soon(mute.read_u8()).await.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        used.write_all(b"more").await.unwrap();
    }

    #[tokio::test]
    async fn a_large_upload_may_last_longer() {
        let (mut listener, address) = bounded(1, IDLE_TIMEOUT).await;
        let mut client = TcpStream::connect(address).await.unwrap();
        let (mut connection, _) = soon(listener.accept()).await;
        let first = connection.idle.deadline();
        let mut most = vec![0; UPLOAD - 1];
        let mut rest = [0];
        let sending = async { client.write_all(&vec![0; UPLOAD]).await.unwrap() };
        let reading = async {
            connection.read_exact(&mut most).await.unwrap();
            assert_eq!(connection.idle.deadline(), first);
            connection.read_exact(&mut rest).await.unwrap();
        };
        tokio::join!(sending, reading);
        assert!(connection.idle.deadline() > first);
    }

    #[tokio::test]
    async fn responses_do_not_prolong_a_connection_that_must_end() {
        let (mut listener, address) = bounded(1, IDLE_TIMEOUT).await;
        let mut client = TcpStream::connect(address).await.unwrap();
        let (mut connection, _) = soon(listener.accept()).await;
        client.write_all(b"request").await.unwrap();
        connection.write_all(b"first").await.unwrap();
        connection.end_after(Duration::ZERO);
        connection.write_all(b"response").await.unwrap();
        assert_eq!(soon(connection.read_to_end(&mut Vec::new())).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn a_client_that_sends_but_never_a_whole_request_is_cut_off() {
        let (mut listener, address) = bounded(1, Duration::from_millis(50)).await;
        let mut client = TcpStream::connect(address).await.unwrap();
        let (mut connection, _) = soon(listener.accept()).await;
        let reading = async {
            loop {
                let mut byte = [0];
                if let Err(error) = connection.read_exact(&mut byte).await {
                    return error.kind();
                }
            }
        };
        let dripping = async {
            while client.write_all(b"x").await.is_ok() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::select! {
            kind = soon(reading) => assert_eq!(kind, io::ErrorKind::TimedOut),
            () = dripping => {}
        }
    }
}
