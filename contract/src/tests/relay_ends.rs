//! How a relay's contracts and holds end, and how they survive a restart, along a chain of four.

use kernel::{ContractId, Span};
use manager_messages::{ToContract, ToNetwork};
use rear_proto::{Code, Mode, Request, Response, Table, message::EndReason};

use super::{chain_world::*, samples::*, world::*};
use crate::{ContractState, Effect, Input};

#[test]
fn release_is_confirmed_when_provider_capacity_is_free() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        world.frees_at_once = false;
        buy_through_chain(&mut world, 1, mode);
        world.activate_chain();
        world.end(1);
        world.deliver_all();
        world.free_at(SC);
        world.free_at(SP);
        world.deliver_all();
        assert_eq!(world.ends(1), [], "the workloads have not stopped yet");
        assert_eq!(live_counts(&world), [0, 0, 0, 0], "the contracts must have ended");
        world.free_at(P4);
        world.deliver_all();
        assert_eq!(world.ends(1), [EndReason::Released]);
        world.check_chain();
    }
}

#[test]
fn any_node_can_end_the_whole_chain() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        buy_through_chain(&mut world, 1, mode);
        world.activate_chain();
        world.end(1);
        world.run(Span::secs(1));
        assert_eq!(live_counts(&world), [0; 4]);
        world.check_chain();
        for node in [SC, SP, P4] {
            let mut world = chain();
            buy_through_chain(&mut world, 1, mode);
            world.activate_chain();
            let allocation = *world.nodes[node].grants.keys().next().unwrap();
            world.input(node, Input::Manager(ToContract::Evict { allocation }));
            world.run(Span::secs(1));
            assert_eq!(world.ends(1), [EndReason::Released]);
            assert_eq!(live_counts(&world), [0; 4]);
            assert!(reasons(&world).concat().iter().all(|reason| *reason == EndReason::Released));
            world.check_chain();
        }
    }
}

#[test]
fn vacated_chain_lasts_until_its_provider_ends_it_or_the_time_is_over() {
    for is_obeyed in [true, false] {
        let mut world = chain();
        buy_through_chain(&mut world, 1, Mode::Direct);
        world.activate_chain();
        let [forwarded, sold] = [SP, P4].map(|node| *world.nodes[node].grants.keys().next().unwrap());
        world.input(SP, Input::Manager(ToContract::Vacate { allocation: forwarded }));
        world.run(Span::secs(50));
        assert_eq!(live_counts(&world), [1, 2, 2, 1]);
        if is_obeyed {
            world.input(P4, Input::Manager(ToContract::Evict { allocation: sold }));
        }
        world.run(Span::secs(if is_obeyed { 1 } else { 20 }));
        assert_eq!(world.ends(1), [EndReason::Released]);
        assert_eq!(live_counts(&world), [0; 4]);
        world.check_chain();
    }
}

#[test]
fn chain_without_peering_expires_at_every_hop() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.run(Span::secs(11));
    assert_eq!(live_counts(&world), [0; 4]);
    assert_eq!(world.ends(1), [EndReason::NotActivated]);
    world.check_chain();
}

#[test]
fn late_grant_after_timeout_is_released() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        world.buy(order_plan(id(SC), 1, mode));
        for _ in 0..2 {
            let message = world.in_transit.pop_front().unwrap();
            world.deliver(message);
        }
        let late = world.in_transit.pop_front().unwrap();
        world.advance(Span::millis(2450), false);
        assert_eq!(world.nodes[P4].grants.len(), 0);
        world.deliver(late);
        assert_eq!(world.used(P4), 1);
        world.run(Span::secs(1));
        assert_eq!(world.refusals(1), [Code::Timeout]);
        assert_eq!(world.used(P4), 0, "the capacity must be released before the contract lapses");
        world.check_chain();
        // The key of an order that was given up stays closed.
        let (_, _, reserve) = world.sent_requests[0].clone();
        let Some(Response::Refused(refusal)) = world.request(SC, id(C), reserve) else { panic!("expected a refusal") };
        assert_eq!(refusal.code(), Code::Closed);
    }
}

#[test]
fn order_survives_one_lost_message() {
    for mode in [Mode::Direct, Mode::Hold] {
        for lost in 0..12 {
            let mut world = chain();
            let mut count = 0;
            let mut deliver_all = |world: &mut World| {
                for _ in 0..40 {
                    while let Some(message) = world.in_transit.pop_front() {
                        if count != lost {
                            world.deliver(message);
                        }
                        count += 1;
                    }
                    world.advance(Span::millis(100), false);
                }
            };
            world.buy(order_plan(id(SC), 1, mode));
            deliver_all(&mut world);
            if mode == Mode::Hold {
                world.purchase(1);
                deliver_all(&mut world);
            }
            assert_eq!(
                (live_counts(&world), world.refusals(1)),
                ([1, 2, 2, 1], vec![]),
                "{mode:?}: message {lost} is lost"
            );
            world.check_chain();
        }
    }
}

#[test]
fn release_of_pending_order_ends_it_at_every_hop() {
    for mode in [Mode::Direct, Mode::Hold] {
        for delivered in 1..6 {
            let mut world = chain();
            world.buy(order_plan(id(SC), 1, mode));
            for _ in 0..delivered {
                let message = world.in_transit.pop_front().unwrap();
                world.deliver(message);
            }
            world.end(1);
            world.run(Span::secs(1));
            assert_eq!(world.ends(1), [EndReason::Released]);
            assert_eq!((live_counts(&world), world.used(P4)), ([0; 4], 0), "after {delivered} messages");
            world.check_chain();
        }
    }
}

#[test]
fn restarted_relay_repeats_identical_order() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        world.buy(order_plan(id(SC), 1, mode));
        let message = world.in_transit.pop_front().unwrap();
        world.deliver(message);
        // The provider grants, but the response is lost, and SC forgets its request.
        world.deliver_all_except(SC);
        world.crash(SC);
        assert_eq!(world.used(P4), 1);
        world.advance(Span::secs(4), true);
        assert_eq!(world.refusals(1), []);
        let orders: Vec<_> = world
            .sent_requests
            .iter()
            .filter_map(|(from, _, request)| match request {
                Request::Reserve(reserve) if *from == SC => Some(reserve.order.digest()),
                _ => None,
            })
            .collect();
        assert_eq!((orders.len(), orders[0]), (2, orders[1]));
        if mode == Mode::Direct {
            assert_eq!(live_counts(&world), [1, 2, 2, 1]);
            world.check_chain();
            // The contract counts from the first request, as it does at the next hop.
            let ends = |node: usize| {
                let mut contracts = world.nodes[node].manager.contracts.iter();
                contracts.find(|entry| entry.order.buyer == id(SC)).unwrap().ends()
            };
            assert!(ends(SC) <= ends(SP), "{} {}", ends(SC).0, ends(SP).0);
        }
        assert_eq!(world.used(P4), 1);
    }
}

#[test]
fn restarted_relay_reactivates_after_both_keepalives() {
    for relay in [SC, SP] {
        let mut world = chain();
        buy_through_chain(&mut world, 1, Mode::Direct);
        world.activate_chain();
        world.crash(relay);
        assert!(world.live(relay).iter().all(|view| view.state == ContractState::Signed));
        assert_eq!(count(&world, relay, |effect| matches!(effect, Effect::Network(ToNetwork::Join { .. }))), 2);
        world.run(Span::secs(25));
        assert!(world.live(relay).iter().all(|view| view.state == ContractState::Active));
        assert_eq!(world.nodes[relay].grants.values().next().unwrap().forwarding, Some(true));
        world.run(Span::secs(300));
        assert_eq!(live_counts(&world), [1, 2, 2, 1]);
        world.check_chain();
    }
}

#[test]
fn removed_neighbour_ends_chain() {
    for (at, gone) in [(SC, SP), (SP, SC), (SC, C), (SP, P4)] {
        for mode in [Mode::Direct, Mode::Hold] {
            let mut world = chain();
            buy_through_chain(&mut world, 1, mode);
            world.activate_chain();
            world.input(at, Input::Manager(ToContract::MemberGone { node: id(gone) }));
            world.run(Span::secs(100));
            assert_eq!(live_counts(&world), [0; 4]);
            world.check_chain();
        }
    }
}

#[test]
fn removed_next_hop_fails_order_at_once() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        world.buy(order_plan(id(SC), 1, mode));
        if mode == Mode::Hold {
            world.deliver_all();
            world.purchase(1);
        }
        let message = world.in_transit.pop_front().unwrap();
        world.deliver(message);
        assert_eq!(world.nodes[SC].manager.unsettled(), 2, "a received and a sent request must be pending");
        world.input(SC, Input::Manager(ToContract::MemberGone { node: id(SP) }));
        world.deliver_all();
        assert_eq!(world.refusals(1), [Code::Unavailable]);
        assert!(world.nodes[SC].manager.seller.sales().is_empty());
        world.run(Span::secs(100));
        assert_eq!(world.used(P4), 0);
        world.check_chain();
    }
}

#[test]
fn broken_link_ends_chain_on_both_sides() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    world.run(Span::secs(30));
    world.cut = Some((SC, SP));
    world.run(Span::secs(130));
    assert_eq!(world.ends(1), [EndReason::Lost]);
    assert_eq!(live_counts(&world), [0; 4]);
    assert!(reasons(&world).concat().iter().all(|reason| *reason == EndReason::Lost), "{:?}", reasons(&world));
    world.check_chain();
}

#[test]
fn relay_contract_without_counterpart_ends_at_start() {
    // A crash can't cause this, because both rows are in one batch. A damaged table can.
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    let front = world.live(SC).into_iter().find(|view| view.buyer == id(C)).unwrap();
    let back = world.live(SC).into_iter().find(|view| view.id != front.id).unwrap();
    let lost = |id: ContractId| move |(_, key): &(Table, Vec<u8>)| key[..] != *id.as_bytes();
    world.nodes[SC].tables.retain(|key, _| lost(back.id)(key));
    world.crash(SC);
    assert_eq!(live_counts(&world)[SC], 0, "the contract must end at the start, not after a lease");
    world.run(Span::secs(100));
    assert_eq!(live_counts(&world), [0; 4]);
    world.check_chain();
}

#[test]
fn relay_hold_without_counterpart_is_released_at_start() {
    for buyer in [C, SC] {
        let mut world = chain();
        world.buy(order_plan(id(SC), 1, Mode::Hold));
        world.deliver_all();
        assert_eq!(world.used(P4), 1);
        let of = |key: &[u8]| key.starts_with(id(buyer).as_bytes());
        let holds = |(table, key): &(Table, Vec<u8>)| *table == Table::Reservations && of(key);
        let before = world.nodes[SC].tables.len();
        world.nodes[SC].tables.retain(|row, _| !holds(row));
        assert_eq!(world.nodes[SC].tables.len(), before - 1);
        world.crash(SC);
        world.run(Span::secs(5));
        assert!(
            world.nodes[SC].manager.seller.sales().is_empty(),
            "the hold must end at the start, not when it lapses"
        );
        let held = |node: usize| world.nodes[node].manager.holds.iter().filter(|(_, hold)| hold.end.is_none()).count();
        assert_eq!(held(SC), 0);
        let other = if buyer == C { P4 } else { C };
        assert_eq!(held(other), 0, "the other party must be told");
        world.run(Span::secs(60));
        world.nodes[SC].grants.retain(|_, grant| grant.contract.is_some());
        world.check_chain();
    }
}

#[test]
fn failed_forwarded_purchase_ends_all_holds() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Hold));
    world.deliver_all();
    world.input(P4, Input::Storage { ok: false });
    world.purchase(1);
    world.run(Span::secs(1));
    assert_eq!(world.refusals(1), [Code::Storage]);
    assert_eq!((live_counts(&world), world.used(P4)), ([0; 4], 0));
    world.check_chain();
}

#[test]
fn hold_ended_by_provider_ends_at_every_hop() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Hold));
    world.deliver_all();
    let allocation = *world.nodes[P4].grants.keys().next().unwrap();
    world.input(P4, Input::Manager(ToContract::Evict { allocation }));
    world.run(Span::secs(1));
    assert_eq!(world.ends(1), [EndReason::Released]);
    assert!([SC, SP].iter().all(|node| world.nodes[*node].grants.is_empty()));
    world.check_chain();
}

#[test]
fn restarted_relay_does_not_confirm_release_early() {
    for mode in [Mode::Direct, Mode::Hold] {
        for purchased in [true, false] {
            let mut world = chain();
            world.frees_at_once = false;
            world.buy(order_plan(id(SC), 1, mode));
            world.deliver_all();
            if purchased && mode == Mode::Hold {
                world.purchase(1);
                world.deliver_all();
            }
            world.end(1);
            for _ in 0..2 {
                let message = world.in_transit.pop_front().unwrap();
                world.deliver(message);
            }
            world.crash(SC);
            world.free_at(SC);
            world.free_at(SP);
            world.advance(Span::millis(900), true);
            world.input(C, Input::Manager(ToContract::PeerUp { node: id(SC) }));
            world.deliver_all();
            world.free_at(SP);
            world.deliver_all();
            assert_eq!(world.ends(1), [], "the capacity is not free yet");
            world.free_at(P4);
            world.deliver_all();
            assert_eq!(world.ends(1), [EndReason::Released]);
            world.check_chain();
        }
    }
}

#[test]
fn restarted_relay_confirms_release_when_capacity_is_free() {
    for last in [SC, SP, P4] {
        let mut world = chain();
        world.frees_at_once = false;
        buy_through_chain(&mut world, 1, Mode::Direct);
        world.activate_chain();
        world.crash(SC);
        world.crash(SP);
        world.end(1);
        world.deliver_all();
        for node in [SC, SP, P4].into_iter().filter(|node| *node != last) {
            world.free_at(node);
            world.deliver_all();
        }
        assert_eq!(world.ends(1), []);
        world.free_at(last);
        world.deliver_all();
        assert_eq!(world.ends(1), [EndReason::Released]);
        world.check_chain();
    }
}

#[test]
fn restarted_relay_needs_both_keepalives() {
    for (relay, cut) in [(SC, (SC, SP)), (SC, (C, SC)), (SP, (SP, P4))] {
        let mut world = chain();
        buy_through_chain(&mut world, 1, Mode::Direct);
        world.activate_chain();
        world.cut = Some(cut);
        world.crash(relay);
        world.run(Span::secs(50));
        assert!(world.live(relay).iter().all(|view| view.state == ContractState::Signed), "{relay} {cut:?}");
        world.run(Span::secs(100));
        assert!(reasons(&world)[relay].iter().all(|reason| *reason == EndReason::Lost));
        assert_eq!(live_counts(&world), [0; 4]);
    }
}

#[test]
fn unwanted_grant_is_released_at_once() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        world.buy(order_plan(id(SC), 1, mode));
        for _ in 0..4 {
            let message = world.in_transit.pop_front().unwrap();
            world.deliver(message);
        }
        let answer = world.in_transit.pop_front().unwrap();
        assert!(matches!(answer, Message::Response { to: SC, .. }));
        // SC has not noticed yet that its request timed out.
        world.now = world.now + Span::millis(2600);
        world.deliver(answer);
        world.run(Span::secs(1));
        assert_eq!(world.used(P4), 0);
        assert_eq!(live_counts(&world), [0; 4]);
        world.check_chain();
    }
}
