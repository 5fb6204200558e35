//! Runs a command as a program: with a log and threads, until it ends with an exit code. Also finds the other program.

use std::{env, io::IsTerminal as _, path::PathBuf, process::ExitCode, time::Duration};

use daemon::recent_log::Recorder;
use futures::future::LocalBoxFuture;

use crate::{exit::Exit, log_filter::log_filter, terminal::eprint_line};

/// How long blocked threads, whose owners have ended, keep the program alive.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Finds another program of Tombolo, in the folder of this one or on the PATH.
pub fn find(name: &str) -> Option<PathBuf> {
    let beside = system::program::path().ok().and_then(|own| which::which(own.with_file_name(name)).ok());
    beside.or_else(|| which::which(name).ok())
}

/// Runs a command to its end, and prints its error. The log has the lines from `level` on, unless `TOMBOLO_LOG` chooses others.
pub fn run(level: &str, command: LocalBoxFuture<'static, anyhow::Result<()>>) -> ExitCode {
    let directives = env::var("TOMBOLO_LOG").ok();
    tracing_subscriber::fmt()
        .with_env_filter(log_filter(directives.as_deref(), level))
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(|| Recorder(std::io::stderr()))
        // With this on, a closed standard error would be reported on standard error, and panic.
        .log_internal_errors(false)
        .init();
    // Lookups and dials of workloads may block three quarters of these threads. Idle ones end.
    let runtime = match tokio::runtime::Builder::new_multi_thread().max_blocking_threads(2048).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprint_line(&format!("tombolo: cannot start: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let result = runtime.block_on(command);
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    Exit::from_result(result).report()
}
