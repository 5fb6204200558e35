//! Shows that a node's daemon runs on this machine, from whichever copy of its data directory.

use std::{
    io,
    os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixDatagram},
    },
};

use kernel::NodeId;

/// Holds the node's name among the abstract sockets until the result is dropped, or the process ends. Nothing is ever read.
pub(super) fn announce(node: NodeId) -> io::Result<UnixDatagram> {
    UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(format!("tombolo/{node}"))?)
}

pub(super) fn is_announced(node: NodeId) -> bool {
    announce(node).is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse)
}
