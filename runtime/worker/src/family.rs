//! Finds the processes that a program has started, including daemons that have left its process group.

use std::{
    collections::BTreeSet,
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use procfs_core::{FromRead as _, process::Stat};
use rustix::{
    io::Errno,
    process::{Pid, Signal, getpid, kill_process, kill_process_group, test_kill_process},
};

use crate::{clock, command::SHELLS, sqlite, sudo};

/// The pause between two looks at processes that are about to exit.
const EXIT_INTERVAL: Duration = Duration::from_millis(5);
/// The longest wait for killed processes. One that hangs in the kernel may never exit.
pub(crate) const KILL_TIMEOUT: Duration = Duration::from_secs(10);

/// A live process.
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) id: i32,
    pub(crate) parent: i32,
    pub(crate) is_stopped: bool,
    pub(crate) is_asleep: bool,
    /// The processor time of its threads and of the children that it has waited for, in clock ticks.
    pub(crate) ticks: u64,
    pub(crate) group: i32,
    /// The signals that it has handlers for, as bits.
    caught: u64,
}

impl Member {
    const fn catches_stop(&self) -> bool {
        self.caught & (1 << (Signal::TERM.as_raw() - 1)) != 0
    }

    /// Returns whether its standard input is the output of another process.
    pub(crate) fn reads_from(&self, other: &Self) -> bool {
        let pipe = |of: &Self, number: u8| {
            fs::read_link(format!("/proc/{}/fd/{number}", of.id)).ok().filter(|target| target.is_relative())
        };
        pipe(self, 0).is_some_and(|input| [1, 2].into_iter().any(|number| pipe(other, number).as_ref() == Some(&input)))
    }

    /// Returns whether a program above it handles SIGTERM. A training can't finish its step once its data loaders are dead.
    fn is_managed(&self, all: &[Self]) -> bool {
        self.ancestors(all).any(Self::handles_stop)
    }

    pub(crate) fn descends_from(&self, other: &Self, all: &[Self]) -> bool {
        self.ancestors(all).any(|ancestor| ancestor.id == other.id)
    }

    fn ancestors<'a>(&self, all: &'a [Self]) -> impl Iterator<Item = &'a Self> {
        let find = |id| all.iter().find(move |process| process.id == id);
        std::iter::successors(find(self.parent), move |child| find(child.parent)).take(all.len())
    }

    /// Returns whether the worker isn't allowed to signal it.
    fn is_foreign(&self) -> bool {
        Pid::from_raw(self.id).is_some_and(|pid| test_kill_process(pid) == Err(Errno::PERM))
    }

    /// Returns whether it can stop its children itself. A shell can't, since it waits for them before it runs a trap.
    fn handles_stop(&self) -> bool {
        let is_shell = |program: PathBuf| SHELLS.iter().chain(&["busybox"]).any(|shell| program.ends_with(shell));
        self.catches_stop() && !fs::read_link(format!("/proc/{}/exe", self.id)).is_ok_and(is_shell)
    }
}

/// The files that some processes have open for writing.
#[derive(Default, Clone)]
pub(crate) struct OpenFiles {
    pub(crate) known: BTreeSet<PathBuf>,
    /// Those that are also open for reading, unlike the target of a copy.
    pub(crate) updated: BTreeSet<PathBuf>,
    /// Whether a process hides its files, as those of other users do.
    pub(crate) has_unknown: bool,
}

impl OpenFiles {
    fn of(members: impl IntoIterator<Item = Member>) -> Self {
        let mut open = Self::default();
        let is_denied = |error: &io::Error| error.kind() == io::ErrorKind::PermissionDenied;
        for member in members {
            let symlinks = fs::read_dir(format!("/proc/{}/fd", member.id));
            open.has_unknown |= symlinks.as_ref().is_err_and(is_denied);
            let symlinks = symlinks.into_iter().flatten().flatten();
            for symlink in
                symlinks.filter(|symlink| symlink.metadata().is_ok_and(|metadata| metadata.mode() & 0o200 != 0))
            {
                let file = fs::read_link(symlink.path());
                open.has_unknown |= file.as_ref().is_err_and(is_denied);
                let file = file.ok().filter(|file| file.is_file());
                open.updated.extend(
                    file.clone().filter(|_| symlink.metadata().is_ok_and(|metadata| metadata.mode() & 0o400 != 0)),
                );
                open.known.extend(file);
            }
        }
        open
    }

    /// Returns whether a copy of a file might be half written.
    pub(crate) fn may_be_incomplete(&self, file: &Path) -> bool {
        let is_database = || self.updated.contains(file) && sqlite::owns(file);
        (self.known.contains(file) || self.has_unknown && file.is_file()) && !is_database()
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.known.extend(other.known);
        self.updated.extend(other.updated);
        self.has_unknown |= other.has_unknown;
    }
}

/// The process groups from before a program's start.
#[derive(Clone)]
pub(crate) struct Others(BTreeSet<i32>);

/// A program and its descendants.
#[derive(Clone)]
pub(crate) struct Family {
    pub(crate) leader: Pid,
    /// Without these, daemons can't be told from other processes, and don't count.
    pub(crate) others: Option<Others>,
}

impl Others {
    /// Returns `None` unless this is the first process of a container, which inherits all orphans.
    pub(crate) fn now() -> Option<Self> {
        // The worker runs `sudo` in its own group.
        getpid().is_init().then(|| Self(processes().map(|process| process.group).chain([1]).collect()))
    }
}

impl Family {
    pub(crate) fn members(&self) -> Vec<Member> {
        let is_daemon = |member: &Member| {
            member.parent == 1 && self.others.as_ref().is_some_and(|others| !others.0.contains(&member.group))
        };
        let (mut members, mut rest): (Vec<_>, Vec<_>) =
            processes().partition(|process| process.group == self.leader.as_raw_pid() || is_daemon(process));
        while let Some(child) = rest.iter().position(|process| members.iter().any(|parent| parent.id == process.parent))
        {
            members.push(rest.swap_remove(child));
        }
        members
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let members = self.members();
        // Any of them may have exited already.
        let _ = kill_process_group(self.leader, signal);
        signal_each(
            members.iter().filter(|member| member.group != self.leader.as_raw_pid() || member.is_foreign()),
            signal,
        );
    }

    /// Sends SIGTERM to all that aren't needed by a program that handles it. Returns the descendants of such programs.
    pub(crate) fn terminate(&self) -> BTreeSet<i32> {
        let members = self.members();
        let (spared, others): (Vec<_>, Vec<_>) = members.iter().partition(|member| member.is_managed(&members));
        let (catchers, mut others): (Vec<_>, Vec<_>) = others.into_iter().partition(|other| other.catches_stop());
        // The rest of their pipelines, such as `tee`, ends with its input.
        let mut writers = catchers.clone();
        while let Some(reader) = others.iter().position(|other| writers.iter().any(|writer| other.reads_from(writer))) {
            writers.push(others.swap_remove(reader));
        }
        if catchers.len() + others.len() == members.len() {
            // This also reaches a process that is just starting.
            self.signal(Signal::TERM);
        } else {
            // Signal parents first, so that a script can't start its next command.
            let mut meant = [catchers, others].concat();
            meant.sort_by_key(|process| process.id);
            signal_each(meant, Signal::TERM);
        }
        spared.into_iter().map(|process| process.id).collect()
    }

    /// Sends SIGTERM to the spared processes whose program has exited, or to `all` of them. Returns the others.
    pub(crate) fn terminate_spared(&self, spared: &BTreeSet<i32>, all: bool) -> BTreeSet<i32> {
        let members = self.members();
        let spared = members.iter().filter(|member| spared.contains(&member.id));
        let (later, now): (Vec<_>, Vec<_>) = spared.partition(|process| !all && process.is_managed(&members));
        signal_each(now, Signal::TERM);
        later.into_iter().map(|process| process.id).collect()
    }

    /// Returns the files that are being written by processes that SIGTERM kills.
    pub(crate) fn unguarded_files(&self) -> OpenFiles {
        OpenFiles::of(self.members().into_iter().filter(|member| !member.catches_stop()))
    }

    /// Counts the processes whose parents aren't members, such as the main process of each server.
    pub(crate) fn count_roots(&self) -> usize {
        let members = self.members();
        members.iter().filter(|member| members.iter().all(|parent| parent.id != member.parent)).count()
    }

    /// Waits for all to exit, and returns those that are left at the deadline.
    pub(crate) fn wait_until(&self, deadline: Instant) -> Vec<Member> {
        loop {
            let left = self.members();
            if left.is_empty() || clock::now() >= deadline {
                return left;
            }
            thread::sleep(EXIT_INTERVAL);
        }
    }

    /// Kills all, and waits until they are gone.
    pub(crate) fn kill(&self) {
        let deadline = clock::now() + KILL_TIMEOUT;
        while !self.members().is_empty() && clock::now() < deadline {
            self.signal(Signal::KILL);
            thread::sleep(EXIT_INTERVAL);
        }
    }

    /// Fails if any of them has survived a [kill](Self::kill).
    pub(crate) fn ensure_gone(&self) -> io::Result<()> {
        let survivors = self.members();
        if survivors.is_empty() {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "cannot kill leftover processes ({}), so this task wasn't started: make your script stop the processes \
             that it starts, or use an image that runs as root or allows sudo without a password",
            names(&survivors)
        )))
    }

    /// Returns the files to which their standard output and standard error go.
    pub(crate) fn logs(&self) -> BTreeSet<PathBuf> {
        let symlinks =
            self.members().into_iter().flat_map(|member| [1, 2].map(|fd| format!("/proc/{}/fd/{fd}", member.id)));
        symlinks.flat_map(fs::read_link).collect()
    }

    /// Returns the files that they have open for writing.
    pub(crate) fn written_files(&self) -> OpenFiles {
        OpenFiles::of(self.members())
    }
}

pub(crate) fn names(members: &[Member]) -> String {
    Vec::from_iter(members.iter().map(|member| &*member.name).collect::<BTreeSet<_>>()).join(", ")
}

pub(crate) fn signal_each<'a>(members: impl IntoIterator<Item = &'a Member>, signal: Signal) {
    let all = members.into_iter().filter_map(|member| Pid::from_raw(member.id));
    let denied: Vec<_> = all.filter(|pid| kill_process(*pid, signal) == Err(Errno::PERM)).collect();
    sudo::signal(&denied, signal);
}

/// Returns the files that any program in the container has open for writing.
pub(crate) fn all_written_files() -> BTreeSet<PathBuf> {
    OpenFiles::of(processes()).known
}

/// Returns the state of each live process of the container, except the first.
pub(crate) fn live_processes() -> impl Iterator<Item = Stat> {
    fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|entry| {
        let id: i32 = entry.file_name().to_str()?.parse().ok().filter(|id| *id != 1)?;
        Stat::from_file(format!("/proc/{id}/stat")).ok().filter(|stat| !matches!(stat.state, 'Z' | 'X'))
    })
}

fn processes() -> impl Iterator<Item = Member> {
    live_processes().map(|stat| Member {
        name: stat.comm,
        id: stat.pid,
        is_stopped: matches!(stat.state, 'T' | 't'),
        is_asleep: stat.state == 'S',
        ticks: stat.utime + stat.stime + stat.cutime.unsigned_abs() + stat.cstime.unsigned_abs(),
        parent: stat.ppid,
        group: stat.pgrp,
        caught: stat.sigcatch,
    })
}
