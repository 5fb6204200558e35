//! Runs one program: copies its output to files, and stops it with all its children when its time is over or nobody needs it.

use std::{
    collections::BTreeSet,
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::{
        fd::OwnedFd,
        unix::{fs::MetadataExt as _, process::CommandExt as _},
    },
    path::Path,
    process::{Command, Stdio},
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use kernel::Span;
use rear_proto::{
    tasks::{KEY_VARIABLE, SHELL_PROGRAM, STOP_GRACE},
    workload::Cause,
};
use rustix::{
    buffer::spare_capacity,
    event::{PollFd, PollFlags, Timespec, poll},
    io::read,
    process::{Pid, Signal, WaitStatus},
};

use crate::{
    archive::STREAMS,
    clock,
    command::Invocation,
    diagnosis,
    family::{Family, KILL_TIMEOUT, OpenFiles, Others, names},
    leftovers::{EXIT_GRACE, Leftovers},
    memory_kills::{Kill, KillWatch},
    meter::{Meter, Use},
    pause::Pause,
    program::own_command,
    reaping, unmanaged,
};

/// The pause between two checks of a program's limits.
const CHECK_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };
/// How long the output of an ended program may still arrive from children that have left its group.
const LAST_OUTPUT: Duration = Duration::from_millis(200);
/// The grace period at the disk limit. It is short because the program may keep writing.
const DISK_GRACE: Duration = Duration::from_secs(3);
/// The last of this many parts of a grace period is for processes whose parent hasn't passed on the signal.
const GRACE_PARTS: u32 = 3;
/// The shortest pause between two measurements of memory.
const MEMORY_INTERVAL: Duration = Duration::from_millis(20);
/// The same without a control group, where each measurement reads files of all processes.
const UNMANAGED_MEMORY_INTERVAL: Duration = Duration::from_millis(100);
/// The largest pipe that Linux allows by default, so that one read empties it.
const MAX_PIPE: usize = 1 << 20;
/// The exit codes of shells for a program that is missing, and for one that can't be started.
pub(crate) const NOT_FOUND: i32 = 127;
pub(crate) const NOT_EXECUTABLE: i32 = 126;
/// The exit code of a task whose command has succeeded, but whose other processes were killed before they could finish.
const UNFINISHED: i32 = 1;
/// Shells add this to the number of the signal that has ended a program.
pub(crate) const SIGNALLED: i32 = 128;

/// Why a program must end early.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Halt {
    /// Nobody needs its result.
    Cancel,
    /// Its borrower or its provider stops it, with this grace period.
    Interrupt(Span),
    DiskLimit,
}

/// A program with its surroundings.
pub(crate) struct Process<'a> {
    pub(crate) invocation: Invocation,
    pub(crate) folder: Option<&'a Path>,
    pub(crate) stdin: Option<&'a Path>,
    /// The folder for its output.
    pub(crate) output: &'a Path,
    pub(crate) time: Option<Duration>,
    pub(crate) halt: &'a (dyn Fn() -> Option<Halt> + Sync),
    pub(crate) pause: &'a Pause,
    /// Whether its children go on after its end, such as a server that a setup has started.
    pub(crate) keeps_children: bool,
    /// Whether the daemons that it starts count as its children.
    pub(crate) owns_daemons: bool,
}

#[derive(Default)]
pub(crate) struct Ended {
    /// `Lost` after an interruption.
    pub(crate) failure: Option<Cause>,
    /// Whether it was interrupted because the machine ran out of memory.
    pub(crate) is_shortage: bool,
    /// Its processes, if it has started.
    pub(crate) family: Option<Family>,
    /// Whether some of them couldn't be killed.
    pub(crate) has_survivors: bool,
    pub(crate) peak_memory: Option<u64>,
    pub(crate) used: Use,
    /// `None` unless the worker has stopped it: an error or a crash may have come in the middle of any write.
    pub(crate) cut: Option<Cut>,
    pub(crate) has_resumed: bool,
    /// How it has differed from a local run.
    pub(crate) notes: Vec<String>,
}

/// The files that a program was writing when the worker signalled it.
#[derive(Default)]
pub(crate) struct Cut {
    pub(crate) open: OpenFiles,
    /// Those whose process had no chance to finish them.
    pub(crate) killed: OpenFiles,
}

impl Cut {
    fn add_killed(&mut self, files: OpenFiles) {
        self.open.add(files.clone());
        self.killed.add(files);
    }
}

/// A running program, as the thread sees it that copies its output.
struct Watched<'a> {
    family: &'a Family,
    pause: &'a Pause,
    kills: KillWatch<'static>,
    began: Instant,
    /// Whether its first process has exited.
    has_exited: &'a AtomicBool,
    /// Whether nobody waits for its other processes any more.
    has_ended: &'a AtomicBool,
    stop: &'a OnceLock<Stop>,
    /// The processes that get SIGTERM once the program above them has exited.
    spared: BTreeSet<i32>,
    cut: Cut,
    peak_memory: Option<u64>,
}

/// Why the worker stops a program, and when it kills it.
struct Stop {
    cause: Cause,
    grace: Duration,
    deadline: Instant,
}

impl Watched<'_> {
    /// Asks the program to exit, or kills it if it gets no time. Only the first cause counts.
    fn stop(&mut self, cause: Cause, grace: Duration) {
        self.pause.detach();
        let is_first = self.stop.set(Stop { cause, grace, deadline: clock::now() + grace }).is_ok();
        if grace.is_zero() {
            self.cut.add_killed(self.family.written_files());
            self.family.signal(Signal::KILL);
        } else if is_first {
            self.cut = Cut { open: self.family.written_files(), killed: self.family.unguarded_files() };
            self.spared = self.family.terminate();
        }
    }
}

impl Process<'_> {
    pub(crate) fn run(&self) -> io::Result<Ended> {
        let unstarted = |code| Ended { failure: Some(Cause::Exited(code)), ..Ended::default() };
        let Some((program, args)) = self.invocation.words.split_first() else {
            note(self.output, "the image has no command: add the command to run after `--`")?;
            return Ok(unstarted(NOT_FOUND));
        };
        let mut command =
            if program == SHELL_PROGRAM { own_command(std::slice::from_ref(program))? } else { Command::new(program) };
        command.args(args).envs(self.invocation.variables.iter().cloned()).env_remove(KEY_VARIABLE);
        unmanaged::remove_prompt(&mut command);
        self.folder.map(|folder| command.current_dir(folder));
        reaping::reap_orphans();
        let others = self.owns_daemons.then(Others::now).flatten();
        let meter = Meter::start();
        let kills = KillWatch::new(Path::new("/sys/fs/cgroup"));
        let stdin = self.stdin.map(File::open).transpose()?.map_or_else(Stdio::null, Stdio::from);
        let spawned = command.stdin(stdin).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).spawn();
        let mut child = match spawned {
            Ok(child) => child,
            Err(error) => {
                let path = self.folder.unwrap_or(Path::new("")).join(program);
                let why = if program.contains('/') { diagnosis::not_started(&path, &error) } else { error.to_string() };
                note(self.output, &format!("cannot start {program}: {why}"))?;
                return Ok(unstarted(if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE }));
            }
        };
        let pid = Pid::from_child(&child);
        // Linux then kills the task before the worker.
        let _ = fs::write(format!("/proc/{}/oom_score_adj", child.id()), "1000");
        let pipes = [child.stdout.take().map(OwnedFd::from), child.stderr.take().map(OwnedFd::from)];
        let family = Family { leader: pid, others };
        let ended = self.supervise(&family, pipes.map(|pipe| pipe.map(File::from)), kills)?;
        Ok(Ended { family: Some(family), used: meter.read(), ..ended })
    }

    /// Returns whether the program holds the user's terminal. She then sees it herself if one of her commands runs out of memory.
    fn is_shell(&self) -> bool {
        self.invocation.words.first().is_some_and(|program| program == SHELL_PROGRAM)
    }

    /// Waits for a started program.
    fn supervise(&self, family: &Family, pipes: [Option<File>; 2], kills: KillWatch<'static>) -> io::Result<Ended> {
        let has_exited = &AtomicBool::new(false);
        let has_ended = &AtomicBool::new(false);
        let stop = &OnceLock::new();
        let began = clock::now();
        let mut cut = OpenFiles::default();
        self.pause.attach(family.clone());
        let mut watched = Watched {
            family,
            pause: self.pause,
            kills,
            began,
            has_exited,
            has_ended,
            stop,
            spared: BTreeSet::new(),
            cut: Cut::default(),
            peak_memory: None,
        };
        let (status, leftovers, halt) = thread::scope(|scope| {
            let watcher = thread::Builder::new().spawn_scoped(scope, || self.watch(&mut watched, pipes))?;
            let may_exit = || stop.get().is_none_or(|stop| clock::now() < stop.deadline + KILL_TIMEOUT);
            let status = reaping::wait_while(family.leader, may_exit);
            self.pause.detach();
            if unmanaged::memory_limit().is_some() && stop.get().is_none() {
                unmanaged::await_own_signal(status.as_ref().ok().copied().flatten(), clock::now() - began);
                if let Some(Halt::Interrupt(grace)) = (self.halt)() {
                    let grace = grace.to_std();
                    let _ = stop.set(Stop { cause: Cause::Lost, grace, deadline: clock::now() + grace });
                }
            }
            let mut halt = (self.halt)();
            has_exited.store(true, Ordering::Relaxed);
            let has_succeeded = matches!(&status, Ok(Some(status)) if status.exit_status() == Some(0));
            let leftovers = match stop.get() {
                _ if self.keeps_children => Leftovers::default(),
                Some(stop) => Leftovers::at(stop.deadline, family),
                None if has_succeeded && !self.is_shell() => Leftovers::after_grace(family, || (self.halt)().is_some()),
                None => Leftovers::at(clock::now() + EXIT_GRACE, family),
            };
            if !leftovers.members.is_empty() {
                halt = halt.or_else(self.halt);
                cut = family.written_files();
                family.kill();
            }
            has_ended.store(true, Ordering::Relaxed);
            watcher.thread().unpark();
            io::Result::Ok((status?, leftovers, halt))
        })?;
        let survivors = if leftovers.members.is_empty() { Vec::new() } else { family.members() };
        let has_survivors = !survivors.is_empty();
        if has_survivors {
            note(self.output, &format!("cannot kill processes that the task left running ({})", names(&survivors)))?;
        }
        let kill = watched.kills.check(clock::now(), watched.peak_memory);
        let is_shortage = kill == Some(Kill::Shortage);
        let lacked_memory = kill == Some(Kill::OwnLimit) && !self.is_shell();
        if is_shortage {
            note(self.output, diagnosis::SHORTAGE)?;
        }
        if lacked_memory {
            note(self.output, &diagnosis::out_of_memory(diagnosis::memory_limit()))?;
        }
        let failure = match stop.get() {
            Some(stop) => Some(stop.cause),
            // A machine that shuts down signals the program along with the worker.
            None if matches!(halt, Some(Halt::Interrupt(_))) => Some(Cause::Lost),
            None if is_shortage => Some(Cause::Lost),
            None if lacked_memory => Some(Cause::OutOfMemory),
            None => self.judge(status, &leftovers, has_survivors)?,
        };
        let is_overdue =
            |stop: &Stop| stop.cause == Cause::Lost && !stop.grace.is_zero() && stop.deadline <= clock::now();
        let was_too_slow = !self.keeps_children && stop.get().is_some_and(is_overdue);
        if was_too_slow {
            note(self.output, diagnosis::TOO_SLOW)?;
        }
        watched.cut.add_killed(cut);
        let is_orderly = kill.is_none() && !has_survivors && stop.get().is_some();
        let peak_memory = lacked_memory.then(diagnosis::memory_limit).flatten().or(watched.peak_memory);
        let mut notes = Vec::new();
        if was_too_slow {
            notes.push(diagnosis::TOO_SLOW.to_owned());
        } else if !leftovers.members.is_empty() && failure != Some(Cause::Lost) {
            notes.push(leftovers.summary(has_survivors));
        }
        Ok(Ended {
            has_resumed: false,
            failure,
            is_shortage: is_shortage && failure == Some(Cause::Lost),
            family: None,
            has_survivors,
            peak_memory,
            used: Use::default(),
            cut: is_orderly.then_some(watched.cut),
            notes,
        })
    }

    /// Returns the failure of a program that has ended by itself, and notes what its exit code doesn't show.
    fn judge(
        &self,
        status: Option<WaitStatus>,
        leftovers: &Leftovers,
        has_survivors: bool,
    ) -> io::Result<Option<Cause>> {
        if leftovers.are_unfinished() && !has_survivors {
            note(self.output, &leftovers.advice())?;
        }
        if let Some(signal) = status.and_then(WaitStatus::terminating_signal) {
            return note(self.output, &diagnosis::killed_by(signal)).map(|()| Some(Cause::Exited(SIGNALLED + signal)));
        }
        Ok(match status.and_then(WaitStatus::exit_status) {
            Some(0) if leftovers.are_unfinished() && !self.is_shell() => Some(Cause::Exited(UNFINISHED)),
            Some(0) => None,
            Some(code) => Some(Cause::Exited(code)),
            None => Some(Cause::Crashed),
        })
    }

    /// Stops the program if its time is over, or it must halt.
    fn enforce_limits(&self, watched: &mut Watched<'_>) {
        if !watched.spared.is_empty() {
            let is_late =
                watched.stop.get().is_some_and(|stop| stop.deadline <= clock::now() + stop.grace / GRACE_PARTS);
            watched.spared = watched.family.terminate_spared(&watched.spared, is_late);
        }
        let is_overdue = watched.stop.get().is_some_and(|stop| stop.deadline <= clock::now());
        match if is_overdue { Some(Halt::Cancel) } else { (self.halt)() } {
            Some(Halt::Cancel) => watched.stop(Cause::Lost, Duration::ZERO),
            _ if watched.has_exited.load(Ordering::Relaxed) => {}
            Some(Halt::Interrupt(grace)) => watched.stop(Cause::Lost, grace.to_std()),
            Some(Halt::DiskLimit) => watched.stop(Cause::DiskLimit, DISK_GRACE),
            None if self.time.is_some_and(|time| clock::now() - watched.began > time) => {
                watched.stop(Cause::TimeLimit, STOP_GRACE.to_std());
            }
            None => {}
        }
    }

    /// Copies the output until the program has ended.
    fn watch(&self, watched: &mut Watched<'_>, mut pipes: [Option<File>; 2]) {
        let Watched { began, has_ended, .. } = *watched;
        let mut files = [None, None];
        let mut buffer = Vec::with_capacity(MAX_PIPE);
        let mut ended_at = None;
        let mut next_measurement = began;
        loop {
            self.pause.count_read();
            let is_open = pipes.iter().any(Option::is_some);
            if has_ended.load(Ordering::Relaxed) {
                if !is_open || clock::now() - *ended_at.get_or_insert_with(clock::now) > LAST_OUTPUT {
                    break;
                }
            } else {
                self.enforce_limits(watched);
            }
            if clock::now() >= next_measurement {
                watched.peak_memory = watched.peak_memory.max(diagnosis::memory_used());
                // The task can no longer succeed, and might wait for the killed process for ever.
                if next_measurement > began && !watched.has_exited.load(Ordering::Relaxed) {
                    match watched.kills.check(clock::now(), watched.peak_memory) {
                        Some(Kill::OwnLimit) if self.is_shell() => unmanaged::kill_largest(),
                        Some(Kill::OwnLimit) if watched.kills.is_up_to_worker() => {
                            watched.stop(Cause::OutOfMemory, Duration::ZERO);
                        }
                        Some(Kill::OwnLimit) => watched.stop(Cause::OutOfMemory, STOP_GRACE.to_std()),
                        // The machine needs the memory now, and a damaged task must not save a checkpoint.
                        Some(Kill::Shortage) => watched.stop(Cause::Lost, Duration::ZERO),
                        None => {}
                    }
                }
                let interval =
                    if watched.kills.is_up_to_worker() { UNMANAGED_MEMORY_INTERVAL } else { MEMORY_INTERVAL };
                next_measurement = clock::now() + interval;
            }
            if !is_open {
                // The pipes close a moment before the end, unless the program has closed them itself.
                thread::park_timeout(LAST_OUTPUT / 10);
                continue;
            }
            for stream in readable(&pipes) {
                buffer.clear();
                let count =
                    pipes[stream].as_ref().and_then(|pipe| read(pipe, spare_capacity(&mut buffer)).ok()).unwrap_or(0);
                if count == 0 {
                    pipes[stream] = None;
                } else if self.write(&mut files[stream], stream, &buffer).is_err() {
                    watched.stop(Cause::DiskLimit, Duration::ZERO);
                }
            }
        }
        // Children that go on would die of a closed pipe.
        for mut pipe in pipes.into_iter().flatten() {
            let _ = thread::Builder::new().spawn(move || io::copy(&mut pipe, &mut io::stderr()));
        }
    }

    /// Appends output to the file of its stream, which the first bytes create.
    fn write(&self, file: &mut Option<File>, stream: usize, bytes: &[u8]) -> io::Result<()> {
        // The output of a setup is no part of the task's standard output.
        let stream = if self.keeps_children { 1 } else { stream };
        match file {
            Some(file) => file.write_all(bytes),
            None => file.insert(append(self.output, stream)?).write_all(bytes),
        }
    }
}

pub(crate) fn append(output: &Path, stream: usize) -> io::Result<File> {
    open_stream(&output.join(STREAMS[stream]))
}

/// Opens a stream to change it. If a packed checkpoint links to its file, the stream gets a copy.
fn open_stream(path: &Path) -> io::Result<File> {
    let open = || OpenOptions::new().create(true).read(true).append(true).open(path);
    let mut file = open()?;
    if file.metadata()?.nlink() <= 1 {
        return Ok(file);
    }
    fs::remove_file(path)?;
    let mut copy = open()?;
    io::copy(&mut file, &mut copy).map(|_| copy)
}

/// Adds a line of the worker to the standard error of a task.
pub(crate) fn note(output: &Path, text: &str) -> io::Result<()> {
    writeln!(append(output, 1)?, "tombolo: {text}")
}

/// Waits a moment, and returns the pipes that have bytes or have ended.
fn readable(pipes: &[Option<File>; 2]) -> Vec<usize> {
    let (streams, mut polled): (Vec<_>, Vec<_>) = pipes
        .iter()
        .enumerate()
        .filter_map(|(at, pipe)| Some((at, PollFd::new(pipe.as_ref()?, PollFlags::IN))))
        .unzip();
    let _ = poll(&mut polled, Some(&CHECK_INTERVAL));
    streams.into_iter().zip(polled).filter(|(_, polled)| !polled.revents().is_empty()).map(|(at, _)| at).collect()
}
