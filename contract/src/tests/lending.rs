//! Notices and standby orders, along a chain of four nodes.

use kernel::{FlavourId, Key, RequestId, Span};
use manager_messages::{OrderPlan, ToContract, ToRear};
use rear_proto::{Code, Mode, Response, Signed, Trace, lending::STANDBY_TIMEOUT};

use super::{chain_world::*, samples::*, world::*};
use crate::{Effect, Input};

const STANDBY: Key = Key([77; 16]);

/// Places a standby order with the next node of the chain.
fn stand_by(world: &mut World, buyer: usize, key: u8) {
    let wish = Box::new(OrderPlan { standby: Some(STANDBY), ..order_plan(id(buyer + 1), key, Mode::Direct) });
    world.input(buyer, Input::Manager(ToContract::Start { request: RequestId(key.into()), wish, trace: Trace::None }));
    world.deliver_all();
}

/// Returns the ids of the withdrawals that reach the provider's REAR.
fn withdraw(world: &mut World, buyer: usize) -> Vec<Key> {
    world.input(buyer, Input::Manager(ToContract::WithdrawStandby { standby: STANDBY }));
    world.deliver_all();
    let withdrawn =
        |effect| if let Effect::Rear(ToRear::Withdrawn { standby }) = effect { Some(standby) } else { None };
    world.nodes[P4].effects.drain(..).filter_map(withdrawn).collect()
}

fn notices(world: &World) -> Vec<Option<Span>> {
    [C, SC, SP, P4].into_iter().flat_map(|node| world.live(node)).map(|view| view.notice).collect()
}

#[test]
fn each_hop_signs_the_providers_notice() {
    for mode in [Mode::Direct, Mode::Hold] {
        for notice in [None, Some(Span::ZERO), Some(Span::secs(120))] {
            let mut world = chain();
            world.notice = notice;
            buy_through_chain(&mut world, 1, mode);
            assert_eq!(notices(&world), [notice; 6]);
        }
    }
}

#[test]
fn purchase_keeps_the_notice_of_its_hold_across_a_restart() {
    let mut world = chain();
    world.notice = Some(Span::secs(120));
    world.buy(order_plan(id(SC), 1, Mode::Hold));
    world.deliver_all();
    world.notice = Some(Span::ZERO);
    world.crash(P4);
    world.purchase(1);
    world.deliver_all();
    assert_eq!(notices(&world), [Some(Span::secs(120)); 6]);
}

#[test]
fn buyer_rejects_a_notice_that_the_hold_did_not_have() {
    let mut world = World::new(crate::Config::default());
    world.buy(order_plan(id(P), 1, Mode::Hold));
    world.deliver_all();
    world.purchase(1);
    let purchase = world.in_transit.pop_front().unwrap();
    world.deliver(purchase);
    let Some(Message::Response { answer: Response::Contract(signed), .. }) = world.in_transit.front_mut() else {
        panic!("expected a contract")
    };
    let mut contract = signed.claimed().unwrap().clone();
    contract.notice = Some(Span::ZERO);
    *signed = Signed::new(contract, &signer(2));
    world.deliver_all();
    assert_eq!(world.refusals(1), [Code::Malformed]);
}

#[test]
fn standby_order_keeps_its_id_and_domain_when_relays_restart() {
    let mut world = chain();
    stand_by(&mut world, C, 1);
    world.crash(SC);
    world.crash(SP);
    stand_by(&mut world, C, 2);
    let first = world.standbys[0].0;
    assert_eq!(world.standbys, [(first, domain(ALPHA)); 2]);
    let is_accepted =
        |effect: &Effect| matches!(effect, Effect::Rear(ToRear::Refused { refusal, .. }) if refusal.is_standby());
    assert_eq!(count(&world, C, is_accepted), 2);
    assert!(world.nodes.iter().all(|node| node.grants.is_empty()));
    assert_eq!(withdraw(&mut world, C), [first]);
    assert_eq!(withdraw(&mut world, C), []);
}

#[test]
fn buyers_with_the_same_id_have_separate_standby_orders() {
    let mut world = chain();
    for buyer in [C, SC, SP] {
        stand_by(&mut world, buyer, 1);
    }
    let (ids, domains): (Vec<_>, Vec<_>) = world.standbys.iter().copied().unzip();
    assert_eq!(domains, [ALPHA, ALPHA, BETA].map(domain));
    assert!(ids[0] != ids[1]);
    assert!(ids[1] != ids[2]);
    assert!(ids[0] != ids[2]);
    for buyer in [SP, SC, C] {
        assert_eq!(withdraw(&mut world, buyer), [ids[buyer]]);
    }
}

#[test]
fn lapsed_standby_order_is_not_withdrawn() {
    let mut world = chain();
    stand_by(&mut world, C, 1);
    world.run(STANDBY_TIMEOUT);
    assert_eq!(withdraw(&mut world, C), []);
}

#[test]
fn withdrawal_goes_only_to_a_seller_that_has_accepted_for_some_offer() {
    for accepted in [0, 1] {
        let mut world = chain();
        (0..accepted).for_each(|_| stand_by(&mut world, C, 1));
        let plan = order_plan(id(SC), 2, Mode::Direct);
        world.buy(OrderPlan {
            standby: Some(STANDBY),
            flavour: FlavourId([99; 16]),
            partition: cores(POOL + 1),
            ..plan
        });
        world.deliver_all();
        assert_eq!(world.refusals(2), [Code::Unavailable]);
        assert_eq!(withdraw(&mut world, C).len(), accepted);
    }
}

#[test]
fn only_a_members_accepted_standby_order_outlasts_the_relays_copy_of_the_offer() {
    for (relay, pause, arrived) in [(SC, Span::secs(30), 2), (SC, STANDBY_TIMEOUT, 1), (SP, Span::secs(30), 1)] {
        let mut world = chain();
        stand_by(&mut world, C, 1);
        world.run(pause);
        world.has_no_offers = Some(relay);
        stand_by(&mut world, C, 2);
        assert_eq!(world.standbys.len(), arrived);
    }
}

#[test]
fn standby_order_counts_towards_the_hourly_limit_only_when_it_is_served() {
    for node in [SC, SP, P4] {
        let mut world = chain();
        world.set_config(
            node,
            crate::Config { orders_per_hour: 1, orders_per_hour_per_partner: 1, ..Default::default() },
        );
        for key in 0..=MAX_STANDBYS as u8 {
            stand_by(&mut world, C, key);
            stand_by(&mut world, C, 50 + key);
            assert_eq!(world.refusals(50 + key), [Code::Overloaded], "repeats have a limit of their own");
            assert_eq!(world.live(C).len(), usize::from(key) / MAX_STANDBYS);
            world.run(Span::secs(60));
        }
        stand_by(&mut world, C, 99);
        assert_eq!(world.refusals(99), [Code::Overloaded]);
    }
}
