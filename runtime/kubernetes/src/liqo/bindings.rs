//! The cluster that may use each contract through Liqo. A file keeps this over a restart, during which the buyer may be away.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write as _},
    path::PathBuf,
    sync::Mutex,
};

use driver::logs::lock;
use kernel::ContractId;

use super::agreement::{ClusterId, Obstacle};

/// The consumer of each contract.
pub(super) type Consumers = BTreeMap<ContractId, ClusterId>;

pub(super) struct Bindings {
    file: PathBuf,
    known: Mutex<Consumers>,
}

impl Bindings {
    /// Reads the file, if there is one.
    pub(super) fn open(file: PathBuf) -> Self {
        let stored = fs::read(&file).and_then(|text| Ok(serde_json::from_slice::<Vec<_>>(&text)?));
        if let Some(error) = stored.as_ref().err().filter(|error| error.kind() != io::ErrorKind::NotFound) {
            let file = file.display();
            tracing::warn!(%error, %file, "cannot read the contracts that use Liqo: their pods end, and the buyers buy again");
        }
        Self { file, known: Mutex::new(stored.into_iter().flatten().collect()) }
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
        let write = || -> io::Result<()> {
            let draft = self.file.with_extension("new");
            let mut file = File::create(&draft)?;
            file.write_all(&serde_json::to_vec(&Vec::from_iter(known))?)?;
            file.sync_all()?;
            fs::rename(&draft, &self.file)
        };
        let file = self.file.display();
        write().inspect_err(|error| tracing::warn!(%error, %file, "cannot store the contracts that use Liqo")).is_ok()
    }
}
