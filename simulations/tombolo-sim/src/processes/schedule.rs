//! Translates a plan's faults into commands for daemons, each with its time. Every fault that lasts is also undone.
//!
//! | fault | done by |
//! |---|---|
//! | crash | SIGKILL, then a start |
//! | bounce, upgrade | SIGTERM, then a start (of the same program, as there is only one) |
//! | leave | SIGTERM, and a start if the node returns |
//! | hold | SIGSTOP and SIGCONT |
//! | partition | SIGSTOP and SIGCONT of the smaller side |
//! | full disk | fills a small file system, or restarts the daemon with a free-space threshold that no disk meets |
//! | reprice, withdraw | `flavours offer` and `flavours withdraw` |
//!
//! All other faults are left out and reported as such.

use std::collections::{BTreeMap, BTreeSet};

use kernel::Span;
use rear::offer::Offer;
use rear_proto::price::Money;
use simulations::plan::{FaultAct, NodeNo, Plan, PlannedAct};

use super::supervisor::DaemonOrder;

/// An action with its time.
#[derive(Debug, Clone)]
pub(crate) struct ScheduledAction {
    /// The time since the start of the run.
    pub(crate) at: Span,
    /// The action.
    pub(crate) what: RunAction,
}

/// An action.
#[derive(Debug, Clone)]
pub(crate) enum RunAction {
    /// Sends an order to a node's supervisor.
    Order(usize, DaemonOrder),
    /// Submits an intent, given by its index in the plan's arrivals.
    Submit(usize),
    /// Deletes that intent.
    Delete(usize),
}

/// Returns all actions, sorted by time. Actions that undo a fault are included even if they are due after the plan's
/// end. The second value has a sentence for each kind of fault that is left out or done differently than its name says.
pub(crate) fn schedule(plan: &Plan) -> (Vec<ScheduledAction>, Vec<String>) {
    let mut all = Vec::new();
    let mut left_out: BTreeMap<&'static str, (usize, &'static str)> = BTreeMap::new();
    for (number, arrival) in plan.arrivals.iter().enumerate() {
        all.push(ScheduledAction { at: arrival.at, what: RunAction::Submit(number) });
        all.push(ScheduledAction { at: arrival.at.plus(arrival.lives), what: RunAction::Delete(number) });
    }
    for planned in &plan.acts {
        let mut orders = Vec::new();
        if let Some((name, reason)) = orders_for(plan, &planned.act, &mut orders) {
            left_out.entry(name).or_insert((0, reason)).0 += 1;
        }
        for (node, after, order) in orders {
            all.push(ScheduledAction {
                at: planned.at.plus(after),
                what: RunAction::Order(usize::try_from(node).unwrap_or(usize::MAX), order),
            });
        }
    }
    all.retain(|action| match action.what {
        // A node that leaves for longer than the run does not return. All other faults are undone at the end.
        RunAction::Order(_, DaemonOrder::Return) => action.at < plan.length,
        RunAction::Order(..) => true,
        RunAction::Submit(_) | RunAction::Delete(_) => action.at < plan.length,
    });
    all.sort_by_key(|action| action.at);
    // A node that was down or out of disk space when it should have renewed its offers does so at the end.
    let withdraws =
        |planned: &PlannedAct| if let FaultAct::Withdraw { node, .. } = planned.act { Some(node) } else { None };
    let withdrawn: BTreeSet<_> = plan.acts.iter().filter_map(withdraws).collect();
    let at = all.last().map_or(plan.length, |last| last.at.max(plan.length));
    all.extend(withdrawn.into_iter().filter_map(|node| {
        let order = DaemonOrder::Offer(offers(plan, node, 100));
        Some(ScheduledAction { at, what: RunAction::Order(usize::try_from(node).ok()?, order) })
    }));
    let left_out = left_out.into_iter().map(|(name, (count, reason))| format!("{name} ({count}): {reason}")).collect();
    (all, left_out)
}

/// Adds the orders for a fault, each with its node and its delay after the fault. Returns the fault's name and a
/// remark, if it is left out or done differently.
fn orders_for(
    plan: &Plan,
    act: &FaultAct,
    orders: &mut Vec<(NodeNo, Span, DaemonOrder)>,
) -> Option<(&'static str, &'static str)> {
    let mut order = |node: NodeNo, after: Span, order: DaemonOrder| orders.push((node, after, order));
    match act {
        FaultAct::Partition { side, lasts } => {
            let others = (0..).take(plan.nodes.len()).filter(|node| !side.contains(node)).collect::<Vec<_>>();
            let smaller = if side.len() <= others.len() { side } else { &others };
            for node in smaller {
                order(*node, Span::ZERO, DaemonOrder::Hold);
                order(*node, *lasts, DaemonOrder::GoOn);
            }
            Some(("partition", "simulated by pausing the nodes on the smaller side of the network partition"))
        }
        FaultAct::Hold { side, lasts } => {
            for node in side {
                order(*node, Span::ZERO, DaemonOrder::Hold);
                order(*node, *lasts, DaemonOrder::GoOn);
            }
            None
        }
        FaultAct::Crash { node, back_after } => {
            order(*node, Span::ZERO, DaemonOrder::Kill);
            order(*node, *back_after, DaemonOrder::Start);
            None
        }
        FaultAct::Bounce { node } => {
            order(*node, Span::ZERO, DaemonOrder::End);
            order(*node, Span::ZERO, DaemonOrder::Start);
            None
        }
        FaultAct::Upgrade { node } => {
            order(*node, Span::ZERO, DaemonOrder::End);
            order(*node, Span::ZERO, DaemonOrder::Start);
            Some(("upgrade", "simulated by restarting the daemon with the same version"))
        }
        FaultAct::Leave { node, back_after } => {
            order(*node, Span::ZERO, DaemonOrder::End);
            order(*node, *back_after, DaemonOrder::Return);
            None
        }
        FaultAct::Sleep { node, lasts } => {
            order(*node, Span::ZERO, DaemonOrder::Hold);
            order(*node, *lasts, DaemonOrder::GoOn);
            None
        }
        FaultAct::Return { node } => {
            order(*node, Span::ZERO, DaemonOrder::Return);
            None
        }
        FaultAct::FullDisk { node, lasts } => {
            order(*node, Span::ZERO, DaemonOrder::Fill);
            order(*node, *lasts, DaemonOrder::Clear);
            None
        }
        FaultAct::Reprice { node, percent } => {
            order(*node, Span::ZERO, DaemonOrder::Offer(offers(plan, *node, *percent)));
            None
        }
        FaultAct::Withdraw { node, lasts } => {
            let offers = offers(plan, *node, 100);
            order(*node, Span::ZERO, DaemonOrder::Withdraw(offers.clone()));
            order(*node, *lasts, DaemonOrder::Offer(offers));
            None
        }
        FaultAct::Line { .. } => Some(("line", "left out: the quality of loopback connections can't be changed")),
        FaultAct::Skew { .. } => Some(("skew", "left out: all processes share the machine's clock")),
        FaultAct::SlowDisk { .. } => Some(("slow disk", "left out: a real disk can't be slowed down")),
        FaultAct::LostDisk { .. } => {
            Some(("lost disk", "left out: a real node can't lose its data and still be a member of its domain"))
        }
        FaultAct::Lie { .. } => Some(("lie", "left out: real daemons can't be made to lie")),
        FaultAct::Deal { .. } | FaultAct::Propose { .. } | FaultAct::Publish { .. } | FaultAct::HttpOutage { .. } => {
            Some(("operator", "left out: deal, propose, publish and http-outage faults need simulated nodes"))
        }
        FaultAct::Remove { .. } => Some(("remove", "left out: the checks for removed nodes need simulated nodes")),
    }
}

/// Returns a node's offers at `percent` percent of their price.
fn offers(plan: &Plan, node: NodeNo, percent: u64) -> Vec<Offer> {
    let node = usize::try_from(node).ok().and_then(|node| plan.nodes.get(node));
    let mut offers = node.map(|node| node.offers.clone()).unwrap_or_default();
    for offer in &mut offers {
        offer.price.amount = Money(offer.price.amount.0.saturating_mul(percent) / 100);
    }
    offers
}

#[cfg(test)]
mod tests {
    use rear_proto::membership::Role;
    use simulations::plan::NodePlan;

    use super::*;

    fn plan(acts: Vec<(u64, FaultAct)>) -> Plan {
        let node = |name: &str| NodePlan {
            name: name.to_owned(),
            domain: 0,
            role: Role::Node,
            dials_only: false,
            offers: Vec::new(),
        };
        let planned = |(at, act)| PlannedAct { number: 0, at: Span::secs(at), fault: 0, act };
        Plan {
            domains: Vec::new(),
            nodes: vec![node("a"), node("b"), node("c")],
            partners: Vec::new(),
            arrivals: Vec::new(),
            acts: acts.into_iter().map(planned).collect(),
            length: Span::secs(20),
        }
    }

    fn done(acts: Vec<(u64, FaultAct)>) -> (Vec<(u64, usize, String)>, Vec<String>) {
        let (actions, left_out) = schedule(&plan(acts));
        let shown = actions.into_iter().filter_map(|action| match action.what {
            RunAction::Order(node, order) => Some((action.at.as_secs(), node, format!("{order:?}"))),
            RunAction::Submit(_) | RunAction::Delete(_) => None,
        });
        (shown.collect(), left_out)
    }

    #[test]
    fn lasting_faults_are_undone_after_the_end_except_for_nodes_that_left() {
        let lasts = Span::secs(5);
        let (all, left_out) = done(vec![
            (18, FaultAct::Crash { node: 0, back_after: lasts }),
            (18, FaultAct::Leave { node: 1, back_after: lasts }),
            (3, FaultAct::Hold { side: vec![2], lasts }),
        ]);
        let all: Vec<_> = all.iter().map(|(at, node, order)| (*at, *node, order.as_str())).collect();
        assert_eq!(all, [(3, 2, "Hold"), (8, 2, "GoOn"), (18, 0, "Kill"), (18, 1, "End"), (23, 0, "Start")]);
        assert!(left_out.is_empty(), "{left_out:?}");
    }

    #[test]
    fn impossible_faults_are_reported_and_counted() {
        let lasts = Span::secs(1);
        let (all, left_out) = done(vec![
            (1, FaultAct::Skew { node: 0, ahead: 5, lasts }),
            (2, FaultAct::Skew { node: 1, ahead: 5, lasts }),
            (3, FaultAct::Lie { node: 1, percent: 5, lasts }),
            (4, FaultAct::Partition { side: vec![0, 1], lasts }),
        ]);
        let all: Vec<_> = all.iter().map(|(at, node, order)| (*at, *node, order.as_str())).collect();
        assert_eq!(all, [(4, 2, "Hold"), (5, 2, "GoOn")], "the smaller side is suspended");
        assert!(left_out.iter().any(|line| line.starts_with("skew (2): left out")), "{left_out:?}");
        assert_eq!(left_out.len(), 3, "{left_out:?}");
    }
}
