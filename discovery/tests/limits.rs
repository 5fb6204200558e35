//! Tests that reach the limits on numbers of offers.

use crate::{
    common::*,
    feeds::own,
    net::{self, Net},
};
use discovery::{Config, Effect};
use kernel::Span;
use rear_proto::{local::Realm, membership::Role};

#[test]
fn responses_and_queries_are_for_a_limited_number_of_offers() {
    let mut world = world_with(Config { answer_limit: 2, ..Config::default() });
    (1..=5).for_each(|id| world.own(offer(1, id, 8, 1)));
    assert_eq!(listed(&world.list_from_member(2, list(1, "", 9))).len(), 2);
    world.up(2);
    assert_eq!(requests(&world.discover(1, "cpu>=2", 9))[0].2.limit, 2);
}

#[test]
fn a_supernode_keeps_more_candidates_up_to_its_own_limit() {
    let mut net = Net::new();
    let config = Config { candidates: 1, candidates_at_supernode: 3, ..Config::default() };
    net.node(net::domain(1), Role::Supernode, config);
    net.node(net::domain(1), Role::Node, Config::default());
    (0..5).for_each(|id| own(&mut net, id, 1));
    net.connect(0, 1);
    net.pass(Span::secs(30));
    assert_eq!(net.view(0).len(), 3);
}

#[test]
fn more_candidates_of_a_supernode_are_kept_up_to_a_limit() {
    let mut world = world_with(Config { candidates_per_provider: 1, candidates_per_supernode: 3, ..Config::default() });
    world.up_as(10, Role::Supernode, Realm::Own);
    world.receive_offers(10, (1..=5).map(|id| offer(10, id, 4, 1)).collect());
    assert_eq!(world.find("", 9).len(), 3);
}

#[test]
fn an_explanation_names_a_limited_number_of_offers() {
    let mut world = world_with(Config { explained: 2, ..Config::default() });
    world.up(2);
    let asked = requests(&world.operator("cpu>=99", 9, true));
    let effects = world.answer(asked[0].0, 2, Ok(flavours((1..=5).map(|id| offer(2, id, 4, 1)).collect())));
    let Some(Effect::Respond { found, .. }) = effects.last() else { panic!("{effects:?}") };
    assert_eq!(found.ruled_out.len(), 2);
}

#[test]
fn a_feed_carries_a_limited_number_of_offers() {
    let mut net = Net::new();
    net.node(net::domain(1), Role::Supernode, Config::default());
    net.node(net::domain(1), Role::Node, Config { feed_offers: 3, ..Config::default() });
    (0..5).for_each(|id| own(&mut net, id, 1));
    net.connect(0, 1);
    net.pass(Span::secs(30));
    (5..9).for_each(|id| own(&mut net, id, 1));
    net.pass(Span::secs(30));
    assert_eq!(net.view(0).len(), 3);
}
