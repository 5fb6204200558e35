//! Plans the start of a new intent from a backup: a move that begins with all services stopped.

use std::collections::{BTreeMap, BTreeSet};

use rear_proto::{Code, Refusal};

use super::heirs::{keep_size, key_in};
use crate::{
    intent::{Component, Intent},
    replica::{
        data::{
            volume_move::{BackupSource, Copied, Part, VolumeMove},
            volumes::mounts,
        },
        inventory::Volume,
    },
    volumes::{BackupContents, VolumeOrigin},
};

/// Plans a move that fills the volumes of a new intent from a backup, and then starts the intent.
///
/// # Errors
/// If no workload of the intent expects one of the backup's volumes. The volume may have been renamed, and its service
/// would then start empty.
pub(crate) fn plan_restore(mut intent: Intent, backup: BackupContents) -> Result<VolumeMove, Refusal> {
    let BackupContents { number, volumes } = backup;
    if intent.job().is_some() {
        return Err(cannot_restore(number, "this isn't supported for a job with tasks"));
    }

    // For each replica, the names of its volumes in the backup, with their new keys.
    let mut shares = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (shown, VolumeOrigin { component: owner, replica, key, name, size, resized_from }) in volumes {
        let volume = Volume { name, size, resized_from, ..Volume::default() };
        let users = intent
            .workloads
            .iter_mut()
            .filter(|component| replica <= component.replicas.max(1) && expects(component, &owner, &key, &volume));
        // Prefer the workload that had the volume when it was backed up.
        let Some(user) = users.max_by_key(|component| component.workload.name == owner) else {
            let why = format!(
                "no service mounts the backup's volume '{shown}'. Submit the version of the workload that was backed up, and make your \
                 changes afterwards"
            );
            return Err(cannot_restore(number, &why));
        };

        let key = key_in(user, &key, &volume);
        keep_size(user, &key, &volume);
        shares.entry((user.workload.name.clone(), replica, user.replica_name(replica))).or_default().insert(shown, key);
    }

    let mut parts = Vec::new();
    for ((heir, replica, name), keys) in shares {
        let mut part = Part::new(Vec::new(), &heir, replica, &name);
        part.backup = Some(BackupSource { number, keys, progress: Copied::Nothing });
        parts.push(part);
    }

    let services = intent.workloads.iter().flat_map(Component::service_names);
    let schedules = intent.schedules.iter().map(|schedule| &*schedule.name);
    let stopped_before = services.chain(schedules).map(str::to_owned).collect();
    Ok(VolumeMove { intent, stopped: BTreeSet::new(), stopped_before, parts, blocked_since: None })
}

/// Returns whether a workload mounts a volume that the workload `owner` had under `key` when it was backed up.
fn expects(component: &Component, owner: &str, key: &str, volume: &Volume) -> bool {
    if let Some(name) = &volume.name {
        return component.volume_names.values().any(|own| own == name)
            && !mounts(component, &key_in(component, key, volume)).is_empty();
    }

    // A volume that was saved before its provider had reported it has no known mount.
    let has_unknown_mount = volume.size.is_none() && !key.contains(':');
    component.workload.name == owner && (has_unknown_mount || !mounts(component, key).is_empty())
}

fn cannot_restore(number: u64, why: &str) -> Refusal {
    Refusal::new(Code::Malformed, format!("cannot start from backup {number}: {why}"))
}
