//! The folder of one trial. It is locked while the trial runs, so a later trial can clean up after a killed one.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

const PREFIX: &str = "tombolo.trial-";
/// Seconds after which any trial is over, even one whose folder this process can't see.
const LIFETIME: i64 = 600;

pub(super) struct Workspace {
    /// The id of the trial's pod: the time of its start in seconds, a dot, and a random word.
    pub(super) id: String,
    path: PathBuf,
    _lock: File,
}

impl Workspace {
    pub(super) fn create(parent: &Path) -> io::Result<Self> {
        fs::create_dir_all(parent)?;
        let new = tempfile::Builder::new().prefix(".").permissions(Permissions::from_mode(0o700)).tempdir_in(parent)?;
        let lock = File::open(new.path())?;
        lock.lock()?;
        let id = format!("{}{}", lock.metadata()?.mtime(), new.path().file_name().unwrap_or_default().display());
        // Other trials must not see the folder before it is locked.
        let path = parent.join(format!("{PREFIX}{id}"));
        fs::rename(new.path(), &path)?;
        Ok(Self { id, path, _lock: lock })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the folders that this user's killed trials have left next to this one.
    pub(super) fn abandoned(&self) -> Vec<Self> {
        let take = |entry: fs::DirEntry| {
            let id = entry.file_name().to_str()?.strip_prefix(PREFIX)?.to_owned();
            entry
                .metadata()
                .ok()
                .filter(|metadata| metadata.is_dir() && metadata.uid() == rustix::process::geteuid().as_raw())?;
            let lock = File::open(entry.path()).ok()?;
            lock.try_lock().ok().map(|()| Self { id, path: entry.path(), _lock: lock })
        };
        self.path.parent().into_iter().flat_map(fs::read_dir).flatten().flatten().filter_map(take).collect()
    }

    /// Returns whether another trial started so long before this one that it must be over.
    pub(super) fn has_outlived(&self, other: &str) -> bool {
        let start = |id: &str| id.split_once('.')?.0.parse::<i64>().ok();
        start(&self.id).zip(start(other)).is_some_and(|(own, other)| own.saturating_sub(other) > LIFETIME)
    }

    pub(super) fn remove(self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_trials_that_are_over_are_cleaned_up() {
        let parent = tempfile::tempdir().unwrap();
        let [own, running] = [(); 2].map(|()| Workspace::create(parent.path()).unwrap());
        for name in [&format!("{PREFIX}1.killed"), "tombolo-pod"] {
            fs::create_dir(parent.path().join(name)).unwrap();
        }
        assert_eq!(own.abandoned().iter().map(|workspace| &workspace.id).collect::<Vec<_>>(), ["1.killed"]);
        assert!(own.has_outlived("1.killed"));
        assert!(!own.has_outlived(&running.id));
    }
}
