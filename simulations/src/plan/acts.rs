//! Draws the faults: their times and the nodes concerned.

use std::collections::BTreeMap;

use kernel::{Rng, Span};
use rear_proto::membership::Role;

use super::{
    FaultAct, NodeNo, PlannedAct,
    full_plan::{FullPlan, FullPlanNode, distinct},
};
use crate::scenario::{DomainName, Fault, FaultKind, Scenario, Schedule};

/// Draws all acts, sorted by time; node numbers are those of the whole plan.
pub(super) fn draw(scenario: &Scenario, mut rng: Rng, whole: &FullPlan) -> Vec<PlannedAct> {
    let mut acts = Vec::new();
    for (number, fault) in scenario.faults.iter().enumerate() {
        let mut fault_rng = rng.fork();
        let candidates = possible_targets(scenario, fault, whole);
        let add = |at: Span, targets: &[&[NodeNo]], rng: &mut Rng, acts: &mut Vec<PlannedAct>| {
            let acts_made = make(fault, targets, rng).into_iter();
            acts.extend(acts_made.map(|act| PlannedAct { number: 0, at, fault: number, act }));
        };
        let draw_targets = |rng: &mut Rng| -> Vec<&[NodeNo]> {
            let indices = distinct(rng, candidates.len() as u64, fault.count.into());
            indices.into_iter().filter_map(|at| candidates.get(usize::try_from(at).ok()?)).map(Vec::as_slice).collect()
        };
        match fault.when {
            Schedule::At(at) => {
                let targets = draw_targets(&mut fault_rng);
                add(at, &targets, &mut fault_rng, &mut acts);
            }
            Schedule::Every(pauses) => {
                let mut at = pauses.draw(&mut fault_rng);
                while at < scenario.length {
                    let targets = draw_targets(&mut fault_rng);
                    add(at, &targets, &mut fault_rng, &mut acts);
                    at = at.plus(pauses.draw(&mut fault_rng).max(Span::millis(1)));
                }
            }
            Schedule::Rolling(from, pauses) => {
                let mut at = from;
                for wave in candidates.chunks(usize::try_from(fault.count).unwrap_or(usize::MAX).max(1)) {
                    if at >= scenario.length {
                        break;
                    }
                    let targets: Vec<&[NodeNo]> = wave.iter().map(Vec::as_slice).collect();
                    add(at, &targets, &mut fault_rng, &mut acts);
                    at = at.plus(pauses.draw(&mut fault_rng));
                }
            }
        }
    }
    // The sort is stable: of acts at the same time, those of the first fault come first.
    acts.sort_by_key(|planned: &PlannedAct| planned.at);
    for (number, planned) in (0..).zip(&mut acts) {
        planned.number = number;
    }
    acts
}

/// Returns whether a fault may concern a node at all. An issuer can't remove itself, and only issuers act as a domain's
/// operator.
pub(super) fn can_target(scenario: &Scenario, fault: &Fault, domain: &DomainName, node: &FullPlanNode) -> bool {
    let is_issuer = scenario.domains[domain.kind].is_issuer(node.role, node.number);
    let can_be = match fault.trouble {
        FaultKind::Remove => !is_issuer,
        FaultKind::Deal | FaultKind::Propose | FaultKind::Publish | FaultKind::HttpOutage => {
            is_issuer && node.role == Role::Supernode
        }
        _ => true,
    };
    can_be && fault.who.has(scenario, domain, node.role, node.number)
}

/// Returns the possible targets of a fault: single nodes, or whole domains.
fn possible_targets(scenario: &Scenario, fault: &Fault, whole: &FullPlan) -> Vec<Vec<NodeNo>> {
    let needs_offer = matches!(fault.trouble, FaultKind::Reprice(_) | FaultKind::Withdraw);
    let mut candidates = Vec::new();
    let mut domains: BTreeMap<usize, Vec<NodeNo>> = BTreeMap::new();
    for (at, node) in (0..).zip(&whole.nodes) {
        let domain = &whole.domains[node.domain];
        if !can_target(scenario, fault, domain, node) || needs_offer && !node.offers {
            continue;
        }
        if fault.cuts_whole_domains() {
            domains.entry(node.domain).or_default().push(at);
        } else {
            candidates.push(vec![at]);
        }
    }
    candidates.extend(domains.into_values());
    candidates
}

/// Creates the acts of a fault for the drawn targets.
fn make(fault: &Fault, targets: &[&[NodeNo]], rng: &mut Rng) -> Vec<FaultAct> {
    let nodes = targets.concat();
    if matches!(fault.trouble, FaultKind::Partition | FaultKind::Hold | FaultKind::Line(_)) {
        return act_on(fault, &nodes, rng).into_iter().collect();
    }
    nodes.into_iter().filter_map(|node| act_on(fault, &[node], rng)).collect()
}

/// Creates one act, unless there are no nodes. Only faults of the network take more than one.
fn act_on(fault: &Fault, nodes: &[NodeNo], rng: &mut Rng) -> Option<FaultAct> {
    let node = *nodes.first()?;
    let lasts = fault.lasts.draw(rng);
    Some(match &fault.trouble {
        FaultKind::Partition => FaultAct::Partition { side: nodes.to_vec(), lasts },
        FaultKind::Hold => FaultAct::Hold { side: nodes.to_vec(), lasts },
        FaultKind::Line(line) => FaultAct::Line { nodes: nodes.to_vec(), line: *line, lasts },
        FaultKind::Crash => FaultAct::Crash { node, back_after: lasts },
        FaultKind::Bounce => FaultAct::Bounce { node },
        FaultKind::Churn => FaultAct::Leave { node, back_after: lasts },
        FaultKind::Sleep => FaultAct::Sleep { node, lasts },
        FaultKind::Return => FaultAct::Return { node },
        FaultKind::Skew(by) => {
            let by = i64::try_from(by.draw(rng).0).unwrap_or(i64::MAX);
            FaultAct::Skew { node, ahead: if rng.below(2) == 0 { by } else { -by }, lasts }
        }
        FaultKind::FullDisk => FaultAct::FullDisk { node, lasts },
        FaultKind::SlowDisk(sync) => FaultAct::SlowDisk { node, sync: *sync, lasts },
        FaultKind::LostDisk => FaultAct::LostDisk { node, back_after: lasts },
        FaultKind::Lie(percent) => FaultAct::Lie { node, percent: *percent, lasts },
        FaultKind::Upgrade => FaultAct::Upgrade { node },
        FaultKind::Reprice(by) => {
            let least = 100u64.saturating_sub(*by).max(1);
            FaultAct::Reprice { node, percent: least + rng.below(100 + by - least + 1) }
        }
        FaultKind::Withdraw => FaultAct::Withdraw { node, lasts },
        FaultKind::Remove => FaultAct::Remove { node },
        FaultKind::Deal => FaultAct::Deal { node, drawn: rng.number() },
        FaultKind::Propose => FaultAct::Propose { node, drawn: rng.number(), lasts },
        FaultKind::Publish => FaultAct::Publish { node, drawn: rng.number() },
        FaultKind::HttpOutage => FaultAct::HttpOutage { node, lasts },
    })
}

impl FaultAct {
    /// Returns its name, as in scenarios; all faults of links are a `line`.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Partition { .. } => "partition",
            Self::Hold { .. } => "hold",
            Self::Line { .. } => "line",
            Self::Crash { .. } => "crash",
            Self::Bounce { .. } => "bounce",
            Self::Leave { .. } => "churn",
            Self::Sleep { .. } => "sleep",
            Self::Return { .. } => "return",
            Self::Skew { .. } => "skewed-clock",
            Self::FullDisk { .. } => "full-disk",
            Self::SlowDisk { .. } => "slow-disk",
            Self::LostDisk { .. } => "lost-disk",
            Self::Lie { .. } => "liar",
            Self::Upgrade { .. } => "upgrade",
            Self::Reprice { .. } => "reprice",
            Self::Withdraw { .. } => "withdraw",
            Self::Remove { .. } => "remove",
            Self::Deal { .. } => "deal",
            Self::Propose { .. } => "propose",
            Self::Publish { .. } => "publish",
            Self::HttpOutage { .. } => "http-outage",
        }
    }

    /// Returns the nodes concerned.
    pub fn struck(&self) -> &[NodeNo] {
        match self {
            Self::Partition { side: nodes, .. } | Self::Hold { side: nodes, .. } | Self::Line { nodes, .. } => nodes,
            Self::Crash { node, .. }
            | Self::Bounce { node }
            | Self::Leave { node, .. }
            | Self::Sleep { node, .. }
            | Self::Return { node }
            | Self::Skew { node, .. }
            | Self::FullDisk { node, .. }
            | Self::SlowDisk { node, .. }
            | Self::LostDisk { node, .. }
            | Self::Lie { node, .. }
            | Self::Upgrade { node }
            | Self::Reprice { node, .. }
            | Self::Withdraw { node, .. }
            | Self::Remove { node }
            | Self::Deal { node, .. }
            | Self::Propose { node, .. }
            | Self::Publish { node, .. }
            | Self::HttpOutage { node, .. } => std::slice::from_ref(node),
        }
    }

    /// Returns the duration; zero if it has none.
    pub const fn lasts(&self) -> Span {
        match self {
            Self::Partition { lasts, .. }
            | Self::Hold { lasts, .. }
            | Self::Line { lasts, .. }
            | Self::Crash { back_after: lasts, .. }
            | Self::Leave { back_after: lasts, .. }
            | Self::Sleep { lasts, .. }
            | Self::Skew { lasts, .. }
            | Self::FullDisk { lasts, .. }
            | Self::SlowDisk { lasts, .. }
            | Self::LostDisk { back_after: lasts, .. }
            | Self::Lie { lasts, .. }
            | Self::Withdraw { lasts, .. }
            | Self::HttpOutage { lasts, .. } => *lasts,
            Self::Bounce { .. }
            | Self::Return { .. }
            | Self::Upgrade { .. }
            | Self::Reprice { .. }
            | Self::Remove { .. }
            | Self::Deal { .. }
            | Self::Propose { .. }
            | Self::Publish { .. } => Span::ZERO,
        }
    }

    /// Replaces the nodes concerned.
    pub(super) fn replace_targets(&mut self, others: Vec<NodeNo>) {
        match self {
            Self::Partition { side: nodes, .. } | Self::Hold { side: nodes, .. } | Self::Line { nodes, .. } => {
                *nodes = others;
            }
            Self::Crash { node, .. }
            | Self::Bounce { node }
            | Self::Leave { node, .. }
            | Self::Sleep { node, .. }
            | Self::Return { node }
            | Self::Skew { node, .. }
            | Self::FullDisk { node, .. }
            | Self::SlowDisk { node, .. }
            | Self::LostDisk { node, .. }
            | Self::Lie { node, .. }
            | Self::Upgrade { node }
            | Self::Reprice { node, .. }
            | Self::Withdraw { node, .. }
            | Self::Remove { node }
            | Self::Deal { node, .. }
            | Self::Propose { node, .. }
            | Self::Publish { node, .. }
            | Self::HttpOutage { node, .. } => *node = others.first().copied().unwrap_or(*node),
        }
    }
}
