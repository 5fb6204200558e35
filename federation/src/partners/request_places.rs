//! Decides which waiting request to become a partner gives way when there are too many.
//!
//! The places are shared fairly among the senders' IP addresses, not among their identities: anybody can create more
//! keys and certificates for free, but not more addresses.

use core::net::{IpAddr, Ipv6Addr};
use std::{cmp::Reverse, collections::BTreeMap};

use kernel::{DomainKey, Time};

/// Maximum number of requests to remember. Domains and platforms that speak HTTP each have this many places.
pub(super) const MAX_REQUESTS: usize = 64;

/// A request that has a place.
pub(super) struct Occupant {
    pub(super) key: DomainKey,
    /// The address from which the request came, if known.
    pub(super) from: Option<IpAddr>,
    pub(super) since: Time,
    pub(super) is_rejected: bool,
}

/// Returns the request that gives way to a new one from the address `newcomer`, or `None` if the new one must be
/// refused.
///
/// The oldest rejected request goes first. Otherwise it is the newest request of the address that has the most,
/// provided that this address has at least two more than the newcomer's.
pub(crate) fn displaced(all: impl Iterator<Item = Occupant>, newcomer: Option<IpAddr>) -> Option<DomainKey> {
    let all: Vec<_> = all.collect();
    if let Some(rejected) = all.iter().filter(|request| request.is_rejected).min_by_key(|request| request.since) {
        return Some(rejected.key);
    }

    let mut counts = BTreeMap::<_, usize>::new();
    for request in &all {
        *counts.entry(origin(request.from)).or_default() += 1;
    }
    let newcomer_count = counts.get(&origin(newcomer)).copied().unwrap_or(0);

    let (request, _) = all
        .iter()
        .map(|request| (request, counts[&origin(request.from)]))
        .filter(|(_, count)| *count > newcomer_count + 1)
        .min_by_key(|(request, count)| Reverse((*count, request.since)))?;
    Some(request.key)
}

/// Returns the part of an address by which senders are told apart. That excludes the last 64 bits of an IPv6 address,
/// which a machine can choose freely.
fn origin(address: Option<IpAddr>) -> Option<IpAddr> {
    Some(match address?.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    })
}
