//! Configuration of a node's transport: addresses, timeouts and limits.

use std::hash::{BuildHasher as _, RandomState};

use kernel::{Reach, Span};

use crate::{node_instance::NodeInstance, proxy::Proxy};

/// Configuration of a node's transport.
#[derive(Clone)]
pub struct Config {
    /// Seed of the node's ed25519 key (RFC 8032), which is its identity. Never logged.
    pub secret: [u8; 32],
    /// Multiaddresses to listen on: `/ip4/…/tcp/…` or `/ip4/…/udp/…/quic-v1`. With port 0 the system chooses one.
    ///
    /// On a machine without IPv6, `/ip6/::/…` is ignored if there are other addresses.
    pub listen: Vec<String>,
    /// Addresses on which this node listened before its restart. If the system may choose a port, the node prefers one
    /// of these while it is free, so that peers find it again.
    pub listened: Vec<String>,
    /// Multiaddresses to dial until reached, with or without `/p2p/…`. The peers found there are kept.
    pub bootstrap: Vec<String>,
    /// Whether to find other nodes, and announce this one, on the local network with mDNS.
    pub mdns: bool,
    /// The node punches holes if a supernode sees it at an address with at least this reach; with `None`, never.
    pub hole_punching: Option<Reach>,
    /// Whether to ask the router, by UPnP, to forward the ports on which the node listens.
    pub map_ports: bool,
    /// The proxy for public TCP addresses that don't respond directly.
    pub proxy: Option<Proxy>,
    /// Pause between two pings on a connection.
    pub ping_every: Span,
    /// Number of `ping_every` intervals without a returned ping after which a connection counts as dead and is closed.
    pub ping_failures: u32,
    /// How long a connection without streams stays open, unless its peer is kept.
    pub idle_timeout: Span,
    /// Timeout for setting up a connection, and for opening a tunnel over it.
    pub connect_within: Span,
    /// Timeout for receiving a request from a peer, and for sending the response.
    pub transfer_within: Span,
    /// How long the application may hold a [`Responder`](crate::Responder) before the peer learns that there will be no
    /// response.
    pub answer_within: Span,
    /// Longest pause before the second attempt to reach a kept peer; doubles with each failure.
    pub redial_first: Span,
    /// Longest pause between two attempts to reach a kept peer.
    pub redial_most: Span,
    /// Seed for the jitter of pauses, which prevents many nodes from reconnecting at the same moment. Not secret.
    pub chance: u64,
    /// Identifies this instance of the node, from its start to its end. If two instances with the same key respond,
    /// peers refuse the younger one.
    pub instance: NodeInstance,
    /// Version that other nodes see, as `tombolo/<version>`. They learn nothing else about the program.
    pub version: String,
    /// Resource limits for other nodes.
    pub limits: Limits,
}

impl Config {
    /// Returns the default configuration for the node with this ed25519 seed. It has no addresses to listen on or to
    /// dial.
    pub fn new(secret: [u8; 32]) -> Self {
        Self {
            secret,
            listen: Vec::new(),
            listened: Vec::new(),
            bootstrap: Vec::new(),
            mdns: false,
            hole_punching: None,
            map_ports: false,
            proxy: None,
            ping_every: Span::secs(15),
            ping_failures: 3,
            idle_timeout: Span::secs(300),
            connect_within: Span::secs(10),
            transfer_within: Span::secs(10),
            answer_within: Span::secs(60),
            redial_first: Span::millis(500),
            redial_most: Span::secs(60),
            chance: RandomState::new().hash_one(()),
            instance: NodeInstance { started: 0, nonce: RandomState::new().hash_one(()) },
            version: env!("CARGO_PKG_VERSION").to_owned(),
            limits: Limits::default(),
        }
    }

    /// Returns how long a connection may be silent.
    pub(crate) fn silence_timeout(&self) -> Span {
        self.ping_every.times(u64::from(self.ping_failures.max(1)))
    }
}

/// Limits for the resources that other nodes can use on this one. Requests beyond a limit are refused immediately.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Connections in total. An eighth is reserved for those that this node dials. At most a quarter is for untrusted
    /// peers that connect; beyond that, the address with the most of these loses its oldest.
    pub connections: u32,
    /// Connections with one peer.
    pub connections_per_peer: u32,
    /// Inbound connections that are being set up. When all places are taken, the address with the most loses one to a newcomer.
    pub pending_in: u32,
    /// Outbound connections that are being set up.
    pub pending_out: u32,
    /// Concurrent inbound requests in total. Together with `request_bytes`, this limits their memory. A quarter is for
    /// untrusted peers, the rest for trusted ones.
    pub requests: usize,
    /// Concurrent inbound requests from one peer.
    pub requests_per_peer: usize,
    /// Open tunnels with one peer, in each direction. Both directions together have at most 3328, since a connection over TCP
    /// carries not many more.
    pub tunnels_per_peer: usize,
    /// Concurrent outbound requests to one peer.
    pub outgoing_per_peer: usize,
    /// Largest request body in bytes, in both directions.
    pub request_bytes: usize,
    /// Largest response body in bytes, in both directions.
    pub answer_bytes: usize,
    /// Length of the event queue. While it is full, requests and tunnels are refused as busy, round trips and found
    /// addresses are dropped, and connection changes wait (at most two for each peer).
    pub events: usize,
    /// Peers in the address book. A new peer replaces the least recently used one, but first those known only from the
    /// local network.
    pub known_peers: usize,
    /// Addresses of one peer in the address book, from each kind of source.
    pub known_addresses: usize,
}

impl Limits {
    /// Returns the limit of inbound connections from untrusted peers.
    pub(crate) fn untrusted_connections(&self) -> usize {
        (self.connections / 4).max(1) as usize
    }

    /// Returns the limit of concurrent inbound requests from untrusted peers.
    pub(crate) fn untrusted_requests(&self) -> usize {
        (self.requests / 4).max(1).min(self.requests)
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 512,
            connections_per_peer: 8,
            pending_in: 128,
            pending_out: 128,
            requests: 512,
            requests_per_peer: 64,
            tunnels_per_peer: 3200,
            outgoing_per_peer: 256,
            request_bytes: 256 * 1024,
            answer_bytes: 1024 * 1024,
            events: 1024,
            known_peers: 4096,
            known_addresses: 16,
        }
    }
}
