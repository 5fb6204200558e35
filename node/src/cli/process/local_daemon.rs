//! The daemon that has locked a data directory. Its API controls it, unless it hangs or is still starting.

use std::{fs, time::Duration};

use anyhow::{Context as _, ensure};
use client::{
    Client,
    routes::{self, Post, Route},
};
use daemon::{api::schema::DaemonProcess, data_dir::DataDir};
use ledger::{DirLock, LockError};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use system::other_process::{Badge, Invocation};
use tokio::time::timeout;

use crate::cli::locator::client_of_owner;

/// Longest wait for a response, after which the daemon counts as hung.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The options of `run` that a restart repeats.
const REPEATED: [&str; 2] = ["--listen", "--api"];

pub(crate) struct LocalDaemon {
    /// Its process, if the operating system has confirmed that this id means the daemon.
    pub(crate) process: Option<Pid>,
    /// How it was started, if that is known.
    pub(crate) launch: Option<DaemonProcess>,
    api: Option<Client>,
}

impl LocalDaemon {
    pub(crate) async fn find(data: &DataDir) -> anyhow::Result<Option<Self>> {
        let number = match DirLock::take(data.path()) {
            Ok(_) => return Ok(None),
            Err(LockError::InUse { pid, .. }) => pid,
            Err(error) => return Err(error.into()),
        };
        let folder = fs::canonicalize(data.path())?;
        // A copy of a data directory has the address and the token of the original's daemon.
        let (api, reported) =
            ask(data).await.filter(|(_, reported)| reported.data_dir == folder.to_string_lossy()).unzip();
        let named = number.and_then(|number| Pid::from_raw(number.try_into().ok()?));
        let mut daemon = Self {
            process: Badge::holder(&data.daemon_lock()).filter(|holder| Some(*holder) == named),
            launch: reported,
            api,
        };
        if (daemon.process.is_none() || daemon.launch.is_none())
            && let Some(process) = named
            && let Some(Invocation { arguments, is_service }) = Invocation::of_user_of(&folder.join("lock"), process)
        {
            // `init` and the commands for maintenance take the same lock.
            ensure!(
                arguments.iter().any(|word| word == "run"),
                "process {} uses {}, but it is not a daemon: wait until that process has ended",
                process.as_raw_pid(),
                folder.display()
            );
            daemon.process = Some(process);
            daemon.launch.get_or_insert_with(|| DaemonProcess {
                options: repeated_options(&arguments),
                service: is_service,
                ..DaemonProcess::default()
            });
        }
        if !is_locked(data) {
            return Ok(None);
        }
        ensure!(
            daemon.api.is_some() || daemon.process.is_some(),
            "{} is in use by a process that this command can't identify. If the process belongs to another user or a \
             container, run this command as that user or in that container. Otherwise, wait for the process to end, or \
             stop it yourself",
            folder.display()
        );
        Ok(Some(daemon))
    }

    /// Returns whether it is the first process of a container.
    pub(crate) fn is_init(&self) -> bool {
        self.process.is_some_and(Pid::is_init) || self.launch.as_ref().is_some_and(|launch| launch.process_id == 1)
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.process.is_some_and(|process| test_kill_process(process) == Err(rustix::io::Errno::SRCH))
    }

    /// Returns whether it can restart itself as well as a command could.
    pub(crate) fn restarts_in_place(&self) -> bool {
        let is_this_program = |path: &str| system::program::path().is_ok_and(|own| own.to_string_lossy() == path);
        self.launch
            .as_ref()
            .is_some_and(|launch| !launch.detached && !launch.overrides_role && is_this_program(&launch.program))
    }

    pub(crate) async fn request_restart(&self) -> anyhow::Result<()> {
        self.post(routes::restart_daemon()).await.context("cannot restart the daemon")
    }

    pub(crate) async fn request_stop(&self, data: &DataDir) -> anyhow::Result<()> {
        let Err(error) = self.post(routes::stop_daemon()).await else { return Ok(()) };
        // It may have ended while this command was waiting, and its id may then be reused.
        let holder = match DirLock::take(data.path()) {
            Err(LockError::InUse { pid, .. }) => pid,
            other => return Ok(other.map(drop)?),
        };
        let process = self.process.filter(|process| process.as_raw_pid().try_into().ok() == holder).ok_or(error);
        process.and_then(|process| Ok(kill_process(process, Signal::TERM)?)).context("cannot stop the daemon")
    }

    async fn post(&self, path: Route<Post, DaemonProcess>) -> anyhow::Result<()> {
        let response = async { timeout(RESPONSE_TIMEOUT, self.api.as_ref()?.post_empty(path)).await.ok() };
        response.await.context("it isn't responding: repeat this command")?.map(drop)
    }
}

pub(crate) fn is_locked(data: &DataDir) -> bool {
    matches!(DirLock::take(data.path()), Err(LockError::InUse { .. }))
}

async fn ask(data: &DataDir) -> Option<(Client, DaemonProcess)> {
    let client = client_of_owner(data)?;
    let process = timeout(RESPONSE_TIMEOUT, client.read(routes::daemon())).await.ok()?.ok()?;
    Some((client, process))
}

/// Describes this process, which is about to become the daemon.
pub(crate) fn this_process(data: &DataDir, detached: bool, overrides_role: bool) -> DaemonProcess {
    let process_id = std::process::id();
    let arguments: Vec<_> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    DaemonProcess {
        process_id,
        program: system::program::path().unwrap_or_default().to_string_lossy().into_owned(),
        data_dir: fs::canonicalize(data.path()).unwrap_or_default().to_string_lossy().into_owned(),
        options: repeated_options(&arguments),
        service: std::env::var("SYSTEMD_EXEC_PID").is_ok_and(|id| id.parse() == Ok(process_id)),
        detached,
        overrides_role,
    }
}

fn repeated_options(arguments: &[String]) -> Vec<String> {
    let words: Vec<&str> = arguments.iter().flat_map(|word| word.splitn(2, '=')).collect();
    words.windows(2).filter(|pair| REPEATED.contains(&pair[0])).flatten().map(|word| (*word).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_repeats_the_addresses_but_not_the_role() {
        let words =
            ["run", "--role", "node", "--listen", "/ip4/127.0.0.1/tcp/1", "--api=127.0.0.1:2"].map(str::to_owned);
        assert_eq!(repeated_options(&words), ["--listen", "/ip4/127.0.0.1/tcp/1", "--api", "127.0.0.1:2"]);
    }
}
