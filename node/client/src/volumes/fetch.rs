//! `tombolo volume fetch`: brings home what containers have written to mounted folders and files. The commands that see a workload
//! end do the same.
//!
//! The daemon only knows whether a volume is home. It may belong to another user, so the paths stay with the user's own state.
//!
//! | file | purpose |
//! |---|---|
//! | `changes.rs` | applies the changes in a volume to the user's folder |

mod changes;

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, anyhow, ensure};
use clap::Args;
use daemon::api::schema::{Intent, LocalMount as Mounted, Volume, VolumeState};
use durable::SmallFile;
use kernel::{Digest, IntentId, Span};
use pod_files::merge::FETCHED;
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::task::spawn_blocking;
use volume_sync::{Holes, VolumeId};

use self::changes::{Home, Known};
use super::{
    export, meter,
    remote::{self, Patience, interruptible},
    select,
    staging::{self, SNAPSHOT},
};
use crate::{
    cells::{Cell as _, count},
    cli::{
        Global,
        client::{Client, complete},
        packing::{listing::File, mount::LocalMount},
        paths, terminal,
        workloads::{delivery::Delivery, intents},
    },
};

/// Enough for either node to restart.
const PATIENCE: Patience = Patience { timeout: Span::secs(60) };
/// Enough for a connection to come back.
const CHECK_PATIENCE: Patience = Patience { timeout: Span::secs(15) };

#[derive(Debug, Args)]
pub(super) struct FetchArgs {
    /// The workload's name, id, or a prefix of its id
    #[arg(value_name = "APP", add = complete::intents())]
    application: String,
    /// The project's folder, if it has moved, or if the workload was submitted on another machine
    #[arg(long, value_name = "FOLDER", value_parser = paths())]
    to: Option<PathBuf>,
    #[command(flatten)]
    patience: Patience,
}

/// The absolute paths of a workload's writable mounts, by their names in the workload.
pub(crate) type Paths = BTreeMap<String, PathBuf>;

pub(super) async fn fetch(global: &Global, args: FetchArgs) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    let intent: Intent = client.read(intents::path(&args.application)?).await?;
    let volumes = mounted(&client, intent.id).await?;
    if let Some(project) = &args.to {
        let project = project.canonicalize().with_context(|| format!("cannot use {}", project.display()))?;
        let path = |volume: &Volume, mount: &Mounted| {
            let inner = archive::inside(mount.path.as_ref()).or_else(|| archive::inside(volume.names().1.as_ref()))?;
            Some((mount.path.clone(), project.join(inner)))
        };
        remember(intent.id, volumes.iter().filter_map(|(volume, mount)| path(volume, mount)).collect())?;
    }
    bring_all(global, args.patience, &intent, &volumes).await?;
    let paths: Vec<_> = volumes.iter().map(|(_, mount)| &mount.path).collect();
    let text = format!("fetched {} of {}", count(paths.len(), "mount"), intent.name.cell());
    meter::report(global, &json!({ "id": intent.id, "mounts": paths }), &text)
}

/// Brings home the mounts of a workload's services that no longer run.
pub(crate) async fn bring_home(global: &Global, id: IntentId) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    let mut volumes = mounted(&client, id).await?;
    volumes.retain(|(_, mount)| !mount.is_home);
    if volumes.is_empty() {
        return Ok(());
    }
    let intent: Intent = client.read(intents::path(&id.to_string())?).await?;
    volumes.retain(|(volume, _)| volume.state != VolumeState::InUse || !intents::is_live(&intent));
    interruptible(bring_all(global, PATIENCE, &intent, &volumes)).await
}

/// Returns whether a workload was submitted here with writable mounts.
pub(crate) fn has_mounts(id: IntentId) -> bool {
    !paths_of(id).is_empty()
}

/// Returns whether a workload has mounts that aren't home.
///
/// # Errors
/// If one of them can't be fetched now.
pub(crate) async fn check_unfetched(global: &Global, intent: &Intent) -> anyhow::Result<bool> {
    let mut volumes = mounted(&Client::find(global)?, intent.id).await?;
    volumes.retain(|(_, mount)| !mount.is_home);
    let paths = paths_of(intent.id);
    for (volume, mount) in &volumes {
        path_of(global, intent, &paths, mount).with_context(|| not_home(mount))?;
        let attempt = async |client: &Client, _: &_| Ok(remote::connect(client, volume, false).await?.list().await?);
        let action = format!("reaching {}", volume.name);
        CHECK_PATIENCE.retry(global, &action, attempt).await.with_context(|| not_home(mount))?;
    }
    Ok(!volumes.is_empty())
}

fn not_home(mount: &Mounted) -> String {
    format!("cannot fetch {} from its provider", mount.path.cell())
}

fn command(global: &Global, intent: &Intent) -> String {
    global.command(&format!("tombolo volume fetch {}", intent.name.cell()))
}

fn path_of<'a>(global: &Global, intent: &Intent, paths: &'a Paths, mount: &Mounted) -> anyhow::Result<&'a PathBuf> {
    let remedy =
        || format!("its place on this machine is unknown: run `{} --to PROJECT_FOLDER`", command(global, intent));
    paths.get(&mount.path).with_context(remedy)
}

/// Returns the volumes of a workload that stand for mounts. Those in use come before older copies.
async fn mounted(client: &Client, id: IntentId) -> anyhow::Result<Vec<(Volume, Mounted)>> {
    let mut volumes = select::all(client).await?;
    volumes.retain(|volume| volume.intent == id && volume.state != VolumeState::Missing);
    volumes.sort_by_key(|volume| volume.mounts.is_empty());
    Ok(volumes.into_iter().filter_map(|volume| Some((volume.clone(), volume.local?))).collect())
}

/// A mount that fails doesn't hold back the others.
async fn bring_all(
    global: &Global,
    patience: Patience,
    intent: &Intent,
    volumes: &[(Volume, Mounted)],
) -> anyhow::Result<()> {
    let paths = paths_of(intent.id);
    let mut result = Ok(());
    for (volume, mount) in volumes {
        let brought = async {
            let path = path_of(global, intent, &paths, mount)?;
            let brought = bring(global, patience, intent, volume, mount, path).await;
            // Only the text is kept, since a broken pipe among the causes would count as success.
            brought.map_err(|error| anyhow!("{error:#}; to try again, run `{}`", command(global, intent)))
        };
        result = result.and(brought.await.with_context(|| not_home(mount)));
    }
    result
}

async fn bring(
    global: &Global,
    patience: Patience,
    intent: &Intent,
    volume: &Volume,
    mount: &Mounted,
    path: &Path,
) -> anyhow::Result<()> {
    let temporary = staging::temporary()?;
    let store = match export::download(global, patience, volume, Path::new(""), temporary.path()).await {
        // Its workload may have failed before the volume was created.
        Err(error) if error.downcast_ref() == Some(&volume_sync::Error::NotFound) => {
            terminal::eprint_line(&format!("note: the provider has no copy of {}", mount.path.cell()));
            return mark_home(global, intent, volume).await;
        }
        store => store?,
    };
    let open = move || {
        let (reader, writer) = io::pipe()?;
        let store = store.clone();
        std::thread::spawn(move || store.write_tar(SNAPSHOT, VolumeId::ONLY, Holes::Zeros, writer));
        Ok(io::BufReader::new(reader))
    };
    let file = known_file(path, volume, mount)?;
    let mut known: Known = file.read_json()?.unwrap_or_default();
    let relative = std::env::current_dir()
        .ok()
        .filter(|current| current.parent().is_some())
        .and_then(|current| path.strip_prefix(current).ok());
    let home = Home {
        path: relative.map_or_else(|| path.to_owned(), |relative| Path::new(".").join(relative)).components().collect(),
        is_file: mount.is_file,
        is_outdated: volume.mounts.is_empty() && volume.names().1.ends_with(".old"),
    };
    let mut delivery = Delivery::new(intent.name.clone(), intent.id, mount.created_at);
    let apply = move || {
        let notes = home.apply(open, &mut known, &mut delivery);
        let all = notes.iter().flatten().cloned().chain(delivery.report.notes());
        all.for_each(|note| terminal::eprint_line(&format!("note: {}", note.cell())));
        notes?;
        anyhow::Ok(file.write_json(&known)?)
    };
    spawn_blocking(apply).await??;
    mark_home(global, intent, volume).await
}

async fn mark_home(global: &Global, intent: &Intent, volume: &Volume) -> anyhow::Result<()> {
    if volume.state != VolumeState::InUse || !intents::is_live(intent) {
        Client::find(global)?.post_empty(select::path(volume)?.push("fetched")).await?;
    }
    Ok(())
}

/// Fails if the paths of mounts couldn't be stored.
pub(crate) fn check_paths(paths: &Paths) -> anyhow::Result<()> {
    if !paths.is_empty() {
        let folder = state_folder()?;
        let failure = || format!("cannot write to {}: set XDG_STATE_HOME to another folder", folder.display());
        fs::create_dir_all(&folder).and_then(|()| tempfile::tempfile_in(&folder)).with_context(failure)?;
    }
    Ok(())
}

/// Stores where a workload's mounts are. Those of its earlier versions stay, since their volumes do.
pub(crate) fn remember(id: IntentId, new: Paths) -> anyhow::Result<()> {
    if new.is_empty() {
        return Ok(());
    }
    let mut paths = paths_of(id);
    paths.extend(new);
    let file = paths_file(id)?;
    file.write_json(&paths).with_context(|| format!("cannot write {}", file.path().display()))
}

/// Returns whether files have ever come home to a path.
pub(crate) fn has_come_home(path: &Path) -> bool {
    folder_of(path).is_ok_and(|folder| folder.exists())
}

/// Adds the list of what has come home to a mount, so that its provider takes these versions as the start of the user's changes.
/// Returns the file with the list, which must exist until the mount is stored.
pub(crate) async fn add_fetched(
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
