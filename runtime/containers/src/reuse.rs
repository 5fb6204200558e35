//! Decides which containers of a pod's last run can start again, and removes the others.
//!
//! A container refers to the id of the container that holds its namespace, so that one starts again too. If it can't, as when its
//! mounts have changed, its successor gets that id as its name: Docker then finds it. With Podman, the containers are replaced, and
//! [take their files along](super::saved_files).

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, ContainerInspectResponse};
use driver::library::Folders;
use driver::pod::{PodSpec, limits, memory_of};
use rear_proto::pod::{Container, VolumeSource};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::engine::label;
use super::labels::{GPUS, SETTINGS, SPEC};
use super::member::Member;
use super::parts::Parts;
use super::variables::Variables;
use super::workload::Workload;

/// Returns a digest of the settings that an engine fixes when it creates a container, except for the id of its image.
/// `folder` is that of the pod.
///
/// A change of this function makes all containers lose their files after an upgrade.
pub(super) fn digest(
    spec: &PodSpec,
    container: &Container,
    gpus: &[String],
    libraries: &Folders,
    folder: &Path,
) -> Result<String, String> {
    let (pod, limits) = (&spec.pod, limits(spec, container));
    let mounted = pod.volumes.iter().filter(|volume| container.mounts.iter().any(|it| it.volume == volume.name));
    let sources = mounted.map(|volume| match volume.source {
        VolumeSource::Empty { memory: true, size } => json!(memory_of(spec, size)),
        VolumeSource::Empty { memory: false, .. } | VolumeSource::Kept { .. } => json!("disk"),
        VolumeSource::Files { .. } => json!("files"),
        VolumeSource::Library { .. } => {
            json!(libraries.get(&volume.name).and_then(|path| Some(path.canonicalize().ok()?.display().to_string())))
        }
    });
    let mounts = container.mounts.iter().map(|it| json!([it.volume, it.path, it.sub_path, it.read_only]));
    let settings = json!([
        [container.name, container.image, container.command, container.args, container.working_dir],
        [container.user, container.group, container.user_name, container.drop_capabilities, container.add_capabilities],
        [container.read_only, container.stdin, container.worker],
        [pod.share_processes, pod.grace_seconds, pod.fs_group, pod.groups],
        [limits.cpu_millis, limits.memory_bytes, gpus, spec.oci_runtime, folder.to_string_lossy()],
        [Variables::of(spec, container)?.to_engine(), mounts.collect::<Vec<_>>(), sources.collect::<Vec<_>>()],
    ]);
    Ok(hex::encode(Sha256::digest(settings.to_string())))
}

/// Returns whether a container has the settings with this [`digest`].
pub(super) fn is_unchanged(found: &ContainerInspectResponse, spec: &PodSpec, digest: &str, gpus: &[String]) -> bool {
    if let Some(known) = label(found, SETTINGS) {
        return known == digest;
    }
    let requests = found.host_config.iter().flat_map(|host| host.device_requests.iter().flatten());
    label(found, SPEC).is_some_and(|known| spec.has_digest(known))
        && requests.flat_map(|request| request.device_ids.iter().flatten()).eq(gpus)
}

impl Workload {
    /// Removes the parts of the last run that the next one can't use. Returns whether the namespace's container has stayed.
    pub(super) async fn remove_outdated(
        &self,
        mut parts: Parts,
        members: &[&Arc<Member>],
        wanted: &ContainerCreateBody,
    ) -> Result<bool, Error> {
        let Self { spec, engine, logs, .. } = self;
        let is_docker = engine.profile().is_docker;
        let namespace = match &parts.namespace {
            Some(name) => engine.find(name).await?.filter(|found| has_settings(found, wanted, is_docker)),
            None => None,
        };
        // The names by which containers reach the next namespace.
        let mut joinable: Vec<_> =
            namespace.iter().flat_map(|it| it.id.iter().chain(&parts.namespace)).cloned().collect();
        let mut keeps_any = false;
        for name in &parts.members {
            if let Some(member) = members.iter().find(|member| member.name == *name && self.keeps_files()) {
                let Some(found) = engine.find(name).await? else {
                    if !engine.saved(name).is_some_and(|it| it.digest == member.digest && it.image == member.image.id) {
                        engine.discard(&spec.id, name).await?;
                    }
                    continue;
                };
                let joined = self.joined_by(&found, member);
                if joinable.is_empty() && is_docker {
                    joinable.extend(joined.clone());
                }
                if joined.as_ref().is_some_and(|joined| joinable.contains(joined)) {
                    keeps_any = true;
                    continue;
                }
                if joined.is_some() && !is_docker {
                    // Without this mark, the next start doesn't miss the container.
                    let _ = tokio::fs::remove_file(self.folder.join(name)).await;
                    engine.save_files(name, &member.digest, &member.image.id).await?;
                    continue;
                }
                let name = &member.container.name;
                logs.note(&format!(
                    "container '{name}' has a new image or new settings, so only the files in its volumes are kept"
                ));
            }
            engine.discard(&spec.id, name).await?;
        }
        let stays = keeps_any && namespace.is_some();
        if let Some(name) = parts.namespace.as_ref().filter(|_| !stays) {
            engine.remove(name).await?;
        }
        self.namespace.send_replace(joinable.pop().filter(|_| keeps_any).unwrap_or_else(|| engine.namespace(&spec.id)));
        if !keeps_any {
            engine.remove_scratch(&mut parts).await?;
        }
        Ok(stays)
    }

    /// Returns the namespace that a container joins; `None` if its settings or its image have changed.
    fn joined_by(&self, found: &ContainerInspectResponse, member: &Member) -> Option<String> {
        let image = self.engine.saved(&member.name).map(|saved| saved.image).or_else(|| found.image.clone())?;
        let has_image = image.trim_start_matches("sha256:") == member.image.id.trim_start_matches("sha256:");
        let joined = found.host_config.as_ref()?.network_mode.as_ref()?.strip_prefix("container:")?;
        (has_image && is_unchanged(found, &self.spec, &member.digest, &member.gpus)).then(|| joined.to_owned())
    }
}

/// Returns whether the container of a namespace has the wanted host name, GPUs and mounts. Its read-only mounts are this program.
/// Unless it `is_replaceable`, these may be any files that still exist.
fn has_settings(found: &ContainerInspectResponse, wanted: &ContainerCreateBody, is_replaceable: bool) -> bool {
    let (present, program): (Vec<_>, Vec<_>) =
        found.mounts.iter().flatten().partition(|mount| is_replaceable || mount.rw != Some(false));
    let present = present.into_iter().map(|mount| {
        (mount.name.as_ref().filter(|name| !name.is_empty()).or(mount.source.as_ref()), &mount.destination)
    });
    let mounts = wanted.host_config.iter().flat_map(|host| host.mounts.iter().flatten());
    let mounts = mounts.filter(|mount| is_replaceable || mount.read_only != Some(true));
    program.iter().flat_map(|mount| &mount.source).all(|source| Path::new(source).exists())
        && found.config.as_ref().is_some_and(|config| config.hostname == wanted.hostname)
        && label(found, GPUS) == wanted.labels.as_ref().and_then(|labels| labels.get(GPUS)).map(String::as_str)
        && present.collect::<BTreeSet<_>>() == mounts.map(|mount| (mount.source.as_ref(), &mount.target)).collect()
}

#[cfg(test)]
mod tests {
    use driver::pod::sample;
    use kernel::Quantity;
    use rear_proto::pod::Pod;

    use super::*;

    fn digest_after(change: fn(&mut PodSpec)) -> String {
        let named = |name: &str| Container { name: name.to_owned(), ..Container::default() };
        let mut spec = sample(Pod { containers: vec![named("web"), named("ssh")], ..Pod::single(named("")) });
        change(&mut spec);
        digest(&spec, &spec.pod.containers[0], &[], &Folders::default(), Path::new("/pod")).unwrap()
    }

    #[test]
    fn digest_of_a_container_changes_only_with_its_own_settings() {
        let unchanged = "6e4f256c8ab1384702e7e6e8828c81b43e69c667f8313b31210160b783bf8548";
        assert_eq!(digest_after(|_| {}), unchanged);
        assert_eq!(digest_after(|spec| spec.within.storage = Quantity::bytes(7)), unchanged);
        assert_eq!(digest_after(|spec| spec.pod.containers[1].stdin = true), unchanged);
        assert_ne!(digest_after(|spec| spec.pod.containers[0].stdin = true), unchanged);
    }
}
