//! Where a checkpoint keeps a task's outputs, and how they are put back when the task resumes.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use crate::{
    archive,
    folder::{self, Listing, Stamp},
    state::Shared,
};

/// The folder of a checkpoint with the task's outputs.
const OUTPUTS: &str = ".task-outputs";
/// The folder with the input files that it has edited, by the version of the original.
const EDITS: &str = ".task-edits";

/// Returns the name of an output in a checkpoint.
pub(crate) fn name_of(output: &Path, original: Option<&Stamp>) -> PathBuf {
    let version = original.and_then(|it| Some(format!("{}-{}", it.size, it.modified?.0)));
    version.map_or_else(|| OUTPUTS.into(), |version| Path::new(EDITS).join(version)).join(output)
}

/// Unpacks the checkpoint that the customer has sent for a task, and returns whether there is one. Files of the `input` that a retry
/// has changed win over those of the checkpoint.
pub(crate) fn restore(shared: &Shared, task: u32, input: Option<&Listing>) -> io::Result<bool> {
    let Ok(archive) = File::open(shared.restored(task)) else { return Ok(false) };
    let (saved, work) = (shared.path("checkpoint"), shared.path("work"));
    // Without its name, the archive isn't charged to the job.
    fs::remove_file(shared.restored(task))?;
    archive::unpack(archive, &saved)?;
    let put_back = |from: PathBuf, to: &Path| from.symlink_metadata().map_or(Ok(()), |_| folder::merge(&from, to));
    for (name, stamp) in input.into_iter().flatten().filter(|(_, stamp)| stamp.modified.is_some()) {
        let _ = fs::remove_file(saved.join(name_of(name, None)));
        put_back(saved.join(name_of(name, Some(stamp))), &work.join(name))?;
    }
    put_back(saved.join(OUTPUTS), &work)?;
    if saved.join(EDITS).exists() {
        folder::remove(&saved.join(EDITS))?;
    }
    folder::list(&saved, Path::new(""), &|_| false, &mut shared.lock().saved.0);
    Ok(true)
}
