//! Refuses the updates that would lose data, and decides which others need a new contract.

use std::collections::BTreeSet;

use kernel::Span;
use rear_proto::{
    Code, Refusal,
    pod::{Pod, VolumeSource},
};

use crate::{
    intent::{Image, Intent, selector::selector},
    replica::{set::ReplicaSet, state::Replica},
};

/// The way to a change that can't keep the data.
const ANEW: &str = "copy its files with `tombolo cp`, run `tombolo delete`, and submit it again with empty volumes";

/// How a change of its intent parts a replica from its contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Parting {
    /// It returns to its data under a new contract.
    Returns,
    /// It leaves its data, which stays for the stated time.
    Leaves,
    /// Its owner deletes its data.
    Deletes,
}

/// Decides whether a replica with data keeps its contract when it becomes `next` of the intent `new`.
///
/// # Errors
/// If it would start without the data of its volumes, or of its account.
pub(super) fn parting(
    set: &ReplicaSet,
    index: usize,
    new: &ReplicaSet,
    next: Option<&Replica>,
    deletes_data: bool,
) -> Result<Option<Parting>, Refusal> {
    let replica = &set[index];
    let refuse =
        |why: &str| Err(Refusal::new(Code::Malformed, format!("cannot change '{}': {why}", replica.component())));
    let is_moved = set.intent().place.moves(&new.intent().place, !replica.workload().resources.gpu.is_zero());
    let has_volumes = set.may_have_volumes(index);
    let is_of_image = replica.has_only_image_volumes();
    let turns_ephemeral = next.is_some_and(|next| !next.policy().data.keeps_files() && !next.has_volumes());
    if deletes_data && (replica.is_cut_off() || (is_moved || turns_ephemeral) && is_of_image) {
        return Ok(Some(Parting::Deletes));
    }
    let has_left_data = replica.failure().is_some() && set.custody.has_left_data(replica);
    if is_moved && !is_of_image && (has_volumes || replica.has_data_to_find() || has_left_data) {
        return refuse("its data can't be moved to another provider. Leave `where` as it is");
    }
    if !has_volumes {
        return Ok(None);
    }
    // Its owner can go back until it has its new contract, and always to the image's volume that a named one may hide.
    let goes_back = next.is_some_and(|next| next.policy().data.keeps_files() && !next.has_volumes());
    if !is_of_image && !replica.data().is_some_and(|data| data.is_claimed || data.began_in_image && goes_back) {
        return obstacle_to_change(set, index, new).map_or(Ok(None), |why| refuse(&why));
    }
    let Some(next) = next.filter(|_| is_of_image || !turns_ephemeral) else {
        return Ok(Some(Parting::Leaves));
    };
    let needs_contract =
        selector(replica.workload(), &set.intent().place, &[]) != selector(next.workload(), &set.intent().place, &[]);
    let why = if is_moved {
        "can't be moved to another provider. Leave `where` as it is"
    } else if turns_ephemeral {
        "is only kept while the workload isn't ephemeral. Leave `ephemeral` as it is"
    } else if set.is_silent(index) && replica.workload() != next.workload() {
        "is at a provider that does not respond. Submit the change when the provider is back"
    } else if needs_contract && replica.data().is_some_and(|data| data.kept_for == Span::ZERO) {
        let key = replica.ephemeral_key();
        return refuse(&format!(
            "its provider would delete its image's volume when the contract is replaced. Leave its \
                 resources unchanged, or start empty with {key} and --delete-data"
        ));
    } else {
        return Ok(needs_contract.then_some(Parting::Returns));
    };
    if !replica.has_data_to_find() {
        return Ok(Some(Parting::Leaves));
    }
    refuse(&format!("the data in its image's volume {why}, or add --delete-data to start empty"))
}

/// Returns why the change would endanger the volumes of a replica, with the remedy.
fn obstacle_to_change(set: &ReplicaSet, index: usize, new: &ReplicaSet) -> Option<String> {
    let replica = &set[index];
    let before = set.intent().component(replica.component())?;
    let Some(after) = new.intent().component(replica.component()) else {
        return Some(format!("its data would be deleted too. Keep the workload, or {ANEW}"));
    };
    let old = &before.workload;
    let changed = &after.workload;
    let stays = new.replicas().iter().any(|it| it.workload() == replica.workload());
    let is_in_engine = replica.data().is_some_and(|data| data.is_in_engine);
    let why = if before.replicas != after.replicas {
        format!("each replica has its own volumes. Keep the number of replicas at {}, or {ANEW}", before.replicas)
    } else if stays && old.comparable() == changed.comparable() && !has_newer_image(set, new.intent(), replica) {
        return None;
    } else if !matches!((&old.image, &changed.image), (Image::Pod(a), Image::Pod(b)) if have_same_volumes(a, b, is_in_engine))
    {
        format!(
            "changing its persistent volumes would disconnect it from its data. Keep their names, paths, \
                 sizes and order, or {ANEW}"
        )
    } else if old.resources != changed.resources {
        format!("its data is tied to a contract for {}. Keep these resources, or {ANEW}", old.resources)
    } else if new.intent().policy(&changed.name).runs_once() {
        "it is a job that may run only once. Wait for it to finish, or give it another restart policy".to_owned()
    } else if replica.data().is_none_or(|data| data.kept_for == Span::ZERO) {
        format!("its provider may remove the data when the workload stops. Leave the workload as it is, or {ANEW}")
    } else if set.is_silent(index) {
        "the provider with its data does not respond. Submit the change when the provider is back".to_owned()
    } else {
        return None;
    };
    Some(why)
}

/// Returns whether two versions of a pod find the same data at the same paths.
fn have_same_volumes(old: &Pod, new: &Pod, is_in_engine: bool) -> bool {
    // An engine knows a volume by its name and folder; a cluster by its position.
    let [old, new] = [old, new].map(|pod| {
        let kept = pod.volumes.iter().enumerate().filter_map(|(position, volume)| {
            let VolumeSource::Kept { size } = volume.source else { return None };
            let mounts = pod.all_containers().flat_map(|it| &it.mounts).filter(|it| it.volume == volume.name);
            let paths: BTreeSet<_> = mounts.map(|it| (&it.sub_path, &it.path)).collect();
            Some((&volume.name, size, paths, (!is_in_engine).then_some(position)))
        });
        kept.collect::<BTreeSet<_>>()
    });
    old == new
}

/// Returns whether the tags of a replica mean other images in a changed intent. One that was not on this machine says nothing.
pub(super) fn has_newer_image(set: &ReplicaSet, new: &Intent, replica: &Replica) -> bool {
    set.intent().images(replica.component()).zip(new.images(replica.component())).is_some_and(|(old, new)| old != new)
}
