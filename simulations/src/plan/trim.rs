//! Trims a plan: omits nodes in proportion, then domains, and acts and intents by their numbers.

use std::collections::BTreeSet;

use kernel::Span;
use rear_proto::membership::Role;

use super::{Arrival, DomainNo, FaultAct, NodeNo, PlannedAct, Trim, acts::can_target, full_plan::FullPlan};
use crate::scenario::{DomainSpec, ROLES, Scenario, Schedule};

/// The least number of nodes of each role that a domain keeps, if it has them: a seller needs another node as its
/// buyer.
const fn least(role: Role) -> u32 {
    match role {
        Role::Supernode | Role::Catalogue => 1,
        Role::Node => 2,
    }
}

/// The parts of the whole plan that are kept.
pub(super) struct KeptParts {
    /// The domains, by their index in the whole plan.
    pub(super) domains: Vec<usize>,
    /// The number of nodes.
    pub(super) count: usize,
    domain_numbers: Vec<Option<DomainNo>>,
    node_numbers: Vec<Option<NodeNo>>,
}

impl KeptParts {
    /// Returns the new number of a domain of the whole plan, if it is kept.
    pub(super) fn domain(&self, whole: usize) -> Option<DomainNo> {
        self.domain_numbers.get(whole).copied().flatten()
    }

    /// Returns the new number of a node of the whole plan, if it is kept.
    pub(super) fn node(&self, whole: usize) -> Option<NodeNo> {
        self.node_numbers.get(whole).copied().flatten()
    }

    fn of(&self, whole: NodeNo) -> Option<NodeNo> {
        self.node(usize::try_from(whole).ok()?)
    }
}

/// The fraction `part / of` to keep, of the nodes in each domain or the domains of each kind.
#[derive(Clone, Copy)]
struct Scale {
    part: u64,
    of: u64,
}

impl Scale {
    fn down(self, count: u32, least: u32) -> u32 {
        let part = u64::from(count) * self.part / self.of.max(1);
        u32::try_from(part).unwrap_or(count).max(least).min(count)
    }
}

/// Selects the nodes to keep: the first of each role in each domain, and the first domains of each kind.
pub(super) fn keep(scenario: &Scenario, whole: &FullPlan, most: Option<u32>) -> KeptParts {
    let all = scenario.nodes();
    let most = most.map_or(all, u64::from);
    let size = |of: &DomainSpec, nodes: Scale| -> u64 {
        ROLES.into_iter().map(|role| u64::from(nodes.down(of.of(role), least(role)))).sum()
    };
    let sum = |nodes: Scale, domains: Scale| -> u64 {
        scenario.domains.iter().map(|of| u64::from(domains.down(of.count, 1)) * size(of, nodes)).sum()
    };
    // Domains shrink first; there are fewer domains only if that is not enough.
    let every = Scale { part: 1, of: 1 };
    let nodes = largest(all, |part| sum(Scale { part, of: all }, every) <= most);
    let nodes = Scale { part: nodes, of: all };
    let count = scenario.domain_count();
    let domains = largest(count, |part| sum(nodes, Scale { part, of: count }) <= most);
    let domains = Scale { part: domains, of: count };

    let mut copies = vec![0u32; scenario.domains.len()];
    let mut kept = KeptParts {
        domains: Vec::new(),
        count: 0,
        domain_numbers: Vec::with_capacity(whole.domains.len()),
        node_numbers: Vec::with_capacity(whole.nodes.len()),
    };
    for (at, domain) in whole.domains.iter().enumerate() {
        let kind = domain.kind;
        let of = &scenario.domains[domain.kind];
        copies[kind] += 1;
        let is_kept = copies[kind] <= domains.down(of.count, 1);
        kept.domain_numbers.push(is_kept.then(|| DomainNo::try_from(kept.domains.len()).unwrap_or(0)));
        if is_kept {
            kept.domains.push(at);
        }
    }
    for node in &whole.nodes {
        let of = &scenario.domains[whole.domains[node.domain].kind];
        let is_kept =
            kept.domain(node.domain).is_some() && node.number <= nodes.down(of.of(node.role), least(node.role));
        kept.node_numbers.push(is_kept.then(|| NodeNo::try_from(kept.count).unwrap_or(0)));
        kept.count += usize::from(is_kept);
    }
    kept
}

/// Returns the largest number from 0 to `most` for which `is` returns `true`, by bisection; 0 if there is none.
fn largest(most: u64, is: impl Fn(u64) -> bool) -> u64 {
    let mut yes = 0;
    let mut no = most + 1;
    while no - yes > 1 {
        let middle = yes + (no - yes) / 2;
        if is(middle) {
            yes = middle;
        } else {
            no = middle;
        }
    }
    yes
}

/// Omits intents, and gives the others the new numbers of their nodes.
pub(super) fn arrivals(mut arrivals: Vec<Arrival>, kept: &KeptParts, length: Span, trim: &Trim) -> Vec<Arrival> {
    let named: Option<BTreeSet<u32>> = trim.arrivals.as_ref().map(|named| named.iter().copied().collect());
    arrivals.retain_mut(|arrival| {
        let Some(node) = kept.of(arrival.node) else { return false };
        arrival.node = node;
        arrival.at < length && named.as_ref().is_none_or(|named| named.contains(&arrival.number))
    });
    arrivals
}

/// Omits acts, and gives the others the new numbers of their nodes. A fault that strikes once is essential for the
/// scenario, so it strikes a similar node if its own is omitted.
pub(super) fn acts(
    acts: Vec<PlannedAct>,
    scenario: &Scenario,
    whole: &FullPlan,
    kept: &KeptParts,
    length: Span,
    trim: &Trim,
) -> Vec<PlannedAct> {
    let named: Option<BTreeSet<u32>> = trim.acts.as_ref().map(|named| named.iter().copied().collect());
    let mut struck_once = BTreeSet::new();
    let mut remaining = Vec::new();
    for mut planned in acts {
        if planned.at >= length {
            continue;
        }
        let targets = planned.act.struck();
        let mut nodes: Vec<NodeNo> = targets.iter().filter_map(|node| kept.of(*node)).collect();
        let strikes_once = matches!(scenario.faults.get(planned.fault).map(|fault| fault.when), Some(Schedule::At(_)));
        if nodes.is_empty() && strikes_once {
            nodes = substitutes(&planned, scenario, whole, kept);
        }
        let cuts_all =
            matches!(planned.act, FaultAct::Partition { .. } | FaultAct::Hold { .. }) && nodes.len() == kept.count;
        let is_duplicate = strikes_once && !nodes.is_empty() && !struck_once.insert((planned.fault, nodes.clone()));
        if nodes.is_empty() || cuts_all || is_duplicate {
            continue;
        }
        planned.act.replace_targets(nodes);
        // Filtered last, so that the nodes concerned do not depend on which other acts are omitted.
        if named.as_ref().is_none_or(|named| named.contains(&planned.number)) {
            remaining.push(planned);
        }
    }
    remaining
}

/// Returns similar nodes for an act whose own nodes are all omitted.
fn substitutes(planned: &PlannedAct, scenario: &Scenario, whole: &FullPlan, kept: &KeptParts) -> Vec<NodeNo> {
    let nodes = planned.act.struck();
    let first = nodes.first().and_then(|node| whole.nodes.get(usize::try_from(*node).ok()?));
    let (Some(first), Some(fault)) = (first, scenario.faults.get(planned.fault)) else { return Vec::new() };
    let kind = |domain: usize| whole.domains[domain].kind;
    let is_similar = |node: &super::full_plan::FullPlanNode| {
        let fits = can_target(scenario, fault, &whole.domains[node.domain], node);
        fits && kind(node.domain) == kind(first.domain) && (node.role, node.offers) == (first.role, first.offers)
    };
    let at = whole.nodes.iter().enumerate();
    let similar: Vec<(usize, NodeNo)> = at
        .filter(|(_, node)| is_similar(node))
        .filter_map(|(at, node)| kept.node(at).map(|number| (node.domain, number)))
        .collect();
    // Any of them will do, but it must be the same one each time.
    let drawn = nodes.first().and_then(|node| usize::try_from(*node).ok()).unwrap_or(0) % similar.len().max(1);
    let Some((domain, number)) = similar.get(drawn) else { return Vec::new() };
    if !fault.cuts_whole_domains() {
        return vec![*number];
    }
    let of_domain = whole.nodes.iter().enumerate().filter(|(_, node)| node.domain == *domain);
    of_domain.filter_map(|(at, _)| kept.node(at)).collect()
}
