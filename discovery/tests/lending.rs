//! Tests of offers that have guests, or are closed to them.

use discovery::{Config, Effect, Input};
use kernel::{Manager as _, Quantity, RequestId, Resources, Span, Time};
use manager_messages::{OfferQuery, OpenZone, ToDiscovery, ToRear, ZoneTerms};
use rear_proto::{
    Flavour, Request, Response, Trace,
    lending::{Closed, LendingTerms, NoticeCause},
    membership::Role,
    operator::Nodes,
};

use crate::{
    digests::{settle, world},
    net::{three::*, *},
};

fn cores(number: u64) -> Resources {
    Resources { cpu: Quantity::units(number), ..Resources::default() }
}

fn with_guests(held: u64, youngest: u64) -> LendingTerms {
    LendingTerms {
        notice: Some(Span::secs(120)),
        preemptible: cores(held),
        youngest: Some(Time(youngest)),
        ..LendingTerms::default()
    }
}

fn closed() -> LendingTerms {
    let mut terms = with_guests(2, 1);
    terms.lendable = Some(Resources::default());
    terms.closed = Some(Closed::new(NoticeCause::Hours, Some(Time(7))));
    terms
}

fn lend(net: &mut Net, node: usize, id: u16, free: u64, terms: LendingTerms) {
    let mut flavour = offer(&net.nodes[node], id, free, 1);
    flavour.lending = terms;
    net.own(node, flavour);
    settle(net);
}

/// Searches as REAR does.
fn search(net: &mut Net, node: usize, text: &str, k: usize, standby: bool) -> Vec<Flavour> {
    let request = RequestId(1);
    let selector = text.parse().unwrap();
    let discover = ToDiscovery::Discover {
        request,
        selector,
        ceiling: None,
        k,
        exclude: Vec::new(),
        with_data: None,
        standby,
        trace: Trace::None,
    };
    net.handle(node, Input::Manager(discover));
    let find =
        ToDiscovery::Find { request, pick: OfferQuery::Standby(text.parse().unwrap()), k, max_age: Span::secs(1) };
    let mut out = Vec::new();
    net.nodes[node].manager.handle(net.now, Input::Manager(find), &mut out);
    let Some(Effect::Rear(ToRear::Found { candidates, .. })) = out.pop() else { panic!("expected offers") };
    candidates.into_iter().map(|candidate| candidate.flavour).collect()
}

fn numbers(flavours: &[Flavour]) -> Vec<u8> {
    flavours.iter().map(|flavour| flavour.origin.0[1]).collect()
}

fn member_of_alpha(net: &mut Net) -> usize {
    let member = net.node(domain(1), Role::Node, Config::default());
    net.connect(member, SC);
    member
}

#[test]
fn full_offer_is_found_through_two_supernodes_if_its_guests_hold_enough() {
    let mut net = world();
    let member = member_of_alpha(&mut net);
    lend(&mut net, P, 1, 1, with_guests(3, 5));
    assert_eq!(search(&mut net, member, "cpu>=4", 4, false), []);
    assert_eq!(search(&mut net, member, "cpu>=5", 4, true), []);
    let found = search(&mut net, member, "cpu>=4", 4, true).remove(0);
    assert_eq!(found.available.cpu, Quantity::units(1));
    assert_eq!(found.without_guests().available.cpu, Quantity::units(4));
    assert_eq!(found.lending.youngest, None);
}

#[test]
fn closed_offer_is_empty_for_partners_but_free_for_owners() {
    let mut net = world();
    lend(&mut net, P, 1, 6, closed());
    assert_eq!(search(&mut net, SC, "cpu>=1", 4, false), []);
    let found = search(&mut net, SC, "cpu>=1", 4, true).remove(0);
    assert!(found.without_guests().available.is_zero());
    assert_eq!(found.lending.closed, closed().closed);
    assert_eq!(search(&mut net, SP, "cpu>=1", 4, true)[0].available.cpu, Quantity::units(6));
}

#[test]
fn full_offer_does_not_end_the_search_for_a_free_one() {
    let mut net = world();
    let member = member_of_alpha(&mut net);
    lend(&mut net, SC, 1, 0, with_guests(8, 1));
    lend(&mut net, SG, 2, 4, LendingTerms::default());
    assert_eq!(numbers(&search(&mut net, member, "cpu>=1", 1, true)), [2]);
    assert_eq!(numbers(&search(&mut net, member, "cpu>=1", 2, true)), [2, 1]);
}

#[test]
fn own_machines_with_the_youngest_guests_come_first_and_closed_ones_last() {
    let mut net = world();
    lend(&mut net, SG, 1, 6, closed());
    lend(&mut net, SG, 2, 0, with_guests(8, 9));
    lend(&mut net, P, 3, 0, with_guests(8, 1));
    lend(&mut net, P, 4, 0, with_guests(8, 2));
    assert_eq!(numbers(&search(&mut net, SP, "cpu>=1", 8, true)), [4, 3, 2, 1]);
}

#[test]
fn partner_sees_full_offers_only_within_its_quota_and_not_beside_guarantees() {
    let shown = |left: Option<u64>, guaranteed: u64| {
        let mut net = world_with(Config::default());
        let terms =
            |left, guaranteed| ZoneTerms { supernode: None, left: cores(left), guaranteed_left: cores(guaranteed) };
        let alpha = left.map(|left| (domain(1), terms(left, 0)));
        let viewers = alpha.into_iter().chain([(domain(3), terms(8, guaranteed))]).collect();
        let zone = OpenZone {
            id: "laboratory".parse().unwrap(),
            nodes: Nodes::Listed([net.nodes[P].id].into()),
            viewers,
            is_guarded: guaranteed > 0,
        };
        net.handle(SP, Input::Manager(ToDiscovery::Zones([zone].into())));
        lend(&mut net, P, 1, 1, with_guests(7, 1));
        let mut query = list(1, "cpu>=3", 4);
        query.with_busy = true;
        let Response::Flavours(answer) = net.send_request(SC, SP, Request::List(query)) else { panic!("refused") };
        answer.flavours.first().map(|flavour| flavour.without_guests().available)
    };
    assert_eq!(shown(Some(3), 0), Some(cores(3)));
    assert_eq!(shown(Some(2), 0), None);
    assert_eq!(shown(None, 0), None);
    assert_eq!(shown(Some(3), 1), None);
}
