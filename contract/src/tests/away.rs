//! Contracts that last without contact.

use kernel::{Manager as _, Span};
use manager_messages::{OrderPlan, PeerOutcome, ToContract, ToRear, ToVfabric};
use rear_proto::{Mode, Trace, message::EndReason};

use super::{chain_world::*, samples::*, world::*};
use crate::{Config, Effect, Input};

const HOUR: Span = Span::secs(3600);

/// Orders a contract with a term of an hour that lasts for this time without contact.
fn plan(seller: usize, away: Span) -> OrderPlan {
    let plan = order_plan(id(seller), 1, Mode::Direct);
    OrderPlan { term: plan.renewal.plus(away), away, renew: true, ..plan }
}

fn buy(config: Config, away: Span) -> World {
    let mut world = World::new(config);
    world.buy(plan(P, away));
    world.deliver_all();
    world.activate(world.live(C)[0].id);
    world
}

fn failures(world: &World, node: usize) -> usize {
    let failed = |effect: &&Effect| {
        matches!(effect, Effect::Rear(ToRear::PeerObserved { outcome: PeerOutcome::Failed | PeerOutcome::Silent, .. }))
    };
    world.nodes[node].effects.iter().filter(failed).count()
}

/// Connects the nodes again after a cut.
fn connect(world: &mut World) {
    world.cut = None;
    for (node, other) in [(C, P), (P, C)] {
        world.input(node, Input::Manager(ToContract::PeerUp { node: id(other) }));
    }
    world.run(Span::secs(30));
}

#[test]
fn a_night_without_contact_ends_nothing_and_costs_no_rating() {
    let mut world = buy(Config::default(), HOUR.times(12));
    for _ in 0..3 {
        world.cut = Some((C, P));
        world.run(HOUR.times(10));
        assert_eq!([C, P].map(|node| world.live(node).len()), [1, 1]);
        connect(&mut world);
        world.run(HOUR.times(2));
    }
    world.check_idle();
    assert_eq!([C, P].map(|node| failures(&world, node)), [0, 0]);
}

#[test]
fn capacity_of_a_vanished_buyer_is_free_after_the_agreed_time_even_if_the_seller_restarts() {
    for restarts in [false, true] {
        let mut world = buy(Config::default(), HOUR.times(12));
        world.cut = Some((C, P));
        for hour in 0..12 {
            assert_eq!(world.used(P), 1, "{hour}");
            world.run(HOUR.divided(2));
            if restarts {
                world.crash(P);
            }
            world.run(HOUR.divided(2));
        }
        // The term ends a contract whose time begins anew with each restart.
        world.run(HOUR.plus(Span::secs(60)));
        assert_eq!((world.used(P), failures(&world, P)), (0, 0));
        connect(&mut world);
        assert_eq!((world.live(C).len(), failures(&world, C)), (0, 0));
        world.check_idle();
    }
}

#[test]
fn the_term_always_outlasts_the_time_without_contact() {
    let away = HOUR.times(12);
    let mut world = buy(Config::default(), away);
    for _ in 0..100 {
        world.run(HOUR.divided(2));
        let [left_here, left_there] = [C, P].map(|node| world.now.until(world.live(node)[0].end));
        assert!(left_here >= away, "{left_here}");
        assert!(left_here == left_there, "{left_here}");
        assert!(left_here <= away.plus(HOUR.times(2)), "{left_here}");
    }
}

#[test]
fn a_seller_grants_at_most_its_own_limits() {
    let config = Config { max_away: HOUR.times(2), max_term: HOUR.times(4), ..Config::default() };
    let mut world = buy(config, HOUR.times(12));
    assert_eq!(world.now.until(world.live(C)[0].end), HOUR.times(4));
    world.cut = Some((C, P));
    world.run(HOUR.times(2).plus(Span::secs(60)));
    assert_eq!([C, P].map(|node| world.live(node).len()), [0, 0]);
}

#[test]
fn without_an_agreement_a_contract_ends_after_a_lease() {
    for (max_away, away) in [(Span::ZERO, HOUR), (HOUR, Span::ZERO)] {
        let mut world = buy(Config { max_away, ..Config::default() }, away);
        world.cut = Some((C, P));
        world.run(Span::secs(61));
        assert_eq!([C, P].map(|node| world.live(node).len()), [0, 0]);
        assert_eq!([C, P].map(|node| failures(&world, node)), [1, 1]);
    }
}

#[test]
fn a_silent_seller_learns_of_the_end_when_it_is_back() {
    let mut world = buy(Config::default(), HOUR.times(12));
    world.cut = Some((C, P));
    world.run(Span::secs(30));
    world.end(1);
    assert!(world.ends(1).is_empty());
    world.run(Span::secs(61));
    assert_eq!(world.ends(1), [EndReason::Released], "REAR must not wait longer than a lease");
    assert_eq!(world.nodes[C].manager.unsettled(), 0);
    for node in [C, P] {
        world.run(HOUR.times(2));
        world.crash(node);
    }
    assert_eq!(world.used(P), 1);
    connect(&mut world);
    assert_eq!(world.used(P), 0);
    world.check_idle();
}

#[test]
fn a_relay_grants_less_than_the_next_hop() {
    let mut world = chain();
    world.buy(plan(SC, HOUR.times(12)));
    world.deliver_all();
    let away = |world: &World, hop: usize| {
        let bought = world.live(hop).into_iter().find(|view| view.buyer == id(hop)).unwrap();
        world.nodes[hop].manager.contracts.get(&bought.id).unwrap().away
    };
    let granted = [C, SC, SP].map(|hop| away(&world, hop).unwrap());
    assert!(granted[0] < granted[1], "{granted:?}");
    assert!(granted[1] < granted[2], "{granted:?}");
    assert!(granted[0].plus(Span::secs(5)) > HOUR.times(12), "{granted:?}");
    // If one hop grants nothing, the whole chain ends after a lease.
    let mut world = chain();
    world.set_config(SP, Config { max_away: Span::ZERO, ..Config::default() });
    world.set_config(P4, Config { max_away: Span::ZERO, ..Config::default() });
    world.buy(plan(SC, HOUR.times(12)));
    world.deliver_all();
    assert_eq!([C, SC, SP].map(|hop| away(&world, hop)), [None; 3]);
    assert!(world.nodes[C].manager.next_wake().is_some());
}

/// The allocation of a stored contract without an away time is named after its order.
#[test]
fn an_allocation_keeps_its_id_when_its_seller_begins_to_grant_away_times() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = World::new(Config::default());
        world.set_config(P, Config { max_away: Span::ZERO, ..Config::default() });
        let plan = OrderPlan { mode, ..plan(P, HOUR) };
        let expected = crate::allocation::node(&crate::record::OrderName { buyer: id(C), key: plan.key });
        world.buy(plan);
        world.deliver_all();
        world.set_config(P, Config::default());
        world.crash(P);
        if mode == Mode::Hold {
            world.purchase(1);
            world.deliver_all();
            world.crash(P);
        }
        let contract = world.live(P)[0].id;
        let borrower = id(C);
        world.input(P, Input::Manager(ToContract::LookUp { inquiry: 1, contract, borrower, trace: Trace::None }));
        let found = world.nodes[P].effects.iter().find_map(|effect| match effect {
            Effect::Vfabric(ToVfabric::LookedUp { found, .. }) => found.as_ref(),
            _ => None,
        });
        assert_eq!(found.map(|found| found.allocation), Some(expected), "{mode:?}");
    }
}

#[test]
fn a_later_order_leads_to_the_allocation_with_its_data_even_on_a_full_disk() {
    let reserved = |world: &World| world.nodes[P].grants.keys().copied().collect::<Vec<_>>();
    let mut world = World::new(Config::default());
    let first = plan(P, Span::ZERO);
    let later = OrderPlan { key: kernel::Key([2; 16]), channel: Some(first.key), ..plan(P, HOUR) };
    world.buy(first);
    world.deliver_all();
    let name = world.nodes[P].manager.data_name(&world.live(P)[0].id).unwrap();
    let allocation = reserved(&world)[0];
    assert_ne!(name, allocation);
    world.input(P, Input::Manager(ToContract::DataAt { name, allocation: Some(allocation) }));
    world.end(1);
    world.deliver_all();
    world.free();

    world.input(P, Input::Storage { ok: false });
    // A deletion needs no capacity.
    world.buy(OrderPlan { partition: kernel::Resources::default(), ..later });
    world.deliver_all();
    assert_eq!((world.live(P).len(), reserved(&world)), (1, vec![allocation]));
}

#[test]
fn a_relay_grants_at_most_its_own_limits() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        world.set_config(SC, Config { max_away: HOUR.times(2), max_term: HOUR.times(4), ..Config::default() });
        world.buy(OrderPlan { mode, ..plan(SC, HOUR.times(12)) });
        world.deliver_all();
        if mode == Mode::Hold {
            world.purchase(1);
            world.deliver_all();
        }
        let bought = world.nodes[C].manager.contracts.get(&world.live(C)[0].id).unwrap();
        assert_eq!((bought.term, bought.away), (HOUR.times(4), Some(HOUR.times(2))), "{mode:?}");
    }
}

#[test]
fn the_first_term_counts_towards_the_longest_duration() {
    let mut world = buy(Config { max_total_term: HOUR.times(2), ..Config::default() }, HOUR.times(12));
    world.run(HOUR.times(2).minus(Span::secs(1)));
    assert_eq!(world.live(P).len(), 1);
    world.run(Span::secs(2));
    assert_eq!([C, P].map(|node| world.live(node).len()), [0, 0]);
}
