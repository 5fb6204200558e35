//! Atomic writes of small files: written under a temporary name, synced, and renamed.
//!
//! Each file has one writer at a time, so one temporary name for each is enough.

use std::{
    ffi::OsString,
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

/// Returns the temporary name of a file.
pub fn temporary_path(path: &Path) -> PathBuf {
    with_suffix(path, ".new")
}

pub(crate) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}

/// Writes and syncs a file that only the owner may read under its temporary name, for [`publish`] to rename.
pub fn stage(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = temporary_path(path);
    remove(&new)?;
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&new)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    if written.is_err() {
        // A partial file is useless, and takes up space on a disk that may be full.
        let _ = fs::remove_file(&new);
    }
    written
}

/// Renames a staged file to its final name.
pub fn publish(path: &Path) -> io::Result<()> {
    fs::rename(temporary_path(path), path)?;
    sync_parent(path)
}

/// Removes a file, or a folder with its contents; a missing one is no error.
pub fn remove(path: &Path) -> io::Result<()> {
    let is_folder = fs::symlink_metadata(path).is_ok_and(|found| found.is_dir());
    match if is_folder { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Creates a directory and its missing parents, and syncs them to disk.
pub fn make_directory(path: &Path) -> io::Result<()> {
    let mut missing = Vec::new();
    for directory in path.ancestors().filter(|directory| !directory.is_empty()) {
        if directory.try_exists()? {
            break;
        }
        missing.push(directory);
    }
    fs::create_dir_all(path)?;
    missing.into_iter().try_for_each(sync_parent)
}

/// Syncs the directory that contains `path`.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.is_empty()).unwrap_or(Path::new("."));
    match File::open(parent) {
        // A directory can be writable but not readable; then there is no way to sync it.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => opened?.sync_all(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_file_is_the_old_one_until_the_new_one_is_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.toml");
        fs::write(&path, b"old").unwrap();
        // The partial file of an interrupted attempt does no harm.
        fs::write(temporary_path(&path), "half of someth").unwrap();
        stage(&path, b"new").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"old");
        publish(&path).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"new");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
