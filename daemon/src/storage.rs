//! Opens the ledger and the tables of a data directory.

use std::{path::Path, time::Duration};

use ledger::{Ledger, Opened, Options, store::Store};
use rear_proto::Table;

/// How long a new daemon waits for a killed one to release the data directory: the system still has to finish its disk
/// writes and free its memory.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// Opens the ledger and the store, and brings the store up to date with the ledger. On a full disk it returns no store:
/// the daemon reads nothing from it and can run without it until the next start.
///
/// # Errors
/// When either is damaged, in use, or written by a newer program.
pub fn open(dir: &Path) -> anyhow::Result<(Ledger, Option<Store>, Opened)> {
    let (ledger, opened) = Ledger::open(dir, patient_options())?;
    if let Some(torn) = opened.torn {
        tracing::warn!(offset = torn.offset, bytes = torn.bytes, "removed an incomplete write at the ledger's end");
    }
    let store = match Store::open(dir).and_then(|store| store.catch_up(&opened).map(|()| store)) {
        Ok(store) => Some(store),
        Err(error) if error.is_disk_full() => {
            tracing::warn!(%error, "the disk is full: the tables will not be updated until the next start");
            None
        }
        Err(error) => return Err(error.into()),
    };
    Ok((ledger, store, opened))
}

/// Returns the daemon's ledger options: like [`ledger_options`], but opening waits for a previous daemon to exit.
pub(crate) fn patient_options() -> Options {
    Options { lock_timeout: LOCK_TIMEOUT, ..ledger_options() }
}

/// Returns the options with which this program opens a ledger.
pub fn ledger_options() -> Options {
    let kept = [Table::Contracts, Table::Renewals].map(Into::into).into();
    Options { kept, ..Options::default() }
}
