//! Measures and removes folders that tasks have written. Neither follows a link.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use walkdir::{WalkDir, os::unix::MetadataExt as _};

/// The most folders that a measurement keeps open, however deeply a workload nests them.
const OPEN_FOLDERS: usize = 16;

/// Removes a folder if it exists, even if it contains read-only folders, which only root could empty as they are.
///
/// # Errors
/// If something stays.
pub fn remove(folder: &Path) -> io::Result<()> {
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
        result => return result,
    }

    let mut closed = vec![folder.to_owned()];
    while let Some(next) = closed.pop() {
        fs::set_permissions(&next, Permissions::from_mode(0o700))?;
        for entry in fs::read_dir(next)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                closed.push(entry.path());
            }
        }
    }
    fs::remove_dir_all(folder)
}

/// Returns the disk space of a folder, as far as it can be read.
pub(crate) fn size(folder: &Path) -> u64 {
    let entries = WalkDir::new(folder).min_depth(1).max_open(OPEN_FOLDERS).into_iter().flatten();
    entries.filter_map(|entry| entry.metadata().ok()).map(|metadata| metadata.blocks() * 512).sum()
}

/// Runs work on files beside the asynchronous tasks.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn closed_folders_are_removed_and_the_targets_of_links_stay() {
        let top = tempfile::tempdir().unwrap();
        let [slot, outside] = ["slot", "outside"].map(|name| top.path().join(name));
        fs::create_dir_all(slot.join("closed/inner")).unwrap();
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("file"), vec![1; 1 << 20]).unwrap();
        std::os::unix::fs::symlink(&outside, slot.join("link")).unwrap();
        assert!(size(&slot) < 1 << 20);
        fs::set_permissions(slot.join("closed"), Permissions::from_mode(0o000)).unwrap();

        remove(&slot).unwrap();
        assert!(!slot.exists());
        assert!(outside.join("file").exists());
    }
}
