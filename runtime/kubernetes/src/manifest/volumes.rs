//! The volumes of a pod, with the objects that hold their data.

use std::collections::BTreeMap;
use std::sync::Arc;

use driver::pod::{PodSpec, content, memory_of};
use k8s_openapi::api::core::v1::{
    Container as ContainerObject, EmptyDirVolumeSource, KeyToPath, PersistentVolumeClaimVolumeSource,
    PodSpec as PodObjectSpec, Secret, SecretVolumeSource, Volume as VolumeObject, VolumeMount,
};
use pod_files::keys::{SINGLE_FILE, file_key, written_files};
use rear_proto::pod::{Bundle, Mount, Volume, VolumeSource};

use super::{Objects, quantity, secret};
use crate::pod::library_files;
use crate::volumes::layout::{Layout, Origin};

impl Objects {
    /// Returns the volumes of the pod with this name, and adds the Secrets that they need.
    pub(super) fn volumes(&mut self, spec: &PodSpec, pod: &str, layout: &Layout) -> Result<Vec<VolumeObject>, String> {
        let mut made = Vec::new();
        for (number, volume) in spec.pod.volumes.iter().enumerate() {
            if layout.plain_files(spec, volume).is_some() {
                let empty_dir = Some(EmptyDirVolumeSource::default());
                made.push(VolumeObject { name: volume.name.clone(), empty_dir, ..VolumeObject::default() });
            } else if layout.volume(&file_key(&volume.name)).is_none() {
                made.extend(self.volume(spec, volume, &format!("{pod}-{number}"))?);
            }
        }
        for volume in &layout.volumes {
            let name = layout.source_of(volume);
            let claim_name = layout.claim_of(volume).name.clone();
            if made.iter().all(|known| known.name != name) {
                let persistent_volume_claim = Some(PersistentVolumeClaimVolumeSource { claim_name, read_only: None });
                made.push(VolumeObject { name, persistent_volume_claim, ..VolumeObject::default() });
            }
        }
        Ok(made)
    }

    /// Returns a volume that has no claim.
    fn volume(&mut self, spec: &PodSpec, volume: &Volume, name: &str) -> Result<Option<VolumeObject>, String> {
        let mut made = VolumeObject { name: volume.name.clone(), ..VolumeObject::default() };
        match &volume.source {
            VolumeSource::Empty { memory, size } => {
                let size = if *memory { memory_of(spec, *size).max(1) } else { *size };
                made.empty_dir = Some(EmptyDirVolumeSource {
                    medium: memory.then(|| "Memory".to_owned()),
                    size_limit: Some(size).filter(|size| *size > 0).map(quantity),
                });
            }
            VolumeSource::Files { files } => {
                let mut data = BTreeMap::new();
                let mut items = Vec::new();
                for (number, file) in files.iter().enumerate() {
                    let key = number.to_string();
                    data.insert(key.clone(), content(spec, &file.content)?);
                    items.push(KeyToPath {
                        key,
                        path: file.path.clone(),
                        mode: Some(i32::try_from(file.mode).unwrap_or(0o644)),
                    });
                }
                self.secrets.push(secret(name.to_owned(), data, None)?);
                made.secret = Some(SecretVolumeSource {
                    secret_name: Some(name.to_owned()),
                    items: Some(items),
                    ..SecretVolumeSource::default()
                });
            }
            VolumeSource::Library { .. } => made.empty_dir = Some(EmptyDirVolumeSource::default()),
            VolumeSource::Kept { .. } => return Ok(None),
        }
        Ok(Some(made))
    }
}

/// Points the mounts of persistent volumes to their claims, and adds those of the images' volumes.
pub(super) fn mount_claims(pod: &mut PodObjectSpec, spec: &PodSpec, layout: &Layout) {
    let plain: Vec<_> = spec
        .pod
        .volumes
        .iter()
        .filter(|volume| layout.plain_files(spec, volume).is_some())
        .map(|volume| &volume.name)
        .collect();
    let written = written_files(&spec.pod);
    for container in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers) {
        // They stand in for Secrets, which are always read-only.
        for mount in container.volume_mounts.iter_mut().flatten().filter(|mount| plain.contains(&&mount.name)) {
            mount.read_only = Some(true);
        }
        for volume in &layout.volumes {
            let folder = layout.claim_of(volume).folder(volume.id);
            let sub_path = match volume.origin {
                Origin::File(_) => Some(format!("{folder}/{SINGLE_FILE}")),
                Origin::Declared(_) | Origin::Image => Some(folder).filter(|folder| !folder.is_empty()),
            };
            for (_, path) in volume.paths.iter().filter(|(name, _)| *name == container.name) {
                let mounts = container.volume_mounts.get_or_insert_default();
                let index = mounts.iter().position(|mount| mount.mount_path == *path).unwrap_or_else(|| {
                    mounts.push(VolumeMount { mount_path: path.clone(), ..VolumeMount::default() });
                    mounts.len() - 1
                });
                (mounts[index].name, mounts[index].sub_path) = (layout.source_of(volume), sub_path.clone());
            }
        }
        // A large file that has no claim for its copy is read from the library's volume.
        for mount in container.volume_mounts.iter_mut().flatten().filter(|mount| mount.sub_path.is_some()) {
            if written.contains(&*mount.name)
                && let Some(original) = spec.pod.original_of(&mount.name)
            {
                original.clone_into(&mut mount.name);
                mount.read_only = Some(true);
            }
        }
    }
}

/// Returns the Secrets that replace those of a running pod, with the new contents of its files. A running pod keeps the files
/// that it started with: new ones have no place in its volumes, and missing ones keep their last contents.
pub(crate) fn changed_files(
    spec: &PodSpec,
    name: &str,
    volumes: &[Volume],
    bundle: Option<Bundle>,
) -> Result<Vec<Secret>, String> {
    let changed = PodSpec { bundle: bundle.map(Arc::new), ..spec.clone() };
    let mut secrets = Vec::new();
    for (number, volume) in spec.pod.volumes.iter().enumerate() {
        let VolumeSource::Files { files } = &volume.source else { continue };
        let new = volumes.iter().find(|new| new.name == volume.name).map(|new| &new.source);
        let mut data = BTreeMap::new();
        for (number, file) in files.iter().enumerate() {
            let new = match new {
                Some(VolumeSource::Files { files }) => files.iter().find(|new| new.path == file.path),
                _ => None,
            };
            let bytes = match new {
                Some(new) => content(&changed, &new.content)?,
                None => content(spec, &file.content)?,
            };
            data.insert(number.to_string(), bytes);
        }
        secrets.push(secret(format!("{name}-{number}"), data, None)?);
    }
    Ok(secrets)
}

/// Returns the container that receives the files of libraries, if a volume has some. `program` is an image of this program.
pub(super) fn receiver(
    spec: &PodSpec,
    like: ContainerObject,
    program: Option<&str>,
) -> Result<Option<ContainerObject>, String> {
    let volumes = spec.pod.volumes.iter().filter(|volume| is_library(volume));
    let mounts: Vec<_> = volumes
        .map(|volume| VolumeMount {
            name: volume.name.clone(),
            mount_path: format!("{}/{}", library_files::FOLDER, volume.name),
            ..VolumeMount::default()
        })
        .collect();
    if mounts.is_empty() {
        return Ok(None);
    }
    let program = program.ok_or(
        "this provider's cluster can't mount files from Tombolo libraries: its operator must set runtime.kube-image",
    )?;
    Ok(Some(library_files::receiver(program, like, mounts)))
}

const fn is_library(volume: &Volume) -> bool {
    matches!(volume.source, VolumeSource::Library { .. })
}

pub(super) fn mount(spec: &PodSpec, mount: &Mount) -> VolumeMount {
    let is_fixed = spec.pod.volumes.iter().any(|volume| volume.name == mount.volume && is_library(volume));
    VolumeMount {
        name: mount.volume.clone(),
        mount_path: mount.path.clone(),
        sub_path: mount.sub_path.clone(),
        read_only: Some(mount.read_only || is_fixed),
        ..VolumeMount::default()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use driver::pod::sample;
    use rear_proto::pod::{Container, File, Pod, Value};

    use super::*;

    fn volume(files: &[(&str, &str)]) -> Volume {
        let file = |(path, content): &(&str, &str)| File {
            path: (*path).to_owned(),
            content: Value::Text((*content).to_owned()),
            mode: 0o644,
        };
        let files = files.iter().map(file).collect();
        Volume { name: "settings".to_owned(), source: VolumeSource::Files { files } }
    }

    #[test]
    fn running_pod_gets_the_new_contents_of_its_own_files() {
        let first = volume(&[("colour", "red"), ("size", "1")]);
        let spec = sample(Pod { volumes: vec![first], ..Pod::single(Container::default()) });
        let new = volume(&[("added", "yes"), ("size", "2")]);
        let secrets = changed_files(&spec, "web", &[new], None).unwrap();
        let data = secrets[0].data.as_ref().unwrap();
        let text = |key: &str| String::from_utf8(data[key].0.clone()).unwrap();
        assert_eq!((secrets.len(), data.len(), text("0"), text("1")), (1, 2, "red".to_owned(), "2".to_owned()));
    }
}
