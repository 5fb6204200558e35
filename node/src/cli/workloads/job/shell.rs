//! `tombolo shell`: starts a job whose task holds a terminal, attaches to that, and brings back the files.

mod terminal;

use std::{
    io::{self, IsTerminal as _},
    time::Duration,
};

use anyhow::{Context as _, ensure};
use clap::Args;
use daemon::api::schema::Intent;
use kernel::{IntentId, Span};
use worker::session::frames::Ending;

use self::terminal::{Parting, Terminal};
use super::{
    Selection, amounts,
    follow::{Follow, INTERRUPTED},
    preview::note,
    progress::Progress,
    run::{self, RunArgs},
    ssh,
};
use crate::cli::{
    Global,
    cells::full_name,
    client::{Client, api_path::ApiPath, patient::PatientClient, response::read},
    exit::JobFailed,
    process::background,
    workloads::{exec::termination, intents},
};

/// The pause between two looks at a job that has yet to run, and between two attempts to attach.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The options of `job run` that make no sense for a single task with a terminal.
const HIDDEN_OPTIONS: [&str; 11] = [
    "each",
    "scatter",
    "tasks",
    "at_once",
    "retries",
    "max_failures",
    "shared_folder",
    "keep_order",
    "stdin",
    "use_entrypoint",
    "rm",
];

#[derive(Debug, Args)]
#[command(
    mut_args(|arg| if HIDDEN_OPTIONS.contains(&arg.get_id().as_str()) { arg.hide(true) } else { arg }),
    mut_arg("command", |arg| arg.required_unless_present(clap::builder::Resettable::Reset).help("A program to run instead of the image's shell")),
    mut_arg("name", |arg| arg.help("The name of the shell; if it exists, attach to it [default: shell, followed by a number]")),
    mut_arg("out", |arg| arg.help("A cache or an environment to copy back; other new or changed files always come back")),
)]
pub(crate) struct ShellArgs {
    /// End the shell when it has had no terminal, no SSH connection and no computing program for this long
    #[arg(long, default_value = "1h", value_name = "SPAN", value_parser = amounts::span)]
    idle: Span,
    #[command(flatten)]
    job: RunArgs,
}

pub(crate) async fn shell(global: &Global, args: ShellArgs) -> anyhow::Result<()> {
    let ShellArgs { idle, job } = args;
    if !job.stays_attached() {
        return run::submit(global, job.into_shell(idle, ssh::tools()?)?).await.map(drop);
    }
    ensure!(
        io::stdin().is_terminal() && io::stdout().is_terminal(),
        "a shell needs a terminal: in a script, pass --detach, or use `tombolo job run`"
    );
    background::start_for_person(global).await?;
    if let Some(id) = find(global, job.name.as_deref()).await? {
        return attach(global, id, false).await;
    }
    let id = run::submit(global, job.into_shell(idle, ssh::tools()?)?).await?.context("the shell wasn't submitted")?;
    attach(global, id, true).await
}

/// Returns the shell of this name, if it runs or still has files to bring back.
async fn find(global: &Global, name: Option<&str>) -> anyhow::Result<Option<IntentId>> {
    let Some(name) = name else { return Ok(None) };
    let all = intents::named(&Client::find(global)?, name).await?;
    let Some(job) = all.iter().filter(|job| !intents::is_deleted(job)).max_by_key(|job| job.created_at) else {
        return Ok(None);
    };
    let is_shell = job.tasks.as_ref().is_some_and(|tasks| tasks.is_shell);
    ensure!(is_shell, "{name} is not a shell: choose another name, or run `tombolo exec {name} -- sh`");
    if job.tasks.as_ref().is_some_and(|tasks| tasks.ended) {
        note(name, "this shell has ended; fetching its files, after which the same command starts a new one");
    }
    Ok(Some(job.id))
}

/// Stays with a shell until the user leaves it, and fetches its files if it ends. A shell that `is_new` is deleted if she gives up
/// before it has started.
async fn attach(global: &Global, id: IntentId, is_new: bool) -> anyhow::Result<()> {
    let path = intents::path(&id.to_string())?;
    let mut client = PatientClient::find(global)?;
    let name = full_name(&read(&client.get(path.clone()).await?)?);
    client.now().learn_names().await;
    let again = global.command(&format!("tombolo shell --name {name}"));
    client.limit_wait(format!("run `{again}`"));

    let mut terminal = Terminal::new(name.clone());
    let parting = tokio::select! {
        parting = stay(global, &mut client, &path, &mut terminal) => parting?,
        Ok(_) = termination() => Some(Parting::Detached),
    };
    match parting {
        Some(Parting::Detached) if is_new && !terminal.has_attached() => {
            client.now().delete(path).await?;
            note(&name, "cancelled");
            return Err(JobFailed(INTERRUPTED).into());
        }
        Some(Parting::Detached | Parting::Lost) => {
            note(&name, &format!("still running; run `{again}` to attach again"));
            return Ok(());
        }
        Some(Parting::Ended(Ending::Replaced)) => {
            note(&name, "another terminal has attached to this shell");
            return Ok(());
        }
        // The shell would otherwise start again on another machine, where nobody waits for it.
        Some(Parting::Ended(Ending::Stopped)) => drop(client.now().post_empty(path.clone().push("stop")).await),
        Some(Parting::Ended(Ending::Exited)) | None => {}
    }

    let job: Intent = read(&client.get(path).await?)?;
    ensure!(!intents::is_deleted(&job), "{name} has been deleted, and its files with it");
    // If no terminal has seen the end, the job's output says what happened.
    let prints = parting.is_none();
    let all = Follow::of(Selection::all(id.to_string()));
    Follow { prints, writes: true, waits: true, removes: true, ..all }.run(global).await
}

/// Attaches whenever the shell runs and the connection is lost. Returns `None` if the job has ended without a terminal.
async fn stay(
    global: &Global,
    client: &mut PatientClient<'_>,
    path: &ApiPath,
    terminal: &mut Terminal,
) -> anyhow::Result<Option<Parting>> {
    let mut progress = Progress::new();
    loop {
        let job: Intent = read(&client.get(path.clone()).await?)?;
        let Some(tasks) = job.tasks.as_ref().filter(|tasks| !tasks.ended) else {
            progress.clear();
            return Ok(None);
        };
        progress.show_prices(&job);
        progress.show(&job);
        let Some(running) = tasks.running.first() else {
            tokio::time::sleep(POLL_INTERVAL).await;
            continue;
        };
        progress.clear();

        let parting = terminal.attach(client.now(), &job, &running.workload).await?;
        if parting != Parting::Lost {
            return Ok(Some(parting));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
        background::start_for_person(global).await?;
    }
}
