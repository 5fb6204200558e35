//! The auditor: checks the daemons' tables against the invariants.
//!
//! It reads no clock and sends no requests: callers pass it tables with their times, and it records violations. Some
//! states violate an invariant but are normal for a short time: those of invariant 2, and a contract that is live at
//! only one party (part of invariant 4). The auditor reports these only after they have lasted longer than a bound,
//! since the daemons' tables are from slightly different moments, and leases take time to run out.
//!
//! | invariant | checked on |
//! |---|---|
//! | 1 | each flavour and its allocations, at one node |
//! | 2 | each active virtual node, and the far end of the chain of contracts behind it |
//! | 3 | all tables, at the end, when all resources should be released |
//! | 4 | each contract at both parties |

use std::collections::{BTreeMap, BTreeSet};

use daemon::api::schema::{AllocationKind, AllocationStatus, Contract};
use kernel::{ContractId, FlavourId, NodeId, Resource, Resources, Span};
use simulations::outcome::Violation;

use super::tables::Tables;

/// The most violations that are kept; the first few show the problem.
const MOST: usize = 64;

/// Audits the daemons of one run.
#[derive(Debug)]
pub struct Auditor {
    nodes: Vec<AuditedNode>,
    by_id: BTreeMap<NodeId, usize>,
    /// Maximum duration of a temporary violation.
    bound: Span,
    /// Each contract as it was first seen, and the node that showed it.
    first_seen: BTreeMap<ContractId, (usize, Contract)>,
    /// Temporary violations: since when, and the nodes involved.
    temporary: BTreeMap<TemporaryViolation, (u64, BTreeSet<usize>)>,
    violations: Vec<Violation>,
    reported: BTreeSet<(String, String)>,
}

/// The auditor's data about a node.
#[derive(Debug)]
struct AuditedNode {
    name: String,
    id: NodeId,
    /// The base capacity of each of its flavours at the beginning.
    offered: BTreeMap<FlavourId, Resources>,
    /// The last tables; `None` while the node is down or suspended.
    tables: Option<Tables>,
}

/// A temporary violation, with the node and the contract.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum TemporaryViolation {
    /// A virtual node is active, but no allocation at its far end is.
    FarEnd(usize, ContractId),
    /// A contract is live here, but not at the other party.
    OneSided(usize, ContractId),
}

impl Auditor {
    /// Creates an auditor for nodes, given by name and id. `bound` is how long temporary violations may last.
    pub fn new(nodes: impl IntoIterator<Item = (String, NodeId)>, bound: Span) -> Self {
        let nodes: Vec<_> = nodes
            .into_iter()
            .map(|(name, id)| AuditedNode { name, id, offered: BTreeMap::new(), tables: None })
            .collect();
        let by_id = nodes.iter().enumerate().map(|(at, node)| (node.id, at)).collect();
        Self {
            nodes,
            by_id,
            bound,
            first_seen: BTreeMap::new(),
            temporary: BTreeMap::new(),
            violations: Vec::new(),
            reported: BTreeSet::new(),
        }
    }

    /// Records a node's offers before the run starts.
    pub fn record_initial(&mut self, node: usize, tables: &Tables) {
        if let Some(audited) = self.nodes.get_mut(node) {
            audited.offered = offered(tables);
        }
    }

    /// Checks a node's tables, and stores them for comparison.
    pub fn record_tables(&mut self, node: usize, tables: Tables, at: Span) {
        self.check_grants(node, &tables, at);
        self.check_agreed(node, &tables, at);
        if let Some(audited) = self.nodes.get_mut(node) {
            audited.tables = Some(tables);
        }
    }

    /// Records that a node is down or suspended.
    pub fn record_down(&mut self, node: usize) {
        if let Some(audited) = self.nodes.get_mut(node) {
            audited.tables = None;
        }
    }

    /// Records that a node has started again. Forgets the temporary violations that involve it, since its allocations
    /// need another lease to become active again.
    pub fn record_restart(&mut self, node: usize) {
        self.record_down(node);
        self.temporary.retain(|_, (_, nodes)| !nodes.contains(&node));
    }

    /// Adds a violation that another part of the run has found.
    pub fn add_violation(&mut self, violation: Violation) {
        let key = (violation.what.clone(), violation.detail.clone());
        if self.violations.len() < MOST && self.reported.insert(key) {
            self.violations.push(violation);
        }
    }

    /// Returns all violations.
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Returns whether there are temporary violations, which are reported if they last.
    pub fn has_temporary(&self) -> bool {
        !self.temporary.is_empty()
    }

    /// Compares the nodes' tables with each other. Call this right after updating all of them.
    pub fn compare(&mut self, at: Span) {
        let temporary = self.find_temporary();
        self.temporary.retain(|what, _| temporary.contains_key(what));
        for (what, nodes) in temporary {
            let (since, with) = self.temporary.entry(what.clone()).or_insert_with(|| (at.0, BTreeSet::new()));
            *with = nodes;
            let since = Span(*since);
            if at.minus(since) > self.bound {
                let (node, number, detail) = match &what {
                    TemporaryViolation::FarEnd(node, contract) => (
                        *node,
                        2,
                        format!(
                            "the virtual node of contract {contract} is active, but the provider has no active \
                             allocation for it"
                        ),
                    ),
                    TemporaryViolation::OneSided(node, contract) => {
                        (*node, 4, format!("contract {contract} is live at this node, but not at the other party"))
                    }
                };
                self.report(number, node, at, format!("{detail}, for over {} since {since}", self.bound));
            }
        }
    }

    /// Checks that a node has released everything, and offers the same as at the beginning.
    pub fn check_quiet(&mut self, node: usize, tables: &Tables, at: Span) {
        if let Some(held) = tables.remaining() {
            self.report(3, node, at, held);
        }
        let Some(audited) = self.nodes.get(node) else { return };
        let now = offered(tables);
        if now != audited.offered {
            let show = |flavours: &BTreeMap<FlavourId, Resources>| {
                flavours.iter().map(|(id, base)| format!("{id}: {base}")).collect::<Vec<_>>().join(", ")
            };
            let what =
                format!("the node now offers [{}], but originally offered [{}]", show(&now), show(&audited.offered));
            self.report(3, node, at, what);
        }
    }

    /// Invariant 1: a flavour's allocations don't exceed its base, and no more is available than they leave.
    fn check_grants(&mut self, node: usize, tables: &Tables, at: Span) {
        if !tables.is_consistent {
            return;
        }
        for flavour in &tables.flavours {
            let of_it = tables.allocations.iter().filter(|allocation| allocation.flavour == Some(flavour.id));
            // Released capacity stays taken until the workload is gone, which the tables don't show. So less may be
            // available than this sum leaves, but never more.
            let taken = of_it
                .filter(|allocation| allocation.is_live())
                .try_fold(Resources::default(), |sum, allocation| sum.checked_add(&allocation.resources.0));
            let Some(taken) = taken else {
                self.report(1, node, at, format!("flavour {}: the total of its allocations overflows", flavour.id));
                continue;
            };
            for resource in Resource::ALL {
                let base = flavour.characteristics.base.0.of(resource);
                let taken = taken.of(resource);
                let available = flavour.available.0.of(resource);
                if taken > base {
                    self.report(
                        1,
                        node,
                        at,
                        format!(
                            "flavour {}: the allocated {resource} ({taken}) exceeds the total of {base}",
                            flavour.id
                        ),
                    );
                } else if available.checked_add(taken).is_none_or(|sum| sum > base) {
                    let what = format!(
                        "flavour {}: the available {resource} ({available}) plus the allocated \
                             amount ({taken}) exceeds the total of {base}",
                        flavour.id
                    );
                    self.report(1, node, at, what);
                }
            }
        }
    }

    /// Invariant 4: both parties have the same contract.
    fn check_agreed(&mut self, node: usize, tables: &Tables, at: Span) {
        for contract in &tables.contracts {
            let (first, first_contract) =
                self.first_seen.entry(contract.id).or_insert_with(|| (node, contract.clone())).clone();
            let terms = |contract: &Contract| {
                (contract.digest, contract.buyer, contract.seller, contract.partition, contract.price.clone())
            };
            if terms(&first_contract) != terms(contract) || first_contract.backed_by != contract.backed_by {
                let other = self.name(first);
                let what = format!(
                    "the copies of contract {} differ in their terms or digests: the digest is \
                         {} here and {} at {other}",
                    contract.id, contract.digest, first_contract.digest
                );
                self.report(4, node, at, what);
            }
        }
    }

    /// Finds all temporary violations.
    fn find_temporary(&self) -> BTreeMap<TemporaryViolation, BTreeSet<usize>> {
        let mut temporary = BTreeMap::new();
        for (at, node) in self.nodes.iter().enumerate() {
            let Some(tables) = &node.tables else { continue };
            for contract in tables.contracts.iter().filter(|contract| contract.is_live()) {
                let other = self.by_id.get(&contract.other(node.id)).copied();
                let is_live = other.and_then(|other| self.contract(other, |row| row.id == contract.id));
                if is_live.is_none_or(|row| !row.is_live()) {
                    temporary.insert(
                        TemporaryViolation::OneSided(at, contract.id),
                        [Some(at), other].into_iter().flatten().collect(),
                    );
                }
            }
            let virtual_nodes = tables.allocations.iter().filter(|allocation| {
                allocation.kind == AllocationKind::VirtualNode && allocation.status == AllocationStatus::Active
            });
            for contract in virtual_nodes.filter_map(|node| node.contract) {
                let mut visited = BTreeSet::from([at]);
                if !self.has_far_end(at, contract, &mut visited) {
                    temporary.insert(TemporaryViolation::FarEnd(at, contract), visited);
                }
            }
        }
        temporary
    }

    /// Follows a chain of contracts from the borrower. Returns whether it ends at an active allocation of type `Node`.
    fn has_far_end(&self, borrower: usize, contract: ContractId, visited: &mut BTreeSet<usize>) -> bool {
        let Some(mut contract) = self.contract(borrower, |row| row.id == contract) else { return false };
        loop {
            let Some(&seller) = self.by_id.get(&contract.seller) else { return false };
            // Nodes don't buy their own offers, so a chain with a loop has no valid end.
            if !visited.insert(seller) {
                return false;
            }
            let Some(sold) = self.contract(seller, |row| row.id == contract.id) else { return false };
            match &sold.backed_by {
                Some(digest) => match self.contract(seller, |row| row.digest == *digest) {
                    Some(back) => contract = back,
                    None => return false,
                },
                None => {
                    let tables = self.nodes.get(seller).and_then(|node| node.tables.as_ref());
                    let is_end = |tables: &Tables| {
                        let mut all = tables.allocations.iter();
                        all.any(|allocation| {
                            allocation.kind == AllocationKind::Node
                                && allocation.status == AllocationStatus::Active
                                && allocation.contract == Some(sold.id)
                        })
                    };
                    return tables.is_some_and(is_end);
                }
            }
        }
    }

    fn contract(&self, node: usize, matches: impl Fn(&Contract) -> bool) -> Option<&Contract> {
        let tables = self.nodes.get(node)?.tables.as_ref()?;
        tables.contracts.iter().find(|contract| matches(contract))
    }

    fn name(&self, node: usize) -> String {
        self.nodes.get(node).map(|node| node.name.clone()).unwrap_or_default()
    }

    fn report(&mut self, number: u8, node: usize, at: Span, detail: String) {
        let node = self.name(node);
        self.add_violation(Violation { what: format!("invariant {number}"), at_ms: at.0, node, detail });
    }
}

/// Returns the base capacity of each flavour.
fn offered(tables: &Tables) -> BTreeMap<FlavourId, Resources> {
    tables.flavours.iter().map(|flavour| (flavour.id, flavour.characteristics.base.0)).collect()
}

#[cfg(test)]
mod tests;
