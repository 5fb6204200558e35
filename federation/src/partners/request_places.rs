//! Shares the places for waiting requests to become a partner among addresses. Keys and certificates are free, addresses are not.

use core::net::{IpAddr, Ipv6Addr};
use std::{cmp::Reverse, collections::BTreeMap};

use kernel::{DomainKey, Time};

/// Maximum number of requests of one kind to remember.
pub(super) const MAX_REQUESTS: usize = 64;

/// A request that has a place.
pub(super) struct Occupant {
    pub(super) key: DomainKey,
    /// The address from which it came, if known.
    pub(super) from: Option<IpAddr>,
    pub(super) since: Time,
    pub(super) is_rejected: bool,
}

/// Returns the request that gives way to a new one: the oldest rejected one, or else the newest of the address with the most. That
/// address must have at least two more than the newcomer's.
pub(crate) fn displaced(all: impl Iterator<Item = Occupant>, newcomer: Option<IpAddr>) -> Option<DomainKey> {
    let all: Vec<_> = all.collect();
    let mut counts = BTreeMap::<_, usize>::new();
    all.iter().for_each(|request| *counts.entry(origin(request.from)).or_default() += 1);
    let count = |from| counts.get(&origin(from)).copied().unwrap_or(0);
    let rejected = all.iter().filter(|request| request.is_rejected).min_by_key(|request| request.since);
    let greedy = all.iter().filter(|request| count(request.from) > count(newcomer) + 1);
    rejected
        .or_else(|| greedy.min_by_key(|request| Reverse((count(request.from), request.since))))
        .map(|request| request.key)
}

/// A machine chooses the last 64 bits of its IPv6 address freely.
fn origin(address: Option<IpAddr>) -> Option<IpAddr> {
    Some(match address?.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address @ IpAddr::V4(_) => address,
    })
}
