//! The worker: the first process of a job's container. It runs one task after another, and keeps each result until its borrower has
//! stored it. It needs nothing of the image.
//!
//! ```text
//!  borrower ── plan ──► queue ──► runner ── output, files ──► archive ── pulled, confirmed ──► removed
//!                 └───► share ──────▲ while the borrower is away
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `messages.rs`, `server.rs` | the messages between borrower and worker; the worker's end of their connections |
//! | `state.rs`, `journal.rs` | the plan and the waiting results; the file in which these survive a restart |
//! | `runner.rs`, `process.rs` | the loop over tasks; the program of one task |
//! | `resuming.rs`, `selection.rs` | the working folder in a checkpoint; which files fit into a limit |
//! | `input.rs` | the files of the job's input |
//! | `supplies.rs` | the input files that only single tasks get |
//! | `originals.rs` | the digests of the input files that a task has changed |
//! | `pause.rs`, `sqlite.rs` | pausing a task while its checkpoint is copied; databases that can be copied while they are open |
//! | `ipc.rs` | the System V objects that a task leaves behind |
//! | `salvage.rs` | the result of a task that was killed along with its worker |
//! | `undelivered.rs` | results that have outlasted their worker |
//! | `autosave.rs` | the files of a shell, in case of a crash |
//! | `memory_kills.rs` | whether a task or its machine has run out of memory |
//! | `reaping.rs`, `kernel_files.rs` | waiting for child processes; reading `/proc` and `/sys` |
//! | `sudo.rs` | cleaning up after a task that has acted as another user |
//! | `entering.rs`, `session.rs` | commands that `exec` starts beside a task; the task of `tombolo shell` |
//! | `refused_hosts.rs` | the internet hosts that a failed task couldn't look up |
//! | `unmanaged.rs` | the variables, the memory limit and the socket of a worker without a container engine |
//! | `signals.rs` | how the provider ends a task |
//! | `result.rs`, `parcel.rs` | what a result contains; how it is stored without copying its files |
//! | `family.rs`, `diagnosis.rs` | the processes that a program has started; the reasons for its failure |
//! | `baseline.rs`, `snapshot.rs` | the state in which each task starts; recording and restoring its files |
//! | `command.rs`, `shell.rs`, `values.rs` | the command of a task; quoting in its script; the values that it may contain |
//! | `bash.rs`, `leftovers.rs` | the shell that runs a script; the processes that a task leaves running |
//! | `templates.rs` | the variables that have placeholders |
//! | `folder.rs`, `listing.rs` | the working folder; lists of its files |
//! | `wanted.rs`, `disk.rs` | the paths of `out`; moving and removing a task's files |
//! | `archive.rs` | archives of files |
//! | `checkpoints.rs`, `delta.rs` | when a task's files are saved; the differences from the last save |

pub mod archive;
mod autosave;
mod baseline;
pub mod bash;
mod checkpoints;
mod clock;
pub mod command;
pub mod delta;
mod diagnosis;
mod disk;
mod entering;
mod family;
mod folder;
mod input;
mod ipc;
mod journal;
mod kernel_files;
mod leftovers;
mod listing;
mod memory_kills;
pub mod messages;
pub mod meter;
mod originals;
mod parcel;
mod pause;
mod process;
mod program;
mod reaping;
mod refused_hosts;
mod result;
mod resuming;
mod runner;
mod salvage;
mod selection;
mod server;
pub mod session;
mod shell;
mod signals;
mod snapshot;
pub mod sqlite;
mod state;
mod streams;
mod sudo;
mod supplies;
pub mod templates;
#[cfg(test)]
mod tests;
mod undelivered;
mod unmanaged;
pub mod values;
mod wanted;

use std::{
    collections::BTreeSet,
    io,
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
};

use kernel::Key;
use rear_proto::tasks::{
    INPUT_FOLDER, JOB_FOLDER, KEY_VARIABLE, RETURN_ADDRESS_FILE, SALVAGE_VARIABLE, SHARED_FOLDER_VARIABLE,
    SHELL_PROGRAM, WORKER_PORT,
};

use self::state::Shared;
pub use self::{
    entering::enter,
    resuming::edited_inputs,
    undelivered::Undelivered,
    wanted::{Pattern, is_cache, is_pattern},
};

/// The usual folders for temporary files.
const TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

/// The surroundings of a worker.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The folder for the working folder and the results.
    pub folder: PathBuf,
    /// The folder with the packed input; it may be missing.
    pub input: PathBuf,
    /// The key that the borrower must send.
    pub key: Key,
    /// The command, with its placeholders.
    pub command: Vec<String>,
    /// Whether its task holds the terminal of `tombolo shell`.
    pub is_shell: bool,
    /// Whether a task sees what the earlier ones have left.
    pub shares_folder: bool,
    /// The folders for temporary files, which are reset along with the working folder.
    pub temporary: Vec<PathBuf>,
    /// The working folder of a job without files.
    pub image_folder: Option<PathBuf>,
}

/// Runs the worker of this container, until it has no tasks and its borrower is away.
///
/// # Errors
/// If it can't listen, or can't write to its volume.
pub fn run(command: Vec<String>) -> io::Result<()> {
    unmanaged::inherit_variables()?;
    let key = std::env::var(KEY_VARIABLE).ok().and_then(|key| key.parse().ok());
    let key = key.ok_or_else(|| io::Error::other(format!("{KEY_VARIABLE} is not set")))?;
    // A reset must never reach the worker's own files.
    let resettable = |path: PathBuf| {
        path.canonicalize()
            .ok()
            .filter(|path| !Path::new(JOB_FOLDER).starts_with(path) && !path.starts_with(JOB_FOLDER))
    };
    let temporary = TEMPORARY.map(PathBuf::from).into_iter().chain([std::env::temp_dir()]).filter_map(resettable);
    // Outside of a container, these would be the folders of the whole machine.
    let is_contained = rustix::process::getpid().is_init();
    let settings = Settings {
        folder: JOB_FOLDER.into(),
        input: INPUT_FOLDER.into(),
        key,
        is_shell: command.first().is_some_and(|program| program == SHELL_PROGRAM),
        command,
        shares_folder: std::env::var_os(SHARED_FOLDER_VARIABLE).is_some(),
        temporary: Vec::from_iter(temporary.filter(|_| is_contained).collect::<BTreeSet<_>>()),
        image_folder: std::env::current_dir().ok().filter(|path| is_contained && !path.starts_with(JOB_FOLDER)),
    };
    if let Ok(limit) = std::env::var(SALVAGE_VARIABLE) {
        return salvage::run(&settings, limit.parse().ok());
    }
    let is_unmanaged = unmanaged::memory_limit().is_some();
    if is_unmanaged && is_contained && settings.is_shell {
        unmanaged::prepare_logins();
    }
    let listener = if is_unmanaged {
        unmanaged::listener()?
    } else {
        TcpListener::bind((Ipv4Addr::UNSPECIFIED, WORKER_PORT))?.into()
    };
    let shared = Arc::new(runner::take_over(settings)?);
    if is_contained {
        meter::watch_gpus();
        signals::listen(&shared)?;
    }
    if is_unmanaged {
        unmanaged::follow_node()?;
    }
    work(&shared, listener)?;
    if shared.state.lock().is_leaving { program::exit_as_terminated() } else { Ok(()) }
}

/// Runs a worker that accepts its borrower at `listener`.
///
/// # Errors
/// If it can't write to its folder.
pub fn serve(settings: Settings, listener: TcpListener) -> io::Result<()> {
    work(&Arc::new(runner::take_over(settings)?), listener.into())
}

fn work(shared: &Arc<Shared>, listener: socket2::Socket) -> io::Result<()> {
    let server = Arc::clone(shared);
    let watcher = Arc::clone(shared);
    thread::Builder::new().spawn(move || server::accept(&server, &listener))?;
    let watch = if shared.settings.is_shell { autosave::watch } else { checkpoints::watch };
    thread::Builder::new().spawn(move || watch(&watcher))?;
    runner::run(shared)?;
    if shared.state.lock().results.is_empty() {
        // Most jobs have none.
        let _ = std::fs::remove_file(shared.path(RETURN_ADDRESS_FILE));
    }
    Ok(())
}
