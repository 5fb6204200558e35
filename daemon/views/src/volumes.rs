//! Volumes as JSON, for their owner and for their provider.

use std::collections::BTreeMap;

use agent::Managers;
use daemon_schema::{HostedVolume, LocalMount, Volume, VolumeMount, VolumeState};
use kernel::{Digest, Time};
use orchestrator::{
    intent::split_name,
    volumes::{VolumeUse, VolumeView},
};

/// Returns the id of a volume in the API.
pub fn id(view: &VolumeView) -> String {
    let digest = Digest::of(format!("{}/{}/{}", view.intent, view.place.0, view.key).as_bytes());
    digest.0[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the volumes of this node's applications, sorted by name.
pub fn own(views: &[VolumeView]) -> Vec<Volume> {
    let mut namesakes = BTreeMap::<_, BTreeMap<_, _>>::new();
    for view in views {
        namesakes.entry(&view.application).or_default().insert(view.intent, view.is_deleted);
    }
    let named = |view: &VolumeView| {
        let mut others = namesakes[&view.application].iter().filter(|(intent, _)| **intent != view.intent);
        if view.application.contains('/') || others.any(|(_, is_deleted)| view.is_deleted || !is_deleted) {
            row(view, &format!("{:.12}", view.intent.to_string()))
        } else {
            row(view, &view.application)
        }
    };
    let mut rows: Vec<_> = views.iter().map(named).collect();
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    rows
}

fn row(view: &VolumeView, application: &str) -> Volume {
    let state = match view.state {
        VolumeUse::InUse => VolumeState::InUse,
        VolumeUse::Idle | VolumeUse::Unused if view.is_deleted => VolumeState::Kept,
        VolumeUse::Idle => VolumeState::Idle,
        VolumeUse::Unused => VolumeState::Unused,
        VolumeUse::Missing => VolumeState::Missing,
    };
    let mounts =
        view.mounts.iter().map(|mount| VolumeMount { service: mount.service.clone(), path: mount.path.clone() });
    Volume {
        id: id(view),
        name: format!("{application}/{}", view.name),
        intent: view.intent,
        user: split_name(&view.application).1,
        workload: view.component.clone(),
        key: view.key.clone(),
        mounts: mounts.collect(),
        state,
        node: view.node,
        size_bytes: view.size,
        capacity_bytes: view.capacity,
        used_bytes: view.used.filter(|_| !view.is_use_outdated),
        kept_until: view.until,
        becomes_overdue: view.becomes_overdue,
        local: view.mounted_path().map(|path| LocalMount {
            path: path.to_owned(),
            is_file: view.key.ends_with(".file"),
            is_home: view.is_home,
            created_at: view.created,
        }),
    }
}

/// Returns the volumes that this node stores.
pub fn hosted(managers: &Managers, now: Time) -> Vec<HostedVolume> {
    let allocations: BTreeMap<_, _> =
        managers.rear.living().chain(managers.rear.kept()).map(|allocation| (allocation.id, allocation)).collect();
    let rows = managers.vfabric.provider().volumes().map(|volume| {
        let allocation = allocations.get(&volume.instance.allocation);
        let is_overdue =
            allocation.and_then(|allocation| allocation.kept.as_ref()).is_some_and(rear::KeptData::is_overdue);
        let state = match (volume.is_in_use, is_overdue) {
            (true, _) => "InUse",
            (false, false) => "Kept",
            (false, true) => "Overdue",
        };
        HostedVolume {
            allocation: volume.instance.allocation,
            borrower: allocation.and_then(|allocation| crate::kept::borrower(managers, now, allocation)),
            workload: volume.instance.workload,
            name: volume.key,
            state: state.into(),
            used_bytes: volume.usage.bytes,
        }
    });
    rows.collect()
}
