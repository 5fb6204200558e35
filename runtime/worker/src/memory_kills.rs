//! Notices when Linux kills a process for lack of memory, and whether the container's own limit was the cause.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use crate::kernel_files;

/// Linux writes a report between reaching a limit and killing a process, which takes a while on a serial console.
const KILL_DELAY: Duration = Duration::from_secs(2);
/// The bytes that a runtime may use in the control group around a container.
const RUNTIME_OVERHEAD: u64 = 16 << 20;

/// Why a process was killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kill {
    OwnLimit,
    /// The machine ran out of memory, or a control group that the container shares with other programs.
    Shortage,
}

/// Follows the counters of a control group during one program.
pub(crate) struct KillWatch<'a> {
    group: &'a Path,
    kills: u64,
    limit_hits: u64,
    hit_at: Option<Instant>,
    first: Option<Kill>,
    /// The limit that the worker enforces itself. The control group is then not the container's, and says nothing about it.
    own_limit: Option<u64>,
}

impl<'a> KillWatch<'a> {
    pub(crate) fn new(group: &'a Path) -> Self {
        Self {
            group,
            kills: kills(group),
            limit_hits: limit_hits(group),
            hit_at: None,
            first: None,
            own_limit: crate::unmanaged::memory_limit(),
        }
    }

    /// Returns whether Linux leaves it to the worker to kill a program that exceeds its limit.
    pub(crate) const fn is_up_to_worker(&self) -> bool {
        self.own_limit.is_some()
    }

    /// Returns the first kill so far. `peak` is the highest use that the caller has measured.
    pub(crate) fn check(&mut self, now: Instant, peak: Option<u64>) -> Option<Kill> {
        if let Some(limit) = self.own_limit {
            return if peak > Some(limit) { Some(Kill::OwnLimit) } else { None };
        }
        let has_kill = kills(self.group) > self.kills;
        let hits = limit_hits(self.group);
        if std::mem::replace(&mut self.limit_hits, hits) < hits {
            self.hit_at = Some(now);
        }
        if has_kill && self.first.is_none() {
            let is_own = self.hit_at.is_some_and(|at| now - at < KILL_DELAY) || self.may_have_uncounted_hit(peak);
            self.first = Some(if is_own { Kill::OwnLimit } else { Kill::Shortage });
        }
        self.first
    }

    /// The runtime crun can set the same limit on a parent group, which then counts the hits instead.
    fn may_have_uncounted_hit(&self, measured: Option<u64>) -> bool {
        let read = |files: [&str; 2]| files.iter().find_map(|file| number(self.group, file, ""));
        // Before Linux 5.19, cgroup v2 records no peak, and measurements miss the last moments.
        let peak = read(["memory.peak", "memory/memory.max_usage_in_bytes"]).or(measured.map(|bytes| bytes * 2));
        let limit = read(["memory.max", "memory/memory.limit_in_bytes"]);
        let has_counted = number(self.group, "memory.events", "max ").unwrap_or(self.limit_hits) > 0;
        !has_counted && peak.zip(limit).is_none_or(|(peak, limit)| peak + RUNTIME_OVERHEAD >= limit)
    }
}

fn kills(group: &Path) -> u64 {
    ["memory.events", "memory/memory.oom_control"].iter().find_map(|file| number(group, file, "oom_kill ")).unwrap_or(0)
}

/// With cgroup v1, this includes the harmless hits that only evict cached files.
fn limit_hits(group: &Path) -> u64 {
    let v1 = ["memory/memory.failcnt", "memory/memory.memsw.failcnt"];
    number(group, "memory.events", "oom ").unwrap_or_else(|| v1.iter().filter_map(|file| number(group, file, "")).sum())
}

fn number(group: &Path, file: &str, start: &str) -> Option<u64> {
    kernel_files::read(group.join(file))?.lines().find_map(|line| line.strip_prefix(start))?.parse().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::fs;

    use super::*;

    const LIMIT: &str = "900000000";

    /// Writes one set of files each minute, and returns the last verdict.
    fn verdict(steps: &[&[(&str, &str)]]) -> Option<Kill> {
        let group = tempfile::tempdir().unwrap();
        fs::create_dir(group.path().join("memory")).unwrap();
        let mut watch = KillWatch::new(group.path());
        let mut now = crate::clock::now();
        steps.iter().fold(None, |_, files| {
            files.iter().for_each(|(name, text)| fs::write(group.path().join(name), text).unwrap());
            now += Duration::from_secs(60);
            watch.check(now, None)
        })
    }

    #[test]
    fn version_1_blames_the_limit_only_right_after_it_was_reached() {
        let hit = ("memory/memory.memsw.failcnt", "64");
        let kill = ("memory/memory.oom_control", "oom_kill_disable 0\noom_kill 1");
        assert_eq!(verdict(&[&[hit]]), None);
        assert_eq!(verdict(&[&[hit, kill], &[]]), Some(Kill::OwnLimit));
        assert_eq!(verdict(&[&[hit], &[kill]]), Some(Kill::Shortage));
    }

    #[test]
    fn version_2_ignores_cached_files_and_allows_for_a_parent_with_the_same_limit() {
        let of = |events, peak| verdict(&[&[("memory.events", events), ("memory.peak", peak), ("memory.max", LIMIT)]]);
        assert_eq!(of("max 9\noom 1\noom_kill 1", LIMIT), Some(Kill::OwnLimit));
        assert_eq!(of("max 9\noom 0\noom_kill 1", LIMIT), Some(Kill::Shortage));
        assert_eq!(of("max 0\noom 0\noom_kill 1", "500000000"), Some(Kill::Shortage));
        assert_eq!(of("max 0\noom 0\noom_kill 1", "899000000"), Some(Kill::OwnLimit));
    }
}
