//! Runs one program: copies its output to files, and kills it with all its children when its time is over or nobody needs it.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read as _, Write as _},
    os::{fd::OwnedFd, unix::process::CommandExt as _},
    path::Path,
    process::{Command, Stdio},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

use rear_proto::{tasks::KEY_VARIABLE, workload::Cause};
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
    process::{Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process_group, wait, waitpid},
};

use crate::{archive::STREAMS, clock, command::Invocation};

/// The pause between two checks of a program's limits.
const CHECK_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };
/// How long the output of an ended program may still arrive from children that have left its group.
const LAST_OUTPUT: Duration = Duration::from_millis(200);
/// The files in which Linux counts the processes of this container that it has killed for lack of memory.
const MEMORY_EVENTS: [&str; 2] = ["/sys/fs/cgroup/memory.events", "/sys/fs/cgroup/memory/memory.oom_control"];
/// The exit codes of shells for a program that is missing, and for one that can't be started.
const NOT_FOUND: i32 = 127;
const NOT_EXECUTABLE: i32 = 126;
/// Shells add this to the number of the signal that has ended a program.
const SIGNALLED: i32 = 128;

/// A program with its surroundings.
pub(crate) struct Process<'a> {
    pub(crate) invocation: Invocation,
    pub(crate) folder: Option<&'a Path>,
    /// The folder for its output.
    pub(crate) output: &'a Path,
    pub(crate) time: Option<Duration>,
    pub(crate) is_cancelled: &'a (dyn Fn() -> bool + Sync),
    /// Whether its children go on after its end, such as a server that a setup has started.
    pub(crate) keeps_children: bool,
}

impl Process<'_> {
    /// Runs the program, and returns the cause of its failure.
    pub(crate) fn run(&self) -> io::Result<Option<Cause>> {
        let Some((program, args)) = self.invocation.words.split_first() else {
            note(self.output, "the image has no command: name one after --")?;
            return Ok(Some(Cause::Exited(NOT_FOUND)));
        };
        let mut command = Command::new(program);
        command.args(args).envs(self.invocation.variables.iter().cloned()).env_remove(KEY_VARIABLE);
        self.folder.map(|folder| command.current_dir(folder));
        let (kills, began) = (memory_kills(), clock::now());
        let spawned =
            command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0).spawn();
        let mut child = match spawned {
            Ok(child) => child,
            Err(error) => {
                note(self.output, &format!("cannot start {program}: {error}"))?;
                return Ok(Some(Cause::Exited(if error.kind() == io::ErrorKind::NotFound {
                    NOT_FOUND
                } else {
                    NOT_EXECUTABLE
                })));
            }
        };
        let pid = Pid::from_child(&child);
        // Linux then kills the task before the worker.
        let _ = fs::write(format!("/proc/{}/oom_score_adj", child.id()), "1000");
        let pipes = [child.stdout.take().map(OwnedFd::from), child.stderr.take().map(OwnedFd::from)];
        let has_ended = AtomicBool::new(false);
        let (status, watched) = thread::scope(|scope| {
            let pipes = pipes.map(|pipe| pipe.map(File::from));
            let watcher = thread::Builder::new().spawn_scoped(scope, || self.watch(pid, began, pipes, &has_ended))?;
            let status = wait_for(pid);
            if !self.keeps_children {
                kill(pid);
            }
            has_ended.store(true, Ordering::Relaxed);
            io::Result::Ok((status?, watcher.join().map_err(|_| io::Error::other("a thread has failed"))?))
        })?;
        let code = status.exit_status().or_else(|| Some(SIGNALLED + status.terminating_signal()?));
        Ok(match (watched, code) {
            (Some(cause), _) => Some(cause),
            (None, Some(0)) => None,
            (None, _) if memory_kills() > kills => Some(Cause::OutOfMemory),
            (None, code) => Some(code.map_or(Cause::Crashed, Cause::Exited)),
        })
    }

    /// Copies the output until the program has ended. Returns the cause if this has killed it.
    fn watch(&self, pid: Pid, began: Instant, mut pipes: [Option<File>; 2], has_ended: &AtomicBool) -> Option<Cause> {
        let (mut files, mut buffer) = ([None, None], vec![0; 64 << 10]);
        let (mut cause, mut ended_at) = (None, None);
        loop {
            let is_open = pipes.iter().any(Option::is_some);
            if has_ended.load(Ordering::Relaxed) {
                if !is_open || clock::now() - *ended_at.get_or_insert_with(clock::now) > LAST_OUTPUT {
                    break;
                }
            } else if cause.is_none() {
                let is_late = self.time.is_some_and(|time| clock::now() - began > time);
                cause = is_late.then_some(Cause::TimeLimit).or_else(|| (self.is_cancelled)().then_some(Cause::Lost));
                cause.inspect(|_| kill(pid));
            }
            if !is_open {
                // The pipes close a moment before the end, unless the program has closed them itself.
                thread::sleep(((clock::now() - began) / 20).clamp(Duration::from_micros(50), LAST_OUTPUT / 10));
                continue;
            }
            for stream in readable(&pipes) {
                let count = pipes[stream].as_mut().and_then(|pipe| pipe.read(&mut buffer).ok()).unwrap_or(0);
                if count == 0 {
                    pipes[stream] = None;
                } else if self.write(&mut files[stream], stream, &buffer[..count]).is_err() {
                    cause = Some(Cause::DiskLimit);
                    kill(pid);
                }
            }
        }
        // Children that go on would die of a closed pipe.
        for mut pipe in pipes.into_iter().flatten() {
            let _ = thread::Builder::new().spawn(move || io::copy(&mut pipe, &mut io::stderr()));
        }
        cause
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

fn append(output: &Path, stream: usize) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(output.join(STREAMS[stream]))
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

fn kill(group: Pid) {
    // The group is gone if the program had no children.
    let _ = kill_process_group(group, Signal::KILL);
}

/// Waits for a child. The first process of a container inherits all orphans, and removes those that end meanwhile.
fn wait_for(child: Pid) -> io::Result<WaitStatus> {
    loop {
        let ended =
            if getpid().is_init() { wait(WaitOptions::empty()) } else { waitpid(Some(child), WaitOptions::empty()) };
        match ended {
            Ok(Some((pid, status))) if pid == child => return Ok(status),
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

fn memory_kills() -> u64 {
    let text = MEMORY_EVENTS.iter().find_map(|file| fs::read_to_string(file).ok()).unwrap_or_default();
    text.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok()).unwrap_or(0)
}
