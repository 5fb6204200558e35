//! Tests of the order in which candidates are tried.

use super::*;
use manager_messages::{PeerOutcome, ToRear};

fn ranked(n: &Node, candidates: Vec<Candidate>) -> Vec<u8> {
    let ranked = n.manager.rank(&"cpu>=1, memory>=1Gi".parse().unwrap(), candidates);
    ranked.iter().map(|ranked| ranked.candidate.flavour.provider.node.0[0]).collect()
}

#[track_caller]
fn first(n: &Node, candidates: Vec<Candidate>, number: u8) {
    assert_eq!(ranked(n, candidates)[0], number);
}

fn with(number: u8, change: impl FnOnce(&mut Flavour)) -> Candidate {
    let mut candidate = candidate(number);
    change(&mut candidate.flavour);
    candidate
}

#[test]
fn fit_price_latency_and_rating_all_count() {
    let mut n = Node::new(Config::default());
    for number in [2, 3] {
        let other = 5 - number;
        first(&n, vec![with(other, |flavour| flavour.policies.partitionable = None), candidate(number)], number);
        first(
            &n,
            vec![with(number, |flavour| flavour.price.amount = "0.4".parse().unwrap()), candidate(other)],
            number,
        );
        // The same amount of money per day instead of per hour.
        first(
            &n,
            vec![with(number, |flavour| flavour.price.period = rear_proto::price::Period::Day), candidate(other)],
            number,
        );
        first(&n, vec![with(number, |flavour| flavour.properties.latency_ms = Some(1)), candidate(other)], number);
    }
    n.handle(Input::Manager(ToRear::PeerObserved { peer: node(3), outcome: PeerOutcome::Failed }));
    first(&n, vec![candidate(2), candidate(3)], 2);
    for _ in 0..9 {
        n.handle(Input::Manager(ToRear::PeerObserved { peer: node(3), outcome: PeerOutcome::Kept }));
    }
    first(&n, vec![candidate(2), candidate(3)], 3);
    n.handle(Input::RoundTrip { peer: node(2), span: Span::millis(1) });
    n.handle(Input::RoundTrip { peer: node(3), span: Span::secs(2) });
    first(&n, vec![candidate(2), candidate(3)], 2);
}

#[test]
fn ranking_does_not_depend_on_input_order() {
    let n = Node::new(Config::default());
    let all: Vec<_> = (2..9).map(candidate).collect();
    let forwards = ranked(&n, all.clone());
    assert_eq!(forwards, ranked(&n, all.into_iter().rev().collect()));
    assert_eq!(forwards.len(), 7);
}

#[test]
fn equal_candidates_are_ordered_differently_by_each_node() {
    let ranks = |me: u8| {
        let manager = Manager::new(Config::default(), node(me), DomainKey([3; 32]));
        let ranked = manager.rank(&"cpu>=1".parse().unwrap(), (2..9).map(candidate).collect());
        ranked[0].candidate.flavour.owner
    };
    let firsts: std::collections::BTreeSet<_> = (100..120).map(ranks).collect();
    assert!(firsts.len() > 3, "{firsts:?}");
}

#[test]
fn paths_to_the_same_capacity_are_ranked_together() {
    let n = Node::new(Config::default());
    let origin = FlavourId([42; 16]);
    let path = |number, amount: &str| {
        with(number, |flavour| (flavour.origin, flavour.price.amount) = (origin, amount.parse().unwrap()))
    };
    let middle = with(4, |flavour| flavour.price.amount = "0.41".parse().unwrap());
    assert_eq!(ranked(&n, vec![path(2, "0.42"), middle.clone(), path(3, "0.4"), path(5, "0.44")]), [3, 2, 5, 4]);
    // With different origins, each is ranked on its own.
    let alone = |number, amount: &str| with(number, |flavour| flavour.price.amount = amount.parse().unwrap());
    assert_eq!(ranked(&n, vec![alone(2, "0.42"), middle, alone(3, "0.4"), alone(5, "0.44")]), [3, 4, 2, 5]);
}

#[test]
fn cheap_decoy_does_not_lift_an_expensive_offer() {
    let n = Node::new(Config::default());
    let origin = FlavourId([42; 16]);
    let path = |number, amount: &str| {
        with(number, |flavour| (flavour.origin, flavour.price.amount) = (origin, amount.parse().unwrap()))
    };
    let honest = with(4, |flavour| flavour.price.amount = "0.5".parse().unwrap());
    assert_eq!(ranked(&n, vec![path(2, "0.8"), path(5, "0.81"), honest, path(3, "0.1")]), [3, 4, 2, 5]);
}

#[test]
fn own_capacity_shown_by_others_is_no_candidate() {
    let n = Node::offering();
    let own = n.manager.flavours().next().unwrap().origin;
    assert!(ranked(&n, vec![with(2, |flavour| flavour.origin = own)]).is_empty());
    assert!(ranked(&n, vec![with(2, |flavour| flavour.owner = ME)]).is_empty());
    assert!(ranked(&n, vec![with(2, |flavour| flavour.provider.node = ME)]).is_empty());
}

#[test]
fn domain_filter_accepts_name_and_key() {
    let n = Node::new(Config::default());
    let beta = DomainKey([8; 32]);
    let all = || {
        let beta = rear_proto::flavour::Domain { key: beta, name: "beta".to_owned() };
        vec![candidate(2), with(3, |flavour| flavour.domain = beta)]
    };
    let wanted = |filter: &str| {
        let ranked = n.manager.rank(&format!("cpu>=1, {filter}").parse().unwrap(), all());
        ranked.iter().map(|ranked| ranked.candidate.flavour.provider.node.0[0]).collect::<Vec<_>>()
    };
    for name in ["beta".to_owned(), "Beta".to_owned(), beta.to_string()] {
        assert_eq!(wanted(&format!("domain in ({name}, gamma)")), [3], "{name}");
        assert_eq!(wanted(&format!("domain not in ({name})")), [2], "{name}");
    }
    assert!(wanted("domain in (gamma)").is_empty());
}

#[test]
fn candidates_without_a_match_are_left_out() {
    let n = Node::new(Config::default());
    let full = with(2, |flavour| flavour.available = Resources::default());
    assert!(ranked(&n, vec![full]).is_empty());
}

#[test]
fn reasons_are_readable() {
    let n = Node::new(Config::default());
    let ranked = n.manager.rank(&"cpu>=250m, memory>=512Mi".parse().unwrap(), vec![candidate(2)]);
    assert_eq!(ranked[0].why.to_string(), "waste 0.25, price 1.00, latency 0.50, doubt 0.50");
}

#[test]
fn the_provider_that_has_the_files_wins_unless_it_is_clearly_worse() {
    let n = Node::new(Config::default());
    let winner = |near: Candidate| {
        let id = near.flavour.id;
        let mut ranked =
            n.manager.rank(&"cpu>=1, memory>=1Gi".parse().unwrap(), vec![candidate(2), candidate(3), near]);
        crate::rank::prefer(&mut ranked, |offer| (offer.id == id).then_some(0));
        ranked[0].candidate.flavour.id == id
    };
    assert!((4..9).all(|number| winner(candidate(number))));
    assert!(winner(with(4, |flavour| flavour.properties.latency_ms = Some(80))));
    assert!(!winner(with(4, |flavour| flavour.price.amount.0 += flavour.price.amount.0 / 100)));
    assert!(!winner(with(4, |flavour| flavour.policies.partitionable = None)));
}
