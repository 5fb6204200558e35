//! Remembers the digests of input archives, so that unchanged files aren't read again.
//!
//! A file only counts as unchanged if it has the same inode and `ctime`, which no program can set. In any doubt, it is read.

use std::{
    fs::{self, Metadata},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use daemon::clock;
use kernel::Digest;

use super::input::File;

/// Reading fewer bytes takes no noticeable time.
const LARGE: u64 = 1 << 20;
/// Linux stamps files with a coarse clock, so a second change within this time may leave the same `ctime`.
const TICK: Duration = Duration::from_millis(50);
/// Linux has written a change to the disk after this time. Until then, a program can change the page again through `mmap` unnoticed.
const WRITEBACK: Duration = Duration::from_mins(2);
/// A node doesn't keep an unused input for longer.
const MAX_AGE: Duration = Duration::from_hours(30 * 24);

/// What is known about an archive without reading its files.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Recall {
    Unchanged(Digest),
    /// Only the contents can tell whether the node has it.
    Unsure,
    /// No earlier archive had files with these names, sizes and times.
    New,
}

/// The place of an archive in the cache.
pub(super) struct Entry {
    path: PathBuf,
    /// The state of the files before they are read; `None` if it might not show a change.
    state: Option<Digest>,
}

/// Returns the user's cache, after removing its old entries.
pub(super) fn open() -> Option<PathBuf> {
    let chosen = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let folder = chosen.or_else(|| Some(std::env::home_dir()?.join(".cache")))?.join("tombolo/inputs");
    for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
        if entry.metadata().is_ok_and(|found| age(&found) > MAX_AGE) {
            let _ = fs::remove_file(entry.path());
        }
    }
    Some(folder)
}

impl Entry {
    /// Returns `None` for a small archive, or if the cache can't be used.
    pub(super) fn of(cache: &Path, files: &[File]) -> Option<Self> {
        if files.iter().map(|file| file.size).sum::<u64>() < LARGE {
            return None;
        }
        fs::create_dir_all(cache).ok()?;
        let mut headers = Vec::new();
        let mut states = Some(String::new());
        for file in files {
            let found = fs::symlink_metadata(&file.path).ok()?;
            let contents = found.is_file().then(|| (found.len(), found.mtime()));
            headers.push((&file.name, found.mode(), contents, fs::read_link(&file.path).ok()));
            if found.is_file() {
                states = states.and_then(|others| Some(others + &state(&file.path, &found)?));
            }
        }
        let name = Digest::of(format!("{headers:?}").as_bytes()).to_string();
        Some(Self { path: cache.join(name), state: states.map(|all| Digest::of(all.as_bytes())) })
    }

    pub(super) fn recall(&self) -> Recall {
        let Ok(bytes) = fs::read(&self.path) else { return Recall::New };
        match serde_json::from_slice(&bytes) {
            Ok((state, digest)) if self.state == Some(state) => Recall::Unchanged(digest),
            Ok(_) | Err(_) => Recall::Unsure,
        }
    }

    /// Stores the digest of what was read. If a file has changed meanwhile, its state never matches again.
    pub(super) fn store(&self, digest: Digest) {
        // Without the entry, the next job only takes longer.
        let _ = fs::write(&self.path, serde_json::to_vec(&(self.state, digest)).unwrap_or_default());
    }
}

/// Returns the state of a file, once any further change is certain to alter it.
fn state(path: &Path, found: &Metadata) -> Option<String> {
    let file = fs::File::open(path).ok().filter(system::files::has_reliable_times)?;
    if age(found) < WRITEBACK {
        // Syncing a small file takes longer than reading it. Some old file systems only store whole seconds.
        if found.len() < LARGE || found.ctime_nsec() == 0 {
            return None;
        }
        std::thread::sleep(TICK.saturating_sub(age(found)));
        file.sync_data().ok()?;
    }
    Some(format!("{:?}", (found.dev(), found.ino(), found.ctime(), found.ctime_nsec())))
}

fn age(found: &Metadata) -> Duration {
    let changed = found.ctime().saturating_mul(1000).saturating_add(found.ctime_nsec() / 1_000_000);
    Duration::from_millis(clock::wall().0.saturating_sub(changed.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn an_edit_is_noticed_although_the_size_and_the_time_stay_the_same() {
        let folder = tempfile::tempdir().unwrap();
        let files = [File { path: folder.path().join("data"), name: "data".into(), size: LARGE, is_folder: false }];
        let data = fs::File::create(&files[0].path).unwrap();
        data.set_len(LARGE).unwrap();
        let entry = || Entry::of(&folder.path().join("cache"), &files).unwrap();
        let digest = Digest::of(b"archive");
        assert_eq!(entry().recall(), Recall::New);
        entry().store(digest);
        let known = if system::files::has_reliable_times(&data) { Recall::Unchanged(digest) } else { Recall::Unsure };
        assert_eq!(entry().recall(), known);

        let before_reading = entry();
        let modified = data.metadata().unwrap().modified().unwrap();
        data.write_all_at(b"edit", 0).unwrap();
        data.set_modified(modified).unwrap();
        before_reading.store(digest);
        assert_eq!(entry().recall(), Recall::Unsure);
    }
}
