//! Reads backups, even while another one is being made or is waiting for a lost provider.

use std::{collections::BTreeMap, io::Write};

use orchestrator::volumes::BackupContents;
use rear_proto::Refusal;
use volume_sync::{Error, Holes, Progress, Store, Transfer, VolumeId, Volumes};

use super::{Backup, Backups, not_found};
use crate::access::refusal;

impl Backups {
    pub fn contents(&self, application: &str, number: u64) -> Result<BackupContents, Refusal> {
        let volumes = self.read(application, number)?.0.origins;
        if volumes.is_empty() {
            return Err(not_found(format!(
                "backup {number} of {application} doesn't record which workloads its volumes belong to"
            )));
        }
        Ok(BackupContents { number, volumes })
    }

    /// Returns a blocking function that writes a volume of a backup as a tar archive.
    pub fn archive(
        &self,
        application: &str,
        number: u64,
        volume: &str,
        holes: Holes,
    ) -> Result<impl FnOnce(&mut dyn Write) -> Result<(), Error> + use<>, Refusal> {
        let (backup, store) = self.read(application, number)?;
        let missing = || not_found(format!("backup {number} of {application} has no volume '{volume}'"));
        let snapshot = backup.snapshot(*backup.volumes.get(volume).ok_or_else(missing)?);
        let id = VolumeId::of(volume);
        Ok(move |output: &mut dyn Write| store.write_tar(&snapshot, id, holes, output))
    }

    /// Copies the named volumes of a backup to their keys at a provider.
    pub(crate) async fn restore(
        &self,
        application: &str,
        number: u64,
        keys: &BTreeMap<String, String>,
        sink: &Volumes,
        progress: &Progress,
    ) -> Result<(), Error> {
        let (backup, store) = self.read(application, number).map_err(|refusal| Error::Failed(refusal.text()))?;
        let mut snapshots = BTreeMap::<_, Vec<_>>::new();
        for (name, key) in keys {
            let (place, origin) = backup.volumes.get(name).zip(backup.origins.get(name)).ok_or(Error::NotFound)?;
            let saved_id = key.parse().ok().filter(|_| *origin == origin.beside(name.clone()));
            let ids = (VolumeId::of(name), saved_id.unwrap_or_else(|| VolumeId::of(key)));
            snapshots.entry(backup.snapshot(*place)).or_default().push(ids);
        }
        for (snapshot, volumes) in &snapshots {
            Transfer { source: &store.source(snapshot), sink, volumes, progress }.run().await?;
        }
        Ok(())
    }

    fn read(&self, application: &str, number: u64) -> Result<(Backup, Store), Refusal> {
        Ok((self.find(application, number)?, Store::open_to_read(&self.folder_of(application)?).map_err(refusal)?))
    }
}
