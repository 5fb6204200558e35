//! Limits that Linux control groups set for this process: versions 1 and 2, including all enclosing groups.
//!
//! The kernel's file cache doesn't count as used memory, since the kernel frees it for programs.

use std::{
    fs,
    path::{Component, Path, PathBuf},
};

use procfs_core::process::MountInfo;

/// Limits of this process; `None` where no group sets one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Limits {
    /// CPU time in thousandths of a processor.
    pub(super) cpu: Option<u64>,
    /// Total memory in bytes.
    pub(super) memory: Option<u64>,
    /// Unused memory in bytes.
    pub(super) free_memory: Option<u64>,
}

/// The two versions of control groups, which name their files differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    One,
    Two,
}

impl Limits {
    /// Reads the limits of this process. Without control groups, there are none.
    pub(super) fn read() -> Self {
        let read = |file| fs::read_to_string(file).unwrap_or_default();
        Self::of(&read("/proc/self/cgroup"), &read("/proc/self/mountinfo"))
    }

    /// Reads the limits of a process from its `/proc/self/cgroup` and `/proc/self/mountinfo`.
    fn of(groups: &str, mounts: &str) -> Self {
        let mut limits = Self::default();
        let (version, of_cpu) = directories(groups, mounts, "cpu");
        for group in &of_cpu {
            lower(&mut limits.cpu, cpu(version, group));
        }
        let (version, of_memory) = directories(groups, mounts, "memory");
        for group in &of_memory {
            let Some((limit, used)) = memory(version, group) else { continue };
            lower(&mut limits.memory, Some(limit));
            lower(&mut limits.free_memory, Some(limit.saturating_sub(used)));
        }
        limits
    }
}

fn lower(limit: &mut Option<u64>, by: Option<u64>) {
    *limit = limit.iter().copied().chain(by).min();
}

/// Returns the directories of the groups that limit this process for a controller, innermost first.
fn directories(groups: &str, mounts: &str, controller: &str) -> (Version, Vec<PathBuf>) {
    // `4:memory:/a/b` is a group of version 1, `0::/a/b` one of version 2.
    let all: Vec<(&str, &str)> = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':')).collect();
    let named = |wanted: &str| all.iter().find(|(names, _)| names.split(',').any(|name| name == wanted));
    let (version, group) = match (named(controller), named("")) {
        (Some((_, group)), _) => (Version::One, *group),
        (None, Some((_, group))) => (Version::Two, *group),
        (None, None) => return (Version::Two, Vec::new()),
    };
    let mount = mounts.lines().filter_map(|line| MountInfo::from_line(line).ok()).find(|mount| match version {
        Version::One => mount.fs_type == "cgroup" && mount.super_options.contains_key(controller),
        Version::Two => mount.fs_type == "cgroup2",
    });
    let Some(MountInfo { root, mount_point, .. }) = mount else { return (version, Vec::new()) };
    // A container may see only its own group, mounted in the place of the outermost one.
    let inner = Path::new(group).strip_prefix(root).unwrap_or(Path::new(""));
    let is_inside = inner.components().all(|part| matches!(part, Component::Normal(_)));
    let own = if is_inside { mount_point.join(inner) } else { mount_point.clone() };
    let around = own.ancestors().take_while(|group| group.starts_with(&mount_point)).map(Path::to_owned);
    (version, around.collect())
}

/// Reads a group's CPU limit, in thousandths of a processor.
fn cpu(version: Version, group: &Path) -> Option<u64> {
    let (quota, period) = match version {
        Version::One => (number(&group.join("cpu.cfs_quota_us"))?, number(&group.join("cpu.cfs_period_us"))?),
        Version::Two => {
            let text = fs::read_to_string(group.join("cpu.max")).ok()?;
            let (quota, period) = text.trim().split_once(' ')?;
            (quota.parse().ok()?, period.parse().ok()?)
        }
    };
    quota.saturating_mul(1000).checked_div(period)
}

/// Reads a group's memory limit, and the memory that its programs use.
fn memory(version: Version, group: &Path) -> Option<(u64, u64)> {
    let of = |name: &str| number(&group.join(name));
    let (limit, used, files) = match version {
        Version::One => {
            (of("memory.limit_in_bytes"), of("memory.usage_in_bytes"), ["total_inactive_file", "total_active_file"])
        }
        // Above `high` the kernel throttles the group until it uses less, so this is a limit too.
        Version::Two => (
            of("memory.max").into_iter().chain(of("memory.high")).min(),
            of("memory.current"),
            ["inactive_file", "active_file"],
        ),
    };
    let counts = fs::read_to_string(group.join("memory.stat")).unwrap_or_default();
    let count = |line: &str| {
        let (name, count) = line.split_once(' ')?;
        files.contains(&name).then(|| count.trim().parse::<u64>().ok()).flatten()
    };
    Some((limit?, used.unwrap_or(0).saturating_sub(counts.lines().filter_map(count).sum())))
}

/// Reads a file with one number; returns `None` for `max` and `-1`, which mean no limit.
fn number(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Writes the files of a control group.
    fn group(path: &Path, files: &[(&str, &str)]) {
        fs::create_dir_all(path).unwrap();
        files.iter().for_each(|(name, text)| fs::write(path.join(name), format!("{text}\n")).unwrap());
    }

    #[test]
    fn the_tightest_of_nested_groups_counts_in_version_2() {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join(path);
        group(&at(""), &[("cgroup.controllers", "cpu memory")]);
        group(
            &at("pod"),
            &[
                ("cpu.max", "150000 100000"),
                ("memory.max", "536870912"),
                ("memory.high", "max"),
                ("memory.current", "300000000"),
                ("memory.stat", "anon 100000000\ninactive_file 120000000\nactive_file 80000000"),
            ],
        );
        group(&at("pod/node"), &[("cpu.max", "max 100000"), ("memory.max", "max"), ("memory.current", "100000000")]);
        let mounts = format!("30 23 0:26 / {} rw,nosuid - cgroup2 cgroup2 rw\n", root.path().display());
        let limits = Limits::of("0::/pod/node\n", &mounts);
        let free = 536_870_912 - 100_000_000;
        assert_eq!(limits, Limits { cpu: Some(1500), memory: Some(536_870_912), free_memory: Some(free) });
        assert_eq!(Limits::of("0::/\n", &mounts), Limits::default(), "the outermost group sets no limit");
    }

    #[test]
    fn each_controller_of_version_1_has_its_own_groups() {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join(path);
        group(&at("cpu/box"), &[("cpu.cfs_quota_us", "50000"), ("cpu.cfs_period_us", "100000")]);
        group(&at("cpu/box/inner"), &[("cpu.cfs_quota_us", "-1"), ("cpu.cfs_period_us", "100000")]);
        let stat = "cache 5\ntotal_inactive_file 1000\ntotal_active_file 500";
        let files = [("memory.limit_in_bytes", "9000"), ("memory.usage_in_bytes", "4000"), ("memory.stat", stat)];
        group(&at("memory"), &files);
        let mounts = format!(
            "33 32 0:30 / {0}/cpu rw,relatime shared:9 - cgroup cgroup rw,cpu,cpuacct\n\
             36 32 0:33 /docker/7f {0}/memory ro - cgroup cgroup rw,memory\n\
             42 32 0:39 / {0}/unified rw - cgroup2 cgroup2 rw\n",
            root.path().display()
        );
        let groups = "4:memory:/docker/7f\n1:cpu,cpuacct:/box/inner\n0::/\n";
        let limits = Limits { cpu: Some(500), memory: Some(9000), free_memory: Some(6500) };
        assert_eq!(Limits::of(groups, &mounts), limits);
    }

    #[test]
    fn a_process_without_groups_has_no_limits() {
        assert_eq!(Limits::of("", ""), Limits::default());
        assert_eq!(Limits::of("0::/../outside\n", "30 23 0:26 / /nowhere rw - cgroup2 cgroup2 rw"), Limits::default());
    }
}
