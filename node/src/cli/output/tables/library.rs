//! The tables of the library.

use daemon::api::schema::{LibrarySubscription, Revision};

use super::{
    Table,
    empty::{EmptyTable, EntriesAt},
};
use crate::{
    cells::{Cell, ago, size},
    terminal::Narrowing::{Cut, Hide, Shorten},
};

pub(crate) const LIBRARY: Table<Revision> = Table {
    path: "/v1/library",
    empty: EmptyTable {
        text: "this node's library is empty",
        remedy: Some("tombolo library publish NAME:REVISION FILE"),
        kept: EntriesAt::Everywhere,
    },
    columns: &[
        ("ITEM", |it| it.item.cell()),
        ("REVISION", |it| it.revision.cell()),
        ("STATE", |it| it.state.cell()),
        ("SIZE", |it| size(it.bytes)),
        ("HERE", |it| format!("{} %", (it.present_bytes * 100).checked_div(it.bytes).unwrap_or(100))),
        ("FROM", |it| it.from.cell()),
        ("LICENCE", |it| it.licence.cell()),
        ("SHARED WITH", |it| it.shared_with.cell()),
    ],
    narrowings: &[Cut("REVISION", 12), Hide("LICENCE"), Cut("ITEM", 16), Cut("SHARED WITH", 12)],
    ..Table::PLAIN
};

pub(crate) const LIBRARY_SUBSCRIPTIONS: Table<LibrarySubscription> = Table {
    path: "/v1/library/subscriptions",
    empty: EmptyTable {
        text: "there are no subscriptions to libraries",
        remedy: Some("tombolo library subscribe PARTNER"),
        kept: EntriesAt::SupernodesOnly,
    },
    columns: &[
        ("SUBSCRIPTION", |it| it.id.cell()),
        ("PARTNER", |it| it.partner.cell()),
        ("ITEMS", selection),
        ("INTERVAL", |it| it.interval.cell()),
        ("FILES", |it| it.files.cell()),
        ("ASKED", |it| ago(it.asked_s_ago)),
        ("FAILURE", |it| it.failure.cell()),
    ],
    narrowings: &[Shorten("SUBSCRIPTION"), Cut("FAILURE", 12), Cut("ITEMS", 12)],
    ..Table::PLAIN
};

/// Returns the pattern of a subscription, with its criteria in brackets.
fn selection(it: &LibrarySubscription) -> String {
    let lists = [&it.kinds, &it.licences].into_iter().filter(|list| !list.is_empty()).map(|list| list.join(" or "));
    let file = it.with_file.iter().map(|pattern| format!("with {pattern}"));
    let criteria: Vec<_> = lists.chain(file).chain(it.max_bytes.map(|most| format!("up to {}", size(most)))).collect();
    if criteria.is_empty() { it.pattern.cell() } else { format!("{} ({})", it.pattern, criteria.join(", ")).cell() }
}
