//! Remembers the digests of parts, so that unchanged files aren't read again.
//!
//! A file only counts as unchanged if it has the same inode and `ctime`, which no program can set. In any doubt, it is read.

use std::{
    fs,
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Path, PathBuf},
    time::Duration,
};

use kernel::Digest;
use system::{clock, files::Stamp};

use super::{
    listing::{File, bytes_of},
    parts::Part,
};

/// Reading fewer bytes takes no noticeable time.
const LARGE: u64 = 1 << 20;
/// Linux stamps files with a coarse clock, so a second change within this time may leave the same `ctime`.
const TICK: Duration = Duration::from_millis(50);
/// Linux has written a change to the disk after this time. Until then, a program can change the page again through `mmap` unnoticed.
const WRITEBACK: Duration = Duration::from_mins(2);
/// Reading this many recent files again takes longer than syncing their file system.
const MANY_RECENT: usize = 5000;
/// Older entries are removed. Their files are then read once more.
const MAX_AGE: Duration = Duration::from_hours(30 * 24);

/// What is known about a part without reading its files.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Recall {
    Unchanged(Digest),
    /// Only the contents can tell whether the node has it.
    Unsure,
    /// No earlier part had files with these names, sizes and times.
    New,
}

/// The place of a part in the cache.
pub(super) struct Entry {
    path: PathBuf,
    /// The state of the files before they are read; `None` if it might not show a change.
    state: Option<Digest>,
}

/// Finds out which files can't change without getting another stamp.
#[derive(Default)]
pub(super) struct Settling {
    /// The device of the last file, and whether its times are reliable.
    device: Option<(u64, bool)>,
}

/// Returns the user's cache, after removing its old entries.
pub(super) fn open() -> Option<PathBuf> {
    let folder = super::cache_folder()?.join("inputs");
    for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
        if entry.metadata().is_ok_and(|found| age((found.ctime(), 0)) > MAX_AGE) {
            let _ = fs::remove_file(entry.path());
        }
    }
    Some(folder)
}

/// Syncs the file system if many of these files have changed recently, so that the next command needn't read them again.
pub(super) fn sync_recent(files: &mut [File]) {
    // Some old file systems only store whole seconds.
    let is_recent = |stamp: Stamp| stamp.changed.1 != 0 && (TICK..WRITEBACK).contains(&age(stamp.changed));
    let device = |file: &File| file.stamp.map(|stamp| stamp.inode.0);
    let mut recent = Vec::from_iter(files.iter_mut().filter(|file| file.stamp.is_some_and(is_recent)));
    let Some(sample) = recent.get(MANY_RECENT) else { return };
    let Ok(opened) = fs::File::open(&sample.path) else { return };
    if !system::files::has_reliable_times(&opened) {
        return;
    }
    let synced_device = device(sample);
    let Ok(()) = system::files::sync_file_system(&opened) else { return };
    recent.iter_mut().for_each(|file| file.is_synced = device(file) == synced_device);
}

impl Entry {
    /// Returns `None` for a small part, or if the cache can't be used.
    pub(super) fn of(cache: &Path, part: Part<'_>) -> Option<Self> {
        let files = part.files();
        if bytes_of(files) < LARGE {
            return None;
        }
        fs::create_dir_all(cache).ok()?;

        let mut headers = vec![u8::from(matches!(part, Part::Single(_)))];
        for file in files {
            headers.extend(file.name.as_os_str().as_bytes());
            headers.push(0);
            headers.extend(file.mode.to_le_bytes());
            match file.stamp {
                // The time of a single file isn't in its blob.
                Some(stamp) if matches!(part, Part::Single(_)) => headers.extend(stamp.size.to_le_bytes()),
                Some(stamp) => {
                    headers.extend(stamp.size.to_le_bytes());
                    headers.extend([stamp.modified.0, stamp.modified.1].map(i64::to_le_bytes).as_flattened());
                }
                None => {
                    let found = fs::symlink_metadata(&file.path).ok()?;
                    headers.extend([found.mtime(), found.mtime_nsec()].map(i64::to_le_bytes).as_flattened());
                    if !file.is_folder {
                        headers.extend(fs::read_link(&file.path).ok()?.as_os_str().as_bytes());
                    }
                }
            }
        }
        Some(Self { path: cache.join(Digest::of(&headers).to_string()), state: state(files) })
    }

    pub(super) fn recall(&self) -> Recall {
        let Ok(bytes) = fs::read(&self.path) else { return Recall::New };
        match serde_json::from_slice(&bytes) {
            Ok((state, digest)) if self.state == Some(state) => Recall::Unchanged(digest),
            Ok(_) | Err(_) => Recall::Unsure,
        }
    }

    /// Returns the digest of each file, if they are unchanged since [`Self::store_files`].
    pub(super) fn recall_files(&self) -> Option<Vec<Option<Digest>>> {
        let (state, digests) = serde_json::from_slice(&fs::read(self.path.with_extension("files")).ok()?).ok()?;
        (self.state == Some(state)).then_some(digests)
    }

    pub(super) fn store_files(&self, digests: &[Option<Digest>]) {
        let bytes = serde_json::to_vec(&(self.state, digests)).unwrap_or_default();
        // Without the entry, the next job only takes longer.
        let _ = fs::write(self.path.with_extension("files"), bytes);
    }

    /// Returns whether the files are unchanged since [`Self::store_no_secrets`].
    pub(super) fn has_no_secrets(&self) -> bool {
        self.state.is_some()
            && fs::read(self.path.with_extension("searched")).is_ok_and(|bytes| bytes == self.searched())
    }

    pub(super) fn store_no_secrets(&self) {
        // Without the entry, the next job only takes longer.
        let _ = fs::write(self.path.with_extension("searched"), self.searched());
    }

    /// Another version of this program may recognise more secrets.
    fn searched(&self) -> Vec<u8> {
        serde_json::to_vec(&(self.state, env!("CARGO_PKG_VERSION"))).unwrap_or_default()
    }

    /// Stores the digest of what was read. If a file has changed meanwhile, its state never matches again.
    pub(super) fn store(&self, digest: Digest) {
        // Without the entry, the next job only takes longer.
        let _ = fs::write(&self.path, serde_json::to_vec(&(self.state, digest)).unwrap_or_default());
    }
}

impl Settling {
    /// Returns whether any further change is certain to alter the stamp of a file. It syncs a large one to make sure.
    pub(super) fn is_settled(&mut self, file: &File) -> bool {
        let Some(Stamp { inode: (device, _), changed, .. }) = file.stamp else { return false };
        if self.device.is_none_or(|(last, _)| last != device) {
            let Ok(opened) = fs::File::open(&file.path) else { return false };
            self.device = Some((device, system::files::has_reliable_times(&opened)));
        }
        if self.device != Some((device, true)) {
            return false;
        }
        let age = age(changed);
        if age >= WRITEBACK || file.is_synced {
            return true;
        }
        // Syncing a small file takes longer than reading it. Some old file systems only store whole seconds.
        if file.size < LARGE || changed.1 == 0 {
            return false;
        }
        std::thread::sleep(TICK.saturating_sub(age));
        fs::File::open(&file.path).and_then(|opened| opened.sync_data()).is_ok()
    }
}

/// Returns the state of some files, once any further change is certain to alter it.
fn state(files: &[File]) -> Option<Digest> {
    let mut states = Vec::new();
    let mut settling = Settling::default();
    for file in files {
        let Some(Stamp { inode: (device, inode), changed: (seconds, nanoseconds), .. }) = file.stamp else { continue };
        if !settling.is_settled(file) {
            return None;
        }
        let state = [device.to_le_bytes(), inode.to_le_bytes(), seconds.to_le_bytes(), nanoseconds.to_le_bytes()];
        states.extend(state.as_flattened());
    }
    Some(Digest::of(&states))
}

/// Returns the time since a `ctime`.
fn age((seconds, nanoseconds): (i64, i64)) -> Duration {
    let changed = seconds.saturating_mul(1000).saturating_add(nanoseconds / 1_000_000);
    Duration::from_millis(clock::wall().0.saturating_sub(changed.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn one_sync_settles_many_recent_files_but_not_a_few() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut listed = File::new(file.path().into(), "data".into(), &file.as_file().metadata().unwrap());
        listed.stamp.iter_mut().for_each(|stamp| stamp.changed = (stamp.changed.0 - 2, 1));
        for (count, is_settled) in [(10, false), (2 * MANY_RECENT, system::files::has_reliable_times(file.as_file()))] {
            let mut files = vec![listed.clone(); count];
            sync_recent(&mut files);
            assert_eq!(state(&files).is_some(), is_settled);
        }
    }

    #[test]
    fn an_edit_is_noticed_although_the_size_and_the_time_stay_the_same() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("data");
        let data = fs::File::create(&path).unwrap();
        data.set_len(LARGE).unwrap();
        let entry = || {
            let file = File::new(path.clone(), "data".into(), &data.metadata().unwrap());
            Entry::of(&folder.path().join("cache"), Part::Single(&file)).unwrap()
        };
        let digest = Digest::of(b"archive");
        assert_eq!(entry().recall(), Recall::New);
        entry().store(digest);
        let known = if system::files::has_reliable_times(&data) { Recall::Unchanged(digest) } else { Recall::Unsure };
        assert_eq!(entry().recall(), known);

        assert!(!entry().has_no_secrets());
        entry().store_no_secrets();
        assert_eq!(entry().has_no_secrets(), system::files::has_reliable_times(&data));

        let before_reading = entry();
        let modified = data.metadata().unwrap().modified().unwrap();
        data.write_all_at(b"edit", 0).unwrap();
        data.set_modified(modified).unwrap();
        before_reading.store(digest);
        assert_eq!(entry().recall(), Recall::Unsure);
        assert!(!entry().has_no_secrets());
    }
}
