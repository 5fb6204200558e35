//! Brings the submitted files of a pod into its writable volumes before it starts. The engine itself copies those of images.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, HostConfig};
use driver::lifecycle::Ended;
use driver::pod::PodSpec;
use driver::{Cause, Reason};
use pod_files::Owner;
use pod_files::merge::{Seed, describe, record_of};

use super::notes::record_in_helper;
use super::{PlannedSeed, PlannedVolume};
use crate::container::settings;
use crate::engine::Engine;
use crate::engine::errors::lost;
use crate::namespace::{ORIGINALS, sockets};
use crate::pod::Workload;

/// The file in the pod's folder that keeps the warnings about conflicts across restarts of the node, one in each line.
const CONFLICTS: &str = "conflicts";

impl Workload {
    /// Updates the files in all volumes, and reports the conflicts.
    pub(crate) async fn seed_volumes(&self) -> Result<(), Ended> {
        let mut warnings = Vec::new();
        for (number, volume) in self.planned().iter().enumerate() {
            let Some(planned) = &volume.seed else { continue };
            let earlier = tokio::fs::read(self.earlier_record(volume)).await.unwrap_or_default();
            let seed = Seed {
                volume: number,
                owner: self.engine.owner_of(&self.spec, planned).await.map_err(lost)?,
                files: planned.files.clone(),
                original: planned.original.as_ref().map(|_| Path::new(ORIGINALS).join(number.to_string())),
                record: volume.has_outer_record().then(|| record_in_helper(&self.engine.volume(&self.spec.id, volume))),
                earlier: serde_json::from_slice(&earlier).unwrap_or_default(),
            };
            let conflicts = sockets::seed(&self.folder, seed).await.map_err(|error| {
                let text = format!("cannot copy the submitted files into volume '{}': {error}", volume.key);
                Ended::Failure(Reason::new(Cause::NotStarted, text))
            })?;
            let _ = tokio::fs::remove_file(self.earlier_record(volume)).await;
            let Some((container, path)) = volume.paths.first() else { continue };
            let texts = describe((container, path), volume.is_single_file(), &conflicts);
            texts.iter().for_each(|text| self.logs.note(text));
            let more = if texts.len() > 1 { " (the log names more files)" } else { "" };
            warnings.extend(texts.first().map(|text| format!("{text}{more}")));
        }
        let _ = tokio::fs::write(self.folder.join(CONFLICTS), warnings.join("\n")).await;
        self.data.note_conflicts(warnings);
        Ok(())
    }

    /// Lets the pod's helper read the folders that it copies into volumes, and keep their records.
    pub(crate) fn mount_for_seeds(&self, helper: &mut ContainerCreateBody) {
        let mounts = helper.host_config.get_or_insert_default().mounts.get_or_insert_default();
        for (number, volume) in self.planned().iter().enumerate() {
            if let Some(PlannedSeed { original: Some(folder), .. }) = &volume.seed {
                mounts.push(settings::original_of(number, folder));
            }
        }
        if self.planned().iter().any(PlannedVolume::has_outer_record) {
            mounts.push(settings::notes_at(&self.engine.notes_folder(&self.spec.id)));
        }
    }

    /// Prepares for the records of volumes that are about to be created, unless they are among the `existing` ones.
    pub(crate) fn prepare_records(&self, existing: &BTreeSet<String>) -> io::Result<()> {
        for name in self.volume_names(PlannedVolume::has_outer_record) {
            self.engine.share_notes(&self.spec.id)?;
            if !existing.contains(&name) {
                self.engine.remove_record(&self.spec.id, &name)?;
            }
        }
        Ok(())
    }

    /// Takes over the volumes of a running pod. If version 0.3 has filled them, only its specification tells what was submitted.
    pub(crate) async fn adopt_seeds(&self) {
        for volume in self.planned() {
            let Some(planned) = &volume.seed else { continue };
            let record = serde_json::to_vec(&record_of(&planned.files)).unwrap_or_default();
            let _ = tokio::fs::write(self.earlier_record(volume), record).await;
        }
        let warnings = tokio::fs::read_to_string(self.folder.join(CONFLICTS)).await.unwrap_or_default();
        self.data.note_conflicts(warnings.lines().map(str::to_owned).collect());
    }

    fn earlier_record(&self, volume: &PlannedVolume) -> PathBuf {
        self.folder.join(format!("{}.submitted", self.engine.volume(&self.spec.id, volume)))
    }
}

impl Engine {
    /// Finds the ids of the files' owner.
    async fn owner_of(&self, spec: &PodSpec, PlannedSeed { user, image, .. }: &PlannedSeed) -> Result<Owner, Error> {
        if user.is_empty() {
            return Ok(Owner::default());
        }
        // Engines read files only from containers. This one never starts, and its labels get it removed with the pod.
        let name = format!("{}-users", self.name(&spec.id));
        let mut host = HostConfig { network_mode: Some("none".to_owned()), ..HostConfig::default() };
        if let Some(covers) = self.covers_for(spec)? {
            covers.add_to(&mut host);
        }
        let body = ContainerCreateBody {
            image: Some(image.clone()),
            entrypoint: Some(vec!["/".to_owned()]),
            labels: Some(self.labels(&spec.id, "")),
            host_config: Some(host),
            ..ContainerCreateBody::default()
        };
        self.remove(&name).await?;
        self.create(&name, body, self.defaults_for(spec)).await?;
        let owner = self.owner(&name, user).await;
        self.remove(&name).await?;
        Ok(owner)
    }
}
