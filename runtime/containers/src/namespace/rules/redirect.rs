//! A rule that leads packets to another port.

use std::net::Ipv4Addr;

/// The first byte of the addresses of direct routes. They are reserved, so no program has a use for them.
pub(crate) const ROUTE_NETWORK: u8 = 240;

/// A transport protocol, by its number in IP packets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Tcp = 6,
    Udp = 17,
}

/// Leads packets to another port of the namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Redirect {
    pub(crate) protocol: Protocol,
    /// The packets' destination; all ports if `None`.
    pub(crate) to: (Ipv4Addr, Option<u16>),
    /// Bits of the address that count; a multiple of 8.
    pub(crate) prefix: u8,
    /// Addresses with this prefix that it leaves out.
    pub(crate) except: Option<[Ipv4Addr; 2]>,
    /// The mark that the packets must have.
    pub(crate) mark: Option<u32>,
    /// The port of 127.0.0.1 that gets them.
    pub(crate) port: u16,
}

impl Redirect {
    /// Creates the rule for one port of one address.
    pub(crate) const fn one(protocol: Protocol, to: (Ipv4Addr, u16), port: u16) -> Self {
        Self { protocol, to: (to.0, Some(to.1)), prefix: 32, except: None, mark: None, port }
    }

    /// Creates the rule for all ports of the addresses with a prefix.
    pub(crate) const fn all(protocol: Protocol, address: Ipv4Addr, prefix: u8, port: u16) -> Self {
        Self { protocol, to: (address, None), prefix, except: None, mark: None, port }
    }
}
