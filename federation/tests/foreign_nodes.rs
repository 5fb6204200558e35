//! HELLO between domains: which nodes of a partner a supernode admits, and how changes to a domain's supernodes spread.

use crate::common::*;
use federation::{Config, Input, messages::FederationRequest};
use kernel::{NodeId, Span};
use rear_proto::{
    Response, Signed,
    flavour::Party,
    membership::{Credentials, Descriptor, Role},
    message::Hello,
};

/// The supernodes 1 and 11 are partners; beta also has the supernode 12 and the plain node 13.
fn two_partner_supernodes() -> Net {
    let mut net = Net::partners();
    net.join(12, 11, Role::Supernode, Config::default());
    net.join(13, 11, Role::Node, Config::default());
    net.connect(11, 12);
    net.connect(11, 13);
    net.advance(Span::secs(3));
    net.events.clear();
    net
}

#[test]
fn new_partner_supernode_is_dialled_and_admitted() {
    let mut net = Net::partners();
    net.join(12, 11, Role::Supernode, Config::default());
    net.connect(11, 12);
    net.advance(Span::secs(3));
    assert!(net.take_events(1).contains(&"keep 12".to_owned()), "supernode 11 names the new supernode");
    assert_eq!(net.nodes[&1].partners[0].supernodes.len(), 2, "the other managers learn of it");
    assert!(!is_partner(&net, 1, 12), "a supernode without credentials is not a partner");
    net.connect(1, 12);
    assert_eq!(net.take_events(1), ["up 12 supernode of beta"]);
    assert!(is_partner(&net, 1, 12));
    assert_eq!(
        net.take_events(12).last().unwrap(),
        "up 1 supernode of alpha",
        "the new supernode knows the partner from supernode 11"
    );
    net.restart(1);
    assert!(is_partner(&net, 1, 12), "the supernode is known after a restart");
    assert!(net.take_events(1).contains(&"keep 12".to_owned()));
}

#[test]
fn new_addresses_of_a_supernode_reach_partners_and_plain_nodes() {
    let mut net = two_partner_supernodes();
    net.join(2, 1, Role::Node, Config::default());
    net.connect(1, 2);
    net.disconnect(1, 12);
    // Node 1 can learn this only from node 11.
    net.input(12, Input::Addresses(addresses_at(12, 9)));
    net.advance(Span::secs(3));
    let view = net.nodes[&1].manager.partners(net.now).next().unwrap();
    let twelve = view.supernodes.iter().find(|(party, _)| party.node == id(12)).unwrap();
    assert_eq!(twelve.0.addresses, addresses_at(12, 9));
    assert!(net.take_events(1).contains(&"keep 12".to_owned()));
    assert!(net.take_events(13).contains(&"keep 12".to_owned()), "plain nodes of its own domain are told too");
    // The partner hears directly from a supernode that has restarted on another port.
    net.input(11, Input::Addresses(addresses_at(11, 9)));
    net.advance(Span::secs(3));
    assert!(net.take_events(1).contains(&"up 11 supernode of beta somewhere".to_owned()));
}

#[test]
fn address_changes_are_limited_to_one_description_per_second() {
    let mut net = Net::two();
    net.advance(Span::secs(5));
    let sequence = |net: &Net| net.nodes[&11].manager.status(net.now).unwrap().sequence.unwrap();
    let before = sequence(&net);
    for port in 1..=50 {
        net.input(11, Input::Addresses(addresses_at(11, port)));
        net.advance(Span::millis(100));
    }
    net.advance(Span::secs(2));
    let described = sequence(&net) - before;
    assert!((2..=7).contains(&described), "{described}");
    let descriptor = net.descriptor_of(11).unwrap().claimed().cloned().unwrap();
    assert_eq!(
        descriptor.supernodes,
        [Party { node: id(11), addresses: addresses_at(11, 50) }],
        "the last address is published"
    );
    net.advance(DAY);
    assert_eq!(sequence(&net) - before, described, "no new description without a change");
    net.restart(11);
    net.advance(Span::secs(5));
    let after = sequence(&net);
    net.restart(11);
    net.advance(Span::secs(5));
    assert_eq!(sequence(&net), after, "no new description after a restart at the same address");
}

#[test]
fn descriptions_of_two_issuers_converge() {
    let mut net = net();
    net.found_as(1, "alpha", Role::Supernode, Config::default());
    for n in [2, 3] {
        net.join(n, 1, Role::Supernode, Config::default());
    }
    let mut list = net.nodes[&1].manager.own_domain().credentials().unwrap().list.claimed().cloned().unwrap();
    (list.number, list.issuers) = (2, vec![id(1), id(2)]);
    let list = Signed::new(list, &domain_signer("alpha"));
    let certificate = net.nodes[&1].manager.own_domain().credentials().unwrap().certificate;
    let hello = Hello { credentials: Some(Credentials { list, certificate }), ..net.hello_of(1) };
    send_hello(&mut net, 99, 1, &hello);
    // Node 3 moves while it is connected only to node 1; node 2 knows its old address.
    net.connect(1, 2);
    net.connect(2, 3);
    net.advance(Span::secs(5));
    net.disconnect(2, 3);
    net.connect(1, 3);
    net.input(3, Input::Addresses(addresses_at(3, 9)));
    net.advance(Span::secs(20));
    let sequence = |net: &Net, n: u8| net.nodes[&n].manager.status(net.now).unwrap().sequence;
    let settled = sequence(&net, 1);
    net.advance(DAY);
    assert_eq!((sequence(&net, 1), sequence(&net, 2)), (settled, settled), "the descriptions no longer change");
    for n in [1, 2] {
        let descriptor = net.descriptor_of(n).unwrap().claimed().cloned().unwrap();
        assert!(
            descriptor.supernodes.contains(&Party { node: id(3), addresses: addresses_at(3, 9) }),
            "{descriptor:?}"
        );
        assert_eq!(descriptor.supernodes.len(), 3);
    }
}

#[test]
fn supernode_removed_by_its_domain_loses_partner_access() {
    let mut net = two_partner_supernodes();
    net.connect(1, 12);
    assert!(is_partner(&net, 1, 12));
    let old = full_hello(&mut net, 12);
    net.events.clear();
    net.remove(11, 12).unwrap();
    net.advance(Span::secs(3));
    assert!(net.take_events(1).contains(&"gone 12".to_owned()));
    assert!(!is_partner(&net, 1, 12));
    assert_eq!(net.nodes[&1].partners[0].supernodes, [id(11)]);
    // Its old credentials and description no longer help.
    send_hello(&mut net, 12, 1, &old);
    assert!(!is_partner(&net, 1, 12));
    net.restart(1);
    send_hello(&mut net, 12, 1, &old);
    assert!(!is_partner(&net, 1, 12), "the removal is known after a restart");
    // Nor can it make its domain a partner again with an older description.
    net.connect(1, 11);
    net.partner_remove(1, "beta").unwrap();
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    let accept = rear_proto::message::Accept {
        secret: token.secret,
        credentials: old.credentials.clone().unwrap(),
        descriptor: old.descriptor.clone(),
        addresses: Vec::new(),
        message: String::new(),
        pool: None,
    };
    assert!(matches!(net.send(12, 1, FederationRequest::Accept(Box::new(accept))), Response::Refused(_)));
}

#[test]
fn only_certified_partner_supernodes_are_admitted() {
    let mut net = two_partner_supernodes();
    net.found_as(21, "gamma", Role::Supernode, Config::default());
    let twelve = full_hello(&mut net, 12);
    let thirteen = full_hello(&mut net, 13);
    let stranger = full_hello(&mut net, 21);
    let certificate = twelve.credentials.clone().unwrap().certificate;
    let mut promoted = thirteen.credentials.clone().unwrap().certificate.claimed().cloned().unwrap();
    promoted.role = Role::Supernode;
    let self_made = Signed::new(promoted.clone(), &signer(13));
    let in_its_name = Signed::new(
        {
            promoted.issuer = id(11);
            promoted
        },
        &signer(13),
    );
    let with = |certificate: Signed<_>, hello: &Hello| {
        let list = hello.credentials.clone().unwrap().list;
        Hello { credentials: Some(Credentials { list, certificate }), ..hello.clone() }
    };
    let mixed = Hello {
        credentials: Some(Credentials {
            list: stranger.credentials.clone().unwrap().list,
            certificate: certificate.clone(),
        }),
        ..twelve.clone()
    };
    for (what, from, hello) in [
        ("a plain node", 13, thirteen.clone()),
        ("a node with a self-signed supernode certificate", 13, with(self_made, &thirteen)),
        ("a node with a forged supernode certificate", 13, with(in_its_name, &thirteen)),
        ("another node with its credentials", 14, twelve.clone()),
        ("a supernode of a domain that is not a partner", 21, stranger),
        ("its certificate with another domain's issuer list", 12, mixed),
        ("no credentials", 12, Hello { credentials: None, ..twelve.clone() }),
    ] {
        let answer = send_hello(&mut net, from, 1, &hello);
        assert!(!is_partner(&net, 1, from), "{what}");
        // Node 12 is in the partner's description. The others learn no more than any stranger.
        if from != 12 {
            assert!(answer.addresses.is_empty(), "{what}");
            assert_eq!((answer.number, answer.access, answer.received), (None, None, None), "{what}");
        }
    }
    assert!(net.events.iter().all(|(n, event)| *n != 1 || !event.starts_with("up")), "{:?}", net.events);
    assert_eq!(net.views(1), ["beta On theirs on: 11* 12"]);
    let answer = send_hello(&mut net, 12, 1, &twelve);
    assert!(is_partner(&net, 1, 12));
    assert_eq!((answer.addresses, answer.access), (addresses(1), Some(rear_proto::message::Access::Granted)));
    assert!(answer.number.is_some());
    assert!(answer.known_members.is_empty(), "the response names no plain nodes");
}

#[test]
fn partner_supernode_returns_with_new_certificate() {
    let mut net = Net::partners();
    net.disconnect(1, 11);
    net.now = START + DAY.times(30);
    assert!(!is_partner(&net, 1, 11), "the certificate ends exactly at its expiry");
    net.advance(Span::secs(1));
    assert!(net.take_events(1).contains(&"gone 11".to_owned()));
    net.connect(1, 11);
    assert!(is_partner(&net, 1, 11), "the partner has a renewed certificate");
    // While they are connected, each receives the other's renewed certificates.
    net.events.clear();
    net.advance(DAY.times(365));
    assert!(is_partner(&net, 1, 11));
    assert!(is_partner(&net, 11, 1));
    assert!(!net.events.iter().any(|(_, event)| event.starts_with("gone")), "{:?}", net.events);
}

#[test]
fn demoted_partner_supernode_loses_access() {
    let mut net = two_partner_supernodes();
    net.connect(1, 12);
    let mut hello = full_hello(&mut net, 12);
    let mut certificate = hello.credentials.clone().unwrap().certificate.claimed().cloned().unwrap();
    certificate.role = Role::Node;
    certificate.expires = certificate.expires + DAY;
    let list = hello.credentials.clone().unwrap().list;
    hello.credentials = Some(Credentials { list, certificate: Signed::new(certificate, &signer(11)) });
    send_hello(&mut net, 12, 1, &hello);
    assert!(!is_partner(&net, 1, 12));
    assert!(net.take_events(1).contains(&"gone 12".to_owned()));
}

#[test]
fn restarted_partner_is_announced_again() {
    let mut net = Net::partners();
    let mut say_instance = |instance: u32| {
        let mut hello = net.hello_of(11);
        hello.number = Some(rear_proto::Epoch { starts: instance, changes: 0 });
        net.events.clear();
        send_hello(&mut net, 11, 1, &hello);
        net.take_events(1)
    };
    say_instance(7);
    assert_eq!(say_instance(7), [""; 0]);
    assert_eq!(say_instance(8), ["up 11 supernode of beta"]);
}

#[test]
fn invalid_partner_messages_are_ignored() {
    let mut net = two_partner_supernodes();
    let good = full_hello(&mut net, 11);
    let rows = net.nodes[&1].rows.clone();
    let mut forged = good.descriptor.clone().unwrap().claimed().cloned().unwrap();
    forged.sequence += 100;
    forged.supernodes.clear();
    let by_another = Signed::new(forged.clone(), &signer(12));
    forged.issuer = id(12);
    let by_no_issuer = Signed::new(forged, &signer(12));
    for descriptor in [by_another, by_no_issuer] {
        let hello = Hello { descriptor: Some(descriptor), ..good.clone() };
        send_hello(&mut net, 11, 1, &hello);
    }
    assert_eq!(net.views(1), ["beta On theirs on: 11* 12"]);
    assert_eq!(net.nodes[&1].rows, rows);
}

#[test]
fn oversized_partner_description_is_refused() {
    let mut net = Net::partners();
    let good = full_hello(&mut net, 11);
    let mut long: Descriptor = good.descriptor.clone().unwrap().claimed().cloned().unwrap();
    long.sequence += 100;
    long.supernodes = (0..64).map(|n| Party { node: NodeId([n; 32]), addresses: vec!["/".repeat(250); 16] }).collect();
    let hello = Hello { descriptor: Some(Signed::new(long, &signer(11))), ..good };
    send_hello(&mut net, 11, 1, &hello);
    assert_eq!(net.views(1), ["beta On theirs on: 11*"]);
}

#[test]
fn supernodes_of_one_partner_are_limited() {
    let mut net = Net::partners();
    for n in 100..=180 {
        let token = net.invite(11, Role::Supernode, DAY).unwrap();
        let joined = net.try_join(n, 11, &token).unwrap();
        let hello = Hello { credentials: Some(joined.credentials), ..net.hello_of(11) };
        send_hello(&mut net, n, 1, &hello);
    }
    let stored = net.nodes[&1].rows.keys().filter(|(_, key)| key.starts_with(b"node/")).count();
    assert_eq!(stored, 64);
    assert!(is_partner(&net, 1, 11), "connected supernodes are kept");
}

#[test]
fn partner_news_is_rate_limited() {
    let mut net = Net::partners();
    net.join(2, 1, Role::Node, Config::default());
    net.connect(1, 2);
    net.advance(Span::secs(20));
    let hello = full_hello(&mut net, 11);
    let honest = hello.descriptor.clone().unwrap().claimed().cloned().unwrap();
    let news = |n: u64| {
        let port = 5000 + n as u16;
        let supernodes = vec![Party { node: id(11), addresses: addresses_at(11, port) }];
        let descriptor = Descriptor { sequence: honest.sequence + n, supernodes, ..honest.clone() };
        Hello { descriptor: Some(Signed::new(descriptor, &signer(11))), ..hello.clone() }
    };
    let last_heard = |net: &Net, n: u64| {
        let view = net.nodes[&1].manager.partners(net.now).next().unwrap();
        let all: Vec<String> = view.supernodes.iter().flat_map(|(party, _)| party.addresses.clone()).collect();
        all.contains(&addresses_at(11, 5000 + n as u16)[0])
    };
    for n in 1..=50 {
        send_hello(&mut net, 11, 1, &news(n));
    }
    assert!(last_heard(&net, 20), "news above the rate limit is ignored");
    assert!(!last_heard(&net, 50), "news above the rate limit is ignored");
    assert!(is_partner(&net, 1, 11), "the sender remains a partner");
    net.hellos = 0;
    net.advance(Span::secs(11));
    assert!(net.hellos > 0, "the node requests the ignored news later");
    send_hello(&mut net, 11, 1, &news(51));
    assert!(last_heard(&net, 51), "later news is accepted");
}

#[test]
fn partner_can_not_change_addresses_of_others() {
    let mut net = Net::partners();
    net.join(2, 1, Role::Supernode, Config::default());
    net.connect(1, 2);
    net.found_as(21, "gamma", Role::Supernode, Config::default());
    let token = net.partner_invite(1, "gamma", DAY).unwrap();
    net.connect(1, 21);
    net.partner_accept(21, &token, "alpha").unwrap();
    net.advance(Span::secs(20));
    net.events.clear();
    let hello = full_hello(&mut net, 11);
    let honest = hello.descriptor.clone().unwrap().claimed().cloned().unwrap();
    let mut claimed: Vec<u8> = vec![2, 21, 1, 14];
    claimed.sort_by_key(|n| id(*n));
    let supernodes = claimed.iter().map(|n| Party { node: id(*n), addresses: addresses_at(*n, 666) }).collect();
    let descriptor = Descriptor { sequence: honest.sequence + 1, supernodes, ..honest };
    let descriptor = Some(Signed::new(descriptor, &signer(11)));
    send_hello(&mut net, 11, 1, &Hello { descriptor, ..hello });
    net.advance(Span::secs(3));
    let stored: Vec<String> = net.take_events(1).into_iter().filter(|event| event.starts_with("keep")).collect();
    assert_eq!(stored, ["keep 14"], "a domain can name its own supernodes");
    for (n, known) in [(2, true), (21, true), (14, false), (77, false)] {
        assert_eq!(net.nodes[&1].manager.knows(net.now, &id(n)), known, "{n}");
    }
}
