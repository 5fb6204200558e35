//! The addresses from which other nodes are connected. From them and from tests of public addresses, a supernode decides whether
//! one member can connect to another. If it can't, the supernode shows itself as the seller of the other's offers.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};

use kernel::{NodeId, Reach, Span, Time, TimerKey, Timers, Wake, ip_of};
use rear_proto::flavour::Party;

/// Time between two tests of the same addresses: owners open and close firewalls.
const TEST_INTERVAL: Span = Span::secs(600);
/// Shortest time between two tests for one member, which can name other addresses with each message.
const TEST_PAUSE: Span = Span::secs(10);

/// The addresses of connected nodes.
#[derive(Debug, Default)]
pub(crate) struct MemberAddresses {
    /// The address from which each node is connected.
    seen: BTreeMap<NodeId, IpAddr>,
    /// The nodes that are connected through holes in routers.
    punched: BTreeSet<NodeId>,
    tests: BTreeMap<NodeId, Test>,
    timers: Timers<NextTest>,
}

kernel::rebase!(MemberAddresses: tests, timers);

/// The test of a provider's public addresses.
#[derive(Debug, Default)]
struct Test {
    addresses: Vec<String>,
    /// Those that failed last time.
    failed: Vec<String>,
    is_running: bool,
    /// Whether the addresses have changed since the test began.
    is_outdated: bool,
    not_before: Time,
}

kernel::rebase!(Test: not_before);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NextTest(NodeId);

impl TimerKey for NextTest {
    fn why(&self) -> &'static str {
        "address-test"
    }
}

impl MemberAddresses {
    pub(crate) fn connected(&mut self, node: NodeId, from: &str) {
        self.seen.extend(ip_of(from).map(|ip| (node, ip)));
    }

    pub(crate) fn punched(&mut self, node: NodeId) {
        self.punched.insert(node);
    }

    /// Forgets a node. It may come back in another network, so its next offer causes a new test.
    pub(crate) fn disconnected(&mut self, node: &NodeId) {
        self.seen.remove(node);
        self.punched.remove(node);
        match self.tests.get_mut(node).filter(|test| test.is_running) {
            // Otherwise each new connection could add a test to the daemon's queue.
            Some(test) => *test = Test { is_running: true, ..Test::default() },
            None => drop(self.tests.remove(node)),
        }
        self.timers.cancel(&NextTest(*node));
    }

    /// Plans a test if a provider has named other public addresses than before. Private ones and names are never dialled: a
    /// member could make the supernode connect to hosts of its own network.
    pub(crate) fn advertised(&mut self, now: Time, provider: &Party) {
        let is_public = |ip: IpAddr| Reach::of(ip) == Reach::World && !ip.is_unspecified() && !ip.is_multicast();
        let public = || provider.addresses.iter().filter(|address| ip_of(address).is_some_and(is_public));
        let known = self.tests.get(&provider.node).map_or(&[][..], |test| &test.addresses);
        if public().eq(known) || !self.seen.contains_key(&provider.node) {
            return;
        }
        let test = self.tests.entry(provider.node).or_default();
        (test.addresses, test.is_outdated) = (public().cloned().collect(), true);
        if !test.is_running {
            self.timers.set(NextTest(provider.node), now.max(test.not_before));
        }
    }

    pub(crate) fn next_wake(&self) -> Option<Wake> {
        self.timers.next_wake()
    }

    /// Begins the next test that is due.
    pub(crate) fn begin_test(&mut self, now: Time) -> Option<Party> {
        loop {
            let NextTest(node) = self.timers.due(now)?;
            if let Some(test) = self.tests.get_mut(&node).filter(|test| !test.addresses.is_empty()) {
                (test.is_running, test.is_outdated) = (true, false);
                return Some(Party { node, addresses: test.addresses.clone() });
            }
        }
    }

    /// Stores the result of a test, and plans the next one.
    pub(crate) fn tested(&mut self, now: Time, node: NodeId, failed: Vec<String>) {
        if !self.seen.contains_key(&node) {
            self.tests.remove(&node);
        }
        let Some(test) = self.tests.get_mut(&node) else { return };
        (test.failed, test.is_running, test.not_before) = (failed, false, now + TEST_PAUSE);
        self.timers.set(NextTest(node), if test.is_outdated { test.not_before } else { now + TEST_INTERVAL });
    }

    /// Returns whether this node could open its connection with another again: it is a hole, or has no NAT in between.
    pub(crate) fn can_reopen(&self, party: &Party) -> bool {
        self.punched.contains(&party.node)
            || self
                .seen
                .get(&party.node)
                .is_some_and(|seen| party.addresses.iter().any(|address| ip_of(address) == Some(*seen)))
    }

    /// Returns whether a member may be able to connect to a provider. An address counts as working until its test has failed.
    pub(crate) fn may_connect(&self, reader: &NodeId, provider: &Party) -> bool {
        let (Some(from), Some(to)) = (self.seen.get(reader), self.seen.get(&provider.node)) else { return true };
        let needed = Reach::of(*from).max(Reach::of(*to));
        let needed = if is_one_site(*from, *to) { needed.min(Reach::Site) } else { needed };
        let failed = self.tests.get(&provider.node).map_or(&[][..], |test| &test.failed);
        let works = |address: &String| Reach::of_address(address) >= needed && !failed.contains(address);
        provider.addresses.iter().any(works)
    }
}

/// Returns whether two addresses are behind one router: the same one of IPv4, or in one network of IPv6.
fn is_one_site(one: IpAddr, other: IpAddr) -> bool {
    match (one, other) {
        (IpAddr::V6(one), IpAddr::V6(other)) => one.segments()[..4] == other.segments()[..4],
        _ => one == other,
    }
}
