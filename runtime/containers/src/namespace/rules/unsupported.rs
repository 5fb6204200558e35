//! Replaces `netlink.rs` on systems without network namespaces, where no container engine is ever used.

use std::io::{self, ErrorKind::Unsupported};
use std::net::{Ipv4Addr, SocketAddrV4};

use super::redirect::Redirect;

pub(crate) fn replace(_: &[Redirect]) -> io::Result<()> {
    Err(Unsupported.into())
}

pub(crate) fn extend_timeouts() -> io::Result<()> {
    Err(Unsupported.into())
}

pub(crate) fn hold(_: &[Redirect], _queue: u16) -> io::Result<()> {
    Err(Unsupported.into())
}

pub(crate) fn add_address(_: Ipv4Addr, _prefix: u8) -> io::Result<()> {
    Err(Unsupported.into())
}

pub(crate) fn admit(_: &[(Ipv4Addr, SocketAddrV4)]) -> io::Result<()> {
    Err(Unsupported.into())
}
