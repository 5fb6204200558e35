//! `tombolo job`: runs programs elsewhere as if they ran here, with their output, exit code and files.
//!
//! | file | purpose |
//! |---|---|
//! | `run.rs`, `sources.rs` | the options of a job; `--in` |
//! | `submit.rs` | has the client submit a job, and prints the outcome |
//! | `handover.rs` | who looks after a member's jobs |
//! | `amounts.rs` | reads sizes and durations |
//! | `retry.rs`, `preview.rs` | runs tasks again; shows what a job would run |
//! | `show.rs`, `rerun.rs` | prints a job's state and record; starts a new job from a record |
//! | `follow.rs`, `progress.rs`, `interrupts.rs` | prints a job's output and its end; its state; Ctrl-C |
//! | `screen.rs`, `redirection.rs` | filters output for terminals; rewrites output that goes to a file |
//! | `shell.rs`, `ssh.rs` | a job that is a terminal; reaches it with OpenSSH |
//! | `checkpoints.rs`, `stop.rs` | lists and fetches checkpoints; stops a job |

mod amounts;
mod checkpoints;
mod follow;
pub(crate) mod handover;
mod interrupts;
mod preview;
mod progress;
mod redirection;
mod rerun;
mod retry;
mod run;
mod screen;
mod shell;
mod show;
mod sources;
pub(crate) mod ssh;
mod stop;
mod submit;

use clap::{Args, Subcommand};
use client::jobs::{
    Selection,
    follow::{Fetch, Follow},
};
use daemon::api::schema::{Intent, Phase};
use serde_json::Value;

use self::interrupts::Interrupt;
use super::filter::Filter;
use crate::{
    cli::{
        Global, TableArgs,
        arguments::complete,
        output::{response, tables},
    },
    exit::OwnError,
    terminal,
};

pub(crate) use self::shell::{ShellArgs, migrate_origins, shell};

#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// Run a program elsewhere: print its output, fetch its files, and exit with its exit code
    Run {
        #[command(flatten)]
        args: Box<run::RunArgs>,
        #[command(flatten)]
        quiet: Quiet,
    },
    /// Print the paths that would not be sent, as JSON
    #[command(hide = true)]
    Unsent(sources::UnsentArgs),
    /// List the batch jobs, such as those started with `job run`
    List {
        /// Refresh the table until interrupted
        #[arg(long)]
        watch: bool,
        #[command(flatten)]
        filter: Filter,
    },
    /// Show a job's progress, its running and failed tasks, and its record
    Show {
        /// The job
        #[arg(add = complete::intents())]
        name: String,
    },
    /// Print a job's output from the beginning and fetch its files, as `job run` does
    Attach {
        /// The job
        #[arg(add = complete::intents())]
        name: String,
        /// Print the output in the order of the tasks
        #[arg(short, long)]
        keep_order: bool,
        #[command(flatten)]
        quiet: Quiet,
    },
    /// Print the output of a job's tasks
    Logs {
        /// The job, or some of its tasks, such as render-1/17,230-240
        #[arg(value_name = "NAME[/TASKS]", add = complete::intents())]
        selection: Selection,
        /// Keep printing output until the job ends
        #[arg(short, long)]
        follow: bool,
    },
    /// Wait until a job has ended, and exit with its exit code
    Wait {
        /// The job
        #[arg(add = complete::intents())]
        name: String,
        #[command(flatten)]
        quiet: Quiet,
    },
    /// Write the results that a job has produced so far to the current folder
    Fetch {
        /// The job, or some of its tasks, such as render-1/17,230-240
        #[arg(value_name = "NAME[/TASKS]", add = complete::intents())]
        selection: Selection,
        /// Keep the outputs of running tasks up to date until the job ends, and exit with its exit code
        #[arg(short, long, conflicts_with = "checkpoint")]
        follow: bool,
        /// Also write the files that tasks have left besides their outputs, and those in $TOMBOLO_CHECKPOINT
        #[arg(long, conflicts_with = "checkpoint")]
        all: bool,
        /// Instead of the results, write each task's latest checkpoint to checkpoints/NAME/TASK
        #[arg(long)]
        checkpoint: bool,
        #[command(flatten)]
        quiet: Quiet,
    },
    /// Run a job's failed and unfinished tasks again, and follow its progress
    Retry {
        #[command(flatten)]
        args: Box<retry::RetryArgs>,
        #[command(flatten)]
        quiet: Quiet,
    },
    /// Run a job or one of its tasks again from its record, unless its files, packages, commit or image have changed
    Rerun {
        #[command(flatten)]
        args: Box<rerun::RerunArgs>,
        #[command(flatten)]
        quiet: Quiet,
    },
    /// Stop a job, keeping the output and files of its running tasks
    Stop {
        /// The job
        #[arg(add = complete::intents())]
        name: String,
        /// Don't wait for the tasks to exit
        #[arg(short, long)]
        detach: bool,
    },
    /// Choose whether your lab's node manages your jobs
    ///
    /// Jobs that you hand over continue while this machine is off, but that node's operator can read their files. This
    /// command restarts your daemon.
    HandOver {
        /// The new setting
        choice: handover::Choice,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Quiet {
    /// Print no progress and no notes, only the tasks' output, warnings and errors
    #[arg(short, long)]
    quiet: bool,
}

impl JobCommand {
    const fn is_quiet(&self) -> bool {
        match self {
            Self::Run { quiet, .. }
            | Self::Attach { quiet, .. }
            | Self::Wait { quiet, .. }
            | Self::Fetch { quiet, .. }
            | Self::Retry { quiet, .. }
            | Self::Rerun { quiet, .. } => quiet.quiet,
            Self::Unsent(_)
            | Self::List { .. }
            | Self::Show { .. }
            | Self::Logs { .. }
            | Self::Stop { .. }
            | Self::HandOver { .. } => false,
        }
    }
}

/// Runs `tombolo job …`. Commands that end with the code of a program have a code of their own for other errors.
pub(crate) async fn job(global: &Global, command: JobCommand) -> anyhow::Result<()> {
    terminal::set_quiet(command.is_quiet());
    let attached = |name| Follow { prints: true, writes: true, waits: true, ..Follow::of(Selection::all(name)) };
    match command {
        JobCommand::Run { args, .. } => Box::pin(run::run(global, *args)).await.map_err(OwnError::wrap),
        JobCommand::Unsent(args) => sources::print_unsent(&args),
        JobCommand::List { watch, filter } => list(global, watch, &filter).await,
        JobCommand::Show { name } => show::show(global, &name).await,
        JobCommand::Attach { name, keep_order, .. } => {
            follow::run(global, Follow { keep_order, ..attached(name) }, Interrupt::Asks).await.map_err(OwnError::wrap)
        }
        JobCommand::Logs { selection, follow } => logs(global, selection, follow).await,
        JobCommand::Wait { name, .. } => {
            follow::run(global, Follow { prints: false, writes: false, ..attached(name) }, Interrupt::Detaches)
                .await
                .map_err(OwnError::wrap)
        }
        JobCommand::Fetch { selection, checkpoint: true, .. } => checkpoints::fetch(global, selection).await,
        JobCommand::Fetch { selection, checkpoint: false, follow, all, .. } => {
            let plan = Follow { writes: true, waits: follow, fetch: Some(Fetch { all }), ..Follow::of(selection) };
            follow::run(global, plan, Interrupt::Detaches).await
        }
        JobCommand::Retry { args, .. } => Box::pin(retry::retry(global, *args)).await.map_err(OwnError::wrap),
        JobCommand::Rerun { args, .. } => Box::pin(rerun::rerun(global, *args)).await.map_err(OwnError::wrap),
        JobCommand::Stop { name, detach } => stop::stop(global, &name, detach).await,
        JobCommand::HandOver { choice } => handover::choose(global, choice).await,
    }
}

/// Prints the output of tasks.
pub(crate) async fn logs(global: &Global, selection: Selection, waits: bool) -> anyhow::Result<()> {
    follow::run(
        global,
        Follow { prints: true, waits, has_summary: false, ..Follow::of(selection) },
        Interrupt::Detaches,
    )
    .await
}

async fn list(global: &Global, watch: bool, filter: &Filter) -> anyhow::Result<()> {
    let keeps = |row: &Value| {
        let Ok(intent) = response::read::<Intent>(row) else { return false };
        let is_shown = global.json() || intent.phase != Phase::Deleted;
        intent.tasks.is_some() && is_shown && filter.matches(&intent)
    };
    let table = if filter.is_empty() { &tables::JOBS } else { &tables::FILTERED_JOBS };
    handover::warn_of_absence(global).await?;
    tables::show_some(global, table, &TableArgs { watch, state: None, limit: None }, keeps).await
}
