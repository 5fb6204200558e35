//! Tables that clients watch: tells when one has changed, without its ages and other values that change by themselves.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    time::Duration,
};

use axum::{body::Bytes, extract::State as Extract};
use daemon_http::problem::Problem;
use daemon_views::page::Page;
use serde_json::Value;
use tokio::sync::mpsc;

use super::{
    State, access::Caller, federations, library, operators, overview, partners, routes, schema::Scope, subscriptions,
    tokens, zones,
};

/// How often watched tables are compared.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Plain nodes ask a supernode for this table.
const FEDERATIONS: &str = "federations";
/// Fields that change with every message of a connected node.
const HEARD: [&str; 2] = ["lastHeardAt", "seenAt"];

/// The tables that a client watches, each with the hash of its last content.
pub(super) struct Watched(BTreeMap<String, Option<u64>>);

impl Watched {
    /// Parses the names of tables, which are those of their paths.
    ///
    /// # Errors
    /// If there is no such table.
    pub(super) fn parse(names: &str, caller: &Caller) -> Result<Self, Problem> {
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        let known = |name: &str| match TABLES.contains(&name) {
            true if name == "tokens" && caller.scope < Scope::Admin => Err(caller.forbidden("this call", Scope::Admin)),
            true => Ok((name.to_owned(), None)),
            false => Err(Problem::malformed(format!("there is no table '{name}': use {}", TABLES.join(", ")))),
        };
        names.map(known).collect::<Result<_, _>>().map(Self)
    }

    /// Returns whether there is any.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the present content of the tables, except those for which this node asks others.
    pub(super) async fn begin(&mut self, state: &State) {
        for (name, last) in self.0.iter_mut().filter(|(name, _)| *name != FEDERATIONS) {
            *last = read(state, name).await.ok().map(|bytes| hash_of(&bytes));
        }
    }

    /// Sends the name of each table that has changed, until nobody reads them.
    pub(super) async fn follow(mut self, state: State, changes: mpsc::Sender<String>) {
        while !changes.is_closed() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            for (name, last) in &mut self.0 {
                // A table that can't be read now is read again after the pause.
                let Ok(bytes) = read(&state, name).await else { continue };
                let hash = hash_of(&bytes);
                if last.replace(hash) != Some(hash) && changes.send(name.clone()).await.is_err() {
                    return;
                }
            }
        }
    }
}

/// Defines the tables that clients can watch, each with its content.
macro_rules! tables {
    (|$state:ident| $($name:literal => $page:expr,)*) => {
        const TABLES: &[&str] = &[$($name),*];

        async fn read(state: &State, name: &str) -> Result<Bytes, Problem> {
            let $state = Extract(state.clone());
            match name {
                $($name => Ok($page.into_bytes()),)*
                _ => Err(Problem::not_found(format!("there is no table '{name}'"))),
            }
        }
    };
}

tables! { |state|
    "allocations" => routes::allocations(state).await?,
    "candidates" => routes::candidates(state).await?,
    "contracts" => routes::contracts(state).await?,
    "federations" => federations::list(state).await?,
    "flavours" => routes::flavours(state).await?,
    "hosted" => overview::hosted(state).await?,
    "intents" => routes::intents(state).await?,
    "library" => library::list(state).await?,
    "map" => overview::map(state).await?,
    "members" => routes::members(state).await?,
    "partners" => partners::list(state).await?,
    "peers" => routes::peers(state).await?,
    "requests" => Page::of(&operators::requests(state).await?.0),
    "reservations" => routes::reservations(state).await?,
    "status" => routes::status(state).await?,
    "subscriptions" => subscriptions::list(state).await?,
    "tokens" => Page::of(&tokens::list(state).await?.0),
    "virtual-nodes" => overview::virtual_nodes(state).await?,
    "zones" => zones::list(state).await?,
}

/// Returns the hash of a table without the fields that change by themselves.
fn hash_of(json: &[u8]) -> u64 {
    let mut hash = DefaultHasher::new();
    add(&serde_json::from_slice(json).unwrap_or_default(), &mut hash);
    hash.finish()
}

fn add(value: &Value, hash: &mut DefaultHasher) {
    match value {
        Value::Object(fields) => {
            // Such as `expiresInS` and `ranSAgo`.
            let is_relative = |name: &str| name.ends_with('S') || name.ends_with("SAgo") || HEARD.contains(&name);
            for (name, field) in fields.iter().filter(|(name, _)| !is_relative(name)) {
                name.hash(hash);
                add(field, hash);
            }
        }
        Value::Array(items) => {
            items.len().hash(hash);
            items.iter().for_each(|item| add(item, hash));
        }
        other => other.to_string().hash(hash),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_changes_with_its_values_but_not_with_its_ages() {
        let hash = |text: &str| hash_of(text.as_bytes());
        let before = hash(r#"[{"id": 1, "expiresInS": 9, "lastHeardAt": 5, "ranSAgo": 1, "state": "Active"}]"#);
        assert_eq!(before, hash(r#"[{"id": 1, "expiresInS": 8, "lastHeardAt": 6, "ranSAgo": 2, "state": "Active"}]"#));
        assert_ne!(before, hash(r#"[{"id": 1, "expiresInS": 8, "lastHeardAt": 5, "ranSAgo": 1, "state": "Silent"}]"#));
        assert_ne!(before, hash("[]"));
    }
}
