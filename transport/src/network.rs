//! The type of a swarm's base, for the layers that wrap one.

use libp2p::{
    PeerId,
    core::{muxing::StreamMuxerBox, transport::Boxed},
};

/// Base of a swarm: connections to verified peers, each with its streams.
pub(crate) type Network = Boxed<(PeerId, StreamMuxerBox)>;
