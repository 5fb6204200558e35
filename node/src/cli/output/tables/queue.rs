//! The table of `tombolo queue`.

use client::routes;
use daemon::api::schema::QueueEntry;
use kernel::Resources;
use system::clock;

use super::{NOTHING, Table, empty::EmptyTable};
use crate::{
    cells::{Cell, duration, none, short_size, state},
    terminal::Narrowing::{Cut, Hide},
};

pub(crate) const QUEUE: Table<QueueEntry> = Table {
    route: Some(|| routes::queue().into()),
    empty: EmptyTable { text: "nothing is running or waiting", ..NOTHING },
    columns: &[
        ("USER", user),
        ("NAME", |entry| entry.name.cell()),
        ("STATE", |entry| state(&entry.state)),
        ("POSITION", |entry| entry.position.map(|position| position.number).cell()),
        ("RUNNING", |entry| entry.running_tasks.cell()),
        ("LEFT", |entry| entry.waiting_tasks.cell()),
        ("CPU", |entry| amounts(entry).cpu.to_string()),
        ("MEMORY", |entry| short_size(amounts(entry).memory.to_units())),
        ("GPU", gpus),
        ("AGE", |entry| duration(clock::wall().since(entry.since).as_secs())),
        ("MACHINES", |entry| entry.machines.cell()),
        ("MANAGED BY", |entry| entry.managed_by.cell()),
    ],
    optional: &["POSITION", "RUNNING", "LEFT", "GPU", "MANAGED BY"],
    narrowings: &[Cut("MACHINES", 12), Cut("NAME", 8), Hide("MANAGED BY"), Hide("MEMORY"), Hide("RUNNING")],
    ..Table::PLAIN
};

fn user(entry: &QueueEntry) -> String {
    match (entry.user, entry.own) {
        (Some(user), true) => format!("{user} (you)"),
        (Some(user), false) => user.to_string(),
        (None, true) => "(you)".to_owned(),
        (None, false) if entry.managed_by.is_none() => "(owner)".to_owned(),
        (None, false) => none(),
    }
}

/// Returns what the work holds, or else what it waits for.
fn amounts(entry: &QueueEntry) -> Resources {
    if entry.is_waiting() { entry.requested.0 } else { entry.reserved.0 }
}

fn gpus(entry: &QueueEntry) -> String {
    let gpus = amounts(entry).gpu;
    if gpus.is_zero() { none() } else { gpus.to_string() }
}
