//! The permissions and times of the files in a result.
//!
//! Archives have times in whole seconds. The fraction marks the files of a run that didn't succeed, so that a later run can replace
//! them without touching anything that the user has added or edited. A file system with coarse times loses the mark.

use std::{
    fs::{self, Metadata, Permissions},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::Path,
};

use kernel::{Digest, IntentId, Time};
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_OMIT, utimensat};

/// All permissions of the owner.
pub(super) const OWNER: u32 = 0o700;
/// The bit by which the contents of a shared folder inherit its group.
const SET_GROUP: u32 = 0o2000;

/// What to set; `None` keeps the file's own.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Attributes {
    pub(super) mode: Option<u32>,
    pub(super) modified: Option<i64>,
}

impl Attributes {
    pub(super) fn of(entry: &archive::Entry<'_>) -> Self {
        // The stored results of version 0.3 have no times for folders and links.
        let modified = entry.modified.filter(|time| *time > 0 || entry.kind == archive::Kind::File);
        Self { mode: entry.mode, modified }
    }

    /// Sets them, without following a link.
    pub(super) fn apply(self, path: &Path) -> io::Result<()> {
        self.modified.map_or(Ok(()), |seconds| set_time(path, seconds, 0))?;
        let Some(mode) = self.mode else { return Ok(()) };
        match fs::symlink_metadata(path)? {
            found if found.is_symlink() => Ok(()),
            found => fs::set_permissions(path, Permissions::from_mode(mode | found.mode() & SET_GROUP)),
        }
    }

    pub(super) fn copy_time(from: &Path, to: &Path) {
        let _ = fs::symlink_metadata(from).and_then(|from| set_time(to, from.mtime(), from.mtime_nsec()));
    }
}

fn set_time(path: &Path, tv_sec: i64, tv_nsec: i64) -> io::Result<()> {
    let last_access = Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT };
    let times = Timestamps { last_access, last_modification: Timespec { tv_sec, tv_nsec } };
    Ok(utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Returns whether a file was written here since a time. Its modification time may be that of another machine.
pub(super) fn has_changed_since(file: &Metadata, time: Time) -> bool {
    i128::from(file.ctime()) * 1000 + i128::from(file.ctime_nsec() / 1_000_000) >= i128::from(time.0)
}

/// Marks a file as written by an unsuccessful run of a job.
pub(super) fn mark_provisional(path: &Path, job: IntentId) -> io::Result<()> {
    let file = fs::symlink_metadata(path)?;
    set_time(path, file.mtime(), mark(&file, job))
}

/// Returns whether a file, or every file in a folder, is unchanged since it was marked.
pub(super) fn is_provisional(path: &Path, job: IntentId) -> bool {
    let are_all = |mut all: fs::ReadDir| all.all(|entry| entry.is_ok_and(|entry| is_provisional(&entry.path(), job)));
    fs::symlink_metadata(path).is_ok_and(|metadata| {
        if metadata.is_dir() {
            fs::read_dir(path).is_ok_and(are_all)
        } else {
            metadata.mtime_nsec() == mark(&metadata, job)
        }
    })
}

/// Returns nanoseconds above zero, in the steps of 100 that NTFS can store.
fn mark(file: &Metadata, job: IntentId) -> i64 {
    let Digest([a, b, c, d, ..]) = Digest::of(format!("{job} {} {}", file.len(), file.mtime()).as_bytes());
    i64::from(u32::from_le_bytes([a, b, c, d]) % 9_999_999 + 1) * 100
}
