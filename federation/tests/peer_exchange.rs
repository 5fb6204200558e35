//! Peer exchange: members connect although they did not know each other's addresses.

use crate::common::*;
use federation::{Config, Effect, Input, messages::FederationRequest};
use kernel::{Manager as _, Span};
use rear_proto::{
    Request, Response,
    flavour::Party,
    membership::Role,
    message::{Hello, KnownMember},
};

#[test]
fn new_members_meet_through_issuer() {
    let mut net = net();
    net.found(1, "alpha", Config::default());
    for n in [2, 3] {
        net.join(n, 1, Role::Node, Config::default());
    }
    net.connect(1, 2);
    assert!(!net.take_events(2).contains(&"keep 3".to_owned()), "the address of node 3 is unknown");
    net.connect(1, 3);
    assert!(net.take_events(3).contains(&"keep 2".to_owned()));
    assert_eq!(net.live(3), [1, 2]);
    net.connect(2, 3);
    assert_eq!(net.take_events(2).last().unwrap(), "keep 3");
    // The members are still known after a restart.
    net.restart(3);
    assert_eq!(net.live(3), [1, 2]);
}

#[test]
fn all_members_connect_after_dialling_issuer() {
    let mut net = net();
    let config = || Config { keep_connected: 64, ..Config::default() };
    net.found(1, "alpha", config());
    for n in 2..=24 {
        net.join(n, 1, Role::Node, config());
    }
    // Nodes dial all members that they want to keep connected.
    for n in 2..=24 {
        net.connect(1, n);
    }
    for _ in 0..4 {
        for (n, event) in std::mem::take(&mut net.events) {
            if let Some(other) = event.strip_prefix("keep ") {
                net.connect(n, other.parse().unwrap());
            }
        }
        net.advance(Span::secs(1));
    }
    for n in 1..=24 {
        let met = net.connected.iter().filter(|(left, right)| *left == n || *right == n).count();
        assert!(met >= 20, "node {n} is connected to only {met}");
    }
}

/// Reports a connection to one node, but not to the other one yet.
fn half_connect(net: &mut Net, n: u8, other: u8) {
    net.connected.insert((n.min(other), n.max(other)));
    net.input(n, Input::PeerUp { party: Party { node: id(other), addresses: vec![] } });
}

/// Lets a node send HELLO to all members again.
fn spread(net: &mut Net, n: u8) {
    net.advance(Span::secs(60));
    net.input(n, Input::Addresses(vec!["/ip4/1.2.3.4/tcp/7".to_owned()]));
}

#[test]
fn undiallable_member_learns_of_later_members() {
    let mut net = Net::domain(3);
    net.join(4, 1, Role::Node, Config::default());
    net.input(4, Input::Addresses(vec![]));
    net.connect(1, 4);
    net.join(5, 1, Role::Node, Config::default());
    net.connect(1, 5);
    assert!(!net.take_events(5).contains(&"keep 4".to_owned()));
    spread(&mut net, 1);
    assert!(net.take_events(4).contains(&"keep 5".to_owned()));
}

#[test]
fn members_are_named_again_after_lost_response() {
    let mut net = Net::domain(2);
    net.disconnect(1, 2);
    net.join(3, 1, Role::Node, Config::default());
    net.connect(1, 3);
    net.events.clear();
    net.cut.insert((1, 2));
    half_connect(&mut net, 1, 2);
    net.cut.clear();
    net.mute.insert((1, 2));
    half_connect(&mut net, 2, 1);
    net.mute.clear();
    assert_eq!(net.live(2), [1]);
    net.advance(Span::secs(60));
    assert_eq!(net.live(2), [1, 3]);
}

#[test]
fn pending_hello_does_not_suppress_member_names() {
    let mut net = Net::domain(3);
    net.disconnect(1, 2);
    net.advance(Span::secs(60));
    let now = net.now;
    let mut out = Vec::new();
    let manager = &mut net.nodes.get_mut(&1).unwrap().manager;
    manager.handle(now, Input::PeerUp { party: party(2) }, &mut out);
    manager.handle(now, Input::Addresses(addresses(7)), &mut out);
    let has_members: Vec<bool> = out
        .iter()
        .filter_map(|effect| match effect {
            Effect::SendRequest { to, request: Request::Hello(hello), .. } if to.node == id(2) => Some(hello),
            _ => None,
        })
        .map(|hello| !hello.known_members.is_empty())
        .collect();
    assert_eq!(has_members, [true, true]);
}

#[test]
fn moved_members_meet_through_third() {
    let mut net = Net::domain(3);
    for n in [2, 3] {
        net.restart(n);
        net.input(n, Input::Addresses(addresses_at(n, 9)));
    }
    net.connect(1, 2);
    net.kept.clear();
    net.connect(1, 3);
    let addresses_of_2 = [addresses_at(2, 9), addresses(2)].concat();
    assert!(net.kept.contains(&(3, Party { node: id(2), addresses: addresses_of_2 })), "{:?}", net.kept);
    let view = net.nodes[&3].manager.members().find(|view| view.node == id(2)).unwrap();
    assert_eq!(view.addresses, addresses(2), "a node's own report of its addresses counts");
}

#[test]
fn strangers_get_no_member_names() {
    let mut net = Net::domain(3);
    net.found(9, "beta", Config::default());
    for (n, expected) in [(9, false), (2, true)] {
        let hello = net.hello_of(n);
        let Response::Hello(answer) = net.send(n, 1, FederationRequest::Hello(Box::new(hello))) else {
            panic!("refused")
        };
        assert_eq!(answer.number.is_some(), expected, "{n}");
        assert!(expected || answer.known_members.is_empty());
    }
}

#[test]
fn named_members_need_valid_certificates() {
    let mut net = Net::domain(2);
    net.found(9, "beta", Config::default());
    net.events.clear();
    let foreign = (net.nodes[&9].manager.own_domain().credentials().unwrap().certificate, addresses(9));
    let mut stranger =
        net.nodes[&1].manager.own_domain().credentials().unwrap().certificate.claimed().cloned().unwrap();
    stranger.node = id(7);
    let forged = (rear_proto::Signed::new(stranger, &signer(2)), addresses(7));
    let own = (net.nodes[&1].manager.own_domain().credentials().unwrap().certificate, addresses(8));
    let known = (net.nodes[&2].manager.own_domain().credentials().unwrap().certificate, addresses(8));
    let members = [foreign, forged, own, known];
    let members = members.map(|(certificate, addresses)| KnownMember { certificate, addresses, name: None });
    let hello = Hello { known_members: members.to_vec(), ..net.hello_of(2) };
    net.send(2, 1, FederationRequest::Hello(Box::new(hello)));
    assert_eq!(net.live(1), [2]);
    let view = net.nodes[&1].manager.members().next().unwrap();
    assert_eq!(view.addresses, addresses(2), "a node's own report of its addresses counts");
    assert!(net.events.is_empty(), "{:?}", net.events);
}

#[test]
fn removed_members_are_neither_named_nor_accepted() {
    let mut net = Net::domain(4);
    let certificate = net.nodes[&3].manager.own_domain().credentials().unwrap().certificate;
    net.remove(1, 3).unwrap();
    net.advance(Span::secs(1));
    net.events.clear();
    let members = vec![KnownMember { certificate, addresses: addresses(3), name: None }];
    let hello = Hello { known_members: members, ..net.hello_of(2) };
    net.send(2, 1, FederationRequest::Hello(Box::new(hello)));
    assert_eq!((net.live(1), net.take_events(1)), (vec![2, 4], vec![]));
    net.join(5, 1, Role::Node, Config::default());
    net.connect(1, 5);
    assert_eq!(net.live(5), [1, 2, 4]);
}

#[test]
fn zero_durations_cause_no_busy_loop() {
    let none = Config {
        certificate_life: Span::ZERO,
        descriptor_life: Span::ZERO,
        hello_retry: Span::ZERO,
        spread_every: Span::ZERO,
        renew_retry: Span::ZERO,
        hello_deadline: Span::ZERO,
        rate_window: Span::ZERO,
        ..Config::default()
    };
    let mut net = net();
    net.found(1, "alpha", none.clone());
    net.advance(Span::millis(50));
    // This also holds when the issuer list has expired.
    net.found(2, "beta", Config { list_life: Span::secs(1), ..Config::default() });
    net.found(3, "gamma", none);
    net.cut.insert((1, 3));
    net.connect(1, 3);
    net.advance(Span::millis(50));
    net.advance(Span::secs(2));
    assert!(net.warning(2).unwrap().contains("issuer list"));
    net.input(2, Input::Addresses(addresses(2)));
}

#[test]
fn new_addresses_reach_disconnected_members() {
    let mut net = Net::domain(3);
    // Nobody can dial node 3, and node 2 comes back at another address.
    net.disconnect(2, 3);
    net.advance(Span::secs(60));
    net.kept.clear();
    net.input(2, Input::Addresses(addresses_at(2, 9)));
    let where_2_is = [addresses_at(2, 9), addresses(2)].concat();
    assert!(net.kept.contains(&(3, Party { node: id(2), addresses: where_2_is })), "{:?}", net.kept);
}

#[test]
fn duplicate_is_looked_for_at_both_addresses() {
    let mut net = Net::domain(3);
    net.disconnect(1, 2);
    // A copy of node 3 is connected only to node 2, and reports its own address.
    let copy = Hello { addresses: addresses_at(3, 9), ..net.hello_of(3) };
    net.send(3, 2, FederationRequest::Hello(Box::new(copy)));
    assert!(net.duplicate_checks.is_empty(), "{:?}", net.duplicate_checks);
    net.connect(1, 2);
    let seen_by = |n: u8, at| (n, Party { node: id(3), addresses: at });
    assert_eq!(net.duplicate_checks, [seen_by(2, addresses(3)), seen_by(1, addresses_at(3, 9))]);
}
