//! Checks that must hold when all is quiet: nothing is in progress, and all leases have passed.

use std::collections::BTreeSet;

use agent::{Command, Managers, invariants};
use kernel::{IntentId, NodeId, Resource, Span};
use orchestrator::Phase;
use rear_proto::local::Side;
use simulations::plan::NodeNo;

use super::{World, make};

/// Longer than every lease, term, retry and wait of the fast settings.
pub(crate) const QUIET: Span = Span::secs(120);

impl World {
    /// Checks all invariants of a quiet world, before and after all intents are deleted.
    #[track_caller]
    pub(crate) fn check_quiet(&mut self) {
        // A renewal across domains needs the syncs of all relays, and one may be in progress.
        let unsettled = |world: &Self| world.all_managers().iter().any(|manager| manager.contract.unsettled() > 0);
        for _ in 0..if self.plan().domains.len() > 1 { 20 } else { 0 } {
            if unsettled(self) {
                self.run(Span::millis(50));
            }
        }
        self.check_settled();
        if let Err(violation) = invariants::check_both_or_neither(&self.all_managers()) {
            self.fail(violation);
        }
        if let Some(contract) = invariants::without_far_end(&self.all_managers()).first() {
            self.fail(format!("the virtual node of contract {contract} has no allocation at its provider"));
        }
        self.check_relays();
        self.check_terms();
        self.check_places();
        self.check_no_unserved_intent();
        for node in 0..self.count() {
            for (id, phase) in self.intents(node) {
                if phase != Phase::Deleted {
                    self.command(node, Command::Delete(id));
                }
            }
        }
        self.run(QUIET);
        self.check_settled();
        let waits = |node: &NodeNo| self.agent(*node).is_some_and(|agent| agent.waiting() > 0);
        if let Some(node) = (0..self.count()).find(waits) {
            self.fail(format!("{} still has pending requests", self.name(node)));
        }
        // The auditor checks that nothing is reserved and all flavours are free.
        self.engine().finish();
        self.run(Span::ZERO);
    }

    /// Checks at each relay that sold contracts and those that back them are live together.
    pub(crate) fn check_relays(&self) {
        for (node, managers) in self.up() {
            if let Err(violation) = invariants::check_relay(managers) {
                self.fail(format!("{}: {violation}", self.name(node)));
            }
        }
    }

    /// Checks that nodes that are up have no contracts, holds, allocations or routers left, and that all offers are
    /// free.
    #[track_caller]
    pub(crate) fn check_clean(&self) {
        for (node, managers) in self.up() {
            if let Err(violation) = invariants::check_nothing_held(managers) {
                self.fail(format!("{}: {violation}", self.name(node)));
            }
            let held =
                managers.contract.reservations(self.now()).find(|hold| hold.state == contract::ReservationState::Held);
            if let Some(hold) = held {
                self.fail(format!("{} still has the hold {hold:?}", self.name(node)));
            }
            let remaining = [
                ("peerings", managers.vfabric.peerings().count()),
                ("routers", self.routers(node)),
                ("instances", self.instances(node).count()),
                ("unfinished agreements", managers.contract.unsettled()),
            ];
            if let Some((what, count)) = remaining.into_iter().find(|(_, count)| *count > 0) {
                self.fail(format!("{} still has {count} {what}", self.name(node)));
            }
        }
    }

    fn intents(&self, node: NodeNo) -> Vec<(IntentId, Phase)> {
        self.managers_of(node).orchestrator.intents().map(|view| (view.id, view.phase)).collect()
    }

    /// Checks that nothing is pending.
    fn check_settled(&self) {
        for node in 0..self.count() {
            self.check_memory(node);
            let waits = [
                // A keepalive may be pending at any moment.
                ("requests of other nodes", self.questions(node).saturating_sub(4)),
                ("unfinished agreements", self.managers_of(node).contract.unsettled()),
                ("commands without a response", self.commands(node)),
            ];
            if let Some((what, count)) = waits.into_iter().find(|(_, count)| *count > 0) {
                self.fail(format!("{} still has {count} {what}", self.name(node)));
            }
        }
    }

    /// Checks that both parties of each contract know the same renewals.
    fn check_terms(&self) {
        for (node, managers) in self.up() {
            for contract in managers
                .contract
                .contracts()
                .filter(|contract| contract.state.is_live() && contract.role == Side::Consumer)
            {
                let Some(seller) = self.index(&contract.seller) else { continue };
                let sold = self
                    .managers_of(seller)
                    .contract
                    .contract(&contract.id)
                    .expect("both parties must have the contract");
                // One renewal may be in transit.
                if sold.renewals < contract.renewals || sold.renewals > contract.renewals + 1 {
                    let name = self.name(node);
                    let counts = (contract.renewals, sold.renewals);
                    self.fail(format!(
                        "{name}: the parties of contract {} count different renewals: {counts:?}",
                        contract.id
                    ));
                }
            }
        }
    }

    /// Checks that each workload runs where its intent says, and that nothing else runs.
    fn check_places(&self) {
        let mut expected: BTreeSet<(NodeNo, String)> = BTreeSet::new();
        for (index, managers) in self.up() {
            for intent in managers.orchestrator.intents() {
                for workload in intent.workloads.iter().filter(|workload| workload.status == "Running") {
                    let (node, instance) = match workload.contract {
                        None => {
                            let node = workload
                                .node
                                .and_then(|node| self.index(&node))
                                .expect("a running workload must have a node");
                            (node, self.instances(node).find(|instance| instance.workload == workload.name).cloned())
                        }
                        Some(contract) => {
                            let (node, contract) = self
                                .provider_of(index, contract)
                                .expect("the path of a running workload must have all its contracts");
                            (node, self.managers_of(node).vfabric.provider().instance_of(&contract, &workload.name))
                        }
                    };
                    if !instance.as_ref().is_some_and(|instance| self.instances(node).any(|runs| runs == instance)) {
                        let name = self.name(index);
                        let contract = workload.contract;
                        self.fail(format!(
                            "according to {name}, {} runs on node {node} under contract {contract:?}, but it does not",
                            workload.name
                        ));
                    }
                    expected.extend(instance.map(|instance| (node, format!("{instance:?}"))));
                }
            }
        }
        for node in 0..self.count() {
            if let Some(stray) =
                self.instances(node).find(|instance| !expected.contains(&(node, format!("{instance:?}"))))
            {
                self.fail(format!("{stray:?} runs on {}, but belongs to no intent", self.name(node)));
            }
        }
    }

    /// Checks that no intent waits while a reachable node has capacity for it.
    fn check_no_unserved_intent(&self) {
        let one = make::one();
        for (node, managers) in self.up() {
            let me = self.id(node);
            let waiting = managers.orchestrator.intents().find(|intent| {
                let has_ended = matches!(intent.phase, Phase::Succeeded | Phase::Failed | Phase::Deleted);
                !has_ended && intent.phase != Phase::Running && intent.workloads.len() == 1
            });
            let Some(waiting) = waiting else { continue };
            for (other, seller) in self.up() {
                let is_live_peer = |a: &Managers, b: &NodeId| a.federation.own_domain().is_live(self.now(), b);
                let deals = other == node || (is_live_peer(seller, &me) && is_live_peer(managers, &self.id(other)));
                let fits = |book: &rear::Account| {
                    Resource::ALL.into_iter().all(|resource| book.available.of(resource) >= one.of(resource))
                };
                if deals && seller.rear.books().any(|book| fits(&book)) {
                    let name = self.name(node);
                    let other = self.name(other);
                    self.fail(format!("an intent of {name} waits although {other} has capacity: {waiting:?}"));
                }
            }
        }
    }
}
