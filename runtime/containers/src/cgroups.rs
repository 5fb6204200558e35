//! The counters of a container from its control groups, for an engine that has no statistics of it.

use std::fs;
use std::path::{Path, PathBuf};

use rear_proto::pod::ContainerUsage;

const ROOT: &str = "/sys/fs/cgroup";
/// Most folders between the root and a container's group. A Docker without root has four.
const DEPTH: usize = 8;

/// Returns whether this process sees the groups of the whole machine; in a container, it sees only its own.
pub(super) fn are_visible() -> bool {
    is_root(Path::new(ROOT))
}

/// Returns the usage of a container by its id in the engine; `None` if it doesn't run.
pub(super) fn usage(id: &str) -> Option<ContainerUsage> {
    read(Path::new(ROOT), id)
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
    super::usage::counted(cpu_time, memory, cached)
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
    fn the_groups_of_a_container_are_not_those_of_the_machine() {
        let sees_all = |files: &[&str]| is_root(tree(&files.iter().map(|it| (*it, "")).collect::<Vec<_>>()).path());
        assert!(sees_all(&["cgroup.controllers"]) && sees_all(&["memory/release_agent", "cpuacct/release_agent"]));
        assert!(!sees_all(&["cgroup.controllers", "cgroup.type"]) && !sees_all(&["memory/tasks"]) && !sees_all(&[]));
    }
}
