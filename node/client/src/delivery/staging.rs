//! Temporary folders that hold the files of a result until all of it has arrived.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    fs::{self, File},
    io,
    os::unix::fs::{MetadataExt as _, symlink},
    path::{Path, PathBuf},
};

use tempfile::{Builder, TempDir};

use super::versions::set_time;

/// The start of their names.
const PREFIX: &str = ".tombolo-partial-";

#[derive(Default)]
pub(crate) struct Staging {
    /// The temporary folders by their parents. A shared lock on the parent tells other commands that one is in use.
    folders: BTreeMap<PathBuf, (TempDir, Option<File>)>,
    /// The folders that have been searched for leftovers.
    swept: BTreeSet<PathBuf>,
    paths: u64,
}

impl Staging {
    /// Returns an unused path on the file system of `folder`, which needn't exist yet.
    pub(crate) fn path_near(&mut self, folder: &Path) -> io::Result<PathBuf> {
        let folder = Path::new(".").join(folder);
        let parent = folder.ancestors().find(|ancestor| ancestor.is_dir()).ok_or(io::ErrorKind::NotFound)?;
        // The user may have removed one along with the results so far.
        self.folders.retain(|_, (temporary, _)| temporary.path().exists());
        let (temporary, _) = match self.folders.entry(parent.to_owned()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                parent
                    .ancestors()
                    .filter(|ancestor| self.swept.insert(ancestor.to_path_buf()))
                    .for_each(remove_leftovers);
                // Some network file systems have no locks, and then no command removes leftovers.
                let lock = File::open(parent).ok().filter(|parent| parent.try_lock_shared().is_ok());
                new.insert((Builder::new().prefix(PREFIX).tempdir_in(parent)?, lock))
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
fn remove_leftovers(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let found: Vec<_> =
        entries.filter(|entry| entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes())).collect();
    if !found.is_empty() && File::open(parent).is_ok_and(|parent| parent.try_lock().is_ok()) {
        found.iter().for_each(|leftover| drop(fs::remove_dir_all(leftover.path())));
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
        [&killed, &own].iter().for_each(|folder| fs::create_dir_all(folder.join("1")).unwrap());
        let mut running = Staging::default();
        let file = running.path_near(&directory.path().join("results")).unwrap();
        fs::write(&file, "half").unwrap();
        Staging::default().path_near(directory.path()).unwrap();
        assert!(!killed.exists());
        assert!(own.exists());
        assert!(file.exists());
    }
}
