//! The base of a swarm, as the layers that wrap it see it.

use libp2p::{
    Multiaddr, PeerId,
    core::{muxing::StreamMuxerBox, transport::Boxed},
    multiaddr::Protocol,
};

/// Maximum number of streams on a connection. With Yamux, each may have 256 KiB unread. The windows of fast
/// readers may grow within the rest of a connection's 1 GiB, which this number limits to 64 MiB: eight fast readers at a
/// round-trip time of 200 ms. libp2p offers no setting for either window.
pub(crate) const MAX_STREAMS: usize = ((1 << 30) - (64 << 20)) / (256 << 10);

/// Base of a swarm: connections to verified peers, each with its streams.
pub(crate) type Network = Boxed<(PeerId, StreamMuxerBox)>;

/// Returns whether an address is one of QUIC.
pub(crate) fn is_quic(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::QuicV1)
}
