//! Decides which containers of a pod's last run can start again, and removes the others.
//!
//! A container refers to the id of the container that holds its namespace, so that one starts again too. If it can't, as when its
//! mounts have changed, its successor gets that id as its name: Docker then finds it. With Podman, the containers are replaced, and
//! [take their files along](crate::container::saved_files). So does any container whose settings only this machine has changed, and one
//! that has left the pod: it may come back.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, ContainerInspectResponse};

use super::Workload;
use crate::container::Member;
use crate::container::digests::{has_definition, is_unchanged};
use crate::engine::label;
use crate::engine::labels::{DEFINITION, GPUS};
use crate::engine::parts::Parts;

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
        let mut unused = Parts { in_memory: self.unused_memory(&parts, members).await?, ..Parts::default() };
        // With Podman, a new program in the namespace replaces all containers. That is only worth it for merging files into volumes,
        // where the program must follow the same rules as this node, or it could overwrite the pod's changes.
        let is_replaceable = is_docker || self.planned().iter().any(|volume| volume.seed.is_some());
        let namespace = match parts.namespace.as_ref().filter(|_| unused.in_memory.is_empty()) {
            Some(name) => engine.find(name).await?.filter(|found| has_settings(found, wanted, is_replaceable)),
            None => None,
        };
        // The names by which containers reach the next namespace.
        let mut joinable: Vec<_> =
            namespace.iter().flat_map(|namespace| namespace.id.iter().chain(&parts.namespace)).cloned().collect();
        let mut keeps_any = false;
        for name in &parts.members {
            if let Some(member) = members.iter().find(|member| member.name == *name && self.keeps_files()) {
                let Some(found) = engine.find(name).await? else {
                    if !engine.saved(name).is_some_and(|saved| {
                        saved.digest == member.digests.definition && is_same(&saved.image, &member.image.id)
                    }) {
                        engine.discard(&spec.id, name).await?;
                    }
                    continue;
                };
                let keeps_files = self.has_image(&found, member) && has_definition(&found, spec, &member.digests);
                let is_reusable = keeps_files
                    && is_unchanged(&found, spec, &member.digests.settings, &member.gpus)
                    && engine.default_ulimits.lock().permit(&found);
                let joined = joined_by(&found).filter(|_| is_reusable);
                if joinable.is_empty() && is_docker {
                    joinable.extend(joined.clone());
                }
                if joined.as_ref().is_some_and(|joined| joinable.contains(joined)) {
                    keeps_any = true;
                    continue;
                }
                if keeps_files {
                    // Without this mark, the next start doesn't miss the container.
                    let _ = tokio::fs::remove_file(self.folder.join(name)).await;
                    engine.save_files(name, &member.digests.definition, &member.image.id).await?;
                    continue;
                }
                let name = &member.container.name;
                logs.note(&format!(
                    "container '{name}' has a new image or new settings, so it is recreated, and only the files in \
                     its volumes are kept"
                ));
            } else if self.keeps_files() && self.set_aside(name).await? {
                continue;
            }
            engine.discard(&spec.id, name).await?;
        }
        let stays = keeps_any && namespace.is_some();
        if let Some(name) = parts.namespace.as_ref().filter(|_| !stays) {
            engine.remove(name).await?;
        }
        self.namespace.send_replace(joinable.pop().filter(|_| keeps_any).unwrap_or_else(|| engine.namespace(&spec.id)));
        // A single file may have changed while the node or the namespace was down.
        parts.scratch.retain(|_| !self.keeps_files());
        engine.remove_scratch(&spec.id, if keeps_any { &mut unused } else { &mut parts }).await?;
        Ok(stays)
    }

    /// Returns the volumes in memory that no unchanged container mounts. Their successors may differ in size, or be on the disk.
    async fn unused_memory(&self, parts: &Parts, members: &[&Arc<Member>]) -> Result<BTreeSet<String>, Error> {
        let mut unused = parts.in_memory.clone();
        for member in members {
            if !unused.is_empty()
                && let Some(found) = self.engine.find(&member.name).await?
                && is_unchanged(&found, &self.spec, &member.digests.settings, &member.gpus)
            {
                let own =
                    self.volume_names(|volume| volume.paths.iter().any(|(name, _)| *name == member.container.name));
                unused.retain(|name| !own.contains(name));
            }
        }
        Ok(unused)
    }

    /// Saves the files of a container that has left the pod. Returns whether there are any to keep.
    async fn set_aside(&self, name: &str) -> Result<bool, Error> {
        let saved = self.engine.saved(name);
        let Some(found) = self.engine.find(name).await? else { return Ok(saved.is_some()) };
        let image = saved.map(|saved| saved.image).or_else(|| found.image.clone());
        let Some((definition, image)) = label(&found, DEFINITION).zip(image) else { return Ok(false) };
        let _ = tokio::fs::remove_file(self.folder.join(name)).await;
        self.engine.save_files(name, definition, &image).await?;
        Ok(true)
    }

    fn has_image(&self, found: &ContainerInspectResponse, member: &Member) -> bool {
        let image = self.engine.saved(&member.name).map(|saved| saved.image).or_else(|| found.image.clone());
        image.is_some_and(|image| is_same(&image, &member.image.id))
    }
}

fn is_same(image: &str, other: &str) -> bool {
    image.trim_start_matches("sha256:") == other.trim_start_matches("sha256:")
}

/// Returns the namespace that a container joins.
fn joined_by(found: &ContainerInspectResponse) -> Option<String> {
    found.host_config.as_ref()?.network_mode.as_ref()?.strip_prefix("container:").map(str::to_owned)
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
