//! The three clocks of a contract, the time to purchase a hold, and clock jumps.

use kernel::Span;
use manager_messages::{PeerOutcome, ToContract, ToRear};
use rear_proto::{
    Mode, Request, Response,
    message::{EndReason, Keepalive},
};

use super::{samples::*, world::*};
use crate::{Config, ContractState, Effect, Input, ReservationState};

/// Returns why a contract ended, at each party.
fn reasons(world: &World, contract: kernel::ContractId) -> (Option<EndReason>, Option<EndReason>) {
    (world.view(C, contract).reason, world.view(P, contract).reason)
}

#[test]
fn contract_without_peering_expires_on_both_sides() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.run(Span::millis(9_900));
    assert_eq!(reasons(&world, contract), (None, None));
    world.run(Span::millis(200));
    assert_eq!(reasons(&world, contract), (Some(EndReason::NotActivated), Some(EndReason::NotActivated)));
    assert_eq!(world.ends(1), [EndReason::NotActivated]);
    assert_eq!(world.view(C, contract).state, ContractState::Expired);
    world.check_idle();
}

#[test]
fn each_side_expires_without_messages() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.advance(Span::secs(11), false);
    assert_eq!(reasons(&world, contract), (Some(EndReason::NotActivated), Some(EndReason::NotActivated)));
    assert_eq!(world.used(P), 0);
}

#[test]
fn keepalives_keep_contract_live() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    world.run(Span::secs(600));
    assert_eq!(world.view(C, contract).state, ContractState::Active);
    assert_eq!(world.view(P, contract).state, ContractState::Active);
    world.check_idle();
}

#[test]
fn lease_expires_without_keepalives() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    world.run(Span::secs(100));
    let misses = |world: &World| world.nodes[C].manager.misses_keepalives(world.now, &contract);
    assert!(!misses(&world));
    // From here on, no message gets through.
    world.advance(Span::secs(35), false);
    assert!(misses(&world));
    assert!(world.view(C, contract).state == ContractState::Active);
    world.advance(Span::secs(26), false);
    assert_eq!(reasons(&world, contract), (Some(EndReason::Lost), Some(EndReason::Lost)));
    assert_eq!(world.ends(1), [EndReason::Lost]);
    assert_eq!(world.used(P), 0);
    let failed =
        |effect: &Effect| matches!(effect, Effect::Rear(ToRear::PeerObserved { outcome: PeerOutcome::Failed, .. }));
    assert!(world.nodes[C].effects.iter().any(failed));
}

#[test]
fn keepalive_renews_only_named_contracts() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    // The right party keeps naming another contract.
    for _ in 0..13 {
        let contracts = vec![kernel::ContractId([9; 16])];
        let request = Request::Keepalive(Keepalive { contracts: contracts.clone(), shares: Vec::new() });
        assert_eq!(world.request(P, id(C), request), Some(Response::Dead(contracts)));
        world.advance(Span::secs(5), false);
    }
    assert_eq!(world.view(P, contract).reason, Some(EndReason::Lost));
}

#[test]
fn foreign_keepalive_is_ignored() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    let request = Request::Keepalive(Keepalive { contracts: vec![contract], shares: Vec::new() });
    assert_eq!(world.request(P, signer(9).id(), request), Some(Response::Dead(vec![contract])));
}

#[test]
fn contract_reported_dead_is_closed_at_once() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    // The buyer loses all its data.
    world.nodes[C].tables.clear();
    world.crash(C);
    world.run(Span::secs(21));
    assert_eq!(world.view(P, contract).reason, Some(EndReason::Forgotten));
    assert_eq!(world.used(P), 0);
}

#[test]
fn a_term_ends_on_both_sides() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    world.run(Span::secs(3601));
    assert_eq!(reasons(&world, contract), (Some(EndReason::Expired), Some(EndReason::Expired)));
    assert_eq!(world.ends(1), [EndReason::Expired]);
    world.check_idle();
}

#[test]
fn a_buyer_ends_no_later_than_the_seller() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    world.advance(Span::secs(1), false);
    world.deliver_all();
    let contract = world.live(C)[0].id;
    world.activate(contract);
    // The buyer's term ends a second before the seller's.
    world.run(Span::millis(3_599_100));
    assert_eq!(reasons(&world, contract), (Some(EndReason::Expired), Some(EndReason::Expired)));
}

#[test]
fn a_hold_lapses_on_both_sides() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Hold));
    world.deliver_all();
    world.run(Span::millis(29_900));
    assert_eq!(world.used(P), 1);
    world.run(Span::millis(200));
    assert_eq!(world.used(P), 0);
    for node in [C, P] {
        let view = world.nodes[node].manager.reservations(world.now).next().unwrap();
        assert_eq!(view.state, ReservationState::Expired);
    }
    assert_eq!(world.ends(1), [EndReason::Expired]);
    world.purchase(1);
    assert_eq!(world.refusals(1), [rear_proto::Code::Expired]);
    world.check_idle();
}

#[test]
fn clock_jump_suspends_expiry_for_a_lease() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    world.now = world.now + Span::secs(300);
    for node in [C, P] {
        world.input(node, Input::ClockJumped);
    }
    world.run(Span::secs(59));
    assert_eq!(reasons(&world, contract), (None, None));
    world.run(Span::secs(120));
    assert_eq!(reasons(&world, contract), (None, None), "keepalives must have renewed both leases");
    world.check_idle();
}

#[test]
fn hold_can_be_purchased_after_clock_jump() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Hold));
    world.deliver_all();
    world.now = world.now + Span::secs(40);
    for node in [C, P] {
        world.input(node, Input::ClockJumped);
    }
    world.purchase(1);
    let Some((_, _, Request::Purchase(purchase))) = world.sent_requests.last() else { panic!("no PURCHASE") };
    assert_eq!(purchase.deadline, Span::millis(2500));
    world.run(Span::secs(1));
    assert_eq!(world.refusals(1), []);
    assert_eq!((world.live(C).len(), world.live(P).len()), (1, 1));
}

#[test]
fn lease_expires_after_clock_jump_without_keepalives() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    world.now = world.now + Span::secs(300);
    world.input(P, Input::ClockJumped);
    world.advance(Span::secs(59), false);
    assert_eq!(world.view(P, contract).reason, None);
    world.advance(Span::secs(2), false);
    assert_eq!(world.view(P, contract).reason, Some(EndReason::Lost));
}

#[test]
fn all_clocks_can_be_a_second_or_less() {
    let config = Config {
        lease: Span::millis(600),
        activate_within: Span::millis(300),
        purchase_within: Span::millis(300),
        ..Config::default()
    };
    let mut world = World::new(config);
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    world.buy(order_plan(id(P), 2, Mode::Hold));
    world.buy(order_plan(id(P), 3, Mode::Direct));
    world.deliver_all();
    assert_eq!(world.used(P), 3);
    world.run(Span::millis(400));
    assert_eq!(world.used(P), 1);
    world.advance(Span::millis(700), false);
    assert_eq!(world.used(P), 0);
}

#[test]
fn the_contracts_of_a_node_that_was_removed_end() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.buy(order_plan(id(P), 2, Mode::Hold));
    world.deliver_all();
    world.buy(order_plan(id(P), 3, Mode::Direct));
    world.in_transit.clear();
    world.input(P, Input::Manager(ToContract::MemberGone { node: id(C) }));
    world.input(C, Input::Manager(ToContract::MemberGone { node: id(P) }));
    assert_eq!(reasons(&world, contract), (Some(EndReason::Removed), Some(EndReason::Removed)));
    assert_eq!((world.ends(1), world.ends(2)), (vec![EndReason::Removed], vec![EndReason::Removed]));
    assert_eq!(world.refusals(3), [rear_proto::Code::NotAMember]);
    assert!(world.in_transit.is_empty(), "a removed node must get no messages: {:?}", world.in_transit);
    world.check_idle();
}

#[test]
fn pending_release_is_resent_on_reconnect() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    world.end(1);
    world.in_transit.clear();
    world.advance(Span::secs(25), false);
    world.in_transit.clear();
    world.input(C, Input::Manager(ToContract::PeerUp { node: id(P) }));
    world.deliver_all();
    assert_eq!(world.ends(1), [EndReason::Released]);
    world.check_idle();
}

#[test]
fn release_retries_end_after_a_lease() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    world.end(1);
    world.advance(Span::secs(59), false);
    assert_eq!(world.ends(1), []);
    world.advance(Span::secs(22), false);
    assert_eq!(world.ends(1), [EndReason::Released]);
    assert_eq!(world.nodes[C].manager.unsettled(), 0);
}

#[test]
fn lease_counts_from_sent_keepalive() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    // The provider sends no keepalive, and answers the borrower's only one late.
    while !world.in_transit.iter().any(|message| matches!(message, Message::Request { to: P, .. })) {
        world.advance(Span::millis(10), false);
    }
    world.in_transit.retain(|message| matches!(message, Message::Request { to: P, .. }));
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message);
    world.advance(Span::secs(4), false);
    let at = world.in_transit.iter().position(|message| matches!(message, Message::Response { .. })).unwrap();
    let answer = world.in_transit.remove(at).unwrap();
    world.deliver(answer);
    world.advance(Span::secs(55), false);
    assert_eq!(world.view(C, contract).reason, None);
    world.advance(Span::secs(2), false);
    assert_eq!(world.view(C, contract).reason, Some(EndReason::Lost));
}
