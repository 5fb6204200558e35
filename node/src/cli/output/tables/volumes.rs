//! The tables of volumes.

use client::routes;
use daemon::api::schema::{HostedVolume, Volume};
use system::clock;

use super::{
    Table,
    empty::{EmptyTable, EntriesAt},
};
use crate::{
    cells::{Cell, duration, short_node_id, size},
    terminal::Narrowing::{Cut, Hide, Shorten},
};

pub(crate) const VOLUMES: Table<Volume> = Table {
    route: Some(|| routes::volumes().into()),
    empty: EmptyTable { text: "no volumes of your own were found", remedy: None, kept: EntriesAt::Everywhere },
    columns: &[
        ("VOLUME", |volume| volume.name.cell()),
        ("STATE", |volume| volume.state.cell()),
        ("USED", |volume| volume.used_bytes.map(size).cell()),
        ("SIZE", |volume| volume.actual_size().map(size).cell()),
        ("FULL", |volume| volume.used_percent().map(|percent| format!("{percent} %")).cell()),
        ("PROVIDER", |volume| short_node_id(&volume.node)),
        ("KEPT FOR", |volume| time_left(volume).cell()),
        ("MOUNTS", |volume| {
            volume.mounts.iter().map(|mount| format!("{}:{}", mount.service, mount.path)).collect::<Vec<_>>().cell()
        }),
    ],
    narrowings: &[Cut("MOUNTS", 12), Hide("MOUNTS"), Cut("PROVIDER", 10)],
    ..Table::PLAIN
};

pub(crate) const HOSTED_VOLUMES: Table<HostedVolume> = Table {
    route: Some(|| routes::hosted_volumes().into()),
    empty: EmptyTable { text: "this node stores no volumes", remedy: None, kept: EntriesAt::Everywhere },
    columns: &[
        ("ID", |volume| volume.allocation.cell()),
        ("CUSTOMER", |volume| volume.borrower.cell()),
        ("WORKLOAD", |volume| volume.workload.cell()),
        ("VOLUME", |volume| volume.name.cell()),
        ("STATE", |volume| volume.state.cell()),
        ("USED", |volume| size(volume.used_bytes)),
    ],
    narrowings: &[Shorten("ID"), Cut("VOLUME", 12), Cut("WORKLOAD", 12)],
    ..Table::PLAIN
};

fn time_left(volume: &Volume) -> Option<String> {
    Some(match clock::wall().until(volume.kept_until?).as_secs() {
        0 if volume.becomes_overdue => "overdue".to_owned(),
        0 => "expired".to_owned(),
        seconds => duration(seconds),
    })
}
