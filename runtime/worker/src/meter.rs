//! Measures the processor time and the GPU memory of a task.

use std::{
    collections::BTreeMap,
    io::{BufRead as _, BufReader},
    os::unix::process::CommandExt as _,
    path::Path,
    process::{Command, Stdio},
    thread,
};

use parking_lot::Mutex;
use procfs_core::{FromRead as _, process::Stat};
use rear_proto::tasks::{Card, GPU_VARIABLE};
use serde::{Deserialize, Serialize};

use crate::{kernel_files, unmanaged};

/// The unit of times in `/proc`, on all architectures that have workers.
const TICK_MS: u64 = 10;
/// The file of each version of control groups, with its key and that key's units in a millisecond.
const THROTTLING: [(&str, &str, u64); 2] = [
    ("/sys/fs/cgroup/cpu.stat", "throttled_usec ", 1000),
    ("/sys/fs/cgroup/cpu/cpu.stat", "throttled_time ", 1_000_000),
];
/// The second is where some clusters mount it.
const NVIDIA_SMI: [&str; 2] = ["nvidia-smi", "/usr/local/nvidia/bin/nvidia-smi"];
const QUERY: [&str; 3] =
    ["--query-compute-apps=gpu_uuid,pid,used_memory", "--format=csv,noheader,nounits", "--loop-ms=500"];

static GPU_MEMORY: Mutex<GpuMemory> = Mutex::new(GpuMemory { latest: BTreeMap::new(), peak: None });

/// What a run of a task has used, besides memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Use {
    /// The processor time of its processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_ms: Option<u64>,
    /// The further processor time that they would have used without a limit on cores.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub throttled_ms: Option<u64>,
    /// The most bytes that they have had on GPUs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_gpu_memory: Option<u64>,
}

impl Use {
    pub(crate) fn is_unknown(&self) -> bool {
        *self == Self::default()
    }
}

/// The counters at the start of a task.
pub(crate) struct Meter(Use);

struct GpuMemory {
    /// The bytes of each process on each card.
    latest: BTreeMap<(u32, String), u64>,
    peak: Option<u64>,
}

impl Meter {
    pub(crate) fn start() -> Self {
        GPU_MEMORY.lock().peak = None;
        Self(counters())
    }

    pub(crate) fn read(&self) -> Use {
        let now = counters();
        let since = |now: Option<u64>, before: Option<u64>| now?.checked_sub(before?);
        Use {
            cpu_ms: since(now.cpu_ms, self.0.cpu_ms),
            throttled_ms: since(now.throttled_ms, self.0.throttled_ms).filter(|ms| *ms > 0),
            peak_gpu_memory: GPU_MEMORY.lock().peak,
        }
    }
}

fn counters() -> Use {
    // The worker waits for all processes that have no other parent, and so inherits their times.
    let stat = kernel_files::read("/proc/self/stat").and_then(|text| Stat::from_read(text.as_bytes()).ok());
    let ticks = stat.and_then(|stat| u64::try_from(stat.cutime + stat.cstime).ok());
    let throttled = |(file, key, units): &(&str, &str, u64)| {
        let text = kernel_files::read(file)?;
        Some(text.lines().find_map(|line| line.strip_prefix(key))?.parse::<u64>().ok()? / units)
    };
    // Without an engine, the control group is that of other programs, too.
    let throttled_ms = if unmanaged::memory_limit().is_none() { THROTTLING.iter().find_map(throttled) } else { None };
    Use { cpu_ms: ticks.map(|ticks| ticks * TICK_MS), throttled_ms, peak_gpu_memory: None }
}

/// Returns the kind of this container's GPUs, if it has any.
pub(crate) fn card() -> Option<Card> {
    serde_json::from_str(&std::env::var(GPU_VARIABLE).ok()?).ok()
}

/// Begins to follow the memory on NVIDIA's cards. One process does that for all tasks, so that no task counts it among its own.
pub(crate) fn watch_gpus() {
    if card().is_none() {
        return;
    }
    let start = |program| {
        let mut command = Command::new(program);
        command.args(QUERY).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        command.process_group(0).spawn().ok()?.stdout
    };
    let Some(output) = NVIDIA_SMI.into_iter().find_map(start) else { return };
    let follow = move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            GPU_MEMORY.lock().note(&line, |process| Path::new(&format!("/proc/{process}")).exists());
        }
    };
    // A task also runs without this figure.
    let _ = thread::Builder::new().spawn(follow);
}

impl GpuMemory {
    /// Adds a line of `nvidia-smi`, which may also list the processes of other containers on the card.
    fn note(&mut self, line: &str, is_running_here: impl Fn(u32) -> bool) {
        let [card, process, mebibytes] = line.split(',').map(str::trim).collect::<Vec<_>>()[..] else { return };
        let (Ok(process), Ok(mebibytes)) = (process.parse(), mebibytes.parse::<u32>()) else { return };
        self.latest.insert((process, card.to_owned()), u64::from(mebibytes) << 20);
        self.latest.retain(|(process, _), _| is_running_here(*process));
        self.peak = self.peak.max(self.latest.values().copied().reduce(u64::saturating_add));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peak_adds_up_the_live_processes_of_this_container() {
        let mut memory = GpuMemory { latest: BTreeMap::new(), peak: None };
        for line in ["GPU-a, 900, 5000", "GPU-a, 7, [N/A]", "No devices were found"] {
            memory.note(line, |process| process < 10);
        }
        assert_eq!(memory.peak, None);
        for line in ["GPU-a, 7, 100", "GPU-b, 7, 20", "GPU-a, 8, 3", "GPU-a, 7, 50"] {
            memory.note(line, |process| process < 10);
        }
        memory.note("GPU-a, 9, 110", |process| process == 9);
        assert_eq!(memory.peak, Some(123 << 20));
    }
}
