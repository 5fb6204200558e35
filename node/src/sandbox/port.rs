//! Ports for daemons that restart at the same address.
//!
//! The system chooses ports for other programs from a range, and may choose the port of a daemon that is down. So sandboxes use ports
//! outside of that range. A lock, whose name contains the port's number, reserves a port for one node.

use std::{
    io,
    net::{Ipv4Addr, TcpListener, UdpSocket},
    ops::RangeInclusive,
};

use system::{NameLock, sockets::ephemeral_ports};

/// Ports that programs may use without special rights, except for the lowest, which have well-known uses.
const USABLE: RangeInclusive<u16> = 10_000..=u16::MAX;

/// A port, TCP and UDP, that no other sandbox uses.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) number: u16,
    /// The reservation ends with this process at the latest.
    _reservation: NameLock,
}

impl Port {
    /// Reserves a free port.
    ///
    /// # Errors
    /// If there is none.
    pub(super) fn reserve() -> io::Result<Self> {
        let system = ephemeral_ports();
        let first = rand::random_range(USABLE);
        let all = (first..=*USABLE.end()).chain(*USABLE.start()..first);
        // Some systems choose from all ports.
        let (safe, others): (Vec<u16>, Vec<u16>) = all.partition(|port| !system.contains(port));
        for number in safe.into_iter().chain(others) {
            if let Ok(reservation) = NameLock::take(&format!("tombolo-port-{number}"))
                && is_free(number)
            {
                return Ok(Self { number, _reservation: reservation });
            }
        }
        Err(io::Error::new(io::ErrorKind::AddrInUse, "all ports are in use"))
    }
}

fn is_free(port: u16) -> bool {
    let address = (Ipv4Addr::LOCALHOST, port);
    TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_has_a_port_of_its_own_that_the_system_gives_to_nobody() {
        let ports: Vec<_> = (0..50).map(|_| Port::reserve().unwrap()).collect();
        let numbers: std::collections::BTreeSet<_> = ports.iter().map(|port| port.number).collect();
        assert_eq!(numbers.len(), 50);
        let system = ephemeral_ports();
        let has_others = USABLE.filter(|port| !system.contains(port)).count() > 1000;
        assert!(!has_others || numbers.iter().all(|port| !system.contains(port)));
    }
}
