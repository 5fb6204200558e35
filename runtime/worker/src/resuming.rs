//! Where a checkpoint keeps a task's outputs and deletions, and how they are applied when the task resumes.

use std::{
    ffi::OsString,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::{
    archive,
    folder::{self, Folder, Stamp, Written},
    parcel::Item,
    result::name_some,
    state::Shared,
};

/// The folder of a checkpoint with the task's outputs.
const OUTPUTS: &str = ".task-outputs";
/// The folder with the input files that it has edited, by the version of the original.
const EDITS: &str = ".task-edits";
/// The file with its [`Deletions`].
const DELETIONS: &str = ".task-deletions";

/// The files of the input and the setup that a task has deleted or moved.
#[derive(Serialize, Deserialize)]
struct Deletions {
    /// Their names and sizes, with folders before their contents.
    files: Vec<(OsString, u64)>,
    /// Whether the task has created files that the checkpoint lacks. It may need the deleted ones to create them again.
    are_needed: bool,
}

/// Returns the part of a checkpoint that lists the task's deletions, if it has any.
pub(crate) fn deletions(shared: &Shared, folder: Option<&Folder>, written: &Written) -> io::Result<Option<Item>> {
    let Some((initial, now)) = folder.and_then(|it| Some((it.initial.as_ref()?, it.list_all()))) else {
        return Ok(None);
    };
    let deleted = initial.iter().filter(|(name, _)| !now.contains_key(*name));
    let files: Vec<_> = deleted.map(|(name, stamp)| (name.into(), stamp.size)).collect();
    if files.is_empty() {
        return Ok(None);
    }
    let is_lost = |name: &PathBuf| {
        !initial.contains_key(name) && !written.files.contains_key(name) && !name.iter().any(|it| it == "__pycache__")
    };
    let list = serde_json::to_vec(&Deletions { files, are_needed: now.keys().any(is_lost) })?;
    // An earlier list may still be part of a checkpoint, so it must not be overwritten in place.
    let (file, path) = (tempfile::NamedTempFile::new_in(&shared.settings.folder)?, shared.path(DELETIONS));
    fs::write(&file, &list)?;
    file.persist(&path)?;
    Ok(Some(Item { path, name: DELETIONS.into(), size: list.len() as u64, may_move: true }))
}

/// Repeats the deletions that a file lists, and removes that file. Returns the paths that it has spared.
fn delete_again(list: &Path, folder: &Folder) -> io::Result<Vec<PathBuf>> {
    let (Ok(bytes), Some(initial)) = (fs::read(list), &folder.initial) else { return Ok(Vec::new()) };
    fs::remove_file(list)?;
    let Deletions { files, are_needed } = serde_json::from_slice(&bytes)?;
    let mut spared = Vec::new();
    for (name, size) in files.into_iter().rev() {
        let Some((name, stamp)) = initial.get_key_value(Path::new(&name)) else { continue };
        let path = folder.path.join(name);
        if are_needed || stamp.size != size || fs::remove_file(&path).or_else(|_| fs::remove_dir(&path)).is_err() {
            spared.push(name.clone());
        }
    }
    Ok(spared)
}

/// Returns the name of an output in a checkpoint.
pub(crate) fn name_of(output: &Path, original: Option<&Stamp>) -> PathBuf {
    let version = original.and_then(|it| Some(format!("{}-{}", it.size, it.modified?.0)));
    version.map_or_else(|| OUTPUTS.into(), |version| Path::new(EDITS).join(version)).join(output)
}

/// Unpacks the checkpoint that the customer has sent for a task, and returns a note for its result. Input files that a retry
/// has changed win over those of the checkpoint.
pub(crate) fn restore(shared: &Shared, task: u32, folder: Option<&Folder>) -> io::Result<Option<String>> {
    let Ok(archive) = File::open(shared.restored(task)) else { return Ok(None) };
    let (saved, work) = (shared.path("checkpoint"), shared.path("work"));
    // Without its name, the archive isn't charged to the job.
    fs::remove_file(shared.restored(task))?;
    archive::unpack(archive, &saved)?;
    let spared = folder.map(|it| delete_again(&saved.join(DELETIONS), it)).transpose()?.unwrap_or_default();
    let put_back = |from: PathBuf, to: &Path| from.symlink_metadata().map_or(Ok(()), |_| folder::merge(&from, to));
    for (name, stamp) in folder.into_iter().flat_map(|it| &it.unpacked).filter(|(_, stamp)| stamp.modified.is_some()) {
        let _ = fs::remove_file(saved.join(name_of(name, None)));
        put_back(saved.join(name_of(name, Some(stamp))), &work.join(name))?;
    }
    put_back(saved.join(OUTPUTS), &work)?;
    if saved.join(EDITS).exists() {
        folder::remove(&saved.join(EDITS))?;
    }
    folder::list(&saved, Path::new(""), &|_| false, &mut shared.lock().saved.0);
    let restored = name_some(&spared).map(|names| format!(", including some that it had deleted ({names})"));
    Ok(Some(format!(
        "resumed from a checkpoint, with its earlier outputs and a fresh copy of its other files{}",
        restored.unwrap_or_default()
    )))
}
