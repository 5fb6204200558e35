//! The facts about an engine that concern its disk and its rights, and the free space there.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bollard::models::SystemInfo;
use futures::future::BoxFuture;

use super::containerd;
use crate::engine::finding::{find_engine, info, is_docker};
use crate::usage::cgroups;

/// A disk with room for fewer files counts as full: empty files take no bytes.
const LEAST_FILES: u64 = 1024;
/// The OCI runtimes, and the first version of Podman, that can update a running container.
const UPDATING_RUNTIMES: [&str; 3] = ["runc", "crun", "nvidia"];
const FIRST_UPDATING_PODMAN: [u32; 2] = [4, 3];
/// Time for the engine to describe itself. A hung one must not keep a node from starting.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The folders and the rights of a container engine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EngineFacts {
    /// Its folder, with the volumes and usually the layers.
    pub folder: PathBuf,
    /// The folder with the layers, if Docker has them in a containerd of its own.
    pub layers: Option<PathBuf>,
    /// Whether it runs without the rights of root.
    pub is_rootless: bool,
    /// Whether its file system can limit the layer of each container.
    pub has_quotas: bool,
    /// Whether it can give containers a weight for disk access.
    pub has_disk_weights: bool,
    /// Whether its default runtime can change the weights of a running container.
    pub can_change_weights: bool,
    /// Whether this process sees the control groups of the whole machine.
    pub has_visible_groups: bool,
    /// Whether it is Docker with containerd's image store.
    pub uses_containerd: bool,
}

/// The space of a disk, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskSpace {
    /// The part that users other than root can still fill.
    pub free: u64,
    /// All of it.
    pub size: u64,
}

impl DiskSpace {
    /// Measures the disk of a folder; `None` if this process can't see it.
    pub(crate) fn of(folder: &Path) -> Option<Self> {
        let disk = rustix::fs::statvfs(folder).ok()?;
        // File systems without a fixed number of files report none.
        let has_files = disk.f_files == 0 || disk.f_favail >= LEAST_FILES.min(disk.f_files / 100);
        let free = if has_files { disk.f_bavail.saturating_mul(disk.f_frsize) } else { 0 };
        Some(Self { free, size: disk.f_blocks.saturating_mul(disk.f_frsize) }).filter(|space| space.size > 0)
    }
}

impl EngineFacts {
    pub(crate) fn read(info: &SystemInfo) -> Self {
        let mut facts = Self::of(info, &std::fs::read_to_string("/proc/self/mounts").unwrap_or_default());
        if facts.uses_containerd && !facts.is_rootless {
            facts.layers = containerd::layers(info);
        }
        facts
    }

    fn of(info: &SystemInfo, mounts: &str) -> Self {
        let folder = PathBuf::from(info.docker_root_dir.clone().unwrap_or_default());
        // Podman 4.3 doesn't list the option.
        let is_users_podman = !is_docker(info) && folder.metadata().is_ok_and(|folder| folder.uid() != 0);
        let is_rootless =
            is_users_podman || info.security_options.iter().flatten().any(|option| option.contains("name=rootless"));
        let is_overlay = matches!(info.driver.as_deref(), Some("overlay" | "overlay2"));
        let uses_containerd =
            info.driver_status.iter().flatten().flatten().any(|status| status.starts_with("io.containerd."));
        let has_quotas = is_overlay && !uses_containerd && !is_rootless && has_project_quotas(&folder, mounts);
        let version = info
            .server_version
            .iter()
            .flat_map(|version| version.split('.'))
            .map_while(|part| part.parse::<u32>().ok());
        let runtime = Path::new(info.default_runtime.as_deref().unwrap_or_default());
        Self {
            folder,
            layers: None,
            is_rootless,
            has_quotas,
            has_disk_weights: !is_rootless && cgroups::have_disk_weights(),
            can_change_weights: UPDATING_RUNTIMES.iter().any(|name| runtime.ends_with(name))
                && (is_docker(info) || version.ge(FIRST_UPDATING_PODMAN)),
            has_visible_groups: cgroups::are_visible(),
            uses_containerd,
        }
    }

    /// Measures the engine's disk, or the fuller one if it has two; `None` if this process can't see its folder.
    pub fn space(&self) -> Option<DiskSpace> {
        let layers = self.layers.as_deref().and_then(DiskSpace::of);
        DiskSpace::of(&self.folder).into_iter().chain(layers).min_by_key(|space| space.free)
    }
}

/// Returns the facts about the engine of this machine; `None` if none responds.
pub fn describe_engine() -> BoxFuture<'static, Option<EngineFacts>> {
    Box::pin(async {
        let info = tokio::time::timeout(TIMEOUT, info(&find_engine().ok()?)).await.ok()?.ok()?;
        Some(EngineFacts::read(&info))
    })
}

/// Returns whether a folder is on XFS with project quotas, by the text of `/proc/self/mounts`.
fn has_project_quotas(folder: &Path, mounts: &str) -> bool {
    let around = mounts.lines().filter_map(|line| match line.split(' ').collect::<Vec<_>>()[..] {
        [_, path, kind, options, ..] if folder.starts_with(path) => Some((path, kind, options)),
        _ => None,
    });
    let innermost = around.max_by_key(|(path, ..)| path.len());
    innermost.is_some_and(|(_, kind, options)| kind == "xfs" && options.split(',').any(|option| option == "prjquota"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_engine_of_root_on_xfs_with_project_quotas_limits_layers() {
        let mounts = "/dev/a / ext4 rw 0 0\n/dev/b /srv xfs rw,prjquota 0 0\n/dev/c /srv/plain xfs rw,noquota 0 0\n";
        let of = |folder: &str, option: &str| {
            let info = SystemInfo {
                docker_root_dir: Some(folder.to_owned()),
                driver: Some("overlay2".to_owned()),
                security_options: Some(vec![option.to_owned()]),
                ..SystemInfo::default()
            };
            let facts = EngineFacts::of(&info, mounts);
            (facts.has_quotas, facts.is_rootless)
        };
        assert_eq!(of("/srv/docker", "name=seccomp"), (true, false));
        assert_eq!(of("/srv/docker", "name=rootless"), (false, true));
        for other in ["/var/lib/docker", "/srv/plain/docker", "/srv2"] {
            assert_eq!(of(other, "name=seccomp"), (false, false), "{other}");
        }
    }
}
