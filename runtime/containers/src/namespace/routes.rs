//! The ends of the [direct routes](crate::network::neighbours) in one namespace.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::OwnedFd;

use super::rules::{self, veth};
use super::sockets::DirectRoute;
use super::tcp_table::TcpTable;

/// The most routes from and to one pod. The rules for all of them must fit into one message to the kernel.
const MAX_ROUTES: usize = 512;

/// The routes by their addresses. Those that lead here also have the address on which their server listens.
#[derive(Default)]
pub(super) struct Routes(BTreeMap<Ipv4Addr, (DirectRoute, Option<Ipv4Addr>)>);

impl Routes {
    /// Adds a route from the namespace `client`, to the first of the pod's `own` addresses on which a program listens.
    pub(super) fn accept(&mut self, route: DirectRoute, client: &OwnedFd, own: [Ipv4Addr; 2]) -> io::Result<()> {
        let sockets = TcpTable::read()?;
        let server = own.into_iter().find(|address| sockets.listens(SocketAddrV4::new(*address, route.port)));
        let server = server.ok_or(ErrorKind::ConnectionRefused)?;
        if !veth::exists(&route.veth)? {
            veth::create(&route.veth, client)?;
        }
        self.add(route, Some(server))
    }

    /// Adds a route on an existing veth pair.
    pub(super) fn add(&mut self, route: DirectRoute, server: Option<Ipv4Addr>) -> io::Result<()> {
        // A veth pair disappears with the other namespace.
        self.0.retain(|_, (known, _)| veth::exists(&known.veth).unwrap_or(true));
        if self.0.get(&route.address).map_or(self.0.len() >= MAX_ROUTES, |(known, _)| *known != route) {
            return Err(io::Error::other("the pod has no address left for a direct route to another pod"));
        }
        self.0.insert(route.address, (route.clone(), server));
        let arriving = self
            .0
            .values()
            .filter_map(|(route, server)| Some((route.address, SocketAddrV4::new((*server)?, route.port))));
        // The veth pair is down until its filter is in place.
        rules::admit(&arriving.collect::<Vec<_>>())?;
        veth::add_route(&route.veth, route.address)
    }
}
