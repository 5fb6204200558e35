//! Reads the control groups of containers: their limits, and the counters for which an engine has no statistics.

use std::fs;
use std::path::{Path, PathBuf};

use driver::spec::Limits;
use rear_proto::pod::ContainerUsage;
use serde::{Deserialize, Serialize};

const ROOT: &str = "/sys/fs/cgroup";
/// Most folders between the root and a container's group. A Docker without root has four.
const DEPTH: usize = 8;

/// The limits that the kernel applies to a group; `None` for those that are absent or hidden.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct AppliedLimits {
    memory_bytes: Option<u64>,
    cpu_millis: Option<u64>,
    processes: Option<u64>,
}

impl AppliedLimits {
    /// Reads them from the group that `locate` finds in each hierarchy.
    fn read(root: &Path, locate: impl Fn(&Path) -> Option<PathBuf>) -> Self {
        let word = |file: &str, position: usize| -> Option<u64> {
            let hierarchy = if is_unified(root) { root.to_owned() } else { root.join(file.split('.').next()?) };
            fs::read_to_string(locate(&hierarchy)?.join(file)).ok()?.split_whitespace().nth(position)?.parse().ok()
        };
        let (memory_bytes, quota, period) = if is_unified(root) {
            (word("memory.max", 0), word("cpu.max", 0), word("cpu.max", 1))
        } else {
            (word("memory.limit_in_bytes", 0), word("cpu.cfs_quota_us", 0), word("cpu.cfs_period_us", 0))
        };
        let cpu_millis = quota.and_then(|quota| quota.saturating_mul(1000).checked_div(period?));
        Self { memory_bytes, cpu_millis, processes: word("pids.max", 0) }
    }

    /// Names the resources of which the group can use more than it should.
    pub(crate) fn missing(self, wanted: Limits) -> Vec<&'static str> {
        let all = [
            ("memory", self.memory_bytes.is_some_and(|bytes| bytes <= wanted.memory_bytes)),
            ("CPU", self.cpu_millis.is_some_and(|millis| millis <= wanted.cpu_millis)),
            ("processes", self.processes.is_some()),
        ];
        all.into_iter().filter(|(_, is_applied)| !is_applied).map(|(name, _)| name).collect()
    }
}

/// The group of a running container. Version 1 has a folder for each controller.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    cpu: PathBuf,
    memory: PathBuf,
}

impl Group {
    /// Finds it by the container's id in the engine.
    pub(crate) fn of(id: &str) -> Option<Self> {
        Self::find(Path::new(ROOT), id)
    }

    fn find(root: &Path, id: &str) -> Option<Self> {
        if is_unified(root) {
            return find(root, id).map(|group| Self { cpu: group.clone(), memory: group });
        }
        Some(Self { cpu: find(&root.join("cpuacct"), id)?, memory: find(&root.join("memory"), id)? })
    }

    pub(crate) fn parent_name(&self) -> Option<String> {
        Some(self.cpu.parent()?.file_name()?.to_str()?.to_owned())
    }

    /// Returns its processor time in nanoseconds.
    pub(crate) fn cpu_time(&self) -> Option<u64> {
        cpu_time(&self.cpu)
    }

    /// Returns its bytes, without these parts of `memory.stat`.
    pub(super) fn memory_without(&self, parts: &[&str]) -> Option<u64> {
        let read = |file, start: &str| number(&self.memory.join(file), start);
        let (all, prefix) = match read("memory.current", "") {
            Some(all) => (all, ""),
            None => (read("memory.usage_in_bytes", "")?, "total_"),
        };
        Some(
            parts
                .iter()
                .filter_map(|part| read("memory.stat", &format!("{prefix}{part} ")))
                .fold(all, u64::saturating_sub),
        )
    }

    /// Returns how many of its processes were killed for lack of memory.
    pub(crate) fn memory_kills(&self) -> Option<u64> {
        ["memory.events", "memory.oom_control"].iter().find_map(|file| number(&self.memory.join(file), "oom_kill "))
    }

    /// Returns the groups whose memory limits apply to it as well.
    pub(super) fn memory_ancestors(&self) -> Vec<PathBuf> {
        self.memory
            .ancestors()
            .skip(1)
            .take_while(|ancestor| *ancestor != Path::new(ROOT))
            .map(Path::to_owned)
            .collect()
    }

    /// Returns the ids of its processes. The runtime crun puts them into a subgroup.
    pub(crate) fn processes(&self) -> Vec<u32> {
        let groups = children(&self.cpu).chain([self.cpu.clone()]);
        let listed: String = groups.filter_map(|group| fs::read_to_string(group.join("cgroup.procs")).ok()).collect();
        listed.lines().filter_map(|line| line.parse().ok()).collect()
    }
}

/// Returns the limits of the container in which this process runs.
pub(crate) fn own_limits() -> AppliedLimits {
    AppliedLimits::read(Path::new(ROOT), |hierarchy| Some(hierarchy.to_owned()))
}

/// Returns the limits of a container by its id in the engine.
pub(crate) fn limits_of(id: &str) -> AppliedLimits {
    AppliedLimits::read(Path::new(ROOT), |hierarchy| find(hierarchy, id))
}

/// Returns whether the machine has cgroup v2.
pub(crate) fn are_unified() -> bool {
    is_unified(Path::new(ROOT))
}

/// Returns whether the kernel accepts disk weights. Otherwise, a container with one would not start.
pub(crate) fn have_disk_weights() -> bool {
    ["io.cost.model", "blkio/blkio.weight"].iter().any(|file| Path::new(ROOT).join(file).exists())
}

/// Returns whether systemd lets this user set all limits.
pub(crate) fn are_delegated() -> bool {
    let user = rustix::process::geteuid().as_raw();
    let listed =
        fs::read_to_string(format!("{ROOT}/user.slice/user-{user}.slice/user@{user}.service/cgroup.controllers"));
    listed.is_ok_and(|all| {
        ["cpu", "memory", "pids"].iter().all(|name| all.split_whitespace().any(|controller| controller == *name))
    })
}

/// Returns whether this process sees the groups of the whole machine; in a container, it sees only its own.
pub(crate) fn are_visible() -> bool {
    is_root(Path::new(ROOT))
}

/// Returns the usage of a container by its id in the engine; `None` if it doesn't run.
pub(crate) fn usage(id: &str) -> Option<ContainerUsage> {
    read(Path::new(ROOT), id)
}

/// Returns the processor time of Docker's services in nanoseconds, by their names.
pub(super) fn engine_cpu_times() -> impl Iterator<Item = (&'static str, u64)> {
    let services = Path::new(ROOT).join(if are_unified() { "" } else { "cpuacct" }).join("system.slice");
    ["docker.service", "containerd.service"]
        .into_iter()
        .filter_map(move |name| Some((name, cpu_time(&services.join(name))?)))
}

fn cpu_time(group: &Path) -> Option<u64> {
    let unified = || Some(number(&group.join("cpu.stat"), "usage_usec ")?.saturating_mul(1000));
    number(&group.join("cpuacct.usage"), "").or_else(unified)
}

fn is_root(root: &Path) -> bool {
    // Version 2 gives a type to all other groups, and version 1 an agent to the root alone.
    let has = |file: &str| root.join(file).exists();
    if is_unified(root) { !has("cgroup.type") } else { has("memory/release_agent") && has("cpuacct/release_agent") }
}

fn is_unified(root: &Path) -> bool {
    root.join("cgroup.controllers").exists()
}

fn read(root: &Path, id: &str) -> Option<ContainerUsage> {
    let group = Group::find(root, id)?;
    counted(group.cpu_time()?, group.memory_without(&["inactive_file"]), None)
}

fn children(group: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(group).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
}

/// Returns the group whose name contains an id. Its place depends on the engine's settings, and a confined service can't read it in `/proc`.
fn find(root: &Path, id: &str) -> Option<PathBuf> {
    let mut level = vec![root.to_owned()];
    for _ in 0..DEPTH {
        level = level.iter().flat_map(|group| children(group)).collect();
        // Podman has a second group with that id, for the container's monitor.
        let is_own = |name: &str| name.contains(id) && !name.contains("conmon");
        let has_id = |group: &&PathBuf| group.file_name().is_some_and(|name| is_own(&name.to_string_lossy()));
        if let Some(group) = level.iter().find(has_id) {
            return Some(group.clone());
        }
    }
    None
}

/// Returns the number in the first line of a file that has this start.
fn number(file: &Path, start: &str) -> Option<u64> {
    fs::read_to_string(file).ok()?.lines().find_map(|line| line.strip_prefix(start))?.parse().ok()
}

/// Returns the usage by a container's counters; one that has ended has none.
pub(super) fn counted(cpu_time: u64, memory: Option<u64>, cached: Option<u64>) -> Option<ContainerUsage> {
    // Kubelets leave out the same part: files that the system can read again.
    let memory = memory.unwrap_or_default().saturating_sub(cached.unwrap_or_default());
    (cpu_time > 0).then(|| ContainerUsage {
        name: String::new(),
        cpu_time: Some(cpu_time),
        cpu_rate: 0,
        gpus: Vec::new(),
        memory,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn tree(files: &[(&str, &str)]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files {
            fs::create_dir_all(root.path().join(path).parent().unwrap()).unwrap();
            fs::write(root.path().join(path), content).unwrap();
        }
        root
    }

    #[test]
    fn both_versions_give_nanoseconds_and_the_memory_without_cached_files() {
        let unified = tree(&[
            ("cgroup.controllers", "cpu memory\n"),
            ("libpod-conmon-c0ffee.scope/cpu.stat", "usage_usec 1\n"),
            ("system.slice/docker-c0ffee.scope/cpu.stat", "usage_usec 7\nuser_usec 4\n"),
            ("system.slice/docker-c0ffee.scope/memory.current", "900\n"),
            ("system.slice/docker-c0ffee.scope/memory.stat", "active_file 1\ninactive_file 200\n"),
        ]);
        let separate = tree(&[
            ("cpuacct/docker/c0ffee/cpuacct.usage", "7000\n"),
            ("memory/docker/c0ffee/memory.usage_in_bytes", "900\n"),
            ("memory/docker/c0ffee/memory.stat", "inactive_file 1\ntotal_inactive_file 200\n"),
        ]);
        for root in [unified, separate] {
            assert_eq!(
                read(root.path(), "c0ffee").map(|usage| (usage.cpu_time, usage.memory)),
                Some((Some(7000), 700))
            );
            assert_eq!(read(root.path(), "decaf"), None);
        }
    }

    #[test]
    fn processes_of_a_container_include_those_of_its_subgroup() {
        let root = tree(&[
            ("cgroup.controllers", ""),
            ("lab.slice/libpod-c0ffee.scope/cgroup.procs", "9\n"),
            ("lab.slice/libpod-c0ffee.scope/container/cgroup.procs", "7\n8\n"),
        ]);
        let group = Group::find(root.path(), "c0ffee").unwrap();
        assert_eq!(group.processes(), [7, 8, 9]);
        assert_eq!(group.parent_name().unwrap(), "lab.slice");
    }

    #[test]
    fn limits_count_only_if_the_kernel_has_them() {
        let wanted = Limits { memory_bytes: 4096, cpu_millis: 500, storage_bytes: 0, wall: None };
        let missing =
            |files: &[_]| AppliedLimits::read(tree(files).path(), |path| Some(path.to_owned())).missing(wanted);
        let v2 =
            |cpu| missing(&[("cgroup.controllers", ""), ("memory.max", "4096\n"), ("cpu.max", cpu), ("pids.max", "9")]);
        assert!(v2("50000 100000\n").is_empty());
        assert_eq!(v2("max 100000\n"), ["CPU"]);
        let v1 = |memory, quota, processes| {
            let cpu = [("cpu/cpu.cfs_quota_us", quota), ("cpu/cpu.cfs_period_us", "100000")];
            missing(&[cpu, [("memory/memory.limit_in_bytes", memory), ("pids/pids.max", processes)]].concat())
        };
        assert!(v1("4096", "50000", "9").is_empty());
        assert_eq!(v1("9223372036854771712", "-1", "max"), ["memory", "CPU", "processes"]);
    }

    #[test]
    fn the_groups_of_a_container_are_not_those_of_the_machine() {
        let sees_all = |files: &[&str]| is_root(tree(&files.iter().map(|file| (*file, "")).collect::<Vec<_>>()).path());
        assert!(sees_all(&["cgroup.controllers"]));
        assert!(sees_all(&["memory/release_agent", "cpuacct/release_agent"]));
        assert!(!sees_all(&["cgroup.controllers", "cgroup.type"]));
        assert!(!sees_all(&["memory/tasks"]));
        assert!(!sees_all(&[]));
    }
}
