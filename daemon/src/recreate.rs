//! Recreates missing files when `run` starts: the ledger and the node's key are enough to start a node.
//!
//! The tables and the gateway's certificate are recreated where they are opened.

use anyhow::{Context as _, ensure};
use daemon_files::{
    config::Config,
    data_dir::{DataDir, exists},
};
use ledger::{DirLock, LEDGER, Ledger, row::Tables};
use rear_proto::{Row, Table};

use crate::storage::patient_options;

/// Recreates the token of the local API, and the configuration if `with_config` is set.
///
/// # Errors
/// When another daemon uses the directory, the ledger is missing or can't be read, or the system refuses.
pub fn recreate(data: &DataDir, with_config: bool) -> anyhow::Result<()> {
    // Opening a missing ledger would create an empty one.
    ensure!(
        exists(&data.path().join(LEDGER))?,
        "{} contains a node.key, but no ledger: copy `ledger` there from a backup of the node",
        data.path().display()
    );
    if !exists(&data.api_token())? {
        let _lock = DirLock::take_within(data.path(), patient_options().lock_timeout)?;
        data.make_token()?;
        tracing::warn!("api.token was missing: created a new one, which programs that use the local API need");
    }
    let path = data.config();
    if with_config && !exists(&path)? {
        let (_ledger, opened) = Ledger::open(data.path(), patient_options())?;
        let config = config(&opened.rows)?;
        data.replace(&path, config.to_text().as_bytes())?;
        tracing::warn!(
            "config.toml was missing: created a new one with role and offers from the ledger, and defaults otherwise"
        );
    }
    Ok(())
}

/// Reconstructs a node's settings from its rows.
fn config(rows: &Tables) -> anyhow::Result<Config> {
    let table = Table::Membership;
    let membership: Vec<_> = rows.iter(table.into()).map(|(key, value)| row(table, key, value)).collect();
    let role = federation::owner_role(&membership);
    let role =
        role.context("the ledger contains no membership of a domain: this node was not created by `tombolo init`")?;
    let offer = rear::configured_offers(rows.iter(Table::Flavours.into()).map(|(_, value)| value))?;
    Ok(Config { role, offer, ..Config::default() })
}

fn row(table: Table, key: &[u8], value: &[u8]) -> Row {
    Row { table, key: key.to_vec(), value: Some(value.to_vec()) }
}
