//! Brings home what containers have written to mounted folders and files.
//!
//! The daemon only knows whether a volume is home. It may belong to another user, so the paths stay with the user's own state.
//!
//! | file | purpose |
//! |---|---|
//! | `changes.rs` | applies the changes in a volume to the user's folder |
//! | `home.rs` | the user's side of a mount |
//! | `originals.rs` | finds the user's files that needn't be fetched |
//! | `sending.rs` | sends a mount, with what earlier containers have written to it |
//! | `state.rs` | the files in which this machine remembers mounts |

mod changes;
mod home;
mod originals;
mod owners;
mod sending;
mod state;

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context as _, anyhow, ensure};
use daemon_schema::{Intent, LocalMount as Mounted, Volume, VolumeState};
use kernel::{IntentId, Span};
pub use pod_files::merge::ACCESS_LIST;
use tokio::task::spawn_blocking;

use self::{
    changes::Known,
    home::Home,
    state::{known_file, paths_of, sent_file},
};
pub use self::{
    sending::{add_lists, list, remember_sent},
    state::{Paths, check_paths, has_come_home, remember},
};
use super::{
    export,
    remote::{self, Patience},
    select::mounted,
    staging::{self, Archive},
};
use crate::{
    Client,
    delivery::{Delivery, history::History},
    events::Event,
    intents, routes,
    text::Cell as _,
};

/// Enough for a connection to come back.
const CHECK_PATIENCE: Patience = Patience { timeout: Span::secs(15) };
/// As much as a pipe holds.
const BUFFER: usize = 64 << 10;

/// Writable mounts of a workload, with the volumes that stand for them.
pub struct Mounts {
    pub intent: Intent,
    pub volumes: Vec<(Volume, Mounted)>,
}

impl Mounts {
    pub async fn all(client: &Client, application: &str) -> anyhow::Result<Self> {
        let intent: Intent = client.read(routes::intent(application)).await?;
        Ok(Self { volumes: mounted(client, intent.id).await?, intent })
    }

    /// Returns those that aren't home, of services that no longer run. Returns `None` if all mounts are home.
    pub async fn ended(client: &Client, id: IntentId) -> anyhow::Result<Option<Self>> {
        let mut volumes = mounted(client, id).await?;
        volumes.retain(|(_, mount)| !mount.is_home);
        if volumes.is_empty() {
            return Ok(None);
        }
        let intent: Intent = client.read(routes::intent(id)).await?;
        volumes.retain(|(volume, _)| volume.state != VolumeState::InUse || !intents::is_live(&intent));
        Ok(Some(Self { intent, volumes }))
    }

    /// Remembers that they are in this project's folder.
    pub fn move_to(&self, project: &Path) -> anyhow::Result<()> {
        let project = project.canonicalize().with_context(|| format!("cannot use {}", project.display()))?;
        let path = |volume: &Volume, mount: &Mounted| {
            let inner = archive::inside(mount.path.as_ref()).or_else(|| archive::inside(volume.names().1.as_ref()))?;
            Some((mount.path.clone(), project.join(inner)))
        };
        remember(self.intent.id, self.volumes.iter().filter_map(|(volume, mount)| path(volume, mount)).collect())
    }

    /// Brings them home. A mount that fails doesn't hold back the others.
    pub async fn fetch(&self, client: &Client, patience: Patience) -> anyhow::Result<()> {
        let Self { intent, volumes } = self;
        let paths = paths_of(intent.id);
        let mut result = Ok(());
        for (volume, mount) in volumes {
            let brought = async {
                let path = path_of(client, intent, &paths, mount)?;
                let brought = bring(client, patience, intent, volume, mount, path).await;
                // Only the text is kept, since a broken pipe among the causes would count as success.
                brought.map_err(|error| anyhow!("{error:#}; to try again, run `{}`", command(client, intent)))
            };
            result = result.and(brought.await.with_context(|| not_home(mount)));
        }
        result
    }
}

/// Returns whether a workload was submitted here with writable mounts.
pub fn has_mounts(id: IntentId) -> bool {
    !paths_of(id).is_empty()
}

/// Returns whether a workload has mounts that aren't home.
///
/// # Errors
/// If one of them can't be fetched now.
pub async fn check_unfetched(client: &Client, intent: &Intent) -> anyhow::Result<bool> {
    let mut volumes = mounted(client, intent.id).await?;
    volumes.retain(|(_, mount)| !mount.is_home);
    let paths = paths_of(intent.id);
    for (volume, mount) in &volumes {
        path_of(client, intent, &paths, mount).with_context(|| not_home(mount))?;
        let attempt = async |client: &Client, _: &_| Ok(remote::connect(client, volume, false).await?.list().await?);
        let action = format!("reaching {}", volume.name);
        CHECK_PATIENCE.retry(client, &action, attempt).await.with_context(|| not_home(mount))?;
    }
    Ok(!volumes.is_empty())
}

fn not_home(mount: &Mounted) -> String {
    format!("cannot fetch {} from its provider", mount.path.cell())
}

fn command(client: &Client, intent: &Intent) -> String {
    client.locator.command(&format!("tombolo volume fetch {}", intent.name.cell()))
}

fn path_of<'a>(client: &Client, intent: &Intent, paths: &'a Paths, mount: &Mounted) -> anyhow::Result<&'a PathBuf> {
    let remedy = format!("run `{} --to PROJECT_FOLDER`", command(client, intent));
    let path = paths.get(&mount.path).with_context(|| format!("its place on this machine is unknown: {remedy}"))?;
    // A missing mount is created, but only in its project.
    let project = archive::inside(mount.path.as_ref()).and_then(|inner| path.ancestors().nth(inner.iter().count()));
    if let Some(project) = project {
        ensure!(project.is_dir(), "its project is no longer in {}: {remedy}", project.display());
    }
    Ok(path)
}

async fn bring(
    client: &Client,
    patience: Patience,
    intent: &Intent,
    volume: &Volume,
    mount: &Mounted,
    path: &Path,
) -> anyhow::Result<()> {
    let file = known_file(path, volume, mount)?;
    let known: Known = file.read_json()?.unwrap_or_default();
    let relative = std::env::current_dir()
        .ok()
        .filter(|current| current.parent().is_some())
        .and_then(|current| path.strip_prefix(current).ok());
    let home = Home {
        path: relative.map_or_else(|| path.to_owned(), |relative| Path::new(".").join(relative)).components().collect(),
        is_file: mount.is_file,
        is_outdated: volume.mounts.is_empty() && volume.names().1.ends_with(".old"),
    };
    let list = sent_file(path, &intent.name)?;
    let compared = home.clone();
    let (opener, mut known) = spawn_blocking(move || (originals::opener(&list, compared, &known), known)).await?;
    let temporary = staging::temporary()?;
    let store = staging::open(temporary.path())?.with_originals(opener);
    match export::download(client, patience, volume, Path::new(""), &store, temporary.path()).await {
        // Its workload may have failed before the volume was created.
        Err(error) if error.downcast_ref() == Some(&volume_sync::Error::NotFound) => {
            client.note(&format!("the provider has no copy of {}", mount.path.cell()));
            return mark_home(client, intent, volume).await;
        }
        downloaded => downloaded?,
    }
    let open = move |files: Option<BTreeSet<PathBuf>>| {
        let is_wanted = move |name: &Path| files.as_ref().is_none_or(|files| files.contains(name));
        Archive::of(store.clone(), is_wanted).map(|archive| io::BufReader::with_capacity(BUFFER, archive))
    };
    let mut delivery = Delivery::new(intent.name.clone(), intent.id, History::of_mounts(intent.id));
    let reporter = Arc::clone(&client.reporter);
    let mount_path = path.to_owned();
    let apply = move || {
        let notes = home.apply(open, &mut known, &mut delivery);
        let all = notes.iter().flatten().cloned().chain(delivery.report.notes());
        all.for_each(|note| reporter.report(Event::Note(&note.cell())));
        notes?;
        if !home.is_file && !home.is_outdated {
            std::mem::take(&mut known.owners).store(&mount_path)?;
        }
        anyhow::Ok(file.write_json(&known)?)
    };
    spawn_blocking(apply).await??;
    mark_home(client, intent, volume).await
}

async fn mark_home(client: &Client, intent: &Intent, volume: &Volume) -> anyhow::Result<()> {
    if volume.state != VolumeState::InUse || !intents::is_live(intent) {
        client.relocate()?.post_empty(routes::volume_fetched(&volume.id)).await?;
    }
    Ok(())
}
