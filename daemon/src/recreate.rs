//! Recreates missing and damaged files when `run` starts: the ledger and the node's key are enough to start a node.
//!
//! The other files, such as the tables and the gateway's certificate, are recreated where they are opened.

use anyhow::{Context as _, ensure};
use daemon_files::{
    config::Config,
    data_dir::{DataDir, exists},
    last_config::{LastConfig, Restored},
    repairs::Repairs,
};
use ledger::{DirLock, LEDGER, Ledger, row::Tables};
use rear_proto::{Row, Table};

use crate::storage::patient_options;

/// Checks the data directory, and recreates the token of the local API, and the configuration if `with_config` is set.
///
/// # Errors
/// When another daemon uses the directory, the ledger is missing or can't be read, the configuration is lost together with its copy, or
/// the system refuses.
pub fn recreate(data: &DataDir, with_config: bool) -> anyhow::Result<Repairs> {
    // Opening a missing ledger would create an empty one.
    ensure!(
        exists(&data.path().join(LEDGER))?,
        "{} contains a node.key, but no ledger: copy `ledger` there from a backup of the node",
        data.path().display()
    );
    let lock = DirLock::take_within(data.path(), patient_options().lock_timeout)?;
    let repairs = Repairs::check(data);
    if data.restore_token()? {
        tracing::warn!("created a new api.token: give the new token to any programs that use the local API");
    }
    if with_config && LastConfig::of(data).restore()? == Restored::Unknown {
        let (_ledger, opened) = Ledger::open_locked(lock, data.path(), patient_options())?;
        let rows = migrate::in_memory(opened.rows)?;
        data.replace(&data.config(), config(&rows)?.to_text().as_bytes())?;
        tracing::warn!(
            "created a new config.toml with the role and offers from the ledger, and defaults for all other settings"
        );
    }
    repairs.remember();
    Ok(repairs)
}

/// Reconstructs a node's settings from its rows.
fn config(rows: &Tables) -> anyhow::Result<Config> {
    let table = Table::Membership;
    let membership: Vec<_> = rows.iter(table.into()).map(|(key, value)| row(table, key, value)).collect();
    let role = federation::owner_role(&membership);
    let role = role.context(
        "the ledger has no record of this node joining a domain: the node was not created by `tombolo init`",
    )?;
    let offer = rear::configured_offers(rows.iter(Table::Flavours.into()).map(|(_, value)| value))?;
    Ok(Config { role, offer, ..Config::default() })
}

fn row(table: Table, key: &[u8], value: &[u8]) -> Row {
    Row { table, key: key.to_vec(), value: Some(value.to_vec()) }
}
