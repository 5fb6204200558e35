//! Finds out whether anybody or anything is using a session's container.

use std::{collections::BTreeMap, fs};

use rustix::process::{Pid, getpid};

/// The clock ticks, of a hundredth of a second, that a process must compute per second to count as work. An editor that was left
/// open or an idle notebook server stays far below this.
const BUSY_TICKS: f64 = 2.0;

/// A process of the container.
pub(super) struct Process {
    pub(super) id: Pid,
    name: String,
    pub(super) session: i32,
    /// The time that it and its ended children have computed.
    ticks: u64,
}

/// The ticks of each process at the last look.
#[derive(Default)]
pub(super) struct Activity(BTreeMap<i32, u64>);

impl Activity {
    /// Returns whether programs have computed in the `seconds` since the last look, or an SSH connection is open.
    pub(super) fn look(&mut self, processes: &[Process], seconds: f64) -> bool {
        let before = std::mem::take(&mut self.0);
        let mut ticks = 0;
        for process in processes {
            let id = process.id.as_raw_pid();
            ticks += process.ticks.saturating_sub(before.get(&id).copied().unwrap_or(0));
            self.0.insert(id, process.ticks);
        }
        ticks as f64 >= BUSY_TICKS * seconds || processes.iter().any(|process| process.name.starts_with("sshd"))
    }
}

/// Returns the running processes, except the worker and the session itself.
pub(super) fn processes() -> Vec<Process> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let process = fs::read_to_string(entry.path().join("stat")).ok().and_then(|line| parse(&line));
        found.extend(process.filter(|process| !process.id.is_init() && process.id != getpid()));
    }
    found
}

fn parse(stat: &str) -> Option<Process> {
    let (id, rest) = stat.split_once(" (")?;
    let (name, rest) = rest.rsplit_once(") ")?;
    let fields: Vec<_> = rest.split(' ').collect();
    if fields.first() == Some(&"Z") {
        return None;
    }
    let ticks = fields.get(11..15)?.iter().filter_map(|field| field.parse::<u64>().ok()).sum();
    let session = fields.get(3)?.parse().ok()?;
    Some(Process { id: Pid::from_raw(id.parse().ok()?)?, name: name.to_owned(), session, ticks })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(name: &str, ticks: u64) -> Process {
        parse(&format!("17 ({name}) S 9 17 9 0 -1 0 0 0 0 0 {ticks} 0 0 0 20 0 1")).unwrap()
    }

    #[test]
    fn computing_and_ssh_count_but_a_waiting_program_does_not() {
        let mut activity = Activity::default();
        assert!(activity.look(&[process("a) (b", 500)], 10.0));
        assert!(!activity.look(&[process("a) (b", 503)], 10.0));
        assert!(activity.look(&[process("a) (b", 600)], 10.0));
        assert!(activity.look(&[process("sshd-session", 0)], 10.0));
        assert_eq!(process("vim", 0).session, 9);
    }
}
