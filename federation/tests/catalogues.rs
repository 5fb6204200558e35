//! Catalogues and their visitors, and the separate limits for kept connections.

use crate::common::*;
use federation::Config;
use kernel::Span;
use rear_proto::{
    Signed,
    local::Caller,
    membership::{Descriptor, Role},
    message::Hello,
};

/// Node 41 is a catalogue of kappa. The supernode 1 and the plain node 2 have it in their configuration.
fn catalogued() -> Net {
    let mut net = net();
    net.found_as(41, "kappa", Role::Catalogue, Config::default());
    let config = || Config { catalogues: vec![catalogue(41)], ..Config::default() };
    net.found_as(1, "alpha", Role::Supernode, config());
    net.join(2, 1, Role::Node, config());
    net
}

#[test]
fn supernode_uses_configured_catalogues() {
    let mut net = catalogued();
    assert!(net.take_events(1).contains(&"keep 41".to_owned()));
    assert!(!net.take_events(2).contains(&"keep 41".to_owned()), "plain nodes do not connect to the catalogue");
    net.events.clear();
    net.connect(1, 41);
    net.connect(2, 41);
    assert_eq!(net.take_events(1), ["up 41 catalogue somewhere"], "a catalogue must not tell visitors its address");
    assert!(net.take_events(2).is_empty());
    assert!(net.take_events(41).is_empty());
    assert!(is_visitor(&net, 1, 41));
    assert!(is_visitor(&net, 41, 1));
    assert!(is_visitor(&net, 41, 2));
    net.disconnect(1, 41);
    assert_eq!(net.take_events(1), ["down 41"]);
    assert!(!is_visitor(&net, 41, 1), "visitors are forgotten when they disconnect");
    // A catalogue that is not in the configuration is not used.
    net.found_as(42, "kappa2", Role::Catalogue, Config::default());
    net.connect(1, 42);
    assert!(net.take_events(1).is_empty());
    assert!(!is_visitor(&net, 1, 42));
    // Certificates expire and are renewed; both sides still know each other after that.
    net.connect(1, 41);
    net.events.clear();
    net.advance(DAY.times(100));
    assert!(is_visitor(&net, 1, 41));
    assert!(is_visitor(&net, 41, 1));
}

#[test]
fn configured_node_without_catalogue_role_is_ignored() {
    let mut net = net();
    net.found_as(41, "kappa", Role::Supernode, Config::default());
    net.found_as(1, "alpha", Role::Supernode, Config { catalogues: vec![catalogue(41)], ..Config::default() });
    net.events.clear();
    net.connect(1, 41);
    assert!(net.take_events(1).is_empty());
    assert!(!is_visitor(&net, 1, 41));
}

#[test]
fn own_catalogue_needs_no_configuration() {
    let mut net = net();
    net.found_as(1, "alpha", Role::Supernode, Config::default());
    net.join(2, 1, Role::Catalogue, Config::default());
    net.connect(1, 2);
    assert!(net.take_events(1).contains(&"up 2 catalogue".to_owned()));
    assert_eq!(caller(&net, 1, id(2)), Caller::Member(Role::Catalogue));
}

#[test]
fn visitors_need_valid_credentials_and_description() {
    let mut net = catalogued();
    net.found_as(51, "zeta", Role::Supernode, Config::default());
    net.join(52, 51, Role::Node, Config::default());
    net.connect(51, 52);
    net.advance(Span::secs(2));
    net.connect(41, 52);
    let good = full_hello(&mut net, 52);
    let signed = good.descriptor.clone().unwrap().claimed().cloned().unwrap();
    let expired = Descriptor { expires: net.now, ..signed.clone() };
    let revoked = Descriptor {
        revoked: vec![rear_proto::membership::Revocation { node: id(52), until: net.now + DAY }],
        sequence: signed.sequence + 1,
        ..signed.clone()
    };
    let foreign = net.descriptor_of(1);
    let by =
        |descriptor: Descriptor, n: u8| Hello { descriptor: Some(Signed::new(descriptor, &signer(n))), ..good.clone() };
    for (what, hello) in [
        ("no description", Hello { descriptor: None, ..good.clone() }),
        ("another domain's", Hello { descriptor: foreign, ..good.clone() }),
        ("an expired description", by(expired, 51)),
        ("a description that removes the node", by(revoked.clone(), 51)),
        ("a description that no issuer signed", by(signed.clone(), 52)),
        ("no credentials", Hello { credentials: None, ..good.clone() }),
        ("another's credentials", full_hello(&mut net, 51)),
    ] {
        send_hello(&mut net, 52, 41, &good);
        assert!(is_visitor(&net, 41, 52), "not a visitor before {what}");
        send_hello(&mut net, 52, 41, &hello);
        // A HELLO without credentials changes nothing.
        assert_eq!(is_visitor(&net, 41, 52), what == "no credentials", "{what}");
        net.advance(Span::secs(1));
    }
    // A newer description of the domain is valid, whichever visitor has sent it.
    net.connect(41, 51);
    send_hello(&mut net, 52, 41, &good);
    assert!(is_visitor(&net, 41, 52));
    let news = Hello { descriptor: Some(Signed::new(revoked, &signer(51))), ..net.hello_of(51) };
    send_hello(&mut net, 51, 41, &news);
    assert!(!is_visitor(&net, 41, 52));
    assert!(is_visitor(&net, 41, 51));
    send_hello(&mut net, 52, 41, &good);
    assert!(!is_visitor(&net, 41, 52), "an older description does not restore the visitor");
    // Visitors also expire with their domain's description.
    net.now = START + DAY.times(30);
    assert!(!is_visitor(&net, 41, 51));
}

#[test]
fn oldest_visitor_is_dropped_at_limit() {
    let mut net = net();
    net.found_as(41, "kappa", Role::Catalogue, Config { visitors: 2, ..Config::default() });
    for (n, domain) in [(51, "a"), (52, "b"), (53, "c")] {
        net.found_as(n, domain, Role::Supernode, Config::default());
        net.connect(41, n);
        net.advance(Span::secs(1));
    }
    assert_eq!([51, 52, 53].map(|n| is_visitor(&net, 41, n)), [false, true, true]);
    let hello = full_hello(&mut net, 51);
    send_hello(&mut net, 51, 41, &hello);
    assert_eq!([51, 52, 53].map(|n| is_visitor(&net, 41, n)), [true, false, true]);
    let hello = full_hello(&mut net, 52);
    send_hello(&mut net, 99, 41, &hello);
    assert_eq!(caller(&net, 41, id(99)), Caller::Stranger, "a node that is not connected is not a visitor");
}

#[test]
fn connection_groups_have_separate_limits() {
    let mut net = net();
    let config = || Config { keep_connected: 2, keep_abroad: 2, ..Config::default() };
    net.found_as(1, "alpha", Role::Supernode, config());
    for n in 2..=5 {
        net.join(n, 1, Role::Node, config());
    }
    for n in 6..=8 {
        net.join(n, 1, Role::Supernode, config());
    }
    for n in 2..=8 {
        net.connect(1, n);
    }
    for (n, domain) in [(11, "beta"), (21, "gamma"), (31, "delta")] {
        net.found_as(n, domain, Role::Supernode, Config::default());
        let token = net.partner_invite(1, domain, DAY).unwrap();
        net.connect(1, n);
        net.partner_accept(n, &token, "alpha").unwrap();
    }
    let kept_nodes = |events: Vec<String>| -> Vec<u8> {
        let mut kept_nodes: Vec<u8> =
            events.iter().filter_map(|event| event.strip_prefix("keep ")?.parse().ok()).collect();
        kept_nodes.sort_unstable();
        kept_nodes.dedup();
        kept_nodes
    };
    assert_eq!(kept_nodes(net.take_events(1)), [2, 3, 6, 7, 8, 11, 21]);
    net.restart(1);
    let again = kept_nodes(net.take_events(1));
    assert_eq!(again.iter().filter(|n| (6..=8).contains(*n)).count(), 3, "{again:?}");
    assert_eq!(again.iter().filter(|n| **n > 10).count(), 2, "{again:?}");
    assert_eq!(again.iter().filter(|n| **n < 6).count(), 2, "{again:?}");
    // A plain node stays connected to all supernodes of its domain.
    net.restart(5);
    let plain = kept_nodes(net.take_events(5));
    net.connect(1, 5);
    net.advance(Span::secs(2));
    let plain: std::collections::BTreeSet<u8> = plain.into_iter().chain(kept_nodes(net.take_events(5))).collect();
    assert!([1, 6, 7, 8].iter().all(|n| plain.contains(n)), "{plain:?}");
}
