//! Virtual Ethernet pairs between two namespaces. They have no addresses, so programs that look for their own address ignore them.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd as _, OwnedFd};

use rustix::io::Errno;

use super::raw::{self, attribute, nested, unless};
use super::redirect::ROUTE_NETWORK;

// From linux/netlink.h, rtnetlink.h, if_link.h, if.h, ip.h and veth.h. The netlink bindings don't describe these devices.
const NLM_F_REPLACE: u16 = 0x100;
const NLM_F_CREATE: u16 = 0x400;
const RTM_NEWLINK: u16 = 16;
const RTM_GETLINK: u16 = 18;
const RTM_NEWROUTE: u16 = 24;
const IFLA_ADDRESS: u16 = 1;
const IFLA_IFNAME: u16 = 3;
const IFLA_MTU: u16 = 4;
const IFLA_LINKINFO: u16 = 18;
const IFLA_AF_SPEC: u16 = 26;
const IFLA_NET_NS_FD: u16 = 28;
const IFLA_INFO_KIND: u16 = 1;
const IFLA_INFO_DATA: u16 = 2;
const VETH_INFO_PEER: u16 = 1;
const IFLA_INET_CONF: u16 = 1;
const IPV4_DEVCONF_ROUTE_LOCALNET: u16 = 26;
const IFLA_INET6_ADDR_GEN_MODE: u16 = 8;
const IN6_ADDR_GEN_MODE_NONE: u8 = 1;
const IFF_UP_AND_NOARP: u32 = 0x81;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const RTA_DST: u16 = 1;
const RTA_OIF: u16 = 4;
/// The table, origin, scope and type of a route over a pair, and of one that ends in this namespace.
const OVER_VETH: [u8; 4] = [254, 4, 253, 1];
const LOCAL: [u8; 4] = [254, 4, 254, 2];
const LOOPBACK: u32 = 1;

/// Without ARP, an interface sends to its own hardware address, so both ends have the same one.
const HARDWARE_ADDRESS: [u8; 6] = [2, 0, 0, 0, 0, 1];
/// Both programs take the connection for one over loopback, and send packets of that size.
const MTU: u32 = 65_535;

pub(crate) fn exists(name: &str) -> io::Result<bool> {
    Ok(unless(Errno::NODEV, index_of(name))?.is_some())
}

/// Creates a pair to another namespace, with the same name there. Both ends are down.
pub(crate) fn create(name: &str, namespace: &OwnedFd) -> io::Result<()> {
    let end = [interface(name, 0), attribute(IFLA_ADDRESS, &HARDWARE_ADDRESS), attribute(IFLA_MTU, &MTU.to_ne_bytes())]
        .concat();
    let peer = [end.clone(), attribute(IFLA_NET_NS_FD, &namespace.as_raw_fd().to_ne_bytes())].concat();
    let kind = [attribute(IFLA_INFO_KIND, b"veth"), nested(&[IFLA_INFO_DATA, VETH_INFO_PEER], &peer)].concat();
    request(RTM_NEWLINK, NLM_F_CREATE, &[end, attribute(IFLA_LINKINFO, &kind)]).map(drop)
}

/// Brings this end of a pair up, and sends the packets for an address over it.
pub(crate) fn add_route(name: &str, address: Ipv4Addr) -> io::Result<()> {
    let no_ipv6 = nested(&[IFLA_AF_SPEC, AF_INET6.into(), IFLA_INET6_ADDR_GEN_MODE], &[IN6_ADDR_GEN_MODE_NONE]);
    unless(Errno::AFNOSUPPORT, request(RTM_NEWLINK, 0, &[interface(name, 0), no_ipv6]))?;
    // Connections to most names come from 127.0.0.1.
    let setting = [IFLA_AF_SPEC, AF_INET.into(), IFLA_INET_CONF, IPV4_DEVCONF_ROUTE_LOCALNET];
    request(RTM_NEWLINK, 0, &[interface(name, IFF_UP_AND_NOARP), nested(&setting, &1_u32.to_ne_bytes())])?;
    // Once the veth pair is gone, this resets its connections instead of letting them time out.
    route(Ipv4Addr::new(ROUTE_NETWORK, 0, 0, 0), 8, LOCAL, LOOPBACK)?;
    route(address, 32, OVER_VETH, index_of(name)?)
}

fn route(to: Ipv4Addr, prefix: u8, kind: [u8; 4], interface: u32) -> io::Result<()> {
    let header = [[AF_INET, prefix, 0, 0], kind, [0; 4]].concat();
    let parts = [header, attribute(RTA_DST, &to.octets()), attribute(RTA_OIF, &interface.to_ne_bytes())];
    request(RTM_NEWROUTE, NLM_F_CREATE | NLM_F_REPLACE, &parts).map(drop)
}

fn index_of(name: &str) -> io::Result<u32> {
    let [_, _, _, _, index @ ..] = request(RTM_GETLINK, 0, &[interface(name, 0)])?;
    Ok(u32::from_ne_bytes(index))
}

/// Returns the start of a message that names an interface, and sets these flags.
fn interface(name: &str, flags: u32) -> Vec<u8> {
    [[0, 0, flags, flags].map(u32::to_ne_bytes).concat(), attribute(IFLA_IFNAME, format!("{name}\0").as_bytes())]
        .concat()
}

fn request(kind: u16, flags: u16, parts: &[Vec<u8>]) -> io::Result<[u8; 8]> {
    raw::request(&system::sockets::routing()?, kind, flags, parts)
}
