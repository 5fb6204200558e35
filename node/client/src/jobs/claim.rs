//! Makes a folder of results belong to one job, so that the tasks of an earlier job never pass for its own.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use kernel::{Digest, IntentId};
use layout::{FAILED, OWNER, RECORD, TABLE, owner_text};

use crate::delivery::versions::{move_to_earlier, numbers};

/// The folder among the results of a sweep for those of single tasks that have run again.
pub(super) const RERUNS: &str = "reruns";

fn owner(folder: &Path) -> Option<(IntentId, u32)> {
    let text = fs::read_to_string(folder.join(OWNER)).ok()?;
    let (id, count) = text.lines().next()?.split_once(' ')?;
    id.parse().ok().zip(count.parse().ok())
}

/// Returns whether another job has claimed the folder.
pub(super) fn is_taken(folder: &Path, job: IntentId) -> bool {
    owner(folder).is_some_and(|(id, _)| id != job)
}

/// Returns the last task in a folder's table. Version 0.3 has left no other record of its jobs.
pub(super) fn last_listed(folder: &Path) -> Option<u32> {
    let table = fs::read_to_string(folder.join(TABLE)).ok()?;
    table.strip_prefix("task\tvalue\t")?.lines().filter_map(|line| line.split('\t').next()?.parse().ok()).max()
}

/// Claims a folder for a job with `count` numbered folders in it. Returns where the results of an earlier job have gone. Unless
/// the folder names that job, it had `listed` tasks.
pub(super) fn claim(folder: &Path, job: IntentId, count: u32, listed: Option<u32>) -> io::Result<Option<PathBuf>> {
    let earlier = match owner(folder) {
        Some((id, _)) if id == job => return Ok(None),
        Some((_, count)) => Some(count),
        None => listed.map(|last| if count == 0 { 0 } else { last }),
    };
    // The user's own numbered folders would be mixed with the new ones too.
    let last = earlier.max((count > 0).then_some(count));
    let aside = last.map_or(Ok(None), |last| move_aside(folder, last))?;
    fs::create_dir_all(folder)?;
    // This comes last, so the next command completes an interrupted move.
    write_owner(folder, &owner_text(job, count, &[])).map(|()| aside)
}

/// Returns whether the table or the record in a folder is as it was written.
pub(super) fn is_unedited(folder: &Path, text: &[u8]) -> bool {
    let digest = Digest::of(text).to_string();
    fs::read_to_string(folder.join(OWNER)).is_ok_and(|owner| owner.lines().any(|line| line == digest))
}

/// Notes the `texts` of the table and the record in a folder that a job has claimed.
pub(super) fn note_texts(folder: &Path, texts: &[&str]) -> io::Result<()> {
    owner(folder).map_or(Ok(()), |(job, count)| write_owner(folder, &owner_text(job, count, texts)))
}

fn write_owner(folder: &Path, text: &str) -> io::Result<()> {
    let new = folder.join(OWNER).with_extension("new");
    fs::write(&new, text)?;
    fs::rename(new, folder.join(OWNER))
}

fn move_aside(folder: &Path, count: u32) -> io::Result<Option<PathBuf>> {
    let succeeded = numbers(folder).filter(|task| *task <= count).map(|task| PathBuf::from(task.to_string()));
    let failed = numbers(&folder.join(FAILED)).filter(|_| !folder.join(FAILED).is_symlink());
    let failed = failed.map(|task| Path::new(FAILED).join(task.to_string()));
    let files = [TABLE, RECORD, RERUNS].map(PathBuf::from).into_iter().filter(|name| folder.join(name).exists());
    let names: Vec<_> = succeeded.chain(failed).chain(files).collect();
    move_to_earlier(folder, &names)
}
