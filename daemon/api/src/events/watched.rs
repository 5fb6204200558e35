//! Tables that clients watch: tells when one has changed, without its ages and other values that change by themselves.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::{Arc, Weak},
    time::Duration,
};

use axum::{
    body::{Bytes, to_bytes},
    extract::Request,
    http::Method,
    middleware::Next,
    response::Response,
};
use daemon_http::problem::Problem;
use daemon_views::page::Page;
use parking_lot::Mutex;
use schemars::JsonSchema;
use serde_json::Value;
use tokio::sync::mpsc;

use crate::{
    State,
    callers::{caller::Caller, tokens},
    lab, library, market,
    node::{self, overview},
    partners::{self, federations, operators, subscriptions, zones},
    schema::{Scope, volatile},
    workloads::intents,
};

/// How often watched tables are compared.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Plain nodes ask a supernode for this table.
const FEDERATIONS: &str = "federations";

/// Counts the changes of each table that any client watches.
///
/// A table can change and change back between two comparisons. A client that has read it in between must read it again, so the
/// responses to clients count, too.
#[derive(Default)]
pub(crate) struct Versions(Mutex<BTreeMap<&'static str, Weak<Version>>>);

/// The changes of one table.
struct Version {
    /// The names of its fields that change by themselves.
    volatile: BTreeSet<String>,
    /// The hash of its last content, and the number of its changes.
    last: Mutex<(Option<u64>, u64)>,
}

impl Version {
    fn new(table: &str) -> Self {
        Self { volatile: volatile_fields(table), last: Mutex::default() }
    }

    /// Records the content of the table, and returns the number of its changes.
    fn record(&self, json: &[u8]) -> u64 {
        let mut hash = DefaultHasher::new();
        add(&serde_json::from_slice(json).unwrap_or_default(), &self.volatile, &mut hash);
        let hash = Some(hash.finish());
        let (last, changes) = &mut *self.last.lock();
        *changes += u64::from(std::mem::replace(last, hash) != hash);
        *changes
    }
}

impl Versions {
    fn watch(&self, name: &'static str) -> Arc<Version> {
        let mut all = self.0.lock();
        let version = all.get(name).and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(Version::new(name)));
        all.insert(name, Arc::downgrade(&version));
        version
    }

    fn watched_at(&self, path: &str) -> Option<Arc<Version>> {
        let (name, _) = TABLES.iter().find(|(_, known)| *known == path)?;
        self.0.lock().get(name)?.upgrade()
    }
}

/// Records the watched tables that clients read whole.
pub(crate) async fn record_reads(state: State, request: Request, next: Next) -> Response {
    // A user gets only a part of some tables.
    let is_whole = state.user().is_none() && request.method() == Method::GET && request.uri().query().is_none();
    let path = is_whole.then(|| request.uri().path().to_owned());
    let response = next.run(request).await;
    let version = path.and_then(|path| state.0.versions.watched_at(&path));
    let Some(version) = version.filter(|_| response.status().is_success()) else { return response };
    let (head, body) = response.into_parts();
    let json = to_bytes(body, usize::MAX).await.unwrap_or_default();
    version.record(&json);
    Response::from_parts(head, json.into())
}

/// The tables that a client watches, each with the last number of changes that the client knows.
pub(crate) struct Watched(BTreeMap<&'static str, (Arc<Version>, Option<u64>)>);

impl Watched {
    /// Parses the names of tables, which are those of their paths.
    ///
    /// # Errors
    /// If there is no such table.
    pub(crate) fn parse(state: &State, names: &str, caller: &Caller) -> Result<Self, Problem> {
        let names = names.split(',').map(str::trim).filter(|name| !name.is_empty());
        let all = || TABLES.iter().map(|(name, _)| *name);
        let known = |name: &str| match all().find(|known| *known == name) {
            Some("tokens") if caller.scope < Scope::Admin => Err(caller.forbidden("this call", Scope::Admin)),
            Some(name) => Ok((name, (state.0.versions.watch(name), None))),
            None => {
                let all = all().collect::<Vec<_>>().join(", ");
                Err(Problem::malformed(format!("there is no table '{name}': use {all}")))
            }
        };
        names.map(known).collect::<Result<_, _>>().map(Self)
    }

    /// Returns whether there is any.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads the present content of the tables, except those for which this node asks others.
    pub(crate) async fn begin(&mut self, state: &State) {
        for (name, (version, known)) in self.0.iter_mut().filter(|(name, _)| **name != FEDERATIONS) {
            *known = read(state, name).await.ok().map(|json| version.record(&json));
        }
    }

    /// Sends the name of each table that has changed, until nobody reads them.
    pub(crate) async fn follow(mut self, state: State, changes: mpsc::Sender<String>) {
        while !changes.is_closed() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            for (name, (version, known)) in &mut self.0 {
                // A table that can't be read now is read again after the pause.
                let Ok(json) = read(&state, name).await else { continue };
                let number = version.record(&json);
                if known.replace(number) != Some(number) && changes.send((*name).to_owned()).await.is_err() {
                    return;
                }
            }
        }
    }
}

/// Defines the tables that clients can watch, each with its path and its content.
macro_rules! tables {
    (|$state:ident| $($name:literal at $path:literal => $page:expr,)*) => {
        const TABLES: &[(&str, &str)] = &[$(($name, $path)),*];

        async fn read(state: &State, name: &str) -> Result<Bytes, Problem> {
            let $state = state.clone();
            match name {
                $($name => Ok($page.into_bytes()),)*
                _ => Err(Problem::not_found(format!("there is no table '{name}'"))),
            }
        }

        /// Returns the names of a table's fields that change by themselves.
        fn volatile_fields(name: &str) -> BTreeSet<String> {
            match name {
                $($name => volatile_fields_of(async |$state| Ok($page)),)*
                _ => BTreeSet::new(),
            }
        }
    };
}

/// Returns the volatile fields of the type that a reader returns, without calling it.
fn volatile_fields_of<T: JsonSchema>(_: impl AsyncFn(State) -> Result<Page<T>, Problem>) -> BTreeSet<String> {
    volatile::fields::<T>()
}

tables! { |state|
    "allocations" at "/v1/allocations" => market::allocations(state).await?,
    "candidates" at "/v1/candidates" => market::candidates(state).await?,
    "contracts" at "/v1/contracts" => market::contracts(state).await?,
    "federations" at "/v1/federations" => federations::list(state).await?,
    "flavours" at "/v1/flavours" => market::flavours(state).await?,
    "hosted" at "/v1/hosted" => overview::hosted(state).await?,
    "intents" at "/v1/intents" => intents::with_lab(state.0.reader.intents().await?.page(), &lab::intents::known(&state).await),
    "library" at "/v1/library" => library::list(state).await?,
    "map" at "/v1/map" => overview::map(state).await?,
    "members" at "/v1/domain/members" => node::members(state).await?,
    "partners" at "/v1/partners" => partners::list(state).await?,
    "peers" at "/v1/peers" => node::peers(state).await?,
    "requests" at "/v1/partners/requests" => Page::of(&operators::requests(state).await?.0),
    "reservations" at "/v1/reservations" => market::reservations(state).await?,
    "status" at "/v1/status" => node::status(state).await?,
    "subscriptions" at "/v1/subscriptions" => subscriptions::list(state).await?,
    "tokens" at "/v1/tokens" => Page::of(&tokens::list(state).await?.0),
    "virtual-nodes" at "/v1/virtual-nodes" => overview::virtual_nodes(state).await?,
    "zones" at "/v1/zones" => zones::list(state).await?,
}

/// Adds a value to a hash, without its volatile fields.
fn add(value: &Value, volatile: &BTreeSet<String>, hash: &mut DefaultHasher) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields.iter().filter(|(name, _)| !volatile.contains(*name)) {
                name.hash(hash);
                add(field, volatile, hash);
            }
        }
        Value::Array(items) => {
            items.len().hash(hash);
            items.iter().for_each(|item| add(item, volatile, hash));
        }
        other => other.to_string().hash(hash),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{calls, openapi};

    #[test]
    fn a_table_changes_with_its_values_but_not_with_its_ages() {
        let version = Version::new("members");
        let record = |text: &str| version.record(text.as_bytes());
        assert_eq!(record(r#"[{"expiresInS": 9, "lastHeardAt": 5, "connected": true}]"#), 1);
        assert_eq!(record(r#"[{"expiresInS": 8, "lastHeardAt": 6, "connected": true}]"#), 1);
        assert_eq!(record(r#"[{"expiresInS": 8, "lastHeardAt": 6, "connected": false}]"#), 2);
        assert_eq!(record("[]"), 3);
    }

    #[test]
    fn the_name_of_a_field_does_not_make_it_an_age() {
        let version = Version::new("flavours");
        assert_eq!(version.record(br#"[{"properties": {"OS": "linux"}}]"#), 1);
        assert_eq!(version.record(br#"[{"properties": {"OS": "illumos"}}]"#), 2);
    }

    /// Returns the names of all fields in a schema of the document.
    fn fields(document: &Value, schema: &Value) -> Vec<String> {
        let own = schema["properties"].as_object().into_iter().flatten().map(|(name, _)| name.clone());
        let referred = schema["$ref"].as_str().and_then(|path| document.pointer(path.strip_prefix('#')?));
        let parts = schema.as_object().into_iter().flatten().map(|(_, part)| part);
        let parts = parts.chain(schema.as_array().into_iter().flatten()).chain(referred);
        own.chain(parts.flat_map(|part| fields(document, part))).collect()
    }

    /// Without its mark, an age would make clients read its table every second.
    #[test]
    fn all_ages_in_tables_are_marked_as_volatile() {
        let document = openapi::document(&calls::all());
        assert!(!document.to_string().contains("x-volatile"));
        let is_age = |name: &String| ["S", "SAgo", "lastHeardAt", "seenAt"].iter().any(|end| name.ends_with(end));
        for (table, path) in TABLES {
            let all = fields(&document, &document["paths"][path]["get"]["responses"]["200"]);
            assert!(!all.is_empty(), "{table}");
            assert_eq!(volatile_fields(table), all.into_iter().filter(is_age).collect(), "{table}");
        }
    }
}
