//! Where a checkpoint keeps a task's outputs, and how they are put back when the task resumes.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use crate::{
    archive,
    deletions::Deletions,
    folder::{self, Folder, Listing, Stamp, Written},
    parcel::Item,
    result::name_some,
    state::Shared,
};

/// The folder of a checkpoint with the task's outputs.
const OUTPUTS: &str = ".task-outputs";
/// The folder with the input files that it has edited, by the version of the original.
const EDITS: &str = ".task-edits";
/// The file that names the input files that it has deleted or moved.
const DELETIONS: &str = ".task-deletions";

/// Returns the part of a checkpoint that names the task's deletions, if it has any.
pub(crate) fn deletions(
    shared: &Shared,
    saved: &Listing,
    folder: Option<&Folder>,
    written: &Written,
) -> io::Result<Option<Item>> {
    let deleted = folder.map(Folder::deleted).unwrap_or_default();
    let mut state = shared.state.lock();
    let deletions = state.deletions.get_or_insert_with(|| Deletions::at_first_checkpoint(saved, &deleted));
    deletions.update(saved, &deleted, !written.files.is_empty());
    if deletions.is_empty() {
        return Ok(None);
    }
    let bytes = serde_json::to_vec(deletions)?;
    drop(state);
    // An earlier list may still be part of a checkpoint, so it must not be overwritten in place.
    let file = tempfile::NamedTempFile::new_in(&shared.settings.folder)?;
    let path = shared.path(DELETIONS);
    fs::write(&file, &bytes)?;
    file.persist(&path)?;
    Ok(Some(Item { path, name: DELETIONS.into(), size: bytes.len() as u64, may_move: true }))
}

/// Returns the name of an output in a checkpoint.
pub(crate) fn name_of(output: &Path, original: Option<&Stamp>) -> PathBuf {
    let version = original.and_then(|it| Some(format!("{}-{}", it.size, it.modified?.0)));
    version.map_or_else(|| OUTPUTS.into(), |version| Path::new(EDITS).join(version)).join(output)
}

/// Unpacks the checkpoint that the customer has sent for a task, and returns a note for its result. Input files that a retry
/// has changed win over those of the checkpoint.
pub(crate) fn restore(shared: &Shared, task: u32, folder: Option<&Folder>) -> io::Result<Option<String>> {
    shared.state.lock().deletions = None;
    let Ok(archive) = File::open(shared.restored(task)) else { return Ok(None) };
    let saved = shared.path("checkpoint");
    let work = shared.path("work");
    // Without its name, the archive isn't charged to the job.
    fs::remove_file(shared.restored(task))?;
    archive::unpack(archive, &saved)?;
    let mut deletions = Deletions::default();
    if let Ok(bytes) = fs::read(saved.join(DELETIONS)) {
        fs::remove_file(saved.join(DELETIONS))?;
        deletions = serde_json::from_slice(&bytes).unwrap_or_default();
    }
    if let Some(names) = name_some(&deletions.obstacles(&work)) {
        folder::empty(&saved)?;
        return Ok(Some(format!(
            "started over instead of resuming, because it had deleted or moved input files ({names}) and could have processed \
             them twice: to resume in future, leave input files in place and record progress in $TOMBOLO_CHECKPOINT"
        )));
    }
    let mut note = "resumed from a checkpoint, with its earlier outputs and a fresh copy of all other files".to_owned();
    if let Some(names) = name_some(&deletions.restored(&work)) {
        note = format!(
            "{note}, including those it had deleted or moved ({names}): check that it didn't process them twice"
        );
    }
    shared.state.lock().deletions = Some(deletions);
    let put_back = |from: PathBuf, to: &Path| from.symlink_metadata().map_or(Ok(()), |_| folder::merge(&from, to));
    for (name, stamp) in folder.into_iter().flat_map(|it| &it.unpacked).filter(|(_, stamp)| stamp.modified.is_some()) {
        let _ = fs::remove_file(saved.join(name_of(name, None)));
        put_back(saved.join(name_of(name, Some(stamp))), &work.join(name))?;
    }
    put_back(saved.join(OUTPUTS), &work)?;
    if saved.join(EDITS).exists() {
        folder::remove(&saved.join(EDITS))?;
    }
    folder::list(&saved, Path::new(""), &|_| false, &mut shared.state.lock().saved.0);
    Ok(Some(note))
}
