//! Relationships at the domain's other supernodes, and at the one that replaces a removed supernode.

use crate::common::{ALPHA, BETA, DAY, Net, id, key, party};
use federation::{Config, commands::OperatorCommand, interconnect::PartnerContact};
use kernel::Span;
use manager_messages::LoanPhase;
use rear_proto::{
    Code,
    membership::Role,
    operator::{Nodes, Quota, Zone, ZoneId, ZoneInfo},
};

/// Another supernode of beta.
const OTHER: u8 = 13;

/// Alpha and beta as partners; beta has two connected supernodes.
fn two_supernodes() -> Net {
    let mut net = Net::partners();
    net.join(OTHER, BETA, Role::Supernode, Config::default());
    net.connect(BETA, OTHER);
    net.advance(Span::secs(5));
    net
}

fn zone_id(number: u8) -> ZoneId {
    format!("zone-{number:04}").parse().unwrap()
}

/// Creates a zone whose description has about as many bytes as allowed.
fn create_long_zone(net: &mut Net, number: u8) {
    let long = || Some("x".repeat(250));
    let info = ZoneInfo {
        id: zone_id(number),
        geo: None,
        city: long(),
        state: long(),
        locality: long(),
        country: None,
        nodes: 1,
    };
    net.done(BETA, OperatorCommand::CreateZone(Zone { info, nodes: Nodes::Listed([id(12)].into()) }));
}

fn share(net: &mut Net, number: u8, quota: Option<Quota>) {
    net.done(BETA, OperatorCommand::Share { zone: zone_id(number), partner: "alpha".to_owned(), quota });
}

#[test]
fn every_supernode_knows_who_borrows_a_machine() {
    let mut net = two_supernodes();
    let phases = |net: &mut Net| {
        net.advance(Span::secs(5));
        [BETA, OTHER].map(|node| net.nodes[&node].partners[0].loan)
    };
    create_long_zone(&mut net, 1);
    share(&mut net, 1, Some(Quota::whole()));
    assert_eq!(phases(&mut net), [None; 2], "an ordinary zone is no loan");

    let OperatorCommand::CreateZone(mut zone) = crate::relationships::zone(2) else { unreachable!() };
    (zone.info.id, zone.nodes) = (federation::loan_zone(&id(12)).parse().unwrap(), Nodes::Listed([id(12)].into()));
    let machine = zone.info.id.clone();
    let to = Some("alpha".to_owned());
    net.lend(
        BETA,
        OperatorCommand::Lend {
            zone,
            to: to.clone(),
            limit: Vec::new(),
            ttl: DAY,
            keeps_invitations: false,
            is_separate: false,
        },
    )
    .unwrap();
    assert_eq!(phases(&mut net), [Some(LoanPhase::Active); 2]);
    net.operate(BETA, OperatorCommand::EndLoan { zone: machine, to }).unwrap();
    assert_eq!(phases(&mut net), [Some(LoanPhase::Ended); 2]);
    net.restart(OTHER);
    assert_eq!(phases(&mut net), [Some(LoanPhase::Ended); 2]);
}

#[test]
fn planned_partner_without_address_must_be_planned_again() {
    let mut net = two_supernodes();
    let dial = PartnerContact { at: party(21), secret: [1; 16], message: String::new() };
    let plan = || OperatorCommand::Plan { name: "gamma".to_owned(), domain: key("gamma"), dial: dial.clone() };
    net.done(OTHER, plan());
    net.advance(Span::secs(5));
    net.remove(BETA, OTHER).unwrap();
    net.done(BETA, OperatorCommand::TakeOver(id(OTHER)));
    // The address stayed at the removed supernode, so a request would wait forever.
    let refusal = net.refused(BETA, OperatorCommand::Register("gamma".to_owned()));
    assert_eq!(refusal.code(), Code::Unavailable);
    assert!(refusal.text().contains("tombolo partner remove gamma"), "{refusal}");
    net.done(BETA, OperatorCommand::Delete("gamma".to_owned()));
    net.done(BETA, plan());
}

#[test]
fn written_name_of_a_partner_survives_a_takeover() {
    let mut net = two_supernodes();
    let dial = PartnerContact { at: party(21), secret: [1; 16], message: String::new() };
    net.done(OTHER, OperatorCommand::Plan { name: "Gamma_East".to_owned(), domain: key("gamma"), dial });
    net.advance(Span::secs(5));
    net.remove(BETA, OTHER).unwrap();
    net.done(BETA, OperatorCommand::TakeOver(id(OTHER)));
    let relationship = net.relationship(BETA, "gamma");
    assert_eq!((relationship.name(), relationship.written_name()), ("gamma-east", "Gamma_East"));
}

#[test]
fn operator_is_warned_of_relationship_too_large_to_replicate() {
    let mut net = two_supernodes();
    let replicated = |net: &Net| net.nodes[&OTHER].manager.kept_elsewhere().count();
    for number in 0..130 {
        create_long_zone(&mut net, number);
        share(&mut net, number, None);
    }
    net.advance(Span::secs(5));
    assert_eq!((net.warning(BETA), replicated(&net)), (None, 130));
    // These zones take the room that the relationship needs.
    for number in 130..200 {
        create_long_zone(&mut net, number);
    }
    share(&mut net, 0, Some(Quota::whole()));
    net.advance(Span::secs(5));
    let warning = net.warning(BETA).unwrap();
    assert!(warning.contains("partner alpha"), "{warning}");
    assert!(warning.contains("fewer zones"), "{warning}");
    assert_eq!(replicated(&net), 200, "the zones themselves are replicated");
    assert_eq!((net.warning(OTHER), net.warning(ALPHA)), (None, None));
    for number in 130..200 {
        net.done(BETA, OperatorCommand::DeleteZone(zone_id(number)));
    }
    net.advance(Span::secs(5));
    assert_eq!(net.warning(BETA), None, "the link fits again");
}

#[test]
fn warning_of_large_relationship_ends_with_the_last_other_supernode() {
    let mut net = two_supernodes();
    for number in 0..200 {
        create_long_zone(&mut net, number);
        share(&mut net, number, None);
    }
    net.advance(Span::secs(5));
    assert!(net.warning(BETA).is_some());
    net.remove(BETA, OTHER).unwrap();
    assert_eq!(net.warning(BETA), None, "no supernode is left that could replace this one");
}
