//! Holds and contracts that nobody uses: their firm time, and the pauses of their buyers.

use kernel::{Key, Span};
use manager_messages::ToRear;
use rear_proto::{Code, Mode};

use super::{chain_world::*, samples::*, world::*};
use crate::{Config, Effect};

/// Orders a hold; returns the pause that the seller demands instead.
fn hold(world: &mut World, key: u8) -> Option<Span> {
    world.buy(order_plan(id(P), key, Mode::Hold));
    world.deliver_all();
    world.nodes[C].effects.iter().find_map(|effect| match effect {
        Effect::Rear(ToRear::Refused { key: of, refusal, .. }) if *of == Key([key; 16]) => {
            assert_eq!(refusal.code(), Code::Overloaded, "{refusal}");
            refusal.retry_after
        }
        _ => None,
    })
}

/// Returns how often a node has reported a sale as unused, and how often as no longer so.
fn reports(world: &World, node: usize) -> [usize; 2] {
    [
        count(world, node, |effect| matches!(effect, Effect::Unused { .. })),
        count(world, node, |effect| matches!(effect, Effect::NotUnused { .. })),
    ]
}

#[test]
fn each_lapse_from_the_third_on_doubles_the_pause_up_to_its_limit_and_time_forgives() {
    let config = Config { max_pause: Span::secs(60), ..Config::default() };
    let mut world = World::new(config.clone());
    let mut keys = 1..;
    let mut pauses = Vec::new();
    for lapse in 1..=7 {
        assert_eq!(hold(&mut world, keys.next().unwrap()), None);
        world.run(config.purchase_within);
        if lapse > 2 {
            let pause = hold(&mut world, keys.next().unwrap()).unwrap();
            pauses.push(pause);
            world.run(pause);
        }
    }
    assert_eq!(pauses, [10, 20, 40, 60, 60].map(Span::secs));
    world.run(Span::secs(3600));
    for _ in 0..2 {
        assert_eq!(hold(&mut world, keys.next().unwrap()), None);
        world.run(config.purchase_within);
    }
}

#[test]
fn releasing_each_hold_in_time_avoids_no_pause() {
    let mut world = World::new(Config::default());
    let refused = (1..20).find(|key| {
        let pause = hold(&mut world, *key);
        world.run(Span::secs(9));
        world.end(*key);
        world.deliver_all();
        pause.is_some()
    });
    assert_eq!(refused, Some(7));
}

#[test]
fn crashes_with_several_holds_and_brief_holds_cost_no_pause() {
    let mut world = World::new(Config::default());
    for crash in [0, 4] {
        assert_eq!([1, 2, 3, 4].map(|key| hold(&mut world, crash + key)), [None; 4]);
        world.crash(C);
        world.run(Span::secs(31));
    }
    // An intent that waits for the rest of its capacity.
    for key in 10..200 {
        assert_eq!(hold(&mut world, key), None);
        world.run(Span::secs(3));
        world.end(key);
        world.run(Span::secs(5));
    }
}

#[test]
fn a_sale_is_unused_only_after_the_firm_time_that_each_promise_states() {
    let mut world = World::new(Config::default());
    let mut plan = order_plan(id(P), 1, Mode::Hold);
    plan.activate_within = Some(Span::secs(300));
    world.buy(plan);
    world.run(Span::millis(9999));
    assert_eq!(reports(&world, P), [0, 0]);
    world.run(Span::millis(1));
    world.purchase(1);
    world.run(Span::millis(9999));
    assert_eq!(reports(&world, P), [1, 1], "the contract is firm again");
    world.run(Span::millis(1));
    let contract = world.live(C)[0].id;
    let signed = &world.nodes[C].manager.contracts.get(&contract).unwrap().record.contract;
    assert_eq!(signed.claimed().unwrap().firm_for, Some(Span::secs(10)));
    world.activate(contract);
    assert_eq!(reports(&world, P), [2, 2]);
}

#[test]
fn a_relay_promises_no_longer_firm_time_than_its_seller() {
    let mut world = World::chain(Config { unused_share: 100, ..Config::default() });
    world.set_config(P4, Config { unused_grace: Span::secs(4), ..Config::default() });
    buy_through_chain(&mut world, 1, Mode::Direct);
    let signed = &world.nodes[C].manager.contracts.get(&world.live(C)[0].id).unwrap().record.contract;
    assert_eq!(signed.claimed().unwrap().firm_for, Some(Span::secs(4)));
}
