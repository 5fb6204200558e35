//! Tests of responses to LIST_FLAVOURS.

use crate::common::*;
use discovery::{Config, Effect, Input};
use kernel::{FlavourId, Span};
use manager_messages::ToDiscovery;
use rear_proto::{Response, flavour::Stub, local::Caller, message::List};

fn stocked() -> World {
    let mut world = world();
    world.own(offer(1, 1, 4, 8));
    world.own(offer(1, 2, 2, 2));
    world.own(offer(1, 3, 8, 4));
    world
}

#[test]
fn own_offers_that_match_are_listed_cheapest_first() {
    for (text, limit, expected) in [
        ("cpu>=1", 9, "list [2 3 1]"),
        ("cpu>=3", 9, "list [3 1]"),
        ("cpu>=3", 1, "list [3] partial"),
        ("cpu>=9", 9, "list []"),
        ("cpu>=2, price<=1EUR/h", 9, "list [2 3]"),
        ("arch=arm64", 9, "list []"),
        // The provider ignores the latency filter: only the sender can measure it.
        ("cpu>=3, latency<=5", 9, "list [3 1]"),
    ] {
        let effects = stocked().list_from_member(2, list(1, text, limit));
        assert_eq!(words(&effects), ["8", "9", expected], "{text}, {limit}");
    }
}

#[test]
fn empty_selector_lists_offers_without_free_capacity() {
    let mut world = stocked();
    world.own(at_epoch(offer(1, 3, 0, 4), 2));
    assert_eq!(words(&world.list_from_member(2, list(1, "", 9))), ["8", "9", "list [2 3 1]"]);
    assert_eq!(words(&world.list_from_member(2, list(2, "cpu>=100m", 9))), ["8", "9", "list [2 1]"]);
}

#[test]
fn candidates_are_not_listed_by_plain_nodes() {
    let mut world = stocked();
    world.up(2);
    world.receive_offers(2, vec![offer(2, 9, 8, 0)]);
    assert_eq!(world.find("cpu>=1", 9), [9]);
    assert_eq!(words(&world.list_from_member(3, list(1, "cpu>=1", 9))), ["8", "9", "list [2 3 1]"]);
}

#[test]
fn excluded_and_withdrawn_offers_are_not_listed() {
    let mut world = stocked();
    world.handle(Input::Manager(ToDiscovery::OwnGone(FlavourId([3; 16]))));
    let mut question = list(1, "cpu>=1", 9);
    question.exclude = vec![FlavourId([2; 16])];
    assert_eq!(words(&world.list_from_member(2, question)), ["8", "9", "list [1]"]);
}

#[test]
fn older_epoch_of_own_offer_is_ignored() {
    let mut world = world();
    world.own(at_epoch(offer(1, 1, 2, 8), 5));
    world.own(at_epoch(offer(1, 1, 8, 8), 4));
    assert_eq!(words(&world.list_from_member(2, list(1, "cpu>=3", 9))), ["8", "9", "list []"]);
}

#[test]
fn repeated_query_gets_the_same_response_until_its_deadline() {
    let mut world = stocked();
    let first = words(&world.list_from_member(2, list(1, "cpu>=3", 9)));
    world.own(offer(1, 4, 8, 1));
    assert_eq!(words(&world.list_from_member(2, list(1, "cpu>=3", 9))), first);
    world.pass(Span::secs(2));
    assert_eq!(words(&world.list_from_member(2, list(1, "cpu>=3", 9))), ["8", "9", "list [4 3 1]"]);
}

#[test]
fn query_that_returns_is_refused_as_a_loop() {
    let mut world = stocked();
    world.list_from_member(2, list(1, "cpu>=3", 9));
    assert_eq!(words(&world.list_from_member(3, list(1, "cpu>=3", 9))), ["refuse LoopDetected"]);
    // A query that this node sent itself is recognised by its trail.
    world.up(2);
    let sent = requests(&world.discover(1, "cpu>=1", 1)).remove(0).2;
    assert_eq!(words(&world.list_from_member(2, sent)), ["refuse LoopDetected"]);
}

#[test]
fn remembered_queries_are_bounded() {
    let mut world = world_with(Config { queries: 2, ..Config::default() });
    world.own(offer(1, 1, 8, 1));
    for query in 1..=3 {
        world.pass(Span::millis(1));
        world.list_from_member(2, list(query, "", 9));
    }
    // The first query is forgotten, so it counts as new instead of a loop; the third is remembered.
    assert_eq!(words(&world.list_from_member(3, list(1, "", 9))), ["8", "9", "list [1]"]);
    assert_eq!(words(&world.list_from_member(3, list(3, "", 9))), ["refuse LoopDetected"]);
}

#[test]
fn response_fits_its_frame() {
    let mut world = world_with(Config { answer_limit: 256, ..Config::default() });
    for id in 1..=200 {
        let mut big = offer(1, id, 8, 1);
        big.properties.tags = vec!["x".repeat(250); 40];
        world.own(big);
    }
    let effects = world.list_from_member(2, list(1, "cpu>=1", 256));
    let [.., Effect::Reply { answer: answer @ Response::Flavours(listed), .. }] = effects.as_slice() else {
        panic!("{effects:?}")
    };
    assert!(listed.partial);
    assert!(listed.flavours.len() > 50);
    assert!(rear_proto::wire::codec::encode(answer).len() < rear_proto::wire::frame::MAX_ANSWER as usize);
}

#[test]
fn the_offer_with_the_data_comes_first_even_if_it_is_sold_out() {
    let mut world = stocked();
    let sold = at_epoch(offer(1, 1, 0, 8), 2);
    world.own(sold.clone());
    for (query, name) in [(1, sold.origin), (2, sold.id)] {
        let mut list = list(query, "cpu>=1", 2);
        list.with_data = Some(name);
        assert_eq!(words(&world.list_from_member(2, list)), ["8", "9", "list [1 2] partial"]);
    }
}

#[test]
fn a_query_for_data_reaches_the_partners_and_shows_no_hidden_offer() {
    let mut world = supernode(Config::default());
    let own = offer(1, 1, 4, 8);
    world.own(own.clone());
    world.up_partner(5, BETA);
    let naming = |query, name| {
        let mut list = List { limit: 1, ..wide(query, "cpu>=1", 2) };
        list.with_data = Some(name);
        list
    };
    let sent = requests(&world.list_from_member(2, naming(1, FlavourId([9; 16]))));
    assert_eq!(sent[0].2.with_data, Some(FlavourId([9; 16])));
    let caller = Caller::Partner { domain: BETA, on: true };
    assert_eq!(listed(&world.list_from(2, 5, caller, naming(2, own.id))), []);
    let shown = listed(&world.list_from(3, 5, caller, naming(3, own.origin)));
    assert!(shown.iter().map(|flavour| flavour.stub).eq([Some(Stub::NotShared)]));
    shown[0].validate().unwrap();
}

#[test]
fn only_an_empty_order_for_data_reaches_a_hidden_offer() {
    let mut world = supernode(Config::default());
    let own = offer(1, 1, 4, 8);
    world.own(own.clone());
    let empty = kernel::Resources::default();
    for (partition, returns, on, is_routed) in [
        (empty, true, true, true),
        (own.base, true, true, false),
        (empty, false, true, false),
        (empty, true, false, false),
    ] {
        let caller = Caller::Partner { domain: BETA, on };
        let allocation = kernel::AllocationId([1; 16]);
        let order = ToDiscovery::Resolve { allocation, flavour: own.origin, partition, returns, caller };
        let effects = world.handle(Input::Manager(order));
        assert_eq!(matches!(effects[..], [Effect::Resolved { route: Ok(_), .. }]), is_routed);
    }
}
