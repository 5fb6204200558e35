//! Tests of the choice of endpoints in a domain with supernodes, and of the checks of their offers.

use crate::common::*;
use discovery::{Config, Effect, Input, messages::Why};
use kernel::{FlavourId, Span, Time};
use manager_messages::ToDiscovery;
use rear_proto::{
    Code, Flavour, Response, Signed, Trace,
    local::Realm,
    membership::Role,
    message::{PublishedFlavours, Scope},
    published::Published,
};

/// Creates a plain node with two supernodes, 10 and 11, and this number of neighbours, from 20 on.
fn member(neighbours: u8, config: Config) -> World {
    let mut world = world_with(config);
    for n in [10, 11] {
        world.up_as(n, Role::Supernode, Realm::Own);
    }
    for n in 20..20 + neighbours {
        world.up(n);
    }
    world
}

fn supernode_of(effects: &[Effect]) -> u8 {
    let supernodes: Vec<_> = requests(effects).iter().map(|(_, to, _)| number(to)).filter(|n| *n < 20).collect();
    assert_eq!(supernodes.len(), 1, "{supernodes:?}");
    supernodes[0]
}

fn ask_of(effects: &[Effect], n: u8) -> kernel::OutgoingRequestId {
    requests(effects).iter().find(|(_, to, _)| *to == node(n)).unwrap().0
}

#[test]
fn one_supernode_and_some_neighbours_are_queried() {
    let mut world = member(40, Config { neighbours: 5, max_hops: 200, ..Config::default() });
    let effects = world.discover(1, "cpu>=2", 5);
    assert_eq!(requests(&effects).len(), 6);
    let supernode = supernode_of(&effects);
    for effect in &effects {
        let Effect::SendRequest { to, request: rear_proto::Request::List(list), trace, .. } = effect else { continue };
        if number(&to.node) == supernode {
            assert_eq!((list.scope, list.hops_left, *trace), (Scope::Partners, 16, Trace::Own(1)));
        } else {
            assert_eq!((list.scope, list.hops_left, *trace), (Scope::Own, 0, Trace::None));
        }
    }
    // Without a supernode, more neighbours are queried, and their steps are added to the trace.
    for n in [10, 11] {
        world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(n) }));
    }
    let effects = world.discover(2, "cpu>=3", 5);
    assert_eq!(requests(&effects).len(), 32);
    let traced = |effect: &&Effect| matches!(effect, Effect::SendRequest { trace: Trace::Own(2), .. });
    assert_eq!(effects.iter().filter(traced).count(), 32);
}

#[test]
fn plain_nodes_query_no_partners_and_catalogues_only_without_a_supernode() {
    let mut world = world();
    world.up_partner(20, BETA);
    world.up_as(40, Role::Catalogue, Realm::Catalogue);
    assert_eq!(words(&world.discover(1, "cpu>=1", 5)), ["7", "ask 40"]);
    world.up_as(10, Role::Supernode, Realm::Own);
    assert_eq!(words(&world.discover(2, "cpu>=2", 5)), ["7", "ask 10"]);
}

#[test]
fn slow_supernode_is_hedged_by_a_second_one() {
    let mut world = member(0, Config::default());
    let first = world.discover(1, "cpu>=2", 5);
    let slow = supernode_of(&first);
    // Its response times are still unknown, so a quarter of the deadline applies.
    assert_eq!(words(&world.pass(Span::millis(499))), [""; 0]);
    let second = world.pass(Span::millis(1));
    assert_eq!(words(&second), [format!("ask {}", 21 - slow)]);
    assert_ne!(requests(&second)[0].2.query, requests(&first)[0].2.query);
    // The second response is enough: the first supernode is not waited for.
    let answer = world.answer(ask_of(&second, 21 - slow), 21 - slow, Ok(flavours(vec![offer(21 - slow, 1, 4, 1)])));
    assert_eq!(words(&answer), ["10", "11", "discovered 1 silent 0"]);
    // The late response of the first still fills the index.
    world.answer(ask_of(&first, slow), slow, Ok(flavours(vec![offer(slow, 2, 4, 1)])));
    assert_eq!(world.find("", 9).len(), 2);
}

#[test]
fn hedge_delay_follows_response_times() {
    let mut world = member(0, Config::default());
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(11) }));
    for request in 0..40 {
        let asked = world.discover(request, "cpu>=2", 5);
        world.pass(Span::millis(1));
        let request_id = ask_of(&asked, 10);
        let took = Span::millis(if request % 20 == 0 { 300 } else { 60 });
        let answer = Ok(Response::Flavours(flavours(vec![])));
        world.handle(Input::PeerResponse { request_id, from: node(10), answer, took });
    }
    world.up_as(11, Role::Supernode, Realm::Own);
    let effects = world.discover(50, "cpu>=2", 5);
    assert_eq!(supernode_of(&effects), 10, "the supernode with known response times must be queried");
    assert_eq!(words(&world.pass(Span::millis(59))), [""; 0]);
    assert_eq!(words(&world.pass(Span::millis(1))), ["ask 11"]);
}

#[test]
fn failed_supernode_is_replaced_at_once() {
    for said in [Code::Unavailable, Code::Overloaded] {
        let mut world = member(1, Config::default());
        let first = world.discover(1, "cpu>=2", 5);
        let failed = supernode_of(&first);
        let effects = world.answer(ask_of(&first, failed), failed, Err(said.into()));
        assert_eq!(words(&effects), [format!("ask {}", 21 - failed)], "{said}");
        assert!(matches!(effects[0], Effect::SendRequest { trace: Trace::Own(1), .. }));
        assert_eq!(supernode_of(&world.discover(2, "cpu>=3", 5)), 21 - failed);
        // No third query is sent.
        let effects = world.answer(ask_of(&effects, 21 - failed), 21 - failed, Err(said.into()));
        assert!(requests(&effects).is_empty());
    }
}

#[test]
fn supernode_queries_partners_but_not_neighbours() {
    let mut world = supernode(Config::default());
    world.up(2);
    world.up_as(11, Role::Supernode, Realm::Own);
    assert_eq!(words(&world.discover(1, "cpu>=2", 5)), ["11", "discovered 1 silent 0"]);
    world.up_partner(20, BETA);
    world.up_as(40, Role::Catalogue, Realm::Catalogue);
    let effects = world.discover(2, "cpu>=2", 5);
    assert_eq!(words(&effects), ["7", "ask 20", "ask 40"]);
    let asked = requests(&effects);
    assert_eq!((asked[0].2.scope, asked[0].2.hops_left), (Scope::Partners, 4));
    // The supernode sees the offers that it receives unchanged.
    world.answer(asked[0].0, 20, Ok(flavours(vec![of(BETA, offer(20, 4, 4, 1))])));
    assert_eq!(world.find("cpu>=2", 5), [4]);
}

#[test]
fn accepted_offers_depend_on_their_sender() {
    let direct = |n| offer(n, 1, 4, 1);
    let reissued = |n| of(BETA, offer(n, 2, 4, 1));
    for (what, from, offered, accepted) in [
        ("a neighbour's own", 20, direct(20), true),
        ("a neighbour with another's", 20, direct(21), false),
        ("a neighbour of another domain", 20, reissued(20), false),
        ("a supernode's own", 10, direct(10), true),
        ("a supernode with a member's", 10, direct(21), true),
        ("a supernode for one that dials out", 10, Flavour { owner: node(21), ..direct(10) }, true),
        ("a supernode with a partner's", 10, reissued(10), true),
        ("a supernode naming a partner's", 10, reissued(30), false),
        ("a supernode with a foreign owner", 10, Flavour { owner: node(30), ..reissued(10) }, false),
    ] {
        let mut world = member(2, Config::default());
        world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(11) }));
        let asked = world.discover(1, "cpu>=2", 9);
        let effects = world.answer(ask_of(&asked, from), from, Ok(flavours(vec![offered])));
        assert_eq!(world.find("", 9).len(), usize::from(accepted), "{what}");
        let rated = words(&effects).contains(&format!("rated {from} Failed"));
        assert_eq!(rated, !accepted, "{what}");
    }
    for (what, offered, accepted) in [
        ("a partner's own", of(BETA, offer(20, 1, 4, 1)), true),
        ("a partner naming its node", of(BETA, offer(22, 1, 4, 1)), false),
        ("a partner with its node as owner", Flavour { owner: node(22), ..of(BETA, offer(20, 1, 4, 1)) }, false),
        ("a partner for another domain", of(GAMMA, offer(20, 1, 4, 1)), false),
        ("a partner in our name", offer(20, 1, 4, 1), false),
    ] {
        let mut world = supernode(Config::default());
        world.up_partner(20, BETA);
        world.receive_offers(20, vec![offered]);
        assert_eq!(world.find("", 9).len(), usize::from(accepted), "{what}");
    }
}

#[test]
fn own_offers_returned_by_a_supernode_are_ignored() {
    let mut world = member(0, Config::default());
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(11) }));
    let asked = world.discover(1, "cpu>=2", 9);
    let effects = world.answer(ask_of(&asked, 10), 10, Ok(flavours(vec![offer(ME, 1, 4, 1)])));
    assert_eq!(words(&effects), ["10", "11", "discovered 1 silent 0"]);
    assert_eq!(world.manager.candidates(world.now).count(), 0);
}

#[test]
fn rejected_offers_are_counted_explained_and_bounded() {
    let mut world = world_with(Config { disbelieved: 3, ..Config::default() });
    world.up(2);
    world.receive_offers(2, (1..=5).map(|id| offer(3, id, 4, 1)).collect());
    assert_eq!(world.manager.endpoints().map(|view| view.disbelieved).collect::<Vec<_>>(), [5]);
    let asked = requests(&world.operator("cpu>=2", 9, true));
    let effects = world.answer(asked[0].0, 2, Ok(flavours(vec![])));
    let Some(Effect::Respond { found, .. }) = effects.last() else { panic!("{effects:?}") };
    let ids: Vec<_> = found.ruled_out.iter().map(|(offer, _)| offer.flavour.id.0[0]).collect();
    assert_eq!(ids, [5, 4, 3]);
    assert!(matches!(&found.ruled_out[0].1, Why::Rejected(why) if why.contains(&node(3).to_string())));
}

#[test]
fn invalid_responses_lower_a_peers_rating() {
    let mut world = world();
    world.up(2);
    let asked = requests(&world.discover(1, "", 1));
    let many = (1..=3).map(|id| offer(2, id, 4, 1)).collect();
    assert!(words(&world.answer(asked[0].0, 2, Ok(flavours(many)))).contains(&"rated 2 Failed".to_owned()));
    let asked = requests(&world.discover(2, "cpu>=9", 1));
    let effects = world.handle(Input::PeerResponse {
        request_id: asked[0].0,
        from: node(2),
        answer: Ok(Response::Noted),
        took: Span::ZERO,
    });
    assert_eq!(words(&effects), ["rated 2 Failed", "10", "11", "discovered 2 silent 1"]);
}

#[test]
fn indirect_report_does_not_shorten_expiry() {
    let mut world = member(1, Config::default());
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(11) }));
    let asked = world.discover(1, "cpu>=2", 9);
    world.answer(ask_of(&asked, 20), 20, Ok(flavours(vec![offer(20, 1, 4, 1)])));
    let stale = Flavour { expires_in: Span::secs(5), ..offer(20, 1, 4, 1) };
    world.answer(ask_of(&asked, 10), 10, Ok(flavours(vec![stale])));
    world.pass(Span::secs(30));
    assert_eq!(world.find("", 9), [1]);
}

/// Returns a catalogue's offer of node 200, a supernode of beta.
fn published(change: impl FnOnce(&mut Published)) -> Signed<Published> {
    let flavour = of(BETA, offer(200, 4, 4, 1));
    let mut published = Published { by: node(200), viewer: ALPHA, at: Time(990_000), flavour };
    change(&mut published);
    Signed::new(published, &signer(200))
}

#[test]
fn catalogue_offers_need_a_valid_signature() {
    let cases: [(&str, Signed<Published>, bool); 8] = [
        ("valid", published(|_| {}), true),
        ("for another domain", published(|publication| publication.viewer = GAMMA), false),
        ("signed by another", published(|publication| publication.by = node(201)), false),
        ("naming another", published(|publication| publication.flavour.provider = party(201)), false),
        ("with another owner", published(|publication| publication.flavour.owner = node(22)), false),
        (
            "of another domain",
            published(|publication| publication.flavour = of(GAMMA, publication.flavour.clone())),
            false,
        ),
        ("of no partner", published(|publication| publication.flavour.domain.key = kernel::DomainKey([12; 32])), false),
        ("over", published(|publication| publication.at = Time(900_000)), false),
    ];
    for (what, offered, accepted) in cases {
        let mut world = supernode(Config::default());
        world.handle(Input::Manager(ToDiscovery::Partners([partner(BETA, &[200]), partner(GAMMA, &[30])].into())));
        world.up_as(40, Role::Catalogue, Realm::Catalogue);
        let effects = world.list_from(1, 5, MEMBER, wide(1, "cpu>=2", 4));
        let request_id = ask_of(&effects, 40);
        let offers = PublishedFlavours { offers: vec![offered], partial: false };
        let answer = Ok(Response::Published(offers));
        let effects = world.handle(Input::PeerResponse { request_id, from: node(40), answer, took: Span::millis(9) });
        let expected: &[&str] = if accepted {
            &["signatures", "10", "9", "list [4]"]
        } else {
            &["signatures", "rated 40 Failed", "10", "9", "list []"]
        };
        assert_eq!(words(&effects), expected, "{what}");
        if accepted {
            // Ten seconds of the offer's minute have passed since it was signed.
            assert_eq!(listed(&effects)[0].expires_in, Span::secs(50));
            let Ok(manager_messages::OrderRoute::Onward(route)) = world.resolve(listed(&effects)[0].id, MEMBER) else {
                panic!("{what}")
            };
            assert_eq!((route.seller, route.flavour, route.abroad), (party(200), FlavourId([4; 16]), true));
        }
    }
}

#[test]
fn offers_for_other_roles_are_no_fault_of_a_catalogue() {
    let signed = |by: u8, flavour: Flavour| {
        let at = Time(990_000);
        Signed::new(Published { by: node(by), viewer: ALPHA, at, flavour }, &signer(by))
    };
    for (mut world, usable) in [(world(), 3), (supernode(Config::default()), 4)] {
        world.handle(Input::Manager(ToDiscovery::Partners([partner(BETA, &[200])].into())));
        world.up_as(40, Role::Catalogue, Realm::Catalogue);
        let asked = requests(&world.discover(1, "cpu>=2", 5));
        let member = signed(201, offer(201, 3, 4, 1));
        let offers = vec![signed(ME, offer(ME, 2, 4, 1)), member, published(|_| {})];
        let answer = Ok(Response::Published(PublishedFlavours { offers, partial: false }));
        let effects =
            world.handle(Input::PeerResponse { request_id: asked[0].0, from: node(40), answer, took: Span::ZERO });
        assert!(!words(&effects).contains(&"rated 40 Failed".to_owned()), "{effects:?}");
        assert_eq!(world.find("cpu>=2", 5), [usable]);
    }
}

#[test]
fn reconnected_node_gets_the_query_again() {
    let mut world = world();
    world.up(2);
    let first = requests(&world.discover(1, "cpu>=2", 5));
    let party = party(2);
    let role = Role::Node;
    let realm = Realm::Own;
    let again = requests(&world.handle(Input::Manager(ToDiscovery::EndpointUp { party, role, realm })));
    assert_eq!(
        (again.len(), again[0].1, again[0].2.query),
        (1, node(2), first[0].2.query),
        "the query must be the same"
    );
    // The first request is no longer open, so its response is ignored.
    assert!(world.answer(first[0].0, 2, Err(timeout())).is_empty());
    let out = world.answer(again[0].0, 2, Ok(flavours(vec![offer(2, 1, 4, 2)])));
    assert_eq!(words(&out), ["10", "11", "discovered 1 silent 0"]);
}

#[test]
fn supernode_defers_queries_after_a_start() {
    let mut world = supernode(Config::default());
    world.start();
    let out = world.list_from(1, 5, MEMBER, wide(1, "cpu>=1", 4));
    assert!(requests(&out).is_empty(), "{out:?}");
    assert!(!out.iter().any(|effect| matches!(effect, Effect::Reply { .. })), "{out:?}");
    // A connection to its own nodes does not end the wait.
    world.up(5);
    assert!(requests(&world.pass(Span::millis(200))).is_empty());
    world.up_partner(20, BETA);
    let asked = requests(&world.pass(Span::millis(200)));
    assert_eq!(asked.len(), 1);
    let out = world.answer(asked[0].0, 20, Ok(flavours(vec![of(BETA, offer(20, 4, 4, 2))])));
    assert_eq!(origins(&listed(&out)), [4]);

    // Without any connection, the response is sent while it is still useful.
    let mut world = supernode(Config::default());
    world.start();
    world.list_from(1, 5, MEMBER, wide(1, "cpu>=1", 4));
    let out = world.pass(Span::millis(1500));
    assert!(out.iter().any(|effect| matches!(effect, Effect::Reply { .. })), "{out:?}");
}
