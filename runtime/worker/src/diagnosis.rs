//! Explains why a program couldn't start or was killed, and measures its memory.

use std::{
    fs::File,
    io::{self, Read as _},
    path::Path,
};

use kernel::Quantity;
use rustix::process::Signal;

use crate::{kernel_files, unmanaged};

pub(crate) const SHORTAGE: &str =
    "the provider's machine ran out of memory and killed a task that was within its own limit";
const MEMORY_LIMITS: [&str; 2] = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];
const MEMORY_STATS: [&str; 2] = ["/sys/fs/cgroup/memory.stat", "/sys/fs/cgroup/memory/memory.stat"];
/// The most bytes of a script's first line that Linux reads.
const FIRST_LINE: u64 = 256;

/// The note for an interrupted task that has used up its grace period.
pub(crate) const TOO_SLOW: &str = "the task didn't exit in time after SIGTERM and was killed, so it loses all work since its \
    last checkpoint: save checkpoints regularly, or ask the provider for more time (`tombolo lend --notice`)";

fn read_any(files: [&str; 2]) -> String {
    files.iter().find_map(kernel_files::read).unwrap_or_default()
}

/// Returns the bytes that this container uses, without the page cache, which Linux frees before it kills anything.
pub(crate) fn memory_used() -> Option<u64> {
    if let Some(limit) = unmanaged::memory_limit() {
        return Some(unmanaged::memory_used(limit));
    }
    let stats = read_any(MEMORY_STATS);
    let counted = stats
        .lines()
        .filter_map(|line| line.split_once(' '))
        .filter(|entry| matches!(entry.0, "anon" | "rss" | "shmem"));
    counted.filter_map(|(_, bytes)| bytes.parse().ok()).reduce(u64::saturating_add)
}

pub(crate) fn memory_limit() -> Option<u64> {
    unmanaged::memory_limit().or_else(|| read_any(MEMORY_LIMITS).trim().parse().ok())
}

pub(crate) fn out_of_memory(limit: Option<u64>) -> String {
    let limit = limit.map(|bytes| format!(" of {}", Quantity::bytes(bytes)));
    format!("a process ran out of memory and was killed: raise the limit{} with --memory", limit.unwrap_or_default())
}

pub(crate) fn killed_by(signal: i32) -> String {
    let name = match Signal::from_named_raw(signal) {
        Some(Signal::ABORT) => "SIGABRT (aborted)",
        Some(Signal::BUS) => "SIGBUS (bus error)",
        Some(Signal::FPE) => "SIGFPE (arithmetic error)",
        Some(Signal::ILL) => "SIGILL (an instruction that the provider's CPU doesn't have)",
        Some(Signal::KILL) => "SIGKILL",
        Some(Signal::SEGV) => "SIGSEGV (segmentation fault)",
        Some(Signal::TERM) => "SIGTERM",
        _ => &format!("signal {signal}"),
    };
    format!("the program was killed by {name}")
}

/// Linux reports a missing interpreter as if the script itself were missing.
pub(crate) fn not_started(program: &Path, error: &io::Error) -> String {
    let mut start = Vec::new();
    if error.kind() == io::ErrorKind::NotFound {
        let _ = File::open(program).and_then(|file| file.take(FIRST_LINE).read_to_end(&mut start));
    }
    match String::from_utf8_lossy(&start).split('\n').next().and_then(|line| line.strip_prefix("#!")) {
        Some(line) if line.ends_with('\r') => {
            "it has Windows line endings (CRLF): save it with LF, or run dos2unix on it".to_owned()
        }
        Some(line) => {
            format!("the script's interpreter, {}, isn't in the image: choose another image with --image", line.trim())
        }
        None => error.to_string(),
    }
}
