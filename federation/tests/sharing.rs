//! The partners of a domain, as its nodes share them.

use crate::common::*;
use federation::{Config, messages::FederationRequest};
use kernel::{Span, Time};
use proptest::prelude::*;
use rear_proto::{
    Code, Refusal, Response, Signable, Table,
    membership::{IssuerList, Role},
    message::{Partners, PoolReport},
    partner::{DomainNames, PartnerRecord, PartnerState},
    wire::codec,
};

/// Alpha with the supernodes 1 and 2 and the node 3, all connected; beta with the supernode 11.
fn alpha_and_beta() -> Net {
    let mut net = Net::two();
    net.join(2, 1, Role::Supernode, Config::default());
    net.join(3, 1, Role::Node, Config::default());
    for (a, b) in [(1, 2), (1, 3), (2, 3)] {
        net.connect(a, b);
    }
    net
}

fn record(net: &Net, of: u8, name: &str, state: PartnerState, decided: Time) -> PartnerRecord {
    let list = net.nodes[&of].manager.own_domain().credentials().unwrap().list;
    PartnerRecord { name: name.to_owned(), list, descriptor: None, state, decided: (decided, id(2)) }
}

fn send_partners(net: &mut Net, from: u8, to: u8, partners: Vec<PartnerRecord>) -> Response {
    net.send(from, to, FederationRequest::Partners(Box::new(recoded(&Partners { partners, report: None }))))
}

#[test]
fn all_nodes_of_a_domain_learn_of_its_partners() {
    let mut net = alpha_and_beta();
    net.join(4, 1, Role::Node, Config::default());
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    net.connect(1, 11);
    net.events.clear();
    net.partner_accept(11, &token, "alpha").unwrap();
    net.advance(Span::secs(1));
    for n in [1, 2, 3] {
        assert_eq!(net.nodes[&n].partners.len(), 1, "at {n}");
        assert_eq!(net.nodes[&n].partners[0].domain.key, key("beta"));
    }
    assert!(net.take_events(2).contains(&"keep 11".to_owned()), "supernodes connect to the partner's supernodes");
    assert!(
        !net.take_events(3).iter().any(|event| event.contains("11")),
        "plain nodes do not connect to the partner's supernodes"
    );
    net.connect(2, 11);
    assert!(net.take_events(2).contains(&"up 11 supernode of beta".to_owned()));
    assert!(net.take_events(11).contains(&"up 2 supernode of alpha".to_owned()));
    // Nodes that connect later receive the partners too, and keep them over a restart.
    net.connect(1, 4);
    assert_eq!(net.nodes[&4].partners.len(), 1);
    net.restart(3);
    assert_eq!(net.nodes[&3].partners.len(), 1);
    // The operator of any supernode decides for the whole domain.
    net.partner_switch(2, "beta", false).unwrap();
    net.advance(Span::secs(1));
    assert_eq!(net.views(1), ["beta Suspended theirs on: 11*"]);
    assert!(net.views(11)[0].starts_with("alpha On theirs off"));
    net.partner_remove(1, "beta").unwrap();
    net.advance(Span::secs(1));
    assert!(net.views(2).is_empty());
    assert!(net.nodes[&4].partners.is_empty());
    assert!(net.take_events(2).contains(&"gone 11".to_owned()));
}

#[test]
fn lost_partner_updates_are_repeated() {
    let mut net = alpha_and_beta();
    net.connect(1, 11);
    net.cut.extend([(1, 3), (1, 2)]);
    net.disconnect(2, 3);
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    net.partner_accept(11, &token, "alpha").unwrap();
    net.advance(Span::secs(20));
    assert_eq!(net.nodes[&3].partners.len(), 0);
    net.cut.clear();
    net.advance(Span::secs(40));
    assert_eq!((net.nodes[&3].partners.len(), net.nodes[&2].partners.len()), (1, 1));
    let earlier = net.requests.len();
    net.advance(DAY);
    assert!(net.requests[earlier..].iter().all(|(_, _, name)| *name != "PARTNERS"), "nothing is sent without news");
}

#[test]
fn partner_updates_are_repeated_without_reconnect() {
    let mut net = alpha_and_beta();
    net.disconnect(2, 3);
    net.lost = Some("PARTNERS");
    net.connect(1, 11);
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    net.partner_accept(11, &token, "alpha").unwrap();
    net.advance(Span::secs(20));
    assert_eq!(net.nodes[&3].partners.len(), 0);
    net.lost = None;
    net.advance(Span::secs(40));
    assert_eq!(net.nodes[&3].partners.len(), 1);
}

#[test]
fn partner_updates_are_accepted_only_from_own_supernodes() {
    let mut net = alpha_and_beta();
    net.join(4, 1, Role::Catalogue, Config::default());
    net.connect(1, 4);
    for from in [3, 4, 11, 99] {
        let records = vec![record(&net, 11, "beta", PartnerState::On, net.now)];
        assert_eq!(
            send_partners(&mut net, from, 1, records),
            Response::Refused(Refusal::from(Code::NotAMember)),
            "{from}"
        );
    }
    assert!(net.views(1).is_empty());
    let records = vec![record(&net, 11, "beta", PartnerState::On, net.now)];
    assert_eq!(send_partners(&mut net, 2, 1, records), Response::Noted);
    assert_eq!(net.views(1), ["beta On theirs ?: "]);
}

#[test]
fn a_member_ignores_a_report_that_was_overtaken() {
    let mut net = alpha_and_beta();
    for (number, name) in [(9, "later"), (8, "earlier")] {
        let names = DomainNames { own: vec![name.to_owned()], ..DomainNames::default() };
        let report = Some(PoolReport { number: (1, number), names });
        let message = Partners { partners: Vec::new(), report };
        assert_eq!(net.send(1, 3, FederationRequest::Partners(Box::new(message))), Response::Noted);
    }
    assert_eq!(net.nodes[&3].manager.domain_names(net.now).own, ["later"]);
}

#[test]
fn latest_decision_on_partner_wins() {
    let now = START + Span::secs(100);
    let at = |secs| START + Span::secs(secs);
    let later = (at(60), PartnerState::Suspended);
    for (what, decided, expected) in [
        ("an earlier decision", vec![later, (at(50), PartnerState::Removed)], "later"),
        ("the same decision again", vec![later, later], "later"),
        ("a later decision", vec![(at(50), PartnerState::Removed), later], "later"),
        ("a decision from the far future", vec![later, (at(2 * 86_400), PartnerState::Removed)], "later"),
        ("a removal that expired long ago", vec![(Time(0), PartnerState::Removed)], "none"),
    ] {
        let mut net = alpha_and_beta();
        net.now = now;
        for (decided, state) in decided {
            let name = if state == PartnerState::Suspended { "later" } else { "other" };
            let records = vec![record(&net, 11, name, state, decided)];
            assert_eq!(send_partners(&mut net, 2, 1, records), Response::Noted);
        }
        let names: Vec<String> = net.nodes[&1].manager.partners(net.now).map(|view| view.name).collect();
        assert_eq!(names.join(" "), if expected == "none" { "" } else { expected }, "{what}");
    }
}

#[test]
fn decision_with_slow_clock_still_wins() {
    let mut net = alpha_and_beta();
    let records = vec![record(&net, 11, "beta", PartnerState::On, net.now + Span::secs(600))];
    send_partners(&mut net, 2, 1, records);
    net.partner_switch(1, "beta", false).unwrap();
    net.advance(Span::secs(1));
    assert_eq!(net.views(2), ["beta Suspended theirs ?: "]);
}

#[test]
fn unverifiable_partner_records_are_skipped() {
    let mut net = alpha_and_beta();
    let good = record(&net, 11, "beta", PartnerState::On, net.now);
    let mut list = good.list.claimed().cloned().unwrap();
    list.domain.key = key("zeta");
    let forged = PartnerRecord { list: rear_proto::Signed::new(list, &signer(2)), ..good.clone() };
    let own = record(&net, 1, "self", PartnerState::On, net.now);
    assert_eq!(send_partners(&mut net, 2, 1, vec![forged, own, good]), Response::Noted);
    assert_eq!(net.views(1), ["beta On theirs ?: "]);
}

/// An issuer list with a field of a later version.
#[derive(serde::Serialize, serde::Deserialize)]
struct LaterList(IssuerList, Vec<u8>);

impl Signable for LaterList {
    const TAG: &'static str = IssuerList::TAG;
}

fn as_received(list: &rear_proto::Signed<LaterList>) -> rear_proto::Signed<IssuerList> {
    codec::decode(&codec::encode(list)).unwrap()
}

#[test]
fn partner_records_are_split_into_messages() {
    let mut net = alpha_and_beta();
    net.disconnect(1, 3);
    for chunk in 0..3u8 {
        let records: Vec<_> = (0..50u8)
            .map(|n| {
                let name = format!("d{chunk}-{n}");
                let domain = domain_signer(&name);
                let key = key(&name);
                let list = IssuerList {
                    domain: rear_proto::flavour::Domain { key, name: name.clone() },
                    number: 1,
                    issuers: vec![id(200)],
                    expires: START + DAY.times(99),
                };
                // Nearly the largest permitted issuer list.
                let list = as_received(&rear_proto::Signed::new(LaterList(list, vec![7; 40 << 10]), &domain));
                PartnerRecord { name, list, descriptor: None, state: PartnerState::On, decided: (net.now, id(2)) }
            })
            .collect();
        send_partners(&mut net, 2, 1, records);
    }
    net.advance(Span::secs(2));
    assert_eq!(net.nodes[&1].partners.len(), 150);
    net.requests.clear();
    net.connect(1, 3);
    let messages = net.requests.iter().filter(|(from, to, name)| (*from, *to, *name) == (1, 3, "PARTNERS")).count();
    assert_eq!(messages, 150 / 6 + 1, "six records of 41 KiB fit into 252 KiB, and the report follows them");
    assert_eq!(net.nodes[&3].partners.len(), 150);
}

#[test]
fn received_partners_are_limited() {
    let mut net = net();
    net.found_as(1, "alpha", Role::Supernode, Config { partners: 1, ..Config::default() });
    net.found_as(11, "beta", Role::Supernode, Config::default());
    net.found_as(21, "gamma", Role::Supernode, Config::default());
    net.join(2, 1, Role::Supernode, Config::default());
    net.connect(1, 2);
    let records =
        vec![record(&net, 11, "beta", PartnerState::On, net.now), record(&net, 21, "gamma", PartnerState::On, net.now)];
    assert_eq!(send_partners(&mut net, 2, 1, records), Response::Noted);
    assert_eq!(net.views(1), ["beta On theirs ?: "]);
    assert_eq!(net.nodes[&1].rows.keys().filter(|(table, _)| *table == Table::Partners).count(), 1);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// The operators of two supernodes make decisions while messages are lost and nodes restart. Once all nodes have
    /// exchanged messages again, they agree on the partners, also after a restart.
    #[test]
    fn supernodes_of_a_domain_converge(steps in prop::collection::vec((0..8u8, 0..3usize, 0..2u8), 1..30)) {
        let mut net = alpha_and_beta();
        net.found_as(21, "gamma", Role::Supernode, Config::default());
        let wires = [(1, 2), (1, 3), (2, 3), (1, 11), (2, 11), (1, 21), (2, 21)];
        for (a, b) in wires {
            net.connect(a, b);
        }
        for (what, which, who) in steps {
            let (domain, their) = if which % 2 == 0 { ("beta", 11) } else { ("gamma", 21) };
            let n = who + 1;
            match what {
                0 | 1 => {
                    if let Ok(token) = net.partner_invite(n, domain, DAY) {
                        let _ = net.partner_accept(their, &token, "alpha");
                    }
                }
                2 => { let _ = net.partner_switch(n, domain, which == 0); }
                3 => { let _ = net.partner_remove(n, domain); }
                4 => { net.cut.insert(wires[which]); }
                5 => net.restart([1, 2, 3][which]),
                6 => { for (a, b) in wires { net.connect(a, b); } }
                _ => net.cut.clear(),
            }
            net.advance(Span::millis(150));
        }
        net.cut.clear();
        for (a, b) in wires {
            net.disconnect(a, b);
            net.connect(a, b);
        }
        net.advance(Span::secs(60));
        let records = |net: &Net, n: u8| -> Vec<(Vec<u8>, Vec<u8>)> {
            net.nodes[&n].rows.iter()
                .filter(|((table, key), _)| *table == Table::Partners && key.starts_with(b"partner/"))
                .map(|((_, key), value)| (key.clone(), value.clone()))
                .collect()
        };
        for n in [2, 3] {
            prop_assert_eq!(records(&net, n), records(&net, 1), "at {}", n);
        }
        let partners = net.nodes[&1].partners.clone();
        prop_assert_eq!(&net.nodes[&2].partners, &partners);
        for n in 1..=3 {
            net.restart(n);
            prop_assert_eq!(net.nodes[&n].partners.len(), partners.len());
        }
    }
}
