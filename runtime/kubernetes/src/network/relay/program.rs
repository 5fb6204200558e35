//! The program in the relay's pod.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use driver::dns::MAX_QUERY;
use futures::future::BoxFuture;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::channel::Channel;
use super::header::{DONE, FAILED, Header, Protocol, read_datagram, write_datagram};
use super::mux::{self, MuxStream, Opener, Side};
use super::{PORT, RESPONSE_TIMEOUT, request};

/// Time limit for a connection to a pod.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a connection could not be accepted: usually too many files are open.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Connects the pods of a cluster with a node outside, for ever. The node reaches this program by a port-forward.
///
/// # Errors
/// If the port is in use.
pub fn serve_relay() -> BoxFuture<'static, io::Result<()>> {
    Box::pin(async move {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, PORT)).await?;
        let mut session = JoinSet::new();
        loop {
            let (wire, _) = listener.accept().await?;
            let _ = wire.set_nodelay(true);
            // The node uses one connection, so a new one replaces the earlier one. The node repeats a request for a port that is
            // not free yet.
            session.shutdown().await;
            session.spawn(serve(wire));
        }
    })
}

/// Serves one connection of the node. When it ends, the relay closes all ports and connections that the node has opened.
pub(super) async fn serve(wire: TcpStream) {
    let mut session = mux::start(wire, Side::Server);
    while let Some(stream) = session.arriving.recv().await {
        let opener = session.opener.clone();
        // The task outlives the session, so that it can reset the pod's connection.
        driver::tasks::spawn(async move {
            if let Err(error) = answer(stream, opener).await {
                tracing::debug!(%error, "a stream has failed");
            }
        });
    }
}

async fn answer(mut stream: MuxStream, opener: Opener) -> io::Result<()> {
    let outcome = |is_ok| if is_ok { DONE } else { FAILED };
    match Header::read(&mut stream).await? {
        Header::Ping => {
            stream.write_u8(DONE).await?;
            stream.shutdown().await
        }
        Header::Connect { address, port } => {
            let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect((address, port))).await;
            let Ok(Ok(far)) = connected else { return stream.write_u8(FAILED).await };
            stream.write_u8(DONE).await?;
            Channel::new(stream).carry(far).await
        }
        Header::Listen { protocol: Protocol::Tcp, port } => {
            let listener = on_all_addresses(port, TcpListener::bind).await;
            stream.write_u8(outcome(listener.is_ok())).await?;
            stream.flush().await?;
            tokio::select! {
                () = accept(listener?, port, opener) => Ok(()),
                _ = stream.read_u8() => Ok(()),
            }
        }
        Header::Listen { protocol: Protocol::Udp, port } => {
            let socket = on_all_addresses(port, UdpSocket::bind).await;
            stream.write_u8(outcome(socket.is_ok())).await?;
            stream.flush().await?;
            tokio::select! {
                () = receive(socket?, port, opener) => Ok(()),
                _ = stream.read_u8() => Ok(()),
            }
        }
        Header::Arrived { .. } => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Binds a port of all addresses: of IPv6 and IPv4, or of IPv4 alone if the pod has no IPv6.
pub(crate) async fn on_all_addresses<T, F: Future<Output = io::Result<T>>>(
    port: u16,
    bind: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    match bind((Ipv6Addr::UNSPECIFIED, port).into()).await {
        Ok(socket) => Ok(socket),
        Err(_) => bind((Ipv4Addr::UNSPECIFIED, port).into()).await,
    }
}

async fn accept(listener: TcpListener, port: u16, opener: Opener) {
    loop {
        let Ok((near, from)) = listener.accept().await else {
            tokio::time::sleep(RETRY_PAUSE).await;
            continue;
        };
        let opener = opener.clone();
        driver::tasks::spawn(async move {
            if let Err(error) = pass(near, from.ip(), port, opener).await {
                tracing::debug!(%error, "a connection has failed");
            }
        });
    }
}

/// Passes a connection of a pod to the node.
pub(super) async fn pass(near: TcpStream, from: IpAddr, port: u16, opener: Opener) -> io::Result<()> {
    match request(&opener, Header::Arrived { protocol: Protocol::Tcp, port, from: from.to_canonical() }).await {
        Ok(stream) => Channel::new(stream).carry(near).await,
        Err(error) => {
            near.set_zero_linger()?;
            Err(error)
        }
    }
}

/// Passes pods' DNS queries to the node, and its answers back.
async fn receive(socket: UdpSocket, port: u16, opener: Opener) {
    let socket = Arc::new(socket);
    let mut tasks = JoinSet::new();
    let mut query = [0; MAX_QUERY];
    loop {
        while tasks.try_join_next().is_some() {}
        // An error is that of an earlier answer.
        let Ok((length, from)) = socket.recv_from(&mut query).await else { continue };
        let socket = Arc::clone(&socket);
        let opener = opener.clone();
        let query = query[..length].to_vec();
        tasks.spawn(timeout(RESPONSE_TIMEOUT, async move {
            let arrived = Header::Arrived { protocol: Protocol::Udp, port, from: from.ip().to_canonical() };
            let mut stream = request(&opener, arrived).await?;
            write_datagram(&mut stream, &query).await?;
            socket.send_to(&read_datagram(&mut stream).await?, from).await
        }));
    }
}
