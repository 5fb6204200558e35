//! A manager resumes its work from its rows after a restart.

use kernel::{Manager as _, Span};
use manager_messages::{ToRear, ToVfabric};
use rear_proto::{Code, Mode, Table, message::EndReason};

use super::{samples::*, world::*};
use crate::{Config, Effect, Manager};

#[test]
fn live_contracts_resume_after_restart() {
    for node in [C, P] {
        let mut world = World::new(Config::default());
        let contract = world.buy_contract(1, Mode::Direct);
        world.activate(contract);
        world.run(Span::secs(100));
        let before = world.view(node, contract);
        world.nodes[node].effects.clear();
        world.crash(node);
        assert_eq!(world.routers(node), (1, 0));
        let restored = |effect: &Effect| matches!(effect, Effect::Rear(ToRear::Restored { .. }));
        assert_eq!(world.nodes[node].effects.iter().any(restored), node == C);
        let restored = |effect: &Effect| matches!(effect, Effect::Vfabric(ToVfabric::Restored { borrower, .. }) if *borrower == id(C));
        assert_eq!(world.nodes[node].effects.iter().any(restored), node == P);
        let after = world.view(node, contract);
        assert_eq!((after.digest, after.end), (before.digest, before.end));
        world.activate(contract);
        world.run(Span::secs(300));
        world.check_idle();
        assert_eq!(world.live(C).len(), 1);
    }
}

#[test]
fn contract_not_reactivated_within_a_lease_is_lost() {
    for node in [C, P] {
        let mut world = World::new(Config::default());
        let contract = world.buy_contract(1, Mode::Direct);
        world.activate(contract);
        world.crash(node);
        world.run(Span::secs(59));
        assert_eq!(world.live(node).len(), 1);
        world.run(Span::secs(2));
        assert_eq!(world.view(C, contract).reason, Some(EndReason::Lost));
        assert_eq!(world.view(P, contract).reason, Some(EndReason::Lost));
        world.check_idle();
    }
}

#[test]
fn a_long_time_to_activate_survives_a_restart() {
    let mut world = World::new(Config::default());
    let mut plan = order_plan(id(P), 1, Mode::Direct);
    plan.activate_within = Some(Span::secs(500));
    world.buy(plan);
    world.deliver_all();
    world.crash(P);
    world.crash(C);
    world.run(Span::secs(499));
    assert_eq!(world.live(C).len(), 1);
    world.run(Span::secs(2));
    assert_eq!(world.live(C).len(), 0);
    world.check_idle();
}

#[test]
fn repeat_after_seller_restart_gets_original_response() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = World::new(Config::default());
        world.buy(order_plan(id(P), 1, mode));
        world.nodes[P].crash_after_batch = true;
        let message = world.in_transit.pop_front().unwrap();
        world.deliver(message);
        assert_eq!(world.used(P), 1, "the grant must be stored before the response is sent");
        world.advance(Span::secs(4), false);
        world.deliver_all();
        assert_eq!(world.refusals(1), []);
        assert_eq!(world.used(P), 1);
        if mode == Mode::Direct {
            world.check_idle();
        }
    }
}

#[test]
fn holds_survive_restart_and_expire_on_time() {
    for node in [C, P] {
        let mut world = World::new(Config::default());
        world.buy(order_plan(id(P), 1, Mode::Hold));
        world.buy(order_plan(id(P), 2, Mode::Hold));
        world.deliver_all();
        world.crash(node);
        world.purchase(1);
        world.deliver_all();
        assert_eq!(world.live(C).len(), 1, "{:?}", world.refusals(1));
        world.activate(world.live(C)[0].id);
        world.run(Span::secs(31));
        assert_eq!(world.used(P), 1);
        assert_eq!(world.ends(2), [EndReason::Expired]);
        world.check_idle();
    }
}

#[test]
fn hold_expired_during_downtime_frees_capacity() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Hold));
    world.deliver_all();
    world.now = world.now + Span::secs(40);
    world.crash(P);
    assert_eq!(world.used(P), 0);
}

#[test]
fn term_expired_during_downtime_ends_at_start() {
    for node in [C, P] {
        let mut world = World::new(Config::default());
        let contract = world.buy_contract(1, Mode::Direct);
        world.activate(contract);
        world.nodes[node].effects.clear();
        world.now = world.now + Span::secs(4000);
        world.crash(node);
        assert_eq!(world.view(node, contract).reason, Some(EndReason::Expired));
        assert_eq!(world.routers(node).0, 0);
        world.run(Span::secs(1));
        world.check_idle();
    }
}

#[test]
fn request_lost_in_restart_ends_by_keepalive() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message);
    world.crash(C);
    world.deliver_all();
    assert_eq!((world.live(C).len(), world.live(P).len()), (0, 1));
    world.run(Span::secs(21));
    world.check_idle();
    assert_eq!(world.used(P), 0);
}

#[test]
fn unsent_release_is_sent_after_restart() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    world.nodes[C].crash_after_batch = true;
    world.end(1);
    assert!(!world.in_transit.is_empty(), "the RELEASE must be sent again at the start");
    world.deliver_all();
    assert_eq!(world.ends(1), [EndReason::Released]);
    world.check_idle();
    // After the response, it is not sent again.
    world.crash(C);
    assert!(world.in_transit.is_empty());
}

#[test]
fn closed_keys_stay_closed_for_an_hour_and_over_restarts() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    let (_, _, reserve) = world.sent_requests[0].clone();
    world.end(1);
    world.deliver_all();
    world.crash(P);
    let code =
        |answer| if let Some(rear_proto::Response::Refused(refusal)) = answer { Some(refusal.code()) } else { None };
    assert_eq!(code(world.request(P, id(C), reserve.clone())), Some(Code::Closed));
    let keys = |world: &World| world.nodes[P].tables.keys().filter(|(table, _)| *table == Table::Keys).count();
    world.run(Span::secs(3599));
    assert_eq!(keys(&world), 1);
    world.run(Span::secs(2));
    assert_eq!(keys(&world), 0);
    // By then, the order is too old to be used again.
    assert_eq!(code(world.request(P, id(C), reserve)), Some(Code::ClockSkew));
}

#[test]
fn renewals_survive_restart() {
    for node in [C, P] {
        let mut world = World::new(Config::default());
        let mut plan = order_plan(id(P), 1, Mode::Direct);
        (plan.renew, plan.term) = (true, Span::secs(300));
        world.buy(plan);
        world.deliver_all();
        let contract = world.live(C)[0].id;
        world.activate(contract);
        world.run(Span::secs(250));
        world.crash(node);
        assert_eq!(world.view(node, contract).renewals, 1);
        world.activate(contract);
        world.run(Span::secs(300));
        assert_eq!((world.view(C, contract).renewals, world.view(P, contract).renewals), (2, 2));
        world.check_idle();
    }
}

#[test]
fn unreadable_row_is_an_error() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Hold);
    world.end(1);
    world.deliver_all();
    for ((table, key), value) in &world.nodes[P].tables {
        let mut fresh: Manager = member(2, Config::default());
        for cut in 0..value.len() {
            assert!(fresh.restore(*table, key, &value[..cut]).is_err(), "{table:?} {cut}");
        }
        assert!(fresh.restore(*table, &[], value).is_err());
        assert!(fresh.restore(Table::Intents, key, value).is_err());
        assert_eq!(fresh.restore(*table, key, value), Ok(()));
    }
    let mut out = Vec::new();
    member(2, Config::default()).start(NOW, 2, &mut out);
    assert!(out.is_empty());
    assert_eq!(member(2, Config::default()).next_wake(), None);
}
