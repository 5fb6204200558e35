//! Checks that a promise leaves a node only when its rows are on the disk, and that there is only one promise for each
//! order.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Output};
use kernel::{ContractId, Digest, Key, NodeId, Span, Ticket, Time};
use rear_proto::{Order, Request, Response, Table};

use super::{
    Checked, failed,
    recent::{ExpiringMap, TURN},
};
use crate::{
    plan::{FaultAct, NodeNo},
    world::World,
};

/// The time by which an unused contract may outlive its deadline for activation.
const USED_WITHIN: Span = Span::millis(500);

/// The promises of all nodes.
#[derive(Debug, Default)]
pub(super) struct Promises {
    held: ExpiringMap<(NodeId, Key), Digest>,
    signed: ExpiringMap<(NodeId, Key), Digest>,
    renewed: ExpiringMap<(Digest, u32), Digest>,
    /// The order and the sender of each pending RELEASE request.
    releases: BTreeMap<(NodeNo, Ticket), ((NodeId, Key), NodeNo)>,
    /// The order that was sent under each key.
    ordered: ExpiringMap<(NodeId, Key), Digest>,
    /// The original end of each contract, by its seller's clock, and the term that each renewal adds.
    terms: ExpiringMap<Digest, (Time, BTreeMap<u32, Span>)>,
    /// The deadline for the first use of each contract at its seller, in the world's time.
    unused: BTreeSet<(Time, ContractId, NodeNo)>,
    /// Promises that a node has decided on but not sent yet; if it crashes, no other node learns of them.
    unsent: BTreeSet<(NodeNo, Digest)>,
    /// The last restart of each node. A restarted seller grants its signed contracts a new lease for their first use,
    /// even if the buyer receives a contract only afterwards.
    restarted: BTreeMap<NodeNo, Time>,
    /// Nodes that lost their disks, and with them their promises.
    lost_disks: Vec<NodeNo>,
    /// Whether any clock was ever wrong.
    clocks_off: bool,
}

impl Promises {
    /// Checks that only one order is sent under each key.
    pub(super) fn check_request(&mut self, node: NodeNo, from: NodeNo, ticket: Ticket, request: &Request) -> Checked {
        if let Request::Release(release) = request {
            self.releases.insert((node, ticket), ((release.buyer, release.key), from));
        }
        if let Request::Reserve(reserve) = request
            && let Some(order) = reserve.order.claimed()
            && !self.lost_disks.contains(&from)
        {
            let digest = reserve.order.digest();
            let before = *self.ordered.or_insert(order_key(order), digest);
            if before != digest {
                let detail = format!("two different orders, {before} and {digest}, have the same key {}", order.key);
                return failed("idempotency", from, detail);
            }
        }
        Ok(())
    }

    pub(super) fn record_stop(&mut self, node: NodeNo) {
        self.releases.retain(|(at, _), _| *at != node);
        let unsent: BTreeSet<Digest> =
            self.unsent.extract_if(.., |(at, _)| *at == node).map(|(_, digest)| digest).collect();
        if !unsent.is_empty() {
            // The node may make another promise when it is asked again.
            self.held.retain(|_, digest| !unsent.contains(digest));
            self.signed.retain(|_, digest| !unsent.contains(digest));
            self.renewed.retain(|_, digest| !unsent.contains(digest));
        }
        // A restarted node grants new leases.
        self.unused.retain(|(_, _, at)| *at != node);
    }

    pub(super) fn record_restart(&mut self, world: &World, node: NodeNo) {
        self.restarted.insert(node, world.now());
    }

    pub(super) fn record_fault(&mut self, act: &FaultAct) {
        match act {
            FaultAct::LostDisk { node, .. } => self.lost_disks.push(*node),
            FaultAct::Skew { .. } => self.clocks_off = true,
            _ => {}
        }
    }

    /// Checks that there is one hold and one contract for each order, and one response for each renewal.
    pub(super) fn check_decisions(&mut self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        if self.lost_disks.contains(&node) {
            return Ok(());
        }
        for output in &batch.outputs {
            let Output::Reply { response, .. } = output else { continue };
            let mut returns = false;
            let (before, now) = match &response.answer {
                Response::Contract(signed) => {
                    let Some(contract) = signed.claimed() else { continue };
                    let Some(order) = contract.order.claimed() else { continue };
                    if contract.price.within(&order.ceiling) != Some(true) {
                        let detail = format!(
                            "the contract's price of {} exceeds the buyer's maximum of {}",
                            contract.price, order.ceiling
                        );
                        return failed("price", node, detail);
                    }
                    returns = order.returns();
                    let ends = contract.start + contract.term;
                    self.terms.or_insert(signed.digest(), (ends, BTreeMap::new()));
                    if self.signed.get(&order_key(order)).is_none() {
                        let lease = world.config(node).contract.lease;
                        let checked_from = self.restarted.get(&node).map_or(Time(0), |restarted| *restarted + lease);
                        let due = checked_from.max(world.now() + contract.activate_within) + USED_WITHIN;
                        self.unused.insert((due, signed.digest().into(), node));
                    }
                    (self.signed.insert(order_key(order), signed.digest()), signed.digest())
                }
                Response::Reserved(signed) => {
                    let Some(order) = signed.claimed().and_then(|reserved| reserved.order.claimed()) else { continue };
                    (self.held.insert(order_key(order), signed.digest()), signed.digest())
                }
                Response::Renewed(signed) => {
                    let Some(renewal) = signed.claimed() else { continue };
                    let Some(renewal_request) = renewal.request.claimed() else { continue };
                    if let Some((_, renewals)) = self.terms.get_mut(&renewal_request.contract) {
                        renewals.insert(renewal_request.n, renewal.term);
                    }
                    (
                        self.renewed.insert((renewal_request.contract, renewal_request.n), signed.digest()),
                        signed.digest(),
                    )
                }
                _ => continue,
            };
            if let Some(before) = before.filter(|before| *before != now) {
                let detail = format!("the node made two different commitments for the same order: {before} and {now}");
                return failed("idempotency", node, detail);
            }
            if before.is_none() {
                self.unsent.insert((node, now));
            }
            // A borrower can always come back to its data, if only to delete it.
            if before.is_none() && world.is_full(node) && !returns {
                return failed(
                    "full disk",
                    node,
                    format!("the node made a new commitment to a buyer ({now}) although its disk is full"),
                );
            }
        }
        Ok(())
    }

    /// Checks that a contract's end, as a node has stored it, matches the promised one.
    pub(super) fn check_ends(&self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        let Some(managers) = world.managers(node) else { return Ok(()) };
        for row in batch.rows.iter().filter(|row| row.table == Table::Renewals) {
            let id = row.key.first_chunk().copied().map(ContractId);
            let Some(contract) = id.and_then(|id| managers.contract.contract(&id)) else { continue };
            if world.index(&contract.seller).is_some_and(|seller| self.lost_disks.contains(&seller)) {
                continue;
            }
            let Some((end, renewals)) = self.terms.get(&contract.digest) else { continue };
            let of_it = renewals.iter().take_while(|(n, _)| usize::try_from(**n).is_ok_and(|n| n <= contract.renewals));
            let end = of_it.fold(*end, |end, (_, term)| end + *term);
            if contract.end != end {
                let detail =
                    format!("contract {} ends at {:?} instead of the promised {end:?}", contract.id, contract.end);
                return failed("term", node, detail);
            }
        }
        Ok(())
    }

    /// Drops old promises, except for the terms of contracts that may be live.
    pub(super) fn drop_old(&mut self, now: Time) {
        self.held.drop_old(|_, _| false);
        self.signed.drop_old(|_, _| false);
        self.renewed.drop_old(|_, _| false);
        self.ordered.drop_old(|_, _| false);
        let end = |(end, renewals): &(Time, BTreeMap<u32, Span>)| renewals.values().fold(*end, |end, term| end + *term);
        // Sellers' clocks may be wrong, but by less than `TURN`.
        self.terms.drop_old(|_, term| end(term) + TURN > now);
    }

    /// Checks that contracts end if they are not used in time.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        while let Some(&(due, id, node)) = self.unused.first().filter(|(due, ..)| *due <= world.now()) {
            self.unused.remove(&(due, id, node));
            // A suspended node ends nothing, and for a lease after that neither.
            let lease = world.config(node).contract.lease;
            if world.clock(node).since(world.jumped(node)) <= lease.times(2) && world.jumped(node) > world.begun() {
                self.unused.insert((world.now() + lease, id, node));
                continue;
            }
            let contract = world.managers(node).and_then(|managers| managers.contract.contract(&id));
            if contract.is_some_and(|contract| contract.state == contract::ContractState::Signed) && !self.clocks_off {
                let detail =
                    format!("contract {id} is still in force, although its buyer did not start using it in time");
                return failed("activation", node, detail);
            }
        }
        Ok(())
    }

    /// Checks that the promise in a response is on the disk.
    pub(super) fn check_output(&mut self, world: &World, node: NodeNo, output: &Output) -> Checked {
        let Output::Reply { ticket, response } = output else { return Ok(()) };
        let released = self.releases.remove(&(node, *ticket));
        let sent_digest = match &response.answer {
            Response::Contract(signed) => Some(signed.digest()),
            Response::Reserved(signed) => Some(signed.digest()),
            Response::Renewed(signed) => Some(signed.digest()),
            _ => None,
        };
        sent_digest.map(|digest| self.unsent.remove(&(node, digest)));
        let is_on_disk = |table, key: Vec<u8>| world.disk(node).has(table, &key);
        let is_durable = match &response.answer {
            Response::Contract(signed) => {
                // A relay needs both contracts on its disk: the sold one and the one that backs it.
                let backed_by = signed.claimed().and_then(|contract| contract.backed_by);
                let mut both = std::iter::once(signed.digest()).chain(backed_by);
                both.all(|digest| is_on_disk(Table::Contracts, ContractId::from(digest).0.to_vec()))
            }
            Response::Reserved(signed) => {
                // A repeated request may be answered after the hold's row was deleted.
                let order = signed.claimed().and_then(|reserved| reserved.order.claimed());
                order.is_none_or(|order| {
                    let key = [order.buyer.as_bytes(), order.key.as_bytes()].concat();
                    is_on_disk(Table::Reservations, key) || self.held.get(&order_key(order)).is_some()
                })
            }
            Response::Renewed(signed) => {
                let renewal_request = signed.claimed().and_then(|renewal| renewal.request.claimed());
                renewal_request.is_none_or(|renewal_request| {
                    let contract = ContractId::from(renewal_request.contract);
                    is_on_disk(Table::Renewals, [contract.as_bytes(), &renewal_request.n.to_be_bytes()[..]].concat())
                })
            }
            Response::Released => released.is_none_or(|(order, from)| has_ended(world, node, order, from)),
            _ => true,
        };
        if is_durable {
            Ok(())
        } else {
            failed(
                "save, then speak",
                node,
                format!("the node sent a response before saving its records to disk: {:?}", response.answer),
            )
        }
    }
}

fn order_key(order: &Order) -> (NodeId, Key) {
    (order.buyer, order.key)
}

/// Returns whether a released contract has ended, on the disk too, if one of its parties released it; other nodes can't
/// end it.
fn has_ended(world: &World, node: NodeNo, order: (NodeId, Key), from: NodeNo) -> bool {
    let from = world.id(from);
    let is_live = |managers: &agent::Managers| {
        let mut of_it = managers.contract.contracts().filter(|contract| (contract.buyer, contract.key) == order);
        of_it.any(|contract| contract.state.is_live() && (contract.buyer == from || contract.seller == from))
    };
    if world.managers(node).is_none_or(is_live) {
        return false;
    }
    // The disk needs a check only if there was a contract.
    let is_known = world
        .managers(node)
        .is_some_and(|managers| managers.contract.contracts().any(|contract| (contract.buyer, contract.key) == order));
    // Restoring a node takes time in proportion to its rows, so only a sample of a long history is checked.
    let stride = world.disk(node).total() as u64 / 1024 + 1;
    let is_sampled = world.count() <= 64 && world.events().is_multiple_of(stride * stride);
    !is_known || !is_sampled || world.reborn(node, false).is_ok_and(|agent| !is_live(agent.managers()))
}
