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
pub(super) struct AppliedLimits {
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
    pub(super) fn missing(self, wanted: Limits) -> Vec<&'static str> {
        let all = [
            ("memory", self.memory_bytes.is_some_and(|bytes| bytes <= wanted.memory_bytes)),
            ("CPU", self.cpu_millis.is_some_and(|millis| millis <= wanted.cpu_millis)),
            ("processes", self.processes.is_some()),
        ];
        all.into_iter().filter(|(_, is_applied)| !is_applied).map(|(name, _)| name).collect()
    }
}

/// Returns the limits of the container in which this process runs.
pub(super) fn own_limits() -> AppliedLimits {
    AppliedLimits::read(Path::new(ROOT), |hierarchy| Some(hierarchy.to_owned()))
}

/// Returns the limits of a container by its id in the engine.
pub(super) fn limits_of(id: &str) -> AppliedLimits {
    AppliedLimits::read(Path::new(ROOT), |hierarchy| find(hierarchy, id))
}

/// Returns whether the machine has cgroup v2.
pub(super) fn are_unified() -> bool {
    is_unified(Path::new(ROOT))
}

/// Returns whether systemd lets this user set all limits.
pub(super) fn are_delegated() -> bool {
    let user = rustix::process::geteuid().as_raw();
    let listed =
        fs::read_to_string(format!("{ROOT}/user.slice/user-{user}.slice/user@{user}.service/cgroup.controllers"));
    listed.is_ok_and(|all| ["cpu", "memory", "pids"].iter().all(|name| all.split_whitespace().any(|it| it == *name)))
}

/// Returns whether this process sees the groups of the whole machine; in a container, it sees only its own.
pub(super) fn are_visible() -> bool {
    is_root(Path::new(ROOT))
}

/// Returns the usage of a container by its id in the engine; `None` if it doesn't run.
pub(super) fn usage(id: &str) -> Option<ContainerUsage> {
    read(Path::new(ROOT), id)
}

/// Returns a function that counts the processes of a container that were killed for lack of memory.
pub(super) fn kill_counter(id: &str) -> Option<impl Fn() -> Option<u64> + use<>> {
    let (hierarchy, file) = if are_unified() { ("", "memory.events") } else { ("memory", "memory.oom_control") };
    let file = find(&Path::new(ROOT).join(hierarchy), id)?.join(file);
    Some(move || number(&file, "oom_kill "))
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
    let (cpu_time, memory, cached) = if is_unified(root) {
        let group = find(root, id)?;
        let microseconds = number(&group.join("cpu.stat"), "usage_usec ")?;
        let cached = number(&group.join("memory.stat"), "inactive_file ");
        (microseconds.saturating_mul(1000), number(&group.join("memory.current"), ""), cached)
    } else {
        let (processors, group) = (find(&root.join("cpuacct"), id)?, find(&root.join("memory"), id)?);
        let cached = number(&group.join("memory.stat"), "total_inactive_file ");
        (number(&processors.join("cpuacct.usage"), "")?, number(&group.join("memory.usage_in_bytes"), ""), cached)
    };
    counted(cpu_time, memory, cached)
}

/// Returns the group whose name contains an id. Its place depends on the engine's settings, and a confined service can't read it in `/proc`.
fn find(root: &Path, id: &str) -> Option<PathBuf> {
    let mut level = vec![root.to_owned()];
    for _ in 0..DEPTH {
        let entries = level.iter().filter_map(|folder| fs::read_dir(folder).ok()).flatten().flatten();
        level = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir())).map(|it| it.path()).collect();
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
    fn limits_count_only_if_the_kernel_has_them() {
        let wanted = Limits { memory_bytes: 4096, cpu_millis: 500, storage_bytes: 0, wall: None };
        let missing = |files: &[_]| AppliedLimits::read(tree(files).path(), |it| Some(it.to_owned())).missing(wanted);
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
        let sees_all = |files: &[&str]| is_root(tree(&files.iter().map(|it| (*it, "")).collect::<Vec<_>>()).path());
        assert!(sees_all(&["cgroup.controllers"]) && sees_all(&["memory/release_agent", "cpuacct/release_agent"]));
        assert!(!sees_all(&["cgroup.controllers", "cgroup.type"]) && !sees_all(&["memory/tasks"]) && !sees_all(&[]));
    }
}
