//! What a worker does itself where no container engine does it, as under Apptainer: it sets its variables, limits its memory,
//! and ends with its node.

use std::{
    fs,
    io::{self, Write as _},
    os::{fd::AsFd as _, unix::process::CommandExt as _},
    process::Command,
    thread,
    time::Duration,
};

use rear_proto::tasks::{INHERIT_VARIABLE, READY_LINE, UNMANAGED_VARIABLE};
use rustix::{
    event::{PollFd, PollFlags, poll},
    process::{Pid, Signal, WaitStatus, getgid, getpid, getuid, kill_process},
};
use socket2::Socket;

use crate::{kernel_files, program::exit_as_terminated};

/// How much later than its task a worker may get the signal with which Slurm ends their job.
const SIGNAL_DELAY: Duration = Duration::from_millis(100);
/// A task that has succeeded is held up for at most this part of its duration.
const DELAY_PARTS: u32 = 20;

/// Returns the memory limit if this worker is unmanaged.
pub(crate) fn memory_limit() -> Option<u64> {
    std::env::var(UNMANAGED_VARIABLE).ok()?.parse().ok()
}

/// If the node has named a file with variables, starts this program again with those, and only returns if that fails.
pub(crate) fn inherit_variables() -> io::Result<()> {
    let Some(file) = std::env::var_os(INHERIT_VARIABLE) else { return Ok(()) };
    // The program may need a dynamic loader in front of it, which only this list shows.
    let line = fs::read_to_string("/proc/self/cmdline")?;
    let mut words = line.split_terminator('\0');
    let mut again = Command::new(words.next().unwrap_or_default());
    let entries = fs::read(file)?;
    again.args(words).envs(String::from_utf8_lossy(&entries).split('\0').filter_map(|entry| entry.split_once('=')));
    Err(again.env_remove(INHERIT_VARIABLE).exec())
}

/// Lets an SSH server work with the container's only user and group. It can't switch to another user, and hangs up if it can't
/// give a terminal to the group `tty`. Apptainer has replaced both files with copies, and only SSH fails without this change.
pub(crate) fn prepare_logins() {
    if let Ok(users) = fs::read_to_string("/etc/passwd") {
        let _ =
            fs::write("/etc/passwd", with_ids(&users, &getuid().as_raw().to_string(), &getgid().as_raw().to_string()));
    }
    if let Ok(groups) = fs::read_to_string("/etc/group") {
        let others: String = groups.split_inclusive('\n').filter(|line| !line.starts_with("tty:")).collect();
        let _ = fs::write("/etc/group", others);
    }
}

/// Gives all users in the text of `/etc/passwd` the same ids. The real owner of those comes first, so that its name is shown.
fn with_ids(users: &str, user_id: &str, group_id: &str) -> String {
    let mut entries: Vec<Vec<_>> = users.lines().map(|line| line.splitn(5, ':').collect()).collect();
    entries.sort_by_key(|fields| fields.get(2) != Some(&user_id));
    let mut text = String::new();
    for fields in entries {
        if let [name, password, _, _, rest] = fields[..] {
            text += &format!("{name}:{password}:{user_id}:{group_id}:{rest}\n");
        }
    }
    text
}

/// Returns the socket that the node has passed. It has no path in the container, so no task can replace it.
pub(crate) fn listener() -> io::Result<Socket> {
    Ok(io::stdin().as_fd().try_clone_to_owned()?.into())
}

/// Tells the node that the worker is ready, and exits when the node is gone. That ends all processes of the container.
pub(crate) fn follow_node() -> io::Result<()> {
    writeln!(io::stdout(), "{READY_LINE}")?;
    let watch = || {
        let output = io::stdout();
        // A pipe reports an error once its reader has closed it, without being asked for any event.
        while poll(&mut [PollFd::new(&output, PollFlags::empty())], None).is_err() {}
        exit_as_terminated()
    };
    thread::Builder::new().spawn(watch).map(drop)
}

/// Keeps the prompt that Apptainer sets from a task, so that a shell shows its host and its folder.
pub(crate) fn remove_prompt(command: &mut Command) {
    if memory_limit().is_some() {
        command.env_remove("PS1").env_remove("PROMPT_COMMAND");
    }
}

/// Pauses after a task has exited. Slurm signals all processes of a job in any order, so that exit may be the task's answer to
/// a SIGTERM that has yet to reach the worker.
pub(crate) fn await_own_signal(status: Option<WaitStatus>, duration: Duration) {
    let has_succeeded = status.and_then(WaitStatus::exit_status) == Some(0);
    thread::sleep(if has_succeeded { SIGNAL_DELAY.min(duration / DELAY_PARTS) } else { SIGNAL_DELAY });
}

/// Returns the bytes that the tasks use, without the page cache.
pub(crate) fn memory_used(limit: u64) -> u64 {
    // The first sum counts a page once for each process that shares it. The exact one is slow, so it only confirms an excess.
    let at_most = task_processes().map(resident).sum();
    if at_most <= limit {
        return at_most;
    }
    task_processes().map(|process| sum_of(process, "smaps_rollup", ["Pss_Anon:", "Pss_Shmem:"])).sum()
}

/// Kills the largest process if the tasks exceed their limit, as Linux does in a control group.
pub(crate) fn kill_largest() {
    if memory_limit().is_some_and(|limit| memory_used(limit) > limit)
        && let Some(largest) = task_processes().max_by_key(|process| resident(*process))
    {
        let _ = kill_process(largest, Signal::KILL);
    }
}

/// Returns all processes of the container except the worker.
fn task_processes() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    ids.filter(|id| *id != getpid())
}

fn resident(process: Pid) -> u64 {
    sum_of(process, "status", ["RssAnon:", "RssShmem:"])
}

/// Adds up some fields of a process's file in `/proc`, in bytes.
fn sum_of(process: Pid, file: &str, fields: [&str; 2]) -> u64 {
    let mut kibibytes = 0;
    for line in kernel_files::read(format!("/proc/{}/{file}", process.as_raw_nonzero())).unwrap_or_default().lines() {
        let mut words = line.split_whitespace();
        if words.next().is_some_and(|name| fields.contains(&name)) {
            kibibytes += words.next().and_then(|number| number.parse::<u64>().ok()).unwrap_or(0);
        }
    }
    kibibytes << 10
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_means_the_only_user() {
        let users = "root:x:0:0::/root:/bin/bash\n\nana:x:2000:7:Ana:/home/tombolo:/bin/zsh\n";
        let expected = "ana:x:2000:100:Ana:/home/tombolo:/bin/zsh\nroot:x:2000:100::/root:/bin/bash\n";
        assert_eq!(with_ids(users, "2000", "100"), expected);
    }
}
