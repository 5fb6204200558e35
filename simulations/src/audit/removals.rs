//! Checks removals from a domain: a member that knows of a removal has no more dealings with the removed node, and
//! members soon learn of removals from connected members.
//!
//! The removed node itself gets no message. Its contracts end with their leases, as with a lost party.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Managers, Output};
use contract::ReservationState;
use kernel::{NodeId, Span, Time};
use rear_proto::{Order, Request, Response, Table};

use super::{Checked, failed};
use crate::{
    plan::{DomainNo, FaultAct, NodeNo},
    world::World,
};

/// Limit for the time in which a member learns of a removal from a connected member: a lost HELLO is retried within
/// half a minute. On good links it takes less than a second.
const KNOWN_WITHIN: Span = Span::secs(60);

/// The removals of a world.
#[derive(Debug, Default)]
pub(super) struct Removals {
    /// Nodes that operators have removed, or are trying to remove.
    removed: BTreeMap<DomainNo, BTreeSet<NodeNo>>,
    /// Pairs (member, removed node): the member does not know of the removal, but has been connected since then to one
    /// that does.
    uninformed: BTreeMap<(NodeNo, NodeNo), Time>,
}

impl Removals {
    pub(super) fn record_fault(&mut self, world: &World, act: &FaultAct) {
        if let FaultAct::Remove { node } = act {
            self.removed.entry(world.domain(*node)).or_default().insert(*node);
        }
    }

    /// Checks after an event that a node has no dealings with nodes that it knows to be removed.
    pub(super) fn check_batch(&self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        let Some(managers) = world.managers(node) else { return Ok(()) };
        for removed in self.known(world, node, managers) {
            let id = world.id(removed);
            if let Some(what) = batch.outputs.iter().find_map(|output| dealing_with(output, &id)) {
                let detail = format!(
                    "the node {what} {}, which it knows to have been removed from its domain",
                    world.name(removed)
                );
                return failed("removal", node, detail);
            }
            let dealt = |table| matches!(table, Table::Contracts | Table::Reservations | Table::Renewals);
            // A node learns of a removal by a row in its membership table.
            if batch.rows.iter().any(|row| dealt(row.table) || row.table == Table::Membership) {
                check_ended(world, node, managers, removed)?;
            }
        }
        Ok(())
    }

    /// Returns the removed nodes that a node knows of.
    fn known(&self, world: &World, node: NodeNo, managers: &Managers) -> impl Iterator<Item = NodeNo> {
        let all_removed = self.removed.get(&world.domain(node)).into_iter().flatten();
        all_removed
            .copied()
            .filter(move |removed| *removed != node && managers.federation.own_domain().is_revoked(&world.id(*removed)))
    }

    /// Checks that members learn of removals from connected members.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        let mut uninformed = BTreeSet::new();
        for (&domain, all_removed) in &self.removed {
            let members: Vec<NodeNo> = members(world, domain, all_removed).collect();
            for &removed in all_removed {
                let (informed, others): (Vec<NodeNo>, Vec<NodeNo>) =
                    members.iter().copied().partition(|node| is_informed(world, *node, removed));
                let reachable =
                    others.into_iter().filter(|node| informed.iter().any(|other| world.are_in_touch(*node, *other)));
                uninformed.extend(reachable.map(|node| (node, removed)));
                for node in informed {
                    let Some(managers) = world.managers(node) else { continue };
                    check_ended(world, node, managers, removed)?;
                }
            }
        }
        self.uninformed.retain(|what, _| uninformed.contains(what));
        for what @ (node, removed) in uninformed {
            let since = *self.uninformed.entry(what).or_insert(world.now());
            if world.now().since(since) > KNOWN_WITHIN {
                let name = world.name(removed);
                let detail = format!(
                    "a connected member has known for over {KNOWN_WITHIN} that {name} was removed, but this node does not"
                );
                return failed("invariant 7", node, detail);
            }
        }
        Ok(())
    }

    /// Checks when all is quiet that all members of a domain know of all removals, and have no connection to removed
    /// nodes.
    pub(super) fn check_quiet(&self, world: &World) -> Checked {
        for (&domain, all_removed) in &self.removed {
            for node in members(world, domain, all_removed) {
                for &removed in all_removed {
                    let name = world.name(removed);
                    if !is_informed(world, node, removed) {
                        return failed("invariant 7", node, format!("the node does not know that {name} was removed"));
                    }
                    if world.are_in_touch(node, removed) {
                        return failed("removal", node, format!("still connected to the removed node {name}"));
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns the running nodes of a domain that no operator wants to remove.
fn members(world: &World, domain: DomainNo, removed: &BTreeSet<NodeNo>) -> impl Iterator<Item = NodeNo> {
    let of_it = (0..world.count()).filter(move |node| world.domain(*node) == domain && world.managers(*node).is_some());
    of_it.filter(|node| !removed.contains(node))
}

fn is_informed(world: &World, node: NodeNo, removed: NodeNo) -> bool {
    world.managers(node).is_some_and(|managers| managers.federation.own_domain().is_revoked(&world.id(removed)))
}

/// Returns the kind of dealing with a node in an output, if there is any.
fn dealing_with(output: &Output, with: &NodeId) -> Option<&'static str> {
    let buys = |order: Option<&Order>| order.is_some_and(|order| order.buyer == *with);
    match output {
        Output::SendRequest { to, body, .. } if to.node == *with => match &body.request {
            Request::Reserve(_) | Request::Purchase(_) | Request::Renew(_) => Some("orders from"),
            Request::List(_) | Request::Subscribe(_) => Some("requests offers from"),
            _ => None,
        },
        Output::Reply { response, .. } => match &response.answer {
            Response::Contract(signed) => buys(signed.claimed()?.order.claimed()).then_some("sells to"),
            Response::Reserved(signed) => buys(signed.claimed()?.order.claimed()).then_some("reserves capacity for"),
            Response::Flavours(found) => {
                found.flavours.iter().any(|flavour| flavour.provider.node == *with).then_some("shows offers of")
            }
            _ => None,
        },
        _ => None,
    }
}

/// Checks that a node has ended its contracts and holds with a node that it knows to be removed.
fn check_ended(world: &World, node: NodeNo, managers: &Managers, removed: NodeNo) -> Checked {
    let id = world.id(removed);
    let name = world.name(removed);
    let mut live = managers.contract.contracts().filter(|contract| contract.state.is_live());
    if let Some(contract) = live.find(|contract| contract.buyer == id || contract.seller == id) {
        return failed("removal", node, format!("contract {} with the removed node {name} is still live", contract.id));
    }
    let mut held =
        managers.contract.reservations(world.clock(node)).filter(|hold| hold.state == ReservationState::Held);
    if let Some(hold) = held.find(|hold| hold.buyer == id || hold.seller == id) {
        return failed("removal", node, format!("reservation {} with the removed node {name} still exists", hold.id));
    }
    Ok(())
}
