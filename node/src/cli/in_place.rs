//! Restarts a daemon without ending its process, which a pod, a service manager or a terminal may depend on.

use std::{
    env, fs, io,
    os::unix::{fs::MetadataExt as _, process::CommandExt as _},
    process::Command,
};

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{SignalKind, signal};

/// Returns whether a daemon can restart itself as well as a command could.
pub(super) fn suits(process: Pid) -> bool {
    let folder = format!("/proc/{}", process.as_raw_pid());
    let program = |folder: &str| fs::metadata(format!("{folder}/exe")).ok().map(|file| (file.dev(), file.ino()));
    // The signal would kill an earlier version.
    let is_this_program = program(&folder).is_some_and(|found| Some(found) == program("/proc/self"));
    is_this_program && fs::read_to_string(format!("{folder}/cmdline")).is_ok_and(|line| can_be_repeated(&line))
}

/// Returns whether a command line, whose words end with zero bytes, neither chooses a role nor comes from `node start`.
fn can_be_repeated(line: &str) -> bool {
    let words: Vec<_> = line.split(['\0', '=']).collect();
    let has_role = words.windows(2).any(|pair| matches!(pair, ["node" | "supernode" | "catalogue", "run"]));
    !has_role && !words.iter().any(|word| ["--role", "--detached"].contains(word))
}

pub(super) fn request(process: Pid) -> io::Result<()> {
    Ok(kill_process(process, Signal::USR1)?)
}

/// Catches requests from now on. The future completes with the first one.
pub(super) fn requested() -> anyhow::Result<impl Future<Output = ()>> {
    let mut requests = signal(SignalKind::user_defined1()).context("cannot handle SIGUSR1")?;
    Ok(async move {
        requests.recv().await;
    })
}

/// Runs this command again in this process, and only returns if that fails.
pub(super) fn start_again() -> anyhow::Result<()> {
    let mut words = env::args_os();
    let name = words.next().unwrap_or_default();
    // After an upgrade, the running program no longer has a path.
    let program = env::current_exe().ok().filter(|path| path.exists()).unwrap_or_else(|| name.clone().into());
    Err(Command::new(program).arg0(name).args(words).exec()).context("cannot restart the daemon")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_daemon_with_the_role_of_its_configuration_restarts_itself() {
        let can = |line: &str| can_be_repeated(&line.replace(' ', "\0"));
        assert!(["tombolo run --config=/etc/tombolo/config.toml", "tombolo run --data-dir node"].into_iter().all(can));
        assert!(!["tombolo node run", "tombolo run --role=node", "tombolo run --detached"].into_iter().any(can));
    }
}
