//! Checks the agreements of operators: no partner exceeds its quota for a zone, and when all is quiet both sides of
//! each relationship have the same terms.

use std::collections::BTreeSet;

use agent::{Managers, invariants};
use rear_proto::membership::Role;

use super::{Checked, failed};
use crate::{
    plan::{DomainNo, FaultAct, NodeNo},
    world::World,
};

/// Faults that concern operators.
#[derive(Debug, Default)]
pub(super) struct Operators {
    /// Nodes that lost their disks, and with them their agreements.
    lost_disks: BTreeSet<NodeNo>,
}

/// Checks that all sales to partners count against their quotas, at domains that show offers only through zones.
pub(super) fn check_accounted(world: &World, node: NodeNo, managers: &Managers) -> Checked {
    let plan = world.plan();
    let own_domain = world.domain(node);
    let role = plan.nodes[node as usize].role;
    if role != Role::Supernode || !plan.domains[own_domain as usize].config.discovery.expose.is_empty() {
        return Ok(());
    }
    let partner = |buyer: &_| {
        world.index(buyer).filter(|index| world.domain(*index) != own_domain).map(|index| world.domain_key(index))
    };
    invariants::check_accounted(managers, partner).or_else(|violation| failed("invariant 6", node, violation.what))
}

impl Operators {
    pub(super) fn record_fault(&mut self, act: &FaultAct) {
        if let FaultAct::LostDisk { node, .. } = act {
            self.lost_disks.insert(*node);
        }
    }

    /// Checks that both partners know each other's latest statement, and that no zone is in use.
    pub(super) fn check_quiet(&self, world: &World) -> Checked {
        for (one, other) in world.partner_pairs() {
            let (Some(a), Some(b)) = (self.managing_node(world, one), self.managing_node(world, other)) else {
                continue;
            };
            for (receiver, sender) in [(a, b), (b, a)] {
                check_received(world, receiver, sender)?;
            }
        }
        Ok(())
    }

    /// Returns the supernode that manages a domain's relationships; `None` if it is down or has lost its disk.
    fn managing_node(&self, world: &World, domain: DomainNo) -> Option<NodeNo> {
        let node = world.issuer(domain)?;
        let is_one = world.plan().nodes[node as usize].role == Role::Supernode && !self.lost_disks.contains(&node);
        (is_one && world.managers(node).is_some()).then_some(node)
    }
}

/// Checks that one side has received the other's latest statement.
fn check_received(world: &World, receiver: NodeNo, sender: NodeNo) -> Checked {
    let relationship = |node: NodeNo, of: NodeNo| {
        let managers = world.managers(node)?;
        Some((managers, managers.federation.interconnect().relationship(&world.domain_key(of))?))
    };
    let (Some((managers, ours)), Some((_, theirs))) = (relationship(receiver, sender), relationship(sender, receiver))
    else {
        let detail = format!("no partner link to {}, although the domains are partners", world.name(sender));
        return failed("borders", receiver, detail);
    };
    if theirs.theirs() != Some(ours.statement()) {
        let detail = format!(
            "this node's latest partnership state is {:?}, but its partner {} has received {:?}",
            ours.statement(),
            world.name(sender),
            theirs.theirs()
        );
        return failed("borders", receiver, detail);
    }
    for (zone, _) in managers.federation.interconnect().zones() {
        let used = managers.federation.zones().taken(&world.domain_key(sender), zone);
        if !used.is_zero() {
            let detail = format!(
                "partner {} is still using {used} of zone {zone} after all workloads have ended",
                world.name(sender)
            );
            return failed("invariant 6", receiver, detail);
        }
    }
    Ok(())
}
