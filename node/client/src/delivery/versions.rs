//! Decides what happens to a file of the user when another version arrives, and keeps earlier versions.
//!
//! A special fraction of a second in their times marks the files of a run that didn't succeed, so that a later run can replace
//! them without touching anything that the user has added or edited. A file system with coarse times loses the mark.

use std::{
    fs::{self, File, Metadata},
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{FileExt as _, MetadataExt as _},
    },
    path::{Path, PathBuf},
};

use ignore::WalkBuilder;
use kernel::{Digest, IntentId};
use layout::EARLIER;
use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_OMIT, utimensat};

use super::{databases, history::History};

pub(crate) struct Rules {
    pub(crate) id: IntentId,
    pub(crate) history: History,
    /// Whether files go back to where they were sent from, so that any other version than the sent one is an edit.
    pub(crate) is_source: bool,
}

/// What happens to the user's file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Absent,
    /// Both are folders.
    Merge,
    /// It stands for the new one.
    Same,
    /// Nothing is lost with it.
    Overwrite,
    /// It moves to [`EARLIER`].
    Move,
    /// The new one goes beside it.
    Stay,
}

impl Rules {
    /// Judges the file at `path`. The new version `from` replaces the one that was `sent`.
    pub(super) fn judge(
        &self,
        from: &Path,
        path: &Path,
        sent: Option<Digest>,
        is_provisional: bool,
    ) -> io::Result<Verdict> {
        let old = match path.symlink_metadata() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Verdict::Absent),
            old => old?,
        };
        let new = from.symlink_metadata()?;
        if old.is_dir() && new.is_dir() {
            return Ok(Verdict::Merge);
        }
        if old.is_dir() {
            let mut all = WalkBuilder::new(path).standard_filters(false).build();
            let is_old = |entry: &ignore::DirEntry| {
                entry.metadata().is_ok_and(|file| !self.history.is_recent(entry.path(), &file))
            };
            let is_old = all.all(|entry| entry.as_ref().is_ok_and(is_old));
            return Ok(if is_old { Verdict::Move } else { Verdict::Stay });
        }
        if self::is_provisional(path, self.id) {
            return Ok(Verdict::Overwrite);
        }

        let is_edited = self.history.is_recent(path, &old) || self.is_source && sent.is_some();
        // A provisional file is overwritten later, so it can't stand for one of the user's.
        let may_absorb = !is_edited && !is_provisional;
        let is_alike = old.file_type() == new.file_type();
        let is_as_long = is_alike && old.len() == new.len();
        let may_continue = is_alike && may_absorb && old.is_file() && old.len() < new.len() && ends_line(path, &old);
        let digest = if sent.is_some() || is_as_long || may_continue { digest_of(path, u64::MAX) } else { None };
        let is_contained = || (is_as_long || may_continue) && digest.is_some() && digest == digest_of(from, old.len());
        Ok(if sent.is_some() && digest == sent {
            Verdict::Overwrite
        } else if is_contained() {
            if may_absorb { Verdict::Overwrite } else { Verdict::Same }
        } else if is_edited || !(is_alike || old.is_file()) {
            // A link, a pipe or a device is part of how the user has arranged the folder.
            Verdict::Stay
        } else {
            Verdict::Move
        })
    }

    /// Corrects the verdict on a database of the user for its `journals` in `folder`, which hold some of its data.
    pub(super) fn with_journals(&self, verdict: Verdict, folder: &Path, journals: &[PathBuf]) -> Verdict {
        let own = journals.iter().map(|name| folder.join(name)).filter(|path| is_own_journal(path, self.id));
        let are_edited = own.flat_map(|path| path.symlink_metadata().map(|file| self.history.is_recent(&path, &file)));
        match (verdict, are_edited.max()) {
            (Verdict::Overwrite | Verdict::Move, Some(true)) => Verdict::Stay,
            (Verdict::Overwrite, Some(false)) => Verdict::Move,
            _ => verdict,
        }
    }
}

/// Returns whether a database's journal has data that isn't from an unsuccessful run of a job.
pub(crate) fn is_own_journal(journal: &Path, job: IntentId) -> bool {
    databases::has_data(journal) && !is_provisional(journal, job)
}

/// Returns whether a file is empty or ends with a line break. Otherwise, more bytes may change its meaning, as with 0.8 and 0.85.
fn ends_line(path: &Path, file: &Metadata) -> bool {
    let mut last = [0];
    let mut read = |at| File::open(path).and_then(|file| file.read_exact_at(&mut last, at)).is_ok();
    file.len() == 0 || read(file.len() - 1) && last == *b"\n"
}

/// Returns the digest of a file's first bytes, or of a link's target.
pub(super) fn digest_of(path: &Path, bytes: u64) -> Option<Digest> {
    match fs::read_link(path) {
        Ok(target) => Some(Digest::of(target.as_os_str().as_bytes())),
        Err(_) if path.is_file() => Digest::of_content(File::open(path).ok()?.take(bytes)).ok(),
        Err(_) => None,
    }
}

/// Moves entries of a folder to a new folder for earlier versions, and returns that.
pub(crate) fn move_to_earlier(folder: &Path, names: &[PathBuf]) -> io::Result<Option<PathBuf>> {
    if names.is_empty() {
        return Ok(None);
    }
    let earlier = new_earlier(folder)?;
    names.iter().try_for_each(|name| move_to(&earlier, folder, name)).map(|()| Some(earlier))
}

/// Creates a numbered folder for earlier versions, which no other command uses.
pub(crate) fn new_earlier(folder: &Path) -> io::Result<PathBuf> {
    let all = folder.join(EARLIER);
    if all.is_symlink() {
        return Err(io::Error::other(format!("{} is a symbolic link: rename it", all.display())));
    }
    fs::create_dir_all(&all)?;
    let mut number = u64::from(numbers(&all).max().unwrap_or(0));
    loop {
        number += 1;
        let new = all.join(number.to_string());
        match fs::create_dir(&new) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.map(|()| new),
        }
    }
}

pub(super) fn move_to(earlier: &Path, folder: &Path, name: &Path) -> io::Result<()> {
    let to = earlier.join(name);
    if to.symlink_metadata().is_ok() {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    fs::create_dir_all(to.parent().unwrap_or(earlier))?;
    fs::rename(folder.join(name), to)
}

/// Returns the numbers of the folders that have one as their name.
pub(crate) fn numbers(folder: &Path) -> impl Iterator<Item = u32> + use<> {
    let folders = fs::read_dir(folder).into_iter().flatten().flatten().filter(|entry| entry.path().is_dir());
    folders.filter_map(|entry| entry.file_name().to_str().filter(|name| !name.starts_with(['0', '+']))?.parse().ok())
}

pub(crate) fn set_time(path: &Path, tv_sec: i64, tv_nsec: i64) -> io::Result<()> {
    let last_access = Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT };
    let times = Timestamps { last_access, last_modification: Timespec { tv_sec, tv_nsec } };
    Ok(utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Returns whether the file `from` only adds to a provisional one.
pub(super) fn continues_provisional(from: &Path, path: &Path, job: IntentId) -> bool {
    let (Ok(new), Ok(old)) = (from.symlink_metadata(), path.symlink_metadata()) else { return false };
    let are_plain = [&new, &old].iter().all(|file| file.is_file() && file.nlink() == 1 && file.mode() & 0o200 != 0);
    are_plain
        && old.len() <= new.len()
        && is_provisional(path, job)
        && digest_of(from, old.len()) == digest_of(path, u64::MAX)
}

/// Completes a file in place, because programs such as TensorBoard and `tail -f` keep it open.
pub(super) fn append(from: &Path, path: &Path) -> io::Result<()> {
    let mut old = File::options().append(true).open(path)?;
    let mut new = File::open(from)?;
    new.seek(SeekFrom::Start(old.metadata()?.len()))?;
    io::copy(&mut new, &mut old)?;
    let new = new.metadata()?;
    // Users may choose a disk that has no permissions.
    let _ = old.set_permissions(new.permissions());
    set_time(path, new.mtime(), new.mtime_nsec())
}

/// Removes a folder and those above it as long as they are empty, but not `top`.
pub(crate) fn remove_empty_folders(folder: &Path, top: &Path) {
    let mut below_top = folder.ancestors().take_while(|above| !top.starts_with(above));
    let _ = below_top.try_for_each(fs::remove_dir);
}

/// Marks a file as written by an unsuccessful run of a job.
pub(super) fn mark_provisional(path: &Path, job: IntentId) -> io::Result<()> {
    let file = fs::symlink_metadata(path)?;
    set_time(path, file.mtime(), mark(&file, job))
}

/// Returns whether a file, or every file in a folder, is unchanged since it was marked.
pub(crate) fn is_provisional(path: &Path, job: IntentId) -> bool {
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
