//! Zones that are shared with a federation.

use crate::{
    common::{Net, id, key},
    federations::{at, domain, founded, partners, propose, row, statute, vote},
    relationships::{quota, share, zone, zone_id},
};
use federation::{Config, commands::OperatorCommand};
use kernel::{FederationId, Span};
use rear_proto::{
    governance::{Change, Policy},
    membership::Role,
    operator::Quota,
};

/// Creates a federation of alpha and beta, with which alpha shares a zone up to two cores. Gamma is alpha's partner, too.
fn shared() -> (Net, FederationId) {
    let mut net = row(3);
    partners(&mut net, 0, 2);
    let federation = founded(&mut net, 2, statute(Policy::Majority));
    net.done(at(0), zone(1));
    let limit = Some(quota(2, 0).limit);
    run(&mut net, at(0), OperatorCommand::ShareWithFederation { zone: zone_id(1), federation, limit });
    (net, federation)
}

fn run(net: &mut Net, node: u8, command: OperatorCommand) {
    net.done(node, command);
    net.advance(Span::secs(2));
}

/// Returns the quota with which a domain has registered alpha's zone.
fn granted(net: &Net, number: usize) -> Option<Quota> {
    net.relationship(at(number), "alpha").granted(&zone_id(1)).map(|grant| grant.quota.clone())
}

fn admit_gamma(net: &mut Net, federation: FederationId) {
    let admission = propose(net, 1, Some(federation), Change::AddMember { member: domain(2) });
    vote(net, 2, admission, true);
}

#[test]
fn members_have_the_zone_for_as_long_as_they_are_members() {
    let (mut net, federation) = shared();
    assert_eq!([granted(&net, 1), granted(&net, 2)], [Some(quota(2, 0)), None]);
    net.restart(at(0));
    net.connect(at(0), at(1));
    net.connect(at(0), at(2));
    admit_gamma(&mut net, federation);
    assert_eq!(granted(&net, 2), Some(quota(2, 0)));
    propose(&mut net, 1, Some(federation), Change::RemoveMember { member: key("beta"), at_once: false });
    assert_eq!([granted(&net, 1), granted(&net, 2)], [None, Some(quota(2, 0))]);
    assert_eq!(net.relationship(at(1), "alpha").offered().count(), 0);
    run(&mut net, at(0), OperatorCommand::UnshareFromFederation { zone: zone_id(1), federation });
    assert_eq!(granted(&net, 2), None);
    net.done(at(0), OperatorCommand::DeleteZone(zone_id(1)));
}

#[test]
fn share_with_a_partner_by_name_takes_precedence_and_stays() {
    let (mut net, federation) = shared();
    let unshare = || OperatorCommand::Unshare { zone: zone_id(1), partner: "beta".to_owned() };
    assert!(net.refused(at(0), unshare()).text().contains("--federation"));
    run(&mut net, at(0), share(1, "beta", Some(quota(5, 0))));
    assert_eq!(granted(&net, 1), Some(quota(5, 0)));
    run(&mut net, at(0), unshare());
    assert_eq!(granted(&net, 1), Some(quota(2, 0)));
    run(&mut net, at(0), share(1, "beta", Some(quota(5, 0))));
    run(&mut net, at(0), OperatorCommand::UnshareFromFederation { zone: zone_id(1), federation });
    assert_eq!(granted(&net, 1), Some(quota(5, 0)));
}

#[test]
fn zone_that_a_member_has_deregistered_stays_so() {
    let (mut net, federation) = shared();
    run(&mut net, at(1), OperatorCommand::DeregisterZone { zone: zone_id(1), partner: "alpha".to_owned() });
    let limit = Some(quota(3, 0).limit);
    run(&mut net, at(0), OperatorCommand::ShareWithFederation { zone: zone_id(1), federation, limit });
    assert_eq!(granted(&net, 1), None);
}

#[test]
fn shares_end_with_the_federation() {
    let (mut net, federation) = shared();
    let end = propose(&mut net, 0, Some(federation), Change::DissolveFederation);
    vote(&mut net, 1, end, true);
    assert_eq!(granted(&net, 1), None);
    assert_eq!(net.nodes[&at(0)].manager.zones().federations_with(&zone_id(1)).count(), 0);
    let again = OperatorCommand::ShareWithFederation { zone: zone_id(1), federation, limit: None };
    assert!(net.refused(at(0), again).text().contains("activated federation"));
}

#[test]
fn supernode_that_takes_over_continues_the_share() {
    let mut net = row(2);
    let federation = founded(&mut net, 2, statute(Policy::Majority));
    net.join(2, at(0), Role::Supernode, Config::default());
    net.connect(at(0), 2);
    net.advance(Span::secs(5));
    net.done(2, zone(1));
    run(&mut net, 2, OperatorCommand::ShareWithFederation { zone: zone_id(1), federation, limit: None });
    net.remove(at(0), 2).unwrap();
    run(&mut net, at(0), OperatorCommand::TakeOver(id(2)));
    assert_eq!(granted(&net, 1), Some(Quota::whole()));
}
