//! The domain's secret: created once, stored, and sent only to supernodes.

use crate::common::*;
use federation::Config;
use kernel::Span;
use rear_proto::membership::Role;

#[test]
fn domain_secret_reaches_only_supernodes() {
    let mut net = net();
    net.found_as(1, "alpha", Role::Node, Config::default());
    let bytes = secret("alpha").0;
    for (n, role) in [(2, Role::Node), (3, Role::Catalogue), (4, Role::Supernode)] {
        let token = net.invite(1, role, DAY).unwrap();
        let joined = net.try_join(n, 1, &token).unwrap();
        let encoded = rear_proto::wire::codec::encode(&joined);
        assert_eq!(encoded.windows(32).any(|window| window == bytes), role == Role::Supernode, "{}", role.name());
        assert!(
            !format!("{joined:?}").contains(&format!("{}, {}", bytes[0], bytes[1])),
            "the secret must not be printed"
        );
        let mut other = joined.clone();
        other.secret = Some(bytes);
        let rows = federation::genesis::joined(&token, id(n), &other, net.now).unwrap();
        net.add(n, rows, Config::default());
        assert_eq!(
            net.nodes[&n].rows.contains_key(&(rear_proto::Table::Membership, b"secret".to_vec())),
            role == Role::Supernode
        );
    }
    assert_eq!(net.nodes[&4].secret, Some(secret("alpha")));
    assert_eq!(
        [1, 2, 3].map(|n| net.nodes[&n].secret.clone()),
        [None, None, None],
        "other nodes must not get the secret"
    );
    net.restart(4);
    assert_eq!(net.nodes[&4].secret, Some(secret("alpha")), "the secret is known after a restart");
    assert!(!format!("{:?}", net.nodes[&4].manager).contains(&format!("{:?}", &bytes[..4]).replace(']', "")));
}

#[test]
fn supernode_gets_missing_secret_from_issuer() {
    let mut net = net();
    net.found_as(1, "alpha", Role::Node, Config::default());
    net.join(4, 1, Role::Supernode, Config::default());
    net.join(5, 1, Role::Node, Config::default());
    for n in [4, 5] {
        let rows = &mut net.nodes.get_mut(&n).unwrap().rows;
        rows.remove(&(rear_proto::Table::Membership, b"secret".to_vec()));
        net.nodes.get_mut(&n).unwrap().secret = None;
        net.restart(n);
        net.connect(1, n);
    }
    net.advance(Span::secs(1));
    assert_eq!(net.nodes[&4].secret, Some(secret("alpha")));
    assert_eq!(net.nodes[&5].secret, None);
    let earlier = net.requests.len();
    net.advance(DAY);
    assert!(net.requests[earlier..].iter().all(|(_, _, name)| *name != "JOIN"), "the node must not ask again");
    net.restart(4);
    assert_eq!(net.nodes[&4].secret, Some(secret("alpha")));
}

#[test]
fn a_domain_that_was_founded_without_a_secret_gets_one() {
    let mut net = net();
    net.found_as(1, "alpha", Role::Supernode, Config::default());
    let rows = &mut net.nodes.get_mut(&1).unwrap().rows;
    rows.remove(&(rear_proto::Table::Membership, b"secret".to_vec()));
    net.restart(1);
    let made = net.nodes[&1].secret.clone().unwrap();
    assert!(made != secret("alpha"));
    net.restart(1);
    assert_eq!(net.nodes[&1].secret, Some(made.clone()), "the secret must not change");
    net.join(2, 1, Role::Supernode, Config::default());
    assert_eq!(net.nodes[&2].secret, Some(made));
}
