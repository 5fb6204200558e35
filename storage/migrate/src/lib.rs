//! Rewrites the rows that earlier releases have stored. No other crate decodes the old versions of records, but managers
//! fill in what only a running node knows, such as the place of a replica's data.
//!
//! A starting daemon calls [`upgrade`], which stores the new rows. Readers that must not change a ledger or an archive
//! call [`in_memory`] or [`current`] instead.
//!
//! | file | purpose |
//! |---|---|
//! | `records.rs` | for each record, the steps from one version to the next |
//! | `allocations.rs`, `intents.rs`, `interconnect.rs`, `subscriptions.rs`, `workloads.rs` | the steps that do more than append fields, with their old types |
//! | `samples/` | rows of old versions, for the tests |
//!
//! A released step must keep its result. If a type that it uses changes, give the step a private copy of the old type.

mod allocations;
mod intents;
mod interconnect;
mod records;
mod subscriptions;
#[cfg(test)]
mod tests;
mod workloads;

use ledger::{
    Ledger, Opened, RewriteError,
    row::{Row, Tables},
};
use rear_proto::{RecordError, Table, wire::codec};
use serde::de::DeserializeOwned;

use self::records::Step;

/// Why a ledger was not upgraded. It still has either all of its old rows or all of the new ones.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    /// An old row is damaged.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The disk has failed, or is full.
    #[error(transparent)]
    Ledger(#[from] RewriteError),
}

/// Rewrites the old rows of a ledger in one batch, after saving a copy of it. Updates `opened`, and returns the number
/// of these rows. A ledger without any stays untouched.
///
/// # Errors
/// If an old row can't be read, or the disk fails.
pub fn upgrade(ledger: &mut Ledger, opened: &mut Opened) -> Result<usize, UpgradeError> {
    let rows = changes(&opened.rows)?;
    let count = rows.len();
    if count > 0 {
        opened.last_seq = ledger.rewrite(&rows)?;
        opened.rows.extend(rows);
    }
    Ok(count)
}

/// Returns these tables with every row in its current version.
///
/// # Errors
/// If an old row can't be read.
pub fn in_memory(mut tables: Tables) -> Result<Tables, RecordError> {
    let rows = changes(&tables)?;
    tables.extend(rows);
    Ok(tables)
}

fn changes(tables: &Tables) -> Result<Vec<Row>, RecordError> {
    let mut rows = Vec::new();
    for table in Table::ALL {
        for (key, value) in tables.iter(table.into()) {
            if records::is_outdated_cache(table, value) {
                rows.push(Row::removed(table.into(), key));
            } else if let Some(value) = current(table, key, value)? {
                rows.push(Row::put(table.into(), key, value));
            }
        }
    }
    Ok(rows)
}

/// Returns the value of an old row in its current version. Returns `None` for any other row, including one whose version
/// is unknown, which its reader then refuses.
///
/// # Errors
/// If a step needs to read the row, and can't.
pub fn current(table: Table, key: &[u8], value: &[u8]) -> Result<Option<Vec<u8>>, RecordError> {
    let Some((version, body)) = value.split_first_chunk() else { return Ok(None) };
    let version = usize::from(u16::from_le_bytes(*version));
    let steps = records::steps(table, key);
    if !(1..=steps.len()).contains(&version) {
        return Ok(None);
    }

    let mut body = body.to_vec();
    for step in &steps[version - 1..] {
        match step {
            Step::Append(fields) => body.resize(body.len() + fields, 0),
            Step::Convert(convert) => body = convert(&body).map_err(|why| RecordError { table: table.name(), why })?,
        }
    }
    let latest = steps.len() as u16 + 1;
    Ok(Some([&latest.to_le_bytes()[..], &body].concat()))
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    codec::decode(bytes).map_err(|error| error.to_string())
}
