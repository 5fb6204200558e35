//! Commands that list, show and await intents.

use std::{collections::BTreeSet, time::Duration};

use clap::{Args, Subcommand};
use daemon::{
    api::schema::{ApiError, Intent, ReplicaGpu, Step, Submitted, Workload},
    clock::Stopwatch,
};
use kernel::IntentId;
use serde_json::Value;

use super::{
    Global, TableArgs,
    api_path::ApiPath,
    cells::{Cell, places_of_kept, short_node_id, silence},
    client::Client,
    complete, names,
    response::read,
    tables,
    terminal::{self, BAD, DIM, GOOD, HEADING},
};

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct IntentsArgs {
    #[command(flatten)]
    table: TableArgs,
    #[command(subcommand)]
    command: Option<IntentsCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum IntentsCommand {
    /// Show one intent: the nodes that run its workloads, and the addresses of its ports
    Show {
        /// The intent's id, its start, or the intent's name
        #[arg(add = complete::intents())]
        id: String,
        /// Also list the recorded steps, each with its node, manager and time
        #[arg(long)]
        steps: bool,
    },
    /// Start a deleted or failed intent again, with the data that its providers keep
    Restore {
        /// The intent's id, its start, or the intent's name
        #[arg(add = complete::intents())]
        id: String,
    },
}

/// Maximum time for which the daemon delays a response to wait for changes.
const LONG_POLL: Duration = Duration::from_secs(5);

/// Time for which a started server has to run before it counts as running: most that can't run end at once.
const SETTLING: Duration = Duration::from_millis(500);

/// Runs `tombolo intents …`.
pub(crate) async fn intents(global: &Global, args: IntentsArgs) -> anyhow::Result<()> {
    match args {
        IntentsArgs { table, command: None } => tables::show(global, &tables::INTENTS, &table).await,
        IntentsArgs { command: Some(IntentsCommand::Show { id, steps }), .. } => show(global, &id, steps).await,
        IntentsArgs { command: Some(IntentsCommand::Restore { id }), .. } => restore(global, &id).await,
    }
}

/// Waits until an intent runs or has ended, printing each step. Returns whether it runs or has succeeded.
pub(super) async fn wait_until_running(
    global: &Global,
    client: &Client,
    id: IntentId,
    timeout: Duration,
) -> anyhow::Result<bool> {
    let watch = Stopwatch::start();
    client.learn_names().await;
    let mut shown = BTreeSet::new();
    let mut reason = None;
    let mut version = 0;
    let mut running: Option<Duration> = None;
    loop {
        let remaining = timeout.saturating_sub(watch.elapsed());
        let wait = running.map_or(remaining, |since| (since + SETTLING).saturating_sub(watch.elapsed()));
        let response = wait_for_change(client, id, version, wait).await?;
        let intent: Intent = read(&response)?;
        version = intent.version.unwrap_or(0);
        let phase = &*intent.phase;
        if phase != "Running" {
            running = None;
        } else if *running.get_or_insert_with(|| watch.elapsed()) + SETTLING > watch.elapsed() {
            // Other changes, such as a further step, don't shorten that time.
            continue;
        }
        // Steps of different replicas arrive in any order, so print each when it is first seen. Until the node has
        // agreed with a provider, the story is unknown and steps may be renumbered.
        if !global.json() && !matches!(phase, "Pending" | "Discovering" | "Reserving") {
            let steps = intent.steps.iter().flatten();
            steps.filter(|step| shown.insert((*step).clone())).try_for_each(print_step)?;
        }
        let has_ended = matches!(phase, "Running" | "Succeeded" | "Failed" | "Deleted");
        if !has_ended && intent.reason.is_some() && intent.reason != reason {
            terminal::eprint_line(&format!("waiting: {}", names::in_text(&intent.reason.cell())));
            reason.clone_from(&intent.reason);
        }
        match phase {
            "Running" | "Succeeded" => {
                if global.json() {
                    terminal::print_line(&response.to_string())?;
                } else {
                    let phase = phase.to_lowercase();
                    let took = running.unwrap_or_else(|| watch.elapsed()).as_millis();
                    terminal::print_line(&format!("{GOOD}{phase}{GOOD:#} after {took} ms"))?;
                    print_endpoints(&intent)?;
                }
                // Other workloads go on without a failed one, but a script must learn of it.
                let failed = intent.workloads.iter().find(|workload| workload.status == "Failed");
                if let Some(workload) = failed {
                    let (name, reason) = (workload.name.cell(), workload.reason.cell());
                    terminal::eprint_line(&format!("tombolo: workload {name} {BAD}failed{BAD:#}: {reason}"));
                }
                return Ok(failed.is_none());
            }
            "Failed" | "Deleted" => {
                if global.json() {
                    terminal::print_line(&response.to_string())?;
                }
                let (phase, reason) = (phase.to_lowercase(), names::in_text(&intent.reason.cell()));
                terminal::eprint_line(&format!("tombolo: intent {id} {BAD}{phase}{BAD:#}: {reason}"));
                return Ok(false);
            }
            _ if remaining.is_zero() => {
                let reason = intent.reason.as_ref().map_or_else(|| unfinished(&intent), Cell::cell);
                terminal::eprint_line(&format!("tombolo: intent {id} is still {phase} after {timeout:?}: {reason}"));
                return Ok(false);
            }
            _ => {}
        }
    }
}

/// Names the workloads that don't run yet.
fn unfinished(intent: &Intent) -> String {
    let waiting = intent.workloads.iter().filter(|workload| !matches!(&*workload.status, "Running" | "Succeeded"));
    let states: Vec<_> = waiting.map(|workload| format!("{} is {}", workload.name, workload.status)).collect();
    if states.is_empty() { "in progress".to_owned() } else { states.join(", ").cell() }
}

/// Returns the intent when its version exceeds `after`, or after a timeout.
pub(super) async fn wait_for_change(
    client: &Client,
    id: IntentId,
    after: u64,
    remaining: Duration,
) -> anyhow::Result<Value> {
    let wait = remaining.min(LONG_POLL).as_millis().to_string();
    client.get(path(&id.to_string())?.with_query("after", &after.to_string())?.with_query("waitMs", &wait)?).await
}

/// Returns the API path of an intent, by its id, the start of it, or its name.
pub(super) fn path(id: &str) -> Result<ApiPath, ApiError> {
    ApiPath::from("/v1/intents").push_name("ID", id)
}

/// Prints one intent.
async fn show(global: &Global, id: &str, steps: bool) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    let response = client.get(path(id)?).await?;
    if global.json() {
        return Ok(terminal::print_line(&serde_json::to_string_pretty(&response)?)?);
    }
    client.learn_names().await;
    let intent: Intent = read(&response)?;
    terminal::print_line(&format!("{HEADING}{}{HEADING:#} {} {}", intent.name.cell(), intent.id, intent.phase.cell()))?;
    if let Some(reason) = &intent.reason {
        terminal::print_line(&format!("reason: {}", names::in_text(&reason.cell())))?;
    }
    intent
        .position
        .iter()
        .try_for_each(|it| terminal::print_line(&format!("position: {}", super::cells::position(it))))?;
    if intent.tasks.is_some() {
        terminal::print_line(&format!("tasks: {}", super::job::state(&intent)))?;
    }
    for workload in &intent.workloads {
        let reason = workload.reason.as_ref().map_or_else(String::new, |reason| format!(": {}", reason.cell()));
        let (name, status, node) = (workload.name.cell(), workload.status.cell(), node_name(workload));
        terminal::print_line(&format!("{name}: {status} on {node}{reason}"))?;
        if let Some(silent) = &workload.silent {
            terminal::print_line(&format!("{name}: {}", silence(silent)))?;
        }
    }
    // Earlier daemons don't have this call.
    for gpu in client.read::<Vec<ReplicaGpu>>(path(id)?.push("gpus")).await.unwrap_or_default() {
        terminal::print_line(&format!("{}: {}", gpu.workload.cell(), super::gpus::readings(&gpu.readings)))?;
    }
    notes_of_kept(&intent).iter().try_for_each(|note| terminal::print_line(note))?;
    print_endpoints(&intent)?;
    if steps {
        intent.steps.iter().flatten().try_for_each(print_step)?;
    }
    Ok(())
}

/// Says where the data of an ended intent is, and names the commands for it.
pub(super) fn notes_of_kept(intent: &Intent) -> Vec<String> {
    let (mut notes, id) = (places_of_kept(intent), intent.id);
    if !notes.is_empty() {
        notes.push(format!("start it again with the data: tombolo intents restore {id}"));
        notes.push(format!("delete the data: tombolo delete {id} --delete-data"));
    }
    notes
}

/// Starts an ended intent again, with its data.
async fn restore(global: &Global, id: &str) -> anyhow::Result<()> {
    let client = Client::find(global)?;
    let response = client.post_empty(path(id)?.push("restore")).await?;
    if global.json() {
        return Ok(terminal::print_line(&response.to_string())?);
    }
    let Submitted { id } = read(&response)?;
    Ok(terminal::print_line(&id.to_string())?)
}

/// Returns the name of the node that runs a workload, or its id if it has none.
fn node_name(workload: &Workload) -> String {
    let id = workload.node.cell();
    names::of(&id).unwrap_or(id)
}

fn print_step(step: &Step) -> anyhow::Result<()> {
    let Step { step: number, node, manager, at_ms, what, .. } = step;
    let (node, manager, what) = (short_node_id(node), manager.cell(), what.cell());
    Ok(terminal::print_line(&format!("{at_ms:>6} ms  step {number:>2}  {node:9}  {manager:4}  {DIM}{what}{DIM:#}"))?)
}

fn print_endpoints(intent: &Intent) -> anyhow::Result<()> {
    for workload in &intent.workloads {
        for endpoint in &workload.endpoints {
            let name = format!("{} {}", workload.name.cell(), endpoint.name.cell());
            // Only browsers and curl find the names of pages, so other programs need the bare address.
            let is_page = endpoint.name.contains("http") || endpoint.name.contains("web");
            if let Some(page) = endpoint.page.as_ref().filter(|_| is_page) {
                terminal::print_line(&format!("{name} {}", page.cell()))?;
            }
            terminal::print_line(&format!("{name} {}", endpoint.url.cell()))?;
        }
    }
    Ok(())
}
