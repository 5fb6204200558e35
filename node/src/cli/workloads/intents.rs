//! Commands that list and show intents.

use clap::{Args, Subcommand};
use client::{names, read, routes};
use daemon::api::schema::{
    Condition, Intent, IntentEvent, Phase, ReplicaUsage, Status, Step, Submitted, Usage, Workload,
};
use federation::WarningKind;
use system::clock;

use super::services;
use crate::{
    cells::{self, Cell, places_of_kept, short_node_id, silence, size},
    cli::{
        Global, TableArgs,
        arguments::complete,
        output::{port_address, tables},
    },
    terminal::{self, DIM, HEADING},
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
    /// Show one workload: the placement, resource usage and addresses of its replicas, and its latest events
    Show {
        /// The workload's name, id, or a prefix of its id
        #[arg(add = complete::intents())]
        id: String,
        /// Also list the steps taken to place the workloads, each with its time and the node and manager (part of the
        /// daemon) that took it; with -v, also what they carried, and the id of each request for capacity
        #[arg(long)]
        steps: bool,
    },
    /// Start a deleted or failed workload again, with the data that its providers keep
    Restore {
        /// The workload's name, id, or a prefix of its id
        #[arg(add = complete::intents())]
        id: String,
    },
}

pub(crate) use client::intents::{is_deleted, is_live, named};

/// Number of the latest events that `show` prints.
const EVENTS: usize = 10;

/// Runs `tombolo intents …`.
pub(crate) async fn intents(global: &Global, args: IntentsArgs) -> anyhow::Result<()> {
    match args {
        IntentsArgs { table, command: None } => list(global, &table).await,
        IntentsArgs { command: Some(IntentsCommand::Show { id, steps }), .. } => show(global, &id, steps).await,
        IntentsArgs { command: Some(IntentsCommand::Restore { id }), .. } => restore(global, &id).await,
    }
}

/// Prints the intents. People see deleted ones only while these have data, or on request.
async fn list(global: &Global, args: &TableArgs) -> anyhow::Result<()> {
    warn_of_lost_access(global).await?;
    if global.json() || args.state.is_some() || args.limit.is_some() || terminal::width() == usize::MAX {
        return tables::show(global, &tables::INTENTS, args).await;
    }
    tables::show_some(global, &tables::INTENTS, args, |row| {
        row["phase"] != Phase::Deleted.name() || row.get("kept").is_some() || row["problem"].is_string()
    })
    .await
}

/// Prints the warnings that explain why intents find no capacity where they used to.
pub(crate) async fn warn_of_lost_access(global: &Global) -> anyhow::Result<()> {
    if global.json() {
        return Ok(());
    }
    let status: Vec<Status> = global.client()?.read(routes::status()).await.unwrap_or_default();
    for warning in status.iter().flat_map(|status| &status.warnings) {
        if warning.is(WarningKind::Access) || warning.is(WarningKind::Removed) {
            terminal::eprint_line(&format!("warning: {}; see `tombolo status`", warning.text.cell()));
        }
    }
    Ok(())
}

/// Prints one intent.
async fn show(global: &Global, id: &str, steps: bool) -> anyhow::Result<()> {
    let client = global.client()?;
    let response = client.get(routes::intent(id)).await?;
    if global.json() {
        return terminal::print_json(&response);
    }
    client.learn_names().await;
    let intent: Intent = read(&response)?;
    if intent.state == Condition::Waiting {
        warn_of_lost_access(global).await?;
    }
    terminal::print_line(&format!(
        "{HEADING}{}{HEADING:#} {} {}",
        intent.name.cell(),
        intent.id,
        cells::phase(&intent)
    ))?;
    if let Some(user) = intent.user {
        terminal::print_line(&format!("user: {user}"))?;
    }
    if let Some(problem) = cells::problem(&intent) {
        terminal::print_line(&format!("{}: {problem}", cells::intent_state(&intent)))?;
    }
    for peer in &intent.incompatible {
        terminal::print_line(&format!("warning: {}", peer.sentence().cell()))?;
    }
    intent
        .position
        .iter()
        .try_for_each(|position| terminal::print_line(&format!("position: {}", crate::cells::position(position))))?;
    for schedule in &intent.schedules {
        terminal::print_line(&format!("schedule: {}", cells::schedule(schedule)))?;
    }
    if intent.tasks.is_some() {
        terminal::print_line(&format!("tasks: {}", crate::cli::output::job_state::state(&intent)))?;
    }
    // The rest is still shown if a provider doesn't report its use, or the token may not read a part.
    let usage: Option<Usage> = client.read(routes::intent_usage(id)).await.ok();
    let services = services::of(&client, intent.id).await;
    for workload in &intent.workloads {
        let name = services::name_of(&services, workload).cell();
        if cells::is_stopped_job(&intent) && workload.state == Condition::Failed {
            terminal::print_line(&format!("{name}: {}", cells::intent_state(&intent)))?;
            continue;
        }
        let usage = usage.iter().flat_map(|usage| &usage.replicas).find(|replica| replica.workload == workload.name);
        terminal::print_line(&format!("{name}: {}", describe(workload, usage)))?;
        if let Some(names) = services::sharing(&services, &workload.workload) {
            terminal::print_line(&format!("{name}: runs the services {names}"))?;
        }
        workload.notes.iter().try_for_each(|note| terminal::print_line(&format!("{name}: {}", note.cell())))?;
        if let Some(silent) = &workload.silent {
            terminal::print_line(&format!("{name}: {}", silence(silent)))?;
        }
    }
    for line in super::paths::describe(&services.paths) {
        terminal::print_line(&line)?;
    }
    if !intent.stopped.is_empty() {
        terminal::print_line(&format!("stopped services: {}", intent.stopped.join(", ").cell()))?;
    }
    for gpu in client.read(routes::intent_gpus(id)).await.unwrap_or_default() {
        terminal::print_line(&format!(
            "{}: {}",
            gpu.workload.cell(),
            crate::cli::output::gpus::readings(&gpu.readings)
        ))?;
    }
    intent.data_expiry.iter().try_for_each(|expiry| terminal::print_line(&expiry.text.cell()))?;
    notes_of_kept(&intent).iter().try_for_each(|note| terminal::print_line(note))?;
    print_addresses(&intent)?;
    for port in services.ports.iter().filter(|port| port.open_at.is_some()) {
        terminal::print_line(&services::access(port))?;
    }
    services::print_warnings(&services.ports);
    let events: Vec<IntentEvent> = client.read(routes::intent_events(id)).await.unwrap_or_default();
    events.iter().skip(events.len().saturating_sub(EVENTS)).try_for_each(print_event)?;
    if steps {
        intent.steps.iter().flatten().try_for_each(|step| print_step(global, step))?;
    }
    Ok(())
}

/// Says where the data of an ended intent is, and names the commands for it.
pub(crate) fn notes_of_kept(intent: &Intent) -> Vec<String> {
    let mut notes = places_of_kept(intent);
    let id = intent.id;
    // These commands are for the whole intent.
    if !notes.is_empty() && (is_deleted(intent) || !is_live(intent)) {
        notes.push(format!("start it again with the data: tombolo intents restore {id}"));
        notes.push(format!("delete the data: tombolo delete {id} --delete-data"));
    }
    notes
}

/// Starts an ended intent again, with its data.
async fn restore(global: &Global, id: &str) -> anyhow::Result<()> {
    let client = global.client()?;
    let response = client.post_empty(routes::restore(id)).await?;
    if global.json() {
        return Ok(terminal::print_line(&response.to_string())?);
    }
    let Submitted { id } = read(&response)?;
    terminal::print_line(&id.to_string())?;
    let Intent { name, .. } = client.read(routes::intent(id)).await?;
    for other in named(&client, &name).await?.iter().filter(|other| other.id != id && is_live(other)) {
        terminal::eprint_line(&format!(
            "note: another workload named '{}' is running without the restored data. Commands that use this name act on \
             whichever workload is newer, so use an id to choose one. To remove the one without the data: tombolo delete \
             {}",
            name.cell(),
            other.id,
        ));
    }
    Ok(())
}

/// Describes a replica: its state, its place, its restarts, and its use of processor and memory.
fn describe(replica: &Workload, usage: Option<&ReplicaUsage>) -> String {
    let place = cells::provider(replica).map(|provider| format!(" on {provider}")).unwrap_or_default();
    let restarts = (replica.restarts > 0).then(|| cells::count(replica.restarts as usize, "restart"));
    let cpu = usage.and_then(|usage| Some(format!("cpu {}m of {}m", usage.millicores?, usage.reserved_millicores)));
    let memory = usage.and_then(|usage| {
        Some(format!("memory {} of {}", size(usage.memory_bytes?), size(usage.reserved_memory_bytes)))
    });
    let details: String = [restarts, cpu, memory].into_iter().flatten().map(|detail| format!(", {detail}")).collect();
    let reason = replica.reason.as_ref().map(|reason| format!(": {}", reason.cell())).unwrap_or_default();
    format!("{}{place}{details}{reason}", cells::state(&replica.state))
}

fn print_event(IntentEvent { at, text, count, .. }: &IntentEvent) -> anyhow::Result<()> {
    let ago = cells::ago(clock::wall().since(*at).as_secs());
    let times = if *count > 1 { format!(" ({count} times)") } else { String::new() };
    Ok(terminal::print_line(&format!("{DIM}{ago:>8}{DIM:#}  {}{times}", names::in_text(&text.cell())))?)
}

/// Prints a step of the protocol and, for `-v`, its details.
pub(crate) fn print_step(global: &Global, step: &Step) -> anyhow::Result<()> {
    let Step { step: number, node, manager, at_ms, what, details, .. } = step;
    let node = short_node_id(node);
    let manager = manager.cell();
    let what = what.cell();
    terminal::print_line(&format!("{at_ms:>6} ms  step {number:>2}  {node:9}  {manager:4}  {DIM}{what}{DIM:#}"))?;
    if global.is_verbose() {
        for (name, value) in details {
            terminal::print_line(&format!("           {}: {}", name.cell(), value.cell()))?;
        }
    }
    Ok(())
}

/// Prints the addresses of an intent's ports on this machine.
pub(crate) fn print_addresses(intent: &Intent) -> anyhow::Result<()> {
    for address in &intent.addresses {
        let name = format!("{} {}", address.workload.cell(), address.name.cell());
        // Only browsers and curl find the names of pages, so other programs need the bare address.
        let is_page = address.name.contains("http") || address.name.contains("web");
        if let Some(page) = address.page.as_ref().filter(|_| is_page) {
            terminal::print_line(&format!("{name} {}", page.cell()))?;
        }
        terminal::print_line(&format!("{name} {}", port_address::shown(&address.name, &address.url).cell()))?;
    }
    Ok(())
}
