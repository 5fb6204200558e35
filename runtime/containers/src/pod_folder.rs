//! Damage to the folder that the node shares with a pod's namespace. A pod with a damaged one starts again.

use std::{fs, io, os::unix::fs::FileTypeExt as _, path::Path};

use durable::atomic::remove;

use crate::sockets::SOCKET;

/// Returns whether the node can reach the namespace through this folder, and write its files.
pub(crate) fn is_whole(folder: &Path) -> bool {
    let has_socket = fs::symlink_metadata(folder.join(SOCKET)).is_ok_and(|found| found.file_type().is_socket());
    has_socket && obstacles(folder).next().is_none()
}

/// Removes a file in the place of the folder, and everything in the place of its files.
pub(crate) fn clear_obstacles(folder: &Path) -> io::Result<()> {
    if folder.is_dir() { obstacles(folder).try_for_each(|entry| remove(&entry.path())) } else { remove(folder) }
}

fn obstacles(folder: &Path) -> impl Iterator<Item = fs::DirEntry> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter(|entry| {
        entry.file_type().is_ok_and(|it| it.is_dir() || it.is_socket() != (entry.file_name() == SOCKET))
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
        let (folder, hosts) = (folder.path(), folder.path().join("hosts"));
        assert!(!is_whole(folder));
        let _socket = UnixListener::bind(folder.join(SOCKET)).unwrap();
        fs::create_dir(&hosts).unwrap();
        assert!(!is_whole(folder));
        clear_obstacles(folder).unwrap();
        fs::write(&hosts, "").unwrap();
        assert!(is_whole(folder));
    }
}
