//! Restarts a daemon without ending its process, which a pod, a service manager or a terminal may depend on.

use std::{env, os::unix::process::CommandExt as _, process::Command};

use anyhow::Context as _;
use tokio::signal::unix::{SignalKind, signal};

/// Catches SIGUSR1 from now on. The future completes with the first one.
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
    // An upgrade may have removed the program's folder.
    let program = system::program::path().unwrap_or_else(|_| name.clone().into());
    Err(Command::new(program).arg0(name).args(words).exec()).context("cannot restart the daemon")
}
