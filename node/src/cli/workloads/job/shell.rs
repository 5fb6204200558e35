//! `tombolo shell`: starts a job whose task holds a terminal, attaches to that, and brings back the files.

mod origin;
mod terminal;

use std::{
    io::{self, IsTerminal as _},
    time::Duration,
};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use client::{
    PatientClient,
    jobs::{Selection, follow::Follow},
    routes, wait,
};
use daemon::api::schema::Intent;
use kernel::{IntentId, Span};
use serde_json::json;
use worker::session::frames::Ending;

pub(crate) use self::origin::migrate_origins;
use self::{
    origin::{Origin, Typed},
    terminal::{Parting, Terminal},
};
use super::{
    amounts,
    follow::{self, INTERRUPTED},
    interrupts::Interrupt,
    preview::note,
    progress::Progress,
    run::RunArgs,
    submit,
};
use crate::{
    cells::full_name,
    cli::{
        Global,
        process::background,
        workloads::{exec::termination, intents},
    },
    exit::JobFailed,
    terminal::print_line,
};

/// The pause between two attempts to attach.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The options of `job run` that make no sense for a single task with a terminal.
const HIDDEN_OPTIONS: [&str; 14] = [
    "after",
    "after_any",
    "resume",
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
    mut_arg("out", |arg| arg.help("A cache or an environment to download too; all other new or changed files are downloaded anyway")),
)]
pub(crate) struct ShellArgs {
    // This comes first, because the other fields take their values out of the matches.
    #[command(flatten)]
    typed: Typed,
    /// End the shell, bring back its files, and start it again with your current files and packages. It keeps the
    /// options that you don't pass again
    #[arg(long, requires = "name", conflicts_with = "dry_run")]
    restart: bool,
    /// Don't bring Git, less, top, nano, OpenSSH and rsync along
    #[arg(long)]
    no_tools: bool,
    /// End the shell when it has had no terminal, no connection to SSH or its ports, and no computing program for this long
    #[arg(long, default_value = "1h", value_name = "SPAN", value_parser = amounts::span)]
    idle: Span,
    #[command(flatten)]
    job: RunArgs,
}

pub(crate) async fn shell(global: &Global, args: ShellArgs) -> anyhow::Result<()> {
    if args.job.dry_run {
        return args.job.into_shell(args.idle, false)?.preview(global).await;
    }
    ensure!(
        args.job.detach || io::stdin().is_terminal() && io::stdout().is_terminal(),
        "a shell needs a terminal: in a script, pass --detach, or use `tombolo job run`"
    );
    background::start_for_person(global).await?;
    let name = args.job.name.clone().unwrap_or_default();
    let Some(job) = find(global, args.job.name.as_deref()).await? else {
        ensure!(!args.restart, "there is no shell called {name}: leave out --restart to start one");
        return start(global, args).await;
    };
    if args.restart {
        return start(global, end_for_restart(global, &job, &args).await?).await;
    }
    if job.tasks.as_ref().is_some_and(|tasks| tasks.ended) {
        ensure!(!args.job.detach, "{name} has ended: run `tombolo shell --name {name}` to get its files first");
        note(&name, "this shell has ended; fetching its files, after which the same command starts a new one");
    } else {
        check_options(global, job.id, &name, &args)?;
    }
    if args.job.detach {
        note(&name, "this shell exists already");
        return Ok(print_line(&if global.json() {
            json!({ "id": job.id, "name": job.name }).to_string()
        } else {
            name
        })?);
    }
    attach(global, job.id, false).await
}

/// Returns the shell of this name, if it runs or still has files to bring back.
async fn find(global: &Global, name: Option<&str>) -> anyhow::Result<Option<Intent>> {
    let Some(name) = name else { return Ok(None) };
    let all = intents::named(&global.client()?, name).await?;
    let Some(job) = all.into_iter().filter(|job| !intents::is_deleted(job)).max_by_key(|job| job.created_at) else {
        return Ok(None);
    };
    let is_shell = job.tasks.as_ref().is_some_and(|tasks| tasks.is_shell);
    ensure!(is_shell, "{name} is not a shell: choose another name, or run `tombolo exec {name} -- sh`");
    Ok(Some(job))
}

async fn start(global: &Global, args: ShellArgs) -> anyhow::Result<()> {
    let origin = Origin::of(&args)?;
    let (detaches, takes_packages) = (args.job.detach, args.job.mirrors_folder() && args.job.takes_packages());
    let job = args.job.into_shell(args.idle, !args.no_tools)?;
    let id = submit::execute(global, job.plan(global).await?, detaches).await?.id;
    let name = full_name(&global.client()?.read(routes::intent(id)).await?);
    if let Err(error) = origin.write(id) {
        note(&name, &format!("--restart won't work for this shell: {error:#}"));
    } else if takes_packages && !detaches {
        let restart = global.command(&format!("tombolo shell --name {name} --restart"));
        note(&name, &format!("to add a package, list it in your project, and run `{restart}` on this machine"));
    }
    if detaches { Ok(()) } else { attach(global, id, true).await }
}

/// Fails if a command asks for options that an existing shell doesn't have.
fn check_options(global: &Global, id: IntentId, name: &str, args: &ShellArgs) -> anyhow::Result<()> {
    let again = global.command(&format!("tombolo shell --name {name}"));
    let Some(origin) = Origin::read(id) else {
        let options = args.typed.names().join(", ");
        ensure!(
            options.is_empty(),
            "{name} exists already, and can't take new options ({options}): run `{again}` to attach"
        );
        return Ok(());
    };
    let options = origin.differences(args)?.join(", ");
    ensure!(
        options.is_empty(),
        "{name} exists already, with other options ({options}): add --restart to start it again with these and its \
         files, or run `{again}` to attach"
    );
    if origin.has_other_files(args) {
        note(name, &format!("your local files have changed since it started: run `{again} --restart` to send them"));
    }
    Ok(())
}

/// Ends a shell, and brings back its files. Returns the arguments for its successor.
async fn end_for_restart(global: &Global, job: &Intent, args: &ShellArgs) -> anyhow::Result<ShellArgs> {
    let (id, name) = (job.id, &job.name);
    let by_hand = "attach to it, exit, and start a new one";
    let mut origin =
        Origin::read(id).with_context(|| format!("this machine doesn't know the options of {name}: {by_hand}"))?;
    ensure!(origin.is_here(), "{name} was started in {}: run this command there", origin.folder.display());
    origin.complete(&global.client()?.read(routes::shell_options(id)).await?, &args.typed)?;
    let successor = || origin.with(&args.typed, name, args.job.detach);
    let trial = successor()?;
    ensure!(
        trial.job.mirrors_folder(),
        "--restart needs a single folder for the files of {name}: pass `--in .`, or {by_hand}"
    );
    // A mistake in the options or the packages must not cost the user her running shell.
    let plan = trial.job.into_shell(trial.idle, false)?.plan(global).await?;
    plan.install(&global.client()?).await?;

    let _lock = Origin::lock(id).ok().with_context(|| format!("another command is ending {name}: wait for it"))?;
    let client = global.client()?;
    if client.read(routes::intent(id)).await?.tasks.is_some_and(|tasks| !tasks.ended) {
        client.post_empty(routes::stop_job(id)).await?;
    }
    match bring_back(global, id, false).await {
        Err(error) if !error.is::<JobFailed>() => Err(error),
        _ if !is_deleted(global, id).await? => {
            bail!("{name} wasn't restarted, because some of its files may not be back")
        }
        _ => Ok(successor()?),
    }
}

/// Waits for the end of a shell, writes its files, and deletes it unless that would lose something.
async fn bring_back(global: &Global, id: IntentId, prints: bool) -> anyhow::Result<()> {
    let all = Follow::of(Selection::all(id.to_string()));
    let followed =
        follow::run(global, Follow { prints, writes: true, waits: true, removes: true, ..all }, Interrupt::Detaches)
            .await;
    if is_deleted(global, id).await.unwrap_or_default() {
        Origin::remove(id);
    }
    followed
}

async fn is_deleted(global: &Global, id: IntentId) -> anyhow::Result<bool> {
    Ok(intents::is_deleted(&global.client()?.read(routes::intent(id)).await?))
}

/// Stays with a shell until the user leaves it, and fetches its files if it ends. A shell that `is_new` is deleted if she gives up
/// before it has started.
async fn attach(global: &Global, id: IntentId, is_new: bool) -> anyhow::Result<()> {
    let path = routes::intent(id);
    let mut client = PatientClient::expecting_lab(global.client()?);
    let name = full_name(&client.read(path.clone()).await?);
    client.now().learn_names().await;
    let again = global.command(&format!("tombolo shell --name {name}"));
    client.limit_wait(format!("run `{again}`"));

    let mut terminal = Terminal::new(name.clone());
    let parting = tokio::select! {
        parting = stay(global, &mut client, id, &mut terminal) => parting?,
        Ok(_) = termination() => Some(Parting::Detached),
        Ok(()) = terminal::hangup() => Some(Parting::Detached),
    };
    match parting {
        Some(Parting::Detached) if is_new && !terminal.has_attached() => {
            client.now().delete(routes::delete_intent(id)).await?;
            note(&name, "cancelled");
            return Err(JobFailed(INTERRUPTED).into());
        }
        Some(Parting::Detached | Parting::Lost | Parting::Ended(Ending::Left)) => {
            note(&name, &format!("still running; run `{again}` to attach again"));
            return Ok(());
        }
        Some(Parting::Ended(Ending::Replaced)) => {
            note(&name, "another terminal has attached to this shell");
            return Ok(());
        }
        // The shell would otherwise start again on another machine, where nobody waits for it.
        Some(Parting::Ended(Ending::Stopped)) => drop(client.now().post_empty(routes::stop_job(id)).await),
        Some(Parting::Ended(Ending::Exited)) | None => {}
    }

    let Ok(_lock) = Origin::lock(id) else {
        note(&name, "another command is restarting this shell, or bringing back its files");
        return Ok(());
    };
    let job: Intent = client.read(path).await?;
    ensure!(!intents::is_deleted(&job), "{name} has been deleted, and its files with it");
    // If no terminal has seen the end, the job's output says what happened.
    bring_back(global, id, parting.is_none()).await
}

/// Attaches whenever the shell runs and the connection is lost. Returns `None` if the job has ended without a terminal.
async fn stay(
    global: &Global,
    client: &mut PatientClient,
    id: IntentId,
    terminal: &mut Terminal,
) -> anyhow::Result<Option<Parting>> {
    let mut progress = Progress::new();
    loop {
        let (job, replica) = wait::until(async || {
            let job = client.read(routes::intent(id)).await?;
            let Some(tasks) = job.tasks.as_ref().filter(|tasks| !tasks.ended) else { return Ok(Some((job, None))) };
            progress.show_prices(&job);
            progress.show(&job);
            let replica = tasks.running.first().map(|running| running.workload.clone());
            Ok(replica.map(|replica| (job, Some(replica))))
        })
        .await?;
        progress.clear();
        let Some(replica) = replica else { return Ok(None) };
        let parting = terminal.attach(client.now(), &job, &replica).await?;
        if parting != Parting::Lost {
            return Ok(Some(parting));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
        background::start_for_person(global).await?;
    }
}
