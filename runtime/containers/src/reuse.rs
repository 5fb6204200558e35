//! Decides which containers of a pod's last run can start again, and removes the others.
//!
//! A container refers to the id of the container that holds its namespace, so that one starts again too. If it can't, as when its
//! mounts have changed, its successor gets that id as its name: Docker then finds it. With Podman, the containers are replaced, and
//! [take their files along](super::saved_files). So does any container whose settings only this machine has changed.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, ContainerInspectResponse};

use super::digests::{has_definition, is_unchanged};
use super::engine::label;
use super::labels::GPUS;
use super::member::Member;
use super::parts::Parts;
use super::workload::Workload;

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
                    if !engine
                        .saved(name)
                        .is_some_and(|it| it.digest == member.digests.definition && it.image == member.image.id)
                    {
                        engine.discard(&spec.id, name).await?;
                    }
                    continue;
                };
                let keeps_files = self.has_image(&found, member) && has_definition(&found, spec, &member.digests);
                let is_reusable = keeps_files && is_unchanged(&found, spec, &member.digests.settings, &member.gpus);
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

    fn has_image(&self, found: &ContainerInspectResponse, member: &Member) -> bool {
        let image = self.engine.saved(&member.name).map(|saved| saved.image).or_else(|| found.image.clone());
        image.is_some_and(|image| image.trim_start_matches("sha256:") == member.image.id.trim_start_matches("sha256:"))
    }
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
