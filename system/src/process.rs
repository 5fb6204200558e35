//! Sets the limits of this process.

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::IS_LINUX;

/// macOS reports no maximum for open files, but may refuse more than this.
const OPEN_MAX: u64 = 10_240;

/// Returns the highest limit of open files that this process can set.
pub fn most_open_files() -> Option<u64> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if IS_LINUX { maximum } else { Some(maximum.unwrap_or(OPEN_MAX).min(OPEN_MAX).max(current?)) }
}

/// Limits the memory that this process can allocate. macOS has no such limit.
pub fn limit_memory(bytes: u64) -> io::Result<()> {
    if IS_LINUX { lower(Resource::Data, bytes) } else { Ok(()) }
}

/// Makes the system send `SIGXCPU` once this process has used that much processor time.
pub fn limit_cpu_time(seconds: u64) -> io::Result<()> {
    lower(Resource::Cpu, seconds)
}

/// Sets only the soft limit: at the hard limit of time, the signal would not tell the reason.
fn lower(resource: Resource, limit: u64) -> io::Result<()> {
    let maximum = getrlimit(resource).maximum;
    Ok(setrlimit(resource, Rlimit { current: Some(limit.min(maximum.unwrap_or(limit))), maximum })?)
}

/// Asks the system to write no core file if this process crashes.
pub fn forgo_core_dump() {
    let _ = lower(Resource::Core, 0);
    // Linux ignores the limit if it passes core files to a program.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable);
}

/// Asks Linux to kill this process first when the machine runs out of memory.
pub fn volunteer_for_oom_kill() {
    let _ = std::fs::write("/proc/self/oom_score_adj", "1000");
}

/// Ends this process when its parent ends.
pub fn end_with_parent() {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL));
    #[cfg(not(target_os = "linux"))]
    let _ = std::thread::Builder::new().spawn(|| {
        // The first process adopts orphans.
        while std::os::unix::process::parent_id() != 1 {
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        std::process::exit(1);
    });
}
