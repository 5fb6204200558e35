//! Reads the kernel's list of the TCP sockets in this namespace.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::{fs, io};

const LISTEN: u8 = 0x0A;
/// The states in which a connection can still carry data: established, or closed by one side.
const OPEN: [u8; 4] = [0x01, 0x04, 0x05, 0x08];

pub(super) struct TcpTable(Vec<Socket>);

struct Socket {
    local: SocketAddrV4,
    remote: SocketAddrV4,
    state: u8,
}

impl TcpTable {
    pub(super) fn read() -> io::Result<Self> {
        let ipv6 = fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
        Ok(Self::parse(&(fs::read_to_string("/proc/net/tcp")? + &ipv6)))
    }

    fn parse(text: &str) -> Self {
        let socket = |line: &str| {
            let mut fields = line.split_whitespace().skip(1);
            let local = address(fields.next()?)?;
            let remote = address(fields.next()?)?;
            Some(Socket { local, remote, state: u8::from_str_radix(fields.next()?, 16).ok()? })
        };
        Self(text.lines().filter_map(socket).collect())
    }

    /// Returns whether a socket accepts connections to an address.
    pub(super) fn listens(&self, at: SocketAddrV4) -> bool {
        let addresses = [at, SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, at.port())];
        self.0.iter().any(|socket| socket.state == LISTEN && addresses.contains(&socket.local))
    }

    /// Returns the local and remote address of each open connection.
    pub(super) fn connections(&self) -> Vec<(SocketAddrV4, SocketAddrV4)> {
        self.0
            .iter()
            .filter(|socket| OPEN.contains(&socket.state))
            .map(|socket| (socket.local, socket.remote))
            .collect()
    }
}

/// An IPv6 socket has its IPv4 address in the last four bytes.
fn address(text: &str) -> Option<SocketAddrV4> {
    let (ip, port) = text.split_once(':')?;
    let ip = u128::from_str_radix(ip, 16).ok()? as u32;
    Some(SocketAddrV4::new(ip.to_ne_bytes().into(), u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listeners_on_the_address_or_on_all_addresses_count() {
        let sockets = "sl local_address rem_address st
            0: 00000000:0001 00000000:0000 0A
            1: 01004D0A:0002 00000000:0000 0A
            2: 0100007F:0003 00000000:0000 0A
            3: 01004D0A:0004 01004D0A:0002 01
            0: 0000000000000000FFFF000001004D0A:0005 00000000000000000000000000000000:0000 0A
            1: 00000000000000000000000001000000:0006 00000000000000000000000000000000:0000 0A";
        let open = (1..=7)
            .filter(|port| TcpTable::parse(sockets).listens(SocketAddrV4::new(Ipv4Addr::new(10, 77, 0, 1), *port)));
        assert_eq!(open.collect::<Vec<_>>(), [1, 2, 5]);
    }
}
