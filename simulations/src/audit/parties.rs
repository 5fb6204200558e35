//! Checks that both parties of a contract have the same bytes, and that no contract or active allocation exists on one
//! side alone for longer than a lease.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Managers, invariants};
use contract::ContractView;
use kernel::{ContractId, Digest, Key, NodeId, Span, Time};
use rear_proto::{Table, local::Side};

use super::{Checked, failed, recent::ExpiringMap};
use crate::{
    plan::{FaultAct, NodeNo},
    world::World,
};

/// The time by which two parties may disagree for longer than a lease: a message in transit, and a sync.
const SLACK: Span = Span::secs(3);

/// The time after which two parties that have no faults must agree: their connection may be broken on one side, and the next try
/// may be some time away.
const AGREES_WITHIN: Span = Span::secs(120);

/// The contracts of the world.
#[derive(Debug, Default)]
pub(super) struct Parties {
    /// The contract for each order, and the node at which it was seen first.
    agreed: ExpiringMap<(NodeId, Key), (Digest, NodeNo)>,
    /// Live contracts, and the nodes at which they live.
    live: BTreeMap<ContractId, BTreeSet<NodeNo>>,
    /// Live contracts by party.
    of: BTreeMap<NodeNo, BTreeSet<ContractId>>,
    /// The end of each live contract's term at its seller, by the seller's clock.
    ends: BTreeSet<(Time, ContractId, NodeNo)>,
    /// Parties with changes since the last sweep; contracts between other nodes need no check.
    changed: BTreeSet<NodeNo>,
    /// Contracts and allocations that exist on one side only, with the time since when, in the world's time.
    one_sided: BTreeMap<(NodeNo, ContractId, OneSided), Time>,
    /// At relays: the sold contract, by the digest of the one that backs it.
    sold_by_backing: ExpiringMap<Digest, ContractId>,
    /// Nodes that are not checked, because they lie, misbehave or have lost their disk.
    unchecked: BTreeSet<NodeNo>,
    /// Since when nodes are awake that were suspended.
    awake: BTreeMap<NodeNo, Time>,
    /// Until when nodes have faults.
    trouble: BTreeMap<NodeNo, Time>,
    /// Whether any clock was ever wrong.
    clocks_off: bool,
}

/// States that both parties must share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OneSided {
    /// The contract is live.
    Lives,
    /// The borrower's allocation is active.
    Active,
}

impl Parties {
    /// Resets the checks of a node that has restarted: it grants new leases, and gets new ones.
    pub(super) fn record_restart(&mut self, world: &World, node: NodeNo) {
        self.unchecked.extend(world.misbehaving().of(node).map(|_| node));
        // A contract that the node had signed but not synced is live nowhere.
        let is_live = |id: &ContractId| {
            let contract = world.managers(node).and_then(|managers| managers.contract.contract(id));
            contract.is_some_and(|contract| contract.state.is_live())
        };
        // Nor was it ever agreed, unless its borrower has received it all the same.
        let has = |at: NodeNo, id: &ContractId| {
            world.managers(at).is_some_and(|managers| managers.contract.contract(id).is_some())
        };
        self.agreed.retain(|(buyer, _), (digest, first)| {
            let id = ContractId::from(*digest);
            *first != node || has(node, &id) || world.index(buyer).is_some_and(|buyer| has(buyer, &id))
        });
        self.live.retain(|id, parties| {
            if parties.contains(&node) && !is_live(id) {
                parties.remove(&node);
            }
            !parties.is_empty()
        });
        self.changed.insert(node);
        self.trouble.insert(node, world.now());
        let its = self.of.get(&node).into_iter().flatten();
        let its = its.filter_map(|id| world.managers(node).and_then(|managers| managers.contract.contract(id)));
        self.ends.extend(
            its.filter(|contract| contract.role == Side::Provider).map(|contract| (contract.end, contract.id, node)),
        );
        let has = |contract: &ContractId| self.live.get(contract).is_some_and(|parties| parties.contains(&node));
        self.one_sided.retain(|(at, contract, _), _| *at != node && !has(contract));
    }

    /// Drops contracts that ended long ago.
    pub(super) fn drop_old(&mut self) {
        let is_live = |digest: &Digest| self.live.contains_key(&ContractId::from(*digest));
        self.agreed.drop_old(|_, (digest, _)| is_live(digest));
        self.sold_by_backing.drop_old(|back, _| is_live(back));
    }

    /// Handles a crash: the remote parties of the node's contracts end them within a lease.
    pub(super) fn record_stop(&mut self, node: NodeNo) {
        self.changed.insert(node);
        self.one_sided.retain(|(at, ..), _| *at != node);
    }

    pub(super) fn record_fault(&mut self, world: &World, act: &FaultAct) {
        for node in act.struck() {
            let end = self.trouble.entry(*node).or_default();
            *end = (*end).max(world.now() + act.lasts());
        }
        match act {
            FaultAct::Lie { node, .. } | FaultAct::LostDisk { node, .. } => {
                self.unchecked.insert(*node);
                self.changed.extend(self.of.keys());
            }
            // A wrong clock measures leases of another length.
            FaultAct::Skew { .. } => {
                self.one_sided.clear();
                self.changed.extend(self.of.keys());
                self.clocks_off = true;
            }
            _ => {}
        }
        debug_assert!(self.unchecked.iter().all(|node| *node < world.count()));
    }

    /// Marks a node for the next sweep after an event.
    pub(super) fn mark_changed(&mut self, node: NodeNo) {
        if self.of.contains_key(&node) {
            self.changed.insert(node);
        }
    }

    /// Checks the contracts that a node has stored or changed.
    pub(super) fn check_contracts(&mut self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        let Some(managers) = world.managers(node) else { return Ok(()) };
        for row in batch.rows.iter().filter(|row| matches!(row.table, Table::Contracts | Table::Renewals)) {
            let Some(id) = row.key.first_chunk().copied().map(ContractId) else { continue };
            let Some(contract) = managers.contract.contract(&id) else {
                self.remove_live(id, node);
                continue;
            };
            if !self.unchecked.contains(&node) {
                let (digest, _) = *self.agreed.or_insert((contract.buyer, contract.key), (contract.digest, node));
                if digest != contract.digest && !self.involves_unchecked(world, &contract) {
                    let detail =
                        format!("order {} has two different contracts: {digest} and {}", contract.key, contract.digest);
                    return failed("invariant 4", node, detail);
                }
            }
            if contract.state.is_live() {
                self.live.entry(id).or_default().insert(node);
                let both = [&contract.buyer, &contract.seller].map(|party| world.index(party));
                for party in both.into_iter().flatten().chain([node]) {
                    self.of.entry(party).or_default().insert(id);
                    self.changed.insert(party);
                }
                if contract.role == Side::Provider {
                    self.ends.insert((contract.end, id, node));
                }
            } else {
                self.remove_live(id, node);
            }
            if !self.involves_unchecked(world, &contract) {
                self.check_joined(node, managers, &contract)?;
            }
        }
        Ok(())
    }

    /// Checks at a relay that a sold contract and the one that backs it live and end together, and that the sold one
    /// does not end later.
    fn check_joined(&mut self, node: NodeNo, managers: &Managers, contract: &ContractView) -> Checked {
        let front = match (contract.role, contract.backed_by) {
            (Side::Provider, Some(back)) => {
                self.sold_by_backing.insert(back, contract.id);
                Some(contract.clone())
            }
            (Side::Provider, None) => None,
            (Side::Consumer, _) => {
                self.sold_by_backing.get(&contract.digest).and_then(|front| managers.contract.contract(front))
            }
        };
        let Some(front) = front else { return Ok(()) };
        let back = front.backed_by.and_then(|back| managers.contract.contract(&back.into()));
        let is_live = back.as_ref().is_some_and(|back| back.state.is_live());
        if front.state.is_live() != is_live {
            let (ended, remaining) = if is_live {
                ("the sold contract", "the purchased contract")
            } else {
                ("the purchased contract", "the sold contract")
            };
            let detail = format!(
                "this node sold contract {} and bought the capacity for it from another node; both contracts must end \
                 together, but {ended} has ended and {remaining} is still in force",
                front.id
            );
            return failed("invariant 4", node, detail);
        }
        // The two ends are by different clocks.
        let outlasts = back.is_some_and(|back| back.end < front.end || back.away < front.away);
        if is_live && outlasts && !self.clocks_off {
            return failed(
                "nesting",
                node,
                format!("contract {} ends after the purchased contract whose capacity it resells", front.id),
            );
        }
        Ok(())
    }

    fn remove_live(&mut self, id: ContractId, node: NodeNo) {
        if let Some(parties) = self.live.get_mut(&id) {
            parties.remove(&node);
            if parties.is_empty() {
                self.live.remove(&id);
            }
        }
        self.one_sided.retain(|(_, contract, _), _| *contract != id);
    }

    fn involves_unchecked(&self, world: &World, contract: &ContractView) -> bool {
        let of = |id: &NodeId| world.index(id).is_none_or(|node| self.unchecked.contains(&node));
        of(&contract.buyer) || of(&contract.seller)
    }

    /// Checks all live contracts whose parties have changed, and all contracts whose term may be over.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        let mut checked = BTreeSet::new();
        for node in std::mem::take(&mut self.changed) {
            let Some(of_it) = self.of.get_mut(&node) else { continue };
            of_it.retain(|id| self.live.contains_key(id));
            checked.extend(of_it.iter().copied());
            if of_it.is_empty() {
                self.of.remove(&node);
            }
        }
        let asleep = (0..world.count()).filter(|node| world.is_asleep(*node));
        self.awake.extend(asleep.map(|node| (node, world.now())));
        let mut one_sided = BTreeSet::new();
        for id in &checked {
            self.collect_one_sided(world, id, &mut one_sided);
        }
        self.one_sided.retain(|what, _| !checked.contains(&what.1) || one_sided.contains(what));
        for what in one_sided {
            self.one_sided.entry(what).or_insert(world.now());
        }
        for (&(node, contract, kind), &since) in &self.one_sided {
            let own = world.managers(node).and_then(|managers| managers.contract.contract(&contract));
            let lease = world.config(node).contract.lease;
            // Both have been in contact for long enough to agree.
            let both = own.iter().flat_map(|own| [&own.buyer, &own.seller]).map(|party| world.index(party));
            let is_well = |party: Option<NodeNo>| {
                let party = party.filter(|party| world.managers(*party).is_some() && !world.is_asleep(*party));
                let trouble = party.map(|party| self.trouble.get(&party).copied().unwrap_or_default());
                trouble.is_some_and(|end| end.max(since) + AGREES_WITHIN < world.now())
            };
            if kind == OneSided::Lives && own.is_some() && both.into_iter().all(is_well) {
                let detail = format!(
                    "only one party considers contract {contract} to be in force, although the two \
                     have had time to synchronise"
                );
                return failed("leftover", node, detail);
            }
            let lease = lease.max(own.as_ref().and_then(|own| own.away).unwrap_or_default());
            // A restarted provider waits a lease before it is active again, and its borrower needs up to another lease to
            // learn of it.
            let most = if kind == OneSided::Lives { lease.plus(lease.divided(3)) } else { lease.times(2) }.plus(SLACK);
            // Only the time in which a node runs counts.
            if world.now().since(since.max(self.awake.get(&node).copied().unwrap_or_default())) > most {
                let number = if kind == OneSided::Lives { "invariant 4" } else { "invariant 2" };
                return failed(
                    number,
                    node,
                    format!(
                        "the parties have disagreed about the status of contract {contract} ({kind:?}) for \
                         over {most}"
                    ),
                );
            }
        }
        self.check_terms(world)
    }

    /// Collects the states of a contract that only one of its parties has.
    fn collect_one_sided(
        &self,
        world: &World,
        id: &ContractId,
        one_sided: &mut BTreeSet<(NodeNo, ContractId, OneSided)>,
    ) {
        for &node in self.live.get(id).into_iter().flatten() {
            let Some(managers) = world.managers(node) else { continue };
            let Some(contract) = managers.contract.contract(id).filter(|contract| contract.state.is_live()) else {
                continue;
            };
            if self.involves_unchecked(world, &contract) {
                continue;
            }
            let other = if contract.role == Side::Consumer { contract.seller } else { contract.buyer };
            let peer = world.index(&other).and_then(|other| world.managers(other));
            if !peer.and_then(|peer| peer.contract.contract(id)).is_some_and(|contract| contract.state.is_live()) {
                one_sided.insert((node, *id, OneSided::Lives));
            }
            let is_inactive_there = || peer.is_some_and(|peer| !is_active(peer, id));
            if contract.role == Side::Consumer && is_active(managers, id) && is_inactive_there() {
                one_sided.insert((node, *id, OneSided::Active));
            }
        }
    }

    /// Checks the contracts whose terms may be over.
    fn check_terms(&mut self, world: &World) -> Checked {
        // A clock that was never wrong shows the world's time.
        let due = self.ends.iter().take_while(|(end, ..)| self.clocks_off || *end + SLACK < world.now());
        for at @ (end, id, node) in due.copied().collect::<Vec<_>>() {
            let contract = world.managers(node).and_then(|managers| Some((managers, managers.contract.contract(&id)?)));
            match contract.filter(|(_, contract)| contract.state.is_live()) {
                // The node is down, and may or may not restore the contract on its return.
                None if world.managers(node).is_none() && self.live.contains_key(&id) => {}
                Some((managers, contract)) if contract.end == end => {
                    if !self.involves_unchecked(world, &contract) {
                        self.check_term(world, node, managers, &contract)?;
                    }
                }
                None | Some(_) => {
                    self.ends.remove(&at);
                }
            }
        }
        Ok(())
    }

    /// Checks that a contract ends with its term by the seller's clock, unless that clock has jumped recently.
    fn check_term(&self, world: &World, node: NodeNo, managers: &Managers, contract: &ContractView) -> Checked {
        let now = world.clock(node);
        let lease = world.config(node).contract.lease;
        let overdue = contract.role == Side::Provider && now > contract.end + SLACK.plus(world.was_set(node));
        if overdue && now.since(world.jumped(node)) > lease.times(2).plus(SLACK) && managers.contract.unsettled() == 0 {
            return failed(
                "term",
                node,
                format!("contract {} is still in force after the end of its term", contract.id),
            );
        }
        Ok(())
    }

    /// Checks that each contract is live at both parties or at neither when all is quiet.
    pub(super) fn check_quiet(&self, world: &World) -> Checked {
        let up: Vec<&Managers> = (0..world.count()).filter_map(|node| world.managers(node)).collect();
        if self.unchecked.is_empty()
            && let Err(violation) = invariants::check_both_or_neither(&up)
        {
            return Err(super::FailedCheck { what: "invariant 4", node: None, detail: violation.what });
        }
        Ok(())
    }
}

fn is_active(managers: &Managers, contract: &ContractId) -> bool {
    managers
        .rear
        .living()
        .any(|allocation| allocation.contract == Some(*contract) && allocation.status == rear::Status::Active)
}
