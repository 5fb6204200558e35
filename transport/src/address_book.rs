//! The address book: bounded, newest addresses first, and strict about claims of untrusted parties.
//!
//! Each kind of source has its own limit. So neither old records nor untrusted claims can displace a peer's current
//! address, however many there are.

use std::{collections::BTreeMap, net::IpAddr};

use kernel::{NodeId, Reach};
use libp2p::{Multiaddr, multiaddr::Protocol};

use crate::id;

/// Source of an address. Earlier variants are more reliable, and are dialled first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    /// The application reports the peer's current address, or a dial has reached it there.
    Current,
    /// From a record, which may be older than the peer's last restart.
    Recorded,
    /// An announcement on the local network.
    Announced,
}

impl Source {
    const ALL: [Self; 3] = [Self::Current, Self::Recorded, Self::Announced];
}

/// Addresses of one peer, and their last use.
#[derive(Debug, Default)]
struct Entry {
    /// By source, newest first.
    addresses: [Vec<Multiaddr>; Source::ALL.len()],
    used: u64,
}

impl Entry {
    fn source_of(&self, address: &Multiaddr) -> Option<Source> {
        Source::ALL.into_iter().find(|source| self.addresses[*source as usize].contains(address))
    }

    /// Returns whether the peer is only known from the local network.
    fn is_only_announced(&self) -> bool {
        self.addresses[Source::Current as usize].is_empty() && self.addresses[Source::Recorded as usize].is_empty()
    }

    /// Moves an address to the front of its source's list, and drops the oldest one beyond the limit.
    fn put(&mut self, source: Source, address: Multiaddr, limit: usize) {
        self.addresses.iter_mut().for_each(|known| known.retain(|known| *known != address));
        let known = &mut self.addresses[source as usize];
        known.insert(0, address);
        known.truncate(limit);
    }
}

#[derive(Debug)]
pub(crate) struct AddressBook {
    peers: usize,
    addresses: usize,
    clock: u64,
    entries: BTreeMap<NodeId, Entry>,
}

impl AddressBook {
    /// Creates an empty book with limits for the number of peers, and for the addresses of each peer from each source.
    pub(crate) fn new(peers: usize, addresses: usize) -> Self {
        Self { peers: peers.max(1), addresses: addresses.max(1), clock: 0, entries: BTreeMap::new() }
    }

    /// Returns the addresses of a peer, most reliable first.
    pub(crate) fn of(&mut self, peer: &NodeId) -> Vec<Multiaddr> {
        self.clock += 1;
        let Some(entry) = self.entries.get_mut(peer) else { return Vec::new() };
        entry.used = self.clock;
        entry.addresses.iter().flatten().cloned().collect()
    }

    /// Adds addresses, the last one in front, and returns those that are new.
    ///
    /// An address from a more reliable source keeps its place.
    pub(crate) fn add(
        &mut self,
        peer: NodeId,
        source: Source,
        addresses: impl IntoIterator<Item = Multiaddr>,
    ) -> Vec<Multiaddr> {
        let limit = self.addresses;
        let mut new = Vec::new();
        for address in addresses {
            let Some(entry) = self.entry(peer, source) else { return new };
            let known = entry.source_of(&address);
            if known.is_none() {
                new.push(address.clone());
            }
            if known.is_none_or(|known| source <= known) {
                entry.put(source, address, limit);
            }
        }
        new
    }

    /// Records that a dial reached the peer at an address.
    pub(crate) fn reached(&mut self, peer: NodeId, address: Multiaddr) {
        self.add(peer, Source::Current, [address]);
    }

    /// Removes an address, because another node with the peer's key runs there.
    pub(crate) fn forget(&mut self, peer: &NodeId, address: &Multiaddr) {
        if let Some(entry) = self.entries.get_mut(peer) {
            entry.addresses.iter_mut().for_each(|known| known.retain(|known| known != address));
        }
    }

    /// Returns a peer's entry, creating it if needed. If the book is full, a new entry replaces the least recently used
    /// one, but first those known only from the local network. Peers of that kind never replace others.
    fn entry(&mut self, peer: NodeId, source: Source) -> Option<&mut Entry> {
        self.clock += 1;
        if !self.entries.contains_key(&peer) && self.entries.len() >= self.peers {
            let oldest = self.entries.iter().min_by_key(|(_, entry)| (!entry.is_only_announced(), entry.used));
            let (oldest, is_hearsay) = oldest.map(|(peer, entry)| (*peer, entry.is_only_announced()))?;
            if !is_hearsay && source == Source::Announced {
                return None;
            }
            self.entries.remove(&oldest);
        }
        let entry = self.entries.entry(peer).or_default();
        entry.used = self.clock;
        Some(entry)
    }
}

/// Splits the peer id off the end of an address.
///
/// # Errors
/// An error message, if the peer id is not that of a Tombolo node.
pub(crate) fn split(mut address: Multiaddr) -> Result<(Multiaddr, Option<NodeId>), String> {
    let Some(Protocol::P2p(peer)) = address.iter().last() else { return Ok((address, None)) };
    address.pop();
    match id::node(&peer) {
        Some(node) => Ok((address, Some(node))),
        None => Err(format!("{peer} is not a node id: its key is not ed25519")),
    }
}

/// Returns whether to remember an address, given the address `seen_at` of the party that claims it.
///
/// Rejects names, and addresses that are less public than `seen_at`. Otherwise, untrusted parties could make this node
/// connect to hosts in its own network.
pub(crate) fn is_plausible(address: &Multiaddr, seen_at: &Multiaddr) -> bool {
    let mut parts = address.iter();
    let ip = match parts.next() {
        Some(Protocol::Ip4(ip)) => IpAddr::V4(ip),
        Some(Protocol::Ip6(ip)) => IpAddr::V6(ip),
        _ => return false,
    };
    let transport = (parts.next(), parts.next());
    let ((Some(Protocol::Tcp(port)), None) | (Some(Protocol::Udp(port)), Some(Protocol::QuicV1))) = transport else {
        return false;
    };
    if port == 0 || parts.next().is_some() || ip.is_unspecified() || ip.is_multicast() {
        return false;
    }
    let seen = seen_at.iter().find_map(|part| match part {
        Protocol::Ip4(ip) => Some(Reach::of(IpAddr::V4(ip))),
        Protocol::Ip6(ip) => Some(Reach::of(IpAddr::V6(ip))),
        _ => None,
    });
    Reach::of(ip) >= seen.unwrap_or(Reach::World)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn address(text: &str) -> Multiaddr {
        text.parse().unwrap()
    }

    #[test]
    fn only_addresses_as_public_as_the_peer_are_plausible() {
        for (claimed, seen, plausible) in [
            ("/ip4/8.8.8.8/tcp/1", "/ip4/9.9.9.9/tcp/2", true),
            ("/ip4/8.8.8.8/udp/1/quic-v1", "/ip4/9.9.9.9/tcp/2", true),
            ("/ip6/2600::1/udp/1/quic-v1", "/ip4/9.9.9.9/tcp/2", true),
            ("/ip4/10.0.0.1/tcp/1", "/ip4/9.9.9.9/tcp/2", false),
            ("/ip4/100.64.0.1/tcp/1", "/ip4/9.9.9.9/tcp/2", false),
            ("/ip4/169.254.169.254/tcp/80", "/ip4/9.9.9.9/tcp/2", false),
            ("/ip4/127.0.0.1/tcp/1", "/ip4/9.9.9.9/tcp/2", false),
            ("/ip6/::1/tcp/1", "/ip4/9.9.9.9/tcp/2", false),
            ("/ip6/::ffff:127.0.0.1/tcp/1", "/ip4/9.9.9.9/tcp/2", false),
            ("/ip6/fd00::1/tcp/1", "/ip6/2600::1/tcp/1", false),
            ("/ip4/10.0.0.1/tcp/1", "/ip4/192.168.0.9/tcp/2", true),
            ("/ip4/127.0.0.1/tcp/1", "/ip4/192.168.0.9/tcp/2", false),
            ("/ip4/127.0.0.1/tcp/1", "/ip4/127.0.0.1/tcp/2", true),
            ("/ip4/8.8.8.8/tcp/1", "/ip4/127.0.0.1/tcp/2", true),
            ("/ip4/8.8.8.8/tcp/0", "/ip4/9.9.9.9/tcp/2", false),
            ("/ip4/0.0.0.0/tcp/1", "/ip4/127.0.0.1/tcp/2", false),
            ("/ip4/224.0.0.251/udp/5353/quic-v1", "/ip4/127.0.0.1/tcp/2", false),
            ("/ip4/8.8.8.8/udp/1", "/ip4/9.9.9.9/tcp/2", false),
            ("/dns/internal/tcp/1", "/ip4/127.0.0.1/tcp/2", false),
            ("/ip4/8.8.8.8/tcp/1/ws", "/ip4/9.9.9.9/tcp/2", false),
        ] {
            assert_eq!(is_plausible(&address(claimed), &address(seen)), plausible, "{claimed} from {seen}");
        }
    }

    #[test]
    fn the_book_is_bounded_and_forgets_the_longest_unused() {
        let mut book = AddressBook::new(2, 2);
        let peer = |n| NodeId([n; 32]);
        let first = address("/ip4/1.1.1.1/tcp/1");
        assert_eq!(book.add(peer(1), Source::Current, [first.clone()]).len(), 1);
        assert!(book.add(peer(1), Source::Current, [first]).is_empty(), "a known address must not count as new");
        book.add(peer(2), Source::Current, [address("/ip4/1.1.1.1/tcp/2")]);
        book.of(&peer(1));
        book.add(peer(3), Source::Current, [address("/ip4/1.1.1.1/tcp/3")]);
        assert!(book.of(&peer(2)).is_empty());
        assert_eq!(book.of(&peer(1)).len(), 1);
        book.add(peer(1), Source::Current, (10..20).map(|port| address(&format!("/ip4/1.1.1.1/tcp/{port}"))));
        book.reached(peer(1), address("/ip4/1.1.1.1/tcp/18"));
        assert_eq!(book.of(&peer(1)), [address("/ip4/1.1.1.1/tcp/18"), address("/ip4/1.1.1.1/tcp/19")]);
    }

    #[test]
    fn announced_addresses_never_displace_others() {
        let mut book = AddressBook::new(3, 2);
        let peer = |n| NodeId([n; 32]);
        book.add(peer(1), Source::Current, [address("/ip4/1.1.1.1/tcp/1")]);
        book.reached(peer(2), address("/ip4/1.1.1.1/tcp/2"));
        for n in 3..100 {
            assert_eq!(book.add(peer(n), Source::Announced, [address("/ip4/2.2.2.2/tcp/1")]).len(), 1);
        }
        let many = (1..10).map(|port| address(&format!("/ip4/2.2.2.2/tcp/{port}")));
        assert_eq!(book.add(peer(1), Source::Announced, many).len(), 9);
        assert_eq!(book.of(&peer(1))[0], address("/ip4/1.1.1.1/tcp/1"));
        assert_eq!(book.of(&peer(1)).len(), 3, "the limit applies to each source");
        assert_eq!(book.of(&peer(2)), [address("/ip4/1.1.1.1/tcp/2")]);
        assert_eq!((book.of(&peer(98)).len(), book.of(&peer(99)).len()), (0, 1), "only the last one must remain");
        book.add(peer(3), Source::Current, [address("/ip4/1.1.1.1/tcp/3")]);
        let late = book.add(peer(4), Source::Announced, [address("/ip4/2.2.2.2/tcp/1")]);
        assert!(late.is_empty(), "announced peers must not replace others");
    }

    #[test]
    fn old_records_do_not_replace_the_current_address() {
        let mut book = AddressBook::new(3, 2);
        let peer = NodeId([1; 32]);
        let now = address("/ip4/1.1.1.1/tcp/1");
        book.add(peer, Source::Current, [now.clone()]);
        book.add(peer, Source::Recorded, (10..20).map(|port| address(&format!("/ip4/1.1.1.1/tcp/{port}"))));
        assert_eq!(book.of(&peer)[0], now);
        assert!(book.add(peer, Source::Recorded, [now.clone()]).is_empty());
        assert_eq!((book.of(&peer)[0].clone(), book.of(&peer).len()), (now, 3), "the source must not change");
        let old = address("/ip4/1.1.1.1/tcp/19");
        assert!(book.add(peer, Source::Current, [old.clone()]).is_empty(), "a known address must not count as new");
        assert_eq!(book.of(&peer)[0], old, "the address must move to the front");
    }

    #[test]
    fn the_peer_at_an_addresss_end_is_split_off() {
        let node = NodeId([3; 32]);
        let with = address(&format!("/ip4/1.1.1.1/tcp/1/p2p/{node}"));
        assert_eq!(split(with), Ok((address("/ip4/1.1.1.1/tcp/1"), Some(node))));
        assert!(split(address("/ip4/1.1.1.1/tcp/1/p2p/QmcgpsyWgH8Y8ajJz1Cu72KnS5uo2Aa2LpzU7kinSupNKC")).is_err());
    }
}
