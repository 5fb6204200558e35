//! Decides which claim and which folder each persistent volume of a pod gets. Volumes have the same keys as with Docker.

use std::collections::BTreeSet;
use std::path::Path;

use driver::data::{DataOptions, Lifetimes};
use driver::pod::{LEAST_DISK, PodSpec, content};
use pod_files::keys::{file_key, image_key, written_files};
use rear_proto::pod::{Container, File, MAX_VOLUMES, Volume, VolumeSource};
use volume_sync::VolumeId;

use super::claims::Claim;
use crate::images::image_config::ImageConfigs;

/// Most bytes of all values in one Secret, as API servers accept them.
pub(crate) const MAX_SECRET: usize = 1 << 20;
/// The size of the claim for a single mounted file.
const FILE_BYTES: u64 = LEAST_DISK;

/// The persistent volumes of a pod.
#[derive(Debug, Clone, Default)]
pub(crate) struct Layout {
    pub(crate) volumes: Vec<PlannedVolume>,
    /// As they should be. Each one's `size` is the one that the pod asks for, and new ones have no uid.
    pub(crate) claims: Vec<Claim>,
    /// Whether init containers give the volumes their first files and permissions.
    pub(crate) is_prepared: bool,
}

#[derive(Debug, Clone)]
pub(crate) struct PlannedVolume {
    pub(crate) key: String,
    pub(crate) id: VolumeId,
    pub(crate) origin: Origin,
    /// Its index in [`Layout::claims`].
    pub(crate) claim: usize,
    /// The names of the containers that mount it, with the paths.
    pub(crate) paths: Vec<(String, String)>,
}

/// Why a pod has a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Origin {
    /// It declares a persistent volume with this name.
    Declared(String),
    /// It mounts the only file of the volume with this name, and may write to it.
    File(String),
    /// An image has a `VOLUME`.
    Image,
}

/// Everything that decides a layout.
pub(crate) struct Planner<'a> {
    pub(crate) spec: &'a PodSpec,
    /// The name of the pod in the cluster.
    pub(crate) pod: &'a str,
    /// The volumes of its images share the allowance.
    pub(crate) options: DataOptions,
    pub(crate) images: &'a ImageConfigs,
    /// The claims that the workload has.
    pub(crate) stored: &'a [Claim],
    /// The names of all claims that it has had.
    pub(crate) known: &'a BTreeSet<String>,
    /// Whether its pod can have init containers of this program.
    pub(crate) can_prepare: bool,
}

impl Layout {
    /// Returns whether it keeps any `VOLUME` of a container's image.
    pub(crate) fn has_image_volumes(&self, container: &str) -> bool {
        let of_images = self.volumes.iter().filter(|volume| volume.origin == Origin::Image);
        of_images.flat_map(|volume| &volume.paths).any(|(name, _)| name == container)
    }

    pub(crate) fn volume(&self, key: &str) -> Option<&PlannedVolume> {
        self.volumes.iter().find(|volume| volume.key == key)
    }

    pub(crate) fn claim_of(&self, volume: &PlannedVolume) -> &Claim {
        &self.claims[volume.claim]
    }

    /// Returns the name under which the pod has a volume's claim.
    pub(crate) fn source_of(&self, volume: &PlannedVolume) -> String {
        let name = self.claim_of(volume).volume.clone().unwrap_or_default();
        if volume.origin == Origin::Declared(name.clone()) { name } else { format!("tombolo-{name}") }
    }

    /// Returns whether the pod declares a volume in the claim with this index.
    pub(crate) fn is_declared(&self, claim: usize) -> bool {
        self.volumes.iter().any(|volume| volume.claim == claim && matches!(volume.origin, Origin::Declared(_)))
    }

    /// Returns the sizes of the claims that the pod doesn't declare.
    pub(crate) fn unreserved(&self) -> u64 {
        let claims = self.claims.iter().enumerate().filter(|(index, _)| !self.is_declared(*index));
        claims.map(|(_, claim)| claim.size.max(claim.capacity)).fold(0, u64::saturating_add)
    }

    /// Returns the files of a read-only volume if an init container writes them. A Secret has a size limit, and its folder consists
    /// of symbolic links and hidden copies.
    pub(crate) fn plain_files<'a>(&self, spec: &PodSpec, volume: &'a Volume) -> Option<&'a [File]> {
        let VolumeSource::Files { files } = &volume.source else { return None };
        if spec.pod.original_of(&volume.name).is_some() {
            return None;
        }
        let bytes = || {
            files.iter().filter_map(|file| content(spec, &file.content).ok()).map(|bytes| bytes.len()).sum::<usize>()
        };
        let mut mounts = spec.pod.all_containers().flat_map(|container| &container.mounts);
        let is_folder = mounts.any(|mount| mount.volume == volume.name && mount.sub_path.is_none());
        (self.is_prepared && self.volume(&file_key(&volume.name)).is_none() && (is_folder || bytes() > MAX_SECRET))
            .then_some(files)
    }

    /// Leaves out the claims that `is_kept` refuses, and returns their volumes.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(&Claim, bool) -> bool) -> Vec<PlannedVolume> {
        let mut dropped = Vec::new();
        for index in (0..self.claims.len()).rev() {
            if !is_kept(&self.claims[index], self.is_declared(index)) {
                self.claims.remove(index);
                dropped.extend(self.volumes.extract_if(.., |volume| volume.claim == index));
                self.volumes.iter_mut().filter(|volume| volume.claim > index).for_each(|volume| volume.claim -= 1);
            }
        }
        dropped
    }
}

impl Planner<'_> {
    pub(crate) fn plan(&self) -> Layout {
        let pod = &self.spec.pod;
        let keeps_files = self.options.lifetimes == Lifetimes::Docker;
        let is_prepared = self.can_prepare && (keeps_files || self.options.resumes || !pod.seeds.is_empty());
        let mut layout = Layout { is_prepared, ..Layout::default() };
        let written = written_files(pod);
        for (position, volume) in pod.volumes.iter().enumerate() {
            let name = &volume.name;
            let all = pod
                .all_containers()
                .flat_map(|container| container.mounts.iter().map(move |mount| (&container.name, mount)));
            let mounts: Vec<_> = all.filter(|(_, mount)| mount.volume == *name).collect();
            if let VolumeSource::Kept { size } = volume.source {
                let claim = || self.claim_for(name, position, is_prepared);
                let origin = || Origin::Declared(name.clone());
                if mounts.is_empty() {
                    self.add(&mut layout, name.clone(), origin(), size, None, claim);
                }
                for (container, mount) in mounts {
                    let key = mount.sub_path.as_ref().map_or_else(|| name.clone(), |path| format!("{name}/{path}"));
                    self.add(&mut layout, key, origin(), size, Some((container, &mount.path)), claim);
                }
            } else if keeps_files && written.contains(&**name) {
                for (container, mount) in mounts {
                    let key = file_key(name);
                    let path = Some((container, &mount.path));
                    let claim = self.own_claim(&key);
                    // A file from the library may have any size.
                    let room = if pod.original_of(name).is_some() { self.options.allowance / 2 } else { 0 };
                    self.add(&mut layout, key, Origin::File(name.clone()), room.max(FILE_BYTES), path, || claim);
                }
            }
        }
        let containers = pod.all_containers().filter(|_| keeps_files);
        let paths: Vec<_> = containers
            .flat_map(|container| self.image_paths(container).map(move |path| (&container.name, path)))
            .collect();
        for (container, path) in &paths {
            let key = image_key(container, path);
            let size = (self.options.allowance / paths.len() as u64).max(LEAST_DISK);
            let claim = self.own_claim(&key);
            self.add(&mut layout, key, Origin::Image, size, Some((container, path)), || claim);
        }
        layout
    }

    /// Returns the paths of the volumes in a container's image that no mount covers. While the image can't be read, those that
    /// the workload has stored still count: otherwise it would start without their data.
    fn image_paths(&self, container: &Container) -> impl Iterator<Item = String> {
        let keys = self.stored.iter().flat_map(Claim::volumes).filter_map(|(_, volume)| volume.key.as_deref());
        let prefix = image_key(&container.name, "");
        let found = self.images.inspected.get(&container.image).into_iter().flatten().cloned();
        let declared = self.images.of(container).map(|config| &config.volumes);
        // An inspection drops a final slash, so the stored spelling comes first.
        let is_declared =
            |path: &&str| declared.is_none_or(|all| all.iter().any(|volume| Path::new(volume) == Path::new(path)));
        let stored = keys.filter_map(|key| key.strip_prefix(&prefix)).filter(is_declared).map(str::to_owned);
        let new: Vec<_> = declared.map_or_else(|| found.collect(), |all| all.iter().cloned().collect());
        let mut paths: Vec<_> = stored.chain(new).collect();
        let mut taken: BTreeSet<_> =
            container.mounts.iter().map(|mount| mount.path.trim_end_matches('/').to_owned()).collect();
        paths.retain(|path| taken.insert(path.trim_end_matches('/').to_owned()));
        paths.into_iter().take(MAX_VOLUMES)
    }

    /// Adds a mount of a volume. `claim` returns the claim for a volume that none has yet.
    fn add(
        &self,
        layout: &mut Layout,
        key: String,
        origin: Origin,
        size: u64,
        path: Option<(&String, &String)>,
        claim: impl FnOnce() -> Claim,
    ) {
        let path = path.map(|(container, path)| (container.clone(), path.clone()));
        if let Some(known) = layout.volumes.iter_mut().find(|volume| volume.key == key) {
            return known.paths.extend(path);
        }
        let id = VolumeId::of(&key);
        let claim = self.stored.iter().find(|claim| claim.get(id).is_some()).cloned().unwrap_or_else(claim);
        let index = layout.claims.iter().position(|known| known.name == claim.name).unwrap_or_else(|| {
            layout.claims.push(Claim { size: size.max(1), ..claim });
            layout.claims.len() - 1
        });
        let claim = &mut layout.claims[index];
        let is_new_file =
            matches!(origin, Origin::File(_)) && claim.get(id).is_none() && !self.known.contains(&claim.name);
        let stored = claim.entry(id);
        (stored.key, stored.size) = (Some(key.clone()), matches!(origin, Origin::Declared(_)).then_some(size));
        stored.is_unwritten |= is_new_file;
        layout.volumes.push(PlannedVolume { key, id, origin, claim: index, paths: path.into_iter().collect() });
    }

    /// Returns a new claim for a volume that the pod doesn't declare.
    fn own_claim(&self, key: &str) -> Claim {
        Claim::new(self.pod, &VolumeId::of(key).to_string(), 0, true)
    }

    /// Returns the claim of a declared volume. Version 0.3 has named it after the volume's position, and later versions have done so
    /// with a number from [`MAX_VOLUMES`] on if that name was taken.
    fn claim_for(&self, name: &str, position: usize, has_folders: bool) -> Claim {
        let numbered = format!("{}-{position}", self.pod);
        let by_name = self.stored.iter().find(|claim| claim.volume.as_deref() == Some(name));
        let by_position = || self.stored.iter().find(|claim| claim.volume.is_none() && claim.name == numbered);
        let mut claim = by_name.or_else(by_position).cloned().unwrap_or_else(|| {
            let mut new = Claim::new(self.pod, name, 0, has_folders);
            let number = |name: &str| name.strip_prefix(self.pod)?.strip_prefix('-')?.parse::<usize>().ok();
            let is_own = |lost: &&String| {
                number(lost).is_some_and(|number| number == position || number >= MAX_VOLUMES)
                    || lost.strip_prefix(&new.name).is_some_and(|rest| rest.starts_with('.'))
            };
            // Under the name that it had, a lost claim is missed.
            let mut lost = self.known.iter().filter(|name| self.stored.iter().all(|claim| claim.name != **name));
            if let Some(lost) = lost.find(is_own).cloned() {
                new.name = lost;
            }
            new
        });
        claim.volume = Some(name.to_owned());
        claim
    }
}

#[cfg(test)]
mod tests {
    use driver::pod::sample;
    use rear_proto::pod::Pod;

    use super::*;

    #[test]
    fn volume_of_an_image_stays_mounted_while_the_image_can_be_neither_read_nor_copied() {
        let spec = sample(Pod::single(Container { name: "db".to_owned(), ..Container::default() }));
        let mut options = DataOptions::default();
        let mut claim = Claim::new("db", "any", 1, true);
        options.lifetimes = Lifetimes::Docker;
        claim.entry(VolumeId::of("db:/data")).key = Some("db:/data".to_owned());
        let images = &ImageConfigs::default();
        let known = &BTreeSet::new();
        let layout =
            Planner { spec: &spec, pod: "db", options, images, stored: &[claim], known, can_prepare: false }.plan();
        assert_eq!(layout.claims[0].name, "db.any");
        assert_eq!(layout.volumes[0].paths, [("db".to_owned(), "/data".to_owned())]);
    }
}
