//! Supernodes with outer addresses.

use crate::common::{ALPHA, BETA, Net, addresses, id, net};
use federation::Config;
use kernel::Span;
use rear_proto::membership::Role;

/// Another supernode of beta, and a plain node.
const OTHER: u8 = 13;
const MEMBER: u8 = 12;

fn outer(n: u8) -> Vec<String> {
    vec![format!("/dns/edge{n}.example/tcp/7401")]
}

/// Beta has two supernodes with outer addresses, and a plain node; alpha is its partner.
fn partners() -> Net {
    let mut net = net();
    let config = |n| Config { outer_addresses: outer(n), ..Config::default() };
    net.found_as(ALPHA, "alpha", Role::Supernode, Config::default());
    net.found_as(BETA, "beta", Role::Supernode, config(BETA));
    net.join(OTHER, BETA, Role::Supernode, config(OTHER));
    net.join(MEMBER, BETA, Role::Node, Config::default());
    let token = net.partner_invite(BETA, "alpha", Span::secs(60)).unwrap();
    assert_eq!(token.inviter.addresses, outer(BETA));
    for (a, b) in [(BETA, MEMBER), (OTHER, MEMBER), (BETA, OTHER), (ALPHA, BETA)] {
        net.connect(a, b);
    }
    net.partner_accept(ALPHA, &token, "beta").unwrap();
    net.advance(Span::secs(5));
    net.connect(ALPHA, OTHER);
    net.advance(Span::secs(5));
    net
}

#[test]
fn a_partner_learns_only_outer_addresses_also_after_restarts() {
    let mut net = partners();
    for restarted in [BETA, OTHER] {
        net.restart(restarted);
        net.advance(Span::secs(5));
        for (a, b) in [(BETA, MEMBER), (ALPHA, BETA), (ALPHA, OTHER), (BETA, OTHER)] {
            net.connect(a, b);
            net.advance(Span::secs(5));
        }
    }
    let alpha = &net.nodes[&ALPHA];
    let supernodes = alpha.manager.partners(net.now).next().unwrap().supernodes;
    assert_eq!(supernodes.len(), 2);
    for (party, _) in supernodes {
        assert_eq!(party.addresses, outer(net.number(party.node)));
    }
    let dialled = net.kept.iter().filter(|(by, _)| *by == ALPHA);
    assert!(dialled.flat_map(|(_, party)| &party.addresses).all(|address| address.starts_with("/dns/edge")));
    for inner in [BETA, OTHER].into_iter().flat_map(addresses) {
        assert!(
            alpha.rows.values().all(|row| row.windows(inner.len()).all(|part| part != inner.as_bytes())),
            "{inner}"
        );
    }
}

#[test]
fn members_keep_dialling_the_inner_addresses() {
    let net = partners();
    for supernode in [BETA, OTHER] {
        let (_, last) = net.kept.iter().rfind(|(by, party)| *by == MEMBER && party.node == id(supernode)).unwrap();
        assert!(addresses(supernode).iter().all(|inner| last.addresses.contains(inner)), "{last:?}");
    }
}

#[test]
fn a_supernode_tells_partners_no_more_outer_addresses_than_it_tells_issuers() {
    let mut net = net();
    let outer_addresses = (0..17).flat_map(outer).collect();
    net.found_as(BETA, "beta", Role::Supernode, Config { outer_addresses, ..Config::default() });
    assert_eq!(net.partner_invite(BETA, "alpha", Span::secs(60)).unwrap().inviter.addresses.len(), 16);
}
