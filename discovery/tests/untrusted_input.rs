//! Tests of untrusted input and lost connections: limits for queries, validity of responses, and offers with equal ids.

use crate::common;
use crate::common::*;
use discovery::{Config, Effect, Input};
use kernel::{FlavourId, Span};
use manager_messages::{OrderRoute, ToDiscovery};
use rear_proto::{
    Code, Flavour, Request, Response, Selector,
    local::{Caller, Realm},
    membership::Role,
    message::{List, Scope, Subscribe},
    selector::{Field, Filter, WordTest},
};

fn open() -> Config {
    Config { expose: vec![expose(&["*"], "", false)], ..Config::default() }
}

fn no_member() -> rear_proto::Refusal {
    Code::NotAMember.into()
}

#[test]
fn equal_ids_of_two_nodes_get_different_aliases() {
    let mut world = supernode(open());
    for n in [2, 3] {
        world.up(n);
        world.add_advertised(Flavour { origin: origin(n), ..offer(n, 7, 4, u64::from(n)) });
    }
    let shown = world.shown_to(BETA, 1, "");
    assert_eq!(shown.len(), 2);
    assert_ne!(shown[0].id, shown[1].id);
    for flavour in shown {
        let Ok(OrderRoute::Onward(route)) = world.resolve(flavour.id, caller(BETA)) else {
            panic!("the id must lead to a node")
        };
        let owner = if flavour.origin == origin(2) { 2 } else { 3 };
        assert_eq!(
            (route.seller.node, route.flavour),
            (node(owner), FlavourId([7; 16])),
            "the id must lead to the owner"
        );
    }
}

#[test]
fn response_of_an_unreachable_node_counts_as_silence() {
    let mut world = world();
    world.up_as(2, Role::Supernode, Realm::Own);
    let asked = requests(&world.operator("", 10, false));
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(2) }));
    let effects = world.answer(asked[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 1)])));
    let Some(Effect::Respond { found, .. }) = effects.iter().find(|effect| matches!(effect, Effect::Respond { .. }))
    else {
        panic!("{effects:?}")
    };
    assert_eq!((found.candidates.len(), found.silent), (0, 1), "an unreachable node must count as silent");
}

#[test]
fn query_is_repeated_after_hello() {
    let mut world = supernode(open());
    world.up_partner(20, BETA);
    let asked = requests(&world.operator("", 10, false));
    let effects = world.answer(asked[0].0, 20, Err(no_member()));
    assert!(effects.is_empty(), "the result must wait for the retry: {effects:?}");
    let again = requests(&world.pass(Span::millis(200)));
    assert_eq!(again.len(), 1, "the node must be queried again");
    let effects = world.answer(again[0].0, 20, Ok(flavours(vec![of(BETA, offer(20, 4, 4, 2))])));
    assert!(words(&effects).contains(&"respond [4] asked 1".to_owned()), "{:?}", words(&effects));
}

#[test]
fn refusal_of_membership_is_final_on_an_older_connection() {
    let mut world = supernode(open());
    world.up_partner(20, BETA);
    world.discover(1, "", 10);
    let mut effects = Vec::new();
    let mut asked = 0;
    world.pass(Span::secs(10));
    // On an older connection, the refusal is final at once.
    for (request_id, to, _) in requests(&world.discover(2, "cpu>=1", 10)) {
        asked += 1;
        effects.extend(world.answer(request_id, number(&to), Err(no_member())));
    }
    assert_eq!(asked, 1);
    assert!(words(&effects).contains(&"discovered 2 silent 0".to_owned()), "{:?}", words(&effects));
    assert!(requests(&world.pass(Span::secs(1))).is_empty());
    // On a new connection, the query is repeated until the deadline at the latest.
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(20) }));
    world.up_partner(20, BETA);
    let mut open = requests(&world.discover(3, "cpu>=2", 10));
    let mut tries = 0;
    let mut effects = Vec::new();
    while let Some((request_id, to, _)) = open.pop() {
        tries += 1;
        effects.extend(world.answer(request_id, number(&to), Err(no_member())));
        let passed = world.pass(Span::millis(150));
        open.extend(requests(&passed));
        effects.extend(passed);
    }
    assert!((2..=20).contains(&tries), "{tries}");
    assert!(words(&effects).contains(&"discovered 3 silent 1".to_owned()), "{:?}", words(&effects));
}

/// Returns a selector that needs many comparisons and matches everything.
fn selector_with_words(words: usize) -> Selector {
    let filter = |n: usize| {
        let list = (0..words.min(64)).map(|word| format!("{n:032}{word:032}")).collect();
        Filter::Word(Field::Tags, WordTest::NotIn(list))
    };
    Selector { filters: (0..words.div_ceil(64)).map(filter).collect() }
}

#[test]
fn partner_selector_with_too_many_words_is_refused() {
    let mut world = supernode(open());
    world.own(offer(ME, 1, 4, 4));
    for (words, is_served) in [(256, true), (320, false)] {
        let list =
            List { selector: selector_with_words(words), scope: Scope::Domain, ..list(u8::from(is_served), "", 8) };
        let effects = world.list_from(1, 20, caller(BETA), list.clone());
        let refused = format!("refuse {}", Code::TooLarge);
        assert_eq!(common::words(&effects).contains(&refused), !is_served, "{words}: {:?}", common::words(&effects));
        let effects =
            world.list_from(2, 5, MEMBER, List { query: kernel::QueryId([9 + u8::from(is_served); 16]), ..list });
        assert_eq!(listed(&effects).len(), 1, "members must not be limited");
    }
}

#[test]
fn queries_of_other_domains_are_rate_limited() {
    let mut world = supernode(Config { asked_per_minute: 5, ..open() });
    let request_id = |world: &mut World, query: u8, from: u8, who: Caller| {
        let list = List { scope: Scope::Domain, ..list(query, "", 8) };
        common::words(&world.list_from(u64::from(query), from, who, list)).pop().unwrap()
    };
    let overloaded = format!("refuse {}", Code::Overloaded);
    for query in 1..=5 {
        assert_ne!(request_id(&mut world, query, 20, caller(BETA)), overloaded);
    }
    assert_eq!(request_id(&mut world, 6, 20, caller(BETA)), overloaded);
    assert_ne!(request_id(&mut world, 7, 30, caller(GAMMA)), overloaded, "other partners must not be limited");
    for query in 8..=20 {
        assert_ne!(request_id(&mut world, query, 5, MEMBER), overloaded, "members must not be limited");
    }
    world.pass(Span::secs(60));
    assert_ne!(request_id(&mut world, 21, 20, caller(BETA)), overloaded);
}

#[test]
fn large_offers_reduce_a_providers_limit() {
    let mut world = world_with(Config { candidates_per_provider: 16, ..Config::default() });
    world.up(2);
    let large = |id: u8| {
        let mut flavour = offer(2, id, 4, 1);
        flavour.properties.tags = vec!["x".repeat(200); 40];
        flavour
    };
    world.receive_offers(2, (1..=10).map(large).collect());
    // Sixteen offers of two KiB on average are as large as three of nine.
    assert_eq!(world.find("cpu>=1", 99).len(), 3);
    world.receive_offers(2, (1..=10).map(|id| at_epoch(offer(2, id, 4, 1), 2)).collect());
    assert_eq!(world.find("cpu>=1", 99).len(), 10, "small offers must all be kept");
    world.receive_offers(2, Vec::new());
    assert!(world.find("cpu>=1", 99).is_empty());
    world.receive_offers(2, vec![large(11), large(12)]);
    assert_eq!(world.find("cpu>=1", 99).len(), 2, "removed offers must not count");
}

#[test]
fn subscriptions_of_other_domains_are_limited() {
    let mut world = supernode(Config { told_per_minute: 16, ..open() });
    world.own(offer(ME, 1, 4, 4));
    let subscription = |selector: Selector| Request::Subscribe(Subscribe { selector, within: Span::secs(60) });
    let say = |world: &mut World, who: Caller, selector: Selector| {
        let request = Box::new(subscription(selector));
        let effects = world.handle(Input::PeerRequest {
            ticket: kernel::Ticket(1),
            from: node(20),
            caller: who,
            request,
            trace: TRACE,
        });
        match effects.as_slice() {
            [Effect::Reply { answer: Response::Snapshot(snapshot), .. }] => Ok(snapshot.offers.len()),
            [Effect::Reply { answer: Response::Refused(refusal), .. }] => Err(refusal.code()),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(say(&mut world, caller(BETA), selector_with_words(33)), Err(Code::TooLarge));
    assert_eq!(say(&mut world, caller(BETA), selector_with_words(32)), Ok(1));
    assert_eq!(
        say(&mut world, caller(BETA), selector_with_words(1)),
        Err(Code::Overloaded),
        "a subscription must count as eight messages"
    );
    assert_eq!(say(&mut world, MEMBER, selector_with_words(64)), Ok(1), "members must not be limited");
}
