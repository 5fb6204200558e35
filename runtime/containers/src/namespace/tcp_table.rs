//! Reads the kernel's list of the TCP sockets in this namespace.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use procfs_core::net::{TcpNetEntries, TcpNetEntry, TcpState};
use procfs_core::{ExplicitSystemInfo, FromReadSI as _};

/// The states in which a connection can still carry data: established, or closed by one side.
const OPEN: [TcpState; 4] = [TcpState::Established, TcpState::FinWait1, TcpState::FinWait2, TcpState::CloseWait];
/// Only the byte order matters for sockets.
const SYSTEM: ExplicitSystemInfo = ExplicitSystemInfo {
    is_little_endian: cfg!(target_endian = "little"),
    boot_time_secs: 0,
    ticks_per_second: 0,
    page_size: 0,
};

pub(super) struct TcpTable(Vec<TcpNetEntry>);

impl TcpTable {
    pub(super) fn read() -> io::Result<Self> {
        let TcpNetEntries(mut sockets) =
            TcpNetEntries::from_file("/proc/net/tcp", &SYSTEM).map_err(io::Error::other)?;
        if let Ok(TcpNetEntries(ipv6)) = TcpNetEntries::from_file("/proc/net/tcp6", &SYSTEM) {
            sockets.extend(ipv6);
        }
        Ok(Self(sockets))
    }

    /// Returns whether a socket accepts connections to an address.
    pub(super) fn listens(&self, at: SocketAddrV4) -> bool {
        let addresses = [at, SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, at.port())];
        self.0.iter().any(|socket| socket.state == TcpState::Listen && addresses.contains(&ipv4(socket.local_address)))
    }

    /// Returns the local and remote address of each open connection.
    pub(super) fn connections(&self) -> Vec<(SocketAddrV4, SocketAddrV4)> {
        self.0
            .iter()
            .filter(|socket| OPEN.contains(&socket.state))
            .map(|socket| (ipv4(socket.local_address), ipv4(socket.remote_address)))
            .collect()
    }
}

/// An IPv6 socket has its IPv4 address in the last four bytes.
fn ipv4(address: SocketAddr) -> SocketAddrV4 {
    match address {
        SocketAddr::V4(address) => address,
        SocketAddr::V6(address) => {
            SocketAddrV4::new(Ipv4Addr::from_bits(address.ip().to_bits() as u32), address.port())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listeners_on_the_address_or_on_all_addresses_count() {
        let sockets = "sl local_address rem_address st
            0: 00000000:0001 00000000:0000 0A 0:0 0:0 0 0 0 0
            1: 01004D0A:0002 00000000:0000 0A 0:0 0:0 0 0 0 0
            2: 0100007F:0003 00000000:0000 0A 0:0 0:0 0 0 0 0
            3: 01004D0A:0004 01004D0A:0002 01 0:0 0:0 0 0 0 0
            0: 0000000000000000FFFF000001004D0A:0005 00000000000000000000000000000000:0000 0A 0:0 0:0 0 0 0 0
            1: 00000000000000000000000001000000:0006 00000000000000000000000000000000:0000 0A 0:0 0:0 0 0 0 0";
        let table = TcpTable(TcpNetEntries::from_read(sockets.as_bytes(), &SYSTEM).unwrap().0);
        let open = (1..=7).filter(|port| table.listens(SocketAddrV4::new(Ipv4Addr::new(10, 77, 0, 1), *port)));
        assert_eq!(open.collect::<Vec<_>>(), [1, 2, 5]);
    }
}
