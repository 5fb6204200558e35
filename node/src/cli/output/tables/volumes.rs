//! The tables of volumes.

use daemon::{
    api::schema::{HostedVolume, Volume},
    clock,
};

use super::{
    Table,
    empty::{EmptyTable, EntriesAt},
};
use crate::{
    cells::{Cell, duration, short_node_id, size},
    terminal::Narrowing::{Cut, Hide, Shorten},
};

pub(crate) const VOLUMES: Table<Volume> = Table {
    path: "/v1/volumes",
    empty: EmptyTable { text: "no volumes of your own were found", remedy: None, kept: EntriesAt::Everywhere },
    columns: &[
        ("VOLUME", |it| it.name.cell()),
        ("STATE", |it| it.state.cell()),
        ("USED", |it| it.used_bytes.map(size).cell()),
        ("SIZE", |it| it.actual_size().map(size).cell()),
        ("FULL", |it| it.used_percent().map(|percent| format!("{percent} %")).cell()),
        ("PROVIDER", |it| short_node_id(&it.node)),
        ("KEPT FOR", |it| it.kept_until.map(|until| time_left(clock::wall().until(until).as_secs())).cell()),
        ("MOUNTS", |it| it.mounts.iter().map(|it| format!("{}:{}", it.service, it.path)).collect::<Vec<_>>().cell()),
    ],
    narrowings: &[Cut("MOUNTS", 12), Hide("MOUNTS"), Cut("PROVIDER", 10)],
    ..Table::PLAIN
};

pub(crate) const HOSTED_VOLUMES: Table<HostedVolume> = Table {
    path: "/v1/hosted/volumes",
    empty: EmptyTable { text: "this node stores no volumes", remedy: None, kept: EntriesAt::Everywhere },
    columns: &[
        ("ID", |it| it.allocation.cell()),
        ("CUSTOMER", |it| it.customer.cell()),
        ("WORKLOAD", |it| it.workload.cell()),
        ("VOLUME", |it| it.name.cell()),
        ("STATE", |it| it.state.cell()),
        ("USED", |it| size(it.used_bytes)),
    ],
    narrowings: &[Shorten("ID"), Cut("VOLUME", 12), Cut("WORKLOAD", 12)],
    ..Table::PLAIN
};

fn time_left(seconds: u64) -> String {
    if seconds == 0 { "overdue".to_owned() } else { duration(seconds) }
}
