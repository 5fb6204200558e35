//! Temporary folders that hold files until all of them have arrived. If a command is killed, the next one removes its folder.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    fs::{self, File, Permissions, TryLockError},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink},
    path::{Path, PathBuf},
};

use tempfile::{Builder, TempDir};

use super::versions::set_time;

/// The start of their names.
const PREFIX: &str = ".tombolo-partial-";

/// A private folder that is removed when it is dropped.
pub struct Temporary {
    folder: TempDir,
    /// Tells other commands that it is in use.
    _lock: File,
}

#[derive(Default)]
pub(crate) struct Staging {
    /// The temporary folders by their parents.
    folders: BTreeMap<PathBuf, Temporary>,
    /// The folders that have been searched for leftovers.
    swept: BTreeSet<PathBuf>,
    paths: u64,
}

impl Temporary {
    pub(crate) fn new_in(parent: &Path) -> io::Result<Self> {
        loop {
            let folder = Builder::new().prefix(PREFIX).permissions(Permissions::from_mode(0o700)).tempdir_in(parent)?;
            // Until it is locked, another command may take it for a leftover.
            let lock = match File::open(&folder) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                opened => opened?,
            };
            // Some network file systems have no locks, and then no command removes leftovers.
            let is_taken = matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock));
            if !is_taken && folder.path().exists() {
                return Ok(Self { folder, _lock: lock });
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }
}

impl Staging {
    /// Returns an unused path on the file system of `folder`, which needn't exist yet.
    pub(crate) fn path_near(&mut self, folder: &Path) -> io::Result<PathBuf> {
        let folder = Path::new(".").join(folder);
        let parent = folder.ancestors().find(|ancestor| ancestor.is_dir()).ok_or(io::ErrorKind::NotFound)?;
        // The user may have removed one along with the results so far.
        self.folders.retain(|_, temporary| temporary.path().exists());
        let temporary = match self.folders.entry(parent.to_owned()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                parent
                    .ancestors()
                    .filter(|ancestor| self.swept.insert(ancestor.to_path_buf()))
                    .for_each(remove_leftovers);
                new.insert(Temporary::new_in(parent)?)
            }
        };
        self.paths += 1;
        Ok(temporary.path().join(self.paths.to_string()))
    }

    /// Removes whatever hasn't been moved out.
    pub(super) fn clear(&mut self) {
        self.folders.clear();
    }
}

/// Removes the temporary folders of commands that were killed.
pub(crate) fn remove_leftovers(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        if entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && let Ok(lock) = File::open(entry.path())
            && lock.try_lock().is_ok()
        {
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

/// Moves a file or a link, even to another file system. It appears there whole.
pub(super) fn move_file(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            let mut staging = Staging::default();
            let copy = staging.path_near(to.parent().unwrap_or(to))?;
            fs::read_link(from).map_or_else(|_| fs::copy(from, &copy).map(drop), |target| symlink(target, &copy))?;
            let _ = from.symlink_metadata().and_then(|from| set_time(&copy, from.mtime(), from.mtime_nsec()));
            fs::rename(copy, to)
        }
        moved => moved,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_the_folders_of_killed_commands_are_removed() {
        let directory = tempfile::tempdir().unwrap();
        let [killed, own] = [&format!("{PREFIX}abc"), ".tombolo-backup"].map(|name| directory.path().join(name));
        let mut running = Staging::default();
        let file = running.path_near(&directory.path().join("results")).unwrap();
        fs::write(&file, "half").unwrap();
        [&killed, &own].iter().for_each(|folder| fs::create_dir_all(folder.join("1")).unwrap());
        Staging::default().path_near(directory.path()).unwrap();
        assert!(!killed.exists());
        assert!(own.exists());
        assert!(file.exists());
    }
}
