//! Decides what a replica keeps when an update changes how other replicas reach it.
//!
//! A single replica is called `web`, and the first of several `web-1`. Its provider knows it by that name, so it keeps the name
//! until another version replaces it. Only its host name and its address follow the number of replicas.

use super::{parting::has_newer_image, revision::UpdateKind};
use crate::{
    intent::{self, Component, Image, Intent},
    replica::{set::ReplicaSet, state::Replica},
};

/// Gives the first replica of each workload in a changed intent the name under which it runs, if it differs in nothing else.
pub(super) fn keep_names(set: &ReplicaSet, new: &mut ReplicaSet, kind: UpdateKind) {
    for component in &new.intent().workloads.clone() {
        let name = &component.workload.name;
        let is_first = |replica: &Replica| replica.component() == *name && !replica.is_slot();
        let (Some(before), Some(old), Some(first)) = (
            set.intent().component(name),
            set.replicas.iter().find(|replica| is_first(replica)),
            new.replicas.iter().position(is_first),
        ) else {
            continue;
        };
        // The replicas of a workload with all ports reach each other by their names.
        let may_keep = before.replica_name(1) == component.replica_name(1)
            || !component.workload.all_ports && !kind.is_submission();
        let mut renamed = new[first].workload().clone();
        renamed.name.clone_from(&old.workload().name);
        // Its provider finds its volumes and containers by that name.
        if old.own_data().is_some()
            || set.replicas.iter().position(is_first).is_some_and(|index| {
                set.may_save_files(index, new.intent()) || keeps_containers(set, index, new.intent())
            })
            || may_keep && (old.on().is_some() || old.exit().is_some()) && renamed == *old.workload()
        {
            new[first].assign(renamed);
        }
    }
}

/// Returns whether a replica has files in its containers, and the `next` version changes at most their network.
pub(super) fn keeps_containers(set: &ReplicaSet, index: usize, next: &Intent) -> bool {
    let replica = &set[index];
    let [before, after] = [set.intent(), next].map(|it| it.component(replica.component()));
    replica.has_lasting_containers()
        && !set.is_silent(index)
        && after.is_some_and(|it| it.workload.data.keeps_files())
        && before.map(without_network) == after.map(without_network)
        && !has_newer_image(set, next, replica)
        && !set.intent().place.moves(&next.place, !replica.workload().resources.gpu.is_zero())
}

fn without_network(component: &Component) -> intent::Workload {
    let mut workload = intent::Workload { all_ports: false, ..component.workload.comparable() };
    if let Image::Pod(pod) = &mut workload.image {
        pod.hostname = None;
    }
    workload
}
