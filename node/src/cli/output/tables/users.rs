//! The table of users.

use daemon::api::schema::User;
use kernel::Quantity;

use super::{NOTHING, Table, empty::EmptyTable};
use crate::terminal::Narrowing::Hide;

pub(crate) const USERS: Table<User> = Table {
    path: "/v1/users",
    empty: EmptyTable {
        text: "there are no users",
        remedy: Some("tombolo token create NAME --user NAME --scope operate"),
        ..NOTHING
    },
    columns: &[
        ("USER", |it| it.name.to_string()),
        ("TOKENS", |it| it.tokens.to_string()),
        ("INTENTS", |it| it.intents.to_string()),
        ("CPU", |it| used_of(it.used.0.cpu, it.limit.cpu)),
        ("MEMORY", |it| used_of(it.used.0.memory, it.limit.memory)),
        ("GPU", |it| used_of(it.used.0.gpu, it.limit.gpu)),
        ("STORAGE", |it| used_of(it.used.0.storage, it.limit.storage)),
    ],
    narrowings: &[Hide("TOKENS"), Hide("INTENTS")],
    ..Table::PLAIN
};

fn used_of(used: Quantity, limit: Option<Quantity>) -> String {
    limit.map_or_else(|| used.to_string(), |limit| format!("{used} of {limit}"))
}
