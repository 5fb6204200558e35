//! Tests of LIST_FLAVOURS at a supernode: which offers each viewer sees, which nodes are queried in turn, and when the
//! response is sent.

use crate::common::*;
use discovery::{Config, Effect, Input};
use kernel::{FlavourId, Span, Ticket};
use manager_messages::{NextHop, OrderRoute, ToDiscovery};
use rear_proto::{
    Code, Flavour,
    flavour::Party,
    local::{Caller, Realm},
    membership::Role,
    message::{List, Scope},
    price::Margin,
};

fn percent(text: &str) -> Margin {
    text.parse().unwrap()
}

fn open() -> Config {
    Config { expose: vec![expose(&["*"], "", false)], ..Config::default() }
}

/// Creates a supernode with its own offer 1, offer 2 of a reachable node, offer 3 of a node that can only dial out, and
/// offer 4 of beta. The members' offers are added as if they had been advertised.
fn stocked(config: Config) -> World {
    let mut world = supernode(config);
    world.own(offer(ME, 1, 4, 4));
    for (n, id) in [(2, 2), (3, 3)] {
        let mut offered = offer(n, id, 4, 8);
        let mut party = party(n);
        if n == 3 {
            offered.provider.addresses.clear();
            party.addresses.clear();
        }
        world.handle(Input::Manager(ToDiscovery::EndpointUp { party, role: Role::Node, realm: Realm::Own }));
        world.add_advertised(offered);
    }
    world.up_partner(20, BETA);
    world.receive_offers(20, vec![of(BETA, offer(20, 4, 4, 2))]);
    world
}

fn by_origin(flavours: &[Flavour], id: u8) -> Flavour {
    flavours.iter().find(|flavour| flavour.origin == origin(id)).unwrap().clone()
}

#[test]
fn members_see_all_offers_and_dial_out_nodes_through_the_supernode() {
    let mut world = stocked(Config { margin: percent("10%"), ..Config::default() });
    let shown = world.shown_to_member(1, "cpu>=1");
    assert_eq!(origins(&shown), [4, 1, 2, 3]);
    assert_eq!(by_origin(&shown, 1), offer(ME, 1, 4, 4), "the supernode's own offer must be unchanged");
    let near = by_origin(&shown, 2);
    assert_eq!((near.id, near.provider, near.owner), (FlavourId([2; 16]), party(2), node(2)));
    let dialling = by_origin(&shown, 3);
    assert_eq!((dialling.id, dialling.provider, dialling.owner), (FlavourId([3; 16]), party(ME), node(3)));
    assert_eq!(dialling.price, offer(3, 3, 4, 8).price, "offers of the domain must have no margin");
    let foreign = by_origin(&shown, 4);
    assert_ne!(foreign.id, FlavourId([4; 16]));
    assert_eq!((foreign.provider, foreign.owner, foreign.domain), (party(ME), node(ME), domain(BETA)));
    assert_eq!((foreign.epoch, foreign.price.amount.0), (offer(20, 4, 4, 2).epoch, 2_200_000));
}

#[test]
fn forwarded_offers_have_their_remaining_lifetime() {
    let mut world = stocked(Config::default());
    world.pass(Span::secs(20));
    let shown = world.shown_to_member(1, "cpu>=1");
    for (id, left) in [(1, 60), (2, 40), (3, 40), (4, 40)] {
        assert_eq!(by_origin(&shown, id).expires_in, Span::secs(left), "{id}");
    }
}

#[test]
fn filters_apply_to_the_visible_form() {
    let mut world = stocked(Config { margin: percent("10%"), ..open() });
    // Half of the offer costs 1 EUR at beta and 1.1 EUR here.
    assert_eq!(origins(&world.shown_to_member(1, "cpu>=4, price<=1EUR/h")), [0; 0]);
    assert_eq!(origins(&world.shown_to_member(2, "cpu>=4, price<=1.1EUR/h")), [4]);
    assert_eq!(origins(&world.shown_to_member(3, "domain=beta")), [4]);
    assert_eq!(origins(&world.shown_to_member(7, "cpu>=4, price>=1.1EUR/h, domain=beta")), [4]);
    // Partners see this domain as the owner of all offers; the supernode's own offers have no margin.
    assert_eq!(origins(&world.shown_to(GAMMA, 4, "domain=alpha")), [1, 2, 3]);
    assert_eq!(
        origins(&world.shown_to(GAMMA, 5, "cpu>=4, price<=4EUR/h")),
        [1],
        "with the margin, the others cost 4.4 EUR"
    );
    assert_eq!(origins(&world.shown_to(GAMMA, 6, "cpu>=4, price<=4.4EUR/h")), [1, 2, 3]);
}

#[test]
fn sender_does_not_see_its_own_offers() {
    let mut world = stocked(Config::default());
    let list = List { scope: Scope::Domain, ..list(1, "cpu>=1", 9) };
    assert_eq!(origins(&listed(&world.list_from(1, 2, MEMBER, list))), [1, 3]);
}

#[test]
fn partners_see_only_exposed_offers() {
    let rule = |what: &str| expose(&["beta"], what, false);
    let resale = |what: &str| expose(&["gamma"], what, true);
    for (rules, to_beta, to_gamma) in [
        (vec![], vec![], vec![]),
        (vec![rule("")], vec![1, 2, 3], vec![]),
        (vec![expose(&["*"], "", false)], vec![1, 2, 3], vec![1, 2, 3]),
        (vec![expose(&["*"], "tag=public", false)], vec![], vec![]),
        // A price in a rule refers to the price without margin; of two rules, an offer needs to match only one.
        (vec![rule("price<=4EUR/h, cpu>=8")], vec![1], vec![]),
        (vec![rule("price<=4EUR/h, cpu>=8"), rule("cpu>=8")], vec![1, 2, 3], vec![]),
        // Beta's offer is passed on to gamma only with resale, and never to beta.
        (vec![resale("")], vec![], vec![4, 1, 2, 3]),
        (vec![expose(&["*"], "", true)], vec![1, 2, 3], vec![4, 1, 2, 3]),
        (vec![resale("domain=alpha")], vec![], vec![1, 2, 3]),
        (vec![resale("domain=beta")], vec![], vec![4]),
        // A resale rule for some offers does not turn another rule into a resale rule.
        (vec![expose(&["gamma"], "", false), resale("domain=alpha")], vec![], vec![1, 2, 3]),
    ] {
        let mut world = stocked(Config { expose: rules.clone(), ..Config::default() });
        assert_eq!(origins(&world.shown_to(BETA, 1, "cpu>=1")), to_beta, "{rules:?}");
        assert_eq!(origins(&world.shown_to(GAMMA, 2, "cpu>=1")), to_gamma, "{rules:?}");
        assert_eq!(origins(&world.shown_to(BETA, 3, "")), to_beta, "{rules:?}");
        // Nor to another supernode of beta.
        let list = List { limit: 64, ..wide(4, "cpu>=1", 0) };
        assert_eq!(origins(&listed(&world.list_from(4, 21, caller(BETA), list))), to_beta, "{rules:?}");
    }
}

#[test]
fn suspended_partner_sees_nothing() {
    let mut world = stocked(open());
    let off = manager_messages::Partner { on: false, ..partner(BETA, &[20]) };
    world.handle(Input::Manager(ToDiscovery::Partners([off].into())));
    assert_eq!(origins(&world.shown_to(BETA, 1, "")), [0; 0]);
    for caller in [Caller::Partner { domain: BETA, on: false }, Caller::Visitor { domain: BETA }, Caller::Stranger] {
        assert_eq!(words(&world.list_from(2, 20, caller, wide(2, "", 4))), ["refuse NotAMember"]);
    }
    // A plain node refuses partners.
    let mut plain = world_with(open());
    plain.own(offer(ME, 1, 4, 4));
    assert_eq!(words(&plain.list_from(1, 20, caller(BETA), wide(1, "", 4))), ["refuse NotAMember"]);
}

#[test]
fn partners_see_the_supernode_as_provider() {
    let mut world = stocked(Config { margin: percent("25%"), ..open() });
    let shown = world.shown_to(GAMMA, 1, "cpu>=1");
    for flavour in &shown {
        assert_eq!((&flavour.provider, flavour.owner, &flavour.domain), (&party(ME), node(ME), &domain(ALPHA)));
        assert!(![1, 2, 3].map(|id| FlavourId([id; 16])).contains(&flavour.id));
    }
    let prices: Vec<_> = [1, 2, 3].map(|id| by_origin(&shown, id).price.amount.0).into();
    // Its own offers are sold at their price; the margin is on offers passed on.
    assert_eq!(prices, [4_000_000, 10_000_000, 10_000_000]);
}

#[test]
fn ids_resolve_only_for_their_viewers() {
    let mut world = stocked(Config { margin: percent("10%"), ..open() });
    let inward = by_origin(&world.shown_to_member(1, ""), 4).id;
    let outward: Vec<_> = world.shown_to(GAMMA, 2, "").iter().map(|flavour| (flavour.origin, flavour.id)).collect();
    let outward = |id: u8| outward.iter().find(|(of, _)| *of == origin(id)).unwrap().1;
    let onward = |seller: Party, id: u8, margin: &str, abroad| {
        OrderRoute::Onward(Box::new(NextHop { seller, flavour: FlavourId([id; 16]), margin: percent(margin), abroad }))
    };
    let nowhere = Party { addresses: vec![], ..party(3) };
    for (id, caller, expected) in [
        (FlavourId([1; 16]), MEMBER, Some(OrderRoute::Here(FlavourId([1; 16])))),
        // The member may be unable to reach a node that has addresses.
        (FlavourId([2; 16]), MEMBER, Some(onward(party(2), 2, "0%", false))),
        (FlavourId([3; 16]), MEMBER, Some(onward(nowhere.clone(), 3, "0%", false))),
        (FlavourId([4; 16]), MEMBER, None),
        (inward, MEMBER, Some(onward(party(20), 4, "10%", true))),
        (outward(1), caller(GAMMA), Some(OrderRoute::Here(FlavourId([1; 16])))),
        (outward(2), caller(GAMMA), Some(onward(party(2), 2, "10%", false))),
        (outward(3), caller(GAMMA), Some(onward(nowhere, 3, "10%", false))),
        // Internal ids are unknown to partners, partners' ids are unknown inside, and partners' offers are not resold.
        (FlavourId([1; 16]), caller(GAMMA), None),
        (inward, caller(GAMMA), None),
        (outward(1), MEMBER, None),
        (outward(1), Caller::Partner { domain: GAMMA, on: false }, None),
        (outward(1), Caller::Stranger, None),
    ] {
        let route = world.resolve(id, caller);
        match expected {
            Some(expected) => assert_eq!(route, Ok(expected), "{id} {caller:?}"),
            None => {
                let refusal = route.unwrap_err();
                assert_eq!(refusal.code(), Code::NotFound);
                assert_eq!(refusal.text(), format!("flavour {id} is not offered here"));
            }
        }
    }
    // The refusal is the same for hidden and for missing flavours.
    let mut closed = stocked(Config::default());
    let refusal = closed.resolve(outward(1), caller(GAMMA)).unwrap_err();
    assert_eq!(refusal.text(), format!("flavour {} is not offered here", outward(1)));
}

#[test]
fn resold_offer_resolves_to_its_seller() {
    let mut world = stocked(Config { expose: vec![expose(&["gamma"], "", true)], ..Config::default() });
    let id = by_origin(&world.shown_to(GAMMA, 1, ""), 4).id;
    let seller = party(20);
    let onward = NextHop { seller, flavour: FlavourId([4; 16]), margin: Margin::default(), abroad: true };
    assert_eq!(world.resolve(id, caller(GAMMA)), Ok(OrderRoute::Onward(Box::new(onward))));
    assert_eq!(world.resolve(id, caller(BETA)).unwrap_err().code(), Code::NotFound);
}

#[test]
fn id_resolves_to_the_fastest_reachable_supernode() {
    let mut world = stocked(Config::default());
    world.up_partner(21, BETA);
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(20) }));
    world.receive_offers(21, vec![of(BETA, offer(21, 4, 4, 2))]);
    world.handle(Input::Manager(ToDiscovery::EndpointUp {
        party: party(20),
        role: Role::Supernode,
        realm: Realm::Partner(BETA),
    }));
    let shown = world.shown_to_member(1, "domain=beta");
    assert_eq!(origins(&shown), [4], "two paths must give one offer");
    let seller = |world: &mut World| match world.resolve(shown[0].id, MEMBER) {
        Ok(OrderRoute::Onward(onward)) => number(&onward.seller.node),
        other => panic!("{other:?}"),
    };
    let first = seller(&mut world);
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(first) }));
    assert_eq!(seller(&mut world), 41 - first, "an unreachable supernode must be skipped");
    assert_eq!(world.shown_to_member(2, "domain=beta")[0].id, shown[0].id);
}

#[test]
fn aliases_are_the_same_after_a_restart() {
    for secret_first in [true, false] {
        let mut world = stocked(open());
        let inward = by_origin(&world.shown_to_member(1, ""), 4).id;
        let outward = by_origin(&world.shown_to(GAMMA, 2, ""), 2).id;
        world.pass(Span::secs(2));
        let mut next = world_as(Role::Supernode, open());
        next.now = world.now;
        let secret = Input::Manager(ToDiscovery::Secret(rear_proto::local::DomainSecret([7; 32])));
        if secret_first {
            next.handle(secret.clone());
        }
        for row in world.rows.iter().filter(|row| row.value.is_some()) {
            next.manager.restore(row.table, &row.key, row.value.as_ref().unwrap()).unwrap();
        }
        next.start();
        next.handle(Input::Manager(ToDiscovery::Partners([partner(BETA, &[20, 21]), partner(GAMMA, &[30])].into())));
        next.handle(secret);
        assert!(matches!(next.resolve(inward, MEMBER), Ok(OrderRoute::Onward(_))), "{secret_first}");
        assert!(matches!(next.resolve(outward, caller(GAMMA)), Ok(OrderRoute::Onward(_))), "{secret_first}");
        assert_eq!(by_origin(&next.shown_to_member(3, ""), 4).id, inward);
    }
}

#[test]
fn query_is_forwarded_to_each_partner_once() {
    let mut world = supernode(Config { margin: percent("10%"), ..Config::default() });
    world.own(offer(ME, 1, 4, 4));
    world.up_partner(20, BETA);
    world.up_partner(21, BETA);
    world.up_partner(30, GAMMA);
    let effects = world.list_from(1, 5, MEMBER, wide(1, "cpu>=2, latency<=9, price<=9EUR/h", 4));
    let asked = requests(&effects);
    assert_eq!(words(&effects)[..3], ["8", "advertised", "partners"]);
    assert_eq!(asked.len(), 2, "one supernode of each partner must be queried");
    for (_, _, list) in &asked {
        assert_eq!((list.query.0, list.hops_left, list.scope), ([1; 16], 3, Scope::Partners));
        assert_eq!(list.selector, selector("cpu>=2, price<=9EUR/h"));
        assert_eq!((list.deadline, list.trail.len()), (Span::millis(1900), 1));
    }
    let beta = number(&asked.iter().find(|(_, to, _)| *to != node(30)).unwrap().1);
    let request_id = |n: u8| asked.iter().find(|(_, to, _)| *to == node(n)).unwrap().0;
    assert!(world.answer(request_id(beta), beta, Ok(flavours(vec![of(BETA, offer(beta, 4, 4, 2))]))).is_empty());
    let effects = world.answer(request_id(30), 30, Ok(flavours(vec![of(GAMMA, offer(30, 5, 4, 1))])));
    assert_eq!(words(&effects), ["10", "9", "list [5 4 1]"]);
    assert!(world.pass(Span::secs(1)).is_empty());
    assert_eq!(
        words(&world.list_from(2, 5, MEMBER, wide(1, "cpu>=2", 4))),
        ["8", "9", "list [5 4 1]"],
        "a repeat must get the same response"
    );
}

#[test]
fn query_is_not_forwarded_without_need_or_permission() {
    let sell_on = Config { expose: vec![expose(&["*"], "", true)], ..Config::default() };
    for (what, config, caller, list, passed) in [
        ("allowed", open(), MEMBER, wide(1, "cpu>=2", 1), true),
        ("no hops are left", open(), MEMBER, wide(1, "cpu>=2", 0), false),
        ("the own domain is enough", open(), MEMBER, List { scope: Scope::Domain, ..wide(1, "", 4) }, false),
        ("there is enough", open(), MEMBER, List { limit: 1, ..wide(1, "cpu>=2", 4) }, false),
        ("there is no time", open(), MEMBER, List { deadline: Span::millis(200), ..wide(1, "", 4) }, false),
        ("it has passed many nodes", open(), MEMBER, List { trail: vec![[1; 16]; 16], ..wide(1, "", 4) }, false),
        ("it is disabled", Config { ask_partners: false, ..open() }, MEMBER, wide(1, "", 4), false),
        ("a partner's query stays here", open(), caller(GAMMA), wide(1, "cpu>=2", 4), false),
        ("except with resale", sell_on, caller(GAMMA), wide(1, "cpu>=2", 4), true),
    ] {
        let mut world = supernode(config);
        world.own(offer(ME, 1, 4, 4));
        world.up_partner(20, BETA);
        world.up_partner(30, GAMMA);
        let effects = world.list_from(1, 30, caller, list);
        let asked: Vec<_> = requests(&effects).iter().map(|(_, to, _)| number(to)).collect();
        assert_eq!(!asked.is_empty(), passed, "{what}");
        assert_eq!(words(&effects).iter().any(|word| word.starts_with("list")), !passed, "{what}");
        if caller != MEMBER {
            assert!(!asked.contains(&30), "the sender must not be queried");
        }
    }
}

#[test]
fn repeat_joins_a_waiting_query_and_others_get_a_loop_refusal() {
    let mut world = supernode(open());
    world.up_partner(20, BETA);
    let asked = requests(&world.list_from(1, 5, MEMBER, wide(1, "cpu>=2", 4)));
    assert!(world.list_from(2, 5, MEMBER, wide(1, "cpu>=2", 4)).is_empty(), "a repeat must wait, too");
    assert_eq!(words(&world.list_from(3, 6, MEMBER, wide(1, "cpu>=2", 4))), ["refuse LoopDetected"]);
    assert_eq!(words(&world.list_from(4, 20, caller(BETA), asked[0].2.clone())), ["refuse LoopDetected"]);
    let effects = world.answer(asked[0].0, 20, Ok(flavours(vec![of(BETA, offer(20, 4, 4, 2))])));
    assert_eq!(words(&effects), ["10", "10", "9", "list [4]", "9", "list [4]"]);
    let tickets: Vec<_> = effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Reply { ticket, .. } => Some(*ticket),
            _ => None,
        })
        .collect();
    assert_eq!(tickets, [Ticket(1), Ticket(2)]);
    // The trail contains this node's own mark, with a query id that it has not received.
    let sent = requests(&world.discover(1, "cpu>=3", 5)).remove(0).2;
    assert_eq!(words(&world.list_from(5, 20, caller(BETA), sent)), ["refuse LoopDetected"]);
}

#[test]
fn silent_partner_is_counted_and_does_not_block_others() {
    let mut world = supernode(open());
    world.own(offer(ME, 1, 4, 4));
    world.up_partner(20, BETA);
    world.up_partner(30, GAMMA);
    let asked = requests(&world.list_from(1, 5, MEMBER, wide(1, "cpu>=2", 4)));
    let gamma = asked.iter().find(|(_, to, _)| *to == node(30)).unwrap();
    let said = rear_proto::message::Flavours { silent: 2, ..flavours(vec![of(GAMMA, offer(30, 5, 4, 1))]) };
    assert!(world.answer(gamma.0, 30, Ok(said)).is_empty());
    assert!(world.pass(Span::millis(1899)).is_empty());
    assert_eq!(
        words(&world.pass(Span::millis(1))),
        ["10", "9", "list [5 1] silent 3"],
        "beta and two nodes behind gamma must count as silent"
    );
}

#[test]
fn second_supernode_of_a_partner_is_queried_after_a_failure() {
    let mut world = supernode(open());
    world.up_partner(20, BETA);
    world.up_partner(21, BETA);
    let asked = requests(&world.list_from(1, 5, MEMBER, wide(1, "cpu>=2", 4)));
    let first = number(&asked[0].1);
    let again = requests(&world.answer(asked[0].0, first, Err(Code::Unavailable.into())));
    assert_eq!(number(&again[0].1), 41 - first);
    assert_ne!(again[0].2.query, asked[0].2.query, "the retry must have its own query id");
    let offered = of(BETA, offer(41 - first, 4, 4, 1));
    let effects = world.answer(again[0].0, 41 - first, Ok(flavours(vec![offered])));
    assert_eq!(words(&effects), ["10", "9", "list [4] silent 1"]);
    // The next query prefers the supernode that did not fail.
    let next = requests(&world.list_from(2, 5, MEMBER, wide(2, "cpu>=3", 4)));
    assert_eq!(number(&next[0].1), 41 - first);
}

#[test]
fn equal_queries_of_one_viewer_are_forwarded_once() {
    let sell_on = Config { expose: vec![expose(&["*"], "", true)], ..Config::default() };
    let mut world = supernode(sell_on);
    world.up_partner(20, BETA);
    let asked = requests(&world.list_from(1, 5, MEMBER, wide(1, "cpu>=2", 4)));
    assert_eq!(asked.len(), 1);
    for n in 2..40 {
        let effects = world.list_from(u64::from(n), 50 + n, MEMBER, wide(n, "cpu>=2", 4));
        assert_eq!(words(&effects), ["8", "advertised", "partners"], "{n}");
    }
    let other = world.list_from(90, 30, caller(GAMMA), wide(90, "cpu>=2", 4));
    assert_eq!(requests(&other).len(), 1, "each viewer needs its own query");
    let effects = world.answer(asked[0].0, 20, Ok(flavours(vec![of(BETA, offer(20, 4, 4, 2))])));
    assert_eq!(words(&effects).iter().filter(|word| *word == "list [4]").count(), 39);
    assert!(world.pass(Span::millis(1)).is_empty());
}

#[test]
fn excluded_ids_are_translated_for_partners() {
    let mut world = stocked(Config { expose: vec![expose(&["*"], "", true)], ..Config::default() });
    world.up_partner(30, GAMMA);
    let inward = by_origin(&world.shown_to_member(1, ""), 4).id;
    let inner = FlavourId([2; 16]);
    let list = List { exclude: vec![inner, inward], ..wide(2, "cpu>=2", 4) };
    let effects = world.list_from(2, 5, MEMBER, list);
    for (_, to, list) in requests(&effects) {
        let expected: &[FlavourId] = if to == node(20) { &[FlavourId([4; 16])] } else { &[] };
        assert_eq!(list.exclude, expected, "{}", number(&to));
    }
    for (request_id, to, _) in requests(&effects) {
        let said = if to == node(20) { vec![of(BETA, offer(20, 6, 4, 1))] } else { vec![] };
        let effects = world.answer(request_id, number(&to), Ok(flavours(said)));
        if !effects.is_empty() {
            assert_eq!(words(&effects).last().unwrap(), "list [6 1 3]", "excluded offers must not be listed");
        }
    }
    // This node's own query translates the excluded ids in the same way.
    let own = requests(&world.discover_but(9, "cpu>=3", 5, &[4, 2]));
    assert!(own.iter().all(|(_, to, list)| list.exclude.len() == usize::from(*to == node(20))));
}

#[test]
fn copied_origin_hides_an_offer_only_until_it_is_excluded() {
    let mut world = stocked(Config::default());
    world.up_partner(30, GAMMA);
    world.receive_offers(30, vec![of(GAMMA, Flavour { origin: origin(4), ..offer(30, 9, 4, 1) })]);
    let shown = world.shown_to_member(1, "cpu>=1");
    assert_eq!(by_origin(&shown, 4).domain, domain(GAMMA), "the cheaper path must be shown");
    let list = List { exclude: vec![by_origin(&shown, 4).id], ..wide(2, "cpu>=1", 0) };
    let shown = listed(&world.list_from(2, 5, MEMBER, list));
    assert_eq!(by_origin(&shown, 4).domain, domain(BETA));
    // REAR gets all paths at once.
    assert_eq!(world.find("price<=2EUR/h, cpu>=4", 9), [9, 4]);
}

#[test]
fn offers_of_former_partners_are_dropped() {
    let mut world = stocked(Config::default());
    assert_eq!(origins(&world.shown_to_member(1, "domain=beta")), [4]);
    world.handle(Input::Manager(ToDiscovery::Partners([partner(GAMMA, &[30])].into())));
    assert_eq!(origins(&world.shown_to_member(2, "domain=beta")), [0; 0]);
    assert_eq!(world.manager.candidates(world.now).count(), 2);
}

#[test]
fn messages_to_partners_contain_no_internal_ids() {
    let sell_on = Config { expose: vec![expose(&["*"], "", true)], margin: percent("1%"), ..Config::default() };
    let mut world = stocked(sell_on);
    world.up_partner(30, GAMMA);
    let inside: Vec<(String, Vec<u8>)> = [2u8, 3, 5]
        .into_iter()
        .map(|n| (format!("node {n}"), node(n).0.to_vec()))
        .chain((1..=3u8).map(|id| (format!("flavour {id}"), vec![id; 16])))
        .chain([("an address".to_owned(), party(2).addresses[0].clone().into_bytes())])
        .collect();
    let clean = |bytes: &[u8], what: &str| {
        for (name, inner) in &inside {
            assert!(!bytes.windows(inner.len()).any(|part| part == inner), "{name} in {what}");
        }
    };
    let mut seen = 0;
    let mut check = |effects: &[Effect]| {
        for effect in effects {
            match effect {
                Effect::SendRequest { to, request, .. } if to.node != node(2) && to.node != node(3) => {
                    seen += 1;
                    clean(&rear_proto::wire::codec::encode(request), "a query");
                }
                Effect::Reply { answer, ticket: Ticket(20..) } => {
                    seen += 1;
                    clean(&rear_proto::wire::codec::encode(answer), "a response");
                }
                _ => {}
            }
        }
    };
    let exclude = vec![FlavourId([2; 16]), FlavourId([1; 16])];
    check(&world.list_from(1, 5, MEMBER, List { exclude: exclude.clone(), ..wide(101, "cpu>=2", 4) }));
    check(&world.list_from(21, 30, caller(GAMMA), wide(102, "cpu>=2", 4)));
    check(&world.list_from(22, 20, caller(BETA), wide(103, "", 0)));
    check(&world.discover_but(7, "cpu>=3", 5, &[1, 2, 3]));
    check(&world.pass(Span::secs(3)));
    assert!(seen >= 7, "{seen}");
}

#[test]
fn offers_of_a_partner_that_has_suspended_this_domain_are_dropped() {
    let mut world = supernode(Config::default());
    world.handle(Input::Manager(ToDiscovery::Partners([partner(BETA, &[20])].into())));
    world.up_partner(20, BETA);
    let asked = requests(&world.discover(1, "", 5));
    world.answer(asked[0].0, 20, Ok(flavours(vec![of(BETA, offer(20, 1, 4, 2))])));
    assert_eq!(world.find("", 5), [1]);
    world.pass(Span::secs(5));
    let asked = requests(&world.discover(2, "cpu>=2", 5));
    let effects = world.answer(asked[0].0, 20, Err(Code::NotAMember.into()));
    assert_eq!(words(&effects).last().unwrap(), "discovered 2 silent 0");
    assert_eq!(world.find("", 5), [0; 0]);
}

#[test]
fn domains_have_the_names_of_this_node() {
    let mut world = stocked(Config::default());
    // Beta calls itself like this domain. Its local name is dock.
    let itself = rear_proto::flavour::Domain { key: BETA, name: "alpha".to_owned() };
    let dock = manager_messages::Partner { domain: itself.clone(), name: "dock".to_owned(), ..partner(BETA, &[20]) };
    world.handle(Input::Manager(ToDiscovery::Partners([dock].into())));
    let later = at_epoch(offer(20, 4, 4, 2), 2);
    for (at, offered) in [None, Some(Flavour { domain: itself, ..later })].into_iter().enumerate() {
        offered.into_iter().for_each(|offered| world.receive_offers(20, vec![offered]));
        let query = 10 * (at as u8 + 1);
        assert_eq!(origins(&world.shown_to_member(query, "domain=dock")), [4]);
        assert_eq!(origins(&world.shown_to_member(query + 1, "domain=alpha")), [1, 2, 3]);
        assert_eq!(origins(&world.shown_to_member(query + 2, "domain not in (dock)")), [1, 2, 3]);
        assert_eq!(origins(&world.shown_to_member(query + 3, "domain=beta")), [0; 0], "nobody here knows this name");
        assert_eq!(origins(&world.shown_to_member(query + 4, &format!("domain={BETA}"))), [4]);
    }
    // Across the border, each domain is its key.
    for (asked, sent) in [
        ("domain=dock", format!("domain={BETA}")),
        ("domain in (Dock, alpha)", format!("domain in ({BETA}, {ALPHA})")),
        ("domain not in (nobody)", format!("domain not in ({ALPHA})")),
    ] {
        let queries = requests(&world.operator(asked, 9, false));
        assert_eq!(queries.iter().map(|(_, _, list)| list.selector.to_string()).collect::<Vec<_>>(), [sent]);
    }
}

#[test]
fn a_partner_named_like_this_domain_is_known_by_its_key() {
    let mut world = stocked(Config::default());
    let same = manager_messages::Partner { name: "Alpha".to_owned(), ..partner(BETA, &[20]) };
    world.handle(Input::Manager(ToDiscovery::Partners([same].into())));
    assert_eq!(origins(&world.shown_to_member(1, "domain=alpha")), [1, 2, 3]);
    let shown = world.shown_to_member(2, &format!("domain={BETA}"));
    assert_eq!(by_origin(&shown, 4).domain.name, BETA.to_string());
}
