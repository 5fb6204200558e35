//! Brings home what containers have written to mounted folders and files.
//!
//! The daemon only knows whether a volume is home. It may belong to another user, so the paths stay with the user's own state.
//!
//! | file | purpose |
//! |---|---|
//! | `changes.rs` | applies the changes in a volume to the user's folder |
//! | `originals.rs` | finds the user's files that needn't be fetched |

mod changes;
mod originals;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, anyhow, ensure};
use daemon_schema::{Intent, LocalMount as Mounted, Volume, VolumeState};
use durable::SmallFile;
use kernel::{Digest, IntentId, Span};
use pod_files::merge::FETCHED;
use tempfile::NamedTempFile;
use tokio::task::spawn_blocking;

use self::changes::{Home, Known};
use super::{
    export,
    remote::{self, Patience},
    select,
    staging::{self, Archive},
};
use crate::{
    Client,
    delivery::{Delivery, history::History},
    events::Event,
    intents,
    packing::{listing::File, mount::LocalMount},
    routes,
    text::Cell as _,
};

/// Enough for a connection to come back.
const CHECK_PATIENCE: Patience = Patience { timeout: Span::secs(15) };
/// As much as a pipe holds.
const BUFFER: usize = 64 << 10;

/// The absolute paths of a workload's writable mounts, by their names in the workload.
pub type Paths = BTreeMap<String, PathBuf>;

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
    let remedy =
        || format!("its place on this machine is unknown: run `{} --to PROJECT_FOLDER`", command(client, intent));
    paths.get(&mount.path).with_context(remedy)
}

/// Returns the volumes of a workload that stand for mounts. Those in use come before older copies.
async fn mounted(client: &Client, id: IntentId) -> anyhow::Result<Vec<(Volume, Mounted)>> {
    let mut volumes = select::all(client).await?;
    volumes.retain(|volume| volume.intent == id && volume.state != VolumeState::Missing);
    volumes.sort_by_key(|volume| volume.mounts.is_empty());
    Ok(volumes.into_iter().filter_map(|volume| Some((volume.clone(), volume.local?))).collect())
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
    let apply = move || {
        let notes = home.apply(open, &mut known, &mut delivery);
        let all = notes.iter().flatten().cloned().chain(delivery.report.notes());
        all.for_each(|note| reporter.report(Event::Note(&note.cell())));
        notes?;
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

/// Fails if the paths of mounts couldn't be stored.
pub fn check_paths(paths: &Paths) -> anyhow::Result<()> {
    if !paths.is_empty() {
        let folder = state_folder()?;
        let failure = || format!("cannot write to {}: set XDG_STATE_HOME to another folder", folder.display());
        fs::create_dir_all(&folder).and_then(|()| tempfile::tempfile_in(&folder)).with_context(failure)?;
    }
    Ok(())
}

/// Stores where a workload's mounts are. Those of its earlier versions stay, since their volumes do.
pub fn remember(id: IntentId, new: Paths) -> anyhow::Result<()> {
    if new.is_empty() {
        return Ok(());
    }
    History::of_mounts(id).observe_new(new.values().cloned());
    let mut paths = paths_of(id);
    paths.extend(new);
    let file = paths_file(id)?;
    file.write_json(&paths).with_context(|| format!("cannot write {}", file.path().display()))
}

/// Stores which files of a mount are about to be sent, if it is one of these writable ones.
pub fn remember_sent(application: &str, paths: &Paths, local: &LocalMount) -> anyhow::Result<()> {
    if paths.values().any(|path| *path == local.path) {
        originals::remember(&sent_file(&local.path, application)?, &local.listing);
    }
    Ok(())
}

/// Returns whether files have ever come home to a path.
pub fn has_come_home(path: &Path) -> bool {
    folder_of(path).is_ok_and(|folder| folder.exists())
}

/// Adds the list of what has come home to a mount, so that its provider takes these versions as the start of the user's changes.
/// Returns the file with the list, which must exist until the mount is stored.
pub async fn add_fetched(
    client: &Client,
    application: &str,
    paths: &Paths,
    local: &mut LocalMount,
) -> anyhow::Result<Option<NamedTempFile>> {
    let Some((name, path)) = paths.iter().find(|(_, path)| **path == local.path && has_come_home(path)) else {
        return Ok(None);
    };
    let mut volumes = Vec::new();
    for intent in intents::named(client, application).await? {
        volumes.extend(mounted(client, intent.id).await?);
    }
    volumes.retain(|(volume, mount)| mount.path == *name && volume.state != VolumeState::Kept);
    volumes.retain(|(volume, _)| !volume.mounts.is_empty());
    // All replicas get the same files, but each has its own history.
    let [(volume, mount)] = &volumes[..] else { return Ok(None) };
    let Known { mut fetched, .. } = known_file(path, volume, mount)?.read_json()?.unwrap_or_default();

    let files = &mut local.listing.files;
    let find = |name: &str| files.binary_search_by(|file| file.name.as_path().cmp(name.as_ref()));
    // A file that merely stays at home hasn't been deleted by the user.
    fetched.changes.retain(|name, _| find(name).is_ok() || path.join(name).symlink_metadata().is_err());
    let (Err(index), false) = (find(FETCHED), fetched.changes.is_empty()) else { return Ok(None) };
    let list = NamedTempFile::new_in(state_folder()?)?;
    fs::write(&list, serde_json::to_vec(&fetched)?)?;
    // Another time would be a changed application.
    list.as_file().set_modified(std::time::UNIX_EPOCH + Duration::from_secs(1))?;
    files.insert(index, File::new(list.path().to_owned(), FETCHED.into(), &list.as_file().metadata()?));
    Ok(Some(list))
}

fn paths_of(id: IntentId) -> Paths {
    paths_file(id).map(|file| file.json_or_default()).unwrap_or_default()
}

fn paths_file(id: IntentId) -> anyhow::Result<SmallFile> {
    Ok(SmallFile::new(state_folder()?.join(format!("{id}.json"))))
}

/// Returns the file for what has come home from a volume. A volume that starts empty again gets a new one.
fn known_file(path: &Path, volume: &Volume, mount: &Mounted) -> anyhow::Result<SmallFile> {
    let name = Digest::of(format!("{} {}", volume.names().1, mount.created_at.0).as_bytes());
    Ok(SmallFile::new(folder_of(path)?.join(format!("{name}.json"))))
}

fn sent_file(path: &Path, application: &str) -> anyhow::Result<PathBuf> {
    let name = Digest::of(application.as_bytes());
    Ok(folder_of(path)?.with_extension(format!("{name}.sent")))
}

fn folder_of(path: &Path) -> anyhow::Result<PathBuf> {
    let path: PathBuf = path.components().collect();
    Ok(state_folder()?.join(Digest::of(path.as_os_str().as_bytes()).to_string()))
}

fn state_folder() -> anyhow::Result<PathBuf> {
    let chosen = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let folder = chosen.filter(|path| path.is_absolute());
    let folder = folder.or_else(|| Some(std::env::home_dir()?.join(".local/state"))).unwrap_or_default();
    ensure!(folder.is_absolute(), "cannot find your home folder: set HOME");
    Ok(folder.join("tombolo/mounts"))
}
