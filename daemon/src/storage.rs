//! Opens the ledger and the tables of a data directory.

mod stopped;
mod trial;

use std::{path::Path, time::Duration};

use anyhow::{Context as _, bail};
use daemon_files::{
    data_dir::DataDir,
    repairs::{Found, Repairs},
};
use ledger::{
    DirLock, LEDGER_COPY, Ledger, Opened, Options, Seq,
    row::{self, Tables},
    store::{self, Checksums, Store, StoreError, TABLES},
};
use migrate::Upgrade;
use rear_proto::{Row, Signer, Table};

use self::trial::Trial;
pub use self::{stopped::stored_listing, trial::read_tables};
use crate::MIB;

/// How long a new daemon waits for a killed one to release the data directory: the system still has to finish its disk
/// writes and free its memory.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// The tables whose rows have workloads' variables. A deletion erases them, since `node.key` lies beside the ledger.
pub(crate) const ERASED_TABLES: &[row::Table] =
    &[row::Table(Table::Intents.number()), row::Table(Table::Workloads.number())];

/// Opens the ledger and the store, rewrites the rows of earlier versions, and brings the store up to date with the
/// ledger. On a full disk it returns no store: the daemon can run without it until the next start.
///
/// # Errors
/// When either is damaged, in use, or written by a newer program.
pub fn open(dir: &Path) -> anyhow::Result<(Ledger, Option<Store>, Opened)> {
    let (ledger, opened) = Ledger::open(dir, patient_options())?;
    let store = unless_full(caught_up(dir, &opened, &Checksums::default()))?;
    upgraded(dir, ledger, store, opened)
}

/// Does the same as [`open`], but rebuilds damaged tables.
///
/// # Errors
/// When the ledger is damaged or older than the tables, or either is in use or written by a newer program.
pub(crate) fn open_and_repair(dir: &Path, repairs: &Repairs) -> anyhow::Result<(Ledger, Option<Store>, Opened)> {
    let lock = DirLock::take_within(dir, LOCK_TIMEOUT)?;
    let trial = Trial::start(dir, None);
    let (ledger, opened) = Ledger::open_locked(lock, dir, ledger_options())?;
    let store = match trial.map(Trial::output).transpose() {
        Err(what) => Err(StoreError::Damaged { dir: dir.join(TABLES), what: what.to_owned() }),
        Ok(known) => caught_up(dir, &opened, &Checksums::from_bytes(&known.unwrap_or_default())),
    };
    let Some(damage) = store.as_ref().err().and_then(StoreError::damage) else {
        return upgraded(dir, ledger, unless_full(store)?, opened);
    };
    tracing::warn!("{} was damaged ({damage}): rebuilding it from the ledger", dir.join(TABLES).display());
    repairs.note(TABLES, Found::Damaged);
    let store = store::repair(dir, &opened).and_then(|_| Store::open(dir));
    let warn = |error: &StoreError| {
        tracing::warn!(%error, "the database tables, which mirror the ledger, \
            will not be updated until the node is restarted");
    };
    upgraded(dir, ledger, store.inspect_err(warn).ok(), opened)
}

/// Rewrites the rows of earlier versions. The store must have been compared with the ledger before, because the new
/// batch could hide that the ledger is an outdated copy.
fn upgraded(
    dir: &Path,
    mut ledger: Ledger,
    store: Option<Store>,
    mut opened: Opened,
) -> anyhow::Result<(Ledger, Option<Store>, Opened)> {
    let signer = own_key(dir, &opened.rows)?;
    let Some(upgrade) = Upgrade::plan(&opened.rows, &signer).context("cannot upgrade the ledger")? else {
        return Ok((ledger, store, opened));
    };
    // sled keeps replaced values, which may be plain text. Empty it first, since only an old ledger leads here again.
    let store = match store {
        Some(store) => unless_full(store.refill(&Tables::default(), Seq(0)))?,
        None => None,
    };
    match upgrade.store(&mut ledger, &mut opened) {
        Err(error) if error.is_disk_full() => bail!(
            "cannot upgrade the ledger in {}, because the disk is full: free {} MiB, and start the node again",
            dir.display(),
            (2 * ledger.live_size()).div_ceil(MIB)
        ),
        stored => stored.context("cannot upgrade the ledger")?,
    }
    tracing::info!("upgraded the ledger, and kept its previous rows in {}", dir.join(LEDGER_COPY).display());
    let Some(store) = store else { return Ok((ledger, None, opened)) };
    let store = unless_full(store.clear_and_fill(&opened.rows, opened.last_seq).map(|()| store))?;
    Ok((ledger, store, opened))
}

/// Returns the node's key, unless the ledger belongs to another node: rows that were encrypted with it would be lost.
fn own_key(dir: &Path, rows: &Tables) -> anyhow::Result<Signer> {
    let signer = DataDir::new(dir).signer()?;
    let table = Table::Membership;
    let membership =
        rows.iter(table.into()).map(|(key, value)| Row { table, key: key.into(), value: Some(value.into()) });
    if let Some(owner) = federation::owner(&membership.collect::<Vec<_>>())
        && owner != signer.id()
    {
        bail!(
            "the ledger in {} belongs to another node than node.key does: restore the key of node {owner}",
            dir.display()
        );
    }
    Ok(signer)
}

fn caught_up(dir: &Path, opened: &Opened, known: &Checksums) -> Result<Store, StoreError> {
    Store::open(dir).and_then(|store| store.catch_up_knowing(opened, known).map(|()| store))
}

fn unless_full(store: Result<Store, StoreError>) -> Result<Option<Store>, StoreError> {
    match store {
        Err(error) if error.is_disk_full() => {
            tracing::warn!(%error, "the disk is full: the database tables, which mirror the ledger, will not be updated until the node \
                 is restarted");
            Ok(None)
        }
        store => store.map(Some),
    }
}

/// Returns the daemon's ledger options: like [`ledger_options`], but opening waits for a previous daemon to exit.
pub(crate) fn patient_options() -> Options {
    Options { lock_timeout: LOCK_TIMEOUT, ..ledger_options() }
}

/// Returns the options with which this program opens a ledger.
pub fn ledger_options() -> Options {
    Options::default()
}
