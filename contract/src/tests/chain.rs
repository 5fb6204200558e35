//! Random faults along a chain of four: messages are lost, repeated and delayed, nodes crash, and clocks differ. Each
//! relay's two contracts must always live and end together. Once the chain is idle, all hops must agree, and no
//! capacity may be held without a contract.
//!
//! `PROPTEST_CASES=20000 cargo test -p contract chain` runs more cases than the default few hundred.

use kernel::{Span, Ticket};
use manager_messages::ToContract;
use proptest::prelude::*;
use rear_proto::Mode;

use super::{chain_run::*, samples::*, world::*};
use crate::Input;

#[derive(Debug, Clone)]
enum Action {
    Buy { hold: bool, cores: u64, renew: bool },
    Purchase(u8),
    End(u8),
    Activate(u8),
    RenewByHand(u8),
    Deliver(u8),
    Next(u8),
    Drop(u8),
    Repeat(u8),
    Resend(u8),
    Pass(u64),
    Free(usize),
    Crash(usize),
    CrashAfterNext(usize),
    Storage(usize, bool),
    Evict(usize, u8),
    Cut(Option<usize>),
    PeerUp(usize),
    Jump(usize),
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        5 => (any::<bool>(), 1..=3u64, any::<bool>())
            .prop_map(|(hold, cores, renew)| Action::Buy { hold, cores, renew }),
        4 => any::<u8>().prop_map(Action::Purchase),
        3 => any::<u8>().prop_map(Action::End),
        4 => any::<u8>().prop_map(Action::Activate),
        3 => any::<u8>().prop_map(Action::RenewByHand),
        12 => any::<u8>().prop_map(Action::Deliver),
        12 => (1..8u8).prop_map(Action::Next),
        2 => any::<u8>().prop_map(Action::Drop),
        2 => any::<u8>().prop_map(Action::Repeat),
        2 => any::<u8>().prop_map(Action::Resend),
        5 => prop_oneof![3 => 0..900u64, 1 => 0..3000u64, 1 => 0..40_000u64].prop_map(Action::Pass),
        1 => (0..4usize).prop_map(Action::Free),
        1 => (0..4usize).prop_map(Action::Crash),
        3 => (0..4usize).prop_map(Action::CrashAfterNext),
        1 => (0..4usize, any::<bool>()).prop_map(|(node, ok)| Action::Storage(node, ok)),
        1 => (1..4usize, any::<u8>()).prop_map(|(node, random)| Action::Evict(node, random)),
        1 => proptest::option::of(0..3usize).prop_map(Action::Cut),
        1 => (0..4usize).prop_map(Action::PeerUp),
        1 => (0..4usize).prop_map(Action::Jump),
    ]
}

impl Run {
    fn key(&self, random: u8) -> Option<u8> {
        one_of(self.keys.into(), random).map(|key| key as u8 + 1)
    }

    fn execute(&mut self, action: Action) {
        let world = &mut self.world;
        match action {
            Action::Buy { .. } if self.keys == u8::MAX => {}
            Action::Buy { hold, cores: number, renew } => {
                self.keys += 1;
                let mode = if hold { Mode::Hold } else { Mode::Direct };
                let mut plan = order_plan(id(SC), self.keys, mode);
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
            Action::Activate(random) => activate(world, random),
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
            Action::Next(count) => {
                for _ in 0..count {
                    if let Some(message) = world.in_transit.pop_front() {
                        world.deliver(message);
                    }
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
            Action::Free(node) => world.free_at(node),
            Action::Crash(node) => {
                self.crashed[node] = true;
                world.crash(node);
            }
            Action::CrashAfterNext(node) => {
                self.crashed[node] = true;
                world.nodes[node].crash_after_batch = true;
            }
            Action::Storage(node, ok) => world.input(node, Input::Storage { ok }),
            Action::Evict(node, random) => {
                let grants = &world.nodes[node].grants;
                let open: Vec<_> =
                    grants.iter().filter(|(_, grant)| grant.closed.is_none()).map(|(id, _)| *id).collect();
                if let Some(at) = one_of(open.len(), random) {
                    world.input(node, Input::Manager(ToContract::Evict { allocation: open[at] }));
                }
            }
            Action::Cut(link) => world.cut = link.map(|link| (link, link + 1)),
            Action::PeerUp(node) => {
                for other in [node.wrapping_sub(1), node + 1].into_iter().filter(|other| *other < 4) {
                    world.input(node, Input::Manager(ToContract::PeerUp { node: id(other) }));
                }
            }
            Action::Jump(node) => world.input(node, Input::ClockJumped),
        }
        self.check();
    }
}

/// Random clock offsets, below the tolerated difference.
fn skews() -> impl Strategy<Value = [u64; 4]> {
    prop_oneof![Just([0; 4]), any::<[u16; 4]>().prop_map(|random| random.map(|at| u64::from(at) % 20_000))]
}

/// Number of cases: a few seconds' worth, or the value of `PROPTEST_CASES`.
fn cases() -> u32 {
    let set = ProptestConfig::default().cases;
    if std::env::var_os("PROPTEST_CASES").is_some() { set } else { set / 5 }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), max_shrink_iters: 5_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn all_hops_agree_and_no_capacity_leaks_after_random_faults(
        actions in proptest::collection::vec(action(), 1..90),
        frees_at_once: bool,
        skews in skews(),
    ) {
        let mut run = Run::new(frees_at_once, skews);
        for action in actions {
            run.execute(action);
        }
        run.settle_and_check();
    }

    #[test]
    fn repeated_messages_along_chain_have_no_effect(actions in proptest::collection::vec(action(), 1..60)) {
        repeat_everything(actions);
    }
}

/// Repeats each delivered request twice. It must get the same response again, write no rows, and send nothing to the
/// next hop.
fn repeat_everything(actions: Vec<Action>) {
    let mut run = Run::new(true, [0; 4]);
    for action in actions {
        let random = match action {
            Action::Crash(_) | Action::CrashAfterNext(_) | Action::Storage(..) | Action::Cut(_) => continue,
            Action::Deliver(random) | Action::Next(random) => random,
            action => {
                run.execute(action);
                continue;
            }
        };
        let world = &mut run.world;
        let Some(at) = one_of(world.in_transit.len(), random) else { continue };
        let message = world.in_transit.remove(at).unwrap();
        let Message::Request { to, from, request, request_id: asked, .. } = message.clone() else {
            world.deliver(message);
            continue;
        };
        let before = world.in_transit.len();
        world.deliver(message);
        // The response may also belong to an earlier copy that had to make room for this one, which still waits.
        let answered =
            world.in_transit.iter().skip(before).filter(|_| world.has_response()).find_map(|message| match message {
                Message::Response { to: back, answer, request_id, .. } if (*back, *request_id) == (from, asked) => {
                    Some(answer.clone())
                }
                _ => None,
            });
        let state = |world: &World| {
            let nodes = world.nodes.iter();
            nodes.map(|node| (node.grants.clone(), node.ledger.len())).collect::<Vec<_>>()
        };
        let before = state(world);
        let sent = world.sent_requests.len();
        for _ in 0..2 {
            let again = world.request(to, id(from), request.clone());
            // A pending request gets no response yet.
            if let Some(answer) = &answered {
                assert_eq!(again.as_ref(), Some(answer));
            }
        }
        assert_eq!(before, state(world));
        assert_eq!(sent, world.sent_requests.len());
    }
    run.settle_and_check();
}

/// A case that proptest once found: a RELEASE waits, and so many copies arrive that the first is dropped.
#[test]
fn repeats_that_displace_a_waiting_release_have_no_effect() {
    let buy = || Action::Buy { hold: false, cores: 1, renew: false };
    repeat_everything(vec![
        buy(),
        Action::Pass(3000),
        buy(),
        buy(),
        Action::Deliver(10),
        Action::Deliver(12),
        Action::Deliver(67),
        Action::Deliver(3),
        Action::Deliver(54),
        Action::Deliver(92),
        Action::Repeat(156),
        Action::PeerUp(0),
        Action::Next(2),
        Action::Next(2),
        Action::PeerUp(0),
        Action::Resend(45),
        Action::Purchase(0),
        Action::Deliver(80),
        Action::Deliver(169),
    ]);
}
