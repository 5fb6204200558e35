//! Waits for the processes that a task has left running, and tells unfinished work from idle servers.
//!
//! On the user's machine, the first would go on to write results. The second, such as `Xvfb` or `ssh-agent`, would only wait for
//! clients that no longer come.

use std::{
    collections::BTreeSet,
    fs, io,
    time::{Duration, Instant},
};

use crate::{
    clock,
    family::{Family, Member, names},
};

/// The time in which leftover processes must finish. It is limited because some never do, such as `tail -f`.
const FINISH_GRACE: Duration = Duration::from_secs(10);
/// The time that processes get in any case, as the readers of a program's output need. A server must be idle for as long.
pub(crate) const EXIT_GRACE: Duration = Duration::from_millis(500);
/// The clock ticks of processor time, usually of 10 ms, that the timers of idle servers may use in that time.
const IDLE_TICKS: u64 = 1;
/// The tables of sockets in `/proc/net`, each with the value that its fourth column has for listeners, and the column of the inode.
const SOCKET_TABLES: [(&str, &str, usize); 3] = [("unix", "00010000", 6), ("tcp", "0A", 9), ("tcp6", "0A", 9)];

/// The processes that are still running after the wait.
#[derive(Default)]
pub(crate) struct Leftovers {
    pub(crate) members: Vec<Member>,
    pub(crate) are_idle_servers: bool,
}

impl Leftovers {
    /// Waits until a deadline, whatever the processes are.
    pub(crate) fn at(deadline: Instant, family: &Family) -> Self {
        Self { members: family.wait_until(deadline), are_idle_servers: false }
    }

    /// Waits until only idle servers are left, the grace period is over, or the task `must_halt`.
    pub(crate) fn after_grace(family: &Family, must_halt: impl Fn() -> bool) -> Self {
        let deadline = clock::now() + FINISH_GRACE;
        let mut members = family.members();
        while !members.is_empty() && clock::now() < deadline && !must_halt() {
            let before = std::mem::replace(&mut members, family.wait_until(clock::now() + EXIT_GRACE));
            if !members.is_empty() && are_idle(&before, &members) && are_servers(family, &members) {
                return Self { members, are_idle_servers: true };
            }
        }
        Self { members, are_idle_servers: false }
    }

    /// Returns whether killing them loses work.
    pub(crate) const fn are_unfinished(&self) -> bool {
        !self.members.is_empty() && !self.are_idle_servers
    }

    /// Returns the note of the task's result.
    pub(crate) fn summary(&self, has_survivors: bool) -> String {
        if has_survivors {
            "leftover processes couldn't be killed, so results may be incomplete".to_owned()
        } else if self.are_idle_servers {
            format!("stopped the idle servers that a task left running ({})", names(&self.members))
        } else {
            "leftover processes were killed, so results may be incomplete".to_owned()
        }
    }

    /// Returns the line for the standard error of a task whose unfinished processes were killed.
    pub(crate) fn advice(&self) -> String {
        format!(
            "killed processes that were still running after the command had ended ({}): end the script with `wait` to \
             let them finish, or stop them with `kill`",
            names(&self.members)
        )
    }
}

fn are_idle(before: &[Member], now: &[Member]) -> bool {
    let ids = |members: &[Member]| BTreeSet::from_iter(members.iter().map(|member| member.id));
    let ticks = |members: &[Member]| members.iter().map(|member| member.ticks).sum::<u64>();
    ids(before) == ids(now) && now.iter().all(|member| member.is_asleep) && ticks(now) <= ticks(before) + IDLE_TICKS
}

/// Returns whether each process listens at a socket, or is above or below one that does, or reads the output of any of those.
fn are_servers(family: &Family, members: &[Member]) -> bool {
    let sockets = listening_sockets();
    let listeners = Vec::from_iter(members.iter().filter(|member| listens(family, member, &sockets)));
    let is_related = |member: &Member, listener: &Member| {
        member.id == listener.id || member.descends_from(listener, members) || listener.descends_from(member, members)
    };
    let (mut servers, mut others): (Vec<_>, Vec<_>) =
        members.iter().partition(|member| listeners.iter().any(|listener| is_related(member, listener)));
    while let Some(reader) = others.iter().position(|other| servers.iter().any(|server| other.reads_from(server))) {
        servers.push(others.swap_remove(reader));
    }
    others.is_empty()
}

fn listens(family: &Family, member: &Member, sockets: &BTreeSet<String>) -> bool {
    let targets = fs::read_dir(format!("/proc/{}/fd", member.id))
        .and_then(|files| files.map(|file| fs::read_link(file?.path())).collect::<io::Result<Vec<_>>>());
    match targets {
        Ok(targets) => targets.iter().any(|target| sockets.contains(&*target.to_string_lossy())),
        // `ssh-agent` and the servers of other users hide their files. They are recognised by having become daemons.
        Err(error) => error.kind() == io::ErrorKind::PermissionDenied && member.group != family.leader.as_raw_pid(),
    }
}

/// Returns the sockets that accept connections, as the links in `/proc/ID/fd` name them.
fn listening_sockets() -> BTreeSet<String> {
    let mut sockets = BTreeSet::new();
    for (table, listening, inode_column) in SOCKET_TABLES {
        for line in fs::read(format!("/proc/net/{table}")).unwrap_or_default().split(|byte| *byte == b'\n') {
            let line = String::from_utf8_lossy(line);
            let columns = Vec::from_iter(line.split_whitespace());
            if columns.get(3) == Some(&listening) {
                sockets.extend(columns.get(inode_column).map(|inode| format!("socket:[{inode}]")));
            }
        }
    }
    sockets
}
