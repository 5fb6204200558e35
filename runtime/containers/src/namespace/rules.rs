//! The packet rules of a pod's network namespace: connections to the address of a name arrive at another port of the
//! namespace.
//!
//! An application may listen on all addresses, so nothing else can listen on the same port of a name's address.

#[cfg_attr(not(target_os = "linux"), path = "rules/unsupported.rs")]
mod netlink;
mod raw;
mod redirect;
pub(crate) mod tracking;
pub(crate) mod veth;

pub(crate) use self::netlink::{add_address, admit, extend_timeouts, hold, replace};
pub(crate) use self::redirect::{Protocol, ROUTE_NETWORK, Redirect};

/// The mark of a packet whose connection must be refused.
pub(super) const REFUSED_MARK: u32 = 1;
