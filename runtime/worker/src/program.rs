//! Starts this program again in its container, or ends it.

use std::{fs, io, process::Command};

use signal_hook::consts::SIGTERM;

/// Returns a command that runs `words` as `exec` would.
pub(crate) fn own_command(words: &[String]) -> io::Result<Command> {
    // The program may need a dynamic loader in front of it, which only this list shows.
    let line = fs::read_to_string("/proc/self/cmdline")?;
    let mut own = line.split('\0').take_while(|word| !matches!(*word, "run-tasks" | "enter-task"));
    let mut command = Command::new(own.next().unwrap_or_default());
    command.args(own).args(["enter-task", "--"]).args(words);
    Ok(command)
}

/// Exits as a process does that SIGTERM has killed.
#[allow(clippy::exit, reason = "the worker is the whole process, and its journal is on the disk")]
pub(crate) fn exit_as_terminated() -> ! {
    std::process::exit(128 + SIGTERM)
}
