//! The listings that sled holds: flavours and allocations (Available Resources), and Peering Candidates.
//!
//! Much of them is in no row of the ledger, such as epochs, ranks and whether an allocation is active. So they are stored as the
//! API shows them, one entry for each row. `stored_listings.rs` keeps them up to date.

use agent::Managers;
use axum::body::Bytes;
use kernel::Time;
use ledger::store::{Store, StoreError};
use rear_proto::Table;
use serde_json::{Value, value::RawValue};

use crate::{page::Render, tables};

/// The most rows of a stored listing: some megabytes. A supernode may know a million candidates, which would delay its stop.
const MAX_ROWS: usize = 4096;

/// Serialises data from the agent, outside the agent's task.
pub type RenderJson = Box<dyn FnOnce() -> Bytes + Send>;

/// A table of the API that is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Listing {
    Flavours,
    Allocations,
    Candidates,
}

impl Listing {
    pub const ALL: [Self; 3] = [Self::Flavours, Self::Allocations, Self::Candidates];

    pub fn name(self) -> &'static str {
        self.table().name()
    }

    const fn table(self) -> Table {
        match self {
            Self::Flavours => Table::Flavours,
            Self::Allocations => Table::Allocations,
            Self::Candidates => Table::Candidates,
        }
    }

    /// Copies the listing's data from the agent.
    pub fn gather(self, managers: &Managers, now: Time) -> RenderJson {
        match self {
            Self::Flavours => untyped(tables::flavours(managers, now)),
            Self::Allocations => untyped(tables::allocations(managers, now)),
            Self::Candidates => untyped(tables::candidates(managers, now)),
        }
    }

    pub(crate) fn is_too_long(self, managers: &Managers, now: Time) -> bool {
        match self {
            // The operator writes each of them, or they are the machines of a cluster.
            Self::Flavours => false,
            Self::Allocations => managers.rear.allocations().nth(MAX_ROWS).is_some(),
            Self::Candidates => managers.discovery.candidates(now).nth(MAX_ROWS).is_some(),
        }
    }

    /// Returns the stored listing as JSON, if there is one.
    ///
    /// # Errors
    /// If the store can't be read.
    pub fn read(self, store: &Store, now: Time) -> Result<Option<Bytes>, StoreError> {
        let Some(entries) = store.listing(self.table().into())? else { return Ok(None) };
        let json = [b"[", entries.join(&b","[..]).as_slice(), b"]"].concat();
        Ok(Some(self.with_ages(json.into(), now)))
    }

    /// Replaces the stored listing; `None` removes it.
    pub(crate) fn write(self, store: &Store, json: Option<Bytes>) -> Result<(), StoreError> {
        // All ages are stored as 0, or every entry would change every second.
        let json = json.map(|json| self.with_ages(json, Time::default()));
        let rows: Option<Vec<&RawValue>> = json.as_ref().and_then(|json| serde_json::from_slice(json).ok());
        let entries: Option<Vec<_>> = rows.map(|rows| rows.into_iter().map(|row| row.get().as_bytes()).collect());
        store.replace_listing(self.table().into(), entries.as_deref())
    }

    /// Sets the age of each candidate to what it is at `now`.
    fn with_ages(self, json: Bytes, now: Time) -> Bytes {
        if self != Self::Candidates {
            return json;
        }
        let Ok(mut rows) = serde_json::from_slice::<Vec<Value>>(&json) else { return json };
        for row in &mut rows {
            if let Some(seen) = row["seenAt"].as_u64() {
                row["ageS"] = now.since(Time(seen)).as_secs().into();
            }
        }
        Value::Array(rows).to_string().into()
    }
}

fn untyped<T: 'static>(render: Render<T>) -> RenderJson {
    Box::new(move || render().into_bytes())
}
