//! Random faults between two nodes: messages are lost, repeated and delayed, and nodes crash. Once they are idle,
//! both parties must agree, and no capacity may be held without a contract. Repeated messages must have no effect.

use kernel::{Manager as _, Span, Ticket};
use manager_messages::{ToContract, ToRear};
use proptest::prelude::*;
use rear_proto::{Mode, Request, Response, Table, message::EndReason};

use super::{samples::*, world::*};
use crate::{Config, ContractState, Effect, Input};

#[derive(Debug, Clone)]
enum Action {
    Buy { hold: bool, cores: u64, renew: bool },
    Purchase(u8),
    End(u8),
    Activate(u8),
    RenewByHand(u8),
    Deliver(u8),
    Drop(u8),
    Repeat(u8),
    Resend(u8),
    Pass(u64),
    Free,
    Crash(usize),
    CrashAfterNext(usize),
    PeerUp(usize),
    Jump,
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        4 => (any::<bool>(), 1..=3u64, any::<bool>())
            .prop_map(|(hold, cores, renew)| Action::Buy { hold, cores, renew }),
        3 => any::<u8>().prop_map(Action::Purchase),
        2 => any::<u8>().prop_map(Action::End),
        3 => any::<u8>().prop_map(Action::Activate),
        1 => any::<u8>().prop_map(Action::RenewByHand),
        12 => any::<u8>().prop_map(Action::Deliver),
        2 => any::<u8>().prop_map(Action::Drop),
        2 => any::<u8>().prop_map(Action::Repeat),
        2 => any::<u8>().prop_map(Action::Resend),
        4 => prop_oneof![0..3000u64, 0..40_000u64].prop_map(Action::Pass),
        1 => Just(Action::Free),
        1 => (0..2usize).prop_map(Action::Crash),
        2 => (0..2usize).prop_map(Action::CrashAfterNext),
        1 => (0..2usize).prop_map(Action::PeerUp),
        1 => Just(Action::Jump),
    ]
}

/// Picks an index below `count`.
fn one_of(count: usize, random: u8) -> Option<usize> {
    (count > 0).then(|| usize::from(random) % count.max(1))
}

struct Run {
    world: World,
    /// Number of keys used so far.
    keys: u8,
    /// Whether the borrower has crashed, which also erases REAR's memory.
    borrower_crashed: bool,
    ended: [usize; 256],
}

impl Run {
    fn new(frees_at_once: bool) -> Self {
        let config = Config { answer_within: Span::secs(3), ..Config::default() };
        let mut world = World::new(config);
        world.frees_at_once = frees_at_once;
        Self { world, keys: 0, borrower_crashed: false, ended: [0; 256] }
    }

    fn key(&self, random: u8) -> Option<u8> {
        one_of(self.keys.into(), random).map(|key| key as u8 + 1)
    }

    fn execute(&mut self, action: Action) {
        let world = &mut self.world;
        match action {
            Action::Buy { hold, cores: number, renew } => {
                if self.keys == u8::MAX {
                    return;
                }
                self.keys += 1;
                let mode = if hold { Mode::Hold } else { Mode::Direct };
                let mut plan = order_plan(id(P), self.keys, mode);
                (plan.partition, plan.renew, plan.term) = (cores(number), renew, Span::secs(200));
                world.buy(plan);
            }
            Action::Purchase(random) => {
                if let Some(key) = self.key(random) {
                    self.world.purchase(key);
                }
            }
            Action::End(random) => {
                if let Some(key) = self.key(random) {
                    self.ended[usize::from(key)] += 1;
                    self.world.end(key);
                }
            }
            Action::Activate(random) => {
                let live = world.live(C);
                if let Some(at) = one_of(live.len(), random) {
                    let contract = live[at].id;
                    if world.live(P).iter().any(|view| view.id == contract) {
                        world.activate(contract);
                    }
                }
            }
            Action::RenewByHand(random) => {
                let live = world.live(C);
                if let Some(at) = one_of(live.len(), random) {
                    world.input(C, Input::RenewByHand { ticket: Ticket(u64::MAX), contract: live[at].id });
                }
            }
            Action::Deliver(random) => {
                if let Some(at) = one_of(world.in_transit.len(), random) {
                    let message = world.in_transit.remove(at).unwrap();
                    world.deliver(message);
                }
            }
            Action::Drop(random) => {
                if let Some(at) = one_of(world.in_transit.len(), random) {
                    world.in_transit.remove(at);
                }
            }
            Action::Repeat(random) => {
                if let Some(at) = one_of(world.in_transit.len(), random) {
                    let message = world.in_transit[at].clone();
                    world.deliver(message);
                }
            }
            Action::Resend(random) => {
                if let Some(at) = one_of(world.sent_requests.len(), random) {
                    let (from, to, request) = world.sent_requests[at].clone();
                    world.request(to, id(from), request);
                }
            }
            Action::Pass(millis) => world.advance(Span::millis(millis), false),
            Action::Free => world.free(),
            Action::Crash(node) => {
                self.borrower_crashed |= node == C;
                world.crash(node);
            }
            Action::CrashAfterNext(node) => {
                self.borrower_crashed |= node == C;
                world.nodes[node].crash_after_batch = true;
            }
            Action::PeerUp(node) => world.input(node, Input::Manager(ToContract::PeerUp { node: id(1 - node) })),
            Action::Jump => {
                for node in [C, P] {
                    world.input(node, Input::ClockJumped);
                }
            }
        }
    }

    /// Lets both nodes become idle, and checks their state.
    fn settle_and_check(mut self) {
        let world = &mut self.world;
        world.nodes[C].crash_after_batch = false;
        world.nodes[P].crash_after_batch = false;
        world.frees_at_once = true;
        world.free();
        // Time for holds and requests to lapse, for leases and clock jumps to pass, and for unused contracts to end.
        world.run(Span::secs(190));
        world.check_idle();
        let audit = crate::audit::verify(&world.nodes[C].ledger, Some(&domain_key()));
        assert_eq!(audit.problems, []);
        let audit = crate::audit::verify(&world.nodes[P].ledger, Some(&domain_key()));
        assert_eq!(audit.problems, []);
        let found = crate::audit::contradictions(&world.nodes[C].ledger, &world.nodes[P].ledger);
        assert_eq!(found, []);
        for view in world.live(C) {
            // A buyer that crashed has forgotten a manual renewal: its contract ends earlier, and it sends the
            // seller a RELEASE.
            let sellers = world.view(P, view.id).end;
            assert!(
                view.end == sellers || self.borrower_crashed && view.end < sellers,
                "both parties must have the same renewals"
            );
            assert_eq!(view.state, ContractState::Active);
            self.ended[usize::from(view.key.0[0])] += 1;
            world.input(C, Input::Manager(ToContract::End { key: view.key, reason: EndReason::Released }));
        }
        world.run(Span::secs(70));
        world.check_idle();
        assert_eq!(world.used(P), 0, "no capacity may stay reserved");
        if !self.borrower_crashed {
            for key in 1..=self.keys {
                // Each purchase has one outcome; each further request to end it also gets a response.
                let refusals = world.refusals(key).len();
                let ends = world.ends(key).len();
                assert!(refusals + ends >= 1, "order {key} must end or be refused");
                assert!(ends <= 1 + self.ended[usize::from(key)], "order {key} ended {ends} times");
            }
        }
        world.run(Span::secs(7300));
        for node in [C, P] {
            let wake = world.nodes[node].manager.next_wake();
            assert!(wake.is_none_or(|(_, why)| why == "unused contract to drop"), "{wake:?}");
            let tables = world.nodes[node].tables.keys();
            let left: Vec<_> = tables.filter(|(table, _)| matches!(table, Table::Keys | Table::Reservations)).collect();
            assert!(left.is_empty(), "{left:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, max_shrink_iters: 20_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn both_parties_agree_and_no_capacity_leaks_after_random_faults(
        actions in proptest::collection::vec(action(), 1..80),
        frees_at_once: bool,
    ) {
        let mut run = Run::new(frees_at_once);
        for action in actions {
            run.execute(action);
        }
        run.settle_and_check();
    }

    /// Repeats each delivered request twice: the responses must be the same, and no capacity may change.
    #[test]
    fn repeated_messages_have_no_effect(actions in proptest::collection::vec(action(), 1..60)) {
        let mut run = Run::new(true);
        for action in actions {
            if let Action::Crash(_) | Action::CrashAfterNext(_) = action {
                continue;
            }
            let Action::Deliver(random) = action else {
                run.execute(action);
                continue;
            };
            let world = &mut run.world;
            let Some(at) = one_of(world.in_transit.len(), random) else { continue };
            let message = world.in_transit.remove(at).unwrap();
            let Message::Request { to, from, request, .. } = message.clone() else {
                world.deliver(message);
                continue;
            };
            world.deliver(message);
            let first = world.in_transit.back().cloned();
            let before = (world.nodes[P].grants.clone(), world.nodes[C].ledger.len(), world.nodes[P].ledger.len());
            for _ in 0..2 {
                let again = world.request(to, id(from), request.clone());
                let Some(Message::Response { answer, .. }) = &first else { panic!("{first:?}") };
                // `Overloaded` and `ClockSkew` may change with time, but no time passes here.
                prop_assert_eq!(again.as_ref(), Some(answer));
            }
            let after = (world.nodes[P].grants.clone(), world.nodes[C].ledger.len(), world.nodes[P].ledger.len());
            prop_assert_eq!(before, after);
        }
        run.settle_and_check();
    }
}

/// Crashes each node once at each point of an order's life, before or after its messages are sent.
#[test]
fn both_parties_agree_after_crash_at_any_event() {
    for mode in [Mode::Direct, Mode::Hold] {
        for node in [C, P] {
            for at in 0..24 {
                for after_batch in [false, true] {
                    let mut run = Run::new(true);
                    run.keys = 1;
                    run.borrower_crashed = node == C;
                    let world = &mut run.world;
                    let mut step = 0;
                    let mut maybe_crash = |world: &mut World| {
                        if step == at {
                            if after_batch { world.nodes[node].crash_after_batch = true } else { world.crash(node) }
                        }
                        step += 1;
                    };
                    let mut deliver_all = |world: &mut World| {
                        maybe_crash(world);
                        while let Some(message) = world.in_transit.pop_front() {
                            world.deliver(message);
                            maybe_crash(world);
                        }
                    };
                    world.buy(order_plan(id(P), 1, mode));
                    deliver_all(world);
                    world.purchase(1);
                    deliver_all(world);
                    if let [view] = &world.live(C)[..]
                        && world.live(P).len() == 1
                    {
                        world.activate(view.id);
                    }
                    deliver_all(world);
                    world.end(1);
                    deliver_all(world);
                    run.ended[1] = 1;
                    run.settle_and_check();
                }
            }
        }
    }
}

#[test]
fn foreign_requests_take_no_capacity() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Hold);
    world.buy_contract(2, Mode::Direct);
    let sent = world.sent_requests.clone();
    let used = world.used(P);
    for (_, _, request) in sent {
        for (to, from) in [(P, signer(9).id()), (C, signer(9).id()), (P, id(P)), (C, id(C)), (C, id(P))] {
            let answer = world.request(to, from, request.clone());
            assert!(
                matches!(answer, Some(Response::Refused(_) | Response::Dead(_) | Response::Released)),
                "{request:?} {answer:?}"
            );
        }
    }
    assert_eq!(world.used(P), used);
    assert!(!matches!(world.nodes[P].effects.last(), Some(Effect::Rear(ToRear::Reserve { .. }))));
    let list = Request::Keepalive(rear_proto::message::Keepalive {
        contracts: vec![kernel::ContractId([0; 16]); 10_000],
        shares: Vec::new(),
    });
    assert!(world.request(P, id(C), list).is_some());
}
