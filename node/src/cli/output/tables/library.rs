//! The tables of the library.

use client::{names, routes};
use daemon::api::schema::{KeptFolder, LibrarySubscription, Revision};
use system::clock;

use super::{
    Table,
    empty::{EmptyTable, EntriesAt},
};
use crate::{
    cells::{Cell, ago, size},
    terminal::Narrowing::{Cut, Hide, Shorten},
};

/// The most workloads that the row of a folder names.
const NAMED_USERS: usize = 3;

pub(crate) const LIBRARY: Table<Revision> = Table {
    route: Some(|| routes::library().into()),
    empty: EmptyTable {
        text: "this node's library is empty",
        remedy: Some("tombolo library publish NAME:REVISION FILE"),
        kept: EntriesAt::Everywhere,
    },
    columns: &[
        ("ITEM", |revision| revision.item.cell()),
        ("REVISION", |revision| revision.revision.cell()),
        ("STATE", |revision| revision.state.cell()),
        ("SIZE", |revision| size(revision.bytes)),
        ("HERE", |revision| format!("{} %", (revision.present_bytes * 100).checked_div(revision.bytes).unwrap_or(100))),
        ("FROM", |revision| revision.from.cell()),
        ("LICENCE", |revision| revision.licence.cell()),
        ("SHARED WITH", |revision| revision.shared_with.cell()),
    ],
    narrowings: &[Cut("REVISION", 12), Hide("LICENCE"), Cut("ITEM", 16), Cut("SHARED WITH", 12)],
    ..Table::PLAIN
};

pub(crate) const KEPT_FOLDERS: Table<KeptFolder> = Table {
    route: Some(|| routes::folders().into()),
    empty: EmptyTable { text: "this node keeps no mounted folders", remedy: None, kept: EntriesAt::Everywhere },
    columns: &[
        ("FOLDER", |folder| folder.name.cell()),
        ("BORROWER", |folder| folder.borrower.as_ref().map(|name| names::in_text(name)).cell()),
        ("LAB", |folder| folder.lab.cell()),
        ("SIZE HERE", |folder| size(folder.bytes)),
        ("PROVIDERS", |folder| Some(folder.copies).filter(|copies| *copies > 0).cell()),
        ("LAST USED", |folder| ago(Some(clock::wall().since(folder.used_at).as_secs()))),
        ("STATE", |folder| folder_state(folder).to_owned()),
        ("USED BY", users),
    ],
    optional: &["BORROWER", "LAB", "PROVIDERS", "USED BY"],
    narrowings: &[Hide("LAST USED"), Cut("BORROWER", 12), Cut("USED BY", 16)],
    ..Table::PLAIN
};

fn users(folder: &KeptFolder) -> String {
    match folder.used_by.split_at_checked(NAMED_USERS) {
        Some((named, rest @ [_, ..])) => format!("{} and {} more", named.to_vec().cell(), rest.len()),
        Some(_) | None => folder.used_by.cell(),
    }
}

const fn folder_state(folder: &KeptFolder) -> &'static str {
    match (folder.deleted, folder.in_use) {
        (true, _) => "being deleted",
        (false, true) => "in use",
        (false, false) => "kept",
    }
}

pub(crate) const LIBRARY_SUBSCRIPTIONS: Table<LibrarySubscription> = Table {
    route: Some(|| routes::library_subscriptions().into()),
    empty: EmptyTable {
        text: "there are no subscriptions to libraries",
        remedy: Some("tombolo library subscribe PARTNER"),
        kept: EntriesAt::SupernodesOnly,
    },
    columns: &[
        ("SUBSCRIPTION", |subscription| subscription.id.cell()),
        ("PARTNER", |subscription| subscription.partner.cell()),
        ("ITEMS", selection),
        ("INTERVAL", |subscription| subscription.interval.cell()),
        ("FILES", |subscription| subscription.files.cell()),
        ("ASKED", |subscription| ago(subscription.asked_s_ago)),
        ("FAILURE", |subscription| subscription.failure.cell()),
    ],
    narrowings: &[Shorten("SUBSCRIPTION"), Cut("FAILURE", 12), Cut("ITEMS", 12)],
    ..Table::PLAIN
};

/// Returns the pattern of a subscription, with its criteria in brackets.
fn selection(subscription: &LibrarySubscription) -> String {
    let lists = [&subscription.kinds, &subscription.licences]
        .into_iter()
        .filter(|list| !list.is_empty())
        .map(|list| list.join(" or "));
    let file = subscription.with_file.iter().map(|pattern| format!("with {pattern}"));
    let criteria: Vec<_> =
        lists.chain(file).chain(subscription.max_bytes.map(|most| format!("up to {}", size(most)))).collect();
    if criteria.is_empty() {
        subscription.pattern.cell()
    } else {
        format!("{} ({})", subscription.pattern, criteria.join(", ")).cell()
    }
}
