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

/// # Errors
/// If a volume has no place in the intent. It may have been renamed, and its service would then start empty.
pub(crate) fn plan_restore(mut intent: Intent, backup: BackupContents) -> Result<VolumeMove, Refusal> {
    let BackupContents { number, volumes } = backup;
    let refusal = |why: &str| Refusal::new(Code::Malformed, format!("cannot start from backup {number}: {why}"));
    if intent.job().is_some() {
        return Err(refusal("this isn't supported for a job with tasks"));
    }
    let mut shares = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (shown, VolumeOrigin { component, replica, key, name, size, resized_from }) in volumes {
        let volume = Volume { name, size, resized_from, ..Volume::default() };
        let expects = |it: &Component| match &volume.name {
            Some(name) => {
                it.volume_names.values().any(|own| own == name) && !mounts(it, &key_in(it, &key, &volume)).is_empty()
            }
            // A volume that was saved before its provider reported it has no known mount.
            None => {
                it.workload.name == component && (size.is_none() && !key.contains(':') || !mounts(it, &key).is_empty())
            }
        };
        let users = intent.workloads.iter_mut().filter(|it| replica <= it.replicas.max(1) && expects(it));
        let Some(user) = users.max_by_key(|it| it.workload.name == component) else {
            return Err(refusal(&format!(
                "no service mounts the backup's volume '{shown}'. Submit the version of the workload that was backed up, and make your \
                 changes afterwards"
            )));
        };
        let key = key_in(user, &key, &volume);
        keep_size(user, &key, &volume);
        shares.entry((user.workload.name.clone(), replica, user.replica_name(replica))).or_default().insert(shown, key);
    }
    let parts = shares.into_iter().map(|((heir, replica, name), keys)| {
        let mut part = Part::new(Vec::new(), &heir, replica, &name);
        part.backup = Some(BackupSource { number, keys, progress: Copied::Nothing });
        part
    });
    let services = intent.workloads.iter().flat_map(Component::service_names);
    let stopped_before = services.chain(intent.schedules.iter().map(|it| &*it.name)).map(str::to_owned).collect();
    Ok(VolumeMove { intent, stopped: BTreeSet::new(), stopped_before, parts: parts.collect(), blocked_since: None })
}
