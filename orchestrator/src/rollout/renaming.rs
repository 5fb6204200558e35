//! Decides what a replica keeps when an update changes how other replicas reach it.
//!
//! A single replica is called `web`, and the first of several `web-1`. Its provider knows it by that name, so it keeps
//! the name until another version replaces it. Only its host name and its address follow the number of replicas.

use super::{parting::has_newer_image, revision::UpdateKind};
use crate::{
    intent::{self, Component, Image, Intent},
    replica::set::ReplicaSet,
};

/// Gives the first replica of each workload in a changed intent the name under which it already runs, if it has data
/// under that name, or differs in nothing else.
pub(super) fn keep_names(set: &ReplicaSet, new: &mut ReplicaSet, kind: UpdateKind) {
    for component in &new.intent().workloads.clone() {
        let name = &component.workload.name;
        let Some(component_before) = set.intent().component(name) else { continue };
        let Some(before) = first_replica(set, name) else { continue };
        let Some(first) = first_replica(new, name) else { continue };
        let old = &set[before];
        let mut renamed = new[first].workload().clone();
        renamed.name.clone_from(&old.workload().name);

        // The provider finds a replica's volumes and containers by the replica's name.
        let has_data = old.own_data().is_some()
            || set.may_save_files(before, new.intent())
            || keeps_containers(set, before, new.intent());

        // The replicas of a workload with all ports reach each other by their names, so these must be the right ones.
        let may_keep_name = component_before.replica_name(1) == component.replica_name(1)
            || (!component.workload.all_ports && !kind.is_submission());
        let has_place_or_exit = old.on().is_some() || old.exit().is_some();

        if has_data || (may_keep_name && has_place_or_exit && renamed == *old.workload()) {
            new[first].assign(renamed);
        }
    }
}

/// Returns the index of a workload's first replica; `None` if it has no replicas, or only slots.
fn first_replica(set: &ReplicaSet, workload: &str) -> Option<usize> {
    set.replicas.iter().position(|replica| replica.component() == workload && !replica.is_slot())
}

/// Returns whether a replica has files in its containers, and the `next` version changes at most their network.
pub(super) fn keeps_containers(set: &ReplicaSet, index: usize, next: &Intent) -> bool {
    let replica = &set[index];
    let before = set.intent().component(replica.component());
    let after = next.component(replica.component());
    replica.has_lasting_containers()
        && !set.is_silent(index)
        && after.is_some_and(|component| component.workload.data.keeps_files())
        && before.map(without_network) == after.map(without_network)
        && !has_newer_image(set, next, replica)
        && !set.intent().place.moves(&next.place, !replica.workload().resources.gpu.is_zero())
}

/// Returns a workload for comparison, without the settings that only concern its connections.
fn without_network(component: &Component) -> intent::Workload {
    let mut workload = intent::Workload { all_ports: false, reach: Vec::new(), ..component.workload.comparable() };
    if let Image::Pod(pod) = &mut workload.image {
        pod.hostname = None;
    }
    workload
}
