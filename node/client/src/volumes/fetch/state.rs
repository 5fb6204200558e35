//! The files in which this machine remembers where the mounts of workloads are, and what has been fetched to them.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use daemon_schema::{LocalMount as Mounted, Volume};
use durable::SmallFile;
use kernel::{Digest, IntentId};

use crate::delivery::history::History;

/// The absolute paths of a workload's writable mounts, by their names in the workload.
pub type Paths = BTreeMap<String, PathBuf>;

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

/// Returns whether files have ever been downloaded to a path.
pub fn has_come_home(path: &Path) -> bool {
    folder_of(path).is_ok_and(|folder| folder.exists())
}

pub(super) fn paths_of(id: IntentId) -> Paths {
    paths_file(id).map(|file| file.json_or_default()).unwrap_or_default()
}

fn paths_file(id: IntentId) -> anyhow::Result<SmallFile> {
    Ok(SmallFile::new(state_folder()?.join(format!("{id}.json"))))
}

/// Returns the file that lists the downloads from a volume. A volume that starts empty again gets a new one.
pub(super) fn known_file(path: &Path, volume: &Volume, mount: &Mounted) -> anyhow::Result<SmallFile> {
    let name = Digest::of(format!("{} {}", volume.names().1, mount.created_at.0).as_bytes());
    Ok(SmallFile::new(folder_of(path)?.join(format!("{name}.json"))))
}

pub(super) fn sent_file(path: &Path, application: &str) -> anyhow::Result<PathBuf> {
    let name = Digest::of(application.as_bytes());
    Ok(folder_of(path)?.with_extension(format!("{name}.sent")))
}

pub(super) fn folder_of(path: &Path) -> anyhow::Result<PathBuf> {
    let path: PathBuf = path.components().collect();
    Ok(state_folder()?.join(Digest::of(path.as_os_str().as_bytes()).to_string()))
}

pub(super) fn state_folder() -> anyhow::Result<PathBuf> {
    Ok(crate::state::folder()?.join("mounts"))
}
