//! Starts and stops a node's daemon in the background: as the package's service of this user, or else as a detached process.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::{self, OpenOptions},
    io::{self, IsTerminal as _},
    path::{self, Path},
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use client::{error::VersionMismatch, routes, wait};
use daemon::{
    api::schema::{RunState, RunningWorkload, Status},
    data_dir::DataDir,
};
use kernel::Digest;
use rustix::process::Pid;
use system::NameLock;
use tokio::time::{sleep, timeout};

use super::{
    autostart::{self, Starts},
    failed_start,
    local_daemon::{LocalDaemon, is_locked},
};
use crate::{
    cells::{Cell as _, listed},
    cli::{Global, system_node},
    terminal,
};

/// Longest wait for a daemon to start or to end: a large ledger takes many seconds to read.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest wait for the list of workloads before a stop, which must also work if the daemon hangs.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two lists of the workloads that a stopping daemon waits for. Most daemons have ended before the first.
const SHUTDOWN_INTERVAL: Duration = Duration::from_secs(1);
/// Size from which a log replaces the previous one: weeks of a busy node.
const MAX_LOG: u64 = 16 << 20;
/// Time between two checks of that size.
const TRIM_INTERVAL: Duration = Duration::from_secs(60);

/// The way in which a daemon was started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Started {
    Service,
    Detached,
}

/// A daemon that this command has started.
struct Launched {
    process: Child,
    /// The size of the log at that time.
    logged_before: u64,
}

impl Started {
    /// Returns how long the daemon runs, and the commands for it.
    pub(crate) fn describe(self, global: &Global) -> String {
        let stop = global.command("tombolo node stop");
        let data = global.own_data_dir();
        let starts = autostart::state(&data);
        match self {
            Self::Service => format!("runs as a service\n`{stop}` stops it\nit {}", starts.describe(global)),
            Self::Detached => {
                let again = match starts {
                    Starts::Manually => format!(
                        "`{}` starts it again, for example after a reboot",
                        global.command("tombolo node start")
                    ),
                    Starts::AtBoot(_) | Starts::AtLogin(_) => format!("it {}", starts.describe(global)),
                };
                format!("runs in the background, with its log in {}\n`{stop}` stops it\n{again}", data.log().display())
            }
        }
    }
}

/// Starts the stopped daemon of this user's own node, if a person has typed the command.
pub(crate) async fn start_for_person(global: &Global) -> anyhow::Result<()> {
    // People also pipe a file into the command, or redirect its output.
    let is_person = io::stderr().is_terminal() && (io::stdin().is_terminal() || io::stdout().is_terminal());
    let data = global.own_data_dir();
    if !is_person
        || terminal::is_in_script()
        || global.json()
        || global.api().is_some()
        || !system_node::is_own_node(&data)
    {
        return Ok(());
    }
    let _turn = take_turn(&data, CHANGE_TIMEOUT).await;
    if !is_locked(&data) {
        // The command's folder may be on a disk that the user wants to unmount later.
        start(global, &data, Vec::new(), Some("/")).await?;
        let stop = global.command("tombolo node stop");
        terminal::eprint_line(&format!("note: started this node's daemon, which wasn't running; `{stop}` stops it"));
    }
    Ok(())
}

/// Runs `tombolo node start`.
pub(crate) async fn start_command(global: &Global) -> anyhow::Result<()> {
    let data = own_node(global, "start")?;
    let started = ensure_running(global, &data).await?;
    let state = started.map_or_else(|| "is already running".to_owned(), |started| started.describe(global));
    terminal::print_line(&format!("the daemon {state}"))?;
    let status = async { global.client()?.read(routes::status()).await };
    match timeout(STATUS_TIMEOUT, status).await {
        Ok(Ok(status)) if status.iter().any(Status::is_drained) => {
            let end = global.command("tombolo node drain --end");
            terminal::eprint_line(&format!(
                "note: this node is drained, and won't accept workloads until you run `{end}`"
            ));
        }
        Ok(Err(error)) if error.is::<VersionMismatch>() => terminal::eprint_line(&format!("warning: {error}")),
        _ => {}
    }
    Ok(())
}

/// Runs `tombolo node stop`.
pub(crate) async fn stop_command(global: &Global) -> anyhow::Result<()> {
    let data = own_node(global, "stop")?;
    // A daemon that is being started may not have locked its directory yet.
    drop(take_turn(&data, STATUS_TIMEOUT).await);
    let Some(daemon) = LocalDaemon::find(&data).await? else {
        return Ok(terminal::print_line("the daemon is not running")?);
    };
    let before = workloads(global).await;
    let workloads = stop(global, &data, &daemon).await?.or(before);
    terminal::print_line("the daemon has stopped")?;
    let survivors = match workloads {
        Some(workloads) => survivors(workloads),
        None => data.containers().exists().then(|| "any containers of this node keep running".to_owned()),
    };
    if let Some(survivors) = survivors {
        let [start, drain, remove] =
            ["start", "drain", "remove"].map(|verb| global.command(&format!("tombolo node {verb}")));
        terminal::eprint_line(&format!("note: {survivors}"));
        terminal::eprint_line(&format!("to stop them, run `{start}`, and then `{drain}`"));
        terminal::eprint_line(&format!("to delete them along with the node, run `{remove}`"));
    }
    Ok(())
}

/// Names the workloads on this machine that outlive the daemon.
fn survivors(workloads: Vec<RunningWorkload>) -> Option<String> {
    let mut by_owner = BTreeMap::<_, Vec<_>>::new();
    for workload in workloads.into_iter().filter(|workload| {
        workload.allocation.is_some() && workload.has_containers && workload.state != RunState::Stopping
    }) {
        by_owner
            .entry(if workload.own { "your own".to_owned() } else { workload.owner })
            .or_default()
            .push(workload.name);
    }
    let groups: Vec<_> =
        by_owner.iter().map(|(owner, names)| format!("{} ({})", listed(names), owner.cell())).collect();
    (!groups.is_empty()).then(|| format!("these containers keep running: {}", groups.join("; ")))
}

fn own_node(global: &Global, verb: &str) -> anyhow::Result<DataDir> {
    ensure!(!global.means_system(), "systemd manages the system's node: run `sudo systemctl {verb} tombolo`");
    let data = global.own_data_dir();
    data.node_secret()?;
    Ok(data)
}

/// Starts the daemon unless it runs, and waits until it answers.
pub(crate) async fn ensure_running(global: &Global, data: &DataDir) -> anyhow::Result<Option<Started>> {
    let _turn = take_turn(data, CHANGE_TIMEOUT).await;
    if is_locked(data) && workloads(global).await.is_some() {
        return Ok(None);
    }
    if LocalDaemon::find(data).await?.is_none() {
        return start(global, data, Vec::new(), None).await.map(Some);
    }
    wait_until_ready(global, data, None).await.map(|()| None)
}

/// Returns whether the configuration is newer than the daemon, which writes its address when it starts; `None` without one.
pub(crate) fn has_newer_config(data: &DataDir) -> Option<bool> {
    let changed = |path| fs::metadata(path).and_then(|file| file.modified()).ok();
    let latest = Some(changed(data.used_config())?).max(changed(data.overrides()))?;
    Some(latest > changed(data.api_address())?)
}

/// Restarts a daemon that has started this many times: in place if something else has started it, or else in the background.
pub(crate) async fn restart(global: &Global, data: &DataDir, starts: u32) -> anyhow::Result<Option<Started>> {
    let _turn = take_turn(data, CHANGE_TIMEOUT).await;
    let mut options = Vec::new();
    if let Some(daemon) = LocalDaemon::find(data).await? {
        if daemon.restarts_in_place() {
            return restart_in_place(global, &daemon, starts).await.map(|()| None);
        }
        let (Some(process), Some(launch)) = (daemon.process, &daemon.launch) else {
            bail!(
                "the configuration has changed, but this command can't restart the daemon: restart it, and repeat this command"
            );
        };
        ensure!(
            !launch.service || system_node::user_service_process(global) == Some(process.as_raw_pid()),
            "the configuration has changed, and this node runs as a service: restart the service, and repeat \
             this command"
        );
        options.extend(launch.options.iter().map(OsString::from));
        stop(global, data, &daemon).await?;
    }
    start(global, data, options, None).await.map(Some)
}

async fn restart_in_place(global: &Global, daemon: &LocalDaemon, starts: u32) -> anyhow::Result<()> {
    daemon.request_restart().await?;
    let has_restarted = async || {
        let status = global.client()?.read(routes::status()).await?;
        anyhow::Ok(status.iter().any(|status| status.starts != starts))
    };
    let restarted = wait::until_true(async || {
        let is_back = has_restarted().await.unwrap_or(false);
        ensure!(is_back || !daemon.has_ended(), "the daemon did not start again: its log says why");
        Ok(is_back)
    });
    let late = async {
        follow_shutdowns(global, daemon.process, &mut None).await;
        sleep(CHANGE_TIMEOUT).await;
    };
    tokio::select! {
        restarted = restarted => restarted,
        () = late => bail!("the daemon did not restart within {} s: its log says why", CHANGE_TIMEOUT.as_secs()),
    }
}

/// Waits until no other command is starting the daemon, and keeps them waiting until the result is dropped. A second daemon
/// would wait for the data directory, and take over as soon as the first one is stopped.
async fn take_turn(data: &DataDir, patience: Duration) -> Option<NameLock> {
    let folder = fs::canonicalize(data.path()).ok()?;
    let name = format!("tombolo-start-{}", Digest::of(folder.as_os_str().as_encoded_bytes()));
    let taken = wait::until(async || match NameLock::take(&name) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Ok(None),
        lock => Ok(Some(lock?)),
    });
    timeout(patience, taken).await.ok()?.ok()
}

/// Starts the daemon in a working folder; by default, in that of this command.
async fn start(
    global: &Global,
    data: &DataDir,
    mut options: Vec<OsString>,
    folder: Option<&str>,
) -> anyhow::Result<Started> {
    ensure!(
        data.used_config() != data.config_path(),
        "{} is damaged, so the path of the node's configuration file is unknown: give the path with `tombolo run \
         --config FILE`, or remove the damaged file",
        data.config_path().display()
    );
    if data.used_config() != data.config() {
        options.extend(["--config".into(), data.used_config().into()]);
    }
    if options.is_empty() && system_node::start_user_service(global) {
        return wait_until_ready(global, data, None).await.map(|()| Started::Service);
    }
    // A killed daemon leaves its address.
    let _ = fs::remove_file(data.api_address());
    let log = match OpenOptions::new().create(true).append(true).open(data.log()) {
        // The daemon moves the folder aside, and a node also starts on a full disk.
        Err(error) if error.kind() == io::ErrorKind::IsADirectory || ledger::is_disk_full(&error) => {
            terminal::eprint_line(&format!(
                "note: the daemon's log won't be saved: cannot write {}: {error}",
                data.log().display()
            ));
            OpenOptions::new().write(true).open("/dev/null")
        }
        opened => opened,
    };
    let log = log.with_context(|| format!("cannot write {}", data.log().display()))?;
    let mut command = Command::new(system::program::path().context("cannot determine the path of this program")?);
    command.args(["run", "--detached", "--data-dir"]).arg(path::absolute(data.path())?).args(options);
    if let Some(folder) = folder {
        command.current_dir(folder);
    }
    // Otherwise the daemon would keep the caller's pipes open, and hold its locks.
    close_fds::set_fds_cloexec_threadsafe(3, &[]);
    let logged_before = log.metadata().map_or(0, |file| file.len());
    let child = command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn();
    let launched = Launched { process: child.context("cannot start the daemon")?, logged_before };
    wait_until_ready(global, data, Some(launched)).await.map(|()| Started::Detached)
}

async fn wait_until_ready(global: &Global, data: &DataDir, mut launched: Option<Launched>) -> anyhow::Result<()> {
    let ready = wait::until_true(async || {
        if async { global.client_of_any_version()?.get(routes::status()).await }.await.is_ok() {
            return Ok(true);
        }
        let Some(Launched { process, logged_before }) = launched.as_mut() else { return Ok(false) };
        // If the command's parent ignores SIGCHLD, the exit status is lost.
        let Some(status) = process.try_wait().transpose() else { return Ok(false) };
        let exit_code = status.ok().and_then(|status| status.code());
        bail!("{}", failed_start::explain(data, *logged_before, exit_code))
    });
    let seconds = CHANGE_TIMEOUT.as_secs();
    let late = || {
        let remedy = failed_start::full_disk(data)
            .unwrap_or_else(|| format!("run `{}` to check it", global.command("tombolo doctor")));
        format!("the daemon did not answer within {seconds} s: {remedy}")
    };
    timeout(CHANGE_TIMEOUT, ready).await.ok().with_context(late)?
}

/// Stops the daemon. Returns its last list of workloads, if it has waited for some to shut down.
pub(crate) async fn stop(
    global: &Global,
    data: &DataDir,
    daemon: &LocalDaemon,
) -> anyhow::Result<Option<Vec<RunningWorkload>>> {
    daemon.request_stop(data).await?;
    let ended = wait::until_true(async || Ok(!is_locked(data)));
    let seconds = CHANGE_TIMEOUT.as_secs();
    let kill = daemon
        .process
        .map_or_else(|| "kill its process".to_owned(), |process| format!("run `kill -9 {}`", process.as_raw_pid()));
    let mut latest = None;
    let late = async {
        follow_shutdowns(global, daemon.process, &mut latest).await;
        sleep(CHANGE_TIMEOUT).await;
    };
    tokio::select! {
        ended = ended => ended.map(|()| latest),
        () = late => bail!("the daemon did not stop within {seconds} s: {kill} to force it to stop"),
    }
}

/// Completes once the daemon no longer waits for workloads to shut down, and names those that it waits for.
async fn follow_shutdowns(global: &Global, process: Option<Pid>, latest: &mut Option<Vec<RunningWorkload>>) {
    loop {
        sleep(SHUTDOWN_INTERVAL).await;
        let Some(workloads) = workloads(global).await else { return };
        let stopping =
            workloads.iter().filter(|workload| workload.allocation.is_some() && workload.state == RunState::Stopping);
        let names: Vec<_> = stopping.map(|intent| intent.name.clone()).collect();
        let is_first = latest.replace(workloads).is_none();
        if names.is_empty() {
            return;
        }
        if is_first {
            let hint = process
                .map(|process| format!("; to stop the daemon at once, run `kill -INT {}`", process.as_raw_pid()));
            terminal::eprint_line(&format!("waiting for {} to shut down{}", listed(&names), hint.unwrap_or_default()));
        }
    }
}

async fn workloads(global: &Global) -> Option<Vec<RunningWorkload>> {
    timeout(STATUS_TIMEOUT, async { global.client_of_any_version()?.read(routes::ps()).await }).await.ok()?.ok()
}

/// Separates the daemon from its terminal, and limits the size of its log.
pub(crate) fn detach(data: &DataDir) -> io::Result<()> {
    match rustix::process::setsid() {
        // After a restart in place, it already leads its session.
        Ok(_) | Err(rustix::io::Errno::PERM) => {}
        Err(error) => return Err(error.into()),
    }
    let log = data.log();
    std::thread::Builder::new().name("log".to_owned()).spawn(move || {
        loop {
            if let Err(error) = trim(&log, MAX_LOG) {
                tracing::debug!(%error, "cannot shorten the log");
            }
            std::thread::sleep(TRIM_INTERVAL);
        }
    })?;
    Ok(())
}

/// Moves the lines of a long log to a second file. The daemon keeps the first one open.
fn trim(log: &Path, most: u64) -> io::Result<()> {
    if fs::metadata(log)?.len() <= most {
        return Ok(());
    }
    // On a full disk, the space matters more than the lines.
    let copied = fs::copy(log, log.with_extension("log.1"));
    OpenOptions::new().write(true).open(log)?.set_len(0)?;
    copied.map(drop)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    #[test]
    fn a_long_log_continues_in_its_open_file() {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("daemon.log");
        let mut open = OpenOptions::new().create(true).append(true).open(&log).unwrap();
        for line in ["first\n", "second\n", "third\n"] {
            open.write_all(line.as_bytes()).unwrap();
            trim(&log, 10).unwrap();
        }
        let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
        assert_eq!([read("daemon.log.1"), read("daemon.log")], ["first\nsecond\n", "third\n"]);
    }
}
