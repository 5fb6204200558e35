//! The persistent volumes that a workload declares.

use std::collections::{BTreeMap, BTreeSet};

use kernel::Quantity;
use rear_proto::pod::{Pod, Seed, SeedSource, VolumeSource};

use super::{Component, Image};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeclaredVolume<'a> {
    /// Its name in the pod.
    pub name: &'a str,
    pub size: u64,
    /// Its index among all volumes of the pod, by which the claims that version 0.3 created in a cluster are named.
    pub position: usize,
}

impl Component {
    pub fn pod(&self) -> Option<&Pod> {
        if let Image::Pod(pod) = &self.workload.image { Some(pod) } else { None }
    }

    /// Returns its persistent volumes by the keys under which an engine stores them: `NAME`, or `NAME/FOLDER` for each folder
    /// that is mounted separately.
    pub fn declared_volumes(&self) -> BTreeMap<String, DeclaredVolume<'_>> {
        let mut declared = BTreeMap::new();
        let Some(pod) = self.pod() else { return declared };
        for (position, volume) in pod.volumes.iter().enumerate() {
            let VolumeSource::Kept { size } = volume.source else { continue };
            let name = &volume.name;
            let mounts =
                pod.all_containers().flat_map(|container| &container.mounts).filter(|mount| mount.volume == *name);
            let mut folders: BTreeSet<_> = mounts.map(|mount| mount.sub_path.as_ref()).collect();
            if folders.is_empty() {
                folders.insert(None);
            }
            for folder in folders {
                let key = folder.map_or_else(|| name.clone(), |folder| format!("{name}/{folder}"));
                declared.insert(key, DeclaredVolume { name, size, position });
            }
        }
        declared
    }

    /// Returns whether it mounts a submitted file whose changes are kept.
    pub fn has_writable_files(&self) -> bool {
        let Some(pod) = self.pod().filter(|_| self.workload.data.keeps_files()) else { return false };
        let mut files = pod.volumes.iter().filter(|volume| matches!(volume.source, VolumeSource::Files { .. }));
        files.any(|file| {
            pod.all_containers()
                .flat_map(|container| &container.mounts)
                .any(|mount| mount.volume == file.name && !mount.read_only)
        })
    }

    /// Changes the size of a persistent volume, and the storage that the workload reserves for it.
    pub fn resize_volume(&mut self, name: &str, new: u64) {
        let Image::Pod(pod) = &mut self.workload.image else { return };
        let source = pod.volumes.iter_mut().find(|volume| volume.name == name).map(|volume| &mut volume.source);
        let Some(VolumeSource::Kept { size }) = source else { return };
        let old = std::mem::replace(size, new);
        let storage = &mut self.workload.resources.storage;
        *storage = storage.saturating_sub(Quantity::bytes(old)).saturating_add(Quantity::bytes(new));
        self.resized_from.entry(name.to_owned()).or_insert(old);
    }

    /// Turns a folder that is only read into a persistent volume, so that it also shows what containers have written earlier.
    pub fn keep_folder(&mut self, name: &str, size: u64) {
        let Image::Pod(pod) = &mut self.workload.image else { return };
        if pod
            .all_containers()
            .flat_map(|container| &container.mounts)
            .any(|mount| mount.volume == name && mount.sub_path.is_some())
        {
            return;
        }
        let Some(volume) = pod.volumes.iter_mut().find(|volume| volume.name == name) else { return };
        let VolumeSource::Files { files } = &mut volume.source else { return };
        if !files.is_empty() {
            pod.seeds.push(Seed { volume: name.to_owned(), from: SeedSource::Files(std::mem::take(files)) });
        }
        volume.source = VolumeSource::Kept { size };
        let storage = &mut self.workload.resources.storage;
        *storage = storage.saturating_add(Quantity::bytes(size));
    }

    /// Gives a volume another name in the pod, which must be unused.
    pub fn rename_volume(&mut self, old: &str, new: &str) {
        let Image::Pod(pod) = &mut self.workload.image else { return };
        let Pod { init_containers, containers, volumes, seeds, .. } = &mut **pod;
        let mounts = init_containers.iter_mut().chain(containers).flat_map(|container| &mut container.mounts);
        let references = mounts.map(|mount| &mut mount.volume).chain(seeds.iter_mut().map(|seed| &mut seed.volume));
        for name in volumes.iter_mut().map(|volume| &mut volume.name).chain(references).filter(|name| *name == old) {
            new.clone_into(name);
        }
        if let Some(shared) = self.volume_names.remove(old) {
            self.volume_names.insert(new.to_owned(), shared);
        }
    }
}
