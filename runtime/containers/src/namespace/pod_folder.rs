//! The folder that the node shares with a pod's namespace. A pod with a damaged one starts again.

use std::{
    fs, io,
    os::unix::fs::{FileTypeExt as _, PermissionsExt as _},
    path::Path,
};

use durable::atomic::{remove, sync_parent};

use super::sockets::SOCKET;

/// File with the time at which the namespace has started. It is empty until that is ready, and once the node stops the pod.
pub(crate) const STARTED_AT: &str = "started-at";
/// File with the digest of the specification that runs in the namespace, whose container may be older.
pub(crate) const DIGEST: &str = "digest";
/// Empty file of a pod with Docker's lifetimes. Its containers and volumes may be older than these, and then have no label for it.
pub(crate) const KEEPS_FILES: &str = "keeps-files";

/// Creates the folder, or repairs it.
pub(crate) fn create(folder: &Path) -> io::Result<()> {
    clear_obstacles(folder)?;
    fs::create_dir_all(folder)?;
    // The program there may be another user; the folder above is closed to others.
    fs::set_permissions(folder, fs::Permissions::from_mode(0o777))
}

/// Creates an empty file that survives a crash, unless it exists.
pub(crate) async fn mark(folder: &Path, name: &str) {
    let file = folder.join(name);
    let folder = folder.to_owned();
    let marked = tokio::task::spawn_blocking(move || {
        if file.is_file() {
            return Ok(());
        }
        create(&folder)?;
        fs::write(&file, "")?;
        sync_parent(&file)
    });
    if let Err(error) = marked.await.map_err(io::Error::other).flatten() {
        tracing::warn!(name, %error, "cannot save a pod's state in the data directory");
    }
}

/// Marks the namespace as unusable before the node stops a pod, so that its next run doesn't take that for the pod's own end.
pub(crate) async fn forget_start(folder: &Path) {
    if let Err(error) = tokio::fs::write(folder.join(STARTED_AT), "").await
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, "cannot save a pod's state in the data directory");
    }
}

/// Returns whether the node can reach the namespace through this folder, and write its files.
pub(crate) fn is_whole(folder: &Path) -> bool {
    let has_socket = fs::symlink_metadata(folder.join(SOCKET)).is_ok_and(|found| found.file_type().is_socket());
    has_socket && obstacles(folder).next().is_none()
}

/// Removes a file in the place of the folder, and everything in the place of its files.
fn clear_obstacles(folder: &Path) -> io::Result<()> {
    if folder.is_dir() { obstacles(folder).try_for_each(|entry| remove(&entry.path())) } else { remove(folder) }
}

fn obstacles(folder: &Path) -> impl Iterator<Item = fs::DirEntry> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter(|entry| {
        entry.file_type().is_ok_and(|kind| kind.is_dir() || kind.is_socket() != (entry.file_name() == SOCKET))
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn a_folder_needs_its_socket_and_room_for_its_files() {
        let folder = tempfile::tempdir().unwrap();
        let hosts = folder.path().join("hosts");
        let folder = folder.path();
        assert!(!is_whole(folder));
        let _socket = UnixListener::bind(folder.join(SOCKET)).unwrap();
        fs::create_dir(&hosts).unwrap();
        assert!(!is_whole(folder));
        clear_obstacles(folder).unwrap();
        fs::write(&hosts, "").unwrap();
        assert!(is_whole(folder));
    }
}
