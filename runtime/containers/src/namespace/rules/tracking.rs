//! Changes the entries in which the kernel tracks connections and their translated addresses.

use std::io;
use std::net::SocketAddrV4;

use rustix::io::Errno;

use super::raw::{attribute, request, unless};
use super::redirect::Protocol;

// From linux/netfilter/nfnetlink_conntrack.h. Without the flag for creation, the message updates an entry.
const IPCTNL_MSG_CT_NEW: u16 = 0x100;
const IPV4_HEADER: [u8; 4] = [2, 0, 0, 0];
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TIMEOUT: u16 = 7;
const CTA_TUPLE_IP: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_IP_V4_SRC: u16 = 1;
const CTA_IP_V4_DST: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_SRC_PORT: u16 = 2;
const CTA_PROTO_DST_PORT: u16 = 3;

/// Sets the time left for TCP connections, which are given by the local and remote address of either end. Skips untracked ones.
pub(crate) fn expire_in(seconds: u32, connections: &[(SocketAddrV4, SocketAddrV4)]) -> io::Result<()> {
    let socket = system::sockets::netfilter()?;
    for (from, to) in connections {
        let addresses = [attribute(CTA_IP_V4_SRC, &from.ip().octets()), attribute(CTA_IP_V4_DST, &to.ip().octets())];
        let ports = [
            attribute(CTA_PROTO_NUM, &[Protocol::Tcp as u8]),
            attribute(CTA_PROTO_SRC_PORT, &from.port().to_be_bytes()),
            attribute(CTA_PROTO_DST_PORT, &to.port().to_be_bytes()),
        ];
        let tuple =
            [attribute(CTA_TUPLE_IP, &addresses.concat()), attribute(CTA_TUPLE_PROTO, &ports.concat())].concat();
        let parts =
            [IPV4_HEADER.into(), attribute(CTA_TUPLE_ORIG, &tuple), attribute(CTA_TIMEOUT, &seconds.to_be_bytes())];
        unless(Errno::NOENT, request(&socket, IPCTNL_MSG_CT_NEW, 0, &parts))?;
    }
    Ok(())
}
