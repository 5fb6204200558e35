//! Checks a pool: its members become partners, and nobody else does; only members use what members have lent.
//!
//! A node is judged by the decisions that it knows. The auditor reads those from the node's decision log, and everything else from
//! what the operators have done.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Managers};
use contract::{ContractState, ContractView};
use kernel::{ContractId, Span, Time};
use rear_proto::{Table, local::Side};

use super::{Checked, failed};
use crate::{
    plan::NodeNo,
    world::{
        World,
        pools::{FOUNDER, Pool, Stage},
    },
};

/// The time for ending a former member's contracts. Workers first hand over their results, which may have to time out.
const ENDED_WITHIN: Span = Span::secs(60);

#[derive(Debug, Default)]
pub(super) struct PoolChecks {
    /// The partnerships that were checked, as (supernode, the partner's supernode).
    partners: BTreeSet<(NodeNo, NodeNo)>,
    /// The same pairs, if the first knows that one of the two is no longer a member.
    exclusions: BTreeMap<(NodeNo, NodeNo), Exclusion>,
}

#[derive(Debug)]
struct Exclusion {
    since: Time,
    /// The sales that were active then.
    running: BTreeSet<ContractId>,
}

impl PoolChecks {
    pub(super) fn check_batch(&mut self, world: &World, node: NodeNo, batch: &Batch) -> Checked {
        let pool = world.pool().filter(|pool| pool.lab(world.domain(node)).node == node && !batch.rows.is_empty());
        let (Some(pool), Some(managers)) = (pool, world.managers(node)) else { return Ok(()) };
        self.check_partners(world, pool, node, managers)?;
        for other in pool.labs.iter().map(|lab| lab.node).filter(|other| *other != node) {
            if !knows_removal(world, pool, node, other) {
                self.exclusions.remove(&(node, other));
                continue;
            }
            self.exclusions.entry((node, other)).or_insert_with(|| {
                let active = sales(world, managers, other).filter(|sale| sale.state == ContractState::Active);
                Exclusion { since: world.now(), running: active.map(|sale| sale.id).collect() }
            });
        }
        let rows = batch.rows.iter().filter(|row| row.table == Table::Contracts);
        let mut changed = rows.filter_map(|row| managers.contract.contract(&ContractId(*row.key.first_chunk()?)));
        changed.try_for_each(|contract| self.check_contract(world, pool, node, managers, &contract))
    }

    /// Checks that a node has had a reason for each new partner.
    fn check_partners(&mut self, world: &World, pool: &Pool, node: NodeNo, managers: &Managers) -> Checked {
        let interconnect = managers.federation.interconnect();
        for other in pool.labs.iter().map(|lab| lab.node) {
            let is_new = !self.partners.contains(&(node, other))
                && interconnect.relationship(&world.domain_key(other)).is_some()
                && world.has_as_partner(node, other);
            if !is_new {
                continue;
            }
            let is_member = |of| {
                world
                    .pool_membership(node)
                    .is_some_and(|membership| membership.members.contains_key(&world.domain_key(of)))
            };
            // The other side may have accepted a request that the operator has made here.
            let has_agreed = self.partners.contains(&(other, node));
            if !(has_agreed || is_invited(world, pool, node, other) || is_member(node) && is_member(other)) {
                let detail = format!(
                    "{} has become a partner, although one of the two domains is not a member of the pool",
                    world.name(other)
                );
                return failed("pool", node, detail);
            }
            self.partners.insert((node, other));
        }
        Ok(())
    }

    fn check_contract(
        &self,
        world: &World,
        pool: &Pool,
        node: NodeNo,
        managers: &Managers,
        sale: &ContractView,
    ) -> Checked {
        let contracts = &managers.contract;
        let id = sale.id;
        let foreigner = |contract: &ContractView| {
            let parties = [contract.buyer, contract.seller].into_iter().filter_map(|party| world.index(&party));
            parties.into_iter().find(|party| world.domain(*party) != world.domain(node))
        };
        let Some(other) = foreigner(sale).filter(|_| sale.state.is_live()) else { return Ok(()) };
        let joined = contracts.joined_with(&id).and_then(|joined| contracts.contract(&joined));
        let problem = if joined.is_some_and(|joined| foreigner(&joined).is_some()) {
            "is relayed for a third domain, so it doesn't name the real parties"
        } else if sale.role == Side::Consumer {
            return Ok(());
        } else if !pool.lab(world.domain(node)).has_offered {
            "sells capacity, although the operator has lent nothing"
        } else if sale.state == ContractState::Active
            && has_capacity(sale)
            && self.exclusions.get(&(node, other)).is_some_and(|known| !known.running.contains(&id))
        {
            "has started, although this node knew that one of the parties was no longer in the pool"
        } else {
            return Ok(());
        };
        failed("pool", node, format!("contract {id} with {} {problem}", world.name(other)))
    }

    pub(super) fn record_stop(&mut self, node: NodeNo) {
        self.exclusions.retain(|(at, _), _| *at != node);
    }

    /// Checks that the contracts of former members have ended.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        for (&(node, other), exclusion) in &mut self.exclusions {
            let (Some(pool), Some(managers)) = (world.pool(), world.managers(node)) else { continue };
            if world.is_asleep(node) {
                exclusion.since = world.now();
            } else if world.now().since(exclusion.since) > ENDED_WITHIN
                && knows_removal(world, pool, node, other)
                && let Some(left) = sales(world, managers, other).next()
            {
                let id = left.id;
                let name = world.name(other);
                return failed(
                    "pool",
                    node,
                    format!(
                        "contract {id} with {name} is still in force, although one of the parties is no \
                         longer in the pool"
                    ),
                );
            }
        }
        Ok(())
    }
}

/// Returns whether one of two supernodes is the founder's, and the other has a valid invitation from it.
fn is_invited(world: &World, pool: &Pool, one: NodeNo, other: NodeNo) -> bool {
    let [one, other] = [one, other].map(|node| world.domain(node));
    one.min(other) == FOUNDER && !matches!(pool.lab(one.max(other)).stage, Stage::Outside | Stage::Former)
}

fn knows_removal(world: &World, pool: &Pool, node: NodeNo, other: NodeNo) -> bool {
    let is_former = |of| {
        world
            .pool_membership(node)
            .is_some_and(|membership| membership.former_members.contains_key(&world.domain_key(of)))
    };
    (is_former(node) || is_former(other)) && !is_invited(world, pool, node, other)
}

/// A contract for fetching data has no capacity.
fn has_capacity(contract: &ContractView) -> bool {
    !contract.partition.cpu.is_zero()
}

/// Returns a supernode's live sales of capacity to another.
fn sales(world: &World, managers: &Managers, to: NodeNo) -> impl Iterator<Item = ContractView> {
    let buyer = world.id(to);
    managers
        .contract
        .contracts()
        .filter(move |contract| contract.buyer == buyer && contract.state.is_live() && has_capacity(contract))
}

/// Checks that all joins and removals have taken effect, and that exactly the members have each other's zones.
pub(super) fn check_quiet(world: &World) -> Checked {
    // A vote may stay open if it needs a domain that is permanently offline.
    let Some(pool) = world.pool().filter(|pool| pool.labs.iter().all(|lab| !world.is_gone(lab.node))) else {
        return Ok(());
    };
    let founder = pool.lab(FOUNDER).node;
    let members: BTreeSet<NodeNo> = pool.members().map(|domain| pool.lab(domain).node).collect();
    for lab in &pool.labs {
        let node = lab.node;
        let must_be_member = members.contains(&lab.node);
        let is_member = world
            .pool_membership(founder)
            .is_some_and(|membership| membership.members.contains_key(&world.domain_key(node)));
        if is_member != must_be_member {
            let detail = if is_member {
                "this domain should have been removed from the pool, but is still a member"
            } else {
                "this domain was invited to the pool, but is not a member"
            };
            return failed("pool", node, detail);
        }
    }
    for (node, provider) in pool.labs.iter().flat_map(|one| pool.labs.iter().map(|other| (one.node, other))) {
        let Some(managers) = world.managers(node).filter(|_| node != provider.node) else { continue };
        let name = world.name(provider.node);
        let are_members = members.contains(&node) && members.contains(&provider.node);
        if are_members && !world.has_as_partner(node, provider.node) {
            return failed("pool", node, format!("{name} is in the same pool, but has not become a partner"));
        }
        let relationship = managers.federation.interconnect().relationship(&world.domain_key(provider.node));
        let offered = relationship
            .iter()
            .flat_map(|relationship| relationship.offered().filter(|(zone, _)| relationship.granted(zone).is_some()));
        let usable: BTreeSet<_> = offered.map(|(zone, _)| zone).collect();
        let lent: BTreeSet<_> = provider.lent.iter().filter(|_| are_members).collect();
        if usable != lent {
            return failed(
                "pool",
                node,
                format!("this domain should have access to the zones {lent:?} of {name}, but has access to {usable:?}"),
            );
        }
    }
    Ok(())
}
