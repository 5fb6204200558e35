//! Finds the volumes that a user names.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use daemon_schema::{LocalMount, Volume, VolumeState};
use kernel::IntentId;
use orchestrator::intent::full_name;

use crate::{Client, routes, text::Cell as _};

/// Shorter texts, such as `db`, are names rather than the start of an id.
const MIN_ID: usize = 8;

pub async fn all(client: &Client) -> anyhow::Result<Vec<Volume>> {
    client.read(routes::volumes()).await
}

/// Splits `APP/VOLUME` or `APP`.
pub fn split(name: &str) -> (&str, Option<&str>) {
    name.split_once('/').map_or((name, None), |(application, volume)| (application, Some(volume)))
}

/// Returns the volume `APP/VOLUME`, or the only volume of `APP`.
pub fn one(all: &[Volume], name: &str) -> anyhow::Result<Volume> {
    let (application, wanted) = split(name);
    let has_id = |volume: &Volume| application.len() >= MIN_ID && volume.intent.to_string().starts_with(application);
    let has_name =
        |volume: &Volume| [None, volume.user].into_iter().any(|user| full_name(volume.names().0, user) == application);
    let own: Vec<_> = all.iter().filter(|volume| has_name(volume) || has_id(volume)).collect();
    ensure!(
        !own.is_empty(),
        "there is no volume '{name}': `tombolo volume list` shows the names of all volumes, as APP/VOLUME"
    );
    let names = own.iter().map(|volume| volume.name.cell()).collect::<Vec<_>>().join(", ");
    match own.into_iter().filter(|volume| wanted.is_none_or(|wanted| volume.names().1 == wanted)).collect::<Vec<_>>()[..]
    {
        [volume] => Ok(volume.clone()),
        [] => bail!(
            "there is no volume '{name}': {application} has {names}; if you have just added or deleted this volume, \
             start its service to create it"
        ),
        _ => bail!("{application} has several volumes: choose one of {names}"),
    }
}

/// Fails if the volume's workload is running, and names all of its services that have volumes.
pub fn require_stopped(all: &[Volume], volume: &Volume) -> anyhow::Result<()> {
    let together = all.iter().filter(|other| other.intent == volume.intent && other.workload == volume.workload);
    let services: BTreeSet<_> = together.flat_map(|volume| &volume.mounts).map(|mount| mount.service.cell()).collect();
    ensure!(
        volume.state != VolumeState::InUse,
        "{} is in use: run `tombolo stop {} {}` first",
        volume.name.cell(),
        volume.names().0,
        Vec::from_iter(services).join(" ")
    );
    Ok(())
}

/// Returns the volumes of a workload that stand for mounts. Those in use come before older copies.
pub(super) async fn mounted(client: &Client, id: IntentId) -> anyhow::Result<Vec<(Volume, LocalMount)>> {
    let mut volumes = all(client).await?;
    volumes.retain(|volume| volume.intent == id && volume.state != VolumeState::Missing);
    volumes.sort_by_key(|volume| volume.mounts.is_empty());
    Ok(volumes.into_iter().filter_map(|volume| Some((volume.clone(), volume.local?))).collect())
}
