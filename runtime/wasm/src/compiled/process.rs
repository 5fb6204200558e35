//! Starts the compiler's process, and interprets its end.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;

use super::child::{self, Budget, Order};
use super::error::{CompileError, Exceeded};

/// Most bytes of the reason for a failure, which can contain names from the component.
const MAX_REASON: u64 = 1000;
/// Real time for each second of processor time, after which a process counts as stuck. Even at low priority it needs less.
const PATIENCE: u64 = 60;
/// A service manager stops all processes of a daemon together. The daemon stops its workloads within this pause, so that they
/// don't fail.
const TERMINATED_RETRY_PAUSE: Duration = Duration::from_secs(10);

/// A program that compiles components for the driver, and its limits.
///
/// The program must call [`compile_component`](crate::compile_component), and be built with the same version of this crate.
#[derive(Debug, Clone)]
pub struct CompilerProcess {
    /// The program. By default, the running one, even if its file has been replaced.
    pub program: PathBuf,
    /// The arguments with which the program is the compiler.
    pub args: Vec<OsString>,
    /// Directory for compiled code, which the driver runs. Nobody else may write to it.
    pub directory: PathBuf,
    /// Space for compiled code in the directory, in bytes; 1 GiB by default.
    pub directory_bytes: u64,
    /// Memory for one compilation, in bytes; 2 GiB by default.
    pub memory_bytes: u64,
    /// Processor time for one compilation, rounded up to seconds; 10 minutes by default.
    pub time: Duration,
}

impl CompilerProcess {
    /// Uses the running program with `args`, and the default limits.
    pub fn new(args: impl IntoIterator<Item = impl Into<OsString>>, directory: impl Into<PathBuf>) -> Self {
        Self {
            program: system::program::running(),
            args: args.into_iter().map(Into::into).collect(),
            directory: directory.into(),
            directory_bytes: 1 << 30,
            memory_bytes: 2 << 30,
            time: Duration::from_secs(600),
        }
    }

    pub(super) fn budget(&self) -> Budget {
        let seconds = self.time.as_secs().saturating_add((self.time.subsec_nanos() > 0).into()).max(1);
        Budget { memory_bytes: self.memory_bytes, seconds }
    }

    /// Carries out an order; dropping the future kills the process.
    pub(super) async fn compile(&self, order: &Order) -> Result<(), Failure> {
        let patience = Duration::from_secs(order.budget.seconds.saturating_mul(PATIENCE));
        let stuck = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no result within {} s", patience.as_secs()));
        let ended = tokio::time::timeout(patience, self.run(order)).await.map_err(stuck).flatten();
        let (status, reason) = ended.map_err(CompileError::Process)?;
        if status.signal() == Some(Signal::TERM.as_raw()) {
            tokio::time::sleep(TERMINATED_RETRY_PAUSE).await;
            return Err(Failure::Terminated);
        }
        outcome(status, reason, order.budget)
    }

    async fn run(&self, order: &Order) -> io::Result<(ExitStatus, String)> {
        let mut command = Command::new(&self.program);
        command.args(&self.args).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        // In the daemon's group, it would get the signals of a terminal.
        let mut process = command.process_group(0).kill_on_drop(true).spawn()?;
        let (mut input, errors) = process.stdin.take().zip(process.stderr.take()).ok_or(io::ErrorKind::BrokenPipe)?;
        // If the process has ended already, its status tells more than this error.
        let _ = input.write_all(format!("{}\n", serde_json::to_string(order)?).as_bytes()).await;
        let mut reason = Vec::new();
        errors.take(MAX_REASON).read_to_end(&mut reason).await?;
        let status = process.wait().await?;
        drop(input);
        Ok((status, String::from_utf8_lossy(&reason).trim().to_owned()))
    }
}

/// Why a process has no result.
pub(super) enum Failure {
    Exceeded(Exceeded),
    /// It can't read the module.
    Unreadable,
    /// Somebody asked it to end.
    Terminated,
    Other(CompileError),
}

impl From<CompileError> for Failure {
    fn from(error: CompileError) -> Self {
        Self::Other(error)
    }
}

fn outcome(status: ExitStatus, reason: String, budget: Budget) -> Result<(), Failure> {
    let signal = status.signal().and_then(Signal::from_named_raw);
    Err(match (status.code().and_then(|code| u8::try_from(code).ok()), signal) {
        (Some(0), _) => return Ok(()),
        // A Rust program aborts when an allocation fails.
        (Some(child::OUT_OF_MEMORY), _) | (_, Some(Signal::ABORT)) => {
            Failure::Exceeded(Exceeded::Memory { bytes: budget.memory_bytes })
        }
        (_, Some(Signal::XCPU)) => Failure::Exceeded(Exceeded::Time { seconds: budget.seconds }),
        (Some(child::UNREADABLE), _) => Failure::Unreadable,
        (Some(child::REFUSED), _) => CompileError::Refused(reason).into(),
        (Some(child::UNWRITABLE), _) => CompileError::Disk(io::Error::other(reason)).into(),
        (_, Some(Signal::KILL)) => {
            CompileError::Process(io::Error::other("it was killed, probably because the machine ran out of memory"))
                .into()
        }
        _ => {
            tracing::warn!(%status, ?reason, "the WebAssembly compiler failed");
            CompileError::Process(io::Error::other(format!("it ended with {status}"))).into()
        }
    })
}
