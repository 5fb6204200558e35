//! A run of a chain of four with faults, and the invariants during and after it: each relay's two contracts live and
//! end together, all hops agree, and no capacity is held without a contract.

use kernel::{ContractId, Manager as _, Span};
use manager_messages::ToContract;
use rear_proto::{Table, local::Side, message::EndReason};

use super::{samples::*, world::*};
use crate::{Config, ContractState, Input, Part};

/// All nodes of the chain.
pub(super) const ALL: [usize; 4] = [C, SC, SP, P4];

/// A chain, and the events along it.
pub(super) struct Run {
    pub(super) world: World,
    /// Number of keys used so far.
    pub(super) keys: u8,
    /// Which nodes have restarted. A buyer that has may have repeated earlier requests.
    pub(super) crashed: [bool; 4],
    /// How often each order was ended.
    pub(super) ended: [usize; 256],
}

impl Run {
    pub(super) fn new(frees_at_once: bool, skews: [u64; 4]) -> Self {
        let config = Config { answer_within: Span::secs(3), ..Config::default() };
        let mut world = World::chain(config);
        world.frees_at_once = frees_at_once;
        for (node, skew) in skews.into_iter().enumerate() {
            world.nodes[node].skew = Span::millis(skew);
        }
        Self { world, keys: 0, crashed: [false; 4], ended: [0; 256] }
    }

    /// Checks the invariants that hold at every moment.
    pub(super) fn check(&self) {
        let world = &self.world;
        for relay in [SC, SP] {
            world.check_backing(relay);
            let live = world.live(relay);
            let of = |side: Side| live.iter().filter(move |view| view.role == side).count();
            assert_eq!(of(Side::Consumer), of(Side::Provider), "both contracts of a relay must live or end together");
        }
        // A contract must end at its buyer no later than at its seller.
        for hop in 0..3 {
            if self.crashed.contains(&true) {
                continue;
            }
            let ends = |node: usize, id: &ContractId| {
                let entry = world.nodes[node].manager.contracts.live(id)?;
                Some(entry.ends() - world.nodes[node].skew)
            };
            for view in world.live(hop).into_iter().filter(|view| view.buyer == id(hop)) {
                if let Some(sellers) = ends(hop + 1, &view.id) {
                    assert!(
                        ends(hop, &view.id).unwrap() <= sellers,
                        "hop {hop}: the buyer's contract must not end after the seller's"
                    );
                }
            }
        }
    }

    /// Lets the chain become idle, and checks its state.
    pub(super) fn settle_and_check(mut self) {
        self.settle_down();
        self.check_ledgers();
        self.end_all();
    }

    /// Ends all faults, and lets the chain become idle.
    pub(super) fn settle_down(&mut self) {
        let world = &mut self.world;
        (world.cut, world.frees_at_once) = (None, true);
        for node in ALL {
            world.nodes[node].crash_after_batch = false;
            world.input(node, Input::Storage { ok: true });
        }
        world.free();
        // Time for holds and requests to lapse, for leases and clock jumps to pass, and for unused contracts to end,
        // along four nodes one after the other.
        world.run(Span::secs(400));
        world.check_chain();
    }

    /// Ends all live contracts, and checks that nothing is left.
    pub(super) fn end_all(mut self) {
        let world = &mut self.world;
        for view in world.live(C) {
            assert_eq!(view.state, ContractState::Active);
            self.ended[usize::from(view.key.0[0])] += 1;
            world.input(C, Input::Manager(ToContract::End { key: view.key, reason: EndReason::Released }));
        }
        world.run(Span::secs(100));
        world.check_chain();
        for node in ALL {
            assert!(world.live(node).is_empty(), "{node}: {:?}", world.live(node));
            assert!(world.nodes[node].grants.is_empty(), "no capacity may stay reserved at {node}");
            let manager = &world.nodes[node].manager;
            assert!(manager.seller.sales().is_empty());
            assert!(manager.buyer.orders().is_empty());
            assert!(manager.renewals.count() == 0);
        }
        if !self.crashed[C] {
            for key in 1..=self.keys {
                let refusals = world.refusals(key).len();
                let ends = world.ends(key).len();
                assert!(refusals + ends >= 1, "order {key} must end or be refused");
                assert!(ends <= 1 + self.ended[usize::from(key)], "order {key} ended {ends} times");
            }
        }
        world.run(Span::secs(7300));
        for node in ALL {
            let wake = world.nodes[node].manager.next_wake();
            assert!(wake.is_none_or(|(_, why)| why == "unused contract to drop"), "{wake:?}");
            let tables = world.nodes[node].tables.keys();
            let left: Vec<_> = tables.filter(|(table, _)| matches!(table, Table::Keys | Table::Reservations)).collect();
            assert!(left.is_empty(), "{left:?}");
        }
    }

    /// Verifies all ledgers, and compares those of neighbours.
    pub(super) fn check_ledgers(&self) {
        let nodes = &self.world.nodes;
        for node in ALL {
            let own_domain = if node < SP { ALPHA } else { BETA };
            assert_eq!(crate::audit::verify(&nodes[node].ledger, Some(&domain(own_domain))).problems, []);
        }
        for hop in 0..3 {
            assert_eq!(crate::audit::contradictions(&nodes[hop].ledger, &nodes[hop + 1].ledger), []);
            assert_eq!(crate::audit::contradictions(&nodes[hop + 1].ledger, &nodes[hop].ledger), []);
        }
    }
}

/// Picks one of `count` things with a random number; `None` if there are none.
pub(super) fn one_of(count: usize, random: u8) -> Option<usize> {
    (count > 0).then(|| usize::from(random) % count.max(1))
}

/// Opens the peering of one of the provider's contracts, if all contracts of its chain are live.
pub(super) fn activate(world: &mut World, random: u8) {
    let live = world.live(P4);
    let Some(at) = one_of(live.len(), random) else { return };
    let mut chain = vec![(P4, live[at].id)];
    for relay in [SP, SC] {
        let views = world.live(relay);
        let below = chain.last().unwrap().1;
        let Some(back) = views.iter().find(|view| view.id == below) else { return };
        let Some(front) = views.iter().find(|view| view.backed_by == Some(back.digest) && view.role == Side::Provider)
        else {
            return;
        };
        assert_eq!(front.part, Part::Forwarder);
        chain.push((relay, front.id));
    }
    let top = chain.last().unwrap().1;
    if !world.live(C).iter().any(|view| view.id == top) {
        return;
    }
    chain.push((C, top));
    for (node, contract) in chain {
        world.input(node, Input::Manager(ToContract::Activated { contract }));
    }
}
