//! The relay: a pod of this program that connects the cluster's pods with a node beside the cluster, whose machine they
//! can't reach.
//!
//! ```text
//! this node ── port-forward of the API server, with many streams ── relay ── pods
//! ```
//! This node listens on its own loopback address. The relay listens on the same ports, and passes each connection on with
//! the address of its pod.
//!
//! | file | contents |
//! |---|---|
//! | `mux.rs`, `header.rs` | many streams over one connection; the first bytes of each |
//! | `channel.rs` | a connection inside a stream |
//! | `program.rs` | the program in the pod |

mod channel;
mod header;
mod mux;
mod program;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use driver::dns::MAX_QUERY;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpSocket, UdpSocket};
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use self::channel::Channel;
pub(crate) use self::header::Protocol;
use self::header::{DONE, Header};
use self::mux::{MuxStream, Opener, Side};
pub(crate) use self::program::on_all_addresses;
pub use self::program::serve_relay;

/// The relay's port for this node, on the pod's loopback address.
pub(crate) const PORT: u16 = 7404;
/// Time for an answer of the other side, or of a name server.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between two questions whether the connection still works.
const PING_INTERVAL: Duration = Duration::from_secs(15);
/// Pause before the next connection.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The connection to the relay.
#[derive(Default)]
pub(crate) struct Relay {
    session: watch::Sender<Option<Opener>>,
    /// The addresses of the pods whose connections the relay passes on, by the local address of each connection.
    origins: Mutex<BTreeMap<SocketAddr, IpAddr>>,
}

/// A port on which the relay listens.
pub(crate) type Listening = AbortOnDropHandle<()>;

impl Relay {
    /// The address on which this node listens for the relay.
    pub(super) const LOCAL: Ipv4Addr = Ipv4Addr::LOCALHOST;

    /// Uses a connection to the relay until it fails; calls `on_response` when the relay has responded.
    pub(crate) async fn serve(
        self: &Arc<Self>,
        wire: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        on_response: impl FnOnce(),
    ) -> Result<(), String> {
        let result = self.serve_until_failure(wire, on_response).await;
        self.session.send_replace(None);
        result
    }

    async fn serve_until_failure(
        self: &Arc<Self>,
        wire: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        on_response: impl FnOnce(),
    ) -> Result<(), String> {
        let mut session = mux::start(wire, Side::Client);
        let opener = session.opener.clone();
        ping(&opener).await.map_err(|error| format!("it does not answer: {error}"))?;
        self.session.send_replace(Some(opener.clone()));
        on_response();
        loop {
            tokio::select! {
                stream = session.arriving.recv() => {
                    let relay = Arc::clone(self);
                    let stream = stream.ok_or("the connection ended")?;
                    // The task outlives the session, so that it can reset the pod's connection.
                    driver::tasks::spawn(async move {
                        if let Err(error) = relay.carry(stream).await {
                            tracing::debug!(%error, "a connection through Tombolo's relay pod in the cluster failed");
                        }
                    });
                }
                () = sleep(PING_INTERVAL) => ping(&opener).await.map_err(|error| error.to_string())?,
            }
        }
    }

    /// Connects to an address in the cluster's network.
    pub(crate) async fn connect(&self, address: IpAddr, port: u16) -> io::Result<Channel> {
        let opener = self.session.borrow().clone().ok_or(io::ErrorKind::NotConnected)?;
        request(&opener, Header::Connect { address, port }).await.map(Channel::new)
    }

    /// Makes the relay listen on a port, and again after each reconnection. Returns after the first answer of the relay, or
    /// without one after [`RESPONSE_TIMEOUT`].
    pub(super) async fn listen(self: Arc<Self>, protocol: Protocol, port: u16) -> Listening {
        let (first, listens) = oneshot::channel();
        let task = driver::tasks::spawn(async move {
            let mut session = self.session.subscribe();
            let mut first = Some(first);
            loop {
                let Ok(opener) = session.wait_for(Option::is_some).await.map(|opener| opener.clone()) else { return };
                let listening = match opener {
                    Some(opener) => request(&opener, Header::Listen { protocol, port }).await,
                    None => continue,
                };
                if let Some(first) = first.take() {
                    let _ = first.send(());
                }
                match listening {
                    // The relay listens as long as this stream is open.
                    Ok(mut stream) => drop(stream.read_u8().await),
                    Err(error) => tracing::warn!(port, %error, "Tombolo's relay pod can't listen on a port"),
                }
                sleep(RETRY_PAUSE).await;
            }
        });
        let _ = timeout(RESPONSE_TIMEOUT, listens).await;
        AbortOnDropHandle::new(task)
    }

    /// Returns the address of the pod that has opened a connection; `peer` is the address that this node sees.
    pub(crate) fn origin(&self, peer: &SocketAddr) -> IpAddr {
        self.origins.lock().get(peer).copied().unwrap_or(peer.ip())
    }

    /// Passes a pod's connection or DNS query to the local port.
    async fn carry(&self, mut stream: MuxStream) -> io::Result<()> {
        let Header::Arrived { protocol, port, from } = Header::read(&mut stream).await? else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        stream.write_u8(DONE).await?;
        stream.flush().await?;
        let here = SocketAddr::from((Self::LOCAL, 0));
        match protocol {
            Protocol::Tcp => {
                let socket = TcpSocket::new_v4()?;
                socket.bind(here)?;
                let _origin = self.record_origin(socket.local_addr()?, from);
                let near = socket.connect((Self::LOCAL, port).into()).await?;
                Channel::new(stream).carry(near).await?;
            }
            Protocol::Udp => {
                let socket = UdpSocket::bind(here).await?;
                let _origin = self.record_origin(socket.local_addr()?, from);
                socket.send_to(&header::read_datagram(&mut stream).await?, (Self::LOCAL, port)).await?;
                let mut answer = [0; MAX_QUERY];
                let length = timeout(RESPONSE_TIMEOUT, socket.recv(&mut answer)).await??;
                header::write_datagram(&mut stream, &answer[..length]).await?;
                stream.shutdown().await?;
            }
        }
        Ok(())
    }

    /// Records the address of the pod whose connection arrives from `end`. Dropping the guard removes the record.
    fn record_origin(&self, end: SocketAddr, from: IpAddr) -> impl Drop {
        self.origins.lock().insert(end, from);
        OriginRecord { origins: &self.origins, end }
    }
}

/// Removes its record when it is dropped.
struct OriginRecord<'a> {
    origins: &'a Mutex<BTreeMap<SocketAddr, IpAddr>>,
    end: SocketAddr,
}

impl Drop for OriginRecord<'_> {
    fn drop(&mut self) {
        self.origins.lock().remove(&self.end);
    }
}

async fn ping(opener: &Opener) -> io::Result<()> {
    request(opener, Header::Ping).await.map(drop)
}

/// Opens a stream with a header, and waits for the answer of the other side.
async fn request(opener: &Opener, header: Header) -> io::Result<MuxStream> {
    let answered = async {
        let mut stream = opener.open().await?;
        header.write(&mut stream).await?;
        match stream.read_u8().await? {
            DONE => Ok(stream),
            _ => Err(io::ErrorKind::ConnectionRefused.into()),
        }
    };
    timeout(RESPONSE_TIMEOUT, answered).await?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    /// Returns both ends of a connection.
    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind((Relay::LOCAL, 0)).await.unwrap();
        let (client, server) = tokio::join!(TcpStream::connect(listener.local_addr().unwrap()), listener.accept());
        (client.unwrap(), server.unwrap().0)
    }

    #[tokio::test]
    async fn node_opens_connections_in_the_network_of_the_relay() {
        let (near, far) = pair().await;
        let _program = AbortOnDropHandle::new(tokio::spawn(program::serve(far)));
        let relay = Relay::default();
        let session = mux::start(near, Side::Client);
        relay.session.send_replace(Some(session.opener.clone()));

        let pod = TcpListener::bind((Relay::LOCAL, 0)).await.unwrap();
        let port = pod.local_addr().unwrap().port();
        let (stream, accepted) = tokio::join!(relay.connect(Relay::LOCAL.into(), port), pod.accept());
        let mut stream = stream.unwrap();
        let mut accepted = accepted.unwrap().0;
        stream.write_all(b"question").await.unwrap();
        stream.shutdown().await.unwrap();
        let mut text = String::new();
        accepted.read_to_string(&mut text).await.unwrap();
        accepted.write_all(b"answer").await.unwrap();
        drop(accepted);
        stream.read_to_string(&mut text).await.unwrap();
        assert_eq!(text, "questionanswer");

        drop(pod);
        assert!(relay.connect(Relay::LOCAL.into(), port).await.is_err());
    }

    #[tokio::test]
    async fn connections_of_pods_arrive_with_their_address() {
        let (wire, far) = pair().await;
        let (near_pod, pod) = pair().await;
        let mut session = mux::start(wire, Side::Client);
        let program = mux::start(far, Side::Server);
        let relay = Arc::new(Relay::default());
        let listener = TcpListener::bind((Relay::LOCAL, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let from = "192.0.2.7".parse().unwrap();
        let _passing =
            AbortOnDropHandle::new(tokio::spawn(program::pass(near_pod, from, port, program.opener.clone())));
        let carrying = Arc::clone(&relay);
        let arrived = async move { carrying.carry(session.arriving.recv().await.unwrap()).await };
        let _carrying = AbortOnDropHandle::new(tokio::spawn(arrived));

        let (mut accepted, peer) = listener.accept().await.unwrap();
        assert_eq!(relay.origin(&peer), from);
        accepted.write_all(b"welcome").await.unwrap();
        drop(accepted);
        let mut pod = pod;
        let mut text = String::new();
        pod.read_to_string(&mut text).await.unwrap();
        assert_eq!(text, "welcome");
    }
}
