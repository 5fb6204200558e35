//! Imports the files in which earlier versions kept the state of contracts, and a member's copy of its jobs at the lab's node.
//!
//! Their rows join the first batch of a run, and the files are removed once that is durable. The batch also has the digest of
//! each file, so one that survives a crash is not imported again over later changes.

use std::{
    collections::BTreeMap,
    fmt::Display,
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use daemon_channels::accounts::StoredAccount;
use daemon_fluidos::Book;
use daemon_host::{host::AgentHandle, stored::Prefix};
use durable::{SmallFile, atomic, inventory::LAB_JOBS};
use kernel::{AllocationId, ContractId, Digest, FlavourId};
use kubernetes::liqo::ClusterId;
use ledger::row::Tables;
use rear_proto::{Row, Signer};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, from_slice};

use crate::cluster::Source;

/// The old files of a data directory.
#[derive(Default)]
pub struct OldFiles {
    /// The rows that the ledger still lacks.
    pub(crate) rows: Vec<Row>,
    files: Vec<PathBuf>,
    accounts: PathBuf,
}

impl OldFiles {
    /// Reads the files, and moves damaged ones aside.
    ///
    /// # Errors
    /// If the system refuses to read one. Without its account, the node would create another over the buyer's data.
    pub fn read(folder: &Path, signer: &Signer, rows: &Tables) -> anyhow::Result<Self> {
        let imported: BTreeMap<String, Digest> = Prefix::IMPORTED.read(signer, rows)?;
        let accounts = folder.join("accounts");
        let mut found = Self { accounts: accounts.clone(), ..Self::default() };
        let mut import = |file: SmallFile, parse: &Parser<'_>| {
            // The parser's own message quotes values, which may be secret.
            let read =
                file.read(|bytes| parse(bytes).map(|rows| (rows, Digest::of(bytes))).ok_or("unexpected content"));
            let Some((rows, digest)) = read.context(UNREADABLE)? else { return Ok(()) };
            let name = file.path().file_name().unwrap_or_default().to_string_lossy();
            if imported.get(&*name) != Some(&digest) {
                found.rows.extend(rows);
                found.rows.push(Prefix::IMPORTED.row(signer, name, &digest)?);
            }
            found.files.push(file.path().to_owned());
            anyhow::Ok(())
        };
        let file = |name| SmallFile::new(folder.join(name));
        import(file("cluster-flavours.json"), &|bytes| pairs::<FlavourId, Source>(Prefix::SOURCES, signer, bytes))?;
        import(file("liqo-contracts.json"), &|bytes| pairs::<ContractId, ClusterId>(Prefix::LIQO, signer, bytes))?;
        import(file("fluidos.json"), &|bytes| single::<Book>(Prefix::FLUIDOS, signer, signer.id(), bytes))?;
        import(file(LAB_JOBS), &|bytes| lab_jobs(signer, bytes))?;
        for id in allocations(&accounts).with_context(|| accounts.display().to_string()).context(UNREADABLE)? {
            import(SmallFile::one_of(&accounts, id.to_string()), &|bytes| {
                // A file that names another allocation would give a buyer the account of another.
                let named = from_slice::<Value>(bytes).ok()?["allocation"].clone();
                single::<StoredAccount>(Prefix::ACCOUNTS, signer, id, bytes)
                    .filter(|_| named.is_null() || named == id.to_string())
            })?;
        }
        Ok(found)
    }

    /// Removes the files once the first batch is durable.
    pub(crate) async fn remove(self, agent: AgentHandle) {
        if !self.files.is_empty() && agent.flush().await.is_err() {
            return;
        }
        for file in &self.files {
            if let Err(error) = atomic::remove(&atomic::temporary_path(file)).and_then(|()| atomic::remove(file)) {
                tracing::warn!(%error, "cannot remove {}, whose contents are now in the ledger: delete the file yourself", file.display());
            }
        }
        // The folder stays if it has files of the operator.
        let _ = fs::remove_dir(self.accounts);
    }
}

const UNREADABLE: &str = "cannot import a file written by an earlier version: check that the daemon's user can read it";

/// Returns the rows for the content of a file; `None` if it is damaged.
type Parser<'a> = dyn Fn(&[u8]) -> Option<Vec<Row>> + 'a;

fn single<V: Serialize + DeserializeOwned>(
    prefix: Prefix,
    signer: &Signer,
    key: impl Display,
    bytes: &[u8],
) -> Option<Vec<Row>> {
    Some(vec![prefix.row(signer, key, &from_slice::<V>(bytes).ok()?).ok()?])
}

fn pairs<K: Display + DeserializeOwned, V: Serialize + DeserializeOwned>(
    prefix: Prefix,
    signer: &Signer,
    bytes: &[u8],
) -> Option<Vec<Row>> {
    from_slice::<Vec<(K, V)>>(bytes).ok()?.iter().map(|(key, value)| prefix.row(signer, key, value).ok()).collect()
}

fn lab_jobs(signer: &Signer, bytes: &[u8]) -> Option<Vec<Row>> {
    let intents: Vec<daemon_api::schema::Intent> = from_slice(bytes).ok()?;
    intents.iter().map(|intent| handover::Manager::imported_row(signer, daemon_api::copy_of(intent)?)).collect()
}

/// Returns the allocations that have a file in a folder.
fn allocations(folder: &Path) -> io::Result<Vec<AllocationId>> {
    let files = if folder.is_dir() { fs::read_dir(folder)?.collect::<io::Result<_>>()? } else { Vec::new() };
    Ok(files.iter().filter_map(|file| file.file_name().to_str()?.parse().ok()).collect())
}
