//! `tombolo demo`: runs example workflows (stories) on this machine, with real daemons as separate processes.
//!
//! Nothing is staged: the demonstration runs the program's own commands, and with `-v` prints the steps that the nodes recorded.
//! Its processes end and its directories are removed with it, even if it fails.
//!
//! | file | purpose |
//! |---|---|
//! | `one.rs` to `four.rs` | the stories |
//! | `containers.rs`, `tier.rs` | the story with containers, and the program in them |
//! | `story.rs` | the code that all stories share |
//! | `printer.rs` | output for people |

mod containers;
mod four;
mod one;
mod printer;
mod story;
mod three;
pub(crate) mod tier;
mod two;

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
};

use anyhow::{Context as _, bail};
use clap::Args;
use serde::Serialize;
use serde_json::json;
use tokio::signal::unix::SignalKind;

use crate::{
    exit::{AlreadyReported, WrongUsage},
    sandbox::{Node, Output, Sandbox},
    terminal,
};
use printer::Printer;

/// The runtime for containers, as `init --runtime` names it.
const DOCKER: &str = "docker";
/// The numbers of all stories.
const STORIES: &[u8] = &[1, 2, 3, 4];

#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// The stories (example workflows) to show
    #[arg(long, value_delimiter = ',', default_value = "1,2,3,4", value_name = "N")]
    pub(crate) stories: Vec<u8>,
    /// Keep the data directories and print their path
    #[arg(long)]
    pub(crate) keep: bool,
    /// Open a node's dashboard, and keep the last example (story 4) running until you press Ctrl-C
    #[arg(long, conflicts_with_all = ["stories", "keep", "runtime"])]
    pub(crate) open: bool,
    /// Pass `docker` to demonstrate an application with three containers instead; requires Docker or Podman
    #[arg(long, value_name = "RUNTIME", conflicts_with = "stories")]
    pub(crate) runtime: Option<String>,
}

/// The outcome of a story.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    story: u8,
    /// Whether the page was fetched and all resources were released.
    ok: bool,
    /// Number of different steps that the nodes recorded.
    steps: usize,
    phases_ms: Phases,
    /// The text of the workload's page.
    fetched: Option<String>,
    /// Whether the available capacity is the same as before.
    restored: bool,
    /// Why the story failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

/// Duration of each phase, in milliseconds.
#[derive(Debug, Clone, Copy, Default, Serialize)]
struct Phases {
    discover: u64,
    reserve: u64,
    peer: u64,
    deploy: u64,
    total: u64,
}

/// Runs stories, each in its own sandbox.
///
/// # Errors
/// If a story does not exist, its page was not fetched, or resources were not released.
pub(crate) async fn run(args: &DemoArgs, is_json: bool, is_verbose: bool) -> anyhow::Result<()> {
    let DemoArgs { stories, keep, open, runtime } = args;
    let with_containers = runtime.as_deref() == Some(DOCKER);
    if let Some(other) = runtime.as_deref().filter(|runtime| ![DOCKER, "wasm"].contains(runtime)) {
        return Err(WrongUsage(format!("--runtime {other}: no such runtime; choose wasm or docker")).into());
    }
    if let Some(story) = stories.iter().find(|story| !STORIES.contains(story)) {
        return Err(WrongUsage(format!("--stories {story}: no such story; choose from 1, 2, 3 and 4")).into());
    }
    let stories: BTreeSet<u8> = match (with_containers, open) {
        (true, _) => [1].into(),
        (_, true) => [4].into(),
        _ => stories.iter().copied().collect(),
    };
    let dashboard = Dashboard { is_wanted: *open, is_open: AtomicBool::new(false) };
    let program = system::program::path().context("cannot determine the path of this program")?;
    let printer = Printer::new(is_json, is_verbose);
    printer.legend()?;
    let mut outcomes = Vec::new();
    for story in stories {
        let sandbox = Sandbox::new(&program).context("cannot create a temporary directory")?;
        let result = tokio::select! {
            result = containers::run(&printer, &sandbox), if with_containers => result,
            result = run_one(story, &printer, &sandbox, &dashboard), if !with_containers => result,
            // The story with containers removes them first.
            result = interrupted(), if !with_containers => result,
        };
        if dashboard.is_open.load(Ordering::Relaxed) {
            return Ok(());
        }
        let outcome = result.unwrap_or_else(|error| Outcome::failed(story, &error));
        printer.outcome(&outcome)?;
        outcomes.push(outcome);
        if *keep {
            printer.kept(&sandbox.keep())?;
        }
    }
    if is_json {
        terminal::print_line(&json!({ "stories": outcomes }).to_string())?;
    }
    if outcomes.iter().all(|outcome| outcome.ok) { printer.next_steps() } else { Err(AlreadyReported.into()) }
}

/// Whether a person looks at the dashboard while the workload runs.
struct Dashboard {
    is_wanted: bool,
    is_open: AtomicBool,
}

impl Dashboard {
    /// Opens it, and waits for ever: the interrupt ends the demonstration.
    async fn show(&self, node: &Node, printer: &Printer) -> anyhow::Result<()> {
        if !self.is_wanted {
            return Ok(());
        }
        let Output { stdout, stderr, .. } = node.command(&["ui"]).await?;
        stderr.lines().chain(stdout.lines()).try_for_each(|line| printer.print_detail("dashboard", line))?;
        printer.print_detail("", &format!("another link: tombolo ui --data-dir {}", node.dir().display()))?;
        printer.print_detail("", "Ctrl-C removes everything")?;
        self.is_open.store(true, Ordering::Relaxed);
        std::future::pending().await
    }
}

async fn run_one(story: u8, printer: &Printer, sandbox: &Sandbox, dashboard: &Dashboard) -> anyhow::Result<Outcome> {
    match story {
        1 => one::run(printer, sandbox).await,
        2 => two::run(printer, sandbox).await,
        3 => three::run(printer, sandbox).await,
        4 => four::run(printer, sandbox, dashboard).await,
        other => bail!("there is no story {other}"),
    }
}

impl Outcome {
    fn failed(story: u8, error: &anyhow::Error) -> Self {
        Self { story, reason: Some(format!("{error:#}")), ..Self::default() }
    }
}

/// Returns an error on SIGINT or SIGTERM, so that the started processes end, too.
async fn interrupted<T>() -> anyhow::Result<T> {
    let signal = crate::signals::termination()?.await;
    bail!(if signal == SignalKind::interrupt() { "interrupted" } else { "terminated" })
}
