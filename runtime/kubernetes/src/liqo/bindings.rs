//! The cluster that may use each contract through Liqo. A file keeps this over a restart, during which the buyer may be away.

use std::{collections::BTreeMap, path::PathBuf, sync::Mutex};

use driver::logs::lock;
use durable::SmallFile;
use kernel::ContractId;

use super::agreement::{ClusterId, Obstacle};

/// The consumer of each contract.
pub(super) type Consumers = BTreeMap<ContractId, ClusterId>;

pub(super) struct Bindings {
    file: SmallFile,
    known: Mutex<Consumers>,
}

impl Bindings {
    /// Reads the file, if there is one.
    pub(super) fn open(file: PathBuf) -> Self {
        let file = SmallFile::new(file);
        Self { known: Mutex::new(file.json_or_default::<Vec<_>>().into_iter().collect()), file }
    }

    pub(super) fn all(&self) -> Consumers {
        lock(&self.known).clone()
    }

    /// Gives a contract to a cluster for good. Repeating this changes nothing.
    pub(super) fn bind(&self, contract: ContractId, consumer: &ClusterId) -> Result<(), Obstacle> {
        let mut known = lock(&self.known);
        if let Some(first) = known.get(&contract) {
            return if first == consumer { Ok(()) } else { Err(Obstacle::OtherCluster) };
        }
        known.insert(contract, consumer.clone());
        if !self.store(&known) {
            known.remove(&contract);
            return Err(Obstacle::Unusable);
        }
        Ok(())
    }

    /// Forgets contracts that have ended.
    pub(super) fn forget(&self, ended: &[ContractId]) {
        if !ended.is_empty() {
            let mut known = lock(&self.known);
            known.retain(|contract, _| !ended.contains(contract));
            self.store(&known);
        }
    }

    /// Returns whether the disk has the contracts.
    fn store(&self, known: &Consumers) -> bool {
        let (written, file) = (self.file.write_json(&Vec::from_iter(known)), self.file.path().display());
        written.inspect_err(|error| tracing::warn!(%error, %file, "cannot store the contracts that use Liqo")).is_ok()
    }
}
