//! A relay's part in each workflow, along a chain of four: C, its supernode, the provider's supernode, the provider.

use kernel::{FlavourId, Key, Span, Ticket};
use manager_messages::{ToContract, ToDiscovery, ToNetwork, ToRear, ToVfabric};
use rear_proto::{Code, Mode, Renewal, Request, Response, Signed, message::EndReason, story::Action};

use super::{chain_world::*, samples::*, world::*};
use crate::{ContractState, Effect, Input};

/// The prices along the chain: 0.2 at the provider, plus 1 %, plus 2.5 %.
const PRICES: [&str; 3] = ["0.20705EUR/h", "0.202EUR/h", "0.2EUR/h"];

#[test]
fn direct_order_creates_contracts_along_chain() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Direct));
    assert_eq!(world.in_transit.len(), 1);
    for hop in 0..6 {
        let message = world.in_transit.pop_front().unwrap();
        world.deliver(message);
        assert_eq!(world.in_transit.len(), usize::from(hop < 5), "only one message may be in transit");
    }
    assert_eq!(live_counts(&world), [1, 2, 2, 1]);
    world.check_chain();
    for (hop, price) in PRICES.into_iter().enumerate() {
        let view = world.live(hop).into_iter().find(|view| view.buyer == id(hop)).unwrap();
        assert_eq!(view.price, rate(price), "hop {hop}");
    }
    assert_eq!(world.steps(C), [Action::ReserveSent, Action::ContractStored]);
    for relay in [SC, SP] {
        assert_eq!(world.steps(relay), [Action::ReserveSent, Action::ContractAnswered]);
        assert_eq!(count(&world, relay, |effect| matches!(effect, Effect::Network(ToNetwork::Join { .. }))), 1);
        assert_eq!(world.routers(relay), (0, 0));
        let rear = |effect: &Effect| {
            matches!(
                effect,
                Effect::Rear(
                    ToRear::Held { .. } | ToRear::Signed { .. } | ToRear::Refused { .. } | ToRear::Ended { .. }
                )
            )
        };
        assert_eq!(count(&world, relay, rear), 0, "REAR must be told of the Forwarding allocation only");
    }
    assert_eq!(world.steps(P4), [Action::ContractDrawn, Action::ContractAnswered]);
}

#[test]
fn a_request_has_one_id_at_all_hops_and_only_the_borrower_records_details() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    let request = world.live(C)[0].request;
    for node in [SC, SP, P4] {
        assert!(world.live(node).iter().all(|view| view.request == request), "node {node}");
        assert_eq!(count(&world, node, |effect| matches!(effect, Effect::StepDetails(_))), 0);
    }
    let detail = ("request".to_owned(), request.to_string());
    let has_id = |effect: &Effect| matches!(effect, Effect::StepDetails(details) if details.values.contains(&detail));
    assert!(world.nodes[C].effects.iter().any(has_id));

    world.buy(order_plan(id(SC), 2, Mode::Direct));
    let Some((_, _, Request::Reserve(reserve))) = world.sent_requests.last() else { panic!("no order") };
    assert_ne!(reserve.order.claimed().unwrap().request_id(), request);
}

#[test]
fn each_hop_changes_only_flavour_key_and_parties() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    let at = |hop: usize| world.live(hop).into_iter().find(|view| view.buyer == id(hop)).unwrap();
    let keys: Vec<Key> = [0, 1, 2].map(|hop| at(hop).key).into();
    assert!(keys[0] != keys[1]);
    assert!(keys[1] != keys[2]);
    assert!(keys[0] == Key([1; 16]));
    assert_eq!(at(0).flavour, FlavourId([6; 16]));
    assert_ne!(at(1).flavour, at(0).flavour);
    assert!([0, 1, 2].map(|hop| at(hop).partition).iter().all(|partition| *partition == cores(1)));
}

#[test]
fn both_ends_know_remote_key_and_domain() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        buy_through_chain(&mut world, 1, mode);
        let remote_key = |node: usize| {
            let effects = world.nodes[node].effects.iter();
            let mut found = effects.filter_map(|effect| match effect {
                Effect::Network(ToNetwork::Deploy { remote_key, .. }) => Some(*remote_key),
                _ => None,
            });
            found.next().unwrap()
        };
        let public = |number: u8, key: Key| rear_proto::tunnel::offered(&signer(number), &key);
        assert_eq!(remote_key(C), public(4, world.live(P4)[0].key));
        assert_eq!(remote_key(P4), public(1, Key([1; 16])));
        for end in [C, P4] {
            assert!(world.nodes[end].manager.is_abroad(&world.live(end)[0].id));
            world.crash(end);
            assert!(world.nodes[end].manager.is_abroad(&world.live(end)[0].id), "a restart must not change it");
        }
    }
}

#[test]
fn each_hop_knows_which_contracts_cross_the_border() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        buy_through_chain(&mut world, 1, mode);
        for crashed in [None, Some(SC), Some(SP)] {
            crashed.into_iter().for_each(|relay| world.crash(relay));
            let is_abroad = |node: usize, buyer: usize| {
                let view = world.live(node).into_iter().find(|view| view.buyer == id(buyer)).unwrap();
                world.nodes[node].manager.is_abroad(&view.id)
            };
            // At SC, the other end of the front contract is in the same domain, and that of the back contract is
            // not; at SP it is the other way round.
            assert_eq!(
                [(SC, C), (SC, SC), (SP, SC), (SP, SP)].map(|(node, buyer)| is_abroad(node, buyer)),
                [false, true, true, false]
            );
        }
    }
}

#[test]
fn relayed_contract_is_not_found_for_deployment() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    for (node, buyer, there) in [(SC, C, false), (SP, SC, false), (P4, SP, true)] {
        let contract = world.live(node).into_iter().find(|view| view.buyer == id(buyer)).unwrap().id;
        let trace = rear_proto::Trace::None;
        world.input(node, Input::Manager(ToContract::LookUp { inquiry: 7, contract, borrower: id(buyer), trace }));
        let found = world.nodes[node].effects.iter().find_map(|effect| match effect {
            Effect::Vfabric(ToVfabric::LookedUp { inquiry: 7, found, .. }) => Some(found.is_some()),
            _ => None,
        });
        assert_eq!(found, Some(there), "node {node}");
    }
}

#[test]
fn relay_contracts_activate_and_stay_live() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    for relay in [SC, SP] {
        assert!(world.live(relay).iter().all(|view| view.state == ContractState::Active));
        assert_eq!(world.nodes[relay].grants.values().next().unwrap().forwarding, Some(true));
    }
    world.run(Span::secs(900));
    assert_eq!(live_counts(&world), [1, 2, 2, 1]);
    world.check_chain();
}

#[test]
fn refusal_is_forwarded_without_details() {
    let mut world = chain();
    let mut plan = order_plan(id(SC), 1, Mode::Direct);
    plan.partition = cores(POOL + 1);
    world.buy(plan);
    world.deliver_all();
    assert_eq!(world.refusals(1), [Code::Unavailable]);
    world.check_chain();
    let (_, _, reserve) = world.sent_requests[0].clone();
    let sent = world.sent_requests.len();
    let Some(Response::Refused(refusal)) = world.request(SC, id(C), reserve) else {
        panic!("expected the same refusal again")
    };
    assert_eq!(refusal.text(), Code::Unavailable.sentence());
    assert_eq!(world.sent_requests.len(), sent, "the refusal must be remembered");
}

#[test]
fn repeated_reserve_waits_for_pending_response() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Direct));
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message.clone());
    world.deliver(message);
    assert_eq!(world.in_transit.len(), 1, "the request must be forwarded once");
    let onward = world.in_transit.pop_front().unwrap();
    world.deliver(onward);
    world.deliver_all();
    assert_eq!(live_counts(&world), [1, 2, 2, 1]);
    world.check_chain();
}

#[test]
fn relay_with_full_disk_forwards_nothing() {
    let mut world = chain();
    world.input(SC, Input::Storage { ok: false });
    world.buy(order_plan(id(SC), 1, Mode::Direct));
    world.deliver_all();
    assert_eq!(world.refusals(1), [Code::Storage]);
    assert!(world.sent_requests.iter().all(|(from, _, _)| *from == C));
}

#[test]
fn nested_holds_expire_at_every_hop() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Hold));
    world.deliver_all();
    let within = |node: usize, buyer: usize| {
        let held = world.nodes[node].manager.reservations(world.now).find(|view| view.buyer == id(buyer));
        held.unwrap().purchase_within
    };
    assert_eq!([within(C, C), within(SC, SC), within(SP, SP)], [28, 29, 30].map(Span::secs));
    assert_eq!(world.nodes[SC].grants.len(), 1, "a hold must have a Forwarding allocation");
    world.run(Span::secs(31));
    assert_eq!(world.ends(1), [EndReason::Expired]);
    assert_eq!(world.used(P4), 0);
    world.check_chain();
}

#[test]
fn hold_can_be_purchased_along_chain_after_clock_jump() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Hold));
    world.deliver_all();
    world.now = world.now + Span::secs(40);
    for node in [C, SC, SP, P4] {
        world.input(node, Input::ClockJumped);
    }
    world.purchase(1);
    world.run(Span::secs(1));
    assert_eq!((world.refusals(1), live_counts(&world)), (vec![], [1, 2, 2, 1]));
    world.check_chain();
}

#[test]
fn front_contracts_end_before_back_contracts() {
    for mode in [Mode::Direct, Mode::Hold] {
        let mut world = chain();
        buy_through_chain(&mut world, 1, mode);
        let term = |hop: usize| {
            let view = world.live(hop).into_iter().find(|view| view.buyer == id(hop)).unwrap();
            view.start.until(view.end)
        };
        // The margin is at most a tenth of the time to activate, which is 9 s at the second relay. A contract from a
        // hold lasts no longer than the hold promised, which is less.
        let least = if mode == Mode::Direct { 3_598_100 } else { 3_598_000 };
        assert_eq!([term(0), term(1), term(2)], [least, 3_599_000, 3_600_000].map(Span::millis));
    }
}

#[test]
fn chain_renews_from_provider_to_borrower() {
    let mut world = chain();
    let mut plan = order_plan(id(SC), 1, Mode::Direct);
    (plan.renew, plan.term) = (true, Span::secs(300));
    world.buy(plan);
    world.deliver_all();
    world.activate_chain();
    world.run(Span::secs(1800));
    assert_eq!(live_counts(&world), [1, 2, 2, 1]);
    assert!(world.live(P4)[0].renewals > 5);
    world.check_chain();
}

#[test]
fn renewal_is_forwarded_once_and_release_wins() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    let contract = world.live(C)[0].id;
    world.input(C, Input::RenewByHand { ticket: Ticket(7), contract });
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message.clone());
    world.deliver(message);
    assert_eq!(world.in_transit.len(), 1, "the request must be forwarded once");
    world.end(1);
    world.run(Span::secs(1));
    assert_eq!(live_counts(&world), [0; 4]);
    assert_eq!(world.ends(1), [EndReason::Released]);
    world.check_chain();
}

#[test]
fn relay_does_not_renew_on_its_own() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    let back = world.live(SC).into_iter().find(|view| view.buyer == id(SC)).unwrap().id;
    world.input(SC, Input::RenewByHand { ticket: Ticket(7), contract: back });
    let refused = |effect: &Effect| matches!(effect, Effect::Respond { ticket: Ticket(7), result: Err(_) });
    assert_eq!(count(&world, SC, refused), 1);
    assert!(world.in_transit.is_empty());
}

#[test]
fn provider_refusal_of_renewal_reaches_buyer() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    world.input(P4, Input::Storage { ok: false });
    let contract = world.live(C)[0].id;
    world.input(C, Input::RenewByHand { ticket: Ticket(7), contract });
    world.deliver_all();
    let refused = |effect: &Effect| matches!(effect, Effect::Respond { ticket: Ticket(7), result: Err(_) });
    assert_eq!(count(&world, C, refused), 1);
    assert!((0..4).all(|node| world.live(node).iter().all(|view| view.renewals == 0)));
    world.input(P4, Input::Storage { ok: true });
    world.run(Span::secs(30));
    assert!(
        (0..4).all(|node| world.live(node).iter().all(|view| view.renewals == 1)),
        "the renewal must be requested again"
    );
    world.check_chain();
}

#[test]
fn renewal_with_lost_message_is_retried() {
    for lost in 0..6 {
        let mut world = chain();
        let mut plan = order_plan(id(SC), 1, Mode::Direct);
        (plan.renew, plan.term) = (true, Span::secs(300));
        world.buy(plan);
        world.deliver_all();
        world.activate_chain();
        let contract = world.live(C)[0].id;
        world.input(C, Input::RenewByHand { ticket: Ticket(7), contract });
        for _ in 0..lost {
            let message = world.in_transit.pop_front().unwrap();
            world.deliver(message);
        }
        assert_eq!(world.in_transit.len(), 1, "message {lost} is lost");
        world.in_transit.clear();
        world.run(Span::secs(1800));
        assert_eq!(
            count(&world, C, |effect| matches!(effect, Effect::Rear(ToRear::NotRenewed { .. }))),
            0,
            "message {lost}"
        );
        assert_eq!(live_counts(&world), [1, 2, 2, 1], "message {lost}");
        world.check_chain();
    }
}

#[test]
fn relay_with_full_disk_grants_no_renewal() {
    for relay in [SC, SP] {
        let mut world = chain();
        buy_through_chain(&mut world, 1, Mode::Direct);
        world.activate_chain();
        let contract = world.live(C)[0].id;
        world.input(C, Input::RenewByHand { ticket: Ticket(7), contract });
        // The provider has signed.
        for _ in 0..3 {
            let message = world.in_transit.pop_front().unwrap();
            world.deliver(message);
        }
        world.input(relay, Input::Storage { ok: false });
        let rows = world.nodes[relay].ledger.len();
        world.deliver_all();
        assert_eq!((world.nodes[relay].ledger.len(), world.live(C)[0].renewals), (rows, 0));
        world.input(relay, Input::Storage { ok: true });
        world.run(Span::secs(30));
        assert!(
            (0..4).all(|node| world.live(node).iter().all(|view| view.renewals == 1)),
            "the renewal must be requested again"
        );
        world.check_chain();
    }
}

#[test]
fn unanswered_forwarded_renewal_is_retried() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    let contract = world.live(C)[0].id;
    world.input(C, Input::RenewByHand { ticket: Ticket(7), contract });
    let Some(Message::Request { request, .. }) = world.in_transit.pop_front() else { panic!("no RENEW") };
    world.request(SC, id(C), request.clone());
    let pending = |world: &World| world.in_transit.len();
    assert_eq!(pending(&world), 1);
    // SC gets no timeout for its lost request.
    world.now = world.now + Span::millis(5800);
    world.request(SC, id(C), request.clone());
    assert_eq!(pending(&world), 1, "the first request may still get a response");
    world.now = world.now + Span::millis(200);
    world.request(SC, id(C), request);
    assert_eq!(pending(&world), 2);
}

#[test]
fn renewals_keep_the_margin_however_many_there_are() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    let contract = world.live(C)[0].id;
    let before = world.live(C)[0].end;
    let term = world.live(C)[0].start.until(world.live(C)[0].end);
    for _ in 0..5 {
        world.input(C, Input::RenewByHand { ticket: Ticket(7), contract });
        world.deliver_all();
        world.check_chain();
    }
    assert_eq!(world.live(P4)[0].renewals, 5);
    assert_eq!(world.live(C)[0].end, before + term.times(5));
}

#[test]
fn short_renewal_limits_front_contracts() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    world.activate_chain();
    let contract = world.live(C)[0].id;
    world.input(C, Input::RenewByHand { ticket: Ticket(7), contract });
    for _ in 0..2 {
        let message = world.in_transit.pop_front().unwrap();
        world.deliver(message);
    }
    let Some(Message::Request { from: SP, starts, request_id, request: Request::Renew(renew), .. }) =
        world.in_transit.pop_front()
    else {
        panic!("expected a RENEW from SP to P4")
    };
    let renewal = Renewal { request: renew.request, price: rate("0.2EUR/h"), term: Span::secs(60), at: NOW };
    let answer = Response::Renewed(Signed::new(renewal, &signer(P4 as u8 + 1)));
    world.deliver(Message::Response { to: SP, starts, request_id, answer });
    world.deliver_all();
    for relay in [SC, SP] {
        assert!(world.live(relay).iter().all(|view| view.renewals == 1));
        world.check_backing(relay);
    }
    let view = &world.live(C)[0];
    assert!(view.renewals == 1);
    assert!(view.start.until(view.end) < Span::secs(3660));
}

#[test]
fn purchase_is_forwarded_once() {
    let mut world = chain();
    world.buy(order_plan(id(SC), 1, Mode::Hold));
    world.deliver_all();
    world.purchase(1);
    let message = world.in_transit.pop_front().unwrap();
    world.deliver(message.clone());
    world.deliver(message);
    assert_eq!(world.in_transit.len(), 1, "the request must be forwarded once");
    world.deliver_all();
    assert_eq!(live_counts(&world), [1, 2, 2, 1]);
    world.check_chain();
}

#[test]
fn late_discovery_response_has_no_effect() {
    let mut world = chain();
    world.nodes[SC].discovery_hangs = true;
    world.buy(order_plan(id(SC), 1, Mode::Direct));
    world.deliver_all();
    let pending = |effect: &Effect| match effect {
        Effect::Discovery(ToDiscovery::Resolve { allocation, .. }) => Some(*allocation),
        _ => None,
    };
    let allocation = world.nodes[SC].effects.iter().find_map(pending).unwrap();
    world.end(1);
    world.deliver_all();
    assert_eq!(world.ends(1), []);
    let route = Err(rear_proto::Refusal::from(Code::NotFound));
    world.input(SC, Input::Manager(ToContract::Resolved { allocation, route: route.clone(), share: None }));
    world.input(SC, Input::Manager(ToContract::Resolved { allocation, route, share: None }));
    world.deliver_all();
    assert_eq!(world.ends(1), [EndReason::Released]);
    world.check_chain();
}

#[test]
fn audit_finds_missing_back_contract() {
    let mut world = chain();
    buy_through_chain(&mut world, 1, Mode::Direct);
    buy_through_chain(&mut world, 2, Mode::Hold);
    let ledger = &world.nodes[SC].ledger;
    assert_eq!(crate::audit::verify(ledger, Some(&domain_key())).problems, []);
    let back = world.live(SC).into_iter().find(|view| view.buyer == id(SC)).unwrap().id;
    let without: Vec<_> = ledger.iter().filter(|row| row.key != back.as_bytes()).cloned().collect();
    let problems = crate::audit::verify(&without, Some(&domain_key())).problems;
    let kinds: Vec<_> = problems.iter().map(|problem| problem.kind).collect();
    assert_eq!(kinds, [crate::audit::ProblemKind::BadBacking]);
}

#[test]
fn probe_reaches_the_provider_and_cannot_be_purchased() {
    let mut world = chain();
    world.buy(manager_messages::OrderPlan { is_probe: true, ..order_plan(id(SC), 1, Mode::Hold) });
    world.deliver_all();
    assert_eq!(world.nodes[P4].grants.len(), 1);
    world.purchase(1);
    world.run(Span::secs(1));
    assert_eq!((world.refusals(1), live_counts(&world)), (vec![Code::Closed], [0; 4]));
}
