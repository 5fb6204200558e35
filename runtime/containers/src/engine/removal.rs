//! Removes the parts of a pod from the engine. Of these methods, only [`Engine::delete_data`] removes persistent volumes.

use std::mem::take;
use std::time::Duration;

use bollard::errors::Error;
use bollard::query_parameters::RemoveVolumeOptions;
use driver::data::{ContainerFiles, Deletion};
use futures::future::try_join_all;

use super::Engine;
use super::errors::unless_missing;
use super::parts::Parts;
use crate::namespace::pod_folder;
use crate::volumes::notes::Note;

impl Engine {
    /// Stops a pod, and removes everything of it except its data, which it returns.
    pub(crate) async fn release(
        &self,
        id: &str,
        mut parts: Parts,
        grace: Duration,
        files: ContainerFiles,
    ) -> Result<Parts, Error> {
        let folder = self.pod_folder(id);
        let running = take(&mut parts.running);
        pod_folder::forget_start(&folder).await;
        self.resume(id).await?;
        try_join_all(parts.members.intersection(&running).map(|name| self.stop(name, grace))).await?;
        for name in take(&mut parts.readers) {
            self.remove(&name).await?;
        }
        if files == ContainerFiles::Keep && parts.keeps_files && !parts.members.is_empty() {
            // The containers refer to the namespace and to all volumes.
            if let Some(namespace) = parts.namespace.as_ref().filter(|name| running.contains(*name)) {
                self.stop(namespace, Duration::ZERO).await?;
            }
            return Ok(parts);
        }
        // Podman removes no namespace while a container uses it.
        for name in take(&mut parts.members).into_iter().chain(parts.namespace.take()) {
            self.discard(id, &name).await?;
        }
        self.remove_scratch(id, &mut parts).await?;
        if !(parts.keeps_files && parts.has_data()) {
            let _ = tokio::fs::remove_dir_all(folder).await;
            let _ = tokio::fs::remove_dir(self.notes_folder(id)).await;
        }
        Ok(parts)
    }

    /// Removes a container, so that the next start doesn't miss it.
    pub(crate) async fn discard(&self, id: &str, name: &str) -> Result<(), Error> {
        let _ = tokio::fs::remove_file(self.pod_folder(id).join(name)).await;
        self.remove(name).await?;
        self.remove_saved(name).await
    }

    /// Removes the volumes that are not persistent.
    pub(crate) async fn remove_scratch(&self, id: &str, parts: &mut Parts) -> Result<(), Error> {
        for name in take(&mut parts.scratch).union(&take(&mut parts.in_memory)) {
            unless_missing(self.docker.remove_volume(name, None::<RemoveVolumeOptions>).await)?;
            let _ = self.store_note(id, name, Note::Description, None).await;
        }
        Ok(())
    }

    /// Deletes everything of a pod that has no task.
    pub(crate) async fn delete_data(&self, id: &str, reason: Deletion) -> Result<(), Error> {
        let locks = self.locks.of(&self.pod_folder(id));
        let _turn = locks.volumes.lock().await;
        let parts = self.parts(id).await?;
        for name in &parts.helpers {
            self.remove_helper(name).await?;
        }
        tracing::info!(id, ?reason, volumes = ?parts.persistent, "deleting the data of a workload");
        for name in self.release(id, parts, Duration::ZERO, ContainerFiles::Remove).await?.persistent {
            unless_missing(self.docker.remove_volume(&name, None::<RemoveVolumeOptions>).await)?;
        }
        let _ = tokio::fs::remove_dir_all(self.pod_folder(id)).await;
        let _ = tokio::fs::remove_dir_all(self.notes_folder(id)).await;
        Ok(())
    }
}
