//! Finds out whether anybody or anything is using a session's container.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, Write as _},
};

use rustix::process::Pid;
use socket2::Socket;

use crate::{family, kernel_files};

/// The file that gets a byte for each TCP connection to the worker.
const CALLS: &str = "/job/session-calls";
/// The state of an open connection in `/proc/net/tcp`.
const ESTABLISHED: &str = "01";
/// The clock ticks, of a hundredth of a second, that a process must compute per second to count as work. An editor that was left
/// open or an idle notebook server stays far below this.
const BUSY_TICKS: f64 = 2.0;

/// A process of the container.
pub(super) struct Process {
    pub(super) id: Pid,
    pub(super) name: String,
    /// 0 for a command that `exec` has started.
    parent: i32,
    group: i32,
    /// Whether it is the first process of a terminal, such as an interactive shell. Those ignore SIGTERM.
    pub(super) leads_terminal: bool,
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
        ticks as f64 >= BUSY_TICKS * seconds || processes.iter().any(Process::is_ssh)
    }
}

impl Process {
    fn is_ssh(&self) -> bool {
        self.name.starts_with("sshd")
    }
}

/// Tells the user's programs from the helpers of a session.
pub(super) struct Helpers {
    /// The process groups of the setup's servers.
    groups: BTreeSet<i32>,
}

impl Helpers {
    /// Must be called before the shell starts.
    pub(super) fn find() -> Self {
        Self { groups: processes().iter().filter(|process| process.parent == 1).map(|process| process.group).collect() }
    }

    /// Returns the other processes.
    pub(super) fn exclude_from(&self, mut all: Vec<Process>) -> Vec<Process> {
        let mut servers = BTreeSet::new();
        while let Some(server) =
            all.iter().position(|process| self.groups.contains(&process.group) || servers.contains(&process.parent))
        {
            servers.insert(all.swap_remove(server).id.as_raw_pid());
        }
        let scripts: Vec<_> = all.iter().filter(|process| process.is_ssh()).map(|process| process.parent).collect();
        all.retain(|one| !one.is_ssh() && !scripts.contains(&one.id.as_raw_pid()));
        all
    }
}

/// Watches the ports of a session.
pub(super) struct Traffic {
    ports: Vec<u16>,
    /// The connections that programs had accepted at the last look.
    accepted: Option<u64>,
}

impl Traffic {
    pub(super) fn watch(ports: Vec<u16>) -> io::Result<Self> {
        if !ports.is_empty() {
            File::create(CALLS)?;
        }
        Ok(Self { ports, accepted: None })
    }

    /// Returns whether a connection to one of the ports is open, or any has been accepted since the last look. Linux keeps no
    /// trace of a short connection, except in a count for the whole container.
    pub(super) fn look(&mut self) -> bool {
        let table = |name| kernel_files::read(format!("/proc/net/{name}")).unwrap_or_default();
        let calls = fs::metadata(CALLS).map_or(0, |file| file.len());
        !self.ports.is_empty() && self.compare(&table("snmp"), calls, &(table("tcp") + &table("tcp6")))
    }

    fn compare(&mut self, counters: &str, calls: u64, sockets: &str) -> bool {
        let mut rows = counters.lines().filter(|row| row.starts_with("Tcp:")).map(str::split_whitespace);
        let all = rows.next().zip(rows.next()).and_then(|(names, values)| {
            names.zip(values).find(|(name, _)| *name == "PassiveOpens")?.1.parse::<u64>().ok()
        });
        let before = std::mem::replace(&mut self.accepted, all.map(|all| all.saturating_sub(calls)));
        let is_open = |row: &str| {
            matches!(Vec::from_iter(row.split_whitespace())[..], [_, local, _, ESTABLISHED, ..]
                if self.ports.iter().any(|port| local.ends_with(&format!(":{port:04X}"))))
        };
        self.accepted > before || sockets.lines().any(is_open)
    }
}

/// Notes a connection to the worker, so that a session doesn't take it for traffic.
pub(crate) fn count_call(connection: &Socket) {
    if connection.local_addr().is_ok_and(|address| !address.is_unix()) {
        let _ = File::options().append(true).open(CALLS).and_then(|mut file| file.write_all(b"."));
    }
}

/// Returns the running processes, except the worker and the parts of this program that hold and attach terminals or forward ports.
pub(super) fn processes() -> Vec<Process> {
    let mut found = Vec::new();
    for stat in family::live_processes() {
        let Some(id) = Pid::from_raw(stat.pid) else { continue };
        let words = kernel_files::read(format!("/proc/{}/cmdline", stat.pid)).unwrap_or_default();
        if words.split('\0').any(|word| word == "enter-task") {
            continue;
        }
        let leads_terminal = stat.session == stat.pid && stat.tty_nr != 0;
        let ticks = (stat.utime + stat.stime).saturating_add_signed(stat.cutime + stat.cstime);
        found.push(Process { id, name: stat.comm, parent: stat.ppid, group: stat.pgrp, leads_terminal, ticks });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(name: &str, ticks: u64) -> Process {
        let id = Pid::from_raw(17).unwrap();
        Process { id, name: name.to_owned(), parent: 9, group: 17, leads_terminal: false, ticks }
    }

    #[test]
    fn computing_and_ssh_count_but_a_waiting_program_does_not() {
        let mut activity = Activity::default();
        assert!(activity.look(&[process("python", 500)], 10.0));
        assert!(!activity.look(&[process("python", 503)], 10.0));
        assert!(activity.look(&[process("python", 600)], 10.0));
        assert!(activity.look(&[process("sshd-session", 0)], 10.0));
    }

    #[test]
    fn programs_exclude_the_servers_of_the_setup_and_what_carries_connections() {
        let all = [
            (11, "database", 10, 11),
            (10, "server", 1, 8),
            (20, "sh", 0, 20),
            (21, "sshd", 20, 20),
            (22, "rsync", 21, 22),
            (40, "python", 1, 40),
        ]
        .map(|(id, name, parent, group)| Process {
            id: Pid::from_raw(id).unwrap(),
            parent,
            group,
            ..process(name, 0)
        });
        let helpers = Helpers { groups: [8].into() };
        let programs = helpers.exclude_from(all.into());
        assert_eq!(BTreeSet::from_iter(programs.iter().map(|program| &*program.name)), ["python", "rsync"].into());
    }

    #[test]
    fn connections_count_but_listening_and_calls_to_the_worker_do_not() {
        let mut traffic = Traffic { ports: vec![0x22B8], accepted: Some(0) };
        let mut look = |accepted: u64, calls, socket| {
            traffic.compare(&format!("Ip: A\nIp: 7\nTcp: ActiveOpens PassiveOpens\nTcp: 9 {accepted}\n"), calls, socket)
        };
        assert!(!look(0, 0, "0: 00000000:22B8 00000000:0000 0A 0"));
        assert!(!look(3, 3, "0: 0100007F:9000 0100007F:9001 01 0"));
        assert!(look(4, 3, ""));
        assert!(!look(4, 3, ""));
        assert!(look(4, 3, "0: 0100007F:22B8 0100007F:9001 01 0"));
    }
}
