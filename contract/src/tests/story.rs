//! The normal workflows: agree, use, renew, release.

use kernel::{Key, RequestId, Span, Ticket};
use manager_messages::{PeerOutcome, ToContract, ToNetwork, ToRear, ToVfabric};
use rear_proto::{Mode, message::EndReason, story::Action};

use super::{samples::*, world::*};
use crate::{Config, ContractState, Effect, Input, ReservationState};

#[test]
fn direct_agreement_is_one_exchange() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Direct));
    assert_eq!(world.in_transit.len(), 1);
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message);
    assert_eq!(world.in_transit.len(), 1);
    world.deliver_all();
    let ours = world.live(C);
    let theirs = world.live(P);
    assert_eq!(ours.len(), 1);
    assert_eq!(ours[0].digest, theirs[0].digest);
    assert_eq!((ours[0].start, ours[0].end), (theirs[0].start, theirs[0].end));
    assert_eq!(world.steps(P), [Action::ContractDrawn, Action::ContractAnswered]);
    assert_eq!(world.steps(C), [Action::ReserveSent, Action::ContractStored]);
    assert_eq!((world.routers(C), world.routers(P)), ((1, 0), (1, 0)));
    assert_eq!(world.used(P), 1);
    world.check_idle();
}

#[test]
fn both_ends_of_the_channel_know_each_others_key() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    let router = |node: usize| {
        let effects = world.nodes[node].effects.iter();
        let mut found = effects.filter_map(|effect| match effect {
            Effect::Network(ToNetwork::Deploy { peer, remote_key, .. }) => Some((peer.node, *remote_key)),
            _ => None,
        });
        found.next().unwrap()
    };
    let public = |number: u8| rear_proto::tunnel::offered(&signer(number), &Key([1; 16]));
    assert_eq!(router(C), (id(P), public(2)));
    assert_eq!(router(P), (id(C), public(1)));
}

#[test]
fn a_hold_is_purchased_in_a_second_exchange() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Hold));
    world.deliver_all();
    assert!(world.live(C).is_empty());
    assert!(world.live(P).is_empty());
    assert_eq!(world.used(P), 1);
    for node in [C, P] {
        let held: Vec<_> = world.nodes[node].manager.reservations(world.now).collect();
        assert_eq!(held[0].state, ReservationState::Held);
        assert_eq!(held[0].purchase_within, Span::secs(30));
    }
    world.purchase(1);
    world.deliver_all();
    assert_eq!(world.live(C)[0].digest, world.live(P)[0].digest);
    let state = |node: usize| world.nodes[node].manager.reservations(world.now).next().unwrap().state;
    assert_eq!((state(C), state(P)), (ReservationState::Purchased, ReservationState::Purchased));
    world.check_idle();
}

#[test]
fn rear_is_notified_of_hold_and_contract() {
    let mut world = World::new(Config::default());
    world.buy_contract(3, Mode::Hold);
    let notifications: Vec<&str> = world.nodes[C]
        .effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Rear(ToRear::Held { request: RequestId(3), .. }) => Some("held"),
            Effect::Rear(ToRear::Signed { request: RequestId(3), .. }) => Some("signed"),
            _ => None,
        })
        .collect();
    assert_eq!(notifications, ["held", "signed"]);
}

#[test]
fn a_refusal_reaches_rear_with_its_reason() {
    let mut world = World::new(Config::default());
    let mut plan = order_plan(id(P), 1, Mode::Direct);
    plan.partition = cores(POOL + 1);
    world.buy(plan);
    world.deliver_all();
    assert_eq!(world.refusals(1), [rear_proto::Code::Unavailable]);
    assert_eq!(world.used(P), 0);
    world.check_idle();
}

#[test]
fn release_is_confirmed_when_capacity_is_free() {
    let mut world = World::new(Config::default());
    world.frees_at_once = false;
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    world.end(1);
    assert_eq!(world.routers(C), (1, 1), "the buyer's router must be removed at once");
    world.deliver_all();
    assert_eq!(world.ends(1), [], "the workloads have not stopped yet");
    world.free();
    world.deliver_all();
    assert_eq!(world.ends(1), [EndReason::Released]);
    assert_eq!(world.view(C, contract).state, ContractState::Released);
    assert_eq!(world.view(P, contract).state, ContractState::Released);
    world.check_idle();
}

#[test]
fn release_is_confirmed_after_time_limit() {
    let mut world = World::new(Config::default());
    world.frees_at_once = false;
    world.buy_contract(1, Mode::Direct);
    world.end(1);
    world.run(Span::secs(14));
    assert_eq!(world.ends(1), []);
    world.run(Span::secs(2));
    assert_eq!(world.ends(1), [EndReason::Released]);
}

#[test]
fn pending_order_can_be_ended() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = World::new(Config::default());
        world.buy(order_plan(id(P), 1, mode));
        world.end(1);
        world.deliver_all();
        assert_eq!(world.ends(1), [EndReason::Released]);
        assert_eq!(world.refusals(1), []);
        world.check_idle();
    }
}

#[test]
fn a_held_reservation_can_be_ended() {
    let mut world = World::new(Config::default());
    world.buy(order_plan(id(P), 1, Mode::Hold));
    world.deliver_all();
    world.end(1);
    world.deliver_all();
    assert_eq!(world.ends(1), [EndReason::Released]);
    let state = |node: usize| world.nodes[node].manager.reservations(world.now).next().unwrap().state;
    assert_eq!((state(C), state(P)), (ReservationState::Released, ReservationState::Released));
    world.check_idle();
}

#[test]
fn ending_twice_is_confirmed_at_once() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    world.end(1);
    world.deliver_all();
    world.end(1);
    world.end(9);
    assert_eq!(world.ends(1), [EndReason::Released, EndReason::Released]);
    assert_eq!(world.ends(9), [EndReason::Released]);
}

#[test]
fn a_contract_in_use_is_renewed_before_its_term_ends() {
    let mut world = World::new(Config::default());
    let mut plan = order_plan(id(P), 1, Mode::Direct);
    (plan.renew, plan.term) = (true, Span::secs(300));
    world.buy(plan);
    world.deliver_all();
    let contract = world.live(C)[0].id;
    world.activate(contract);
    let end = world.view(C, contract).end;
    world.run(Span::secs(190));
    assert_eq!(world.view(C, contract).end, end);
    world.run(Span::secs(20));
    assert_eq!(world.view(C, contract).end, end + Span::secs(300));
    assert_eq!(world.view(P, contract).end, end + Span::secs(300));
    world.run(Span::secs(600));
    assert!(world.view(C, contract).renewals >= 2);
    world.check_idle();
}

#[test]
fn manual_renewal_responds_to_operator() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.input(C, Input::RenewByHand { ticket: Ticket(7), contract });
    world.deliver_all();
    let done = |effect: &Effect| matches!(effect, Effect::Respond { ticket: Ticket(7), result: Ok(()) });
    assert!(world.nodes[C].effects.iter().any(done));
    assert_eq!(world.view(P, contract).renewals, 1);
    // The seller can't renew a contract, and nobody can renew an unknown one.
    for (node, contract) in [(P, contract), (C, kernel::ContractId([1; 16]))] {
        world.input(node, Input::RenewByHand { ticket: Ticket(8), contract });
        let refused = |effect: &Effect| matches!(effect, Effect::Respond { ticket: Ticket(8), result: Err(_) });
        assert!(world.nodes[node].effects.iter().any(refused));
    }
}

#[test]
fn completed_contract_improves_rating() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    world.end(1);
    world.deliver_all();
    for node in [C, P] {
        let kept =
            |effect: &Effect| matches!(effect, Effect::Rear(ToRear::PeerObserved { outcome: PeerOutcome::Kept, .. }));
        assert_eq!(world.nodes[node].effects.iter().filter(|effect| kept(effect)).count(), 1);
    }
}

#[test]
fn a_signed_contract_is_found_for_its_borrower_alone() {
    let mut world = World::new(Config::default());
    let contract = world.buy_contract(1, Mode::Direct);
    let mut found = |node: usize, borrower: usize| {
        let trace = rear_proto::Trace::None;
        world.input(node, Input::Manager(ToContract::LookUp { inquiry: 1, contract, borrower: id(borrower), trace }));
        match world.nodes[node].effects.pop() {
            Some(Effect::Vfabric(ToVfabric::LookedUp { found, .. })) => found.map(|found| found.borrower),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(found(P, C), Some(id(C)));
    assert_eq!(found(P, P), None);
    assert_eq!(found(C, C), None);
}
