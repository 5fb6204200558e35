//! The table of evicted workloads.

use client::routes;
use daemon::{api::schema::Eviction, clock};

use super::{NOTHING, Table, empty::EmptyTable};
use crate::{
    cells::{Cell as _, ago},
    terminal::Narrowing::Cut,
};

pub(crate) const EVICTIONS: Table<Eviction> = Table {
    route: Some(|| routes::evictions().into()),
    empty: EmptyTable { text: "no workloads have been evicted from this machine", ..NOTHING },
    columns: &[
        ("OWNER", |eviction| eviction.owner.cell()),
        ("NAME", |eviction| eviction.name.cell()),
        ("EVICTED", |eviction| ago(clock::wall().since(eviction.since).as_secs())),
        ("REASON", |eviction| eviction.reason.cell()),
    ],
    narrowings: &[Cut("REASON", 12)],
    ..Table::PLAIN
};
