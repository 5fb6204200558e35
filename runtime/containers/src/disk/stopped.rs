//! Measures the data of a pod that doesn't run. A part that can't be measured counts as empty.

use std::collections::BTreeSet;
use std::io;

use bollard::models::ContainerCreateBody;

use crate::engine::Engine;
use crate::program::Program;
use crate::sockets::{self, Command};
use crate::{pod_folder, settings};

impl Engine {
    /// Returns the bytes that containers have written outside of volumes.
    pub(crate) async fn measure_containers(&self, names: &BTreeSet<String>) -> u64 {
        let mut bytes = 0_u64;
        for name in names {
            bytes = bytes.saturating_add(self.disk_use(name).await.unwrap_or_default());
        }
        bytes
    }

    /// Returns the bytes in existing volumes. The node may not read them, so `program` does that in a container.
    pub(crate) async fn measure_volumes(
        &self,
        id: &str,
        volumes: &BTreeSet<String>,
        program: &Program,
        args: &[String],
    ) -> u64 {
        if volumes.is_empty() {
            return 0;
        }
        let name = format!("{}-meter", self.name(id));
        let folder = self.folder.join(&name);
        let measuring = async {
            pod_folder::create(&folder)?;
            let server = settings::server(program, args, &folder, &Vec::from_iter(volumes.iter().cloned()));
            let settings = ContainerCreateBody { labels: Some(self.labels(id, "")), ..server };
            self.create_empty(&name, settings).await.map_err(io::Error::other)?;
            self.start(&name, false).await.map_err(io::Error::other)?;
            sockets::send_first(&folder, Command::Measure((0..volumes.len()).collect())).await
        };
        let measured =
            measuring.await.inspect_err(|error| tracing::warn!(id, %error, "cannot measure the volumes of a pod"));
        // Otherwise it goes with the pod's next start or deletion.
        let _ = self.remove(&name).await;
        let _ = tokio::fs::remove_dir_all(folder).await;
        measured.ok().filter(|bytes| *bytes < u64::MAX).unwrap_or_default()
    }
}
