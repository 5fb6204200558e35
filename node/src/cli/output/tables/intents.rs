//! The tables of intents and jobs.

use client::routes;
use daemon::api::schema::{Condition, Intent, ReplicaStatus};
use kernel::Time;
use system::clock;

use super::{NOTHING, Table, empty::EmptyTable};
use crate::{
    cells::{Cell, duration, intent_state, none, phase, places_of_kept, problem, short_id, silence, size, waiting},
    cli::output::{job_state, port_address},
    terminal::Narrowing::{Cut, Hide},
};

pub(crate) const INTENTS: Table<Intent> = Table {
    route: Some(|| routes::intents().into()),
    empty: EmptyTable {
        text: "there are no workloads",
        remedy: Some("tombolo submit --image nginx --port 80"),
        ..NOTHING
    },
    columns: &[
        ("INTENT", |intent| short_id(&intent.id)),
        ("NAME", |intent| intent.name.cell()),
        ("USER", |intent| intent.user.map(|user| user.to_string()).cell()),
        ("PHASE", phase),
        ("STATE", intent_state),
        ("READY", ready),
        ("AGE", age),
        ("DETAILS", details),
    ],
    optional: &["USER"],
    narrowings: &[Hide("PHASE"), Cut("DETAILS", 40), Hide("INTENT"), Cut("NAME", 16), Cut("DETAILS", 12)],
    order: in_order,
    ..Table::PLAIN
};

pub(crate) const JOBS: Table<Intent> = Table {
    route: Some(|| routes::intents().into()),
    empty: EmptyTable { text: "there are no jobs with tasks", ..NOTHING },
    columns: &[
        ("NAME", |job| job.name.cell()),
        ("USER", |job| job.user.map(|user| user.to_string()).cell()),
        ("LAB", |job| job.lab.cell()),
        ("PHASE", phase),
        ("TASKS", |job| job.tasks.as_ref().map(|tasks| tasks.count).cell()),
        ("AGE", age),
        ("ID", |job| short_id(&job.id)),
        ("RESULTS", results),
        ("STATE", job_state::state),
    ],
    optional: &["USER", "LAB", "RESULTS"],
    narrowings: &[Cut("STATE", 12)],
    order: in_order,
    ..Table::PLAIN
};

pub(crate) const FILTERED_JOBS: Table<Intent> =
    Table { empty: EmptyTable { text: "no job matches these options", ..NOTHING }, ..JOBS };

/// Returns the disk space of a job's results, and whether they have yet to be fetched.
fn results(job: &Intent) -> String {
    let Some(tasks) = &job.tasks else { return none() };
    match (tasks.results_size, tasks.unfetched) {
        (0, false) => none(),
        (0, true) => "unfetched".to_owned(),
        (bytes, false) => size(bytes),
        (bytes, true) => format!("{}, unfetched", size(bytes)),
    }
}

/// Sorts intents by their age, with the line of waiting ones at the end.
fn in_order(intent: &Intent) -> (u32, Option<Time>) {
    (intent.position.map_or(0, |position| position.number), intent.created_at)
}

fn age(intent: &Intent) -> String {
    intent.created_at.map(|at| duration(clock::wall().since(at).as_secs())).cell()
}

/// Returns how many replicas run, such as `2/3`.
fn ready(intent: &Intent) -> String {
    let running = intent.workloads.iter().filter(|replica| replica.status == ReplicaStatus::Running).count();
    format!("{running}/{}", intent.workloads.len())
}

/// Returns the trouble of an intent, else its tasks, its kept data or its addresses.
fn details(intent: &Intent) -> String {
    let silent = || intent.workloads.iter().find_map(|workload| workload.silent.as_ref()).map(silence);
    let tasks = || intent.tasks.is_some().then(|| job_state::state(intent));
    let kept =
        || (!intent.kept.is_empty() && intent.state != Condition::Running).then(|| places_of_kept(intent).join("; "));
    let urls = || {
        intent
            .addresses
            .iter()
            .map(|address| port_address::shown(&address.name, &address.url))
            .collect::<Vec<_>>()
            .cell()
    };
    waiting(intent).or_else(|| problem(intent)).or_else(tasks).or_else(silent).or_else(kept).unwrap_or_else(urls)
}
