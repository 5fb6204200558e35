//! The order in which the workloads of an intent stop: the reverse of their dependencies.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, Key};
use rear_proto::data::StopOrder;

use crate::intent::{Component, Intent};

/// Returns a workload's position in the stop order; `None` if its intent has no dependencies at all.
///
/// A workload without declared relations is among the first to stop, because it may still be using the others.
pub(super) fn stop_order(id: IntentId, intent: &Intent, name: &str) -> Option<StopOrder> {
    let workloads = &intent.workloads[..];
    let own = workloads.iter().position(|component| component.workload.name == name)?;
    if workloads.iter().all(|component| component.after.is_empty() && component.depends_on.is_empty()) {
        return None;
    }
    let mut order = StopOrder::new(Key::derive("stop order", &[id.as_bytes()]), rank(workloads, own, &needs));

    // The services that share the workload's pod also stop in order.
    let component = &workloads[own];
    let services = component.service_names();
    for (service, container) in order.containers.iter_mut().take(services.len()).enumerate() {
        *container = rank(&services, service, &|dependent, other| service_needs(component, dependent, other));
    }
    Some(order)
}

/// Returns whether a workload depends on another workload, directly or not.
pub(super) fn depends_on(intent: &Intent, dependent: &str, other: &str) -> bool {
    if dependent == other {
        return false;
    }
    let workloads = &intent.workloads[..];
    let Some(other) = workloads.iter().position(|component| component.workload.name == other) else { return false };
    with_dependents(workloads, other, &needs).iter().any(|index| workloads[*index].workload.name == dependent)
}

/// Returns whether a workload directly depends on another workload, or on one of its services.
fn needs(dependent: &Component, other: &Component) -> bool {
    // `depends_on` also names services in the workload's own pod, so the workload would otherwise seem to need itself.
    // `service_needs` orders those services.
    if dependent.workload.name == other.workload.name {
        return false;
    }
    let mut needed_services = dependent.depends_on.values().flatten();
    dependent.after.contains_key(&other.workload.name)
        || needed_services.any(|service| other.service_names().contains(&service.as_str()))
}

/// Returns whether a service of `component` directly depends on another service.
fn service_needs(component: &Component, dependent: &str, other: &str) -> bool {
    component.depends_on.get(dependent).is_some_and(|needed| needed.iter().any(|service| service == other))
}

/// Returns the length of the longest chain of workloads or services that depend on `all[own]`.
///
/// Workloads with several services can form a cycle, whose members share a rank.
fn rank<T>(all: &[T], own: usize, needs: &impl Fn(&T, &T) -> bool) -> u8 {
    let mut involved = Vec::new();
    for workload in with_dependents(all, own, needs) {
        involved.push((workload, with_dependents(all, workload, needs)));
    }
    // Outside a cycle, a dependent has fewer dependents than the workload that it needs, so it is ranked first.
    involved.sort_by_key(|(_, dependents)| dependents.len());

    let mut ranks = BTreeMap::<usize, u8>::new();
    for (workload, dependents) in &involved {
        let mut rank = 0;
        for (other, its_dependents) in &involved {
            // Two workloads that depend on each other are in a cycle, and neither stops earlier.
            let stops_earlier = dependents.contains(other) && !its_dependents.contains(workload);
            if stops_earlier && let Some(its_rank) = ranks.get(other) {
                rank = rank.max(its_rank.saturating_add(1));
            }
        }
        ranks.insert(*workload, rank);
    }
    ranks.remove(&own).unwrap_or_default()
}

/// Returns the indexes of a workload or service, and of all others that depend on it, directly or not.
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
