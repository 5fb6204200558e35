//! QUIC as libp2p specifies it, directly on quinn. libp2p's own transport has no settings for congestion control and for the buffers
//! of sockets.
//!
//! | file | contents |
//! |---|---|
//! | `endpoints.rs` | sockets, and the settings of their connections |
//! | `tls.rs` | the cipher, and the check of certificates |
//! | `muxer.rs` | a connection and its streams, as libp2p uses them |
//! | `congestion.rs` | which lost packets slow a connection down |

mod congestion;
mod endpoints;
mod muxer;
mod tls;

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    pin::Pin,
    task::{Context, Poll},
};

use futures::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, ready},
    stream::{self, BoxStream},
};
use if_watch::{IfEvent, tokio::IfWatcher};
use libp2p::{
    Multiaddr, PeerId, Transport,
    core::{
        muxing::StreamMuxerBox,
        transport::{DialOpts, ListenerId, PortUse, TransportError, TransportEvent},
    },
    multiaddr::Protocol,
};
use quinn::Endpoint;

pub(crate) use self::endpoints::Endpoints;

type Handshake = BoxFuture<'static, io::Result<(PeerId, StreamMuxerBox)>>;
type Event = TransportEvent<Handshake, io::Error>;

/// The transport. Its handshakes have no time limit of their own.
pub(crate) struct Quic {
    endpoints: Endpoints,
    listeners: Vec<Listener>,
    /// For each version of IP, the port of the dials that no listener can send. A port for each would take 3 MB of buffers.
    diallers: [Option<Endpoint>; 2],
}

struct Listener {
    id: ListenerId,
    bound: IpAddr,
    endpoint: Endpoint,
    events: BoxStream<'static, Event>,
}

impl Quic {
    pub(crate) const fn new(endpoints: Endpoints) -> Self {
        Self { endpoints, listeners: Vec::new(), diallers: [None, None] }
    }

    fn sender(&mut self, to: IpAddr, port: PortUse) -> io::Result<Endpoint> {
        let bound: Vec<_> = self.listeners.iter().map(|listener| listener.bound).collect();
        if let Some(number) = sending_listener(&bound, to, port) {
            return Ok(self.listeners[number].endpoint.clone());
        }
        let any = if to.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
        match &mut self.diallers[usize::from(to.is_ipv6())] {
            Some(dialler) => Ok(dialler.clone()),
            none => Ok(none.insert(self.endpoints.dialler((any, 0).into())?).clone()),
        }
    }
}

/// Returns the listener that dials an address. A router then shows a supernode the same port that other members must dial. A listener
/// on a single address may have no route there, so it only sends dials that ask for its port.
fn sending_listener(bound: &[IpAddr], to: IpAddr, port: PortUse) -> Option<usize> {
    let fitting = || bound.iter().enumerate().filter(|(_, ip)| ip.is_ipv4() == to.is_ipv4());
    if port == PortUse::New && !fitting().all(|(_, ip)| ip.is_unspecified()) {
        return None;
    }
    fitting().find(|(_, ip)| ip.is_unspecified() || ip.is_loopback() == to.is_loopback()).map(|(number, _)| number)
}

impl Transport for Quic {
    type Output = (PeerId, StreamMuxerBox);
    type Error = io::Error;
    type ListenerUpgrade = Handshake;
    type Dial = Handshake;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        let at = socket_address(&address).ok_or(TransportError::MultiaddrNotSupported(address))?;
        let listener = self.endpoints.listener(at).and_then(|endpoint| Listener::new(id, endpoint));
        self.listeners.push(listener.map_err(TransportError::Other)?);
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        let found = self.listeners.iter().find(|listener| listener.id == id);
        found.map(|listener| listener.endpoint.close(muxer::CLOSED, &[])).is_some()
    }

    /// To punch a hole, both ends dial at the same time, so their roles make no difference.
    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Handshake, TransportError<io::Error>> {
        let to = socket_address(&address).filter(|to| to.port() != 0 && !to.ip().is_unspecified());
        let to = to.ok_or(TransportError::MultiaddrNotSupported(address))?;
        let endpoint = self.sender(to.ip(), options.port_use).map_err(TransportError::Other)?;
        // The swarm delays some dials by not polling them, so nothing may be sent before. TLS needs a name, but checks only the key.
        Ok(async move { muxer::establish(endpoint.connect(to, "l").map_err(io::Error::other)?).await }.boxed())
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Event> {
        for number in 0..self.listeners.len() {
            if let Poll::Ready(Some(event)) = self.listeners[number].events.poll_next_unpin(cx) {
                if matches!(event, Event::ListenerClosed { .. }) {
                    self.listeners.remove(number);
                }
                return Poll::Ready(event);
            }
        }
        Poll::Pending
    }
}

impl Listener {
    fn new(id: ListenerId, endpoint: Endpoint) -> io::Result<Self> {
        let at = endpoint.local_addr()?;
        let callers = stream::unfold(endpoint.clone(), async |endpoint| Some((endpoint.accept().await?, endpoint)));
        let callers = callers.map(move |caller| Event::Incoming {
            listener_id: id,
            local_addr: multiaddr(at),
            send_back_addr: multiaddr(caller.remote_address()),
            upgrade: match caller.accept() {
                Ok(connecting) => muxer::establish(connecting).boxed(),
                Err(error) => ready(Err(error.into())).boxed(),
            },
        });
        let closed = stream::iter([Event::ListenerClosed { listener_id: id, reason: Ok(()) }]);
        let events = stream::select(addresses(id, at)?, callers.chain(closed)).boxed();
        Ok(Self { id, bound: at.ip(), endpoint, events })
    }
}

/// Returns the addresses at which others reach a socket, with their changes.
fn addresses(listener_id: ListenerId, at: SocketAddr) -> io::Result<BoxStream<'static, Event>> {
    if !at.ip().is_unspecified() {
        return Ok(stream::iter([Event::NewAddress { listener_id, listen_addr: multiaddr(at) }]).boxed());
    }
    let with = move |ip: IpAddr| (ip.is_ipv4() == at.is_ipv4()).then(|| multiaddr((ip, at.port()).into()));
    let event = move |change| match change {
        Ok(IfEvent::Up(net)) => Some(Event::NewAddress { listener_id, listen_addr: with(net.addr())? }),
        Ok(IfEvent::Down(net)) => Some(Event::AddressExpired { listener_id, listen_addr: with(net.addr())? }),
        Err(error) => Some(Event::ListenerError { listener_id, error }),
    };
    Ok(IfWatcher::new()?.filter_map(move |change| ready(event(change))).boxed())
}

fn socket_address(address: &Multiaddr) -> Option<SocketAddr> {
    let parts: Vec<_> = address.iter().collect();
    let ([_, Protocol::Udp(port), Protocol::QuicV1] | [_, Protocol::Udp(port), Protocol::QuicV1, Protocol::P2p(_)]) =
        parts[..]
    else {
        return None;
    };
    Some((crate::listen::ip(address)?, port).into())
}

fn multiaddr(at: SocketAddr) -> Multiaddr {
    Multiaddr::from(at.ip()).with(Protocol::Udp(at.port())).with(Protocol::QuicV1)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use futures::{AsyncReadExt as _, AsyncWriteExt as _, future::poll_fn};
    use libp2p::{core::muxing::StreamMuxerExt as _, identity::Keypair};

    use super::*;
    use crate::Config;

    const PATIENCE: std::time::Duration = std::time::Duration::from_secs(60);
    const DIAL: DialOpts = DialOpts { role: libp2p::core::Endpoint::Dialer, port_use: PortUse::New };

    fn own(key: &Keypair) -> Quic {
        Quic::new(Endpoints::new(&Config::new([1; 32]), key).unwrap())
    }

    fn of_libp2p(key: &Keypair) -> crate::network::Network {
        let quic = libp2p::quic::tokio::Transport::new(libp2p::quic::Config::new(key));
        quic.map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer))).boxed()
    }

    async fn next<T: Transport + Unpin>(transport: &mut T) -> TransportEvent<T::ListenerUpgrade, T::Error> {
        poll_fn(|cx| Pin::new(&mut *transport).poll(cx)).await
    }

    async fn listen<T: Transport + Unpin>(transport: &mut T, id: ListenerId) -> Multiaddr {
        transport.listen_on(id, "/ip4/127.0.0.1/udp/0/quic-v1".parse().unwrap()).unwrap();
        next(transport).await.into_new_address().unwrap()
    }

    #[tokio::test]
    async fn libp2p_and_this_transport_know_each_others_keys_and_exchange_bytes() {
        let keys = [Keypair::generate_ed25519(), Keypair::generate_ed25519()];
        let [server_id, client_id] = keys.each_ref().map(|key| key.public().to_peer_id());
        for (mut server, mut client) in
            [(own(&keys[0]).boxed(), of_libp2p(&keys[1])), (of_libp2p(&keys[0]), own(&keys[1]).boxed())]
        {
            let address = listen(&mut server, ListenerId::next()).await;
            let dial = tokio::spawn(client.dial(address, DIAL).unwrap());
            let (caller, mut inbound) = next(&mut server).await.into_incoming().unwrap().0.await.unwrap();
            let (called, mut outbound) = dial.await.unwrap().unwrap();
            assert_eq!((called, caller), (server_id, client_id));
            let mut stream = poll_fn(|cx| outbound.poll_outbound_unpin(cx)).await.unwrap();
            stream.write_all(b"hello").await.unwrap();
            for _ in 0..2 {
                stream.close().await.unwrap();
            }
            let mut stream = poll_fn(|cx| inbound.poll_inbound_unpin(cx)).await.unwrap();
            let mut text = String::new();
            stream.read_to_string(&mut text).await.unwrap();
            assert_eq!(text, "hello");
            outbound.close().await.unwrap();
            assert!(poll_fn(|cx| inbound.poll_inbound_unpin(cx)).await.is_err());
        }
    }

    #[tokio::test]
    async fn a_peer_may_open_streams_up_to_the_limit_also_if_it_alone_keeps_them() {
        let mut server = own(&Keypair::generate_ed25519());
        let mut client = own(&Keypair::generate_ed25519());
        let address = listen(&mut server, ListenerId::next()).await;
        for keeps in [true, false] {
            let dial = tokio::spawn(client.dial(address.clone(), DIAL).unwrap());
            let (_, mut inbound) = next(&mut server).await.into_incoming().unwrap().0.await.unwrap();
            let (_, mut outbound) = dial.await.unwrap().unwrap();
            let mut open = Vec::new();
            for _ in 0..crate::network::MAX_STREAMS {
                let opening = tokio::time::timeout(PATIENCE, poll_fn(|cx| outbound.poll_outbound_unpin(cx)));
                let mut stream = opening.await.unwrap().unwrap();
                stream.write_all(&[7; 100]).await.unwrap();
                let mut accepted = poll_fn(|cx| inbound.poll_inbound_unpin(cx)).await.unwrap();
                accepted.read_exact(&mut [0; 100]).await.unwrap();
                open.push((stream, keeps.then_some(accepted)));
            }
            assert!(poll_fn(|cx| outbound.poll_outbound_unpin(cx)).now_or_never().is_none());
        }
    }

    #[tokio::test]
    async fn dials_that_no_listener_can_send_share_one_port() {
        let mut server = own(&Keypair::generate_ed25519());
        let mut client = own(&Keypair::generate_ed25519());
        let address = listen(&mut server, ListenerId::next()).await;
        let mut sources = Vec::new();
        for _ in 0..2 {
            let dial = tokio::spawn(client.dial(address.clone(), DIAL).unwrap());
            let (upgrade, source) = next(&mut server).await.into_incoming().unwrap();
            sources.push((source, upgrade.await.unwrap(), dial.await.unwrap().unwrap()));
        }
        assert_eq!(sources[0].0, sources[1].0);
    }

    #[tokio::test]
    async fn a_removed_listener_reports_its_end_once() {
        let mut server = own(&Keypair::generate_ed25519());
        let id = ListenerId::next();
        listen(&mut server, id).await;
        assert!(server.remove_listener(id));
        assert!(matches!(next(&mut server).await, Event::ListenerClosed { listener_id, .. } if listener_id == id));
        assert!(!server.remove_listener(id));
    }

    #[test]
    fn listeners_on_single_addresses_send_only_dials_that_ask_for_their_port() {
        let all = IpAddr::from(Ipv4Addr::UNSPECIFIED);
        let all_of_ip6 = IpAddr::from(Ipv6Addr::UNSPECIFIED);
        let loopback = IpAddr::from(Ipv4Addr::LOCALHOST);
        let local = IpAddr::from([192, 168, 0, 2]);
        let to = IpAddr::from([198, 51, 100, 1]);
        assert_eq!(sending_listener(&[all_of_ip6, all], to, PortUse::New), Some(1));
        assert_eq!(sending_listener(&[all, loopback], to, PortUse::New), None);
        assert_eq!(sending_listener(&[all_of_ip6], to, PortUse::Reuse), None);
        assert_eq!(sending_listener(&[loopback, local], to, PortUse::Reuse), Some(1));
        assert_eq!(sending_listener(&[local, loopback], loopback, PortUse::Reuse), Some(1));
    }

    #[test]
    fn only_addresses_of_quic_without_further_hops_are_supported() {
        let plain = "/ip6/::1/udp/7/quic-v1";
        let peer = PeerId::random();
        let parsed = |text: &str| socket_address(&text.parse().unwrap());
        assert_eq!(parsed(plain).map(multiaddr), Some(plain.parse().unwrap()));
        assert_eq!(parsed(&format!("{plain}/p2p/{peer}")), parsed(plain));
        for other in ["/ip6/::1/udp/7", "/ip6/::1/tcp/7", "/dns/a/udp/7/quic-v1", &format!("{plain}/p2p-circuit")] {
            assert_eq!(parsed(other), None, "{other}");
        }
    }
}
