//! Starts to listen on all addresses, or returns the first that fails with the reason.

use std::{
    error::Error,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
};

use kernel::{NodeId, Reach};
use libp2p::{Multiaddr, TransportError, multiaddr::Protocol};
use socket2::{Domain, Socket, Type};

use crate::address_book;

/// Why the transport could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A text is not a valid address.
    #[error("'{address}' is not an address: {reason}")]
    Address {
        /// The text.
        address: String,
        /// The problem.
        reason: String,
    },
    /// Another program, or another node, listens on the port.
    #[error("cannot listen on {address}: port {port} is already in use")]
    PortInUse {
        /// The address.
        address: String,
        /// The port.
        port: u16,
    },
    /// Listening on an address failed.
    #[error("cannot listen on {address}: {reason}")]
    Listen {
        /// The address.
        address: String,
        /// The reason.
        reason: String,
    },
    /// Setting up the network failed.
    #[error("cannot set up the network: {0}")]
    Network(#[source] io::Error),
}

/// Parses an address; the error contains the text.
pub(crate) fn parse(address: &str) -> Result<Multiaddr, StartError> {
    let wrong = |reason| StartError::Address { address: address.to_owned(), reason };
    let parsed: Multiaddr = address.parse().map_err(|error| wrong(root(&error)))?;
    // An address that begins with a node's id leads through that node (`relay/route.rs`).
    if is_circuit(&parsed) || matches!(parsed.iter().collect::<Vec<_>>()[..], [Protocol::P2p(_), _, ..]) {
        return Err(wrong("relay (p2p-circuit) addresses can't be used here: use the node's own address".to_owned()));
    }
    if parsed.is_empty() { Err(wrong("it is empty".to_owned())) } else { Ok(parsed) }
}

/// Checks that a text is the address of a node: `/ip4/…`, `/ip6/…` or `/dns/…`, with `/tcp/…` or `/udp/…/quic-v1`.
///
/// # Errors
/// The text with the problem.
pub fn check_address(text: &str) -> Result<(), StartError> {
    let (address, _) = parse_with_peer(text)?;
    let mut parts = address.iter();
    let has_host = matches!(
        parts.next(),
        Some(Protocol::Ip4(_) | Protocol::Ip6(_) | Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_))
    );
    let has_port = match parts.next() {
        Some(Protocol::Tcp(_)) => parts.next().is_none(),
        Some(Protocol::Udp(_)) => matches!(parts.next(), Some(Protocol::QuicV1)) && parts.next().is_none(),
        _ => false,
    };
    let reason = "use /ip4, /ip6 or /dns with /tcp/PORT or /udp/PORT/quic-v1".to_owned();
    if has_host && has_port { Ok(()) } else { Err(StartError::Address { address: text.to_owned(), reason }) }
}

/// Parses an address that may end in the expected peer's id.
pub(crate) fn parse_with_peer(text: &str) -> Result<(Multiaddr, Option<NodeId>), StartError> {
    let address = parse(text)?;
    address_book::split(address).map_err(|reason| StartError::Address { address: text.to_owned(), reason })
}

/// Checks whether an address is free, before libp2p listens on it.
///
/// libp2p can't detect this: it shares TCP ports (`SO_REUSEPORT`), so a second node of the same user would take half of
/// the first one's connections, and neither would notice.
pub(crate) fn probe(address: &Multiaddr) -> Result<(), StartError> {
    let Some((at, kind)) = socket_address(address) else { return Ok(()) };
    let port = at.port();
    let bound = bind(at, kind);
    bound.map_err(|error| match error.kind() {
        io::ErrorKind::AddrInUse => StartError::PortInUse { address: address.to_string(), port },
        io::ErrorKind::AddrNotAvailable => {
            StartError::Listen { address: address.to_string(), reason: "this machine has no such address".to_owned() }
        }
        _ => StartError::Listen { address: address.to_string(), reason: error.to_string() },
    })
}

/// Binds a socket like libp2p does, and closes it. An IPv6 socket doesn't affect the same port for IPv4.
fn bind(at: SocketAddr, kind: Type) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(at), kind, None)?;
    if at.is_ipv6() {
        socket.set_only_v6(true)?;
    }
    if cfg!(unix) && kind == Type::STREAM {
        // Ignore connections of a recently stopped node that are still closing; they don't block the port.
        socket.set_reuse_address(true)?;
    }
    socket.bind(&at.into())?;
    if kind == Type::STREAM { socket.listen(1) } else { Ok(()) }
}

/// Returns the socket address and type on which libp2p listens for an address.
fn socket_address(address: &Multiaddr) -> Option<(SocketAddr, Type)> {
    let mut parts = address.iter();
    let ip = match parts.next()? {
        Protocol::Ip4(ip) => IpAddr::from(ip),
        Protocol::Ip6(ip) => IpAddr::from(ip),
        _ => return None,
    };
    match parts.next()? {
        Protocol::Tcp(port) => Some((SocketAddr::new(ip, port), Type::STREAM)),
        Protocol::Udp(port) => Some((SocketAddr::new(ip, port), Type::DGRAM)),
        _ => None,
    }
}

/// Returns the IP address of a socket's address; `None` for a name.
pub(crate) fn ip(address: &Multiaddr) -> Option<IpAddr> {
    socket_address(address).map(|(at, _)| at.ip())
}

/// Returns whether an address is that of a circuit.
pub(crate) fn is_circuit(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Returns the reach of an address. Names count as public.
pub(crate) fn reach(address: &Multiaddr) -> Reach {
    ip(address).map_or(Reach::World, Reach::of)
}

/// For an address with port 0, returns it with each port on which the node listened there before.
pub(crate) fn as_before(address: &Multiaddr, listened: &[Multiaddr]) -> Vec<Multiaddr> {
    let Some((at, kind)) = socket_address(address).filter(|(at, _)| at.port() == 0) else { return Vec::new() };
    let is_there = |ip: IpAddr| ip == at.ip() || (at.ip().is_unspecified() && ip.is_ipv4() == at.is_ipv4());
    let mut ports: Vec<u16> = Vec::new();
    for (before, of_kind) in listened.iter().filter_map(socket_address) {
        if of_kind == kind && is_there(before.ip()) && before.port() != 0 && !ports.contains(&before.port()) {
            ports.push(before.port());
        }
    }
    let with = |port: u16| {
        let part = |part| match part {
            Protocol::Tcp(_) => Protocol::Tcp(port),
            Protocol::Udp(_) => Protocol::Udp(port),
            other => other,
        };
        address.iter().map(part).collect()
    };
    ports.into_iter().map(with).collect()
}

/// Returns whether an address leads to a node on this machine with these listeners.
pub(crate) fn is_served_by<'a>(address: &Multiaddr, mut listeners: impl Iterator<Item = &'a Multiaddr>) -> bool {
    let Some((at, kind)) = socket_address(address) else { return false };
    let is_on_port = listeners
        .any(|own| socket_address(own).is_some_and(|(own, of_kind)| of_kind == kind && own.port() == at.port()));
    is_on_port && UdpSocket::bind((at.ip(), 0)).is_ok()
}

/// Returns whether an address means all IPv6 addresses of the machine.
pub(crate) fn is_all_of_ip6(address: &Multiaddr) -> bool {
    address.iter().next() == Some(Protocol::Ip6(Ipv6Addr::UNSPECIFIED))
}

/// Returns whether the machine sends from an address to the internet, and so through its router.
pub(crate) fn is_on_default_route(address: &Multiaddr) -> bool {
    // For UDP, this only looks up the route, here to an address for documentation.
    let source = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| {
        socket.connect((Ipv4Addr::new(192, 0, 2, 1), 9))?;
        socket.local_addr()
    });
    source.is_ok_and(|source| ip(address) == Some(source.ip()))
}

/// Returns whether this machine has IPv6, and so an IPv6 loopback address.
pub(crate) fn has_ip6() -> bool {
    UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
}

/// Returns whether other machines can dial a listener's address. An IPv6 link-local address needs the name of an
/// interface, which differs between machines.
pub(crate) fn is_dialable(address: &Multiaddr) -> bool {
    !is_circuit(address) && !matches!(address.iter().next(), Some(Protocol::Ip6(ip)) if ip.is_unicast_link_local())
}

/// Returns a sort key: addresses with the widest reach come first, then IPv4 and QUIC, which both sides prefer to dial.
pub(crate) fn order(address: &Multiaddr) -> impl Ord + use<> {
    let at = socket_address(address);
    let is_loopback = at.is_some_and(|(at, _)| at.ip().is_loopback());
    (
        is_loopback,
        at.is_some_and(|(at, _)| at.is_ipv6()),
        at.is_some_and(|(_, kind)| kind == Type::STREAM),
        address.to_vec(),
    )
}

/// Explains in one sentence why libp2p can't listen on an address.
pub(crate) fn refused(address: &Multiaddr, error: &TransportError<io::Error>) -> StartError {
    let reason = match error {
        TransportError::MultiaddrNotSupported(_) => {
            "unsupported address; use /ip4/…/tcp/… or /ip4/…/udp/…/quic-v1 (or ip6)".to_owned()
        }
        TransportError::Other(error) => root(error),
    };
    StartError::Listen { address: address.to_string(), reason }
}

/// Returns the innermost cause of an error, since that is the one that users can fix.
pub(crate) fn root(error: &(dyn Error + 'static)) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::net::TcpListener;

    use super::*;

    fn address(text: &str) -> Multiaddr {
        text.parse().unwrap()
    }

    #[test]
    fn previous_port_is_reused() {
        let listened: Vec<Multiaddr> = [
            "/ip4/127.0.0.1/udp/11/quic-v1",
            "/ip4/10.0.0.1/udp/11/quic-v1",
            "/ip4/127.0.0.1/tcp/12",
            "/ip4/10.0.0.1/tcp/13",
            "/ip6/::1/tcp/14",
        ]
        .map(address)
        .to_vec();
        for (configured, wanted) in [
            ("/ip4/0.0.0.0/udp/0/quic-v1", vec!["/ip4/0.0.0.0/udp/11/quic-v1"]),
            ("/ip4/0.0.0.0/tcp/0", vec!["/ip4/0.0.0.0/tcp/12", "/ip4/0.0.0.0/tcp/13"]),
            ("/ip4/10.0.0.1/tcp/0", vec!["/ip4/10.0.0.1/tcp/13"]),
            ("/ip6/::/tcp/0", vec!["/ip6/::/tcp/14"]),
            ("/ip6/::/udp/0/quic-v1", vec![]),
            ("/ip4/0.0.0.0/tcp/4001", vec![]),
        ] {
            let wanted: Vec<Multiaddr> = wanted.into_iter().map(address).collect();
            assert_eq!(as_before(&address(configured), &listened), wanted, "{configured}");
        }
    }

    #[test]
    fn invalid_address_error_contains_text() {
        for text in ["", "nonsense", "/ip4/999.0.0.1/tcp/1", "127.0.0.1:4001"] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(&format!("'{text}'")), "{error}");
        }
    }

    #[test]
    fn a_port_in_use_is_named() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let address: Multiaddr = format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap();
        let error = probe(&address).unwrap_err().to_string();
        assert_eq!(error, format!("cannot listen on {address}: port {port} is already in use"));
    }
}
