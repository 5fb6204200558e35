//! The IP addresses from which other nodes are connected, and tests of the public addresses that members advertise.
//!
//! From these, a supernode decides whether one member can connect to another. If it can't, the supernode shows itself
//! as the seller of the other member's offers.

use core::net::IpAddr;
use std::collections::{BTreeMap, BTreeSet};

use kernel::{NodeId, Reach, Span, Time, TimerKey, Timers, Wake, ip_of};
use rear_proto::flavour::Party;

/// Time between two tests of the same addresses. Tests are repeated because owners open and close firewalls.
const TEST_INTERVAL: Span = Span::secs(600);
/// Shortest time between two tests for one member. Without it, a member could cause a test with each message, by
/// advertising other addresses.
const TEST_PAUSE: Span = Span::secs(10);

/// The addresses of connected nodes.
#[derive(Debug, Default)]
pub(crate) struct MemberAddresses {
    /// The address from which each node is connected.
    seen: BTreeMap<NodeId, IpAddr>,
    /// The nodes whose connection was made by punching a hole through a NAT.
    punched: BTreeSet<NodeId>,
    tests: BTreeMap<NodeId, Test>,
    timers: Timers<NextTest>,
}

kernel::rebase!(MemberAddresses: tests, timers);

/// The test of a provider's public addresses.
#[derive(Debug, Default)]
struct Test {
    addresses: Vec<String>,
    /// The addresses that failed in the latest test.
    failed: Vec<String>,
    is_running: bool,
    /// Whether the addresses have changed since the test began.
    is_outdated: bool,
    /// The earliest time for the next test.
    not_before: Time,
}

kernel::rebase!(Test: not_before);

/// The timer for the next test of a member's public addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct NextTest(NodeId);

impl TimerKey for NextTest {
    fn why(&self) -> &'static str {
        "address-test"
    }
}

impl MemberAddresses {
    /// Records the address from which a node has connected.
    pub(crate) fn connected(&mut self, node: NodeId, from: &str) {
        if let Some(ip) = ip_of(from) {
            self.seen.insert(node, ip);
        }
    }

    pub(crate) fn punched(&mut self, node: NodeId) {
        self.punched.insert(node);
    }

    /// Forgets a node. It may come back in another network, so its next offer causes a new test.
    pub(crate) fn disconnected(&mut self, node: &NodeId) {
        self.seen.remove(node);
        self.punched.remove(node);
        if let Some(test) = self.tests.get_mut(node)
            && test.is_running
        {
            // Remember that a test is running. Otherwise each new connection could add a test to the daemon's queue.
            *test = Test { is_running: true, ..Test::default() };
        } else {
            self.tests.remove(node);
        }
        self.timers.cancel(&NextTest(*node));
    }

    /// Plans a test if a connected provider advertises other public addresses than before.
    ///
    /// Private addresses and host names are never dialled, because a member could use them to make the supernode
    /// connect to hosts in the supernode's own network.
    pub(crate) fn advertised(&mut self, now: Time, provider: &Party) {
        let public = provider.addresses.iter().filter(|address| ip_of(address).is_some_and(is_public));
        let known = self.tests.get(&provider.node).map_or(&[][..], |test| &test.addresses);
        let is_unchanged = public.clone().eq(known);
        if is_unchanged || !self.seen.contains_key(&provider.node) {
            return;
        }

        let test = self.tests.entry(provider.node).or_default();
        test.addresses = public.cloned().collect();
        test.is_outdated = true;
        // If a test is running, `tested` plans the next one when its result arrives.
        if !test.is_running {
            self.timers.set(NextTest(provider.node), now.max(test.not_before));
        }
    }

    pub(crate) fn next_wake(&self) -> Option<Wake> {
        self.timers.next_wake()
    }

    /// Begins the next test that is due, and returns the member with the addresses to dial.
    pub(crate) fn begin_test(&mut self, now: Time) -> Option<Party> {
        while let Some(NextTest(node)) = self.timers.due(now) {
            if let Some(test) = self.tests.get_mut(&node)
                && !test.addresses.is_empty()
            {
                test.is_running = true;
                test.is_outdated = false;
                return Some(Party { node, addresses: test.addresses.clone() });
            }
        }
        None
    }

    /// Stores the result of a test, and plans the next one.
    pub(crate) fn tested(&mut self, now: Time, node: NodeId, failed: Vec<String>) {
        if !self.seen.contains_key(&node) {
            // The node disconnected while the test was running.
            self.tests.remove(&node);
            return;
        }
        let Some(test) = self.tests.get_mut(&node) else { return };
        test.failed = failed;
        test.is_running = false;
        test.not_before = now + TEST_PAUSE;

        let next_test = if test.is_outdated { test.not_before } else { now + TEST_INTERVAL };
        self.timers.set(NextTest(node), next_test);
    }

    /// Returns whether this node could open its connection with `party` again: either the connection was made by hole
    /// punching, or there is no NAT in between.
    pub(crate) fn can_reopen(&self, party: &Party) -> bool {
        if self.punched.contains(&party.node) {
            return true;
        }
        // Without a NAT, a node is connected from one of the addresses that it listens on.
        let Some(seen) = self.seen.get(&party.node) else { return false };
        party.addresses.iter().any(|address| ip_of(address) == Some(*seen))
    }

    /// Returns whether the member `reader` may be able to connect to a provider.
    ///
    /// An address counts as working until its test has failed. If either node's location is unknown, the
    /// result is `true`.
    pub(crate) fn may_connect(&self, reader: &NodeId, provider: &Party) -> bool {
        let Some(&reader_ip) = self.seen.get(reader) else { return true };
        let Some(&provider_ip) = self.seen.get(&provider.node) else { return true };

        // The provider needs an address that reaches as far as the more distant of the two nodes is from this
        // supernode. Between two nodes behind the same router, a private address is enough.
        let mut needed = Reach::of(reader_ip).max(Reach::of(provider_ip));
        if is_one_site(reader_ip, provider_ip) {
            needed = needed.min(Reach::Site);
        }

        let failed = self.tests.get(&provider.node).map_or(&[][..], |test| &test.failed);
        provider.addresses.iter().any(|address| Reach::of_address(address) >= needed && !failed.contains(address))
    }
}

fn is_public(ip: IpAddr) -> bool {
    Reach::of(ip) == Reach::World && !ip.is_unspecified() && !ip.is_multicast()
}

/// Returns whether two nodes are behind the same router: they connect from the same IPv4 address, or from the same
/// IPv6 network (/64).
fn is_one_site(one: IpAddr, other: IpAddr) -> bool {
    match (one, other) {
        (IpAddr::V6(one), IpAddr::V6(other)) => one.segments()[..4] == other.segments()[..4],
        _ => one == other,
    }
}
