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
    if all.iter().all(|it| it.after.is_empty() && it.depends_on.is_empty()) {
        return None;
    }
    let mut order = StopOrder::new(Key::derive("stop order", &[id.as_bytes()]), rank(all, own, &needs));
    let services = all[own].service_names();
    let uses = |dependent: &&str, other: &&str| {
        all[own].depends_on.get(*dependent).is_some_and(|needed| needed.iter().any(|it| it == other))
    };
    for (container, service) in order.containers.iter_mut().zip(0..services.len()) {
        *container = rank(&services, service, &uses);
    }
    Some(order)
}

/// Returns whether a workload depends on another one, directly or not.
pub(super) fn depends_on(intent: &Intent, dependent: &str, other: &str) -> bool {
    let all = &intent.workloads[..];
    let other = all.iter().position(|it| it.workload.name == other && other != dependent);
    other.is_some_and(|other| with_dependents(all, other, &needs).iter().any(|it| all[*it].workload.name == dependent))
}

fn needs(dependent: &Component, other: &Component) -> bool {
    let has_service = |service: &String| other.service_names().contains(&service.as_str());
    dependent.workload.name != other.workload.name
        && (dependent.after.contains_key(&other.workload.name)
            || dependent.depends_on.values().flatten().any(has_service))
}

/// Returns the length of the longest chain of dependents. Workloads with several services can form a cycle, which has one rank.
fn rank<T>(all: &[T], own: usize, needs: &impl Fn(&T, &T) -> bool) -> u8 {
    let mut involved =
        Vec::from_iter(with_dependents(all, own, needs).into_iter().map(|it| (it, with_dependents(all, it, needs))));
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

/// Returns a workload or service, and all that depend on it, directly or not.
fn with_dependents<T>(all: &[T], workload: usize, needs: &impl Fn(&T, &T) -> bool) -> BTreeSet<usize> {
    let mut found = BTreeSet::new();
    let mut open = vec![workload];
    while let Some(next) = open.pop() {
        if found.insert(next) {
            open.extend((0..all.len()).filter(|other| needs(&all[*other], &all[next])));
        }
    }
    found
}
