//! The ends of the [direct routes](crate::neighbours) in one namespace.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;

use crate::rules::{self, links};
use crate::sockets::DirectRoute;

/// The most routes from and to one pod. The rules for all of them must fit into one message to the kernel.
const MAX_ROUTES: usize = 512;
/// The state of a listening socket in `/proc/net/tcp`.
const LISTEN: &str = "0A";

/// The routes by their addresses. Those that lead here also have the address on which their server listens.
#[derive(Default)]
pub(super) struct Routes(BTreeMap<Ipv4Addr, (DirectRoute, Option<Ipv4Addr>)>);

impl Routes {
    /// Adds a route from the namespace `client`, to the first of the pod's `own` addresses on which a program listens.
    pub(super) fn accept(&mut self, route: DirectRoute, client: &OwnedFd, own: [Ipv4Addr; 2]) -> io::Result<()> {
        let sockets = fs::read_to_string("/proc/net/tcp")? + &fs::read_to_string("/proc/net/tcp6").unwrap_or_default();
        let server = own.into_iter().find(|address| listens(&sockets, SocketAddrV4::new(*address, route.port)));
        let server = server.ok_or(ErrorKind::ConnectionRefused)?;
        if !links::exists(&route.link)? {
            links::create(&route.link, client)?;
        }
        self.add(route, Some(server))
    }

    /// Adds a route on an existing link.
    pub(super) fn add(&mut self, route: DirectRoute, server: Option<Ipv4Addr>) -> io::Result<()> {
        // A link disappears with the other namespace.
        self.0.retain(|_, (known, _)| links::exists(&known.link).unwrap_or(true));
        if self.0.get(&route.address).map_or(self.0.len() >= MAX_ROUTES, |(known, _)| *known != route) {
            return Err(io::Error::other("the pod has no address left for a direct route to another pod"));
        }
        self.0.insert(route.address, (route.clone(), server));
        let arriving =
            self.0.values().filter_map(|(it, server)| Some((it.address, SocketAddrV4::new((*server)?, it.port))));
        // The link is down until its filter is in place.
        rules::admit(&arriving.collect::<Vec<_>>())?;
        links::add_route(&route.link, route.address)
    }
}

/// Returns whether the kernel's list of `sockets` has one that accepts connections to an address. It may be an IPv6 socket.
fn listens(sockets: &str, at: SocketAddrV4) -> bool {
    let endings = [u32::from_ne_bytes(at.ip().octets()), 0].map(|address| format!("{address:08X}:{:04X}", at.port()));
    sockets.lines().any(|line| {
        let fields: Vec<_> = line.split_whitespace().take(4).collect();
        matches!(fields[..], [_, local, _, LISTEN] if endings.iter().any(|ending| local.ends_with(ending)))
    })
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
        let open = (1..=7).filter(|port| listens(sockets, SocketAddrV4::new(Ipv4Addr::new(10, 77, 0, 1), *port)));
        assert_eq!(open.collect::<Vec<_>>(), [1, 2, 5]);
    }
}
