//! Finds the volume behind a path, for a service that has no running container to copy from.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use daemon_schema::{Phase, Volume, VolumeMount, VolumeState};
use orchestrator::intent::label;

use crate::{Client, routes, text::Cell as _};

/// Returns the volume that holds `path`, and the path inside it; `None` if the service has no volumes to try. `refusal` is why
/// no container has provided the path.
pub(super) async fn locate(
    client: &Client,
    application: &str,
    service: Option<&str>,
    path: &Path,
    refusal: &anyhow::Error,
) -> anyhow::Result<Option<(Volume, PathBuf)>> {
    let Ok(intent) = client.read(routes::intent(application)).await else { return Ok(None) };
    let volumes: Vec<Volume> = client.read(routes::volumes()).await?;
    let own = volumes.iter().filter(|volume| volume.intent == intent.id);
    let mut mounts: Vec<_> = own.flat_map(|volume| volume.mounts.iter().map(move |mount| (volume, mount))).collect();
    match service.map(label) {
        Some(name) if mounts.iter().any(|(_, mount)| mount.service == name) => {
            mounts.retain(|(_, mount)| mount.service == name)
        }
        Some(name) => mounts.retain(|(volume, _)| volume.workload == name),
        None => mounts.retain(|(volume, _)| volume.state != VolumeState::InUse),
    }
    let listed = mounts.iter().map(|(_, mount)| format!("{}:{}", mount.service, mount.path)).collect::<Vec<_>>().cell();
    let holds = |(_, mount): &&(&Volume, &VolumeMount)| path.starts_with(&mount.path);
    let Some((volume, mount)) = mounts.iter().filter(holds).max_by_key(|(_, mount)| mount.path.len()) else {
        let may_run = service.is_none() && intent.phase == Phase::Running
            || mounts.iter().all(|mount| mount.0.state == VolumeState::InUse);
        ensure!(may_run, "{refusal:#}. The volumes of a service that isn't running can be copied from {listed}");
        return Ok(None);
    };
    let is_hidden = |other: &VolumeMount| other.service == mount.service && other.path != mount.path;
    ensure!(
        mounts.iter().filter(holds).all(|(other, at)| other.id == volume.id || is_hidden(at)),
        "several volumes are mounted at that path ({listed}): choose a service with --workload, or use `tombolo \
         volume export`"
    );
    for (_, nested) in mounts.iter().filter(|(_, mount)| is_hidden(mount) && Path::new(&mount.path).starts_with(path)) {
        super::leave_out(client)(nested.path.as_ref(), "a different volume is mounted there, so copy it separately");
    }
    Ok(Some(((*volume).clone(), path.strip_prefix(&mount.path)?.to_owned())))
}
