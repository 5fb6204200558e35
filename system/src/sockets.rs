//! Operations on sockets.

use std::{
    fs, io,
    net::SocketAddrV4,
    ops::RangeInclusive,
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::SocketAddr,
    },
};

use rustix::net::{AddressFamily, RecvFlags, SocketType};

/// Keeps the descriptors in a received message from child processes, where the system can.
pub const RECEIVE_CLOEXEC: RecvFlags = cfg_select! {
    target_os = "linux" => RecvFlags::CMSG_CLOEXEC,
    _ => RecvFlags::empty(),
};

/// Creates a non-blocking socket that child processes don't inherit.
pub fn non_blocking(family: AddressFamily, kind: SocketType) -> io::Result<OwnedFd> {
    cfg_select! {
        target_os = "linux" => {
            use rustix::net::{SocketFlags, socket_with};
            Ok(socket_with(family, kind, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)?)
        }
        _ => {
            let socket = rustix::net::socket(family, kind, None)?;
            rustix::io::fcntl_setfd(&socket, rustix::io::FdFlags::CLOEXEC)?;
            rustix::io::ioctl_fionbio(&socket, true)?;
            Ok(socket)
        }
    }
}

/// Parses the address of a Unix socket: a path, or on Linux, `@` and an abstract name.
pub fn unix_address(text: &str) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = text.strip_prefix('@') {
        use std::os::linux::net::SocketAddrExt as _;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(text)
}

/// Returns the address that a connection was made to before Linux's firewall redirected it.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
pub fn original_destination(connection: impl AsFd) -> io::Result<SocketAddrV4> {
    cfg_select! {
        target_os = "linux" => Ok(rustix::net::sockopt::ip_original_dst(connection)?),
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

/// Opens a socket to Linux's firewall.
pub fn netfilter() -> io::Result<OwnedFd> {
    cfg_select! {
        target_os = "linux" => {
            use rustix::net::{netlink::NETFILTER, socket};
            Ok(socket(AddressFamily::NETLINK, SocketType::RAW, Some(NETFILTER))?)
        }
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

/// Opens a netlink socket for network interfaces and routes.
pub fn routing() -> io::Result<OwnedFd> {
    cfg_select! {
        target_os = "linux" => { Ok(rustix::net::socket(AddressFamily::NETLINK, SocketType::RAW, None)?) }
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

/// Returns the ports that the system gives to sockets which ask for any.
pub fn ephemeral_ports() -> RangeInclusive<u16> {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let ends: Vec<u16> = text.split_whitespace().filter_map(|end| end.parse().ok()).collect();
    // This covers the defaults of both systems.
    if let [first, last] = ends[..] { first..=last } else { 32_768..=u16::MAX }
}
