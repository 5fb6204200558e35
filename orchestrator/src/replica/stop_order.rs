//! The order in which the workloads of an intent stop: the reverse of their dependencies.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, Key};
use rear_proto::data::StopOrder;

use crate::intent::{Component, Intent};

/// Returns the position of a workload; `None` if its intent has no dependencies at all.
///
/// One without declared relations is among the first to stop, because it may still be using the others.
pub(super) fn stop_order(id: IntentId, intent: &Intent, name: &str) -> Option<StopOrder> {
    let all = &intent.workloads[..];
    let own = all.iter().position(|it| it.workload.name == name)?;
    let has_order = all.iter().any(|dependent| all.iter().any(|other| needs(dependent, other)));
    has_order.then(|| StopOrder::new(Key::derive("stop order", &[id.as_bytes()]), rank(all, own)))
}

/// Returns whether a workload depends on another one, directly or not.
pub(super) fn depends_on(intent: &Intent, dependent: &str, other: &str) -> bool {
    let all = &intent.workloads[..];
    let other = all.iter().position(|it| it.workload.name == other && other != dependent);
    other.is_some_and(|other| with_dependents(all, other).iter().any(|it| all[*it].workload.name == dependent))
}

fn needs(dependent: &Component, other: &Component) -> bool {
    let has_service = |service: &String| other.service_names().contains(&service.as_str());
    dependent.workload.name != other.workload.name
        && (dependent.after.contains_key(&other.workload.name)
            || dependent.depends_on.values().flatten().any(has_service))
}

/// Returns the length of the longest chain of dependents. Workloads with several services can form a cycle, which has one rank.
fn rank(all: &[Component], own: usize) -> u8 {
    let mut involved = Vec::from_iter(with_dependents(all, own).into_iter().map(|it| (it, with_dependents(all, it))));
    involved.sort_by_key(|(_, dependents)| dependents.len());
    let mut ranks = BTreeMap::<usize, u8>::new();
    for (workload, dependents) in &involved {
        let earlier =
            involved.iter().filter(|(other, theirs)| dependents.contains(other) && !theirs.contains(workload));
        let rank = earlier.filter_map(|(other, _)| Some(ranks.get(other)?.saturating_add(1))).max();
        ranks.insert(*workload, rank.unwrap_or_default());
    }
    ranks.remove(&own).unwrap_or_default()
}

/// Returns a workload and all that depend on it, directly or not.
fn with_dependents(all: &[Component], workload: usize) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    let mut open = vec![workload];
    while let Some(next) = open.pop() {
        if found.insert(next) {
            open.extend((0..all.len()).filter(|other| needs(&all[*other], &all[next])));
        }
    }
    found
}
