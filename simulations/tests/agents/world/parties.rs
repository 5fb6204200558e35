//! Checks both parties of each contract after each step: they must have the same bytes, and a contract may not be live
//! at one party alone for longer than a lease.
//!
//! The auditor checks this too, but only once a second, and with longer limits because its worlds have worse links.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Managers, invariants};
use contract::ContractView;
use kernel::{ContractId, Span, Time};
use rear_proto::local::Side;
use simulations::{plan::NodeNo, world::World as Engine};

/// The time by which two parties may disagree for longer than a lease: a message in transit, and a sync.
const SLACK: Span = Span::secs(2);

/// States that only one party has, with the time since when, by that party's clock.
#[derive(Debug, Default)]
pub(super) struct Parties(BTreeMap<(NodeNo, ContractId, OneSided), Time>);

/// States that both parties must share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OneSided {
    /// The contract is live.
    Lives,
    /// The borrower's allocation is active.
    Active,
    /// The borrower's allocation is active, but the provider has none.
    FarEnd,
}

impl Parties {
    /// Resets the checks of a node whose clock has jumped: it may take another lease.
    pub(super) fn jumped(&mut self, node: NodeNo) {
        self.0.retain(|(at, ..), _| *at != node);
    }

    /// Resets all checks after a restart: the node grants new leases, and gets new ones.
    pub(super) fn record_restart(&mut self) {
        self.0.clear();
    }

    /// Compares all nodes that are up and awake, except the lying one.
    pub(super) fn check(&mut self, world: &Engine, liar: Option<NodeNo>) -> Result<(), String> {
        let all = (0..world.count()).filter(|node| liar != Some(*node) && !world.is_asleep(*node));
        let up: Vec<(NodeNo, &Managers)> = all.filter_map(|node| Some((node, world.managers(node)?))).collect();
        let managers: Vec<&Managers> = up.iter().map(|(_, managers)| *managers).collect();
        invariants::check_agreement(&managers).map_err(|violation| violation.to_string())?;
        let mut one_sided = BTreeSet::new();
        for &(node, managers) in &up {
            let live = managers.contract.contracts().filter(|contract| contract.state.is_live());
            for contract in live {
                let other = if contract.role == Side::Consumer { contract.seller } else { contract.buyer };
                let Some((_, other)) = up.iter().find(|(node, _)| world.id(*node) == other) else { continue };
                check_term(world, node, &contract)?;
                if !other.contract.contract(&contract.id).is_some_and(|peer_contract| peer_contract.state.is_live()) {
                    one_sided.insert((node, contract.id, OneSided::Lives));
                }
                if contract.role == Side::Consumer
                    && is_active(managers, &contract.id)
                    && !is_active(other, &contract.id)
                {
                    one_sided.insert((node, contract.id, OneSided::Active));
                }
            }
        }
        for contract in invariants::without_far_end(&managers) {
            let is_borrower = |managers: &Managers| {
                managers.contract.contract(&contract).is_some_and(|contract| contract.role == Side::Consumer)
            };
            let borrower = up.iter().find(|(_, managers)| is_borrower(managers));
            one_sided.extend(borrower.map(|(node, _)| (*node, contract, OneSided::FarEnd)));
        }
        self.0.retain(|what, _| one_sided.contains(what));
        one_sided.into_iter().try_for_each(|what| self.check_one_sided(world, what))
    }

    fn check_one_sided(&mut self, world: &Engine, what: (NodeNo, ContractId, OneSided)) -> Result<(), String> {
        let (node, contract, kind) = what;
        let now = world.clock(node);
        // Without contact, a contract lasts for its time away.
        let own = world.managers(node).and_then(|managers| managers.contract.contract(&contract));
        let lease = lease(world, node).max(own.and_then(|contract| contract.away).unwrap_or_default());
        let since = *self.0.entry(what).or_insert(now);
        // A restarted provider waits up to a lease until it is active, and its borrower needs up to another one to learn
        // of it.
        let most = if kind == OneSided::Lives { lease } else { lease.times(2) }.plus(SLACK);
        if now.since(since) > most {
            return Err(format!("only {} has had contract {contract} ({kind:?}) for over {most}", world.name(node)));
        }
        Ok(())
    }
}

/// Checks that a seller ends a contract with its term, unless its clock has jumped within a lease.
fn check_term(world: &Engine, node: NodeNo, contract: &ContractView) -> Result<(), String> {
    let now = world.clock(node);
    let lease = lease(world, node);
    let overdue = contract.role == Side::Provider && now > contract.end + SLACK.plus(world.was_set(node));
    if overdue && now.since(world.jumped(node)) > lease.plus(SLACK) {
        return Err(format!("{}: contract {} is live after the end of its term", world.name(node), contract.id));
    }
    Ok(())
}

fn lease(world: &Engine, node: NodeNo) -> Span {
    world.plan().domains[world.domain(node) as usize].config.contract.lease
}

fn is_active(managers: &Managers, contract: &ContractId) -> bool {
    managers
        .rear
        .living()
        .any(|allocation| allocation.contract == Some(*contract) && allocation.status == rear::Status::Active)
}
