//! Reads the processor time and memory of the whole machine, apart from this process. A confined service can read these files, too.

use std::fs;
use std::time::Duration;

/// The kernel's counters at one time. Memory is in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) cores: u64,
    /// The processor time of all other processes since the machine has started.
    pub(crate) cpu_time: Duration,
    pub(crate) memory: u64,
    /// The memory that is free or only holds cached files.
    pub(crate) available: u64,
    /// The memory of this process, which includes WebAssembly components.
    pub(crate) own_memory: u64,
}

impl Totals {
    pub(crate) fn read() -> Option<Self> {
        let file = |name: &str| fs::read_to_string(format!("/proc/{name}")).unwrap_or_default();
        Self::parse(file, rustix::param::clock_ticks_per_second())
    }

    fn parse(file: impl Fn(&str) -> String, ticks_per_second: u64) -> Option<Self> {
        let stat = file("stat");
        // User, nice and system. Interrupts are left out, since workloads cause them too.
        let ticks = sum(stat.strip_prefix("cpu ")?, 0, 3)?;
        // The times of this process and of its children that have ended.
        let own_ticks = sum(file("self/stat").rsplit_once(')')?.1, 11, 4)?;
        let memory = file("meminfo");
        // Linux doesn't count the cache of ZFS as available.
        let zfs = file("spl/kstat/zfs/arcstats");
        let cache =
            field(&zfs, "size ", 1).zip(field(&zfs, "c_min ", 1)).map_or(0, |(all, kept)| all.saturating_sub(kept));
        Some(Self {
            cores: stat.lines().skip(1).filter(|line| line.starts_with("cpu")).count() as u64,
            cpu_time: Duration::from_millis((ticks.saturating_sub(own_ticks) * 1000).checked_div(ticks_per_second)?),
            memory: field(&memory, "MemTotal:", 0)? << 10,
            available: (field(&memory, "MemAvailable:", 0)? << 10) + cache,
            own_memory: field(&file("self/status"), "RssAnon:", 0)? << 10,
        })
    }
}

fn field(text: &str, name: &str, position: usize) -> Option<u64> {
    sum(text.lines().find_map(|line| line.strip_prefix(name))?, position, 1)
}

fn sum(words: &str, from: usize, count: usize) -> Option<u64> {
    words.split_whitespace().skip(from).take(count).map(|word| word.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_omit_this_process_stolen_time_and_the_cache_of_zfs() {
        let file = |name: &str| match name {
            "stat" => "cpu  500 100 200 9000 70 7 7 700 0 0\ncpu0 1\ncpu1 1\nintr 5\n",
            "self/stat" => "7 (a) b) S 1 7 7 0 -1 4194304 9 9 9 9 40 30 20 10 20 0",
            "self/status" => "VmRSS:\t 9 kB\nRssAnon:\t 1 kB\n",
            "meminfo" => "MemTotal:   16 kB\nMemFree: 1 kB\nMemAvailable:  4 kB\n",
            _ => "c_min   4   1024\nsize   4   3072\n",
        };
        let cpu_time = Duration::from_secs(7);
        let expected = Totals { cores: 2, cpu_time, memory: 16 << 10, available: 6 << 10, own_memory: 1 << 10 };
        assert_eq!(Totals::parse(|name| file(name).to_owned(), 100), Some(expected));
        assert_eq!(Totals::parse(|_| String::new(), 100), None);
        assert!(Totals::read().is_some());
    }
}
