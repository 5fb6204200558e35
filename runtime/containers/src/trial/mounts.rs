//! Finds the mounts that the engine has added to the trial pod, from inside.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use procfs_core::FromRead as _;
use procfs_core::process::{MountInfo, MountInfos};
use serde::{Deserialize, Serialize};

use super::inside::MOUNTED_FILE;
use crate::container::covers::{Cover, EMPTY_FILE};
use crate::network::names::NAME_FILES;

/// The folders in which all mounts are the runtime's or this program's.
const USUAL_FOLDERS: [&str; 3] = ["/proc", "/sys", driver::program::FOLDER];
/// The mounts that every container has in `/dev`. A rootless engine mounts the device files one by one.
const USUAL_DEVICES: [&str; 10] =
    ["console", "full", "mqueue", "null", "ptmx", "pts", "random", "tty", "urandom", "zero"];
/// The file by which Podman tells programs that they are in a container.
const PODMAN_MARKER: &str = "/run/.containerenv";

/// A mount that the pod hasn't asked for, or the cover of one.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct AddedMount {
    pub(super) cover: Cover,
    /// Whether a cover is the only mount at that path.
    pub(super) is_covered: bool,
}

/// Returns the added mounts of this process.
pub(super) fn added() -> Result<Vec<AddedMount>, String> {
    let all = MountInfos::from_file("/proc/self/mountinfo").map_err(|error| error.to_string())?;
    let mut by_path: BTreeMap<String, Vec<MountInfo>> = BTreeMap::new();
    for mount in all.into_iter().filter(|mount| !is_usual(mount)) {
        // Linux escapes spaces in this file.
        let path = mount.mount_point.to_string_lossy().replace("\\040", " ");
        by_path.entry(path).or_default().push(mount);
    }
    Ok(by_path.into_iter().map(|(path, mounts)| describe(path, &mounts)).collect())
}

fn describe(path: String, mounts: &[MountInfo]) -> AddedMount {
    let is_folder = fs::metadata(&path).is_ok_and(|found| found.is_dir());
    let is_covered = match mounts {
        [only] if is_folder => only.fs_type == "tmpfs" && only.root == "/",
        [_] => device_number(&path).is_some_and(|number| device_number(EMPTY_FILE) == Some(number)),
        _ => false,
    };
    AddedMount { cover: Cover { path, is_folder }, is_covered }
}

fn device_number(path: &str) -> Option<u64> {
    fs::metadata(path).ok().map(|found| found.rdev())
}

fn is_usual(mount: &MountInfo) -> bool {
    let path = &mount.mount_point;
    // The machine's own `/dev` and `/dev/shm` can be mounted in place of the container's.
    if path == "/dev" {
        return mount.fs_type != "devtmpfs";
    }
    if path == "/dev/shm" {
        return mount.mount_source.as_deref() != Some("tmpfs");
    }
    ["/", MOUNTED_FILE, PODMAN_MARKER].iter().any(|usual| path == Path::new(usual))
        || USUAL_FOLDERS.iter().any(|folder| path.starts_with(folder))
        || USUAL_DEVICES.iter().any(|name| *path == Path::new("/dev").join(name))
        || NAME_FILES.iter().any(|name| *path == Path::new("/etc").join(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(path: &str, kind: &str, source: &str) -> MountInfo {
        MountInfo::from_line(&format!("7 1 0:5 / {path} rw - {kind} {source} rw")).unwrap()
    }

    #[test]
    fn only_the_mounts_of_every_container_are_usual() {
        for path in ["/", "/proc/keys", "/dev/null", "/etc/hosts", "/.tombolo/bin"] {
            assert!(is_usual(&mount(path, "ext4", "/dev/vda")), "{path}");
        }
        for path in ["/run/secrets", "/process", "/dev/kvm", "/etc/pki"] {
            assert!(!is_usual(&mount(path, "ext4", "/dev/vda")), "{path}");
        }
        assert!(is_usual(&mount("/dev/shm", "tmpfs", "shm")));
        assert!(!is_usual(&mount("/dev/shm", "tmpfs", "tmpfs")));
        assert!(!is_usual(&mount("/dev", "devtmpfs", "udev")));
    }

    #[test]
    fn cover_counts_only_if_nothing_else_is_mounted_at_its_path() {
        let empty = mount("/", "tmpfs", "tmpfs");
        let of_machine = mount("/", "ext4", "/dev/vda");
        assert!(describe("/".to_owned(), std::slice::from_ref(&empty)).is_covered);
        assert!(!describe("/".to_owned(), std::slice::from_ref(&of_machine)).is_covered);
        assert!(!describe("/".to_owned(), &[empty, of_machine]).is_covered);
    }
}
