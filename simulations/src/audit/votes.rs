//! Checks federations of domains: after the last sync all members derive the same membership, and the decision log
//! alone leads to it too.

use std::collections::{BTreeMap, BTreeSet};

use agent::Output;
use federation::governance::{DecisionLog, GovernanceState, Membership};
use kernel::{FederationId, Span};
use rear_proto::{Request, governance::Proposal};

use super::{Checked, failed};
use crate::{
    plan::{DomainNo, NodeNo},
    world::World,
};

/// The time for which the votes on a proposal may stay uncounted after its end.
const COUNTED_WITHIN: Span = Span::secs(90);

/// The time after the last fault in which domains may still exchange many governance messages, and the limit for each
/// node afterwards.
const SYNC_LIMIT: Span = Span::secs(120);
const MAX_SYNCS: u32 = 200;

/// The number of governance syncs that each node has sent after that time.
#[derive(Debug, Default)]
pub(super) struct Votes(BTreeMap<NodeNo, u32>);

impl Votes {
    pub(super) fn check_output(&mut self, world: &World, node: NodeNo, output: &Output) -> Checked {
        let is_late = world.age() > world.plan().length.plus(SYNC_LIMIT);
        if !is_late
            || !matches!(output, Output::SendRequest { body, .. } if matches!(body.request, Request::Minutes(_)))
        {
            return Ok(());
        }
        let sent = self.0.entry(node).or_default();
        *sent += 1;
        if *sent > MAX_SYNCS {
            let detail = format!("the node has sent over {MAX_SYNCS} governance messages without any new information");
            return failed("liveness", node, detail);
        }
        Ok(())
    }
}

pub(super) fn check_quiet(world: &World) -> Checked {
    let mut known: BTreeMap<FederationId, Vec<(NodeNo, &GovernanceState, Membership)>> = BTreeMap::new();
    for node in 0..world.count() {
        let Some(governance) = world.governance(node) else { continue };
        for (id, _) in governance.federations() {
            let is_late = |proposal: &Proposal| {
                proposal.teller == world.id(node) && proposal.ends + COUNTED_WITHIN < world.clock(node)
            };
            if governance.open(&id).any(|(_, proposal, ..)| is_late(proposal)) {
                return failed(
                    "invariant 7",
                    node,
                    "voting on a proposal has ended, but the node has not counted the votes",
                );
            }
            if let Ok(chronicle) = governance.chronicle(&id) {
                known.entry(id).or_default().push((node, governance, chronicle.membership().clone()));
            }
        }
    }
    for (id, governances) in known {
        let Some((_, _, newest)) = most_informed(&governances) else { continue };
        for group in groups(world, &newest) {
            let inside: Vec<_> =
                governances.iter().filter(|(node, ..)| group.contains(&world.domain(*node))).cloned().collect();
            let Some((informed, governance, membership)) = most_informed(&inside) else { continue };
            if membership_from_log(governance, &id).as_ref() != Some(&membership) {
                let detail = format!(
                    "federation {id}: the membership computed from the decision log differs from \
                         the stored membership"
                );
                return failed("invariant 7", informed, detail);
            }
            let nodes = (0..world.count()).filter(|node| group.contains(&world.domain(*node)));
            for node in nodes {
                let Some(own_governance) = world.governance(node) else { continue };
                let own_governance = own_governance.chronicle(&id).ok().map(|chronicle| chronicle.membership());
                if own_governance != Some(&membership) {
                    let own_governance = own_governance.map_or("nothing".to_owned(), |governance| {
                        format!("epoch {} after {} decisions", governance.epoch, governance.count)
                    });
                    let informed = world.name(informed);
                    let epoch = membership.epoch;
                    let count = membership.count;
                    let detail = format!(
                        "federation {id}: two nodes disagree about its membership: this node has recorded \
                         {own_governance}, but {informed} has recorded epoch {epoch} after {count} decisions"
                    );
                    return failed("invariant 7", node, detail);
                }
            }
        }
    }
    Ok(())
}

/// Returns the node that knows the most decisions. Each decision proves itself, so this node is right.
fn most_informed<'a>(
    governances: &[(NodeNo, &'a GovernanceState, Membership)],
) -> Option<(NodeNo, &'a GovernanceState, Membership)> {
    governances.iter().max_by_key(|(node, _, governance)| (governance.count, *node)).cloned()
}

/// Returns the members in groups that can reach each other: decisions pass from partner to partner, among members only.
fn groups(world: &World, membership: &Membership) -> Vec<BTreeSet<DomainNo>> {
    let is_member = |node: &NodeNo| membership.members.contains_key(&world.domain_key(*node));
    let mut unvisited: BTreeSet<DomainNo> =
        (0..world.count()).filter(is_member).map(|node| world.domain(node)).collect();
    let partners = world.partner_pairs();
    let mut groups = Vec::new();
    while let Some(first) = unvisited.pop_first() {
        let mut group = BTreeSet::from([first]);
        let mut open = vec![first];
        while let Some(one) = open.pop() {
            for &(a, b) in &partners {
                let other = if a == one { b } else { a };
                if (a == one || b == one) && unvisited.remove(&other) {
                    group.insert(other);
                    open.push(other);
                }
            }
        }
        groups.push(group);
    }
    groups
}

/// Derives a membership from the decision log alone, as any domain can.
fn membership_from_log(governance: &GovernanceState, id: &FederationId) -> Option<Membership> {
    let mut decisions = governance.record(id).into_iter();
    let mut chronicle = DecisionLog::begin(decisions.next()?).ok()?;
    decisions.try_for_each(|decision| chronicle.append(decision).map(drop)).ok()?;
    Some(chronicle.membership().clone())
}
