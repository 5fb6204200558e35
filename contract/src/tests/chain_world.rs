//! A chain of four nodes across a border: C, its supernode SC, the provider's supernode SP, and the provider P4.

use std::collections::BTreeMap;

use kernel::{FlavourId, NodeId};
use manager_messages::{NextHop, OrderRoute, ToContract};
use rear_proto::{
    Mode,
    local::{Caller, Side},
    membership::Role,
    message::EndReason,
};

use super::{samples::*, world::*};
use crate::{Config, ContractView, Effect, Input, Part};

pub(super) fn chain() -> World {
    World::chain(Config::default())
}

/// Buys through the whole chain, and delivers all messages that follow.
pub(super) fn buy_through_chain(world: &mut World, key: u8, mode: Mode) {
    world.buy(order_plan(id(SC), key, mode));
    world.deliver_all();
    if mode == Mode::Hold {
        world.purchase(key);
        world.deliver_all();
    }
    assert_eq!(world.refusals(key), []);
}

pub(super) fn live_counts(world: &World) -> [usize; 4] {
    [C, SC, SP, P4].map(|node| world.live(node).len())
}

pub(super) fn reasons(world: &World) -> Vec<Vec<EndReason>> {
    let reasons = |node: usize| world.nodes[node].manager.contracts().filter_map(|view| view.reason).collect();
    [C, SC, SP, P4].map(reasons).into()
}

pub(super) fn count(world: &World, node: usize, what: fn(&Effect) -> bool) -> usize {
    world.nodes[node].effects.iter().filter(|effect| what(effect)).count()
}

impl World {
    /// Creates C, SC, SP and P4 in two partner domains.
    pub(super) fn chain(config: Config) -> Self {
        let spec = |index: usize, domain, role| {
            let partner = if domain == ALPHA { partner(BETA, id(SP)) } else { partner(ALPHA, id(SC)) };
            NodeSpec { number: index as u8 + 1, domain, role, partner: Some(partner), config: config.clone() }
        };
        let mut world = Self::of(vec![
            spec(C, ALPHA, Role::Node),
            spec(SC, ALPHA, Role::Supernode),
            spec(SP, BETA, Role::Supernode),
            spec(P4, BETA, Role::Node),
        ]);
        world.nodes[SC].next_hop = Some((SP, "2.5%".parse().unwrap()));
        world.nodes[SP].next_hop = Some((P4, "1%".parse().unwrap()));
        world
    }

    /// Opens the peerings of a chain: at both ends, and at the relays as their routers report it.
    pub(super) fn activate_chain(&mut self) {
        for node in 0..self.nodes.len() {
            for view in self.live(node) {
                if view.part != Part::Forwarder || view.role == Side::Provider {
                    self.input(node, Input::Manager(ToContract::Activated { contract: view.id }));
                }
            }
        }
    }

    /// Checks the idle state of a chain: both parties of each hop have the same live contracts with the same bytes,
    /// each front contract has a live back contract, and only live contracts hold capacity.
    pub(super) fn check_chain(&self) {
        let live_contracts = |node: usize, buyer: usize| {
            let views = self.live(node).into_iter().filter(|view| view.buyer == id(buyer));
            views.map(|view| (view.id, view.digest)).collect::<BTreeMap<_, _>>()
        };
        let last = self.nodes.len() - 1;
        for hop in 0..last {
            assert_eq!(
                live_contracts(hop, hop),
                live_contracts(hop + 1, hop),
                "hop {hop}: both parties must have the same live contracts"
            );
        }
        for node in 0..=last {
            assert_eq!(self.nodes[node].manager.unsettled(), 0, "no task may be pending at {node}");
            let mut granted: Vec<_> = self.nodes[node].grants.values().map(|grant| grant.contract).collect();
            let sold: Vec<_> = self.live(node).into_iter().filter(|view| view.role == Side::Provider).collect();
            let mut live_ids: Vec<_> = sold.iter().map(|view| Some(view.id)).collect();
            granted.sort_unstable();
            live_ids.sort_unstable();
            assert_eq!(granted, live_ids, "node {node}: only live contracts may have allocations");
            self.check_backing(node);
        }
    }

    /// Checks that each contract sold by a relay is covered by the one that backs it.
    pub(super) fn check_backing(&self, node: usize) {
        let live = self.live(node);
        for view in &live {
            let relayed = self.nodes[node].next_hop.is_some();
            assert_eq!(view.part == Part::Forwarder, relayed, "{view:?}");
            assert_eq!(
                view.backed_by.is_some(),
                self.nodes[node + usize::from(view.role == Side::Consumer)].next_hop.is_some()
            );
            let Some(digest) = view.backed_by.filter(|_| view.role == Side::Provider) else { continue };
            let back = live.iter().find(|back| back.digest == digest).expect("the backing contract must be live");
            assert!(back.price.amount <= view.price.amount);
            assert!(back.partition == view.partition);
            let own = |view: &ContractView| self.nodes[node].manager.contracts.get(&view.id).unwrap().ends();
            assert!(own(view) < own(back), "the front contract must end first: {view:?} {back:?}");
            assert_eq!(view.state, back.state);
        }
    }

    /// Returns the caller that `from` is for a node.
    pub(super) fn caller(&self, to: usize, from: &NodeId) -> Caller {
        let to = &self.nodes[to].spec;
        match self.nodes.iter().map(|node| &node.spec).find(|spec| signer(spec.number).id() == *from) {
            Some(from) if from.domain != to.domain => {
                Caller::Partner { domain: domain(from.domain), on: !self.suspended }
            }
            Some(from) => Caller::Member(from.role),
            None => Caller::Member(Role::Node),
        }
    }

    pub(super) fn route(&self, node: usize, flavour: FlavourId) -> OrderRoute {
        let Some((next, margin)) = self.nodes[node].next_hop else { return OrderRoute::Here(flavour) };
        let abroad = self.nodes[node].spec.domain != self.nodes[next].spec.domain;
        let mut inner = flavour;
        inner.0[0] ^= 0x55;
        OrderRoute::Onward(Box::new(NextHop { seller: party(id(next)), flavour: inner, margin, abroad }))
    }
}
