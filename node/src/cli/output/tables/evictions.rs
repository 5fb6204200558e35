//! The table of evicted workloads.

use daemon::{api::schema::Eviction, clock};

use super::{NOTHING, Table, empty::EmptyTable};
use crate::{
    cells::{Cell as _, ago},
    terminal::Narrowing::Cut,
};

pub(crate) const EVICTIONS: Table<Eviction> = Table {
    path: "/v1/evictions",
    empty: EmptyTable { text: "no workloads have been evicted from this machine", ..NOTHING },
    columns: &[
        ("OWNER", |it| it.owner.cell()),
        ("NAME", |it| it.name.cell()),
        ("EVICTED", |it| ago(clock::wall().since(it.since).as_secs())),
        ("REASON", |it| it.reason.cell()),
    ],
    narrowings: &[Cut("REASON", 12)],
    ..Table::PLAIN
};
