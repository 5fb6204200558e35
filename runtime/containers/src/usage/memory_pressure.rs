//! Reads whether the machine, or a control group around a container, has just run out of memory.
//!
//! A container's own counters vanish when it is killed. However, before Linux kills anything, it makes programs wait while it evicts
//! cached files, and that remains visible.

use std::fs;
use std::path::{Path, PathBuf};

/// The cache counts as evicted below one of this many parts of the memory. It starts to refill right after a kill.
const CACHE_PARTS: u64 = 10;

/// The kernel's counters at one time.
#[derive(Debug, Clone)]
pub(crate) struct Pressure {
    /// The processes on the whole machine that were killed for lack of memory.
    kills: u64,
    /// The machine, and then the groups.
    scopes: Vec<Scope>,
}

#[derive(Debug, Clone, Copy)]
struct Scope {
    /// How often a program had to wait for memory.
    stalls: u64,
    is_cache_evicted: bool,
}

impl Pressure {
    pub(crate) fn read(groups: &[PathBuf]) -> Self {
        Self::parse(groups, |path| fs::read_to_string(path).unwrap_or_default())
    }

    fn parse(groups: &[PathBuf], file: impl Fn(&Path) -> String) -> Self {
        let events = file(Path::new("/proc/vmstat"));
        let memory = file(Path::new("/proc/meminfo"));
        let machine = Scope {
            stalls: sum(&events, &["allocstall"]),
            is_cache_evicted: sum(&memory, &["Active(file)", "Inactive(file)"])
                < sum(&memory, &["MemTotal"]) / CACHE_PARTS,
        };
        let group = |group: &PathBuf| {
            let read = |name: &str, starts: &[&str]| sum(&file(&group.join(name)), starts);
            // Version 2 has neither a limit nor a cache under these names, and only counts the stalls that end in a kill.
            let cache = read("memory.stat", &["total_active_file", "total_inactive_file"]);
            Scope {
                stalls: read("memory.events.local", &["oom "])
                    + read("memory.failcnt", &[""])
                    + read("memory.memsw.failcnt", &[""]),
                is_cache_evicted: cache <= read("memory.limit_in_bytes", &[""]) / CACHE_PARTS,
            }
        };
        Self {
            kills: sum(&events, &["oom_kill "]),
            scopes: [machine].into_iter().chain(groups.iter().map(group)).collect(),
        }
    }

    pub(super) fn ran_out_since(&self, before: &Self) -> bool {
        let ran_out = |(now, before): (&Scope, &Scope)| now.stalls > before.stalls && now.is_cache_evicted;
        self.kills > before.kills && self.scopes.iter().zip(&before.scopes).any(ran_out)
    }
}

/// Adds up the numbers in the lines that have one of these starts.
fn sum(text: &str, starts: &[&str]) -> u64 {
    let lines = text.lines().filter(|line| starts.iter().any(|start| line.starts_with(start)));
    lines.filter_map(|line| line.split_whitespace().find_map(|word| word.parse::<u64>().ok())).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const KILL: (&str, &str) = ("vmstat", "allocstall_normal 0\noom_kill 1");

    fn ran_out(files: &[(&str, &str)]) -> bool {
        let groups = [PathBuf::from("lab")];
        let file = |path: &Path| files.iter().filter(|file| path.ends_with(file.0)).map(|file| file.1).collect();
        Pressure::parse(&groups, file).ran_out_since(&Pressure::parse(&groups, |_| String::new()))
    }

    #[test]
    fn machine_has_run_out_after_a_kill_with_stalls_and_without_a_cache() {
        let stalled = ("vmstat", "allocstall_normal 0\nallocstall_movable 7\noom_kill 1");
        let evicted = ("meminfo", "MemTotal: 900 kB\nActive(file): 4 kB\nInactive(file): 4 kB");
        assert!(ran_out(&[stalled, evicted]));
        assert!(!ran_out(&[stalled, ("meminfo", "MemTotal: 900 kB\nInactive(file): 400 kB")]));
        assert!(!ran_out(&[KILL, evicted]));
        assert!(!ran_out(&[("vmstat", "allocstall_movable 7"), evicted]));
    }

    #[test]
    fn groups_of_both_versions_run_out_too() {
        let v1 =
            |cache| ran_out(&[KILL, ("memory.failcnt", "9"), ("memory.limit_in_bytes", "900"), ("memory.stat", cache)]);
        assert_eq!(["total_active_file 4", "total_active_file 400"].map(v1), [true, false]);
        let v2 = |events| ran_out(&[KILL, ("memory.events.local", events)]);
        assert_eq!(["max 9\noom 1", "max 9\noom 0\noom_kill 1"].map(v2), [true, false]);
    }
}
