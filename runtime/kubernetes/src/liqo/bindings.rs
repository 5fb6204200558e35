//! The cluster that may use each contract through Liqo. This must survive a restart, during which the borrower may be away.

use std::{collections::BTreeMap, io, path::PathBuf};

use async_trait::async_trait;
use durable::SmallFile;
use kernel::ContractId;
use parking_lot::Mutex;

use super::ClusterId;

/// The consumer of each contract.
pub(super) type Consumers = BTreeMap<ContractId, ClusterId>;

/// Stores the cluster that may use each contract.
#[async_trait]
pub trait Bindings: Send + Sync {
    /// Returns the cluster of each contract.
    fn all(&self) -> BTreeMap<ContractId, ClusterId>;

    /// Gives a contract to a cluster unless it has one, and returns the contract's cluster once that is durable.
    ///
    /// # Errors
    /// If it can't be stored.
    async fn bind(&self, contract: ContractId, consumer: ClusterId) -> io::Result<ClusterId>;

    /// Forgets contracts that have ended. If that fails, the provider repeats it.
    fn forget(&self, ended: Vec<ContractId>);
}

/// The bindings of a program that has no ledger.
pub(super) struct BindingsFile {
    file: SmallFile,
    known: Mutex<Consumers>,
}

impl BindingsFile {
    /// Reads the file, if there is one.
    pub(super) fn open(file: PathBuf) -> Self {
        let file = SmallFile::new(file);
        Self { known: Mutex::new(file.json_or_default::<Vec<_>>().into_iter().collect()), file }
    }

    fn update<T>(&self, change: impl FnOnce(&mut Consumers) -> T) -> io::Result<T> {
        let mut known = self.known.lock();
        let mut changed = known.clone();
        let result = change(&mut changed);
        self.file.update(&serde_json::to_vec(&Vec::from_iter(&changed))?)?;
        *known = changed;
        Ok(result)
    }
}

#[async_trait]
impl Bindings for BindingsFile {
    fn all(&self) -> Consumers {
        self.known.lock().clone()
    }

    async fn bind(&self, contract: ContractId, consumer: ClusterId) -> io::Result<ClusterId> {
        self.update(|known| known.entry(contract).or_insert(consumer).clone())
    }

    fn forget(&self, ended: Vec<ContractId>) {
        let _ = self.update(|known| known.retain(|contract, _| !ended.contains(contract)));
    }
}
