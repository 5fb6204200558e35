//! Streams files of any size out of the volumes of a pod, whether that runs or not.
//!
//! Docker locks the container that it reads from. So it reads from another one with the same mounts, which never starts.

use std::io;
use std::path::Path;

use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, HostConfig};
use tokio::io::{AsyncWriteExt as _, DuplexStream};

use super::refusal;
use crate::container::settings::volume_at;
use crate::pod::Workload;

/// Names of volumes in the engine, with their paths in a container.
type Mounts = Vec<(String, String)>;

impl Workload {
    /// Returns the persistent volumes of a container.
    pub(super) fn volumes_of(&self, container: &str) -> Mounts {
        let mounts = self.planned().iter().filter(|volume| self.is_persistent(volume)).flat_map(|volume| {
            let paths = volume.paths.iter().filter(|(name, _)| name == container);
            paths.map(|(_, path)| (self.engine.volume(&self.spec.id, volume), path.clone()))
        });
        mounts.collect()
    }

    /// Sends a path of these volumes, until the workload is stopped. `running` names their container if that runs.
    pub(super) async fn read_volume(
        &self,
        running: Option<&str>,
        volumes: Mounts,
        path: &Path,
        stream: &mut DuplexStream,
    ) -> io::Result<()> {
        // Podman holds no lock, and enters nested mounts only in a running container.
        if let Some(name) = running.filter(|_| !self.engine.profile().is_docker) {
            return self.engine.send_archive(name, path, stream).await;
        }
        let _turn = self.reading.lock().await;
        if self.lifecycle.stop_order().borrow().is_some() {
            return Ok(());
        }
        let reader = format!("{}-copy", self.engine.name(&self.spec.id));
        if let Err(error) = self.create_reader(&reader, running, volumes).await {
            return stream.write_all(format!("{}\n", refusal(&error)).as_bytes()).await;
        }
        let sent = tokio::select! {
            sent = self.engine.send_archive(&reader, path, stream) => sent,
            () = self.lifecycle.stop_requested() => Ok(()),
        };
        self.engine.remove(&reader).await.map_err(io::Error::other).and(sent)
    }

    async fn create_reader(&self, name: &str, running: Option<&str>, mut volumes: Mounts) -> Result<(), Error> {
        self.engine.remove(name).await?;
        let mut host = HostConfig { network_mode: Some("none".to_owned()), ..HostConfig::default() };
        if let Some(running) = running {
            host.volumes_from = Some(vec![running.to_owned()]);
        } else {
            // The engine would create a missing volume.
            let existing = self.parts().await?.persistent;
            volumes.retain(|(volume, _)| existing.contains(volume));
            host.mounts = Some(volumes.into_iter().map(|(volume, path)| volume_at(&volume, path)).collect());
        }
        let body = ContainerCreateBody {
            entrypoint: Some(vec!["/".to_owned()]),
            labels: Some(self.engine.labels(&self.spec.id, "")),
            host_config: Some(host),
            ..ContainerCreateBody::default()
        };
        self.engine.create_empty(name, body).await
    }
}
