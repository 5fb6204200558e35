//! The state of the nodes in a test world: their contracts, and their reports to their other managers.

use kernel::{ContractId, Key};
use manager_messages::{ToNetwork, ToRear};
use rear_proto::{Code, local::Side, message::EndReason, story::Action};

use super::world::*;
use crate::{ContractView, Effect};

impl World {
    pub(super) fn live(&self, node: usize) -> Vec<ContractView> {
        self.nodes[node].manager.contracts().filter(|view| view.state.is_live()).collect()
    }

    pub(super) fn view(&self, node: usize, contract: ContractId) -> ContractView {
        self.nodes[node].manager.contract(&contract).unwrap()
    }

    pub(super) fn used(&self, node: usize) -> u64 {
        self.nodes[node].grants.values().map(|grant| grant.cores).sum()
    }

    pub(super) fn steps(&self, node: usize) -> Vec<Action> {
        let step = |effect: &Effect| match effect {
            Effect::StepDone(_, step) => Some(*step),
            _ => None,
        };
        self.nodes[node].effects.iter().filter_map(step).collect()
    }

    /// Returns the reasons of all refusals for a key.
    pub(super) fn refusals(&self, key: u8) -> Vec<Code> {
        let refusal = |effect: &Effect| match effect {
            Effect::Rear(ToRear::Refused { key: of, refusal, .. }) if *of == Key([key; 16]) => Some(refusal.code()),
            _ => None,
        };
        self.nodes[C].effects.iter().filter_map(refusal).collect()
    }

    /// Returns the reasons of all ends reported to REAR for a key.
    pub(super) fn ends(&self, key: u8) -> Vec<EndReason> {
        let end = |effect: &Effect| match effect {
            Effect::Rear(ToRear::Ended { key: of, reason, .. }) if *of == Key([key; 16]) => Some(*reason),
            _ => None,
        };
        self.nodes[C].effects.iter().filter_map(end).collect()
    }

    /// Returns how many routers a node deployed, and how many it closed.
    pub(super) fn routers(&self, node: usize) -> (usize, usize) {
        let effects = &self.nodes[node].effects;
        let deployed =
            effects.iter().filter(|effect| matches!(effect, Effect::Network(ToNetwork::Deploy { .. }))).count();
        let closed = effects.iter().filter(|effect| matches!(effect, Effect::Closed { .. })).count();
        (deployed, closed)
    }

    /// Checks the idle state: both parties have the same live contracts with the same bytes, and only these hold
    /// capacity.
    pub(super) fn check_idle(&self) {
        let live_contracts = |node| {
            let mut live_contracts: Vec<_> = self.live(node).iter().map(|view| (view.digest, view.key)).collect();
            live_contracts.sort_unstable();
            live_contracts
        };
        assert_eq!(live_contracts(C), live_contracts(P), "both parties must have the same live contracts");
        let granted: Vec<_> = self.nodes[P].grants.values().map(|grant| grant.contract).collect();
        let mut live_ids: Vec<_> = self.live(P).iter().map(|view| Some(view.id)).collect();
        let mut granted_sorted = granted.clone();
        granted_sorted.sort_unstable();
        live_ids.sort_unstable();
        assert_eq!(granted_sorted, live_ids, "only live contracts may hold capacity");
        for node in [C, P] {
            assert_eq!(self.nodes[node].manager.unsettled(), 0, "no task may be pending at {node}");
            let side = if node == C { Side::Consumer } else { Side::Provider };
            assert!(self.live(node).iter().all(|view| view.role == side));
        }
    }
}
