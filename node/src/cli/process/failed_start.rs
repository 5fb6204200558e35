//! Finds out why a daemon in the background has not started. Its log can't say that the disk is full, since it is on that disk.

use std::{fs, path::Path};

use daemon::data_dir::DataDir;

/// The exit code of a Rust program that has panicked.
const PANICKED: i32 = 101;
/// The beginning of the line with which the program reports its error.
const ERROR_PREFIX: &str = "tombolo: ";
/// The size of a test file: too large for a file system to keep it in the entry of its folder.
const PROBE_BYTES: usize = 64 << 10;

/// Returns why a daemon has exited. Its log had `logged_before` bytes when it was started.
pub(super) fn explain(data: &DataDir, logged_before: u64, exit_code: Option<i32>) -> String {
    let log = fs::read(data.log()).unwrap_or_default();
    // The daemon empties a long log.
    let own_part = usize::try_from(logged_before).ok().and_then(|start| log.get(start..)).unwrap_or(&log[..]);
    sentence(&String::from_utf8_lossy(own_part), exit_code, full_disk(data), &data.log())
}

/// Returns the problem and its remedy if the data directory has no room, which may also be due to a quota.
pub(super) fn full_disk(data: &DataDir) -> Option<String> {
    let probe = data.path().join(format!("start-{}.tmp", std::process::id()));
    let written = fs::write(&probe, vec![0_u8; PROBE_BYTES]);
    // The file may not have been created.
    let _ = fs::remove_file(&probe);
    let is_full = written.is_err_and(|error| ledger::is_disk_full(&error));
    let folder = data.path().display();
    is_full.then(|| format!("the disk that holds {folder} is full: free some space, and start the node again"))
}

fn sentence(log: &str, exit_code: Option<i32>, full_disk: Option<String>, log_file: &Path) -> String {
    let last_line = log.lines().last().unwrap_or_default();
    let has_whole_error = last_line.starts_with(ERROR_PREFIX) && log.ends_with('\n');
    match full_disk {
        Some(problem) if !has_whole_error => format!("the daemon did not start: {problem}"),
        // A crash ends with hints about backtraces, which don't name its cause.
        _ if exit_code == Some(PANICKED) => {
            format!("the daemon crashed while starting: see its log in {}", log_file.display())
        }
        _ => format!("the daemon did not start: {}", last_line.trim_start_matches(ERROR_PREFIX)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_full_disk(log: &str, exit_code: i32) -> String {
        sentence(log, Some(exit_code), Some("the disk is full".to_owned()), Path::new("daemon.log"))
    }

    #[test]
    fn full_disk_replaces_a_log_that_is_cut_off() {
        for log in ["", "2027-01-08T20:26:24Z  WARN dae", "INFO started\n", "tombolo: cannot upgr"] {
            assert_eq!(on_full_disk(log, 1), "the daemon did not start: the disk is full");
            assert_eq!(on_full_disk(log, PANICKED), "the daemon did not start: the disk is full");
        }
    }

    #[test]
    fn whole_error_is_shown_even_on_a_full_disk() {
        assert_eq!(on_full_disk("tombolo: the port is taken\n", 1), "the daemon did not start: the port is taken");
    }
}
