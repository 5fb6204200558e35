//! `tombolo delete`: ends intents.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _},
    time::Duration,
};

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use client::{
    Client,
    intents::{is_deleted, wait_until_gone, wait_until_stopped},
    jobs::stored,
    routes,
    volumes::fetch,
    wait,
};
use daemon::api::schema::{Condition, Intent, Phase, ServiceNames};
use kernel::{IntentId, Span};
use serde_json::json;
use system::clock::Stopwatch;

use super::{
    filter::Filter,
    intents::{is_live, notes_of_kept},
    job::handover,
    volume::bring_home,
};
use crate::{
    cells::{count, full_name, intent_state, short_id},
    cli::{Global, arguments::complete},
    terminal,
};

/// The default time for the daemon to store a deletion.
const TIMEOUT: Span = Span::secs(60);
/// The default time for workloads to stop: a minute more than the longest grace period of most providers.
const STOP_TIMEOUT: Span = Span::secs(660);

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The workloads: their names, ids or id prefixes
    #[arg(add = complete::intents(), value_name = "ID")]
    #[arg(required_unless_present_any = Filter::OPTIONS, conflicts_with_all = Filter::OPTIONS)]
    ids: Vec<String>,
    #[command(flatten)]
    filter: Filter,
    /// Don't ask before deleting the workloads that match; unfetched files still need --delete-data
    #[arg(long, short)]
    yes: bool,
    /// Wait until all of the workloads' resources are released
    #[arg(long)]
    wait: bool,
    /// How long to wait [default: 1m for the daemon to respond, and 11m for workloads to stop]
    #[arg(long, value_name = "SPAN")]
    timeout: Option<Span>,
    /// Also delete the data in the workloads' volumes, and the files of jobs, shells and mounted folders that haven't
    /// been fetched; otherwise the providers keep volumes for a while
    #[arg(long)]
    delete_data: bool,
}

/// Deletes intents, and waits until their resources are released if `--wait` is set.
pub(crate) async fn delete(global: &Global, args: &DeleteArgs) -> anyhow::Result<()> {
    let client = global.client()?;
    let names = if args.filter.is_empty() { args.ids.clone() } else { choose(global, &client, args).await? };
    // A mistake in one name must not leave the others half deleted.
    let mut ids = Vec::new();
    let mut earlier = BTreeMap::new();
    let mut intents = Vec::new();
    for name in &names {
        intents.push(client.read(routes::intent(name)).await?);
    }
    if let Some((job, later)) = first_awaited(&intents) {
        let name = &job.name;
        bail!("job '{later}' is waiting for the results of '{name}': delete or stop '{later}' first");
    }
    for Intent { id, tasks, .. } in intents {
        ids.extend((!ids.contains(&id)).then_some(id));
        earlier.insert(id, tasks.map(|tasks| tasks.after).unwrap_or_default());
    }
    let guarded = if args.delete_data { &[][..] } else { &ids };
    let mut obstacles = Vec::new();
    for id in guarded {
        obstacles.extend(guard_files(global, &client, *id, args.timeout.unwrap_or(TIMEOUT)).await?);
    }
    ensure!(
        obstacles.is_empty(),
        "nothing was deleted, because {}. To discard the files instead, pass --delete-data",
        obstacles.join("; and ")
    );
    for id in guarded {
        fetch_mounts(global, &client, *id, args.timeout.unwrap_or(STOP_TIMEOUT)).await.map_err(|error| {
            anyhow!("nothing was deleted: {error:#}. To discard all of the workload's data instead, pass --delete-data")
        })?;
    }
    let watch = Stopwatch::start();
    let timeout = args.timeout.unwrap_or(TIMEOUT).to_std();
    // A job can only be deleted after the jobs that wait for it.
    while let Some(id) =
        ids.iter().find(|id| earlier.contains_key(*id) && !earlier.values().any(|jobs| jobs.contains(id)))
    {
        request_deletion(&client, *id, args.delete_data, timeout).await?;
        earlier.remove(id);
    }
    for id in ids {
        if args.wait {
            wait_until_gone(&client, id, watch, args.timeout.unwrap_or(STOP_TIMEOUT).to_std()).await?;
        }
        print_deleted(global, &client, id, if args.wait { "deleted" } else { "deleting" }).await?;
    }
    Ok(())
}

/// Lists the workloads that match the filter, and returns their ids once the user has agreed.
async fn choose(global: &Global, client: &Client, args: &DeleteArgs) -> anyhow::Result<Vec<String>> {
    handover::warn_of_absence(global).await?;
    let mut intents = client.read(routes::intents()).await?;
    intents.retain(|intent| {
        let has_data_to_delete = args.delete_data && !intent.kept.is_empty();
        args.filter.matches(intent) && (!is_deleted(intent) || has_data_to_delete)
    });
    while let Some((job, later)) = first_awaited(&intents) {
        terminal::eprint_line(&format!("{} stays, because {later} is waiting for its results", full_name(job)));
        let id = job.id;
        intents.retain(|intent| intent.id != id);
    }
    if intents.is_empty() {
        terminal::eprint_line("no workload matches these options");
        return Ok(Vec::new());
    }

    intents.sort_by_key(|intent| intent.created_at);
    let workloads = count(intents.len(), "workload");
    let data = if args.delete_data { ", including all data and unfetched results" } else { "" };
    terminal::eprint_line(&format!("This deletes {workloads}{data}:"));
    for intent in &intents {
        terminal::eprint_line(&format!("  {}  {} ({})", short_id(&intent.id), full_name(intent), intent_state(intent)));
    }
    if !args.yes {
        ensure!(may_ask(), "nothing was deleted: add --yes to delete what is listed");
        let has_agreed = terminal::confirm(&format!("Delete {workloads}?"))?;
        ensure!(has_agreed, "nothing was deleted");
    }
    Ok(intents.iter().map(|intent| intent.id.to_string()).collect())
}

/// Returns one of these jobs that can't be deleted, with the name of the job outside of them that waits for it.
fn first_awaited(intents: &[Intent]) -> Option<(&Intent, &str)> {
    intents.iter().find_map(|job| {
        let later = job.tasks.as_ref()?.awaited_by.as_deref()?;
        let is_later = |other: &Intent| other.name == later && other.user == job.user && !other.phase.has_ended();
        (!intents.iter().any(is_later)).then_some((job, later))
    })
}

fn may_ask() -> bool {
    io::stdin().is_terminal() && !terminal::is_in_script()
}

/// Says which files only a job or a shell has, unless there are none or the user gives them up.
async fn guard_files(global: &Global, client: &Client, id: IntentId, timeout: Span) -> anyhow::Result<Option<String>> {
    let job: Intent = client.read(routes::intent(id)).await?;
    let name = full_name(&job);
    let Some(tasks) = job.tasks.filter(|_| job.phase != Phase::Deleted && !job.lost) else { return Ok(None) };
    let may_ask = may_ask();
    let is_running = !tasks.ended && !tasks.running.is_empty();
    let loss = if is_running && may_ask {
        Some("the files of its running tasks".to_owned())
    } else {
        // Only the result of a task shows whether it has written anything.
        if !tasks.running.is_empty() {
            client.post_empty(routes::stop_job(id)).await?;
            let ending = wait::until(async || {
                Ok(client.read(routes::intent(id)).await?.tasks.is_none_or(|tasks| tasks.ended).then_some(()))
            });
            let _ = tokio::time::timeout(timeout.to_std(), ending).await;
        }
        unfetched(client, id).await?
    };
    let Some(loss) = loss else { return Ok(None) };
    let is_given_up = may_ask && terminal::confirm(&format!("{name} has the only copy of {loss}. Delete it anyway?"))?;
    let fetch = global.command(&format!("tombolo job fetch {name} --all"));
    let (state, condition) = match (is_running && !may_ask, tasks.ended) {
        (true, _) => (", which is now stopped,", ""),
        (false, true) => ("", ""),
        (false, false) => ("", " once it has ended"),
    };
    Ok((!is_given_up)
        .then(|| format!("{name}{state} has the only copy of {loss}, which `{fetch}` downloads{condition}")))
}

/// Describes the files of a job that its user doesn't have.
async fn unfetched(client: &Client, id: IntentId) -> anyhow::Result<Option<String>> {
    let Some(tasks) = client.read(routes::intent(id)).await?.tasks else { return Ok(None) };
    if tasks.uncollected || !tasks.running.is_empty() {
        return Ok(Some("the files that are still at a provider".to_owned()));
    }
    let files = client.read(routes::unfetched_files(id)).await?;
    Ok((files.files > 0).then(|| stored::describe(&files)))
}

/// Stops a workload with writable mounts, and brings their files home.
async fn fetch_mounts(global: &Global, client: &Client, id: IntentId, timeout: Span) -> anyhow::Result<()> {
    let intent: Intent = client.read(routes::intent(id)).await?;
    if intent.phase == Phase::Deleted || intent.lost {
        return Ok(());
    }
    let is_unfetched = fetch::check_unfetched(client, &intent).await?;
    // A single file only gets a volume once it has changed, which may be at its container's exit.
    let may_change = fetch::has_mounts(id) && intent.state != Condition::Silent;
    if is_live(&intent) && (is_unfetched || may_change) {
        client.post(routes::stop_services(id), &ServiceNames { services: Vec::new() }).await?;
        if is_unfetched {
            wait_until_stopped(client, id, timeout).await?;
        } else {
            // Its provider may be gone, and has reported no change.
            let _ = wait_until_stopped(client, id, timeout.min(TIMEOUT)).await;
        }
    }
    bring_home(global, id).await
}

async fn request_deletion(client: &Client, id: IntentId, deletes_data: bool, timeout: Duration) -> anyhow::Result<()> {
    let call = routes::delete_intent(id).with_optional("deleteData", deletes_data.then_some(true));
    // The daemon responds once the deletion is on its disk, which may be full.
    let recorded = tokio::time::timeout(timeout, client.delete(call)).await;
    recorded.with_context(|| {
        format!(
            "the daemon did not respond within {timeout:?} while deleting workload {id}: run `tombolo status` to check \
             whether its disk is full"
        )
    })??;
    Ok(())
}

/// Prints one line for a deleted intent, and notes about its data.
async fn print_deleted(global: &Global, client: &Client, id: IntentId, word: &str) -> anyhow::Result<()> {
    // Nodes keep only the most recently deleted intents, and all that have data.
    let deleted: Option<Intent> = client.read(routes::intent(id)).await.ok();
    if global.json() {
        let mut response = json!({ "id": id, "phase": word });
        if let Some(Intent { kept, .. }) = deleted.filter(|intent| !intent.kept.is_empty()) {
            response["kept"] = serde_json::to_value(kept)?;
        }
        return Ok(terminal::print_line(&response.to_string())?);
    }
    terminal::print_line(&format!("{id} {word}"))?;
    client.learn_names().await;
    let mut notes = deleted.as_ref().map(notes_of_kept).unwrap_or_default();
    // Its only possible problem is a deletion of data that is still pending.
    notes.extend(deleted.filter(|intent| intent.phase == Phase::Deleted).and_then(|intent| intent.problem));
    notes.iter().for_each(|note| terminal::eprint_line(&format!("note: {note}")));
    Ok(())
}
