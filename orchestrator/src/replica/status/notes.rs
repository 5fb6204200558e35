//! What the owner should know about the terms on which a replica runs.

use kernel::Span;

use crate::{
    intent::{Component, Image},
    replica::{data::volumes::mounts, inventory::Contents, placer::Placer, set::ReplicaSet, state::Replica},
};

impl Replica {
    /// Returns whether the replica has volumes that would end with its contract.
    pub(in crate::replica) fn is_unprotected(&self) -> bool {
        self.longest_grace.is_some()
            && self.on().is_some()
            && self.own_data().is_some_and(|data| data.kept_for == Span::ZERO)
    }

    /// Returns how long after the replica's stop its provider deletes its data or results, if it does so by itself.
    fn retention_limit(&self) -> Option<Span> {
        let data = self.data.as_ref().filter(|data| !data.becomes_overdue && data.kept_for > Span::ZERO)?;
        let leaves_data = self.workload.keeps_data() || self.has_volumes() || self.data_to_leave().is_some();
        (leaves_data && self.longest_grace.is_some() && self.on().is_some()).then_some(data.kept_for)
    }

    /// Returns the setting that gives the replica's files the lifetimes of Kubernetes, as its user would write it.
    pub(crate) const fn ephemeral_key(&self) -> &'static str {
        if self.policy.data.resumes { "'x-tombolo: { ephemeral: true }'" } else { "--ephemeral" }
    }
}

impl ReplicaSet {
    /// Returns whether a provider has a volume with this name that some version of the intent has declared.
    fn has_declared_volume(&self, name: &str) -> bool {
        let mut volumes = self.holdings().into_iter().flat_map(|holding| holding.contents.existing());
        volumes.any(|(_, volume)| volume.size.is_some() && volume.name.as_deref() == Some(name))
    }

    /// Returns notes about the volumes whose files a workload no longer sees, although they still exist.
    fn unmounted_volume_notes(&self, component: &Component, contents: Option<&Contents>) -> Vec<String> {
        let mut notes = Vec::new();
        let declared = component.declared_volumes();
        if let Some(contents) = contents {
            for (key, volume) in contents.existing() {
                let is_replaced = volume.size.is_some() && !declared.is_empty() && !declared.contains_key(key);
                let is_unmounted_file = key.ends_with(".file") && mounts(component, key).is_empty();
                if is_replaced || is_unmounted_file {
                    let name = volume.name.as_ref().unwrap_or(key);
                    notes
                        .push(format!("it no longer mounts '{name}', whose files are kept: see `tombolo volume list`"));
                }
            }
        }

        // A folder that is only mounted read-only isn't a persistent volume, but may have been one before
        // an update.
        for (name_in_pod, name) in &component.volume_names {
            let is_persistent = declared.values().any(|volume| volume.name == *name_in_pod);
            if !is_persistent && self.has_declared_volume(name) {
                notes.push(format!(
                "'{name}' is now mounted read-only, so it only shows the submitted files: to get back the files that \
                 containers wrote there, remove ':ro' from one service's mount"
            ));
            }
        }
        notes
    }
}

/// Returns a note about volumes that the workload doesn't declare, since its owner may not expect their effects.
fn undeclared_volume_note(replica: &Replica, contents: Option<&Contents>) -> Option<String> {
    // Only the keys of an image's volumes contain a colon. Without the provider's list, there may be such a volume.
    let may_have_image_volume =
        contents.is_some_and(|contents| !contents.is_reported || contents.existing().any(|(key, _)| key.contains(':')));

    if !replica.has_only_image_volumes() {
        if may_have_image_volume && replica.own_data().is_some_and(|data| data.began_in_image) {
            return Some(
                "if you have added a volume at the same path as the image's own volume, the files in the image's \
                 volume are hidden until you resubmit the workload without volumes"
                    .to_owned(),
            );
        }
        return None;
    }

    let had_declared_volumes =
        contents.is_some_and(|contents| contents.existing().any(|(_, volume)| volume.size.is_some()));
    let note = if had_declared_volumes {
        "it won't move to another provider, because the current provider still stores volumes that the \
         workload no longer mounts: see `tombolo volume list`"
            .to_owned()
    } else if replica.has_siblings {
        "each replica has its own copy of the image's volume; if its provider fails, the replica restarts \
         elsewhere with an empty volume"
            .to_owned()
    } else if may_have_image_volume {
        let key = replica.ephemeral_key();
        format!(
            "its image declares a volume, so the workload won't move to another provider; set {key} to let it \
             move, at the cost of losing its files"
        )
    } else {
        "it may have changed a mounted file, and only its provider has the changes, so the workload won't \
         move to another provider"
            .to_owned()
    };
    Some(note)
}

/// Returns a note if the provider grants less than the workload asks for.
fn provider_note(replica: &Replica, component: &Component) -> Option<String> {
    let seconds = if let Image::Pod(pod) = &component.workload.image { pod.grace_seconds } else { None };
    let grace = seconds.map(|seconds| Span::secs(seconds.into()));

    match (replica.longest_grace, grace) {
        (Some(longest_grace), Some(grace)) if grace > longest_grace => {
            let notice = replica.place().and_then(|place| place.notice);
            let is_cut_by_notice = notice.is_some_and(|notice| notice <= longest_grace);
            let limit = if is_cut_by_notice { "the notice with `tombolo lend --notice`" } else { "vfabric.grace" };
            Some(format!(
                "its provider shortens the workload's grace period from {grace} to {longest_grace}: ask the \
                 provider to raise {limit}"
            ))
        }
        _ => None,
    }
}

/// Returns a note if the replica's kind is a guess. A compose file can't say whether a service is a server or a job, so
/// its owner should see the guess.
fn guessed_kind_note(replica: &Replica) -> Option<&'static str> {
    if !replica.policy.is_guess() || !replica.workload.ports.is_empty() || replica.has_volumes() {
        return None;
    }

    Some(if replica.policy.ends_by_itself() {
        "it is treated as a job, so if its provider becomes unreachable, Tombolo waits for as long as the job \
         had been running, and only then restarts it elsewhere. If the workload is a server, give it \
         'restart: always'"
    } else {
        "it is treated as a server, so if its provider becomes unreachable, the workload soon starts over \
         elsewhere. If it is a script that would lose its work, give it 'restart: \"no\"'"
    })
}

impl Placer {
    /// Returns sentences about the data and the grace period of a replica.
    pub(crate) fn notes(&self, set: &ReplicaSet, replica: &Replica) -> Vec<String> {
        let mut notes = Vec::new();
        if !set.is_live() || replica.exit.is_some() {
            return notes;
        }
        let Some(component) = set.intent.component(&replica.component) else { return notes };

        if let Some(note) = set.preemption_note(replica) {
            notes.push(note);
        }
        if self.queue.has_dropped_worker() && replica.is_slot() {
            notes.push(crate::survey::WITHOUT_WORKER.to_owned());
        }

        let contents = replica.data.map(|data| set.inventory.at(data.place));
        if let Some(note) = undeclared_volume_note(replica, contents) {
            notes.push(note);
        }
        notes.extend(set.unmounted_volume_notes(component, contents));
        if replica.is_unprotected() {
            notes.push(
            "its provider deletes the workload's volumes when the contract ends, so save the files with `tombolo cp`. To have \
                 the volumes kept, ask the provider to set rear.keep-data"
                .to_owned(),
        );
        }

        if let Some(period) = replica.retention_limit() {
            let what = if replica.is_slot() { "results that haven't reached your node" } else { "the data" };
            notes.push(format!("its provider deletes {what} {period} after the workload stops"));
        }

        if let Some(note) = provider_note(replica, component) {
            notes.push(note);
        }
        if let Some(note) = guessed_kind_note(replica) {
            notes.push(note.to_owned());
        }
        notes
    }
}
