//! What the owner should know about the terms on which a replica runs.

use kernel::Span;

use crate::{
    intent::Image,
    replica::{
        data::volumes::mounts,
        placer::Placer,
        set::ReplicaSet,
        state::{Provider, Replica},
    },
};

impl Replica {
    /// Returns whether it has volumes that would end with its contract.
    pub(in crate::replica) fn is_unprotected(&self) -> bool {
        self.provider != Provider::Unknown
            && self.on().is_some()
            && self.own_data().is_some_and(|data| data.kept_for == Span::ZERO)
    }

    /// Returns the setting that gives it the lifetimes of Kubernetes.
    pub(crate) const fn ephemeral_key(&self) -> &'static str {
        if self.policy.data.resumes { "'x-tombolo: { ephemeral: true }'" } else { "--ephemeral" }
    }
}

impl ReplicaSet {
    fn has_declared_volume(&self, name: &str) -> bool {
        let mut volumes = self.holdings().into_iter().flat_map(|it| it.contents.existing());
        volumes.any(|(_, it)| it.size.is_some() && it.name.as_deref() == Some(name))
    }
}

impl Placer {
    /// Returns sentences about the data and the grace period of a replica.
    pub(crate) fn notes(&self, set: &ReplicaSet, replica: &Replica) -> Vec<String> {
        let is_live = set.is_live() && replica.exit.is_none();
        let Some(component) = set.intent.component(&replica.component).filter(|_| is_live) else { return Vec::new() };
        let mut notes = Vec::from_iter(set.preemption_note(replica));
        if self.queue.has_dropped_worker() && replica.is_slot() {
            notes.push(crate::survey::WITHOUT_WORKER.to_owned());
        }
        let contents = replica.data.map(|data| set.inventory.at(data.place));
        let mut volumes = contents.into_iter().flat_map(|it| it.existing());
        let may_hide = contents.is_some_and(|it| !it.is_reported || it.existing().any(|(key, _)| key.contains(':')));
        if replica.has_only_image_volumes() && volumes.any(|(_, volume)| volume.size.is_some()) {
            notes.push(
                "it won't move to another provider, because the current provider still stores volumes that the \
                 workload no longer mounts: see `tombolo volume list`"
                    .to_owned(),
            );
        } else if replica.has_only_image_volumes() && !may_hide && !replica.has_siblings {
            notes.push(
                "it has changed a mounted file, and only its provider has the changes, so the workload won't \
                 move to another provider"
                    .to_owned(),
            );
        } else if replica.has_only_image_volumes() {
            notes.push(if replica.has_siblings {
                "each replica has its own copy of the image's volume; if its provider fails, the replica restarts \
                 elsewhere with an empty volume"
                    .to_owned()
            } else {
                let key = replica.ephemeral_key();
                format!(
                    "its image declares a volume, so the workload won't move to another provider; set {key} to let it \
                     move, at the cost of losing its files"
                )
            });
        } else if may_hide && replica.own_data().is_some_and(|data| data.began_in_image) {
            notes.push(
                "if you have added a volume at the same path as the image's own volume, the files in the image's \
                 volume are hidden until you resubmit the workload without volumes"
                    .to_owned(),
            );
        }
        let declared = component.declared_volumes();
        for (key, volume) in contents.into_iter().flat_map(|it| it.existing()) {
            let is_replaced = volume.size.is_some() && !declared.is_empty() && !declared.contains_key(key);
            if is_replaced || key.ends_with(".file") && mounts(component, key).is_empty() {
                let name = volume.name.as_ref().unwrap_or(key);
                notes.push(format!("it no longer mounts '{name}', whose files are kept: see `tombolo volume list`"));
            }
        }
        let copied = component.volume_names.iter().filter(|(key, _)| !declared.values().any(|it| it.name == *key));
        for (_, name) in copied.filter(|(_, name)| set.has_declared_volume(name)) {
            notes.push(format!(
                "'{name}' is now mounted read-only, so it only shows the submitted files: to get back the files that \
                 containers wrote there, remove ':ro' from one service's mount"
            ));
        }
        if replica.is_unprotected() {
            notes.push(
                "its provider deletes the workload's volumes when the contract ends, so save the files with `tombolo cp`. To have \
                 the volumes kept, ask the provider to upgrade Tombolo or, if it is up to date, to set rear.keep-data"
                    .to_owned(),
            );
        }
        let seconds = if let Image::Pod(pod) = &component.workload.image { pod.grace_seconds } else { None };
        match (replica.provider, seconds.map(|seconds| Span::secs(seconds.into()))) {
            (Provider::Outdated, _) if replica.policy.data.keeps_files() => notes.push(
                "its provider's version is too old to keep files outside of named volumes, or to grant more disk space and long \
                 grace periods: ask the provider to upgrade Tombolo"
                    .to_owned(),
            ),
            (Provider::Current { longest_grace }, Some(grace)) if grace > longest_grace => {
                let is_cut_by_notice = replica.place().and_then(|it| it.notice).is_some_and(|it| it <= longest_grace);
                let limit = if is_cut_by_notice { "the notice with `tombolo lend --notice`" } else { "vfabric.grace" };
                notes.push(format!(
                    "its provider shortens the workload's grace period from {grace} to {longest_grace}: ask the \
                     provider to raise {limit}"
));
            }
            (Provider::Unknown | Provider::Outdated | Provider::Current { .. }, _) => {}
        }
        // A compose file can't say what a service is, so its owner should see the guess.
        if replica.policy.is_guess() && replica.workload.ports.is_empty() && !replica.has_volumes() {
            let note = if replica.policy.ends_by_itself() {
                "it is treated as a job, so if its provider becomes unreachable, Tombolo waits for as long as the job \
                 had been running, and only then restarts it elsewhere. If the workload is a server, give it \
                 'restart: always'"
            } else {
                "it is treated as a server, so if its provider becomes unreachable, the workload soon starts over \
                 elsewhere. If it is a script that would lose its work, give it 'restart: \"no\"'"
            };
            notes.push(note.to_owned());
        }
        notes
    }
}
