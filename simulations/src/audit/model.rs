//! The reference model: simple sums of promised capacity, computed from the nodes' responses alone.
//!
//! The allocated part of each flavour must be at least the sum of its live promises and of the data that the node keeps, and at
//! most that sum plus recently ended promises and the node's own local use.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Managers, Output};
use kernel::{ContractId, FlavourId, Key, NodeId, Resource, Resources, Span, Time};
use rear_proto::{Order, Response, Table};

use super::{Checked, failed};
use crate::{plan::NodeNo, world::World};

/// The time for which capacity may stay allocated after a contract's end: a grace period, the runtime's time to confirm
/// the end, and a wait for a wrong clock.
const ENDED_WITHIN: Span = Span::secs(100);

/// The time for which a hold may exist after its deadline for purchase.
const HOLD_GRACE: Span = Span::secs(3);

/// The promises of all nodes about their own flavours.
#[derive(Debug)]
pub(super) struct Model {
    nodes: Vec<BTreeMap<(NodeId, Key), Promise>>,
    /// Nodes whose state has changed since the last sweep, or will change with time alone; the others need no check.
    changed: BTreeSet<NodeNo>,
    /// The times at which ended promises are dropped, in the world's time.
    expiring: BTreeSet<(Time, NodeNo)>,
}

/// A promise of a part of a flavour.
#[derive(Debug)]
struct Promise {
    flavour: FlavourId,
    part: Resources,
    /// The contract; `None` for a hold.
    contract: Option<ContractId>,
    /// The end of the hold, by its node's clock; a contract keeps that of the hold from which it was purchased.
    held_until: Option<Time>,
    /// The time at which it ended, in the world's time.
    ended: Option<Time>,
}

impl Model {
    pub(super) fn new(nodes: usize) -> Self {
        let nodes = std::iter::repeat_with(BTreeMap::new).take(nodes).collect();
        Self { nodes, changed: BTreeSet::new(), expiring: BTreeSet::new() }
    }

    /// Drops the decisions that a restarted node had not synced: they were never promised. A hold whose purchase was
    /// lost is a hold again.
    pub(super) fn record_start(&mut self, world: &World, node: NodeNo) {
        let disk = world.disk(node);
        self.changed.insert(node);
        self.nodes[node as usize].retain(|(buyer, key), promise| {
            // A node that is down can't free anything.
            promise.ended = promise.ended.map(|_| world.now());
            self.expiring.extend(promise.ended.map(|now| (now + ENDED_WITHIN, node)));
            promise.contract = promise.contract.filter(|contract| disk.has(Table::Contracts, &contract.0));
            let is_held = || disk.has(Table::Reservations, &[buyer.as_bytes(), key.as_bytes()].concat());
            promise.contract.is_some() || (promise.held_until.is_some() && is_held())
        });
    }

    /// Records a node's new promises, and compares its allocations with all of them.
    pub(super) fn check_batch(&mut self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        for output in &batch.outputs {
            if let Output::Reply { response, .. } = output {
                self.record_promise(world, node, &response.answer);
            }
        }
        let touched = |table| batch.rows.iter().any(|row| row.table == table);
        if touched(Table::Flavours) {
            self.changed.insert(node);
        }
        if touched(Table::Contracts) || touched(Table::Allocations) || touched(Table::Reservations) {
            self.changed.insert(node);
            self.record_ends(world, node);
            return self.check(world, node);
        }
        Ok(())
    }

    fn record_promise(&mut self, world: &World, node: NodeNo, response: &Response) {
        let now = world.clock(node);
        let (order, contract, held_until) = match response {
            Response::Contract(signed) => {
                let Some(contract) = signed.claimed().filter(|contract| contract.backed_by.is_none()) else { return };
                (contract.order.claimed(), Some(ContractId::from(signed.digest())), None)
            }
            Response::Reserved(signed) => {
                let Some(reserved) = signed.claimed().filter(|reserved| !is_forwarded(world, node, reserved)) else {
                    return;
                };
                (reserved.order.claimed(), None, Some(reserved.at + reserved.purchase_within))
            }
            _ => return,
        };
        let Some(order) = order.filter(|order| order.seller == world.id(node)) else { return };
        let Some(flavour) = world.managers(node).and_then(|managers| own_flavour(managers, order, contract)) else {
            return;
        };
        let known = self.nodes[node as usize].get(&(order.buyer, order.key));
        let purchased = contract.is_none() && known.is_some_and(|promise| promise.contract.is_some());
        // A node may repeat an old response, or the response about a hold that was purchased since; neither is a new
        // promise.
        if held_until.is_none_or(|until| until > now) && !purchased {
            let held_until = held_until.or(known.and_then(|promise| promise.held_until));
            let ended = known.filter(|promise| promise.contract == contract).and_then(|promise| promise.ended);
            let promise = Promise { flavour, part: order.partition, contract, held_until, ended };
            self.nodes[node as usize].insert((order.buyer, order.key), promise);
            self.changed.insert(node);
        }
    }

    /// Records the promises that have ended.
    fn record_ends(&mut self, world: &World, node: NodeNo) {
        let Some(managers) = world.managers(node) else { return };
        let now = world.now();
        let clock = world.clock(node);
        for ((buyer, key), promise) in &mut self.nodes[node as usize] {
            if promise.ended.is_none() && !is_live(managers, buyer, key, promise, clock) {
                promise.ended = Some(now);
                self.expiring.insert((now + ENDED_WITHIN, node));
            }
        }
        self.nodes[node as usize]
            .retain(|_, promise| promise.ended.is_none_or(|ended| now.since(ended) <= ENDED_WITHIN));
    }

    fn check(&self, world: &World, node: NodeNo) -> Checked {
        // A backup brings back promises that have ended.
        let Some(managers) = world.managers(node).filter(|_| !world.is_restored(node)) else { return Ok(()) };
        let promises = &self.nodes[node as usize];
        for book in managers.rear.books() {
            let of_it = |promise: &&Promise| promise.flavour == book.flavour;
            let sum = |parts: &mut dyn Iterator<Item = Resources>, resource: Resource| {
                parts.map(|part| part.of(resource).nanos()).sum::<u128>()
            };
            for resource in Resource::ALL {
                let taken = book.taken.of(resource).nanos();
                let live = promises
                    .values()
                    .filter(of_it)
                    .filter(|promise| promise.ended.is_none())
                    .map(|promise| promise.part);
                let of_flavour = |allocation: &&rear::Allocation| allocation.role.flavour() == Some(book.flavour);
                let kept = managers
                    .rear
                    .living()
                    .filter(of_flavour)
                    .filter(|allocation| allocation.status == rear::Status::Kept);
                let least =
                    sum(&mut { live }, resource) + sum(&mut kept.map(|allocation| allocation.resources), resource);
                let ended = promises
                    .values()
                    .filter(of_it)
                    .filter(|promise| promise.ended.is_some())
                    .map(|promise| promise.part);
                let local =
                    managers.rear.living().filter(of_flavour).filter(|allocation| allocation.contract.is_none());
                // Kept data is removed, or used again, some time before the allocation has a contract or is free.
                let is_local = |allocation: &&rear::Allocation| {
                    matches!(allocation.role, rear::Role::Local { .. }) || allocation.kept.is_some()
                };
                let local = local
                    .filter(|allocation| allocation.status != rear::Status::Kept)
                    .filter(is_local)
                    .map(|allocation| allocation.resources);
                let most = least + sum(&mut { ended }, resource) + sum(&mut { local }, resource);
                if taken < least || taken > most {
                    let detail = format!(
                        "flavour {}: allocated {resource} is {}, but the auditor expects between \
                             {least} and {most} (in billionths of a unit)",
                        book.flavour,
                        book.taken.of(resource),
                    );
                    return failed("reference model", node, detail);
                }
            }
        }
        Ok(())
    }

    /// Checks the changes that time alone brings.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        while let Some(&at) = self.expiring.first().filter(|(at, _)| *at < world.now()) {
            self.expiring.remove(&at);
            self.changed.insert(at.1);
        }
        for node in std::mem::take(&mut self.changed) {
            if !self.nodes[node as usize].is_empty() && world.managers(node).is_some() {
                self.record_ends(world, node);
                self.check(world, node)?;
                self.check_holds(world, node)?;
            }
            // Holds end with time alone.
            if self.nodes[node as usize].values().any(|promise| promise.contract.is_none() && promise.ended.is_none()) {
                self.changed.insert(node);
            }
        }
        Ok(())
    }

    /// Checks that unpurchased holds end at their deadline, unless the node's clock has jumped recently.
    fn check_holds(&self, world: &World, node: NodeNo) -> Checked {
        let now = world.clock(node);
        if now.since(world.jumped(node)) <= world.config(node).contract.lease.times(2) {
            return Ok(());
        }
        let mut holds =
            self.nodes[node as usize].values().filter(|promise| promise.contract.is_none() && promise.ended.is_none());
        match holds.find(|promise| promise.held_until.is_some_and(|until| now.since(until) > HOLD_GRACE)) {
            None => Ok(()),
            Some(promise) => failed(
                "holds",
                node,
                format!(
                    "an expired reservation has not been released: {} of flavour {}",
                    promise.part, promise.flavour
                ),
            ),
        }
    }

    /// Checks that no promise is live when all is quiet.
    pub(super) fn check_quiet(&self, world: &World) -> Checked {
        for node in 0..world.count() {
            let live_promise = self.nodes[node as usize].values().find(|promise| promise.ended.is_none());
            if let Some(promise) = live_promise.filter(|_| world.managers(node).is_some()) {
                let detail = format!(
                    "{} of flavour {} is still reserved or sold at the end of the run",
                    promise.part, promise.flavour
                );
                return failed("reference model", node, detail);
            }
        }
        Ok(())
    }
}

/// Returns whether a node has only passed a hold on. Unlike a contract, a hold doesn't say so itself.
fn is_forwarded(world: &World, node: NodeNo, reserved: &rear_proto::contract::Reserved) -> bool {
    let (Some(managers), Some(order)) = (world.managers(node), reserved.order.claimed()) else { return false };
    let mut holds = managers.contract.reservations(world.clock(node));
    holds.any(|hold| hold.buyer == order.buyer && hold.id == order.key && hold.part == contract::Part::Forwarder)
}

/// Returns the flavour of an order, if it is one of the node's own.
fn own_flavour(managers: &Managers, order: &Order, contract: Option<ContractId>) -> Option<FlavourId> {
    let mut flavours = managers.rear.books().map(|book| book.flavour);
    // Partners know a supernode's own flavour under another id.
    flavours.find(|flavour| *flavour == order.flavour).or_else(|| {
        let mut of_buyer = managers.rear.living().filter(|allocation| allocation.role.buyer() == Some(order.buyer));
        of_buyer
            .find(|allocation| allocation.contract == contract && allocation.resources == order.partition)?
            .role
            .flavour()
    })
}

/// Returns whether a promise is live.
fn is_live(managers: &Managers, buyer: &NodeId, key: &Key, promise: &Promise, clock: Time) -> bool {
    match promise.contract {
        Some(contract) => managers.contract.contract(&contract).is_some_and(|view| view.state.is_live()),
        None => {
            let mut holds = managers.contract.reservations(clock);
            holds.any(|hold| hold.buyer == *buyer && hold.id == *key && hold.state == contract::ReservationState::Held)
        }
    }
}
