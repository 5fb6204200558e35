//! Rewrites the rows that earlier releases have stored. No other crate decodes the old versions of records, but managers
//! fill in what only a running node knows, such as the place of a replica's data.
//!
//! A starting daemon stores the new rows through an [`Upgrade`]. Readers that must not change a ledger or an archive
//! call [`in_memory`] or [`current`] instead.
//!
//! | file | purpose |
//! |---|---|
//! | `records.rs` | for each record, the steps from one version to the next |
//! | `allocations.rs`, `flavours.rs`, `intents.rs`, `interconnect.rs`, `subscriptions.rs`, `workloads.rs` | the steps that do more than append fields, with their old types |
//! | `samples/` | rows of old versions, for the tests |
//!
//! A released step must keep its result. If a type that it uses changes, give the step a private copy of the old type.

mod allocations;
mod flavours;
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
use rear_proto::{RecordError, Signer, Table, record::encrypted, wire::codec};
use serde::de::DeserializeOwned;

use self::records::Step;

/// The changes that bring the rows of a ledger up to date.
#[derive(Debug)]
pub struct Upgrade {
    /// The rows of private tables that are stored as plain text, encrypted but in their old versions.
    encrypted: Vec<Row>,
    /// The old rows in their current versions.
    converted: Vec<Row>,
}

impl Upgrade {
    /// Returns the changes that these rows need; `None` if they need none. `signer` must be the ledger's own key.
    ///
    /// # Errors
    /// If an old row can't be read.
    pub fn plan(tables: &Tables, signer: &Signer) -> Result<Option<Self>, RecordError> {
        let mut upgrade = Self { encrypted: Vec::new(), converted: Vec::new() };
        for table in Table::ALL {
            for (key, value) in tables.iter(table.into()) {
                let stored = |value| {
                    let row = rear_proto::Row { table, key: key.to_vec(), value: Some(value) };
                    encrypted::encrypt_row(signer, row).map(Row::from)
                };
                if encrypted::is_exposed(table, value) {
                    upgrade.encrypted.push(stored(value.to_vec())?);
                }
                let value = encrypted::decrypt_row(signer, table, key, value)?;
                if records::is_outdated_cache(table, &value) {
                    upgrade.converted.push(Row::removed(table.into(), key));
                } else if let Some(value) = current(table, key, &value)? {
                    upgrade.converted.push(stored(value)?);
                }
            }
        }
        let is_needed = !upgrade.encrypted.is_empty() || !upgrade.converted.is_empty();
        Ok(is_needed.then_some(upgrade))
    }

    /// Saves a copy of the ledger, replaces the ledger with one of the new rows, and updates `opened`.
    ///
    /// # Errors
    /// If the disk fails, or is full. The ledger then has either all of its old rows or all of the new ones.
    pub fn store(self, ledger: &mut Ledger, opened: &mut Opened) -> Result<(), RewriteError> {
        opened.rows.extend(self.encrypted);
        let earlier = opened.rows.clone();
        opened.rows.extend(self.converted);
        opened.last_seq = ledger.rewrite(&earlier, &opened.rows)?;
        Ok(())
    }
}

/// Returns these tables with every row in its current version, except for encrypted rows.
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
