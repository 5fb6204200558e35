//! Tests of discoveries: which nodes are queried, which offers are accepted, and when the result is returned.

use crate::common::*;
use discovery::{Config, Effect, Input};
use kernel::{FlavourId, NodeId, OutgoingRequestId, Span};
use manager_messages::{OfferQuery, ToDiscovery};
use rear_proto::{Code, Flavour, flavour::Party, local::Realm, membership::Role};

#[test]
fn all_endpoints_are_queried_in_parallel_until_the_last_response() {
    let mut world = world();
    world.up(2);
    world.up(3);
    let effects = world.discover(1, "cpu>=2", 5);
    assert_eq!(words(&effects), ["7", "ask 2", "ask 3"]);
    let asked = requests(&effects);
    assert_eq!(words(&world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 2)])))), [""; 0]);
    let effects = world.answer(asked[1].0, 3, Ok(flavours(vec![offer(3, 1, 4, 1), offer(3, 2, 1, 1)])));
    assert_eq!(words(&effects), ["10", "11", "discovered 1 silent 0"]);
    assert_eq!(world.find("cpu>=2", 5), [1, 1]);
    assert_eq!(world.find("cpu>=1", 5), [1, 2, 1]);
    assert!(world.pass(Span::secs(10)).is_empty(), "nothing must be left to do");
}

#[test]
fn discovery_without_endpoints_ends_at_once() {
    assert_eq!(words(&world().discover(1, "", 5)), ["11", "discovered 1 silent 0"]);
    let mut world = world();
    world.up(2);
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(2) }));
    assert_eq!(words(&world.discover(1, "", 5)), ["11", "discovered 1 silent 0"]);
}

#[test]
fn query_after_a_start_waits_for_a_connection() {
    let mut world = world();
    world.start();
    assert!(world.discover(1, "cpu>=2", 5).is_empty());
    assert!(world.pass(Span::secs(1)).is_empty());
    world.up(2);
    world.up(3);
    // Endpoints that connect at about the same time are queried together.
    assert_eq!(words(&world.pass(Span::secs(1))), ["7", "ask 2", "ask 3"]);
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(2) }));
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(3) }));
    // After that, a query without reachable endpoints fails at once.
    assert_eq!(words(&world.discover(2, "", 5)), ["11", "discovered 2 silent 0"]);
}

#[test]
fn deferred_query_ends_without_connections() {
    let mut world = world();
    world.start();
    assert!(world.discover(1, "cpu>=2", 5).is_empty());
    assert_eq!(words(&world.pass(Span::secs(3))), ["11", "discovered 1 silent 0"]);
    assert!(world.pass(Span::secs(60)).is_empty());
}

#[test]
fn silent_endpoint_delays_the_result_until_the_deadline() {
    let mut world = world();
    world.up(2);
    world.up(3);
    let asked = requests(&world.discover(1, "cpu>=2", 5));
    world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 2)])));
    assert_eq!(words(&world.pass(Span::secs(2))), ["10", "11", "discovered 1 silent 1"]);
    assert_eq!(world.find("cpu>=2", 5), [1]);
    // The late response still fills the index; a second response to the same request is ignored.
    assert_eq!(words(&world.answer(asked[1].0, 3, Ok(flavours(vec![offer(3, 2, 4, 2)])))), [""; 0]);
    assert_eq!(words(&world.answer(asked[1].0, 3, Ok(flavours(vec![offer(3, 4, 4, 2)])))), [""; 0]);
    assert_eq!(world.find("cpu>=2", 5), [1, 2]);
    assert!(world.pass(Span::secs(10)).is_empty());
}

#[test]
fn very_late_response_is_ignored() {
    let mut world = world();
    world.up(2);
    let asked = requests(&world.discover(1, "cpu>=2", 5));
    world.pass(Span::secs(4));
    world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 2)])));
    assert_eq!(world.find("", 5), [0; 0]);
}

#[test]
fn discovery_ends_early_with_enough_matches() {
    let mut world = world();
    for n in 2..5 {
        world.up(n);
    }
    let asked = requests(&world.discover(1, "cpu>=2", 2));
    // One of the two offers is too small, so there are not enough matches yet.
    assert!(world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 2), offer(2, 2, 1, 2)]))).is_empty());
    let effects = world.answer(asked[1].0, 3, Ok(flavours(vec![offer(3, 3, 4, 2)])));
    assert_eq!(words(&effects), ["10", "11", "discovered 1 silent 0 partial"]);
    assert!(world.answer(asked[2].0, 4, Ok(flavours(vec![offer(4, 4, 4, 1)]))).is_empty());
    assert_eq!(world.find("cpu>=2", 9), [4, 1, 3], "late responses must still fill the index");
}

#[test]
fn refusals_count_as_responses_and_timeouts_as_silence() {
    for (said, expected) in [
        (Code::Timeout, vec!["rated 2 Silent", "10", "11", "discovered 1 silent 1"]),
        (Code::Unavailable, vec!["10", "11", "discovered 1 silent 1"]),
        // A node that refuses because it does not know this node has not answered the query.
        (Code::NotAMember, vec!["10", "11", "discovered 1 silent 1"]),
        (Code::Overloaded, vec!["10", "11", "discovered 1 silent 0 partial"]),
        // A node that has received this query by another path does not count as silent.
        (Code::LoopDetected, vec!["10", "11", "discovered 1 silent 0"]),
    ] {
        let mut world = world();
        world.up(2);
        world.pass(Span::secs(5));
        let asked = requests(&world.discover(1, "", 5));
        assert_eq!(words(&world.answer(asked[0].0, 2, Err(said.into()))), expected, "{said}");
    }
}

#[test]
fn invalid_offer_does_not_affect_valid_ones() {
    let honest = || offer(2, 1, 4, 2);
    let lies: Vec<(&str, Flavour)> = vec![
        ("another provider", Flavour { provider: party(3), ..offer(2, 2, 4, 1) }),
        ("another owner", Flavour { owner: node(3), ..offer(2, 2, 4, 1) }),
        ("more than its base", offer(2, 2, 9, 1)),
        ("zero lifetime", Flavour { expires_in: Span::ZERO, ..offer(2, 2, 4, 1) }),
        ("the same offer twice", offer(2, 1, 8, 0)),
        ("too large", {
            let mut large = offer(2, 2, 4, 1);
            large.properties.tags = vec!["x".repeat(250); 64];
            large.properties.security_standards = vec!["x".repeat(250); 64];
            large
        }),
    ];
    for (lie, offered) in lies {
        let mut world = world();
        world.up(2);
        world.receive_offers(2, vec![honest(), offered]);
        assert_eq!(world.find("cpu>=2", 9), [1], "{lie}");
        let prices: Vec<_> = world.manager.candidates(world.now).map(|view| view.flavour.price.amount).collect();
        assert_eq!(prices, [honest().price.amount], "{lie}");
    }
}

#[test]
fn response_from_another_node_is_ignored() {
    let mut world = world();
    world.up(2);
    let asked = requests(&world.discover(1, "", 5));
    let effects = world.answer(asked[0].0, 3, Ok(flavours(vec![offer(3, 1, 4, 2)])));
    assert_eq!(words(&effects), ["10", "11", "discovered 1 silent 1"]);
    assert!(world.answer(OutgoingRequestId(77), 2, Ok(flavours(vec![offer(2, 1, 4, 2)]))).is_empty());
    assert_eq!(world.find("", 9), [0; 0]);
}

#[test]
fn offers_beyond_the_limit_are_ignored() {
    let mut world = world();
    world.up(2);
    let asked = requests(&world.discover(1, "", 2));
    assert_eq!(asked[0].2.limit, 2);
    let many = (1..=5).map(|id| offer(2, id, 4, 1)).collect();
    world.answer(asked[0].0, 2, Ok(flavours(many)));
    assert_eq!(world.find("", 9), [1, 2]);
}

#[test]
fn newer_epoch_replaces_and_older_one_does_not_extend_expiry() {
    let mut world = world();
    world.up(2);
    world.receive_offers(2, vec![at_epoch(offer(2, 1, 2, 1), 5)]);
    world.pass(Span::secs(50));
    world.receive_offers(2, vec![at_epoch(offer(2, 1, 8, 1), 4)]);
    assert_eq!(world.find("cpu>=3", 9), [0; 0]);
    assert_eq!(world.find("cpu>=2", 9), [1]);
    world.pass(Span::secs(11));
    assert_eq!(world.find("", 9), [0; 0], "the offer must expire after a minute");
}

#[test]
fn repeated_report_extends_expiry() {
    let mut world = world();
    world.up(2);
    world.receive_offers(2, vec![offer(2, 1, 2, 1)]);
    world.pass(Span::secs(50));
    assert_eq!(world.find_fresh("", 9, Span::secs(40)), [0; 0], "offers over the maximum age must not be returned");
    world.receive_offers(2, vec![offer(2, 1, 2, 1)]);
    world.pass(Span::secs(50));
    assert_eq!(world.find("", 9), [1]);
    assert_eq!(world.find_fresh("", 9, Span::secs(50)), [1]);
    assert_eq!(world.find_fresh("", 9, Span::secs(49)), [0; 0]);
}

#[test]
fn lifetime_of_candidates_is_limited() {
    let mut world = world();
    world.up(2);
    world.receive_offers(2, vec![Flavour { expires_in: Span::secs(86_400), ..offer(2, 1, 2, 1) }]);
    world.pass(Span::secs(599));
    assert_eq!(world.find("", 9), [1]);
    world.pass(Span::secs(1));
    assert_eq!(world.find("", 9), [0; 0]);
}

#[test]
fn offers_missing_in_a_complete_response_are_dropped() {
    let mut world = world();
    world.up(2);
    world.receive_offers(2, vec![offer(2, 1, 8, 1), offer(2, 2, 8, 1), offer(2, 3, 1, 1)]);
    world.pass(Span::secs(1));
    let asked = requests(&world.discover_but(1, "cpu>=4", 5, &[2]));
    world.answer(asked[0].0, 2, Ok(flavours(vec![])));
    // Offer 1 should have been in the response. Offer 2 was excluded and 3 does not match, so their absence says
    // nothing.
    assert_eq!(world.find("", 9), [2, 3]);
    let asked = requests(&world.discover(1, "", 5));
    let partial = rear_proto::message::Flavours { partial: true, ..flavours(vec![]) };
    world.answer(asked[0].0, 2, Ok(partial));
    assert_eq!(world.find("", 9), [2, 3], "offers that are missing in a partial response must stay");
}

#[test]
fn full_offer_is_dropped_when_a_query_without_filters_misses_it() {
    let mut world = world();
    let mut full = offer(2, 1, 8, 1);
    full.available = kernel::Resources::default();
    world.up(2);
    world.receive_offers(2, vec![full]);
    for (query, left) in [("cpu>=1", 1), ("", 0)] {
        let asked = requests(&world.discover(1, query, 5));
        world.answer(asked[0].0, 2, Ok(flavours(vec![])));
        assert_eq!(world.manager.candidates(world.now).count(), left);
    }
}

#[test]
fn offers_reported_after_the_query_survive_its_response() {
    let mut world = world();
    world.up(2);
    let early = requests(&world.discover(1, "cpu>=4", 5));
    world.pass(Span::millis(500));
    world.receive_offers(2, vec![offer(2, 1, 8, 1)]);
    world.answer(early[0].0, 2, Ok(flavours(vec![])));
    assert_eq!(world.find("", 9), [1]);
}

#[test]
fn excluded_offers_are_not_requested_or_counted() {
    let mut world = world();
    world.up(2);
    world.up(3);
    let asked = requests(&world.discover_but(1, "", 1, &[1]));
    assert_eq!(asked[0].2.exclude, [FlavourId([1; 16])]);
    assert!(world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 1)]))).is_empty());
    let effects = world.answer(asked[1].0, 3, Ok(flavours(vec![offer(3, 2, 4, 1)])));
    assert_eq!(words(&effects), ["10", "11", "discovered 1 silent 0"]);
}

#[test]
fn equal_queries_share_one_fan_out() {
    let mut world = world();
    world.up(2);
    world.up(3);
    let asked = requests(&world.discover(1, "cpu>=2", 2));
    assert_eq!(words(&world.discover(2, "cpu>=2", 1)), ["7"]);
    assert_eq!(words(&world.discover(2, "cpu>=2", 1)), [""; 0], "a caller must wait only once");
    assert_eq!(words(&world.discover(3, "cpu>=3", 2)), ["7", "ask 2", "ask 3"], "another selector needs its own query");
    assert_eq!(
        words(&world.discover_but(4, "cpu>=2", 2, &[1])),
        ["7", "ask 2", "ask 3"],
        "another exclusion needs its own query"
    );
    assert_eq!(words(&world.discover(5, "cpu>=2", 3)), ["7", "ask 2", "ask 3"], "a higher limit needs its own query");
    let effects = world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 1)])));
    assert_eq!(
        words(&effects),
        ["10", "11", "discovered 2 silent 0 partial"],
        "one offer must be enough for this caller"
    );
    // A later caller that needs only one offer gets it at once.
    assert_eq!(words(&world.discover(6, "cpu>=2", 1)), ["7", "10", "11", "discovered 6 silent 0 partial"]);
    let effects = world.answer(asked[1].0, 3, Ok(flavours(vec![])));
    assert_eq!(words(&effects), ["10", "11", "discovered 1 silent 0"]);
}

#[test]
fn fan_outs_do_not_wait_for_each_other() {
    let mut world = world();
    world.up(2);
    let first = requests(&world.discover(1, "cpu>=2", 5));
    world.pass(Span::secs(1));
    let second = requests(&world.discover(2, "cpu>=3", 5));
    assert_ne!(first[0].2.query, second[0].2.query);
    let effects = world.answer(second[0].0, 2, Ok(flavours(vec![])));
    assert_eq!(words(&effects), ["10", "11", "discovered 2 silent 0"]);
    assert_eq!(words(&world.pass(Span::secs(1))), ["10", "11", "discovered 1 silent 1"]);
}

#[test]
fn nearest_endpoints_are_queried_up_to_the_limit() {
    let mut world = world_with(Config { endpoints: 4, explore: 1, ..Config::default() });
    for n in 2..20 {
        world.up(n);
    }
    // Three endpoints have responded before, so their latency is known.
    let mut before = Vec::new();
    while before.len() < 3 {
        for (request_id, to, _) in requests(&world.discover(1, &format!("cpu>={}", before.len() + 1), 5)) {
            if before.len() < 3 && !before.contains(&to) {
                before.push(to);
                world.answer(request_id, number(&to), Ok(flavours(vec![])));
            }
        }
        world.pass(Span::secs(9));
    }
    let mut others = std::collections::BTreeSet::<NodeId>::new();
    for _ in 0..40 {
        let effects = world.discover(2, "cpu>=2", 5);
        let asked: Vec<_> = requests(&effects).into_iter().map(|(_, to, _)| to).collect();
        assert_eq!(asked.len(), 4);
        assert!(before.iter().all(|near| asked.contains(near)), "{asked:?}");
        others.extend(asked.iter().filter(|to| !before.contains(to)));
        assert_eq!(words(&world.pass(Span::secs(9))), ["10", "11", "discovered 2 silent 4 partial"]);
    }
    assert!(others.len() > 5, "the other endpoints must be random: {others:?}");
}

#[test]
fn measured_latency_overrides_stated_latency() {
    let mut world = world();
    world.up(2);
    let mut far = offer(2, 1, 4, 1);
    far.properties.latency_ms = Some(500);
    world.receive_offers(2, vec![far]);
    // The measured latency of 10 ms overrides the latency in the offer.
    assert_eq!(world.find("latency<=10", 9), [1]);
    assert_eq!(world.find("latency<=9", 9), [0; 0]);
}

#[test]
fn flavour_is_found_by_id() {
    let mut world = world();
    world.up(2);
    world.up(3);
    world.receive_offers(2, vec![offer(2, 1, 4, 2), offer(2, 2, 4, 1)]);
    world.receive_offers(3, vec![offer(3, 1, 4, 1)]);
    let id = FlavourId([1; 16]);
    let day = Span::secs(86_400);
    assert_eq!(world.pick(OfferQuery::Flavour(id, None), 9, day), [1, 1]);
    assert_eq!(world.pick(OfferQuery::Flavour(id, Some(node(3))), 9, day), [1]);
    assert_eq!(world.pick(OfferQuery::Flavour(FlavourId([2; 16]), Some(node(3))), 9, day), [0; 0]);
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(3) }));
    assert_eq!(world.find("", 9), [2, 1], "offers of an unreachable node must not be found");
    assert_eq!(
        world.pick(OfferQuery::Flavour(id, Some(node(3))), 9, day),
        [1],
        "an unreachable provider must be found by name"
    );
    world.up(3);
    assert_eq!(world.find("", 9).len(), 3);
}

#[test]
fn removed_endpoint_is_dropped_and_not_awaited() {
    let mut world = world();
    world.up(2);
    world.up(3);
    world.receive_offers(2, vec![offer(2, 1, 4, 2)]);
    world.receive_offers(3, vec![offer(3, 2, 4, 2)]);
    let asked = requests(&world.discover(1, "cpu>=2", 5));
    world.answer(asked[1].0, 3, Ok(flavours(vec![offer(3, 2, 4, 2)])));
    let effects = world.handle(Input::Manager(ToDiscovery::EndpointGone { node: node(2) }));
    assert_eq!(words(&effects), ["10", "11", "discovered 1 silent 1"]);
    assert_eq!(world.find("", 9), [2]);
    world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 2)])));
    assert_eq!(world.find("", 9), [2], "late responses of a removed node must be ignored");
    assert_eq!(world.manager.endpoints().count(), 1);
}

#[test]
fn explanation_lists_ruled_out_offers_with_reasons() {
    let mut world = world();
    world.own(offer(1, 8, 1, 1));
    world.own(offer(1, 9, 8, 1));
    world.up(2);
    world.up(3);
    let effects = world.operator("cpu>=2", 1, true);
    let asked = requests(&effects);
    assert!(asked.iter().all(|(_, _, list)| list.selector.filters.is_empty() && list.limit > 1));
    assert!(world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 2), offer(2, 2, 1, 2)]))).is_empty());
    let effects = world.answer(asked[1].0, 3, Ok(flavours(vec![offer(3, 3, 0, 2)])));
    let [Effect::StepDone(..), Effect::StepDone(..), Effect::Respond { found, .. }] = effects.as_slice() else {
        panic!("{effects:?}")
    };
    assert_eq!((ids(&found.candidates), found.asked, found.silent, found.partial), (vec![1], 2, 0, false));
    let why: Vec<_> = found
        .ruled_out
        .iter()
        .map(|(offer, why)| (offer.flavour.id.0[0], number(&offer.via), why.to_string()))
        .collect();
    let expected = [
        (2, 2, "cpu>=2: it has 1 available"),
        (3, 3, "cpu>=2: it has 0 available"),
        (8, 1, "cpu>=2: it has 1 available"),
    ];
    assert_eq!(why, expected.map(|(id, via, why)| (id, via, why.to_owned())));
}

#[test]
fn node_does_not_query_itself() {
    let mut world = world();
    world.handle(Input::Manager(ToDiscovery::EndpointUp {
        party: Party { node: node(ME), addresses: vec![] },
        role: Role::Node,
        realm: Realm::Own,
    }));
    assert_eq!(words(&world.discover(1, "", 5)), ["11", "discovered 1 silent 0"]);
}

#[test]
fn a_stub_replaces_its_offer_and_is_not_listed() {
    let mut world = world();
    let gone = offer(2, 1, 1, 1);
    world.up(2);
    world.receive_offers(2, vec![gone.clone(), offer(2, 2, 1, 1)]);
    let stub = rear_proto::flavour::Stub::NotShared.flavour(gone.origin, gone.provider, gone.domain, Span::secs(9));
    let asked = requests(&world.discover(1, "cpu>=4", 5));
    world.answer(asked[0].0, 2, Ok(flavours(vec![stub])));
    assert_eq!(world.find("", 9), [2]);
    assert_eq!(world.manager.candidates(world.now).count(), 1);
}
