//! Prepares a container's mount for sending: adds what earlier containers have written to it, and the lists that its provider needs.

use std::{
    fs,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use compose::Permitted;
use daemon_schema::{LocalMount as Mounted, Volume, VolumeState};
use durable::SmallFile;
use layout::{Place, name_in_mount};
use pod_files::merge::{ACCESS_LIST, FETCHED, Fetched};
use tempfile::NamedTempFile;

use super::{
    changes::Known,
    home::Home,
    originals,
    owners::Owners,
    state::{Paths, folder_of, has_come_home, known_file, sent_file, state_folder},
};
use crate::{
    Client, intents,
    packing::{
        decisions::Undecided,
        listing::{File, Walk, Written},
        mount::LocalMount,
    },
    volumes::select::mounted,
};

/// Lists a folder or a file that a container mounts.
pub fn list(
    path: &Path,
    shown: String,
    permitted: &Permitted,
    undecided: &mut Undecided,
) -> anyhow::Result<LocalMount> {
    // Without a home folder, nothing has been fetched.
    let stored = folder_of(path).and_then(|folder| Ok(fs::read_dir(folder)?)).into_iter().flatten().flatten();
    let known = stored.map(|file| SmallFile::new(file.path()).json_or_default());
    let symlinks = state_folder().unwrap_or_default().join("links");
    let written = Written { symlinks, ..written(path, known) };
    LocalMount::list_with(path, shown, Walk::for_container(permitted.clone(), undecided), Some(&written))
}

/// Combines what is `known` about all volumes that a mount has had.
pub(super) fn written(path: &Path, known: impl Iterator<Item = Known>) -> Written {
    let mut written = Written::default();
    for known in known {
        // A provider has chosen these names.
        for (name, digest) in known.all_written().filter_map(|(name, digest)| Some((archive::inside(name)?, digest))) {
            written.versions.entry(name).or_default().insert(digest);
        }
        written.superseded.extend(known.superseded.into_iter().map(|(name, digest)| (name.into(), digest)));
    }
    let Place { folder, name, .. } = Home::of(path).place(Path::new(""));
    let copy = folder.join(name_in_mount(&folder, &name, false));
    written.set_aside = Some(copy).filter(|copy| copy != path && copy.exists());
    written
}

/// Stores which files of a mount are about to be sent, if it is one of these writable ones.
pub fn remember_sent(application: &str, paths: &Paths, local: &LocalMount) -> anyhow::Result<()> {
    if paths.values().any(|path| *path == local.path) {
        originals::remember(&sent_file(&local.path, application)?, &local.listing);
    }
    Ok(())
}

/// Adds two lists to a writable mount: its owners and permissions, and what has been fetched to it. The provider takes those versions
/// as the start of the user's changes. Returns the files with the lists, which must exist until the mount is stored.
pub async fn add_lists(
    client: &Client,
    application: &str,
    paths: &Paths,
    local: &mut LocalMount,
) -> anyhow::Result<Vec<NamedTempFile>> {
    let Some((name, _)) = paths.iter().find(|(_, path)| **path == local.path) else { return Ok(Vec::new()) };
    let volumes = volumes_of(client, application, name, &local.path).await?;
    let owners = Owners::for_volume(&local.path, volumes.is_empty())?;
    // All replicas get the same files, but each has its own history.
    let known: Option<Known> = match &volumes[..] {
        [(volume, mount)] => known_file(&local.path, volume, mount)?.read_json()?,
        _ => None,
    };
    let fetched = known.map(|known| as_base(known.fetched, local));
    let fetched = fetched.filter(|fetched| !fetched.changes.is_empty()).map(|fetched| serde_json::to_vec(&fetched));

    let access =
        local.access_list_with(|file, own| owners.access(&file.name.to_string_lossy(), own, file.is_folder))?;
    let mut lists = Vec::new();
    for (name, bytes) in [(ACCESS_LIST, access.encode()), (FETCHED, fetched.transpose()?)] {
        let (Err(index), Some(bytes)) = (find(local, name), bytes) else { continue };
        let list = NamedTempFile::new_in(state_folder()?)?;
        fs::write(&list, bytes)?;
        // Another time would be a changed application.
        list.as_file().set_modified(UNIX_EPOCH + Duration::from_secs(1))?;
        let file = File::new(list.path().to_owned(), name.into(), &list.as_file().metadata()?);
        local.listing.files.insert(index, file);
        lists.push(list);
    }
    Ok(lists)
}

/// Returns the volumes that the mount with this `name` has now; none if nothing has ever been fetched to it.
async fn volumes_of(
    client: &Client,
    application: &str,
    name: &str,
    path: &Path,
) -> anyhow::Result<Vec<(Volume, Mounted)>> {
    let mut volumes = Vec::new();
    if has_come_home(path) {
        for intent in intents::named(client, application).await? {
            volumes.extend(mounted(client, intent.id).await?);
        }
    }
    volumes.retain(|(volume, mount)| mount.path == name && volume.state != VolumeState::Kept);
    volumes.retain(|(volume, _)| !volume.mounts.is_empty());
    Ok(volumes)
}

/// Keeps the versions from which the files that are about to be sent descend, or that the user has deleted.
pub(super) fn as_base(mut fetched: Fetched, local: &LocalMount) -> Fetched {
    let home = Home::of(&local.path);
    fetched.changes.retain(|text, _| {
        let name = Path::new(text);
        match find(local, text) {
            // Her own version of a trusted file doesn't descend from the one beside it.
            Ok(index) if home.is_trusted(name) => {
                local.listing.files[index].path != home.local(name) || home.set_aside(name).is_none()
            }
            Ok(_) => true,
            // A file that is merely left out hasn't been deleted.
            Err(_) => !home.has(name) && !home.is_trusted(name) && home.set_aside(name).is_none(),
        }
    });
    fetched
}

fn find(local: &LocalMount, name: &str) -> Result<usize, usize> {
    local.listing.files.binary_search_by(|file| file.name.as_path().cmp(name.as_ref()))
}
