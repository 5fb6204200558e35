//! Scratch directories: one for each workload that may have one, named by the digest of its id.
//!
//! WASI has no quotas, so the driver measures each directory once a second, and ends the workload if it exceeds its
//! limit. Between two measurements, a workload may exceed the limit by as much as it can write in a second. The
//! measurement counts disk space: whole blocks, so that empty files aren't free, and deleted files that are still open.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use driver::spec::Digest;
use walkdir::WalkDir;

/// The most folders that a measurement keeps open, however deeply a workload nests them.
const OPEN_FOLDERS: usize = 16;
/// Disk space of the smallest file or directory.
const BLOCK: u64 = 4096;
/// Interval between two measurements.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the path of a workload's directory.
pub(crate) fn directory_of(root: &Path, id: &str) -> PathBuf {
    root.join(Digest::of(id.as_bytes()).to_string())
}

/// Creates an empty directory, replacing an existing one.
pub(crate) async fn make(path: PathBuf) -> io::Result<()> {
    blocking(move || {
        remove_now(&path)?;
        std::fs::create_dir_all(&path)
    })
    .await
}

/// Removes a workload's directory, if it has one.
pub(crate) async fn remove(path: Option<PathBuf>) {
    let Some(path) = path else { return };
    let shown = path.display().to_string();
    if let Err(error) = blocking(move || remove_now(&path)).await {
        tracing::warn!(path = shown, %error, "cannot remove scratch directory");
    }
}

/// Removes the directories of all workloads except `keep`.
pub(crate) async fn sweep(root: PathBuf, keep: &BTreeSet<String>) {
    let keep: BTreeSet<PathBuf> = keep.iter().map(|id| directory_of(&root, id)).collect();
    let swept = blocking(move || {
        let entries = match std::fs::read_dir(&root) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        for entry in entries {
            let path = entry?.path();
            if !keep.contains(&path) {
                remove_now(&path)?;
            }
        }
        Ok(())
    });
    if let Err(error) = swept.await {
        tracing::warn!(%error, "cannot remove leftover scratch directories");
    }
}

/// Returns when the directory exceeds `limit` bytes; never, if there is no directory.
pub(crate) async fn overflow(path: Option<&Path>, limit: u64) {
    let Some(path) = path else { return std::future::pending().await };
    loop {
        let path = path.to_owned();
        let is_over = match blocking(move || size(&path)).await {
            Ok(size) => size > limit,
            // Folders that are too deep to read would hide any amount.
            Err(error) => error.kind() == io::ErrorKind::InvalidFilename,
        };
        if is_over {
            return;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

fn remove_now(path: &Path) -> io::Result<()> {
    match std::fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Returns the disk space of everything below a directory, without following links.
fn size(directory: &Path) -> io::Result<u64> {
    let mut total = removed_but_open(directory)?;
    for entry in WalkDir::new(directory).min_depth(1).max_open(OPEN_FOLDERS) {
        match entry.and_then(|entry| entry.metadata()).map_err(io::Error::from) {
            Ok(metadata) => total += taken(metadata.len()),
            // A workload that keeps removing files must not spoil the measurement of its others.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(total)
}

fn taken(length: u64) -> u64 {
    length.max(1).next_multiple_of(BLOCK)
}

/// Returns the disk space of deleted files below a directory that are still open. They use space until closed, but no
/// directory lists them. Only Linux reports them.
fn removed_but_open(directory: &Path) -> io::Result<u64> {
    Ok(system::files::deleted_but_open(directory)?.iter().map(|file| taken(file.len())).sum())
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(io::Error::other(error)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn a_directory_over_its_limit_is_noticed() {
        let root = tempfile::tempdir().unwrap();
        let mine = directory_of(root.path(), "../../escape");
        assert_eq!(mine.parent(), Some(root.path()));
        make(mine.clone()).await.unwrap();
        std::fs::create_dir(mine.join("deep")).unwrap();
        std::fs::write(mine.join("a"), [0; 6000]).unwrap();
        std::fs::write(mine.join("deep/b"), [0; 500]).unwrap();
        // Two blocks for `a`, and one each for `deep` and `b`; a larger directory would count by its size.
        assert_eq!(size(&mine).unwrap(), 4 * BLOCK);
        overflow(Some(&mine), 4 * BLOCK - 1).await;
        assert!(futures::FutureExt::now_or_never(overflow(None, 0)).is_none());
        make(mine.clone()).await.unwrap();
        assert_eq!(size(&mine).unwrap(), 0);
        remove(Some(mine.clone())).await;
        assert!(!mine.exists());
    }

    #[tokio::test]
    async fn directory_that_is_too_deep_to_measure_is_over_its_limit() {
        let root = tempfile::tempdir().unwrap();
        let top = root.path().join("top");
        let next = root.path().join("next");
        std::fs::create_dir(&top).unwrap();
        for _ in 0..24 {
            std::fs::create_dir(&next).unwrap();
            std::fs::rename(&top, next.join("n".repeat(200))).unwrap();
            std::fs::rename(&next, &top).unwrap();
        }
        let noticed = tokio::time::timeout(Duration::from_secs(60), overflow(Some(root.path()), u64::MAX));
        assert!(noticed.await.is_ok());
    }

    #[tokio::test]
    async fn empty_and_deleted_open_files_count() {
        let root = tempfile::tempdir().unwrap();
        let mine = directory_of(root.path(), "a");
        make(mine.clone()).await.unwrap();
        for n in 0..10 {
            std::fs::File::create(mine.join(n.to_string())).unwrap();
        }
        assert_eq!(size(&mine).unwrap(), 10 * BLOCK);
        make(mine.clone()).await.unwrap();
        let open = std::fs::File::create(mine.join("gone")).unwrap();
        open.set_len(5 * BLOCK).unwrap();
        std::fs::remove_file(mine.join("gone")).unwrap();
        let hidden = if system::IS_LINUX { 5 * BLOCK } else { 0 };
        assert_eq!(size(&mine).unwrap(), hidden);
        assert_eq!(size(root.path()).unwrap(), BLOCK + hidden);
        drop(open);
        assert_eq!(size(&mine).unwrap(), 0);
    }

    #[cfg(unix)]
    #[tokio::test]
    async fn size_and_sweep_do_not_follow_links() {
        let root = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        std::fs::write(outside.path().join("precious"), [0; 9000]).unwrap();
        let mine = directory_of(root.path(), "a");
        make(mine.clone()).await.unwrap();
        std::os::unix::fs::symlink(outside.path(), mine.join("link")).unwrap();
        assert!(size(&mine).unwrap() < 9000);
        sweep(root.path().to_owned(), &BTreeSet::new()).await;
        assert!(!mine.exists());
        assert!(outside.path().join("precious").exists());
    }
}
