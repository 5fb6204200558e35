//! The table of users.

use client::routes;
use daemon::api::schema::User;
use kernel::Quantity;

use super::{NOTHING, Table, empty::EmptyTable};
use crate::terminal::Narrowing::Hide;

pub(crate) const USERS: Table<User> = Table {
    route: Some(|| routes::users().into()),
    empty: EmptyTable {
        text: "there are no users",
        remedy: Some("tombolo token create NAME --user NAME --scope operate"),
        ..NOTHING
    },
    columns: &[
        ("USER", |user| user.name.to_string()),
        ("TOKENS", |user| user.tokens.to_string()),
        ("INTENTS", |user| user.intents.to_string()),
        ("CPU", |user| used_of(user.used.0.cpu, user.limit.cpu)),
        ("MEMORY", |user| used_of(user.used.0.memory, user.limit.memory)),
        ("GPU", |user| used_of(user.used.0.gpu, user.limit.gpu)),
        ("STORAGE", |user| used_of(user.used.0.storage, user.limit.storage)),
    ],
    narrowings: &[Hide("TOKENS"), Hide("INTENTS")],
    ..Table::PLAIN
};

fn used_of(used: Quantity, limit: Option<Quantity>) -> String {
    limit.map_or_else(|| used.to_string(), |limit| format!("{used} of {limit}"))
}
